/** What many callers share. Nobody keeps the others out by asking for much (R14). */
import { Fifo } from './fifo.ts';

/** A limited number of places, of which one caller gets at most half. */
export class Shares {
  readonly max: number;
  readonly #byCaller = new Map<string, number>();
  #taken = 0;

  constructor(max: number) {
    this.max = max;
  }

  get taken(): number {
    return this.#taken;
  }

  takenBy(caller: string): number {
    return this.#byCaller.get(caller) ?? 0;
  }

  /** Whether there are so many places for this caller; then they are taken. */
  take(caller: string, count = 1): boolean {
    const own = this.takenBy(caller) + count;
    if (this.#taken + count > this.max || own > Math.ceil(this.max / 2)) return false;
    this.#byCaller.set(caller, own);
    this.#taken += count;
    return true;
  }

  giveBack(caller: string, count = 1): void {
    this.#taken -= count;
    const own = this.takenBy(caller) - count;
    if (own > 0) this.#byCaller.set(caller, own);
    else this.#byCaller.delete(caller);
  }
}

interface Waiter {
  readonly begin: () => void;
  readonly fail: (error: Error) => void;
  readonly whyAbandoned: (() => Error | undefined) | undefined;
}

/** Lets so many pieces of work run at a time, half of them of one caller. Callers whose work waits have their turns one after the other. */
export class Turns {
  readonly #running: Shares;
  /** What waits of each caller, the one first whose turn is next. */
  readonly #waiting = new Map<string, Fifo<Waiter>>();

  constructor(max: number) {
    this.#running = new Shares(max);
  }

  /** Whether work of this caller waits. */
  hasWaiting(caller: string): boolean {
    return this.#waiting.has(caller);
  }

  /** Whether work of any other caller waits. */
  hasOthersWaiting(caller: string): boolean {
    return this.#waiting.size > Number(this.hasWaiting(caller));
  }

  /** Whether all places are taken, and a caller waits that has at least two fewer than this one. */
  isCrowding(caller: string): boolean {
    const running = this.#running;
    if (running.taken < running.max) return false;
    const own = running.takenBy(caller);
    if (own < 2) return false;
    for (const other of this.#waiting.keys()) if (running.takenBy(other) + 1 < own) return true;
    return false;
  }

  /** Takes abandoned work out of the line. Its `run` rejects with the reason. */
  sweep(): void {
    for (const [caller, waiting] of this.#waiting) {
      waiting.drop(({ whyAbandoned, fail }) => {
        const error = whyAbandoned?.();
        if (error !== undefined) fail(error);
        return error !== undefined;
      });
      if (waiting.length === 0) this.#waiting.delete(caller);
    }
  }

  /** `whyAbandoned`: asked by `sweep` while the work waits. */
  async run<T>(caller: string, work: () => Promise<T>, whyAbandoned?: () => Error | undefined): Promise<T> {
    if (!this.#running.take(caller))
      await new Promise<void>((begin, fail) => {
        const waiting = this.#waiting.get(caller) ?? new Fifo();
        waiting.push({ begin, fail, whyAbandoned });
        this.#waiting.set(caller, waiting);
      });
    try {
      return await work();
    } finally {
      this.#running.giveBack(caller);
      // It has just had the only place, so those that came meanwhile go first.
      const own = this.#running.max === 1 ? this.#waiting.get(caller) : undefined;
      if (own !== undefined && this.#waiting.delete(caller)) this.#waiting.set(caller, own);
      this.#next();
    }
  }

  #next(): void {
    for (const [caller, waiting] of this.#waiting) {
      if (!this.#running.take(caller)) continue;
      this.#waiting.delete(caller);
      const first = waiting.shift();
      if (waiting.length > 0) this.#waiting.set(caller, waiting);
      first?.begin();
      return;
    }
  }
}
