/** The history of a store: one row for each change of a key, in the order of revisions. */
import { compareBytes } from '../base/batch.ts';
import { after, numberAt, putNumber, putPart, putUint32, uint32At } from '../base/bytes.ts';
import { ByteReader, putVarint } from '../machine/bytes.ts';
import { asBuffer } from './bounds.ts';
import type { Bounds } from './bounds.ts';
import { KIND, REST_AT, rowKey } from './rows.ts';
import type { StoreRows } from './rows.ts';

/** Where an event stands in the history: its revision, and its number among the events of that revision. */
export interface Place {
  readonly revision: number;
  readonly sub: number;
}

/** A key after one of its events. A deleted key has version 0. */
export interface KeyState extends Place {
  /** The revision that created the key. */
  readonly create: number;
  readonly version: number;
  /** 0 if it has no lease. */
  readonly lease: bigint;
  /** Bytes of the value. */
  readonly size: number;
}

/** Who made a change, and when. Events from an install or from a release before 0.4 have the time 0 and no user. */
export interface Author {
  readonly unixMs: number;
  /** The name in UTF-8; empty while login is off. */
  readonly user: Uint8Array;
}

export interface Event extends KeyState, Author {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** The previous event of the same key, or `NOWHERE`. */
  readonly before: Place;
  /** The number of its operation within the revision. The events of one operation are in the order of their keys. */
  readonly operation: number;
}

/** The events of one operation. They have `count` consecutive places, and their keys lie within the bounds. */
export interface Run extends Place, Bounds {
  readonly count: number;
  readonly isDeletion: boolean;
}

export const NOWHERE: Place = { revision: 0, sub: 0 };
export const NO_AUTHOR: Author = { unixMs: 0, user: new Uint8Array(0) };

const SUB_AT = REST_AT + 8;
const SUB_MAX = 2 ** 32;
/** The numbers of an event take at most this many bytes. */
const NUMBERS_BYTES_MAX = 80;
/** Rows copy what they are given, so all events share this buffer unless their key is very long. */
const sharedHeader = Buffer.alloc(4_096);

export function isBefore(a: Place, b: Place): boolean {
  return a.revision < b.revision || (a.revision === b.revision && a.sub < b.sub);
}

/** The events of one generation of a store. */
export class Events {
  /** Bytes of all keys and values, old ones included. The quota counts these. */
  bytes = 0;
  readonly #rows: StoreRows;
  readonly #key: Uint8Array;

  constructor(rows: StoreRows, generation: number) {
    this.#rows = rows;
    this.#key = rowKey(generation, KIND.event, new Uint8Array(12));
  }

  /** Adds the newest event. */
  append(event: Event): void {
    this.#rows.append(this.#keyAt(event), encodeHeader(event), event.value);
    this.bytes += event.key.length + event.value.length;
  }

  /** Adds an event anywhere in the history, as an install does. */
  insert(event: Event): void {
    this.#rows.set(this.#keyAt(event).slice(), Buffer.concat([encodeHeader(event), event.value]));
    this.bytes += event.key.length + event.value.length;
  }

  /** `bytes` is the size of the event's key and value. */
  remove(place: Place, bytes: number): void {
    this.#rows.delete(this.#keyAt(place).slice());
    this.bytes -= bytes;
  }

  /** Undefined if there is no such event, or if it was swept. */
  find(place: Place): Event | undefined {
    const row = place.revision === 0 ? undefined : this.#rows.get(this.#keyAt(place));
    return row && decodeEvent(place, row);
  }

  /** For an event that the index or another event names. If the disk lacks it, the log is damaged. */
  require(place: Place): Event {
    const event = this.find(place);
    if (event === undefined) throw this.missing(place);
    return event;
  }

  /** Returns the value of an event, which is valid only until the next read. The value is the last part of its row, so nothing is decoded. */
  lendValue(state: KeyState): Uint8Array {
    const row = this.#rows.get(this.#keyAt(state), true);
    if (row === undefined) throw this.missing(state);
    return row.subarray(row.length - state.size);
  }

