/**
 * Scans segments record by record, verifies them, and determines how each ends. It is read-only, and is used at a start
 * and by `synodctl journal verify` and `dump`.
 */
import type { Disk, DiskFile } from '#shared/base/disk.ts';
import type { Header, RecordType } from './record.ts';
import {
  entriesOf,
  HEADER,
  isPattern,
  isWellFormed,
  patternWord,
  payloadIsWhole,
  readHeader,
  recordBytes,
  SECTOR,
  seedOf,
  VERSION,
  align,
} from './record.ts';
import type { JournalIdentity, Segment, SegmentStart } from './segment.ts';
import { indexRecord, parseStart, segmentName, segmentNumber } from './segment.ts';
import type { Damage, Refusal, TailEvidence, TailVerdict, Verdict } from './verdict.ts';
import { judgeTail } from './verdict.ts';

const WINDOW_BYTES = 512 * 1024;

/** A buffered file reader. Each refill allocates a new buffer, so views returned earlier stay valid. */
export class Window {
  readonly #file: DiskFile;
  readonly #until: number;
  #bytes: Uint8Array = new Uint8Array(0);
  #from = 0;

  /** `until` is the offset at which reading stops, as if the file ended there. */
  constructor(file: DiskFile, until: number) {
    this.#file = file;
    this.#until = until;
  }

