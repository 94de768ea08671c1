/** A caller without a network and without a clock: what it sends is read at once, and the time is what the test says. */
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import type { Route } from '../../shared/rpc/server/call.ts';
import { Connection } from '../../shared/rpc/server/connection.ts';
import type { Hub } from '../../shared/rpc/server/connection.ts';
import { FRAME, PREFACE } from '../../shared/rpc/server/frames.ts';
import { SERVER_LIMITS } from '../../shared/rpc/server/limits.ts';
import type { Refusal, ServerLimits } from '../../shared/rpc/server/limits.ts';
import { frame, splitFrames } from './raw-client.ts';
import type { Received } from './raw-client.ts';
import { Admission } from '../../shared/rpc/server/admission.ts';
import { memoryOf } from '../../shared/base/budget.ts';
import { Scheduler } from '../../shared/base/scheduler.ts';
import { DEFAULT_TIMING } from '../../shared/base/timing.ts';
import { ManualClock } from './manual-clock.ts';
import { silentLog } from './silent-log.ts';

/** Everything that is ready has run then. */
export const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** What the connections of a server share, with those that are open. */
export interface FakeHub extends Hub {
  readonly open: Set<Connection>;
  /** Why connections and calls were refused. */
  readonly refusals: Refusal[];
}

export function makeHub(
  routes: ReadonlyMap<string, Route>,
  limits: Partial<ServerLimits> = {},
  memoryBytes = 2 ** 30,
): FakeHub {
  // Its clock stands still, so it does all work at once.
  const scheduler = new Scheduler({ now: () => 0, nextTick: () => undefined });
  const memory = memoryOf(memoryBytes, silentLog, new ManualClock());
  const open = new Set<Connection>();
  const refusals: Refusal[] = [];
  return {
    limits: { ...SERVER_LIMITS, ...limits },
    routes,
    admission: new Admission({ memory, scheduler, timing: DEFAULT_TIMING }),
    overloaded: { code: 8, message: 'overloaded' },
    errorFields: () => [],
    open,
    refusals,
    later: (connection) => {
      queueMicrotask(() => {
        connection.flush();
      });
    },
    onClosed: (connection) => open.delete(connection),
    refused: (refusal) => refusals.push(refusal),
    isMember: () => false,
    openHttp: () => ({ onMessage: () => undefined, onEnd: () => undefined }),
    expireAt: () => undefined,
  };
}

let ports = 0;

/** As much of a socket as the server uses. */
class FakeSocket extends Duplex {
  readonly remoteAddress = '192.0.2.1';
  readonly remotePort = ++ports;
  bytesRead = 0;
  /** Whether the caller takes what is sent to it. */
  isTaking = true;
  /** What it took, and nobody read yet. */
  readonly taken: Buffer[] = [];
  #takenBytes = 0;
  #waiting: (() => void) | undefined;

  /** As with a real socket: also what the caller has not taken yet. */
  get bytesWritten(): number {
    return this.#takenBytes + this.writableLength;
  }

  override _read(): void {}

  override _write(chunk: Buffer, _: string, done: () => void): void {
    this.#waiting = () => {
      this.#waiting = undefined;
      this.#takenBytes += chunk.length;
      // The server uses its buffers again.
      // Not from Node's pool: a few bytes would keep 64 KiB of it, which tests of memory would blame on the server.
      this.taken.push(Buffer.from(new Uint8Array(chunk).buffer));
      done();
    };
    if (this.isTaking) this.#waiting();
  }

  /** Takes one write of those that wait. */
  takeOne(): void {
    this.#waiting?.();
  }
}

export class FakeCaller {
  /** Not later than what the connection takes for its beginning; whole, so that what is added to it stays exact. */
  readonly #began = Math.floor(performance.now());
  readonly socket = new FakeSocket();
  readonly #frames: Received[] = [];
  #rest: Buffer = Buffer.alloc(0);
  readonly connection: Connection;

  constructor(hub: FakeHub, identity?: string) {
    this.connection = new Connection(this.socket as unknown as Socket, true, hub, identity);
    hub.open.add(this.connection);
  }

  /** Begins as every client does. */
  static greeted(hub: FakeHub, identity?: string): FakeCaller {
    const caller = new FakeCaller(hub, identity);
    caller.send(PREFACE, frame(FRAME.settings, 0, 0));
    return caller;
  }

  send(...frames: readonly Uint8Array[]): void {
    const bytes = Buffer.concat(frames);
    this.socket.bytesRead += bytes.length;
    this.socket.emit('data', bytes);
  }

  /** The server looks at the connection, so many milliseconds after its beginning at most. */
  tick(ms: number): void {
    this.connection.tick(this.#began + ms);
  }

  /** Everything that came so far. */
  get frames(): readonly Received[] {
    const { frames, rest } = splitFrames(Buffer.concat([this.#rest, ...this.socket.taken.splice(0)]));
    this.#frames.push(...frames);
    this.#rest = rest;
    return this.#frames;
  }

  /** The frames of one type. */
  received(type: number): readonly Received[] {
    return this.frames.filter((each) => each.type === type);
  }
}
