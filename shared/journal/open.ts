/**
 * Opens a journal and recovers from a crash: scans all segments, classifies the tail, and rewrites the last record if
 * it may not be durable (R6).
 */
import { SynodError, messageOf } from '#shared/base/errors.ts';
import type { Disk } from '#shared/base/disk.ts';
import { isShortage } from '#shared/base/disk.ts';
import type { Journal } from './port.ts';
import { SegmentedJournal } from './journal.ts';
import type { JournalOptions } from './options.ts';
import { align, entriesOf, patternWord, recordBytes, seedOf, writeRecord } from './record.ts';
import type { Scanned } from './scan.ts';
import { closeAll, readHead, scanJournal, tailVerdict } from './scan.ts';
import type { Blank, Segment, Tail } from './segment.ts';
import { beginSegment, fill, isTemporary, prepareBlank } from './segment.ts';
import type { Verdict } from './verdict.ts';
import { ENTRIES_LOST, refusalError } from './verdict.ts';

export interface OpenedJournal {
  readonly journal: Journal;
  /**
   * The state snapshot at the head of the oldest segment. The owner rebuilds its state from this, then all entries from
   * `journal.first` on.
   */
  readonly heads: Uint8Array[];
  readonly verdict: Verdict;
  /**
   * Set for a new journal only. Resolves once its second segment is preallocated; until then, that work slows down all
   * syncs on the disk.
   */
  readonly prepared?: Promise<void>;
}

const SEGMENT_BYTES_MIN = 16 * 1024;
const SEGMENT_BYTES_MAX = 1024 * 1024 * 1024;

/**
 * Opens the journal in a directory, or creates one if `options.create` allows it. All its entries are durable when the
 * promise resolves. Rejects with DATA_LOSS if the journal is damaged, missing or another acceptor's, with
 * RESOURCE_EXHAUSTED if there is no space for a segment, and with INVALID_ARGUMENT for inconsistent options.
 */
export async function openJournal(disk: Disk, options: JournalOptions): Promise<OpenedJournal> {
  checkOptions(options);
  // A temporary file is never part of the journal.
  for (const name of (await disk.list()).filter(isTemporary)) await disk.remove(name);
  const scanned = await scanJournal(disk, 'write', options.identity, () => undefined);
  if (scanned === undefined) return create(disk, options);
  if (scanned.kind === 'refused') throw refusalError(scanned);
  try {
    return await recover(disk, options, scanned);
  } catch (error) {
    await closeAll(scanned.segments);
    throw error;
  }
}

function checkOptions(options: JournalOptions): void {
  const { segmentBytes, bytesMax, reserveBytes } = options;
  if (segmentBytes < SEGMENT_BYTES_MIN || segmentBytes > SEGMENT_BYTES_MAX || segmentBytes !== align(segmentBytes))
    throw new SynodError(
      'INVALID_ARGUMENT',
      `journal.segment.bytes is ${segmentBytes}; it must be a multiple of 512 between 16384 and 1073741824`,
    );
  if (bytesMax < 2 * segmentBytes)
    throw new SynodError(
      'INVALID_ARGUMENT',
      `journal.bytes.max is ${bytesMax}; it must be at least two segments of ${segmentBytes} bytes (journal.segment.bytes)`,
    );
  if (reserveBytes < segmentBytes)
    throw new SynodError(
      'INVALID_ARGUMENT',
      `the journal's reserve is ${reserveBytes} bytes; it must be at least one segment of ${segmentBytes} bytes`,
    );
}

export function lostJournalError(): SynodError {
  return new SynodError(
    'DATA_LOSS',
    `the data directory has an identity but no journal segments: its promises and votes are gone. ${ENTRIES_LOST}`,
  );
}

async function create(disk: Disk, options: JournalOptions): Promise<OpenedJournal> {
  // R5: if this disk once had a journal, a missing one is data loss and must not be replaced by an empty one.
  if (!options.create) throw lostJournalError();
  const seed = seedOf(options.identity.disk);
  const blank = await withSpace(() => prepareBlank(disk, 0, options.segmentBytes, seed));
  const { segment, previous } = await beginSegment(disk, blank, {
    identity: options.identity,
    seed,
    first: 0,
    oldest: 0,
    previous: 0,
    previousEnd: 0,
    heads: [],
    entries: [],
  });
  const tail: Tail = { segments: [segment], seed, oldest: 0, previous, next: 0, marked: true };
  const journal = new SegmentedJournal(disk, options, tail);
  return { journal, heads: [], verdict: { kind: 'new' }, prepared: journal.prepared };
}

