/**
 * Every value on disk ends in a CRC-32 of itself and its key, because LMDB has no checksums. This is part of the format.
 *
 * The checksums of a store's rows also make up its fingerprint, which must be equal at all learners although the log has another
 * number at each. So the checksum of such a row leaves out the prefix of its key, and is stored XORed with a hash of that prefix.
 */
import { crc32 } from 'node:zlib';
import { fnv1a, putUint32, uint32At } from '../base/bytes.ts';
import { KINDS, PREFIX_BYTES } from './keys.ts';

export const CHECKSUM_BYTES = 4;

/** The value, in one or two parts, followed by its checksum. */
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

/** Computes the checksum of a value, while `checksumIn` reads the one that is stored. */
export function checksumOf(key: Uint8Array, value: Uint8Array): number {
  return crc32(value, seedOf(key));
}

/** A view of the value without its checksum. It checks nothing. */
export function unseal(sealed: Uint8Array): Uint8Array {
  // This is several times as fast as `subarray` of a Buffer.
  return new Uint8Array(sealed.buffer, sealed.byteOffset, sealed.length - CHECKSUM_BYTES);
}

export function checksumIn(key: Uint8Array, sealed: Uint8Array): number {
  return (uint32At(sealed, sealed.length - CHECKSUM_BYTES) ^ maskOf(key)) >>> 0;
}

/** The identity has no seed, so that every version can read which format the file has. */
function seedOf(key: Uint8Array): number {
  return key[0] === KINDS.identity ? 0 : fnv1a(key, key[0] === KINDS.store ? PREFIX_BYTES : 0) >>> 0;
}

function maskOf(key: Uint8Array): number {
  return key[0] === KINDS.store ? fnv1a(key, 0, PREFIX_BYTES) : 0;
}
