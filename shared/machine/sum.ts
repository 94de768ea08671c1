/**
 * A short checksum that tells apart two values sent under the same sequence number. Checksums are stored on disk and
 * sent to proposers, so changing the function needs new formats for both; otherwise genuine retries would be refused.
 */

/** Means that no checksum was recorded, as for values that an older version saved. */
export const NO_SUM = 0;

export const SUM_BYTES = 4;
const FINAL_ROUNDS = 3;

/**
 * Returns the 32-bit HalfSipHash-1-3 (Aumasson and Bernstein) under a key of zeros, but never `NO_SUM`. Two values
 * collide with a probability of about 2^−32, unless they were crafted to. The checksum has no influence on what is
 * chosen or applied.
 */
export function sumOf(value: Uint8Array): number {
  const words = value.length >>> 2;
  let v0 = 0;
  let v1 = 0;
  let v2 = 0x6c796765;
  let v3 = 0x74656462;
  // One loop runs all rounds, so that the state stays in registers: one for each whole word, one for the remaining
  // bytes and the length, and the finalization rounds.
  for (let round = 0; round <= words + FINAL_ROUNDS; round++) {
    let word = 0;
    if (round < words) word = wordAt(value, 4 * round);
    else if (round === words) word = lastWord(value);
    else if (round === words + 1) v2 ^= 0xff;
    v3 ^= word;
    v0 = (v0 + v1) | 0;
    v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0;
    v2 = (v2 + v3) | 0;
    v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2;
    v0 = (((v0 << 16) | (v0 >>> 16)) + v3) | 0;
    v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0;
    v2 = (v2 + v1) | 0;
    v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2;
    v2 = (v2 << 16) | (v2 >>> 16);
    v0 ^= word;
  }
  return (v1 ^ v3) >>> 0 || 1;
}

function wordAt(value: Uint8Array, at: number): number {
  return (
    (value[at] as number) |
    ((value[at + 1] as number) << 8) |
    ((value[at + 2] as number) << 16) |
    ((value[at + 3] as number) << 24)
  );
}

/** Packs the bytes after the last whole word, and the lowest byte of the length, into one word. */
function lastWord(value: Uint8Array): number {
  let word = value.length << 24;
  for (let at = value.length & ~3; at < value.length; at++) word |= (value[at] as number) << (8 * (at & 3));
  return word;
}