  /** The bytes [offset, offset + length), fewer at the end of the file. */
  async at(offset: number, length: number): Promise<Uint8Array> {
    const end = Math.min(offset + length, this.#until);
    if (end <= offset) return new Uint8Array(0);
    if (offset < this.#from || end > this.#from + this.#bytes.length) {
      this.#bytes = await this.#file.read(offset, Math.min(Math.max(length, WINDOW_BYTES), this.#until - offset));
      this.#from = offset;
    }
    const start = offset - this.#from;
    return this.#bytes.subarray(start, start + Math.max(0, end - offset));
  }
}

/** A record found by a scan. `bytes` contains the whole record and may be kept. */
export interface Found {
  readonly segment: number;
  readonly offset: number;
  readonly type: RecordType;
  readonly header: Header;
  readonly bytes: Uint8Array;
}

/** An open segment whose start record has been read. */
export interface OpenSegment {
  readonly segment: Segment;
  readonly start: SegmentStart;
  readonly header: Header;
}

/** Opens a segment and reads its start record. */
export async function openSegment(
  disk: Disk,
  number: number,
  mode: 'read' | 'write',
  identity: JournalIdentity | undefined,
): Promise<OpenSegment | Refusal> {
  const name = segmentName(number);
  const file = await disk.open(name, mode);
  const refuse = async (damage: Damage): Promise<Refusal> => {
    await file.close();
    return { kind: 'refused', damage, file: name, offset: 0, position: 0 };
  };
  const size = await file.size();
  const window = new Window(file, size);
  const header = readHeader(await window.at(0, HEADER), 0, 0);
  if (header?.type !== 'start') return refuse('damaged-start');
  if (header.version !== VERSION) return refuse('newer-format');
  const bytes = await window.at(0, align(HEADER + header.length));
  if (bytes.length < align(HEADER + header.length)) return refuse('short-file');
  if (!payloadIsWhole(bytes, 0, header, 0) || !isWellFormed(bytes, 0, header)) return refuse('damaged-start');
  const [text] = entriesOf(bytes, 0, header);
  const start = text === undefined ? undefined : parseStart(text);
  if (start === undefined) return refuse('damaged-start');
  if (start.format !== VERSION) return refuse('newer-format');
  if (identity !== undefined && !sameIdentity(start, identity)) return refuse('foreign');
  if (header.segment !== number || header.offset !== 0) return refuse('misplaced-record');
  const segment: Segment = {
    name,
    number,
    file,
    first: header.first,
    hasHead: start.heads >= 0,
    size,
    end: bytes.length,
    positions: [],
    offsets: [],
    readers: 0,
    dropped: false,
  };
  return { segment, start, header };
}

export function sameIdentity(a: JournalIdentity, b: JournalIdentity): boolean {
  return a.cluster === b.cluster && a.acceptor === b.acceptor && a.disk === b.disk;
}

/** The state at the end of a successfully scanned segment, which the next segment must continue. */
export interface SegmentEnd {
  readonly kind: 'end';
  /** The header checksum of the last intact record. */
  readonly previous: number;
  /** The position of the next entry. */
  readonly next: number;
  readonly oldest: number;
  /** The last intact record, and the header checksum of the record before it. */
  readonly last: Found;
  readonly beforeLast: number;
  /**
   * For the newest segment, the verdict on what follows the last intact record. Undefined for other segments, and if a
   * running acceptor appended during the scan.
   */
  readonly tail: TailVerdict | undefined;
}

/**
 * Scans the records of a segment, and fills in its `end` and its index. `until` is the end that the next segment's
 * start record states; it is undefined for the newest segment, whose tail is classified instead. In mode `read`,
 * records that a running acceptor appends during that classification are left out.
 */
export async function scanSegment(
  open: OpenSegment,
  seed: number,
  until: number | undefined,
  mode: 'read' | 'write',
  visit: (found: Found) => void,
): Promise<SegmentEnd | Refusal> {
  const { segment, start } = open;
  const refuse = (damage: Damage, offset: number, position: number): Refusal => ({
    kind: 'refused',
    damage,
    file: segment.name,
    offset,
    position,
  });
  if (segment.size < (until ?? start.size)) return refuse('short-file', segment.size, segment.first);
  let window = new Window(segment.file, until ?? segment.size);
  let at = segment.end;
  let beforeLast = open.header.previous;
  let last: Found = {
    segment: segment.number,
    offset: 0,
    type: 'start',
    header: open.header,
    bytes: await window.at(0, at),
  };
  let next = segment.first;
  let heads = Math.max(0, start.heads);
  let tail: TailVerdict | undefined;
  visit(last);
  for (;;) {
    const { header, bytes, whole } = await recordAt(window, at, seed);
    if (!whole || header === undefined) {
      if (until !== undefined || tail !== undefined) break;
      tail = judgeTail(await inspectTail(segment, seed, at, last.type));
      // Read this offset again with a fresh buffer. If a running acceptor has written a record here meanwhile, the
      // verdict is discarded.
      window = new Window(segment.file, segment.size);
      continue;
    }
    // A record appeared after the tail was classified. A read-only scan stops here, because each classification can
    // read the rest of the segment and it might never catch up with the writer. A start (mode `write`) must not skip
    // any record.
    const isLate = tail !== undefined && mode === 'read';
    tail = undefined;
    if (isLate) break;
    const damage = findDamage(header, bytes, {
      segment: segment.number,
      offset: at,
      next,
      heads,
      previous: last.header.crc,
    });
    if (damage !== undefined) return refuse(damage, at, next);
    beforeLast = last.header.crc;
    last = { segment: segment.number, offset: at, type: header.type, header, bytes };
    visit(last);
    if (header.type === 'head') heads--;
    if (header.type === 'entries') {
      indexRecord(segment, next, at);
      next += header.count;
    }
    at += recordBytes(0, header.length);
  }
  segment.end = at;
  // A segment is renamed into place only after its head is synced, so a missing head record is corruption, never a torn
  // write.
  if (heads > 0) return refuse('damaged-start', at, next);
  if (until !== undefined && at !== until) return refuse('damaged-before-later-write', at, next);
  if (tail !== undefined && tail !== 'clean' && tail !== 'unmarked' && tail !== 'torn') return refuse(tail, at, next);
  return { kind: 'end', previous: last.header.crc, next, oldest: last.header.oldest, last, beforeLast, tail };
}

/**
 * Reads the record at an offset. `header` is undefined if it fails its checksum, and `whole` is false if the header or
 * the payload does. A misplaced or truncated record is returned as whole, so that `findDamage` reports it.
 */
async function recordAt(
  window: Window,
  at: number,
  seed: number,
): Promise<{ readonly header: Header | undefined; readonly bytes: Uint8Array; readonly whole: boolean }> {
  const header = readHeader(await window.at(at, HEADER), 0, seed);
  if (header === undefined) return { header, bytes: new Uint8Array(0), whole: false };
  const bytes = await window.at(at, recordBytes(0, header.length));
  const cut = bytes.length < recordBytes(0, header.length);
  return { header, bytes, whole: cut || header.offset !== at || payloadIsWhole(bytes, 0, header, seed) };
}

/**
 * Checks a record with a valid header against what is expected at its place. Returns the kind of damage, or undefined.
 */
function findDamage(
  header: Header,
  bytes: Uint8Array,
  place: { segment: number; offset: number; next: number; heads: number; previous: number },
): Damage | undefined {
  if (header.segment !== place.segment || header.offset !== place.offset) return 'misplaced-record';
  if (header.version !== VERSION) return 'newer-format';
  if (header.type === 'start' || (header.type === 'head') !== place.heads > 0) return 'malformed-record';
  // R6: the chain, the positions and the synced position must continue those of the previous record.
  if (header.previous !== place.previous || header.first !== place.next || header.synced !== place.next - 1)
    return 'broken-chain';
  if (bytes.length < recordBytes(0, header.length) || !isWellFormed(bytes, 0, header)) return 'malformed-record';
  return undefined;
}

/**
 * Examines the sectors after the last intact record of the newest segment, and returns the evidence for `judgeTail`.
 */
async function inspectTail(segment: Segment, seed: number, at: number, type: RecordType): Promise<TailEvidence> {
  const last = type === 'entries' || type === 'mark' ? type : 'prologue';
  const word = patternWord(seed, segment.number);
  const window = new Window(segment.file, segment.size);
  const sector = await window.at(at, SECTOR);
  if (sector.length < SECTOR) return { last, next: 'none', blankSector: false, beyond: 'blank' };
  const header = readHeader(sector, 0, seed);
  const behind = header === undefined ? at + SECTOR : at + recordBytes(0, header.length);
  const next = isPattern(sector, 0, SECTOR, word) ? 'blank' : header === undefined ? 'garbage' : 'header';
  let blankSector = false;
  let beyond: TailEvidence['beyond'] = 'blank';
  for (let offset = at + SECTOR; offset < segment.size; offset += SECTOR) {
    const rest = await window.at(offset, WINDOW_BYTES);
    if (offset >= behind && isPattern(rest, 0, rest.length, word)) {
      offset += align(rest.length) - SECTOR;
      continue;
    }
    const bytes = rest.subarray(0, SECTOR);
    const blank = isPattern(bytes, 0, bytes.length, word);
    if (offset < behind) {
      if (blank) blankSector = true;
      continue;
    }
    if (blank) continue;
    const found = readHeader(bytes, 0, seed);
    if (found?.segment === segment.number && found.offset === offset)
      return { last, next, blankSector, beyond: 'record' };
    beyond = 'written';
  }
  return { last, next, blankSector, beyond };
}

/** The result of a successful scan: all segments of one journal. */
export interface Scanned {
  readonly kind: 'journal';
  /** Oldest first. Segments older than `end.oldest` are left over from a trim. */
  readonly segments: readonly OpenSegment[];
  readonly seed: number;
  readonly end: SegmentEnd;
}

/**
 * Scans a whole journal, oldest segment first. Returns undefined if the directory has none. If `identity` is undefined,
 * all segments must match the first one's. The files stay open on success, and are closed on a refusal.
 */
export async function scanJournal(
  disk: Disk,
  mode: 'read' | 'write',
  identity: JournalIdentity | undefined,
  visit: (found: Found) => void,
): Promise<Scanned | Refusal | undefined> {
  const numbers = (await disk.list()).map(segmentNumber).filter((n) => n !== undefined);
  const segments: OpenSegment[] = [];
  try {
    const result = await readAll(disk, mode, identity, numbers, segments, visit);
    if (result?.kind === 'refused') await closeAll(segments);
    return result;
  } catch (error) {
    await closeAll(segments);
    throw error;
  }
}

export async function closeAll(segments: readonly OpenSegment[]): Promise<void> {
  for (const { segment } of segments) await segment.file.close();
}

async function readAll(
  disk: Disk,
  mode: 'read' | 'write',
  identity: JournalIdentity | undefined,
  numbers: readonly number[],
  segments: OpenSegment[],
  visit: (found: Found) => void,
): Promise<Scanned | Refusal | undefined> {
  for (const [i, number] of numbers.entries()) {
    const before = numbers[i - 1];
    const owner = identity ?? segments[0]?.start;
    if (before !== undefined && number !== before + 1) return missing(before + 1, segments);
    const opened = await openSegment(disk, number, mode, owner);
    if ('kind' in opened) return opened;
    segments.push(opened);
  }
  const oldest = segments[0];
  if (oldest === undefined) return undefined;
  const seed = seedOf(oldest.start.disk);
  let end: SegmentEnd | undefined;
  for (const [i, open] of segments.entries()) {
    // R6: each segment must continue the checksum chain and the positions of the previous one.
    if (end !== undefined && (open.header.previous !== end.previous || open.header.first !== end.next))
      return { kind: 'refused', damage: 'broken-chain', file: open.segment.name, offset: 0, position: end.next };
    const scanned = await scanSegment(open, seed, segments[i + 1]?.start.previousEnd, mode, visit);
    if (scanned.kind === 'refused') return scanned;
    end = scanned;
  }
  if (end === undefined) return undefined;
  if (oldest.segment.number > end.oldest) return missing(end.oldest, []);
  return { kind: 'journal', segments, seed, end };
}

function missing(number: number, before: readonly OpenSegment[]): Refusal {
  const position = before[before.length - 1]?.segment.first ?? 0;
  return { kind: 'refused', damage: 'missing-segment', file: segmentName(number), offset: 0, position };
}

/** Returns the entries in the head of a segment that has already been scanned. */
export async function readHead(open: OpenSegment, seed: number): Promise<Uint8Array[]> {
  const window = new Window(open.segment.file, open.segment.end);
  const entries: Uint8Array[] = [];
  let at = align(HEADER + open.header.length);
  for (let i = 0; i < open.start.heads; i++) {
    const header = readHeader(await window.at(at, HEADER), 0, seed);
    if (header === undefined) break; // Cannot happen after a scan. If it did, the owner would notice when it reads its state.
    const size = recordBytes(0, header.length);
    entries.push(...entriesOf(await window.at(at, size), 0, header));
    at += size;
  }
  return entries;
}

/** Converts the end of a successful scan into a `Verdict`. */
export function tailVerdict({ tail, last, next }: SegmentEnd, newest: Segment | undefined): Verdict {
  const file = newest?.name ?? '';
  if (tail === 'torn') return { kind: 'torn', file, offset: newest?.end ?? 0, position: next };
  if (tail === 'unmarked') return { kind: 'unmarked', file, offset: last.offset, position: last.header.first };
  return { kind: 'clean' };
}
