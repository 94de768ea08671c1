/** Keeps callers from having the same work done again and again while everybody else waits. */
import { Fifo } from '../base/fifo.ts';
import { partitionPoint } from '../base/search.ts';
import { FairQueue } from '../base/fair-queue.ts';

/** The names of very many logs in their order: they are sorted again only when there are others. */
export class SortedNames {
  #seen: readonly string[] = [];
  #sorted: readonly string[] = [];

  /** All names, which come in any order. */
  of(names: Iterable<string>): readonly string[] {
    const seen = [...names];
    if (seen.length !== this.#seen.length || seen.some((name, at) => name !== this.#seen[at])) {
      this.#seen = seen;
      this.#sorted = seen.toSorted();
    }
    return this.#sorted;
  }

  /** Those above `after`. */
  *after(after: string, names: Iterable<string>): IterableIterator<string> {
    const all = this.of(names);
    const first = after === '' ? 0 : partitionPoint(all, (name) => name <= after);
    for (let at = first; at < all.length; at++) yield all[at] ?? '';
  }
}

/** How long the work of callers may take in one turn of the event loop. Milliseconds. */
const SLICE_MS = 10;
/** The same for all stores or ports together. Those that have begun go on until twice as long. */
const COMMON_SLICE_MS = 50;
/** About so many bytes are encoded and sent in a millisecond. */
const BYTES_PER_MS = 512 * 1024;

/** The time of a turn that several `Slices` share. Those that find it used up have their slices in later turns, in order. */
class CommonSlice {
  turn = 0;
  #spentMs = 0;
  #isPlanned = false;
  readonly #waiting = new Fifo<() => void>();

  /** `lastTurn`: when the asker last worked. One call has several steps, and would otherwise wait for all others before each. */
  hasTime(lastTurn = -1): boolean {
    if (lastTurn === this.turn) return this.#spentMs < 2 * COMMON_SLICE_MS;
    return this.#spentMs < COMMON_SLICE_MS && this.#waiting.length === 0;
  }

  do(slice: () => void): void {
    if (this.hasTime()) slice();
    else this.#waiting.push(slice);
  }

  spend(ms: number): void {
    this.#spentMs += ms;
    if (this.#isPlanned) return;
    this.#isPlanned = true;
    setImmediate(() => {
      this.#isPlanned = false;
      this.#spentMs = 0;
      this.turn++;
      while (this.#spentMs < COMMON_SLICE_MS && this.#waiting.length > 0) this.#waiting.shift()?.();
    });
  }
}

const commonSlices = new WeakMap<object, CommonSlice>();

/**
 * Work that a short request may make long. In one turn of the event loop only some of it is done, so that others have theirs and answers
 * leave. What waits is done for one caller after the other, however much each of them asks for.
 */
export class Slices {
  readonly #waiting = new FairQueue<() => void>();
  readonly #common: CommonSlice | undefined;
  #spentMs = 0;
  #isPlanned = false;
  /** The turn of `#common` in which this last worked. */
  #lastTurn = -1;

  /** `owner`: all of its slices share each turn. Default: these share it with none. */
  constructor(owner?: object) {
    if (owner === undefined) return;
    this.#common = commonSlices.get(owner) ?? new CommonSlice();
    commonSlices.set(owner, this.#common);
  }

  /** Does the work at once, or in a later turn. */
  do(caller: string, work: () => void): void {
    const hasTime = this.#spentMs < SLICE_MS && this.#common?.hasTime(this.#lastTurn) !== false;
    if (hasTime && this.#waiting.length === 0) return this.#run(work);
    this.#waiting.push(caller, work);
    if (!this.#isPlanned) this.#plan();
  }

  /** The same, with a result. */
  get<T>(caller: string, work: () => T): Promise<T> {
    return new Promise((resolve, reject) => {
      this.do(caller, () => {
        try {
          resolve(work());
        } catch (error) {
          reject(error instanceof Error ? error : new Error(String(error)));
        }
      });
    });
  }

  /**
   * The work hands on so many bytes, in an answer or a command. Finding them may take no time, as for a value that is still in memory. They may be encoded
   * after the slice, in the same turn, so they count now.
   */
  handOn(bytes: number): void {
    if (!this.#isPlanned) this.#plan();
    this.#spend(bytes / BYTES_PER_MS);
  }

  #spend(ms: number): void {
    this.#spentMs += ms;
    this.#common?.spend(ms);
  }

  #plan(): void {
    this.#isPlanned = true;
    // The common slice begins its next turn first.
    this.#common?.spend(0);
    setImmediate(() => {
      if (this.#common === undefined) this.#goOn();
      else this.#common.do(() => this.#goOn());
    });
  }

  #run(work: () => void): void {
    if (!this.#isPlanned) this.#plan();
    this.#lastTurn = this.#common?.turn ?? -1;
    const began = performance.now();
    try {
      work();
    } finally {
      this.#spend(performance.now() - began);
    }
  }

  #goOn(): void {
    this.#isPlanned = false;
    this.#spentMs = 0;
    while (this.#spentMs < SLICE_MS) {
      const work = this.#waiting.shift();
      if (work === undefined) return;
      this.#run(work);
    }
  }
}
