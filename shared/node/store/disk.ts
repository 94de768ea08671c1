/** How much free space a store needs on the disk of a learner. */
import type { SpaceLeft } from '../../replica/rows.ts';

/** `short for now`: nearly full only until the learner's snapshots are closed. */
export type DiskState = 'enough' | 'short for now' | 'nearly full';

/** The pages of a store take up to about so many times its size: a key is in several rows, and pages are partly empty. */
const PAGES_FACTOR = 8;

/**
 * One command can delete keys from all pages of a store, and all saves of the learner wait until those pages fit a second time. So a store
 * needs that much space beyond the margin. `storeBytes`: its size, as its quota counts it.
 */
export function diskStateOf({ left, pinned, rewritable, margin }: SpaceLeft, storeBytes: number): DiskState {
  const needed = margin + Math.min(rewritable, PAGES_FACTOR * storeBytes);
  if (left >= needed) return 'enough';
  return left + pinned >= needed ? 'short for now' : 'nearly full';
}
