/**
 * Checks whether a history is linearizable: each operation must appear to take effect at one moment between its call
 * and its return, in an order that gives the results of a single sequential object.
 *
 * The algorithm is Wing and Gong's search with Lowe's memoization. It repeatedly takes an operation that was called
 * before the earliest remaining return, and backtracks when none fits. Each pair of taken operations and model state is
 * visited only once. An operation without a return may take effect at any time after its call, or never.
 */

/** One operation as its client saw it. Times are milliseconds on one clock for the whole history. */
export interface Recorded<Op> {
  readonly op: Op;
  readonly calledMs: number;
  /** Undefined if the client never learned the outcome. */
  readonly returnedMs: number | undefined;
}

/** The sequential specification of an object. States must be immutable. */
export interface Model<State, Op> {
  readonly initial: State;
  /**
   * Returns every possible state after the operation with its recorded result; empty if that result is impossible in
   * this state.
   */
  step(state: State, op: Op): readonly State[];
  /** Returns a key that is equal for two states exactly when they are equal. */
  key(state: State): string;
  /**
   * A search heuristic: candidates with a lower rank are tried first. It affects the speed of a check, never its
   * verdict.
   */
  rank(op: Op): number;
  /**
   * Operations that never returned and have the same effect, such as two additions of 1, are interchangeable. They get the same number
   * here, and the search tries only the first of them at each step. Undefined for all other operations.
   */
  likeness?(op: Op): number | undefined;
}

export type Verdict<Op> =
  | { readonly kind: 'linearizable'; readonly states: number }
  /** At its furthest, the search ordered `done` operations, and none of those in `stuck` could come next. */
  | { readonly kind: 'broken'; readonly states: number; readonly done: number; readonly stuck: readonly Op[] }
  /** The search reached its state limit, so the history may or may not be linearizable. */
  | { readonly kind: 'given up'; readonly states: number };

/** The default number of states after which a check gives up. */
const STATES_MAX = 2_000_000;

/** One level of the depth-first search: the possible next steps, and how many of them have been tried. */
interface Frame<State> {
  /** The index of the operation that led to this frame; -1 for the first frame. */
  readonly taken: number;
  /** The possible next steps, each an operation's index and the state after it. */
  readonly next: readonly (readonly [number, State])[];
  tried: number;
}

/** Checks the history of one object. Throws if an operation returned before it was called. */
export function check<State, Op>(
  model: Model<State, Op>,
  history: readonly Recorded<Op>[],
  statesMax = STATES_MAX,
): Verdict<Op> {
  const left = new Left(history);
  const seen = new Seen();
  const choices = (state: State): (readonly [number, State])[] =>
    unlike(left.candidates(), (at) => model.likeness?.(opAt(history, at)))
      .map((at) => ({ at, op: opAt(history, at) }))
      .sort((a, b) => model.rank(a.op) - model.rank(b.op))
      .flatMap(({ at, op }) => model.step(state, op).map((after) => [at, after] as const));
  const frames: Frame<State>[] = [{ taken: -1, next: choices(model.initial), tried: 0 }];
  let states = 1;
  let furthest: { readonly done: number; readonly stuck: readonly number[] } = { done: 0, stuck: left.candidates() };
  while (left.closed > 0) {
    const frame = frames.at(-1);
    if (frame === undefined)
      return { kind: 'broken', states, done: furthest.done, stuck: furthest.stuck.map((at) => opAt(history, at)) };
    const choice = frame.next[frame.tried++];
    if (choice === undefined) {
      frames.pop();
      if (frame.taken !== -1) left.putBack(frame.taken);
      continue;
    }
    const [at, state] = choice;
    left.take(at);
    if (!seen.add(left, model.key(state))) {
      left.putBack(at);
      continue;
    }
    if (++states > statesMax) return { kind: 'given up', states };
    if (frames.length > furthest.done) furthest = { done: frames.length, stuck: left.candidates() };
    frames.push({ taken: at, next: choices(state), tried: 0 });
  }
  return { kind: 'linearizable', states };
}

/** Removes the candidates that are interchangeable with an earlier one (see `Model.likeness`). */
function unlike(candidates: readonly number[], likenessOf: (at: number) => number | undefined): number[] {
  const met = new Set<number>();
  return candidates.filter((at) => {
    const likeness = likenessOf(at);
    if (likeness === undefined) return true;
    const isNew = !met.has(likeness);
    met.add(likeness);
    return isNew;
  });
}

function opAt<Op>(history: readonly Recorded<Op>[], at: number): Op {
  return (history[at] as Recorded<Op>).op;
}

