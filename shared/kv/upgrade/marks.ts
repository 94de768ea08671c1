/**
 * Marks make large deletions atomic. A command holds its changes in memory, so it cannot rewrite the rows of a million
 * keys. Instead it leaves a mark in the head, and from the mark's revision on, all keys that it covers count as
 * deleted. Later commands settle the mark by writing the deletion rows a few at a time (`settling.ts`). Clients cannot
 * observe that progress.
 *
 * A write to a marked key first writes the key's deletion row, so a mark only ever applies to a key's newest stored
 * state.
 */
import { compareBytes } from '#shared/base/batch.ts';
import { after, joined } from '#shared/base/bytes.ts';
import type { ReadableRows } from '#shared/machine/state-machine.ts';
import type { Bounds } from '../bounds.ts';
import { isBefore } from '../events.ts';
import type { KeyState } from '../events.ts';
import type { Head } from './head.ts';
import { weightOf } from './long-keys.ts';
import { PLAIN_KEY_BYTES_MAX, readMark, rowKeys } from './rows.ts';
import type { Mark } from './rows.ts';

/**
 * From this command version on, every deletion happens at one revision, and deleted keys are stored in rows of their
 * own kind.
 */
export const ATOMIC_VERSION = 9;

// The following limits determine the effect of a command, so they must not change.

/** Maximum number of keys that one request may delete, and that one lease may have. */
export const KEYS_MAX = 1_000_000;
/** A deletion whose keys weigh more than this (see `weightOf`) leaves a mark. A command can override the threshold. */
export const MARK_ABOVE = 1_000;
/**
 * Maximum number of unsettled marks, since every read checks all of them. At this limit, further large deletions must
 * wait.
 */
export const UNSETTLED_MAX = 1_000;
/** Maximum total bytes of the bounds of all unsettled marks. */
const UNSETTLED_BYTES_MAX = 4 * 1024 * 1024;

/** A summary of the keys that a deletion finds: their number, weight, and first and last key. */
export class Extent {
  count = 0;
  /** The sum of `weightOf` over the keys. */
  weight = 0;
  #first: Uint8Array | undefined;
  #last: Uint8Array | undefined;

  /** Adds a key. Keys must be added in ascending order. */
  add(head: Head, key: Uint8Array): void {
    this.count++;
    this.weight += weightOf(head, key);
    this.#first ??= key;
    this.#last = key;
  }

  /**
   * Returns tight bounds around the keys, within `range`, or undefined if there are none. Only a prefix of a very long
   * key is used, because marks are stored in the head row.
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

/** Returns an exclusive upper bound just above `key`, shortened if the key is very long. */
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

/** Returns the mark that has deleted this key, if any. `state` is the key's newest stored state. */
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

/**
 * Iterates in order over all marks, settled or not, of the revisions `from` to `upTo`. The caller must read no other
 * rows during the loop.
 */
export function* marksOf(rows: ReadableRows, from: number, upTo: number): Iterable<Mark> {
  const [first, end] = [from, upTo + 1].map((revision) => rowKeys.mark({ revision, sub: 0 }));
  for (const { value } of rows.range(first as Uint8Array, end)) yield readMark(value);
}
