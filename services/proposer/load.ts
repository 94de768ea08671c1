/**
 * How much longer answers may take because large values are on their way.
 *
 * All logs share the streams, so every round waits behind the large values of all of them. A round that is given up too early sends its
 * values again, and its Prepare fetches them again. That delays the other rounds until they are given up, too. The repeats count here as
 * well, so the time limits rise until the repeats end. A few logs add nothing: each allows for its own values (`transferMs`), and more time
 * would only delay a failover.
 */
import type { Batch } from '../../shared/base/batch.ts';
import { SMALL_VALUE_BYTES } from '../../shared/base/limits.ts';
import type { FromAcceptor, ToAcceptor } from '../../shared/paxos/messages.ts';
import type { PeerMessage } from '../../shared/paxos/peers.ts';
import { BYTES_A_MS } from '../../shared/paxos/proposer/flights.ts';

/** The most that is added: a member that really hangs must still be noticed. Milliseconds. */
export const EXTRA_MS_MAX = 4_000;
/** How long an addition lasts, so that the rounds that began under it end under it. Milliseconds. */
export const HOLD_MS = 2 * EXTRA_MS_MAX;
/** Bytes count only if more than so many logs had large values within so many milliseconds. */
const FEW = { logs: 3, ms: 4_000 };
/** While at least `LOADED_MS` are added, only one request to finish slots is taken in `FINISH_MS`. */
const LOADED_MS = 100;
const FINISH_MS = 1_000;

export class Load {
  /** Bytes since the last tick. */
  #bytes = 0;
  /** When each log last had large values, as of the tick before. */
  readonly #logs = new Map<string, number>();
  #now = 0;
  /** When the slowest acceptor that still counts as working would be done with all earlier bytes. */
  #doneAt = 0;
  #extraMs = 0;
  #extraAt = 0;
  #finishAt = -Infinity;

  /** To be called for each message that is sent or received. */
  count(message: ToAcceptor | FromAcceptor | PeerMessage): void {
    if (message.kind === 'accept') this.#countBatch(message.log, message.batch);
    else if (message.kind === 'promised') for (const { batch } of message.votes) this.#countBatch(message.log, batch);
    else if (message.kind === 'forward' && message.entry.length > SMALL_VALUE_BYTES)
      this.#add(message.log, message.entry.length);
  }

  /** The milliseconds to add to time limits from now on; undefined if they have not changed. */
  tick(now: number): number | undefined {
    const bytes = this.#logs.size > FEW.logs ? this.#bytes : 0;
    for (const [log, at] of this.#logs) if (now - at > FEW.ms) this.#logs.delete(log);
    this.#now = now;
    const backlogMs = Math.min(EXTRA_MS_MAX, Math.max(0, this.#doneAt - now) + bytes / BYTES_A_MS);
    this.#bytes = 0;
    this.#doneAt = now + backlogMs;
    const before = this.#extraMs;
    const ms = Math.floor(backlogMs);
    if (ms < before && now - this.#extraAt < HOLD_MS) return undefined;
    this.#extraMs = ms;
    this.#extraAt = now;
    return ms === before ? undefined : ms;
  }

  /**
   * Whether to take a learner's request to finish slots; it asks again. Under load its votes are mostly just late, and each request would
   * fetch the values from all acceptors and send them to all again.
   */
  takesFinish(now: number): boolean {
    if (this.#extraMs >= LOADED_MS && now - this.#finishAt < FINISH_MS) return false;
    this.#finishAt = now;
    return true;
  }

  #countBatch(log: string, batch: Batch): void {
    if (hasLargeValues(batch)) this.#add(log, batch.bytes.length);
  }

  #add(log: string, bytes: number): void {
    this.#logs.set(log, this.#now);
    this.#bytes += bytes;
  }
}

/** Whether the values of a batch are large on average. */
export function hasLargeValues({ bytes, count }: Batch): boolean {
  return bytes.length > count * SMALL_VALUE_BYTES;
}
