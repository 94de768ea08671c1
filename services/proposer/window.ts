/**
 * Limits the bytes that a proposer has in flight to acceptors and peers (R14). All logs share the same streams. If
 * every proposal were sent at once, the streams would queue up, no reply would come in time, and every log would hold
 * an election. So proposals beyond the window wait here, where no round timeout runs. Logs are served round robin, and
 * so are the clients of each log. The proposals of one client in one log keep their order.
 */
import { FairQueue } from '#shared/base/fair-queue.ts';
import { RESERVED_LOG_PREFIX } from '#shared/base/limits.ts';

export const WINDOW_BYTES = 8 * 1024 * 1024;
/** One log may use at most half of the window, so that it cannot block the others by itself. */
const LOG_BYTES_MAX = WINDOW_BYTES / 2;
/**
 * The fixed bytes charged for each log with proposals in flight. Proposals of one log share their messages, but each
 * additional log needs its own, and perhaps an election.
 */
export const LOG_COST = 64 * 1024;

export interface Item {
  readonly log: string;
  readonly client: string | undefined;
  readonly bytes: number;
  /** The number of entries in the item. */
  readonly count: number;
}

interface Lane<T> {
  readonly log: string;
  readonly waiting: FairQueue<T>;
  /** The number of items that have started and are not yet released, and their bytes. */
  started: number;
  bytes: number;
  /** The bytes of the window that this log currently occupies. */
  charge: number;
  progressAt: number;
}

export class Window<T extends Item> {
  readonly #now: () => number;
  readonly #start: (item: T) => void;
  readonly #lanes = new Map<string, Lane<T>>();
  /** The lanes that wait only for room in the window, in the order in which they are served. */
  readonly #ready = new Set<Lane<T>>();
  #used = 0;
  #waiting = 0;

  /** `start` must not call back into the window. */
  constructor(now: () => number, start: (item: T) => void) {
    this.#now = now;
    this.#start = start;
  }

  /** The number of entries in all waiting items. */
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

  /** Frees the bytes of a started item once it has been answered. */
  release({ log, bytes }: T): void {
    const lane = this.#lanes.get(log);
    if (lane === undefined) return;
    lane.started--;
    lane.bytes -= bytes;
    lane.progressAt = this.#now();
    this.#charge(lane, lane.started === 0 ? 0 : Math.min(lane.charge, LOG_COST + lane.bytes));
    if (this.#waiting > 0) this.#serve(lane);
  }

  /** Removes and returns the waiting items that match `isMet`. */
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
   * Frees the window share of each log that has had no answer for `ms` milliseconds. Such a log is stuck, and its bytes
   * have long left the streams. Idle lanes are also deleted here, rather than each time one runs empty.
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
      // Start up to `LOG_COST` bytes per turn, so that small values start together and form one batch.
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

/**
 * Whether the lane is one of Synod's internal logs, which do not count against the window: they are few, and leases
 * depend on them. The limit per log still applies.
 */
function isExempt({ log }: Lane<unknown>): boolean {
  return log.startsWith(RESERVED_LOG_PREFIX);
}
