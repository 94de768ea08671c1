/** Detects whether the peer of a connection has stopped reading or responding. */
import type { Socket } from 'node:net';
import type { Timing } from '#shared/base/timing.ts';
import type { ServerLimits } from './limits.ts';
import type { Output } from './output.ts';
import { reset } from './socket.ts';
import { unwrittenBytes } from './tls-writes.ts';

/**
 * A connection that has sent at most this much is closed normally instead of reset, because the kernel can be holding
 * only little of its data.
 */
const LITTLE_BYTES = 64 * 1024;

/**
 * The delay between the two pings of `probe`, in milliseconds, to let a TCP reset come back. A more distant dead peer
 * is detected at a later tick.
 */
const PROBE_MS = 20;

/**
 * Node's undocumented count of the bytes of a write that the kernel has not accepted yet. Node itself uses it to see
 * whether a long write is progressing.
 */
interface Handled {
  readonly _handle?: { readonly writeQueueSize?: number } | null;
}

/**
 * Returns how long a client may read nothing before it is evicted. While memory is exhausted, a stall from one tick to
 * the next is enough.
 */
export function patienceMs(usualMs: number, isMemoryFull: boolean, { tickMs }: Timing): number {
  return isMemoryFull ? tickMs / 2 : usualMs;
}

type Keepalive = Pick<ServerLimits, 'keepaliveMs' | 'keepaliveAnswerMsMax'>;

export class Liveness {
  readonly #socket: Socket;
  readonly #limits: Keepalive;
  #bytesRead = 0;
  #receivedAt: number;
  /** When the unanswered keepalive ping was sent. Cleared as soon as any data arrives. */
  #pingedAt: number | undefined;
  /**
   * The write progress at the last check: the bytes of completed writes, and the bytes left of the write in progress.
   */
  #taken = 0;
  #left = 0;
  #hadWaiting = false;
  #takenAt: number;

  constructor(socket: Socket, limits: Keepalive, now: number) {
    this.#socket = socket;
    this.#limits = limits;
    this.#receivedAt = now;
    this.#takenAt = now;
  }

  /**
   * Call this at every tick. Returns `ask` if the peer should be pinged, `gone` if a ping went unanswered, and
   * `stalled` if the peer has read nothing for `stallMs`.
   */
  check(now: number, stallMs: number): 'ask' | 'gone' | 'stalled' | undefined {
    // Data that was not pending at the last check may have been written only a moment ago, so restart the stall timer.
    const isNew = !this.#hadWaiting;
    const hasMoved = this.#hasMoved();
    if (isNew || hasMoved || this.#socket.writableLength === 0) this.#takenAt = now;
    return now - this.#takenAt > stallMs ? 'stalled' : this.#checkKeepalive(now, hasMoved);
  }

  /**
   * Checks whether a client that has closed its side is still waiting for responses or has exited. Only writing tells:
   * a closed socket answers the first write with a reset, and the second write then fails. Without this, a dead client
   * would stay in the queue for a lock.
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

  /** Closes the connection of a peer that does not read or respond. */
  cutOff(): void {
    if (this.#socket.bytesWritten > LITTLE_BYTES) reset(this.#socket);
    else this.#socket.destroy();
  }

  /**
   * Whether the peer has read some pending data since the last check. Writes that complete immediately prove nothing,
   * because the kernel accepts them even for a dead peer. Partial progress counts, because one write can be a megabyte.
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

  /**
   * Runs the keepalive logic. A peer that is reading (`hasMoved`) counts as alive, because a ping would be queued
   * behind that data.
   */
  #checkKeepalive(now: number, hasMoved: boolean): 'ask' | 'gone' | undefined {
    const { bytesRead } = this.#socket;
    // A paused socket counts as alive too, because no reply can arrive while we are not reading.
    if (hasMoved || bytesRead !== this.#bytesRead || this.#socket.isPaused()) {
      this.#bytesRead = bytesRead;
      this.#receivedAt = now;
      this.#pingedAt = undefined;
    } else if (this.#pingedAt !== undefined) {
      if (now - this.#pingedAt > this.#limits.keepaliveAnswerMsMax) return 'gone';
    } else if (now - this.#receivedAt > this.#limits.keepaliveMs) {
      this.#pingedAt = now;
      return 'ask';
    }
    return undefined;
  }
}
