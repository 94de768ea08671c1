/**
 * The logs that a learner has stopped because their digests differ (R11). A restore has nobody to compare with, and a
 * start may have nobody.
 */
import type { ListKind } from './kept-list.ts';

/** Digests in hex: this learner's, and those of the others by their ids. */
export interface DisputedDigests {
  readonly mine: string;
  readonly theirs: readonly (readonly [learner: number, digest: string])[];
}

/** Without `digests`, the log goes on, but no other learner has agreed with it yet. */
export type Disputed = readonly [log: string, slot: number, digests?: DisputedDigests];

export const DISPUTED: ListKind<Disputed> = {
  file: 'disputed.json',
  what: 'the list of logs whose digests differ',
  isRow: (row): row is Disputed =>
    Array.isArray(row) &&
    typeof row[0] === 'string' &&
    Number.isSafeInteger(row[1]) &&
    row[1] > 0 &&
    (row.length === 2 || areDigests(row[2])),
};

function areDigests(given: unknown): boolean {
  const { mine, theirs } = (given ?? {}) as Record<string, unknown>;
  const isPair = (each: unknown): boolean => Array.isArray(each) && Number.isSafeInteger(each[0]) && isDigest(each[1]);
  return isDigest(mine) && Array.isArray(theirs) && theirs.every(isPair);
}

function isDigest(given: unknown): boolean {
  return typeof given === 'string' && /^[0-9a-f]{64}$/.test(given);
}
