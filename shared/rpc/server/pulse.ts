/** Whether the other end of a connection still reads and answers. */
import type { Socket } from 'node:net';
import type { Timing } from '../../base/timing.ts';
import type { ServerLimits } from './limits.ts';
import type { Output } from './output.ts';
import { reset } from './socket.ts';
import { unwrittenBytes } from './tls-writes.ts';

/** If no more was ever sent, what the system may keep of it does not matter. */
const LITTLE_BYTES = 64 * 1024;

/** How long a reset may take to come back. Callers that are further away are found at a later look. Milliseconds. */
const PROBE_MS = 20;

/** Bytes of a write that the system has not taken yet. Node itself looks at it to see whether a long write moves. */
interface Handled {
  readonly _handle?: { readonly writeQueueSize?: number } | null;
}

/** How long a reader may take nothing. While others wait for the memory, from one look to the next is too long. */
export function patienceMs(usualMs: number, isMemoryFull: boolean, { tickMs }: Timing): number {
  return isMemoryFull ? tickMs / 2 : usualMs;
}

type Keepalive = Pick<ServerLimits, 'keepaliveMs' | 'keepaliveAnswerMsMax'>;

export class Pulse {
  readonly #socket: Socket;
  readonly #limits: Keepalive;
  #bytesRead = 0;
  #heardAt: number;
  /** When it was asked whether it is there; undefined once anything came. */
  #askedAt: number | undefined;
  /** What the caller took until the last look: whole writes, and what was left of the one in progress. */
  #taken = 0;
  #left = 0;
  #hadWaiting = false;
  #takenAt: number;

  constructor(socket: Socket, limits: Keepalive, now: number) {
    this.#socket = socket;
    this.#limits = limits;
    this.#heardAt = now;
    this.#takenAt = now;
  }

  /** Call it at each tick. `ask`: send it a ping. `stalled`: it takes nothing of what waits for it. */
  look(now: number, stallMs: number): 'ask' | 'gone' | 'stalled' | undefined {
    // What was not there at the last look may have come a moment ago.
    const isNew = !this.#hadWaiting;
    const hasMoved = this.#hasMoved();
    if (isNew || hasMoved || this.#socket.writableLength === 0) this.#takenAt = now;
    return now - this.#takenAt > stallMs ? 'stalled' : this.#hears(now, hasMoved);
  }

  /**
   * A caller that has ended its side may still wait for answers, or its process may be gone. Only writes tell: a closed socket answers the
   * first with a reset, and the next one fails. Otherwise a dead caller would stay in the line for a lock.
   */
  probe(output: Output): void {
    const ping = (): void => {
      if (!this.#socket.writable) return;
      output.ping(0);
      output.flush();
    };
    ping();
    setTimeout(ping, PROBE_MS).unref();
  }

  /** Ends the connection of a caller that does not read or answer. */
  cutOff(): void {
    if (this.#socket.bytesWritten > LITTLE_BYTES) reset(this.#socket);
    else this.#socket.destroy();
  }

  /**
   * Whether some of what waited left: the caller made room for it. What does not have to wait says nothing, because the system takes it for
   * a dead caller, too. One write can be a megabyte, so its parts count.
   */
  #hasMoved(): boolean {
    const { writableLength, bytesWritten } = this.#socket;
    const taken = bytesWritten - writableLength;
    const left = ((this.#socket as Handled)._handle?.writeQueueSize ?? 0) + unwrittenBytes(this.#socket);
    const hasMoved = this.#hadWaiting && (taken !== this.#taken || left !== this.#left);
    this.#taken = taken;
    this.#left = left;
    this.#hadWaiting = writableLength > 0;
    return hasMoved;
  }

  /** `hasMoved`: it takes what it is sent. The answer to a ping comes only after that. */
  #hears(now: number, hasMoved: boolean): 'ask' | 'gone' | undefined {
    const { bytesRead } = this.#socket;
    // A caller that does not read its answers is not read either, so nothing can come.
    if (hasMoved || bytesRead !== this.#bytesRead || this.#socket.isPaused()) {
      this.#bytesRead = bytesRead;
      this.#heardAt = now;
      this.#askedAt = undefined;
    } else if (this.#askedAt !== undefined) {
      if (now - this.#askedAt > this.#limits.keepaliveAnswerMsMax) return 'gone';
    } else if (now - this.#heardAt > this.#limits.keepaliveMs) {
      this.#askedAt = now;
      return 'ask';
    }
    return undefined;
  }
}
