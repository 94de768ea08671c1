/**
 * A segment is one fixed-size file of consecutive records. It is created under a temporary name, preallocated and
 * synced, given its start record and head (a snapshot of the owner's state), synced again, and only then renamed. So a
 * visible segment always has an intact beginning, and a lack of space shows before any record depends on the file (R4).
 */
import { SynodError } from '#shared/base/errors.ts';
import { decodeText } from '#shared/base/text.ts';
import type { Disk, DiskFile } from '#shared/base/disk.ts';
import { align, patternBytes, patternWord, recordBytes, SECTOR, VERSION, writeRecord } from './record.ts';

/** The owner of a journal. Every segment contains all three fields. */
export interface JournalIdentity {
  readonly cluster: string;
  readonly acceptor: number;
  /** 32 hex digits, generated once for each disk (R5). */
  readonly disk: string;
}

/** The contents of a segment's start record, as JSON. */
export interface SegmentStart extends JournalIdentity {
  readonly format: number;
  /** Size of this file in bytes. */
  readonly size: number;
  /** The offset at which the previous segment ends. Later bytes in that file are not part of the journal. */
  readonly previousEnd: number;
  /** Number of records in the head; −1 for a segment without one, which cannot be the oldest. */
  readonly heads: number;
}

export interface Segment {
  readonly name: string;
  readonly number: number;
  readonly file: DiskFile;
  /** The position of its first entry. */
  readonly first: number;
  readonly hasHead: boolean;
  size: number;
  /** The file offset after its last synced record. */
  end: number;
  /** A sparse index: positions of entries and the offsets of their records, about 64 KiB apart. */
  readonly positions: number[];
  readonly offsets: number[];
  /** Number of reads in progress. The file of a dropped segment is closed when the last one ends. */
  readers: number;
  dropped: boolean;
}

/** Everything a journal needs to continue after its last record. */
export interface Tail {
  readonly segments: Segment[];
  readonly seed: number;
  readonly oldest: number;
  readonly previous: number;
  readonly next: number;
  /** True if the last entries are provably synced, so that no sync mark is needed. */
  readonly marked: boolean;
}

/**
 * Bytes at the end of each segment that are reserved for marks. A trim writes a mark, and must work even when the
 * journal is full.
 */
export const MARK_RESERVE = 8 * SECTOR;
const INDEX_EVERY = 64 * 1024;
const FILL_BYTES = 1024 * 1024;
const FILL_PIECES_A_SYNC = 4;
const HEAD_RECORD_BYTES = 1024 * 1024;

export function segmentName(number: number): string {
  return `${String(number).padStart(10, '0')}.seg`;
}

/** The number in the name of a segment, undefined for any other file. */
export function segmentNumber(name: string): number | undefined {
  const match = /^(\d{10})\.seg$/.exec(name);
  return match?.[1] === undefined ? undefined : Number(match[1]);
}

export function temporaryName(number: number): string {
  return `${String(number).padStart(10, '0')}.tmp`;
}

export function isTemporary(name: string): boolean {
  return /^\d{10}\.tmp$/.test(name);
}

/** Adds a record to the sparse index, if it is at least `INDEX_EVERY` bytes after the last indexed one. */
export function indexRecord(segment: Segment, position: number, offset: number): void {
  const last = segment.offsets[segment.offsets.length - 1];
  if (last !== undefined && offset - last < INDEX_EVERY) return;
  segment.positions.push(position);
  segment.offsets.push(offset);
}

/** A preallocated file with its temporary name. */
export interface Blank {
  readonly file: DiskFile;
  readonly name: string;
  readonly number: number;
  readonly size: number;
}

/**
 * Preallocates the file for a segment. It syncs in small steps, so that concurrent syncs of records never wait for the
 * whole file. `reused` names a temporary file, no larger than `size`, to overwrite instead of creating a new one.
 */
export async function prepareBlank(
  disk: Disk,
  number: number,
  size: number,
  seed: number,
  reused?: string,
): Promise<Blank> {
  const name = temporaryName(number);
  if (reused !== undefined) await disk.rename(reused, name).catch(() => discard(disk, { name: reused }));
  const file = await disk.open(name, 'create');
  try {
    await fill(file, 0, size, patternWord(seed, number));
  } catch (error) {
    await discard(disk, { name, file });
    throw error;
  }
  return { file, name, number, size };
}

/** Fills the bytes [from, to) with the preallocation pattern, and syncs them. */
export async function fill(file: DiskFile, from: number, to: number, word: Uint8Array): Promise<void> {
  let unsynced = 0;
  const piece = patternBytes(word, Math.min(FILL_BYTES, to - from));
  for (let at = from; at < to; at += piece.length) {
    await file.write(at, piece.subarray(0, Math.min(piece.length, to - at)));
    if (++unsynced % FILL_PIECES_A_SYNC === 0) await file.sync();
  }
  await file.sync();
}

/** Closes and deletes a temporary file that will not become a segment. Never rejects. */
export async function discard(
  disk: Disk,
  { name, file }: { readonly name: string; readonly file?: DiskFile },
): Promise<void> {
  const ignore = (): void => undefined; // The next start removes the file; that it is still there harms nothing.
  await file?.close().catch(ignore);
  await disk.remove(name).catch(ignore);
}

