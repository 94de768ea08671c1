/**
 * The fingerprint of a set of rows: the 64-bit sum of the hashes of all rows. Updating it for a changed row costs only
 * the hashes of the old and the new value. It covers keys and values as the state machine sees them, not as they are
 * stored. It detects bugs and corruption, but not deliberately crafted rows. Sums are stored and compared between
 * learners, so the hash functions must not change.
 */
import { putUint32 } from '#shared/base/bytes.ts';
import { sha256 } from '#shared/base/sha256.ts';
import { halfSipHash } from './half-sip-hash.ts';
import type { Row } from './state-machine.ts';

/**
 * Selects the hash function for rows.
 * - 1: the hash of Synod 0.2.0, in which some pairs of flipped bits cancel out.
 * - 2: HalfSipHash. A log switches to it at the first entry with `OpenSession.beginsFingerprint`, so all learners
 *   switch at the same slot.
 * - 3: a mix of the row's checksum, for stores.
 */
export type SumVersion = 1 | 2 | 3;

export const STORE_SUM = 3;

/** In version 2, a value of at least this many bytes is first reduced with SHA-256, which is faster for long input. */
const LONG_BYTES = 2_048;

const hashed = new Int32Array(2);

/** Odd multipliers for the two 32-bit words of a version 1 hash. */
const A = 0x85ebca6b;
const B = 0x27d4eb2f;

export class RowSum {
  readonly version: SumVersion;
  #high: number;
  #low: number;

  constructor(version: SumVersion, high = 0, low = 0) {
    this.version = version;
    this.#high = high >>> 0;
    this.#low = low >>> 0;
  }

  get high(): number {
    return this.#high;
  }

  get low(): number {
    return this.#low;
  }

  add({ key, value }: Row): void {
    this.count(key, 0, value, 1);
  }

  /** Adds a row to the sum, or subtracts it if `sign` is −1. The bytes of `key` before `keyAt` are ignored. */
  count(key: Uint8Array, keyAt: number, value: Uint8Array, sign: 1 | -1): void {
    // Hash the key's length too, so that moving bytes between key and value changes the hash.
    const length = key.length - keyAt;
    if (this.version === 1) {
      const own = keyAt === 0 ? key : key.subarray(keyAt);
      hashed[0] = hash(own, value, A);
      hashed[1] = hash(own, value, B);
    } else if (value.length < LONG_BYTES) halfSipHash(length, key, keyAt, value, hashed);
    else halfSipHash(~length, key, keyAt, sha256(value), hashed);
    this.#high = (this.#high + sign * (hashed[0] ?? 0)) >>> 0;
    this.#low = (this.#low + sign * (hashed[1] ?? 0)) >>> 0;
  }

  /**
   * Adds or subtracts a row by its checksum (version 3). The checksum is mixed first: a CRC is linear, so changes to
   * two rows could cancel out in a plain sum.
   */
  countChecksum(checksum: number, sign: 1 | -1): void {
    this.#high = (this.#high + sign * finish(checksum)) >>> 0;
    this.#low = (this.#low + sign * finish(Math.imul(~checksum, A))) >>> 0;
  }

  /** Returns the 8 bytes that represent the sum in a log's digest. */
  bytes(): Uint8Array {
    const bytes = new Uint8Array(8);
    putUint32(bytes, 0, this.#high);
    putUint32(bytes, 4, this.#low);
    return bytes;
  }

  /** Applies the additions and subtractions accumulated in `other`, which must have the same version. */
  join(other: RowSum): void {
    this.#high = (this.#high + other.#high) >>> 0;
    this.#low = (this.#low + other.#low) >>> 0;
  }

  equals(other: RowSum): boolean {
    return this.version === other.version && this.#high === other.#high && this.#low === other.#low;
  }
}

/** The version 1 hash of a key and its value, 32 bits. */
function hash(key: Uint8Array, value: Uint8Array, factor: number): number {
  return finish(mix(mix(Math.imul(key.length + 1, factor), key, factor), value, factor) ^ value.length);
}

function mix(start: number, bytes: Uint8Array, factor: number): number {
  let h = start;
  const whole = bytes.length & ~3;
  const byte = (i: number): number => bytes[i] ?? 0;
  for (let i = 0; i < whole; i += 4)
    h = step(h, byte(i) | (byte(i + 1) << 8) | (byte(i + 2) << 16) | (byte(i + 3) << 24), factor);
  for (let i = whole; i < bytes.length; i++) h = step(h, byte(i), factor);
  return h;
}

function step(h: number, word: number, factor: number): number {
  const mixed = Math.imul(h ^ word, factor);
  return (mixed << 13) | (mixed >>> 19);
}

function finish(h: number): number {
  const once = Math.imul(h ^ (h >>> 16), 0x7feb352d);
  const twice = Math.imul(once ^ (once >>> 15), 0x846ca68b);
  return (twice ^ (twice >>> 16)) >>> 0;
}
