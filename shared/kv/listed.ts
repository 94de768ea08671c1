/**
 * Keys of a list, on their way from the rows to etcd's `KeyValue` on the wire. An event has all that is sent of its key,
 * so only its place is kept, and its bytes go straight from its row into the answer.
 */
import { after, briefBytes, joined, putPart } from '../base/bytes.ts';
import { ByteReader, putVarint, varintSize } from '../machine/bytes.ts';
import type { ReadableRows } from '../machine/state-machine.ts';
import type { Found } from './reading.ts';
import { rowKeys, stateFrom } from './rows.ts';
import type { KeyState, Place } from './rows.ts';

/** The tags of the fields of a `KeyValue`. */
const TAG = { key: 0x0a, create: 0x10, revision: 0x18, version: 0x20, value: 0x2a, lease: 0x30 };
/** From so many events in a row on, to go through them is faster than to look up each. */
const RUN_MIN = 16;
const PLACE_BYTES = 16;

export interface Form {
  /** Of the list in its message. */
  readonly tag: number;
  /** If so, the states that are added have the size 0. */
  readonly keysOnly: boolean;
}

export class Listed {
  count = 0;
  /** Encoded. */
  length = 0;
  readonly #form: Form;
  /** Revision and sub of each key. */
  readonly #places: number[] = [];
  /** Keys without values need no event, and are encoded at once. */
  #encoded: Uint8Array | undefined;

  constructor(form: Form) {
    this.#form = form;
  }

  get memoryBytes(): number {
    return this.#encoded?.length ?? this.count * PLACE_BYTES;
  }

  /** Returns the bytes that the key adds to the list. */
  add({ key, state }: Found): number {
    const inner = lengthOf(state, key.length);
    const length = ofNumber(inner) + inner;
    if (!this.#form.keysOnly) this.#places.push(state.revision, state.sub);
    else {
      if (this.#encoded === undefined || this.length + length > this.#encoded.length)
        this.#encoded = joined([this.#encoded ?? key.subarray(0, 0), briefBytes(this.length + length)]);
      put(this.#encoded, this.length, this.#form.tag, state, key, 0, key.length);
    }
    this.count++;
    this.length += length;
    return length;
  }

  /** `rows`: those in which the keys were found. */
  encode(rows: ReadableRows): Uint8Array {
    const out = briefBytes(this.length);
    this.write(rows, out, 0);
    return out;
  }

  /** The same into a longer message; returns the position after it. */
  write(rows: ReadableRows, out: Uint8Array, begin: number): number {
    if (this.#encoded !== undefined) return putPart(out, begin, this.#encoded, 0, this.length);
    let at = begin;
    for (let next = 0; next < this.count;) {
      const end = this.#endOfRun(next);
      if (end - next >= RUN_MIN)
        for (const { value } of rows.range(
          rowKeys.event(this.#place(next)),
          after(rowKeys.event(this.#place(end - 1))),
        )) {
          const written = this.#putEvent(out, at, next, value);
          // A revision has further events, of other keys.
          if (written === undefined) break;
          at = written;
          next++;
        }
      for (; next < end; next++)
        at = this.#putEvent(out, at, next, rows.get(rowKeys.event(this.#place(next)))) ?? this.#throwMissing(next);
    }
    if (at !== begin + this.length) throw new Error('the events of a list do not have the sizes that its keys name');
    return at;
  }

  #place(index: number): Place {
    return { revision: this.#places[2 * index] ?? 0, sub: this.#places[2 * index + 1] ?? 0 };
  }

  /** The first key after this one whose event cannot follow right after that of the key before it. */
  #endOfRun(index: number): number {
    let end = index + 1;
    while (end < this.count && mayFollow(this.#place(end - 1), this.#place(end))) end++;
    return end;
  }

  /** Returns the position after it; undefined if the row is not the event of this key. */
  #putEvent(out: Uint8Array, at: number, index: number, row: Uint8Array | undefined): number | undefined {
    if (row === undefined) return undefined;
    const from = new ByteReader(row, 'an event of the store');
    const state = stateFrom(from);
    if (state.revision !== this.#places[2 * index] || state.sub !== this.#places[2 * index + 1]) return undefined;
    // The place of the event before.
    from.varint();
    from.varint();
    const keyBytes = from.varint();
    return put(out, at, this.#form.tag, state, row, from.at, from.at + keyBytes);
  }

  #throwMissing(index: number): never {
    throw new Error(`the event of revision ${this.#place(index).revision} is missing`);
  }
}

function mayFollow(a: Place, b: Place): boolean {
  return b.sub === 0 ? b.revision === a.revision + 1 : b.revision === a.revision && b.sub === a.sub + 1;
}

/** Of a `KeyValue`. Fields that are empty or 0 are left out, and each of the others has a tag of one byte. */
function lengthOf({ create, revision, version, size, lease }: KeyState, keyBytes: number): number {
  const numbers = ofNumber(create) + ofNumber(revision) + ofNumber(version) + ofLease(lease);
  return ofNumber(keyBytes) + keyBytes + ofNumber(size) + size + numbers;
}

function ofNumber(value: number): number {
  if (value < 2 ** 14) return value === 0 ? 0 : value < 2 ** 7 ? 2 : 3;
  return 1 + varintSize(value);
}

/** A lease has 64 bits, so its varint is that of its upper 36, after four bytes for the others. */
function ofLease(lease: bigint): number {
  if (lease === 0n) return 0;
  const upper = upperOf(lease);
  return upper === 0 ? ofNumber(Number(lease)) : 4 + ofNumber(upper);
}

function upperOf(lease: bigint): number {
  return Number(BigInt.asUintN(64, lease) >> 28n);
}

/** Writes an item of a list; returns the position after it. In `bytes`, the value follows the key. */
function put(
  out: Uint8Array,
  begin: number,
  tag: number,
  state: KeyState,
  bytes: Uint8Array,
  keyAt: number,
  valueAt: number,
): number {
  let at = putField(out, begin, tag, lengthOf(state, valueAt - keyAt));
  at = putPart(out, putField(out, at, TAG.key, valueAt - keyAt), bytes, keyAt, valueAt);
  at = putField(out, at, TAG.create, state.create);
  at = putField(out, at, TAG.revision, state.revision);
  at = putField(out, at, TAG.version, state.version);
  at = putPart(out, putField(out, at, TAG.value, state.size), bytes, valueAt, valueAt + state.size);
  return state.lease === 0n ? at : putLease(out, at, state.lease);
}

function putField(out: Uint8Array, at: number, tag: number, value: number): number {
  if (value === 0) return at;
  out[at] = tag;
  return putVarint(out, at + 1, value);
}

function putLease(out: Uint8Array, at: number, lease: bigint): number {
  const [upper, lower] = [upperOf(lease), Number(BigInt.asUintN(28, lease))];
  if (upper === 0) return putField(out, at, TAG.lease, lower);
  out[at] = TAG.lease;
  for (let i = 0; i < 4; i++) out[at + 1 + i] = (lower >>> (7 * i)) | 128;
  return putVarint(out, at + 5, upper);
}
