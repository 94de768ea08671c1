/** SHA-256 (FIPS 180-4), for modules that may not import Node. */
import { partOf, putUint32, uint32At } from './bytes.ts';

/** The round constants: the first 32 fractional bits of the cube roots of the first 64 primes. */
const K = Uint32Array.from(primes(64), (prime) => fraction(Math.cbrt(prime)));
/** The initial state: the same of the square roots of the first 8 primes. */
const H = Uint32Array.from(primes(8), (prime) => fraction(Math.sqrt(prime)));

/** The message schedule. All calls share it, because proposers hash a key for each proposal. */
const words = new Uint32Array(64);

/** Shorter inputs are not worth a call into the platform. */
const NATIVE_BYTES_MIN = 192;
let native: typeof sha256 | undefined;

/** Leaves long inputs to the platform's SHA-256, which gives the same digests many times as fast. */
export function useNativeSha256(digest: typeof sha256 | undefined): void {
  native = digest;
}

/** The 32 bytes of the digest. */
export function sha256(bytes: Uint8Array): Uint8Array {
  if (native !== undefined && bytes.length >= NATIVE_BYTES_MIN) return native(bytes);
  const state = H.slice();
  const whole = bytes.length - (bytes.length % 64);
  for (let at = 0; at < whole; at += 64) block(state, words, bytes, at);
  const rest = bytes.length - whole;
  const tail = new Uint8Array(rest < 56 ? 64 : 128);
  tail.set(partOf(bytes, whole));
  tail[rest] = 0x80;
  putUint32(tail, tail.length - 8, Math.floor(bytes.length / 0x20000000));
  putUint32(tail, tail.length - 4, (bytes.length << 3) >>> 0);
  for (let at = 0; at < tail.length; at += 64) block(state, words, tail, at);
  const out = new Uint8Array(32);
  state.forEach((word, i) => {
    putUint32(out, 4 * i, word);
  });
  return out;
}

/** The first 16 bytes of the digest, as 32 hex digits. */
export function sha256Half(bytes: Uint8Array): string {
  let text = '';
  for (const byte of partOf(sha256(bytes), 0, 16)) text += byte.toString(16).padStart(2, '0');
  return text;
}

function block(state: Uint32Array, w: Uint32Array, bytes: Uint8Array, at: number): void {
  for (let i = 0; i < 16; i++) w[i] = uint32At(bytes, at + 4 * i);
  for (let i = 16; i < 64; i++) {
    const a = w[i - 15] as number;
    const b = w[i - 2] as number;
    const s0 = turn(a, 7) ^ turn(a, 18) ^ (a >>> 3);
    const s1 = turn(b, 17) ^ turn(b, 19) ^ (b >>> 10);
    w[i] = (w[i - 16] as number) + s0 + (w[i - 7] as number) + s1;
  }
  let [a, b, c, d, e, f, g, h] = state as unknown as [number, number, number, number, number, number, number, number];
  for (let i = 0; i < 64; i++) {
    const s1 = turn(e, 6) ^ turn(e, 11) ^ turn(e, 25);
    const t1 = (h + s1 + ((e & f) ^ (~e & g)) + (K[i] as number) + (w[i] as number)) | 0;
    const s0 = turn(a, 2) ^ turn(a, 13) ^ turn(a, 22);
    const t2 = (s0 + ((a & b) ^ (a & c) ^ (b & c))) | 0;
    h = g;
    g = f;
    f = e;
    e = (d + t1) | 0;
    d = c;
    c = b;
    b = a;
    a = (t1 + t2) | 0;
  }
  [a, b, c, d, e, f, g, h].forEach((word, i) => {
    state[i] = (state[i] as number) + word;
  });
}

function turn(word: number, by: number): number {
  return (word >>> by) | (word << (32 - by));
}

function fraction(root: number): number {
  return Math.floor((root % 1) * 0x100000000);
}

function primes(count: number): number[] {
  const found: number[] = [];
  for (let n = 2; found.length < count; n++) if (found.every((prime) => n % prime !== 0)) found.push(n);
  return found;
}
