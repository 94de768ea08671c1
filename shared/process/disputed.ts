/**
 * R11: the file in which a learner records the logs that it stopped because its digest differs from other learners'.
 * The list is on disk because a restore, and sometimes a restart, has no other learner to compare with.
 */
import type { ListKind } from './persistent-list.ts';

/** The differing digests in hex: this learner's, and those of the other learners by id. */
export interface DisputedDigests {
  readonly mine: string;
  readonly theirs: readonly (readonly [learner: number, digest: string])[];
}

/** One disputed log. If `digests` is absent, the log is running, but no other learner has confirmed its digest yet. */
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
