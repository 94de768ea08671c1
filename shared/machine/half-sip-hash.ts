/**
 * HalfSipHash-2-4 with 64 bits of output (Aumasson and Bernstein), under the key of its test vectors. It needs only 32-bit arithmetic, so
 * a short row takes a fraction of the time of a call into OpenSSL.
 */

const [K0, K1] = [0x03020100, 0x07060504];

/**
 * Hashes the concatenation of the four bytes of `head`, `middle` from position `from` on (zero-padded to a multiple of
 * four bytes), and `tail`. Writes two words into `out`. All words are little-endian. A single loop does all the work,
 * so that the state stays in registers.
 */
export function halfSipHash(head: number, middle: Uint8Array, from: number, tail: Uint8Array, out: Int32Array): void {
  let v0 = K0;
  let v1 = K1 ^ 0xee;
  let v2 = K0 ^ 0x6c796765;
  let v3 = K1 ^ 0x74656462;
  const tailAt = (middle.length - from + 3) & ~3;
  const lastAt = tailAt + (tail.length & ~3);
  // The loop runs two extra iterations after the last input word. Each finalizes one word of the result.
  for (let at = -4; at <= lastAt + 8; at += 4) {
    let word = 0;
    if (at < tailAt) word = at < 0 ? head : wordAt(middle, from + at);
    else if (at < lastAt) word = wordAt(tail, at - tailAt);
    else if (at === lastAt) word = wordAt(tail, at - tailAt) | ((4 + tailAt + tail.length) << 24);
    else if (at === lastAt + 4) v2 ^= 0xee;
    else {
      out[0] = v1 ^ v3;
      v1 ^= 0xdd;
    }
    v3 ^= word;
    for (let left = at > lastAt ? 4 : 2; left > 0; left--) {
      v0 = (v0 + v1) | 0;
      v1 = rotated(v1, 5) ^ v0;
      v0 = rotated(v0, 16);
      v2 = (v2 + v3) | 0;
      v3 = rotated(v3, 8) ^ v2;
      v0 = (v0 + v3) | 0;
      v3 = rotated(v3, 7) ^ v0;
      v2 = (v2 + v1) | 0;
      v1 = rotated(v1, 13) ^ v2;
      v2 = rotated(v2, 16);
    }
    v0 ^= word;
  }
  out[1] = v1 ^ v3;
}

/** Reads a little-endian 32-bit word. Bytes beyond the end count as zeros. */
function wordAt(bytes: Uint8Array, at: number): number {
  if (at + 4 <= bytes.length)
    return (bytes[at] ?? 0) | ((bytes[at + 1] ?? 0) << 8) | ((bytes[at + 2] ?? 0) << 16) | ((bytes[at + 3] ?? 0) << 24);
  let word = 0;
  for (let each = bytes.length - 1; each >= at; each--) word = (word << 8) | (bytes[each] ?? 0);
  return word;
}

function rotated(word: number, bits: number): number {
  return (word << bits) | (word >>> (32 - bits));
}
