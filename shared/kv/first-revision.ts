/**
 * Where a store goes on with a state that was installed or restored: above every revision that anybody may have seen.
 */
import { LIMITS } from '../base/limits.ts';
import { revisionOfTime } from './head.ts';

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
