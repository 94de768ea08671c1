/** The options of a journal, and the space calculations that derive from them. */
import type { JournalIdentity } from './segment.ts';
import { align, HEADER, SECTOR } from './record.ts';

export interface JournalOptions {
  readonly identity: JournalIdentity;
  /**
   * Whether to create a journal if the directory has none. Set it only if the disk identity shows that no journal was
   * ever created there (R5).
   */
  readonly create: boolean;
  /** Bytes of a segment, a multiple of 512 (`journal.segment.bytes`; default 64 MiB, `JOURNAL_DEFAULTS`). */
  readonly segmentBytes: number;
  /** Above this size, `hasRoom` is false (`journal.bytes.max`; default 1 GiB). */
  readonly bytesMax: number;
  /** Bytes beyond `bytesMax` that `append` may still use (default two segments). */
  readonly reserveBytes: number;
  /**
   * Returns a snapshot of the owner's state, as entries for the head of a new segment. After a trim, a head and the
   * entries after it are all that remains. It is called synchronously when a segment begins. The snapshot may already
   * reflect queued entries that are written after it, so replaying an entry twice must change nothing.
   */
  readonly head: () => readonly Uint8Array[];
  /**
   * Called once if a write or sync fails; the process must then end immediately (R4). It may be called before
   * `openJournal` resolves, because the next segment is preallocated in the background.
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
/** `roomIn` reports unlimited room while at least this many more segments may be created. */
const FAR_SEGMENTS = 3;
/** Factor by which the next head is expected to exceed the last one, at most. */
const HEAD_GROWTH = 1.125;

/**
 * Returns the size of the largest entry that the journal can still take; Infinity while it is far from its limit.
 * `used` is the size of all segments, and `left` the free bytes in the current one. `isLast` is true if no further
 * segment can be created.
 */
export function roomIn(options: JournalOptions, used: number, left: number, isLast: boolean): number {
  const { segmentBytes, bytesMax, reserveBytes } = options;
  const segments = isLast ? 0 : Math.max(0, Math.floor((bytesMax + reserveBytes - used) / segmentBytes));
  // Count half of each future segment, because its head may take the other half.
  return segments >= FAR_SEGMENTS ? Infinity : Math.max(0, left + (segments * segmentBytes) / 2 - ENTRY_BYTES);
}

/**
 * Returns the size to preallocate for the next segment, so that its head takes at most half. Otherwise the file would
 * have to grow when the segment begins, and at that point a full disk is fatal (R4).
 */
export function spareBytes({ segmentBytes }: JournalOptions, headBytes: number): number {
  return Math.max(segmentBytes, align(HEAD_GROWTH * 2 * headBytes));
}
