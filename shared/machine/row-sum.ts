/**
 * The fingerprint of a set of rows: the sum of the hashes of all rows, 64 bits. Changing a row costs the hashes of its old and its new
 * value, however many rows there are. Equal sets have equal sums; unrelated sets hardly ever do. But some pairs of changed bits in one
 * row cancel one another, such as bit 7 of byte 3 and bit 4 of byte 5. So it finds most bugs and damage, and does not protect against
 * somebody who chooses the rows. Sums are saved and compared between versions, so the function must not change.
 */
import type { Row } from './state-machine.ts';

/** Odd multipliers of the two words. */
const A = 0x85ebca6b;
const B = 0x27d4eb2f;

export class RowSum {
  #high: number;
  #low: number;

  constructor(high = 0, low = 0) {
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
    this.#high = (this.#high + hash(key, value, A)) >>> 0;
    this.#low = (this.#low + hash(key, value, B)) >>> 0;
  }

  remove({ key, value }: Row): void {
    this.#high = (this.#high - hash(key, value, A)) >>> 0;
    this.#low = (this.#low - hash(key, value, B)) >>> 0;
  }

  /** Adds all that was added to another sum, and removes what was removed from it. */
  join(other: RowSum): void {
    this.#high = (this.#high + other.#high) >>> 0;
    this.#low = (this.#low + other.#low) >>> 0;
  }

  equals(other: RowSum): boolean {
    return this.#high === other.#high && this.#low === other.#low;
  }
}

/** 32 bits of both byte strings. The length of the key is hashed too, so that bytes cannot move between key and value unnoticed. */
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
