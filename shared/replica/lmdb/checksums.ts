/** The checksums of rows in LMDB. They are part of the format on disk. */
import { crc32 } from 'node:zlib';
import { briefCopy, INLINE_BYTES_MAX, partOf, uint32At } from '../../base/bytes.ts';
import type { Row } from '../../machine/state-machine.ts';
import { keys, KINDS } from '../rows.ts';

const SUM_BYTES = 4;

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
export function sealed(key: Uint8Array, value: Uint8Array): Uint8Array {
  const out = Buffer.allocUnsafe(value.length + SUM_BYTES);
  out.set(value);
  out.writeUInt32BE(crc32(value, seedOf(key)), value.length);
  return out;
}

/** The value before its checksum; undefined if that does not fit. */
export function unsealed(key: Uint8Array, bytes: Uint8Array): Uint8Array | undefined {
  const end = bytes.length - SUM_BYTES;
  if (end < 0) return undefined;
  const value = partOf(bytes, 0, end);
  // zlib would give a short value a buffer of its own.
  const sum = crc32(bytes.length > INLINE_BYTES_MAX ? value : briefCopy(value), seedOf(key));
  return uint32At(bytes, end) === sum ? value : undefined;
}

/** FNV-1a of the key. The identity has no seed, so that every version can read which format the file has. */
function seedOf(key: Uint8Array): number {
  if (key[0] === KINDS.identity) return 0;
  let hash = 0x811c9dc5;
  for (const byte of key) hash = Math.imul(hash ^ byte, 0x01000193);
  return hash >>> 0;
}