  missing({ revision, sub }: Place): Error {
    return this.#rows.damage(`lacks event ${sub} of revision ${revision}`);
  }

  /** The events with from ≤ place < below. Leave the loop before yielding. */
  *between(from: Place, below: Place): Iterable<Event> {
    for (const { key, value } of this.#rows.range(this.#keyAt(from).slice(), this.#keyAt(below).slice()))
      yield decodeEvent(placeIn(key), value);
  }

  /** Describes the operations of a revision. It reads only a few events of each, so it suits a deletion of a million keys. */
  *runs(revision: number): Iterable<Run> {
    for (let first = this.find({ revision, sub: 0 }); first !== undefined;) {
      const { sub, operation, key, version } = first;
      const end = this.#search(first, SUB_MAX, (event) => event.operation > operation);
      const below = after(this.require({ revision, sub: end - 1 }).key);
      yield { revision, sub, count: end - sub, from: key, below, isDeletion: version === 0 };
      first = this.find({ revision, sub: end });
    }
  }

  /** The sub of the first event of a run whose key is not below `from`, or the end of the run. */
  firstFrom(run: Run, from: Uint8Array): number {
    return this.#search(run, run.sub + run.count, ({ key }) => compareBytes(key, from) >= 0);
  }

  /** Finds by bisection the first sub from `first` on whose event passes the test. Places without an event pass. */
  #search({ revision, sub: first }: Place, end: number, passes: (event: Event) => boolean): number {
    let [low, high] = [first, end];
    while (low < high) {
      // The steps grow from the first event on, because most operations have only one.
      const sub = Math.min(2 * low - first, Math.floor((low + high) / 2));
      const event = this.find({ revision, sub });
      if (event === undefined || passes(event)) high = sub;
      else low = sub + 1;
    }
    return low;
  }

  /** The result is overwritten by the next call. */
  #keyAt({ revision, sub }: Place): Uint8Array {
    putNumber(this.#key, REST_AT, revision);
    putUint32(this.#key, SUB_AT, sub);
    return this.#key;
  }
}

export function placeIn(key: Uint8Array): Place {
  return { revision: numberAt(key, REST_AT), sub: uint32At(key, SUB_AT) };
}

/** Encodes all of an event but its value. Earlier revisions are stored as distances, which are short. */
function encodeHeader(event: Event): Uint8Array {
  const { revision, before, lease, user, key } = event;
  const most = NUMBERS_BYTES_MAX + user.length + key.length;
  const out = most <= sharedHeader.length ? sharedHeader : Buffer.allocUnsafe(most);
  let at = putVarint(out, 0, event.version);
  at = putVarint(out, at, event.version === 0 ? 0 : revision - event.create);
  at = putVarint(out, at, before.revision === 0 ? 0 : revision - before.revision + 1);
  at = putVarint(out, at, before.sub);
  at = putVarint(out, at, event.operation);
  at = putVarint(out, at, event.unixMs);
  out[at++] = Number(lease !== 0n);
  if (lease !== 0n) at = out.writeBigInt64BE(lease, at);
  at = putPart(out, putVarint(out, at, user.length), user, 0, user.length);
  at = putPart(out, putVarint(out, at, key.length), key, 0, key.length);
  return out.subarray(0, at);
}

export function decodeEvent({ revision, sub }: Place, row: Uint8Array): Event {
  const from = new ByteReader(row, 'an event of the store');
  const version = from.varint();
  const age = from.varint();
  const distance = from.varint();
  const before = { revision: distance === 0 ? 0 : revision - distance + 1, sub: from.varint() };
  const operation = from.varint();
  const unixMs = from.varint();
  const lease = from.varint() === 0 ? 0n : asBuffer(row).readBigInt64BE(from.skip(8));
  const userBytes = from.varint();
  const user = userBytes === 0 ? NO_AUTHOR.user : from.raw(userBytes);
  const key = from.raw(from.varint());
  const value = from.rest();
  const create = version === 0 ? 0 : revision - age;
  return { revision, sub, create, version, lease, size: value.length, before, operation, unixMs, user, key, value };
}
