/**
 * The bytes that a proposer has on their way to acceptors and peers (R14). All logs share these streams. If everything
 * that clients ask for were sent at once, it would queue there, no answer would come in time, and every log would hold
 * an election. So proposals beyond the window wait here, where no round is timed. Logs are served round robin, and so
 * are the clients of each; the proposals of one client in one log keep their order.
 */
import { FairQueue } from '../../shared/base/fair-queue.ts';
import { RESERVED_LOG_PREFIX } from '../../shared/base/limits.ts';

export const WINDOW_BYTES = 8 * 1024 * 1024;
/** One log gets half of the window, so that it never holds up the others alone. */
const LOG_BYTES_MAX = WINDOW_BYTES / 2;
/**
 * The proposals of a log share their messages, but each further log has its own, and perhaps an election. That counts
 * as so many bytes.
 */
export const LOG_COST = 64 * 1024;

export interface Item {
  readonly log: string;
  readonly client: string | undefined;
  readonly bytes: number;
  /** Of its entries. */
  readonly count: number;
}

interface Lane<T> {
  readonly log: string;
  readonly waiting: FairQueue<T>;
  /** Items that have started and are not released, and their bytes. */
  started: number;
  bytes: number;
  /** What it takes of the window. */
  charge: number;
  progressAt: number;
}

export class Window<T extends Item> {
  readonly #now: () => number;
  readonly #start: (item: T) => void;
  readonly #lanes = new Map<string, Lane<T>>();
  /** The lanes that wait for the window, the next first. */
  readonly #ready = new Set<Lane<T>>();
  #used = 0;
  #waiting = 0;

  /** `start` must not call back into the window. */
  constructor(now: () => number, start: (item: T) => void) {
    this.#now = now;
    this.#start = start;
  }

  /** Entries. */
  get waiting(): number {
    return this.#waiting;
  }

  /** Starts the item, now or later. */
  push(item: T): void {
    const { log } = item;
    let lane = this.#lanes.get(log);
    if (lane === undefined) {
      lane = { log, waiting: new FairQueue(), started: 0, bytes: 0, charge: 0, progressAt: 0 };
      this.#lanes.set(log, lane);
    }
    if (this.#waiting === 0 && this.#used < WINDOW_BYTES && lane.bytes < LOG_BYTES_MAX) return this.#begin(lane, item);
    lane.waiting.push(item.client, item);
    this.#waiting += item.count;
    this.#serve(lane);
  }

  /** An item that has started has its answer. */
  release({ log, bytes }: T): void {
    const lane = this.#lanes.get(log);
    if (lane === undefined) return;
    lane.started--;
    lane.bytes -= bytes;
    lane.progressAt = this.#now();
    this.#charge(lane, lane.started === 0 ? 0 : Math.min(lane.charge, LOG_COST + lane.bytes));
    if (this.#waiting > 0) this.#serve(lane);
  }

  /** Takes out the waiting items that meet the condition. */
  withdraw(isMet: (item: T) => boolean): T[] {
    const items: T[] = [];
    if (this.#waiting === 0) return items;
    for (const lane of this.#lanes.values()) {
      lane.waiting.drop((item) => isMet(item) && items.push(item) > 0);
      this.#review(lane);
    }
    for (const { count } of items) this.#waiting -= count;
    return items;
  }

  /**
   * A log without an answer for so long is stuck, and what it has started is no longer in the streams. Others take its
   * part. Idle logs are forgotten here, and not between two of their items.
   */
  unchargeStuck(ms: number): void {
    const now = this.#now();
    for (const lane of this.#lanes.values()) {
      if (now - lane.progressAt >= ms) this.#charge(lane, 0);
      if (lane.waiting.length === 0 && lane.started === 0) this.#lanes.delete(lane.log);
    }
    this.#serveReady();
  }

  #serve(lane: Lane<T>): void {
    if (isExempt(lane)) this.#beginUpTo(lane, Infinity);
    this.#review(lane);
    this.#serveReady();
  }

  #serveReady(): void {
    for (const lane of this.#ready) {
      if (this.#used >= WINDOW_BYTES) return;
      this.#ready.delete(lane);
      // Small values start together, and so make one batch.
      this.#beginUpTo(lane, LOG_COST);
      this.#review(lane);
    }
  }

  #review(lane: Lane<T>): void {
    if (lane.waiting.length > 0 && lane.bytes < LOG_BYTES_MAX) this.#ready.add(lane);
    else this.#ready.delete(lane);
  }

  #beginUpTo(lane: Lane<T>, bytes: number): void {
    for (const end = Math.min(LOG_BYTES_MAX, lane.bytes + bytes); lane.bytes < end;) {
      const item = lane.waiting.shift();
      if (item === undefined) return;
      this.#waiting -= item.count;
      this.#begin(lane, item);
    }
  }

  #begin(lane: Lane<T>, item: T): void {
    if (lane.charge === 0) lane.progressAt = this.#now();
    lane.started++;
    lane.bytes += item.bytes;
    if (!isExempt(lane)) this.#charge(lane, Math.max(lane.charge, LOG_COST) + item.bytes);
    this.#start(item);
  }

  #charge(lane: Lane<T>, charge: number): void {
    this.#used += charge - lane.charge;
    lane.charge = charge;
  }
}

/** Synod's own logs are few, and leases depend on them. Each has the limit of one log, beside the window. */
function isExempt({ log }: Lane<unknown>): boolean {
  return log.startsWith(RESERVED_LOG_PREFIX);
}
