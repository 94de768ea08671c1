/**
 * All the memory that load can make a process use (R14). The process has one budget, split into shares that add up. Whatever holds bytes
 * for long has a permit of one share, or takes its limit from the size of one.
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

  /** Counts so many more bytes, which are in memory already. Does nothing once the permit is released. */
  grow(bytes: number): void {
    if (this.#bytes === 0 || bytes === 0) return;
    this.#bytes += bytes;
    this.#giveBack(-bytes);
  }

  /** Gives so many of its bytes back, fewer than it has. */
  shrink(bytes: number): void {
    this.grow(-bytes);
  }

  /** A second call does nothing. */
  release(): void {
    const bytes = this.#bytes;
    this.#bytes = 0;
    if (bytes > 0) this.#giveBack(bytes);
  }
}

interface Waiter {
  readonly bytes: number;
  /** Undefined once the waiter has given up. */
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

  /** Bytes, without those that `share` has given away. */
  get max(): number {
    return this.#max;
  }

  get used(): number {
    return this.#used;
  }

  /** Nothing is left, or somebody waits for more than is left. */
  get isFull(): boolean {
    return this.#used >= this.#max || this.#waiting.length > 0;
  }

  /** The shares of this budget and theirs, for metrics and `Status`. */
  get shares(): Budget[] {
    return this.#shares.flatMap((share) => [share, ...share.shares]);
  }

  /** Gives so many of its bytes away for good, so that all shares always add up. */
  share(name: string, bytes: number): Budget {
    const share = new Budget(name, bytes, this.#log, this.#clock);
    assert(share.max <= this.#max, 'R14', () => `${this.name} has ${this.#max} bytes left, and ${name} wants ${bytes}`);
    this.#max -= share.max;
    this.#shares.push(share);
    return share;
  }

  /** Undefined if the bytes do not fit, or others wait. An unused budget takes one item of any size, so that none waits for ever. */
  tryTake(bytes: number): Permit | undefined {
    if (this.#waiting.length === 0 && this.#fits(bytes)) return this.#permit(bytes);
    this.#shortage.begin({ used: this.#used, max: this.#max, setting: 'memory' });
    return undefined;
  }

  /** Calls back as soon as the bytes fit, perhaps at once; waiting clients are served round robin. Returns a function that gives up waiting. */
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
    // A waiter may release its permit within its callback.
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

/** The shares of every role. */
export interface Memory {
  readonly all: Budget;
  /** Requests of clients, from their first byte to their answer. Counted once, by the server. */
  readonly requests: Budget;
  /** What clients have sent of the requests that wait for a permit of `requests`. */
  readonly waiting: Budget;
  /** Answers and messages that clients have not taken yet. */
  readonly answers: Budget;
  /** The windows of streams between members. */
  readonly members: Budget;
  /** What the role keeps of its own: votes, sessions, unsaved rows, caches. The role divides it further. */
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
