/**
 * A command holds its changes in memory, so it cannot rewrite the rows of a million keys. A large deletion leaves a
 * mark in the head instead: from the mark's revision on, the keys that it covers count as deleted, all at once. Later
 * commands settle the mark by writing the rows of these deletions, a few at a time (`settling.ts`). Nobody can tell how
 * far that has come.
 *
 * Whoever changes a marked key writes its deletion first. So a mark concerns only the newest state of a key.
 */
import { compareBytes } from '../base/batch.ts';
import { after } from '../base/bytes.ts';
import type { ReadableRows } from '../machine/state-machine.ts';
import type { Head } from './head.ts';
import { weightOf } from './long-keys.ts';
import { readMark, rowKeys } from './rows.ts';
import type { KeyState, Mark, Place } from './rows.ts';

/**
 * From this version of commands on, every deletion has one revision, and deleted keys are kept apart from the others.
 */
export const ATOMIC_VERSION = 9;

// These decide results, so they belong to that version.

/** Keys that one request may delete, and that one lease may have. */
export const KEYS_MAX = 1_000_000;
/** A deletion of more keys, by their weights, leaves a mark, unless its command names another number. */
export const MARK_ABOVE = 1_000;
/** Every read looks at the marks that are not settled. With so many, further large deletions wait. */
export const UNSETTLED_MAX = 1_000;

/** The keys that a deletion finds, without keeping them. */
export class Extent {
  count = 0;
  /** See `weightOf`. */
  weight = 0;
  #first: Uint8Array | undefined;
  #last: Uint8Array | undefined;

  /** In ascending order. */
  add(head: Head, key: Uint8Array): void {
    this.count++;
    this.weight += weightOf(head, key);
    this.#first ??= key;
    this.#last = key;
  }

  /** Undefined without keys. */
  get bounds(): Pick<Mark, 'from' | 'below'> | undefined {
    if (this.#first === undefined || this.#last === undefined) return undefined;
    return { from: this.#first, below: after(this.#last) };
  }
}

/** The mark that has deleted a key whose rows say that this is its newest state. */
export function markOver<M extends Mark>(marks: readonly M[], key: Uint8Array, state: KeyState): M | undefined {
  if (marks.length === 0 || state.version === 0) return undefined;
  return marks.find(
    (mark) =>
      isBefore(state, mark) &&
      (mark.lease === 0n || mark.lease === state.lease) &&
      compareBytes(key, mark.from) >= 0 &&
      compareBytes(key, mark.below) < 0,
  );
}

export function isBefore(a: Place, b: Place): boolean {
  return a.revision < b.revision || (a.revision === b.revision && a.sub < b.sub);
}

/** The place that follows those of the mark's events. */
export function placeAfter({ revision, sub, count }: Mark): Place {
  return { revision, sub: sub + count };
}

/** The marks of these revisions, settled or not, in order. Nothing else may be read while the loop runs. */
export function* marksOf(rows: ReadableRows, from: number, upTo: number): Iterable<Mark> {
  const [first, end] = [from, upTo + 1].map((revision) => rowKeys.mark({ revision, sub: 0 }));
  for (const { value } of rows.range(first as Uint8Array, end)) yield readMark(value);
}
