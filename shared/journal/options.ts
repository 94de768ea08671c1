/** The options of a journal, and the space that follows from them. */
import type { JournalIdentity } from './segment.ts';
import { align, HEADER, SECTOR } from './record.ts';

export interface JournalOptions {
  readonly identity: JournalIdentity;
  /**
   * Create a journal if the folder contains none. Set only while the folder's disk identity says that none was ever
   * begun (R5).
   */
  readonly create: boolean;
  /** Bytes of a segment, a multiple of 512 (`journal.segment.bytes`; default 64 MiB, `JOURNAL_DEFAULTS`). */
  readonly segmentBytes: number;
  /** Above this size, `hasRoom` is false (`journal.bytes.max`; default 1 GiB). */
  readonly bytesMax: number;
  /** Bytes beyond `bytesMax` that `append` may still use (default two segments). */
  readonly reserveBytes: number;
  /**
   * The owner's state, as entries for the head of a new segment. After a trim, these entries and those after them are
   * all that remains. Called synchronously while the first record of a segment is built. The state may already include
   * queued entries that a replay will bring again, so replaying an entry twice must change nothing.
   */
  readonly head: () => readonly Uint8Array[];
  /**
   * A write or sync failed: the process must end at once (R4). Called once, possibly before `openJournal` has resolved,
   * because the next segment is prepared in the meantime.
   */
  readonly onFatal: (error: Error) => void;
}

export const JOURNAL_DEFAULTS = {
  segmentBytes: 64 * 1024 * 1024,
  bytesMax: 1024 * 1024 * 1024,
  reserveBytes: 2 * 64 * 1024 * 1024,
} as const;

/** Maximum overhead of a record with one entry. */
const ENTRY_BYTES = HEADER + 4 + SECTOR;
/** While so many more segments may be made, the end is not near. */
const FAR_SEGMENTS = 3;
/** How much larger the next head may be than the last one. */
const HEAD_GROWTH = 1.125;

/**
 * Bytes of the largest entry that the journal still takes; Infinity while its end is far. `left`: bytes of records that
 * fit into the current segment. `isLast`: no other one can be made.
 */
export function roomIn(options: JournalOptions, used: number, left: number, isLast: boolean): number {
  const { segmentBytes, bytesMax, reserveBytes } = options;
  const segments = isLast ? 0 : Math.max(0, Math.floor((bytesMax + reserveBytes - used) / segmentBytes));
  // Entries get at least half of a segment.
  return segments >= FAR_SEGMENTS ? Infinity : Math.max(0, left + (segments * segmentBytes) / 2 - ENTRY_BYTES);
}

/**
 * The size of the file for the next segment. A head that needs more than half of it would make it grow when it begins,
 * where a full disk ends the process (R4).
 */
export function spareBytes({ segmentBytes }: JournalOptions, headBytes: number): number {
  return Math.max(segmentBytes, align(HEAD_GROWTH * 2 * headBytes));
}
