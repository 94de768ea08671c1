/**
 * A short checksum that tells apart two values sent under the same number. Checksums are stored on disk and sent to proposers: the
 * function is part of both formats and must not change.
 */

/** Stands for the checksum of a value that an older version saved without one. */
export const NO_SUM = 0;

/**
 * 32 bits, never `NO_SUM`. Nothing that is chosen or applied depends on it. Two unrelated values have the same checksum about once in 2^32,
 * but some related ones always do, such as the bytes 01 and 04 00 00 00. So it finds most mistakes, and proves nothing.
 */
export function sumOf(value: Uint8Array): number {
  const { length } = value;
  const words = length & ~3;
  let hash = length;
  let at = 0;
  // Four bytes per step, because learners and leaders do this for every value.
  for (; at < words; at += 4) hash = mix(hash, wordAt(value, at));
  for (; at < length; at++) hash = mix(hash, value[at] as number);
  hash = Math.imul(hash, 0x85ebca6b);
  return (hash ^ (hash >>> 13)) >>> 0 || 1;
}

function mix(hash: number, word: number): number {
  const mixed = Math.imul(hash ^ word, 0xcc9e2d51);
  return mixed ^ (mixed >>> 15);
}

function wordAt(value: Uint8Array, at: number): number {
  const [a, b, c, d] = [value[at], value[at + 1], value[at + 2], value[at + 3]] as [number, number, number, number];
  return a | (b << 8) | (c << 16) | (d << 24);
}
