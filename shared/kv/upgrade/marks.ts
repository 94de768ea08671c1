/**
 * A command holds its changes in memory, so it cannot rewrite the rows of a million keys. A large deletion leaves a
 * mark in the head instead: from the mark's revision on, the keys that it covers count as deleted, all at once. Later
 * commands settle the mark by writing the rows of these deletions, a few at a time (`settling.ts`). Nobody can tell how
 * far that has come.
 *
 * Whoever changes a marked key writes its deletion first. So a mark concerns only the newest state of a key.
 */
import { compareBytes } from '../../base/batch.ts';
import { after, joined } from '../../base/bytes.ts';
import type { ReadableRows } from '../../machine/state-machine.ts';
import type { Bounds } from '../bounds.ts';
import { isBefore } from '../events.ts';
import type { KeyState } from '../events.ts';
import type { Head } from './head.ts';
import { weightOf } from './long-keys.ts';
import { PLAIN_KEY_BYTES_MAX, readMark, rowKeys } from './rows.ts';
import type { Mark } from './rows.ts';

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
/** The same for the bytes of their bounds. */
const UNSETTLED_BYTES_MAX = 4 * 1024 * 1024;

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

  /**
   * Bounds around the keys, within the range in which they were found; undefined without keys. Marks stand in the head,
   * so of a very long key they take only the beginning.
   */
  boundsIn(range: Bounds): Pick<Mark, 'from' | 'below'> | undefined {
    if (this.#first === undefined || this.#last === undefined) return undefined;
    const [from, below] = [this.#first.subarray(0, PLAIN_KEY_BYTES_MAX), above(this.#last)];
    return {
      from: compareBytes(from, range.from) < 0 ? range.from : from,
      below: range.below !== undefined && compareBytes(range.below, below) < 0 ? range.below : below,
    };
  }
}

/** A short bound just above the key, if there is one. */
function above(key: Uint8Array): Uint8Array {
  if (key.length <= PLAIN_KEY_BYTES_MAX) return after(key);
  const at = key.subarray(0, PLAIN_KEY_BYTES_MAX).findLastIndex((byte) => byte < 0xff);
  return at < 0 ? after(key) : joined([key.subarray(0, at), Uint8Array.of((key[at] ?? 0) + 1)]);
}

/** Whether further large deletions must wait until some marks are settled. */
export function hasManyMarks({ marks }: Head): boolean {
  const bytes = marks.reduce((sum, { from, below }) => sum + from.length + below.length, 0);
  return marks.length >= UNSETTLED_MAX || bytes >= UNSETTLED_BYTES_MAX;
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

/** The marks of these revisions, settled or not, in order. Nothing else may be read while the loop runs. */
export function* marksOf(rows: ReadableRows, from: number, upTo: number): Iterable<Mark> {
  const [first, end] = [from, upTo + 1].map((revision) => rowKeys.mark({ revision, sub: 0 }));
  for (const { value } of rows.range(first as Uint8Array, end)) yield readMark(value);
}
