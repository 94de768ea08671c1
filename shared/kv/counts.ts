/**
 * Each page of a list says how many keys are left, and to count them anew each time would make a list cost the square
 * of its length. The keys of a range at a revision never change, so each page leaves the number for the next one.
 */
import { textOfKey } from '../base/key-text.ts';

/** So many lists can be under way at a time. */
const KEPT_MAX = 64;

export class Counts {
  /** The oldest first. */
  readonly #kept = new Map<string, number>();

  /** The number of keys at a revision from `first`, which is one of them, up to `below`. */
  of(revision: number, first: Uint8Array, below: Uint8Array | undefined): number | undefined {
    return this.#kept.get(nameOf(revision, first, below));
  }

  keep(revision: number, first: Uint8Array, below: Uint8Array | undefined, count: number): void {
    this.#kept.set(nameOf(revision, first, below), count);
    if (this.#kept.size > KEPT_MAX) this.#kept.delete(this.#kept.keys().next().value ?? '');
  }

  /** The rows that were counted may have been wrong. */
  clear(): void {
    this.#kept.clear();
  }
}

function nameOf(revision: number, first: Uint8Array, below: Uint8Array | undefined): string {
  return `${revision} ${first.length} ${textOfKey(first)}${below === undefined ? '' : textOfKey(below)}`;
}
