/**
 * The format of a record, which is the unit of writing (R6): a 64-byte header, the entries, and zeros up to a sector
 * boundary. No two records share a sector, so a later write never touches a sector with durable data. README.md has a
 * diagram.
 */
import { crc32 } from 'node:zlib';

/** The unit that a disk writes completely or not at all. */
export const SECTOR = 512;
export const HEADER = 64;
export const VERSION = 1;
const MAGIC = 0x4a4e5953; // 'SYNJ'

/**
 * `start` and `head` records begin a segment, `entries` records carry the data, and a `mark` only proves that
 * everything before it is synced.
 */
export type RecordType = 'start' | 'head' | 'entries' | 'mark';
const TYPES: readonly (RecordType | undefined)[] = [undefined, 'start', 'head', 'entries', 'mark'];

/** The place of a record in its journal. */
export interface Place {
  readonly segment: number;
  readonly offset: number;
  /**
   * The position of the record's first entry. For records other than `entries`, the position that the next entry will
   * get.
   */
  readonly first: number;
  /** The oldest segment that belongs to the journal. Older ones are being deleted. */
  readonly oldest: number;
  /** The checksum of the previous record's header. These checksums form a chain through the whole journal. */
  readonly previous: number;
}

export interface Header extends Place {
  readonly type: RecordType;
  readonly version: number;
  readonly length: number;
  readonly count: number;
  /** The newest position that was synced before this record was written; −1 if there was none. */
  readonly synced: number;
  readonly payloadCrc: number;
  /** The checksum of this header, which is the `previous` of the next record. */
  readonly crc: number;
}

/** The size on disk of a record with this number of entries and bytes. */
export function recordBytes(count: number, bytes: number): number {
  return align(HEADER + 4 * count + bytes);
}

export function align(bytes: number): number {
  return Math.ceil(bytes / SECTOR) * SECTOR;
}

/** Derives the CRC seed of a journal from its disk id, so that a record from another journal fails its checksum. */
export function seedOf(disk: string): number {
  return crc32(`synod journal ${disk}`);
}

/**
 * Returns the 8-byte pattern that fills preallocated space, derived from the disk id and the segment number. Zeros
 * would not do, because a client's value can contain a whole sector of them. No client can know this pattern.
 */
export function patternWord(seed: number, segment: number): Uint8Array {
  const word = new Uint8Array(8);
  const view = new DataView(word.buffer);
  view.setUint32(0, crc32(`blank ${segment}`, seed), true);
  view.setUint32(4, crc32(`sector ${segment}`, ~seed >>> 0), true);
  // Make sure that the pattern never begins with a header's magic number.
  if (view.getUint32(0, true) === MAGIC) view.setUint32(0, 1, true);
  return word;
}

/** Returns `size` bytes of the repeated pattern. */
export function patternBytes(word: Uint8Array, size: number): Uint8Array {
  const bytes = new Uint8Array(size);
  bytes.set(word.subarray(0, size));
  for (let filled = word.length; filled < size; filled *= 2)
    bytes.copyWithin(filled, 0, Math.min(filled, size - filled));
  return bytes;
}

/**
 * Whether the bytes [from, to) consist of the preallocation pattern. `from` must correspond to a file offset that is a
 * multiple of eight.
 */
export function isPattern(bytes: Uint8Array, from: number, to: number, word: Uint8Array): boolean {
  if ((bytes.byteOffset + from) % 4 !== 0 || (to - from) % 8 !== 0) {
    for (let i = from; i < to; i++) if (bytes[i] !== word[(i - from) & 7]) return false;
    return true;
  }
  // Compare four bytes at a time, because every start checks up to half a segment of preallocated space.
  const quads = new Uint32Array(bytes.buffer, bytes.byteOffset + from, (to - from) / 4);
  const [even, odd] = new Uint32Array(word.buffer);
  for (let i = 0; i < quads.length; i += 2) if (quads[i] !== even || quads[i + 1] !== odd) return false;
  return true;
}

