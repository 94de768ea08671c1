/**
 * Chooses the revision at which a store continues after an install or restore. It must be above every revision that any
 * client may have seen.
 */
import { LIMITS } from '#shared/base/limits.ts';
import { compact } from './compaction.ts';
import type { Head } from './head.ts';

/** The start of 2026, in milliseconds since 1970. */
const REVISIONS_SINCE = 1_767_225_600_000;

/**
 * Converts a time to a revision, at one revision per microsecond. No store is written that fast, so this grows faster
 * than real revisions.
 */
export function revisionOfTime(unixMs: number): number {
  return (unixMs - REVISIONS_SINCE) * 1_000;
}

/**
 * Moves a new store's revision above that of the deleted store that it replaces. Earlier revisions count as compacted,
 * so clients of the old store list their keys again.
 */
export function beginAt(head: Head, revision: number): void {
  if (head.revision >= Math.min(revision, LIMITS.firstRevisionMax)) return;
  head.revision = Math.min(revision, LIMITS.firstRevisionMax);
  compact(head, BigInt(head.revision));
}

/**
 * Raises the revision and compacts, as the last step of every install and restore. The safety margin is added only to
 * the source's revision. No client has seen more of this store than its head, and accumulating margins would put it
 * above a later install of the same state elsewhere.
 */
export function skipRevisions(head: Head, source: number, unixMs: number): void {
  // Skip at least two revisions. An up-to-date watch waits for the next one, and must get a compaction error for it.
  head.revision = Math.max(head.revision + 2, firstRevisionAfter(source, unixMs));
  compact(head, BigInt(head.revision));
}

/** The minimum safety margin in revisions. It covers more than a day of 10,000 writes per second. */
export const SKIPPED_REVISIONS = 1_000_000_000;

/**
 * Returns the first revision for a state whose highest known revision is `known`. Clients may have seen higher ones, in
 * the lost cluster or in an earlier restore of the same state, so the result is also based on the wall clock.
 *
 * After an install, a store's revision is ahead of `revisionOfTime` for a while. To keep a later install above an
 * earlier one even then, the margin has a second half that grows by 100,000 per second as the clock catches up. Adding
 * the whole time instead would exhaust the revisions after a few hundred installs.
 */
export function firstRevisionAfter(known: number, unixMs: number): number {
  const time = revisionOfTime(unixMs);
  const lead = Math.max(0, known - time);
  const margin = SKIPPED_REVISIONS + Math.max(0, SKIPPED_REVISIONS - Math.ceil(lead / 10));
  // Skip at least two revisions. An up-to-date watch waits for the one after `known`, and must get a compaction error
  // for it.
  return Math.max(known + 2, Math.min(Math.max(known, time) + margin, LIMITS.firstRevisionMax));
}

/**
 * How far an unreadable store is assumed to be ahead of the clock. It covers several installs in a row, and is the
 * largest lead at which the margin of `firstRevisionAfter` still grows.
 */
const UNREAD_REVISIONS = 10 * SKIPPED_REVISIONS;

/** Returns an upper bound on the revision of a store that started at `from` and cannot be read. */
export function revisionBeyond(from: number, unixMs: number): number {
  return Math.max(from, revisionOfTime(unixMs)) + UNREAD_REVISIONS;
}