/** What `beginSegment` writes at the beginning of a segment. */
export interface Beginning {
  readonly identity: JournalIdentity;
  readonly seed: number;
  readonly first: number;
  readonly oldest: number;
  /** The header checksum and the end offset of the previous segment's last record. */
  readonly previous: number;
  readonly previousEnd: number;
  /**
   * The snapshot of the owner's state. Undefined creates a segment without a head, which depends on the previous one.
   */
  readonly heads: readonly Uint8Array[] | undefined;
  /** Entries that crash recovery copies from the previous segment's last record (R6); otherwise empty. */
  readonly entries: readonly Uint8Array[];
}

/**
 * Writes the first records into a preallocated file, syncs it, and renames it to a segment. The returned `headBytes` is
 * the size of the start record and head.
 */
export async function beginSegment(
  disk: Disk,
  blank: Blank,
  beginning: Beginning,
): Promise<{ readonly segment: Segment; readonly previous: number; readonly headBytes: number }> {
  const { bytes, previous, entriesAt, size } = compose(blank, beginning);
  const word = patternWord(beginning.seed, blank.number);
  // Grow the file if the head is large, so that half of the preallocated size remains for entries.
  if (size > blank.size) await fill(blank.file, blank.size, size, word);
  await blank.file.write(0, bytes);
  await blank.file.sync();
  const name = segmentName(blank.number);
  await disk.rename(blank.name, name);
  await disk.syncDirectory();
  const segment: Segment = {
    name,
    number: blank.number,
    file: blank.file,
    first: beginning.first,
    hasHead: beginning.heads !== undefined,
    size,
    end: bytes.length,
    positions: [],
    offsets: [],
    readers: 0,
    dropped: false,
  };
  if (beginning.entries.length > 0) indexRecord(segment, beginning.first, entriesAt);
  return { segment, previous, headBytes: entriesAt };
}

interface Composed {
  readonly bytes: Uint8Array;
  readonly previous: number;
  readonly entriesAt: number;
  /** Size of the file in bytes. */
  readonly size: number;
}

/** Encodes the first records of a segment: its start record, its head, and any copied entries. */
function compose(blank: Blank, b: Beginning): Composed {
  const heads = b.heads === undefined ? undefined : groups(b.heads);
  const bodies = (heads ?? []).map((group) => ({ size: bytesOf(group), group }));
  const headBytes = bodies.reduce((sum, body) => sum + body.size, 0);
  const entriesBytes = b.entries.length === 0 ? 0 : bytesOf(b.entries);
  const startText = (size: number): Uint8Array =>
    new TextEncoder().encode(
      JSON.stringify({
        format: VERSION,
        cluster: b.identity.cluster,
        acceptor: b.identity.acceptor,
        disk: b.identity.disk,
        size,
        previousEnd: b.previousEnd,
        heads: heads?.length ?? -1,
      } satisfies SegmentStart),
    );
  // The start record contains the file size, which in turn depends on the record's length. Break the cycle by assuming
  // the longest possible number.
  const startMax = recordBytes(1, startText(2 ** 32).length);
  const total = startMax + headBytes + entriesBytes;
  const size = Math.max(blank.size, align(total + blank.size / 2));
  const start = startText(size);
  const bytes = new Uint8Array(total);
  let at = 0;
  let previous = b.previous;
  const put = (type: 'start' | 'head' | 'entries', entries: readonly Uint8Array[]): void => {
    const place = { segment: blank.number, offset: at, first: b.first, oldest: b.oldest, previous };
    const written = writeRecord(bytes.subarray(at), type, place, entries, b.seed);
    at += written.size;
    previous = written.crc;
  };
  put('start', [start]);
  for (const body of bodies) put('head', body.group);
  const entriesAt = at;
  if (b.entries.length > 0) put('entries', b.entries);
  return { bytes: bytes.subarray(0, at), previous, entriesAt, size };
}

/** Splits the head into records of about one megabyte. */
function groups(entries: readonly Uint8Array[]): Uint8Array[][] {
  const out: Uint8Array[][] = [];
  let bytes = Infinity;
  for (const entry of entries) {
    if (bytes + entry.length > HEAD_RECORD_BYTES) {
      out.push([]);
      bytes = 0;
    }
    out[out.length - 1]?.push(entry);
    bytes += entry.length + 4;
  }
  return out;
}

function bytesOf(entries: readonly Uint8Array[]): number {
  return recordBytes(
    entries.length,
    entries.reduce((sum, entry) => sum + entry.length, 0),
  );
}

/** Parses the text of a start record; undefined if it is not one. */
export function parseStart(text: Uint8Array): SegmentStart | undefined {
  const value = parsed(text);
  if (typeof value !== 'object' || value === null) return undefined;
  const v = value as Partial<Record<keyof SegmentStart, unknown>>;
  const { format, cluster, acceptor, disk, size, previousEnd, heads } = v;
  if (typeof format !== 'number' || typeof cluster !== 'string' || typeof acceptor !== 'number') return undefined;
  if (typeof disk !== 'string' || typeof size !== 'number' || typeof previousEnd !== 'number') return undefined;
  if (typeof heads !== 'number') return undefined;
  return { format, cluster, acceptor, disk, size, previousEnd, heads };
}

function parsed(text: Uint8Array): unknown {
  try {
    return JSON.parse(decodeText(text));
  } catch {
    // The checksum was valid but the text is not JSON. The caller reports that as damage, so do not throw.
    return undefined;
  }
}

/** Takes a segment out of use. Its file is closed when no read is in progress. */
export async function dropSegment(segment: Segment): Promise<void> {
  segment.dropped = true;
  if (segment.readers === 0) await segment.file.close();
}

/** The error for calls after a journal was closed. */
export function closedError(): SynodError {
  return new SynodError('UNAVAILABLE', 'the journal is closed', 'none');
}
