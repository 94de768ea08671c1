/** Opens a journal: scans it, judges how it ends, and makes the last write durable if that is not certain (R6). */
import { SynodError, messageOf } from '../base/errors.ts';
import type { Disk } from '../base/disk.ts';
import { isShortage } from '../base/disk.ts';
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
  /** The head of the oldest segment. The owner's state consists of this and all entries from `journal.first` on. */
  readonly heads: Uint8Array[];
  readonly verdict: Verdict;
  /**
   * Of a new journal: resolves when its second segment is written, too. Until then, that slows down all syncs of the
   * disk.
   */
  readonly prepared?: Promise<void>;
}

const SEGMENT_BYTES_MIN = 16 * 1024;
const SEGMENT_BYTES_MAX = 1024 * 1024 * 1024;

/**
 * Opens the journal in a folder, or creates one if `create` allows it. All its entries are durable when the promise
 * resolves. Rejects with DATA_LOSS if the journal is damaged, missing, or belongs to someone else, with
 * RESOURCE_EXHAUSTED if there is no space for a segment, and with INVALID_ARGUMENT for options that contradict each
 * other.
 */
export async function openJournal(disk: Disk, options: JournalOptions): Promise<OpenedJournal> {
  checkOptions(options);
  // A temporary file is never part of the journal.
  for (const name of (await disk.list()).filter(isTemporary)) await disk.remove(name);
  const scanned = await scanJournal(disk, 'write', options.identity, () => undefined);
  if (scanned === undefined) return create(disk, options);
  if (scanned.kind === 'refused') throw refusalError(scanned);
  try {
    return await goOn(disk, options, scanned);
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
  // R5: a disk that once had a journal is not a new disk.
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

async function goOn(disk: Disk, options: JournalOptions, scanned: Scanned): Promise<OpenedJournal> {
  const { seed, end } = scanned;
  const newest = scanned.segments[scanned.segments.length - 1]?.segment;
  const verdict = tailVerdict(end, newest);
  const kept = scanned.segments.filter(({ segment }) => segment.number >= end.oldest);
  const oldest = kept[0];
  if (oldest === undefined) throw new SynodError('INTERNAL', 'a scanned journal has no segment');
  const heads = await readHead(oldest, seed);
  const segments = kept.map(({ segment }) => segment);
  let tail = end.tail === 'clean' ? await keepTail(scanned, segments) : undefined;
  // A segment from before `segmentBytes` was lowered could fill a limit that was lowered with it, so it is left at
  // once.
  const isOversize = (segments[segments.length - 1]?.size ?? 0) > options.segmentBytes;
  if (tail === undefined || isOversize) tail = await moveTail(disk, options, scanned, segments);
  // Left over from an interrupted trim. The oldest is deleted first, so that a crash leaves no gap.
  for (const { segment } of scanned.segments) {
    if (segment.number >= end.oldest) continue;
    await segment.file.close();
    await disk.remove(segment.name);
    await disk.syncDirectory();
  }
  const headBytes = heads.reduce((sum, head) => sum + head.length, 0);
  return { journal: new SegmentedJournal(disk, options, tail, headBytes), heads, verdict };
}

/** The last record is a mark or the beginning of a segment: the journal continues in the same segment. */
async function keepTail(scanned: Scanned, segments: Segment[]): Promise<Tail> {
  const { end, seed } = scanned;
  const segment = segments[segments.length - 1];
  if (segment !== undefined && end.last.type === 'mark') {
    // The mark itself may only be in the page cache, and a gap before later records would be refused. It contains
    // nothing that was reported to anyone, so it is simply written again.
    const bytes = new Uint8Array(recordBytes(0, 0));
    writeRecord(bytes, 'mark', end.last.header, [], seed);
    await segment.file.write(end.last.offset, bytes);
    await segment.file.sync();
  }
  return { segments, seed, oldest: end.oldest, previous: end.previous, next: end.next, marked: true };
}

/**
 * The last write may not be durable, or is torn. The journal continues in a new segment, which records where the
 * previous one ends and begins with the entries of the last whole write (R6). It has no head, because the owner's state
 * has not been read yet.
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
  // Bytes after its end are no longer part of the journal. Their space is freed.
  await before.file.truncate(previousEnd);
  await before.file.sync();
  before.end = previousEnd;
  before.size = previousEnd;
  if (again && before.offsets[before.offsets.length - 1] === previousEnd) {
    before.offsets.pop();
    before.positions.pop();
  }
  // A mark follows as after any write. Without one, every start would move this write again, into yet another segment.
  return { segments: [...segments, segment], seed, oldest: end.oldest, previous, next: end.next, marked: !again };
}

/** A blank file for the next segment; undefined if the disk has no space for one. */
async function blankOrNone(disk: Disk, number: number, size: number, seed: number): Promise<Blank | undefined> {
  try {
    return await prepareBlank(disk, number, size, seed);
  } catch (error) {
    if (!isShortage(error)) throw error;
    return undefined;
  }
}

/**
 * The same on a full disk: the last write is repeated in place with the same bytes, and a torn write after it becomes
 * blank again. Whatever a crash leaves of this, the next start finds the same write and reaches the same verdict.
 * Moving to a new segment remains the rule, because a drive that loses power may damage the sector that it is writing.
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