async function recover(disk: Disk, options: JournalOptions, scanned: Scanned): Promise<OpenedJournal> {
  const { seed, end } = scanned;
  const newest = scanned.segments[scanned.segments.length - 1]?.segment;
  const verdict = tailVerdict(end, newest);
  const retained = scanned.segments.filter(({ segment }) => segment.number >= end.oldest);
  const oldest = retained[0];
  if (oldest === undefined) throw new SynodError('INTERNAL', 'a scanned journal has no segment');
  const heads = await readHead(oldest, seed);
  const segments = retained.map(({ segment }) => segment);
  let tail = end.tail === 'clean' ? await keepTail(scanned, segments) : undefined;
  // Also switch to a new segment if the current one predates a lowering of `segmentBytes`. It could otherwise fill a
  // `bytesMax` that was lowered at the same time.
  const isOversize = (segments[segments.length - 1]?.size ?? 0) > options.segmentBytes;
  if (tail === undefined || isOversize) tail = await moveTail(disk, options, scanned, segments);
  // Delete segments left over from an interrupted trim, oldest first, so that a crash leaves no gap in the numbering.
  for (const { segment } of scanned.segments) {
    if (segment.number >= end.oldest) continue;
    await segment.file.close();
    await disk.remove(segment.name);
    await disk.syncDirectory();
  }
  const headBytes = heads.reduce((sum, head) => sum + head.length, 0);
  return { journal: new SegmentedJournal(disk, options, tail, headBytes), heads, verdict };
}

/**
 * Continues in the newest segment after a clean shutdown, when the last record is a sync mark or the segment's start or
 * head.
 */
async function keepTail(scanned: Scanned, segments: Segment[]): Promise<Tail> {
  const { end, seed } = scanned;
  const segment = segments[segments.length - 1];
  if (segment !== undefined && end.last.type === 'mark') {
    // Rewrite and sync the last mark in place. It may exist only in the page cache, and if it were lost, the gap before
    // later records would look like corruption. This is safe because a mark holds no entries.
    const bytes = new Uint8Array(recordBytes(0, 0));
    writeRecord(bytes, 'mark', end.last.header, [], seed);
    await segment.file.write(end.last.offset, bytes);
    await segment.file.sync();
  }
  return { segments, seed, oldest: end.oldest, previous: end.previous, next: end.next, marked: true };
}

/**
 * Recovers when the last write is torn or may not be durable (R6). Starts a new segment, which records where the
 * previous one ends and begins with a copy of the last intact entries. The new segment has no head, because the owner's
 * state has not been replayed yet.
 */
async function moveTail(disk: Disk, options: JournalOptions, scanned: Scanned, segments: Segment[]): Promise<Tail> {
  const { end, seed } = scanned;
  const before = segments[segments.length - 1];
  if (before === undefined) throw new SynodError('INTERNAL', 'a scanned journal has no segment');
  const again = end.last.type === 'entries';
  const entries = again ? entriesOf(end.last.bytes, 0, end.last.header) : [];
  const previousEnd = again ? end.last.offset : before.end;
  const blank = await blankOrNone(disk, before.number + 1, options.segmentBytes, seed);
  if (blank === undefined) return repairTail(scanned, segments, before);
  const { segment, previous } = await withSpace(() =>
    beginSegment(disk, blank, {
      identity: options.identity,
      seed,
      first: again ? end.last.header.first : end.next,
      oldest: end.oldest,
      previous: again ? end.beforeLast : end.previous,
      previousEnd,
      heads: undefined,
      entries,
    }),
  );
  // Truncate the old segment to free the bytes after `previousEnd`, which are no longer part of the journal.
  await before.file.truncate(previousEnd);
  await before.file.sync();
  before.end = previousEnd;
  before.size = previousEnd;
  if (again && before.offsets[before.offsets.length - 1] === previousEnd) {
    before.offsets.pop();
    before.positions.pop();
  }
  // Copied entries count as unmarked, so that a sync mark is written after them. Without one, every start would copy
  // them again, into yet another segment.
  return { segments: [...segments, segment], seed, oldest: end.oldest, previous, next: end.next, marked: !again };
}

/** Preallocates the file for the next segment. Returns undefined if the disk has no space for it. */
async function blankOrNone(disk: Disk, number: number, size: number, seed: number): Promise<Blank | undefined> {
  try {
    return await prepareBlank(disk, number, size, seed);
  } catch (error) {
    if (!isShortage(error)) throw error;
    return undefined;
  }
}

/**
 * The fallback of `moveTail` on a full disk: rewrites the last record in place with the same bytes, and resets a torn
 * write after it to the preallocation pattern. A crash during this leaves the same record and verdict for the next
 * start. It is only a fallback because a drive that loses power may damage the sector that it is writing.
 */
async function repairTail({ end, seed }: Scanned, segments: Segment[], segment: Segment): Promise<Tail> {
  await withSpace(async () => {
    if (end.last.type === 'entries') await segment.file.write(end.last.offset, end.last.bytes);
    if (end.tail === 'torn') await fill(segment.file, segment.end, segment.size, patternWord(seed, segment.number));
    await segment.file.sync();
  });
  return { segments, seed, oldest: end.oldest, previous: end.previous, next: end.next, marked: false };
}

async function withSpace<T>(make: () => Promise<T>): Promise<T> {
  try {
    return await make();
  } catch (error) {
    if (!isShortage(error)) throw error;
    throw new SynodError(
      'RESOURCE_EXHAUSTED',
      `there is no place for a journal segment: ${messageOf(error)}; free some and start again`,
      'none',
      error,
    );
  }
}
