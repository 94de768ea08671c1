/**
 * Identifies values at a fast ballot, where several may compete for one slot (R9): 128 bits of the SHA-256 of the whole value, including
 * client, session and sequence. The same payload from two clients is two values.
 */
import type { Batch } from '#shared/base/batch.ts';
import { sha256Half } from '#shared/base/sha256.ts';

/** 32 hex digits. */
export function identityOf(value: Uint8Array): string {
  return sha256Half(value);
}

/** The identity of a batch with one value. Votes at fast ballots are always for one value. */
export function identityOfOne(batch: Batch): string {
  return identityOf(batch.values()[0] ?? new Uint8Array(0));
}