/**
 * The operations not yet ordered, as a doubly linked list of their calls and returns in time order. The search removes
 * them, and reinserts them when it backtracks.
 */
class Left {
  /** The number of remaining operations that have returned. The search succeeds when it reaches 0. */
  closed = 0;
  /** One bit for each operation that was taken. */
  readonly taken: Uint32Array;
  /** A hash of the set of taken operations. */
  sum = 0;
  /**
   * The links between events. Event 2i is the call of operation i, and event 2i + 1 its return; the last index is the
   * list's sentinel.
   */
  readonly #next: Int32Array;
  readonly #previous: Int32Array;
  readonly #isClosed: readonly boolean[];
  readonly #head: number;

  constructor(history: readonly Recorded<unknown>[]) {
    this.#head = 2 * history.length;
    this.#next = new Int32Array(this.#head + 1);
    this.#previous = new Int32Array(this.#head + 1);
    this.taken = new Uint32Array(Math.ceil(history.length / 32));
    this.#isClosed = history.map(({ returnedMs }) => returnedMs !== undefined);
    this.closed = this.#isClosed.filter(Boolean).length;
    const events = history.flatMap(({ calledMs, returnedMs }, at) => {
      if (returnedMs !== undefined && returnedMs < calledMs)
        throw new Error(`operation ${at} returned at ${returnedMs}, before its call at ${calledMs}`);
      const call = { event: 2 * at, ms: calledMs };
      return returnedMs === undefined ? [call] : [call, { event: 2 * at + 1, ms: returnedMs }];
    });
    // At equal times, sort calls before returns so that the operations count as overlapping. This can never cause a
    // false violation.
    events.sort((a, b) => a.ms - b.ms || (a.event & 1) - (b.event & 1));
    let last = this.#head;
    for (const { event } of events) {
      this.#link(last, event);
      last = event;
    }
    this.#link(last, this.#head);
  }

  /** Returns the operations that may come next: those called before the earliest remaining return. */
  candidates(): number[] {
    const found: number[] = [];
    for (let event = this.#at(this.#head); event !== this.#head && (event & 1) === 0; event = this.#at(event))
      found.push(event >> 1);
    return found;
  }

  take(at: number): void {
    this.#unlink(2 * at);
    if (this.#isClosed[at] === true) {
      this.#unlink(2 * at + 1);
      this.closed--;
    }
    this.#flip(at);
  }

  /**
   * Undoes the most recent `take`. Calls must be in reverse order, because the unlinked events still point to their old
   * neighbours.
   */
  putBack(at: number): void {
    if (this.#isClosed[at] === true) {
      this.#relink(2 * at + 1);
      this.closed++;
    }
    this.#relink(2 * at);
    this.#flip(at);
  }

  #at(event: number): number {
    return this.#next[event] as number;
  }

  #link(from: number, to: number): void {
    this.#next[from] = to;
    this.#previous[to] = from;
  }

  #unlink(event: number): void {
    this.#link(this.#previous[event] as number, this.#at(event));
  }

  #relink(event: number): void {
    this.#next[this.#previous[event] as number] = event;
    this.#previous[this.#at(event)] = event;
  }

  #flip(at: number): void {
    this.taken[at >> 5] = (this.taken[at >> 5] as number) ^ (1 << (at & 31));
    let mixed = Math.imul(at + 1, 0x9e3779b1);
    mixed = Math.imul(mixed ^ (mixed >>> 15), 0x85ebca6b);
    this.sum ^= mixed ^ (mixed >>> 13);
  }
}

/**
 * The visited pairs of taken operations and model state. The hash only selects a bucket; entries are compared in full.
 */
class Seen {
  readonly #bySum = new Map<number, { readonly taken: string; readonly key: string }[]>();

  /** Adds a pair. Returns false if it was already in the set. */
  add({ taken, sum }: Left, key: string): boolean {
    const same = this.#bySum.get(sum) ?? [];
    const bits = textOf(taken);
    if (same.some((each) => each.key === key && each.taken === bits)) return false;
    if (same.length === 0) this.#bySum.set(sum, same);
    same.push({ taken: bits, key });
    return true;
  }
}

const ALL = 0xffffffff;

/**
 * Encodes a bit set compactly, as the number of leading full words and the words from there to the last non-empty one.
 * In most histories those are few.
 */
function textOf(taken: Uint32Array): string {
  let low = 0;
  while (taken[low] === ALL) low++;
  let high = taken.length;
  while (high > low && taken[high - 1] === 0) high--;
  return `${low}:${taken.subarray(low, high).join()}`;
}
