/**
 * LMDB has no checksums, so every value on disk ends in a CRC-32 of the value and its key. This is part of the format.
 *
 * The checksums of a store's rows also make up its fingerprint, which must be equal at all learners. The prefix of a
 * key contains the log's number, which differs between learners. So the checksum of a store's row leaves out that
 * prefix, and is stored XORed with a hash of it.
 */
import { crc32 } from 'node:zlib';
import { fnv1a, putUint32, uint32At } from '#shared/base/bytes.ts';
import { KINDS, PREFIX_BYTES } from './keys.ts';

export const CHECKSUM_BYTES = 4;

/** Returns the stored ("sealed") form of a value: `value`, then `rest` if given, then the checksum. */
export function seal(key: Uint8Array, value: Uint8Array, rest?: Uint8Array): Uint8Array {
  const end = value.length + (rest?.length ?? 0);
  const sealed = Buffer.allocUnsafe(end + CHECKSUM_BYTES);
  sealed.set(value);
  if (rest !== undefined) sealed.set(rest, value.length);
  putUint32(sealed, end, checksumOf(key, unseal(sealed)) ^ maskOf(key));
  return sealed;
}

export function isIntact(key: Uint8Array, sealed: Uint8Array): boolean {
  return sealed.length >= CHECKSUM_BYTES && checksumIn(key, sealed) === checksumOf(key, unseal(sealed));
}

/** Computes the checksum of a row. `checksumIn` reads the stored one instead. */
export function checksumOf(key: Uint8Array, value: Uint8Array): number {
  return crc32(value, seedOf(key));
}

/** Returns a view of a stored value without its checksum, which is not verified. */
export function unseal(sealed: Uint8Array): Uint8Array {
  // Constructing the view is several times faster than `Buffer.subarray`.
  return new Uint8Array(sealed.buffer, sealed.byteOffset, sealed.length - CHECKSUM_BYTES);
}

export function checksumIn(key: Uint8Array, sealed: Uint8Array): number {
  return (uint32At(sealed, sealed.length - CHECKSUM_BYTES) ^ maskOf(key)) >>> 0;
}

/**
 * Derives the CRC's seed from the key. The identity row has seed 0, so that every version can read the file's format
 * from it.
 */
function seedOf(key: Uint8Array): number {
  return key[0] === KINDS.identity ? 0 : fnv1a(key, key[0] === KINDS.store ? PREFIX_BYTES : 0) >>> 0;
}

function maskOf(key: Uint8Array): number {
  return key[0] === KINDS.store ? fnv1a(key, 0, PREFIX_BYTES) : 0;
}
