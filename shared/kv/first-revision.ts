/**
 * Where a store goes on with a state that was installed or restored: above every revision that anybody may have seen.
 */
import { LIMITS } from '../base/limits.ts';
import { compact } from './compaction.ts';
import type { Head } from './head.ts';

/** The start of 2026, in milliseconds since 1970. */
const REVISIONS_SINCE = 1_767_225_600_000;

/** One revision for each microsecond, which is faster than any store is written. */
export function revisionOfTime(unixMs: number): number {
  return (unixMs - REVISIONS_SINCE) * 1_000;
}

/** A store that follows a deleted one begins above it. Earlier revisions count as compacted, so clients of the old store list again. */
export function beginAt(head: Head, revision: number): void {
  if (head.revision >= Math.min(revision, LIMITS.firstRevisionMax)) return;
  head.revision = Math.min(revision, LIMITS.firstRevisionMax);
  compact(head, BigInt(head.revision));
}

/**
 * The last step of every install and restore. Only the revision of the source gets a margin: nobody has seen more of this store than
 * its head, and margins that added up would put it above what a later install of the same state reaches elsewhere.
 */
export function skipRevisions(head: Head, source: number, unixMs: number): void {
  // A watch that is up to date waits for the next revision, which must be among the compacted ones.
  head.revision = Math.max(head.revision + 2, firstRevisionAfter(source, unixMs));
  compact(head, BigInt(head.revision));
}

/** More than a day of 10,000 writes a second. */
export const SKIPPED_REVISIONS = 1_000_000_000;

/**
 * `known`: the greatest revision of the source. Clients may have seen later ones: in a cluster that is lost, or in an
 * earlier restore of the same state. Only the clock can put this one above those.
 *
 * An install leaves its store ahead of the clock for a while. So the margin has a second half that grows as the clock
 * catches up, by 100,000 a second. To add the time itself would use up the numbers after a few hundred installs.
 */
export function firstRevisionAfter(known: number, unixMs: number): number {
  const time = revisionOfTime(unixMs);
  const lead = Math.max(0, known - time);
  const margin = SKIPPED_REVISIONS + Math.max(0, SKIPPED_REVISIONS - Math.ceil(lead / 10));
  // A watch that is up to date waits for the revision after `known`, which must be among the compacted ones.
  return Math.max(known + 2, Math.min(Math.max(known, time) + margin, LIMITS.firstRevisionMax));
}

/**
 * Installs put a store ahead of the clock. This covers several in a row, and is the greatest lead at which the margin
 * still grows.
 */
const UNREAD_REVISIONS = 10 * SKIPPED_REVISIONS;

/** A revision beyond which a store did not get that began at `from`, and cannot be read. */
export function revisionBeyond(from: number, unixMs: number): number {
  return Math.max(from, revisionOfTime(unixMs)) + UNREAD_REVISIONS;
}