/** Writes one record at the start of `into`; returns its size and the checksum of its header. */
export function writeRecord(
  into: Uint8Array,
  type: RecordType,
  place: Place,
  entries: readonly Uint8Array[],
  seed: number,
): { readonly size: number; readonly crc: number } {
  const view = new DataView(into.buffer, into.byteOffset, into.byteLength);
  let at = HEADER;
  for (const entry of entries) {
    view.setUint32(at, entry.length, true);
    into.set(entry, at + 4);
    at += 4 + entry.length;
  }
  const size = align(at);
  into.fill(0, at, size);
  into.fill(0, 0, HEADER);
  view.setUint32(0, MAGIC, true);
  view.setUint8(4, VERSION);
  view.setUint8(5, TYPES.indexOf(type));
  view.setUint32(8, place.segment, true);
  view.setUint32(12, place.offset, true);
  view.setUint32(16, at - HEADER, true);
  view.setUint32(20, entries.length, true);
  setUint64(view, 24, place.first);
  // The synced position, stored plus one so that −1 (none) fits an unsigned field. That equals `first`, because a
  // record is written only after all earlier entries are synced (R6).
  setUint64(view, 32, place.first);
  view.setUint32(40, place.previous, true);
  // The padding is covered too, so that no byte of a record can change unnoticed.
  view.setUint32(44, crc32(into.subarray(HEADER, size), seedFor(type, seed)), true);
  view.setUint32(48, place.oldest, true);
  const crc = crc32(into.subarray(0, HEADER - 4), seedFor(type, seed));
  view.setUint32(HEADER - 4, crc, true);
  return { size, crc };
}

/** Parses the header at offset `at`. Returns undefined if it is incomplete or fails its checksum. */
export function readHeader(bytes: Uint8Array, at: number, seed: number): Header | undefined {
  if (at + HEADER > bytes.length) return undefined;
  const view = new DataView(bytes.buffer, bytes.byteOffset + at, HEADER);
  const type = TYPES[view.getUint8(5)];
  if (view.getUint32(0, true) !== MAGIC || type === undefined) return undefined;
  const crc = view.getUint32(HEADER - 4, true);
  if (crc32(bytes.subarray(at, at + HEADER - 4), seedFor(type, seed)) !== crc) return undefined;
  return {
    type,
    version: view.getUint8(4),
    segment: view.getUint32(8, true),
    offset: view.getUint32(12, true),
    length: view.getUint32(16, true),
    count: view.getUint32(20, true),
    first: getUint64(view, 24),
    synced: getUint64(view, 32) - 1,
    previous: view.getUint32(40, true),
    payloadCrc: view.getUint32(44, true),
    oldest: view.getUint32(48, true),
    crc,
  };
}

/** Whether the entries and padding of the record at `at` match their checksum. */
export function payloadIsWhole(bytes: Uint8Array, at: number, header: Header, seed: number): boolean {
  const end = at + align(HEADER + header.length);
  return crc32(bytes.subarray(at + HEADER, end), seedFor(header.type, seed)) === header.payloadCrc;
}

/** Whether the payload consists of exactly `header.count` entries. */
export function isWellFormed(bytes: Uint8Array, at: number, header: Header): boolean {
  const view = new DataView(bytes.buffer, bytes.byteOffset + at + HEADER, header.length);
  let offset = 0;
  for (let i = 0; i < header.count; i++) {
    if (offset + 4 > header.length) return false;
    offset += 4 + view.getUint32(offset, true);
  }
  return offset === header.length;
}

/**
 * Calls `visit` with a view of each entry [from, to) of the verified record at `at`. Stops and returns false if `visit`
 * returns false.
 */
export function eachEntry(
  bytes: Uint8Array,
  at: number,
  header: Header,
  from: number,
  to: number,
  visit: (index: number, entry: Uint8Array) => boolean,
): boolean {
  const view = new DataView(bytes.buffer, bytes.byteOffset + at + HEADER, header.length);
  let offset = 0;
  for (let i = 0; i < Math.min(to, header.count); i++) {
    const start = offset + 4;
    offset = start + view.getUint32(offset, true);
    if (i < from) continue;
    if (!visit(i, bytes.subarray(at + HEADER + start, at + HEADER + offset))) return false;
  }
  return true;
}

/** Returns views of all entries of a verified record. */
export function entriesOf(bytes: Uint8Array, at: number, header: Header): Uint8Array[] {
  const entries: Uint8Array[] = [];
  eachEntry(bytes, at, header, 0, header.count, (_, entry) => entries.push(entry) > 0);
  return entries;
}

/**
 * A start record uses seed 0. It contains the disk id from which the real seed is derived, so it must be readable
 * without that id.
 */
function seedFor(type: RecordType, seed: number): number {
  return type === 'start' ? 0 : seed;
}

function setUint64(view: DataView, at: number, value: number): void {
  view.setUint32(at, value % 2 ** 32, true);
  view.setUint32(at + 4, Math.floor(value / 2 ** 32), true);
}

function getUint64(view: DataView, at: number): number {
  return view.getUint32(at, true) + view.getUint32(at + 4, true) * 2 ** 32;
}
