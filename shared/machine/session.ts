/**
 * One client session: which of its sequence numbers took effect, and in which slots. Numbers up to the floor are
 * forgotten. The numbers above it form the window, which uses memory only for those that took effect.
 */
import { briefBytes, putUint32 } from '#shared/base/bytes.ts';
import { ByteWriter } from './bytes.ts';
import type { ByteReader } from './bytes.ts';
import { NO_SUM, SUM_BYTES } from './sum.ts';
import { Window } from './window.ts';

const FREE = -1;
/** Odd multipliers for the two 32-bit words of a session's hash (`mark0` and `mark1`). */
const A = 0x85ebca6b;
const B = 0x27d4eb2f;

/** One step of a 32-bit hash over whole numbers up to 2^53. */
function mix(hash: number, n: number, factor: number): number {
  const low = Math.imul(hash ^ (n >>> 0), factor);
  const high = Math.imul(low ^ (low >>> 15) ^ ((n / 4294967296) >>> 0), 0xc2b2ae35);
  return (high ^ (high >>> 13)) >>> 0;
}

export class Session {
  readonly client: string;
  /** The slot at which the session was opened. */
  readonly number: number;
  /** The slot of the session's latest entry that was not refused. */
  used: number;
  /** The client has acknowledged the responses to all sequence numbers up to this one. */
  floor = 0;
  /**
   * If true, a number takes effect only after all lower ones have, or are acknowledged. The window then has no gaps.
   */
  isOrdered = false;
  /** Links in the least-recently-used list, which `Sessions` maintains. */
  older: Session | undefined = undefined;
  newer: Session | undefined = undefined;
  /** The session's hash, as two 32-bit words that are added to the table's fingerprint. Zero until first computed. */
  mark0 = 0;
  mark1 = 0;
  /** The value checksums in the window are not part of the replicated state; see `sessions.ts`. */
  readonly #window = new Window();
  /**
   * Running sums of the hashes of the window's (sequence, slot) pairs, so that hashing the session takes constant time.
   */
  #pairs0 = 0;
  #pairs1 = 0;

  constructor(client: string, number: number, used: number) {
    this.client = client;
    this.number = number;
    this.used = used;
  }

  /** Returns the slot where this sequence number took effect, or −1 if it did not or is at or below the floor. */
  slotOf(sequence: number): number {
    const at = this.#window.find(sequence);
    return at === undefined ? FREE : this.#window.slotAt(at);
  }

  /** Returns the checksum of the value that took effect under this sequence number, or `NO_SUM` if none is recorded. */
  sumOf(sequence: number): number {
    const at = this.#window.find(sequence);
    return at === undefined ? NO_SUM : this.#window.sumAt(at);
  }

  /** Records that a number above the floor took effect in this slot, with a value that has this checksum. */
  record(sequence: number, slot: number, sum: number): void {
    this.#window.add(sequence, slot, sum);
    this.#count(1, sequence, slot);
  }

  /** Forgets all numbers up to `floor`. The floor never goes down. */
  raise(floor: number): void {
    if (floor <= this.floor) return;
    this.floor = floor;
    const window = this.#window;
    let at = 0;
    for (; at < window.size && window.sequenceAt(at) <= floor; at++)
      this.#count(-1, window.sequenceAt(at), window.slotAt(at));
    window.drop(at);
  }

  /** Calls `visit` for every recorded number, in ascending order. */
  each(visit: (sequence: number, slot: number) => void): void {
    for (let at = 0; at < this.size; at++) visit(this.#window.sequenceAt(at), this.#window.slotAt(at));
  }

  /** The number of sequence numbers in the window. */
  get size(): number {
    return this.#window.size;
  }

  /** Approximate memory of this session in bytes. */
  get bytes(): number {
    return 400 + this.#window.bytes;
  }

  /** Recomputes the session's hash (`mark0` and `mark1`) from everything that it has recorded. */
  updateHash(): void {
    let a = 0x811c9dc5;
    let b = 0x9e3779b9;
    for (let i = 0; i < this.client.length; i++) {
      const code = this.client.charCodeAt(i);
      a = mix(a, code, A);
      b = mix(b, code, B);
    }
    for (const n of [this.number, this.used, this.floor, ...(this.isOrdered ? [1] : [])]) {
      a = mix(a, n, A);
      b = mix(b, n, B);
    }
    this.mark0 = mix(a, this.#pairs0, A);
    this.mark1 = mix(b, this.#pairs1, B);
  }

  /**
   * Serializes the client id, last use, session number, floor and window. Slots are written as distances below the last
   * use, which keeps their varints short.
   */
  write(to: ByteWriter): void {
    to.hex(this.client)
      .varint(this.used)
      .varint(this.used - this.number)
      .varint(this.floor);
    const window = new ByteWriter();
    let before = this.floor;
    let count = 0;
    this.each((sequence, slot) => {
      window.varint(sequence - before).varint(this.used - slot);
      before = sequence;
      count++;
    });
    to.varint(count).raw(window.done());
  }

  /** Serializes the checksums of the window's values, which `write` leaves out. */
  writeSums(to: ByteWriter): void {
    const bytes = briefBytes(SUM_BYTES * this.size);
    for (let at = 0; at < this.size; at++) putUint32(bytes, SUM_BYTES * at, this.#window.sumAt(at));
    to.raw(bytes);
  }

  readSums(from: ByteReader): void {
    const count = this.size;
    const bytes = from.raw(SUM_BYTES * count);
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    for (let at = 0; at < count; at++) this.#window.setSumAt(at, view.getUint32(SUM_BYTES * at));
  }

  /** Parses what `write` wrote. Throws if the session has more than `window` sequence numbers. */
  static read(from: ByteReader, window: number): Session {
    const client = from.hex(16);
    const used = from.varint();
    const session = new Session(client, writable(used - from.varint(), from), used);
    session.floor = from.varint();
    const count = from.varint();
    if (count > window) throw from.fault(`has a window of ${count} numbers; the limit is ${window}`);
    session.#window.resize(count);
    let sequence = session.floor;
    for (let i = 0; i < count; i++) {
      sequence += from.varint();
      session.record(writable(sequence, from), writable(used - from.varint(), from), NO_SUM);
    }
    return session;
  }

  #count(sign: 1 | -1, sequence: number, slot: number): void {
    this.#pairs0 = (this.#pairs0 + sign * mix(mix(A, sequence, A), slot, A)) >>> 0;
    this.#pairs1 = (this.#pairs1 + sign * mix(mix(B, sequence, B), slot, B)) >>> 0;
  }
}

/**
 * Checks that `n` can be written back as a varint. In corrupt data, a sum or difference of two varints can be out of
 * range.
 */
function writable(n: number, from: ByteReader): number {
  if (Number.isSafeInteger(n) && n >= 0) return n;
  throw from.fault(`holds a session with the number ${n}, which is not between 0 and 2^53 − 1`);
}
