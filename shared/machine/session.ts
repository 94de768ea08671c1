/**
 * One session: which sequence numbers of a client took effect, and in which slots. Numbers up to the floor are forgotten. The numbers
 * above it form the window, which needs memory only for those that took effect.
 */
import { briefBytes, putUint32 } from '../base/bytes.ts';
import { ByteWriter } from './bytes.ts';
import type { ByteReader } from './bytes.ts';
import { NO_SUM, SUM_BYTES } from './sum.ts';
import { Window } from './window.ts';

const FREE = -1;
/** Odd multipliers of the two words of a mark. */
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
  /** The slot of its latest entry that was not refused. */
  used: number;
  /** The client has the answers to all numbers up to this one. */
  floor = 0;
  /** A number takes effect only after all lower ones have, or are acknowledged. So its window has no gaps. */
  isOrdered = false;
  /** Neighbours in the order of use. The table's list maintains them. */
  older: Session | undefined = undefined;
  newer: Session | undefined = undefined;
  /** What this session adds to the fingerprint of the table, as two 32-bit words; zero until it is first added. */
  mark0 = 0;
  mark1 = 0;
  /** Its checksums are not part of the state: see `Sessions`. */
  readonly #window = new Window();
  /** Sums over the (number, slot) pairs of the window, updated with every change so that a mark costs the same for any window. */
  #pairs0 = 0;
  #pairs1 = 0;

  constructor(client: string, number: number, used: number) {
    this.client = client;
    this.number = number;
    this.used = used;
  }

  /** The slot where this number took effect; −1 if it did not, or is at or below the floor. */
  slotOf(sequence: number): number {
    const at = this.#window.find(sequence);
    return at === undefined ? FREE : this.#window.slotAt(at);
  }

  /** The checksum of the value with which this number took effect; `NO_SUM` if it did not, or if an older version saved it. */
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

  /** How many numbers the window holds. */
  get size(): number {
    return this.#window.size;
  }

  /** Approximate memory of this session in bytes. */
  get bytes(): number {
    return 400 + this.#window.bytes;
  }

  /** Updates `mark0` and `mark1`: two 32-bit words that cover everything this session has recorded. */
  remark(): void {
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

  /** Client, number, last use, floor and window. Slots are stored as distances below the last use, which keeps them short. */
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

  /** The checksums of the window's values, which `write` leaves out. */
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

  /** Throws if it has more than `window` numbers. */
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

/** A sum or a difference of two varints may have none itself. */
function writable(n: number, from: ByteReader): number {
  if (Number.isSafeInteger(n) && n >= 0) return n;
  throw from.fault(`holds a session with the number ${n}, which is not between 0 and 2^53 − 1`);
}
