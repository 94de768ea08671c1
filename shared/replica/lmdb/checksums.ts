/** The checksums of rows in LMDB. They are part of the format on disk. */
import { crc32 } from 'node:zlib';
import { briefPart, fnv1a, putUint32, uint32At } from '../../base/bytes.ts';
import type { Row } from '../../machine/state-machine.ts';
import { keys, KINDS } from '../rows.ts';
import type { Room } from './room.ts';

const SUM_BYTES = 4;
/** The sum of so many bytes takes as long here as a call to zlib does. */
const SHORT_BYTES_MAX = 192;
/** What a byte adds to a CRC-32 if 0, 1, 2 or 3 others follow it. */
const STEPS = stepsOfCrc();

/**
 * Whether the rows of a file have checksums. Those of format 1 have none until a learner starts on it. `identity`: that row as it is on
 * disk; undefined in a new file. `others`: a few rows as they are on disk, in case it is damaged.
 */
export function hasChecksums(identity: Uint8Array | undefined, others: () => readonly Row[]): boolean {
  // Bare JSON ends in a brace. Anything else is a checksum, or damage, which the reader of the identity reports.
  if (identity?.at(-1) !== 0x7d || unsealed(keys.identity(), identity) !== undefined) return true;
  return others().some(({ key, value }) => unsealed(key, value) !== undefined);
}

/** The value, followed by its checksum. */
export function sealed(key: Uint8Array, value: Uint8Array, room?: Room): Uint8Array {
  const out = room?.take(value.length + SUM_BYTES) ?? new Uint8Array(value.length + SUM_BYTES);
  out.set(value);
  putUint32(out, value.length, sumOf(out, value.length, seedOf(key)));
  return out;
}

/** A copy of the value before its checksum; undefined if that does not fit. */
export function unsealed(key: Uint8Array, bytes: Uint8Array): Uint8Array | undefined {
  const end = bytes.length - SUM_BYTES;
  if (end < 0) return undefined;
  return uint32At(bytes, end) === sumOf(bytes, end, seedOf(key)) ? briefPart(bytes, 0, end) : undefined;
}

/** zlib's CRC-32 of the bytes below `end`. */
function sumOf(bytes: Uint8Array, end: number, seed: number): number {
  if (end > SHORT_BYTES_MAX) return crc32(bytes.subarray(0, end), seed);
  let sum = ~seed;
  let at = 0;
  for (; at + 4 <= end; at += 4)
    sum =
      (STEPS[768 + ((sum ^ (bytes[at] as number)) & 255)] as number) ^
      (STEPS[512 + (((sum >>> 8) ^ (bytes[at + 1] as number)) & 255)] as number) ^
      (STEPS[256 + (((sum >>> 16) ^ (bytes[at + 2] as number)) & 255)] as number) ^
      (STEPS[(sum >>> 24) ^ (bytes[at + 3] as number)] as number);
  for (; at < end; at++) sum = (STEPS[(sum ^ (bytes[at] as number)) & 255] as number) ^ (sum >>> 8);
  return ~sum >>> 0;
}

function stepsOfCrc(): Int32Array {
  return Int32Array.from({ length: 1_024 }, (_, at) => {
    let step = at & 255;
    for (let bits = 8 + 8 * (at >> 8); bits > 0; bits--) step = (step >>> 1) ^ (step & 1 ? 0xedb88320 : 0);
    return step;
  });
}

/** The identity has no seed, so that every version can read which format the file has. */
function seedOf(key: Uint8Array): number {
  return key[0] === KINDS.identity ? 0 : fnv1a(key) >>> 0;
}
