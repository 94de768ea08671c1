/**
 * A fake HTTP/2 client for tests of the server. The server reads its bytes synchronously, and the test controls the
 * time.
 */
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import type { Route } from '#shared/rpc/server/call.ts';
import { Connection } from '#shared/rpc/server/connection.ts';
import type { Hub } from '#shared/rpc/server/connection.ts';
import { FRAME, PREFACE } from '#shared/rpc/server/frames.ts';
import { SERVER_LIMITS } from '#shared/rpc/server/limits.ts';
import type { Refusal, ServerLimits } from '#shared/rpc/server/limits.ts';
import { frame, splitFrames } from './raw-client.ts';
import type { Received } from './raw-client.ts';
import { Admission } from '#shared/rpc/server/admission.ts';
import { memoryOf } from '#shared/base/budget.ts';
import { Scheduler } from '#shared/base/scheduler.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { ManualClock } from './manual-clock.ts';
import { silentLog } from './silent-log.ts';

/** Waits for one turn of the event loop, so that pending callbacks run. */
export const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** The state that a server's connections share, extended to record open connections and refusals. */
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
  // The scheduler's clock never advances, so its time slice never ends and all work runs at once.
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

/** Implements only the parts of a socket that the server uses. */
class FakeSocket extends Duplex {
  readonly remoteAddress = '192.0.2.1';
  readonly remotePort = ++ports;
  bytesRead = 0;
  /** Whether the client reads what the server writes. If false, writes queue up. */
  isTaking = true;
  /** The bytes that the client has received and the test has not yet parsed. */
  readonly taken: Buffer[] = [];
  #takenBytes = 0;
  #waiting: (() => void) | undefined;

  /** Like a real socket's count, this includes bytes that are still queued. */
  get bytesWritten(): number {
    return this.#takenBytes + this.writableLength;
  }

  override _read(): void {}

  override _write(chunk: Buffer, _: string, done: () => void): void {
    this.#waiting = () => {
      this.#waiting = undefined;
      this.#takenBytes += chunk.length;
      // Copy the chunk, because the server reuses its buffers. Avoid Node's buffer pool: a few bytes would pin 64 KiB
      // of it, which memory tests would blame on the server.
      this.taken.push(Buffer.from(new Uint8Array(chunk).buffer));
      done();
    };
    if (this.isTaking) this.#waiting();
  }

  /** Completes one queued write. */
  takeOne(): void {
    this.#waiting?.();
  }
}

export class FakeCaller {
  /** A time no later than the connection's own start time. It is rounded down so that adding to it is exact. */
  readonly #began = Math.floor(performance.now());
  readonly socket = new FakeSocket();
  readonly #frames: Received[] = [];
  #rest: Buffer = Buffer.alloc(0);
  readonly connection: Connection;

  constructor(hub: FakeHub, identity?: string) {
    this.connection = new Connection(this.socket as unknown as Socket, true, hub, identity);
    hub.open.add(this.connection);
  }

  /** Creates a client that has sent the HTTP/2 preface and its SETTINGS frame. */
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

  /** Runs the connection's periodic checks as if at most `ms` had passed since it opened. */
  tick(ms: number): void {
    this.connection.tick(this.#began + ms);
  }

  /** All frames received so far. */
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
