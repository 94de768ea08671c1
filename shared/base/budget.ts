/**
 * Accounts for all the memory that load can make a process use (R14). The process has one budget, which is divided into
 * shares. Code that holds bytes for long either takes a permit from a share, or derives its own limit from a share's
 * size.
 */
import { assert } from './assert.ts';
import type { Clock } from './clock.ts';
import { TenantQueue } from './tenant-queue.ts';
import type { Log } from './log.ts';
import { Shortage } from './shortage.ts';

export class Permit {
  readonly #giveBack: (bytes: number) => void;
  #bytes: number;

  constructor(bytes: number, giveBack: (bytes: number) => void) {
    this.#bytes = bytes;
    this.#giveBack = giveBack;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Adds `bytes` that are already in memory, even beyond the budget's limit. Does nothing once the permit is released.
   */
  grow(bytes: number): void {
    if (this.#bytes === 0 || bytes === 0) return;
    this.#bytes += bytes;
    this.#giveBack(-bytes);
  }

  /** Returns `bytes` to the budget. They must be fewer than the permit holds. */
  shrink(bytes: number): void {
    this.grow(-bytes);
  }

  /** Returns all bytes to the budget. A second call does nothing. */
  release(): void {
    const bytes = this.#bytes;
    this.#bytes = 0;
    if (bytes > 0) this.#giveBack(bytes);
  }
}

interface Waiter {
  readonly bytes: number;
  /** Undefined once the waiter has cancelled. */
  onGranted: ((permit: Permit) => void) | undefined;
}

export class Budget {
  readonly name: string;
  readonly #log: Log;
  readonly #clock: Clock;
  readonly #shortage: Shortage;
  readonly #waiting = new TenantQueue<Waiter>();
  readonly #shares: Budget[] = [];
  #max: number;
  #used = 0;
  #isGranting = false;

  constructor(name: string, max: number, log: Log, clock: Clock) {
    this.name = name;
    this.#max = Math.floor(max);
    this.#log = log;
    this.#clock = clock;
    this.#shortage = new Shortage(`memory for ${name}`, log, clock);
  }

  /** The limit in bytes, excluding what was split off with `share`. */
  get max(): number {
    return this.#max;
  }

  get used(): number {
    return this.#used;
  }

  /** Whether the budget is used up, or a caller is waiting for a permit. */
  get isFull(): boolean {
    return this.#used >= this.#max || this.#waiting.length > 0;
  }

  /** All shares of this budget, recursively, for metrics and `Status`. */
  get shares(): Budget[] {
    return this.#shares.flatMap((share) => [share, ...share.shares]);
  }

  /** Permanently moves `bytes` of this budget into a new one, so that the total of all budgets stays the same. */
  share(name: string, bytes: number): Budget {
    const share = new Budget(name, bytes, this.#log, this.#clock);
    assert(share.max <= this.#max, 'R14', () => `${this.name} has ${this.#max} bytes left, and ${name} wants ${bytes}`);
    this.#max -= share.max;
    this.#shares.push(share);
    return share;
  }

  /**
   * Returns a permit, or undefined if the bytes do not fit or others are waiting. An unused budget grants any size, so
   * that an oversized item cannot wait forever.
   */
  tryTake(bytes: number): Permit | undefined {
    if (this.#waiting.length === 0 && this.#fits(bytes)) return this.#permit(bytes);
    this.#shortage.begin({ used: this.#used, max: this.#max, setting: 'memory' });
    return undefined;
  }

  /**
   * Calls `onGranted` as soon as the bytes fit, possibly before returning. Waiting clients are served round robin.
   * Returns a function that cancels the wait.
   */
  take(client: string, bytes: number, onGranted: (permit: Permit) => void): () => void {
    const waiter: Waiter = { bytes, onGranted };
    const permit = this.tryTake(bytes);
    if (permit === undefined) this.#waiting.push(client, waiter);
    else onGranted(permit);
    return () => {
      waiter.onGranted = undefined;
      this.#grant();
    };
  }

  /** Counts bytes that are in memory already, beyond the limit if need be. */
  force(bytes: number): Permit {
    return this.#permit(bytes);
  }

  #fits(bytes: number): boolean {
    return this.#used === 0 || this.#used + bytes <= this.#max;
  }

  #permit(bytes: number): Permit {
    this.#used += bytes;
    return new Permit(bytes, this.#giveBack);
  }

  readonly #giveBack = (bytes: number): void => {
    this.#used -= bytes;
    if (this.#waiting.length > 0) this.#grant();
    else this.#shortage.end();
  };

  #grant(): void {
    // Guard against reentry: a waiter may release its permit inside its callback.
    if (this.#isGranting) return;
    this.#isGranting = true;
    try {
      for (let next = this.#waiting.peek(); next !== undefined; next = this.#waiting.peek()) {
        if (next.onGranted !== undefined && !this.#fits(next.bytes)) return;
        this.#waiting.shift();
        next.onGranted?.(this.#permit(next.bytes));
      }
      this.#shortage.end();
    } finally {
      this.#isGranting = false;
    }
  }
}

/** The shares into which every role divides its memory budget. */
export interface Memory {
  readonly all: Budget;
  /** Requests of clients, from their first byte to their answer. Counted once, by the server. */
  readonly requests: Budget;
  /** The bytes already received for requests that are waiting for a permit from `requests`. */
  readonly waiting: Budget;
  /** Responses and stream messages that clients have not read yet. */
  readonly answers: Budget;
  /** The windows of streams between members. */
  readonly members: Budget;
  /** The role's own data: votes, sessions, unsaved rows and caches. The role divides this share further. */
  readonly state: Budget;
}

export function memoryOf(bytes: number, log: Log, clock: Clock): Memory {
  const all = new Budget('everything', bytes, log, clock);
  return {
    all,
    requests: all.share('requests', bytes / 8),
    waiting: all.share('waiting', bytes / 16),
    answers: all.share('answers', bytes / 8),
    members: all.share('members', (3 * bytes) / 16),
    state: all.share('state', bytes / 2),
  };
}
