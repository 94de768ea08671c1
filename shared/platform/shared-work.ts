/** Keeps callers from having the same work done again and again while everybody else waits. */
import { partitionPoint } from '../base/search.ts';
import { FairQueue } from '../base/shares.ts';

/** Shared work rests so many times as long as it took, but not so long that those who ask give up. */
const REST = { factor: 3, msMax: 250 };

/**
 * All who ask until the work begins get one answer, so none is older than its question. It begins in the next turn of the event loop, or
 * after its rest: however many ask, work of up to 80 ms takes at most a quarter of the time.
 */
export function oncePerTurn<T>(work: () => T | Promise<T>): () => Promise<T> {
  let answer: Promise<T> | undefined;
  let began = 0;
  let restsUntil = 0;
  const plan = (begin: () => void): void => {
    const restMs = restsUntil - performance.now();
    if (restMs >= 1) {
      setTimeout(plan, restMs, begin);
      return;
    }
    setImmediate(begin);
    // Node runs this one right after the work and the promises that it settles, so what the work waits for does not count.
    setImmediate(() => {
      const now = performance.now();
      restsUntil = now + Math.min(REST.msMax, REST.factor * (now - began));
    });
  };
  return () =>
    (answer ??= new Promise<void>(plan).then(() => {
      answer = undefined;
      began = performance.now();
      return work();
    }));
}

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

/**
 * Work that a short request may make long. In one turn of the event loop only some of it is done, so that others have theirs and answers
 * leave. What waits is done for one caller after the other, however much each of them asks for.
 */
export class Slices {
  static readonly #commons = new WeakMap<object, Slices>();
  readonly #waiting = new FairQueue<() => void>();
  #spentMs = 0;
  #isPlanned = false;
  #sliceMs = SLICE_MS;
  #common: Slices | undefined;
  #turn = 0;
  /** The turn of `#common` in which this last worked. */
  #lastTurn = -1;

  /** Slices that share each turn with the others of this owner. Those that find it used up have theirs in later ones, in order. */
  static sharedBy(owner: object): Slices {
    const common = Slices.#commons.get(owner) ?? new Slices();
    Slices.#commons.set(owner, common);
    common.#sliceMs = COMMON_SLICE_MS;
    const own = new Slices();
    own.#common = common;
    return own;
  }

  /** Does the work at once, or in a later turn. */
  do(caller: string, work: () => void): void {
    const common = this.#common;
    if (!this.#hasTime || (common !== undefined && !common.#letsIn(this))) {
      this.#waiting.push(caller, work);
      this.#plan();
    } else if (common === undefined) this.#run(work);
    else common.#run(() => this.#run(work));
  }

  /** One call has several steps, and would otherwise wait for all others before each. */
  #letsIn(part: Slices): boolean {
    return this.#hasTime || (part.#lastTurn === this.#turn && this.#spentMs < 2 * this.#sliceMs);
  }

  get #hasTime(): boolean {
    return this.#waiting.length === 0 && this.#spentMs < this.#sliceMs;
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

  #plan(): void {
    if (this.#isPlanned) return;
    this.#isPlanned = true;
    setImmediate(() => {
      if (this.#common === undefined) this.#goOn();
      else this.#common.do('', () => this.#goOn());
    });
  }

  #run(work: () => void): void {
    this.#plan();
    if (this.#common !== undefined) this.#lastTurn = this.#common.#turn;
    const began = performance.now();
    try {
      work();
    } finally {
      this.#spentMs += performance.now() - began;
    }
  }

  #goOn(): void {
    this.#isPlanned = false;
    this.#turn++;
    this.#spentMs = 0;
    while (this.#spentMs < this.#sliceMs) {
      const work = this.#waiting.shift();
      if (work === undefined) return;
      this.#run(work);
    }
  }
}
