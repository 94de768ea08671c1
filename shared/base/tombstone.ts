/** A tombstone is all that remains of an ended log: a hash by which its name is recognized and refused. */
import { sha256Half } from './sha256.ts';

/** 128 bits of the SHA-256 of the name, as 32 hex digits: a long name takes no more room than a short one. */
export function tombstoneOf(log: string): string {
  return sha256Half(new TextEncoder().encode(log));
}

/** Maximum number of tombstones in one journal record. */
const PAGE = 10_000;

/**
 * Splits tombstones into pages, one per journal record. Pages are large, because every journal segment begins with all
 * tombstones.
 */
export function* tombstonePages(tombstones: Iterable<string>): IterableIterator<readonly string[]> {
  const all = [...tombstones];
  for (let at = 0; at < all.length; at += PAGE) yield all.slice(at, at + PAGE);
}
