/** The history of a store: one row for each change of a key, in the order of revisions. */
import { compareBytes } from '#shared/base/batch.ts';
import { after, numberAt, putNumber, putPart, putUint32, uint32At } from '#shared/base/bytes.ts';
import { ByteReader, putVarint } from '#shared/machine/bytes.ts';
import { asBuffer } from './bounds.ts';
import type { Bounds } from './bounds.ts';
import { KIND, REST_AT, rowKey } from './rows.ts';
import type { StoreRows } from './rows.ts';

/** The position of an event in the history: its revision, and its index (`sub`) among the events of that revision. */
export interface Place {
  readonly revision: number;
  readonly sub: number;
}

/** The metadata of a key after one of its events. A deleted key has version 0. */
export interface KeyState extends Place {
  /** The revision that created the key. */
  readonly create: number;
  readonly version: number;
  /** The id of the key's lease, or 0 if it has none. */
  readonly lease: bigint;
  /** The size of the value in bytes. */
  readonly size: number;
}

/** Who made a change, and when. Events from an install or from a release before 0.4 have the time 0 and no user. */
export interface Author {
  readonly unixMs: number;
  /** The user's name in UTF-8. Empty while authentication is off. */
  readonly user: Uint8Array;
}

export interface Event extends KeyState, Author {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** The previous event of the same key, or `NOWHERE`. */
  readonly before: Place;
  /**
   * The index of the operation that wrote this event, within its revision. The events of one operation are sorted by
   * key.
   */
  readonly operation: number;
}

/**
 * The events that one operation wrote. They occupy `count` consecutive places, and their keys lie within the bounds.
 */
export interface Run extends Place, Bounds {
  readonly count: number;
  readonly isDeletion: boolean;
}

export const NOWHERE: Place = { revision: 0, sub: 0 };
export const NO_AUTHOR: Author = { unixMs: 0, user: new Uint8Array(0) };

const SUB_AT = REST_AT + 8;
const SUB_MAX = 2 ** 32;
/** An upper bound on the encoded size of an event's numeric fields. */
const NUMBERS_BYTES_MAX = 80;
/**
 * A scratch buffer for encoding event headers, unless the key is very long. Reusing it is safe, because
 * `StoreRows.append` copies.
 */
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

  /** Removes an event. `bytes` is the size of its key and value. */
  remove(place: Place, bytes: number): void {
    this.#rows.delete(this.#keyAt(place).slice());
    this.bytes -= bytes;
  }

  /** Returns the event at `place`, or undefined if there is none or it has been swept. */
  find(place: Place): Event | undefined {
    const row = place.revision === 0 ? undefined : this.#rows.get(this.#keyAt(place));
    return row && decodeEvent(place, row);
  }

  /**
   * Returns an event that must exist, because the index or another event refers to it. If it is missing, this throws a
   * damage error.
   */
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

  /** Iterates over the events with from ≤ place < below. The caller must not yield to other work during the loop. */
  *between(from: Place, below: Place): Iterable<Event> {
    for (const { key, value } of this.#rows.range(this.#keyAt(from).slice(), this.#keyAt(below).slice()))
      yield decodeEvent(placeIn(key), value);
  }

  /**
   * Yields one `Run` for each operation of a revision. It reads only a few events per operation, so it is fast even for
   * a deletion of a million keys.
   */
  *runs(revision: number): Iterable<Run> {
    for (let first = this.find({ revision, sub: 0 }); first !== undefined;) {
      const { sub, operation, key, version } = first;
      const end = this.#search(first, SUB_MAX, (event) => event.operation > operation);
      const below = after(this.require({ revision, sub: end - 1 }).key);
      yield { revision, sub, count: end - sub, from: key, below, isDeletion: version === 0 };
      first = this.find({ revision, sub: end });
    }
  }

  /** Returns the `sub` of the first event in `run` whose key is at least `from`, or the end of the run. */
  firstFrom(run: Run, from: Uint8Array): number {
    return this.#search(run, run.sub + run.count, ({ key }) => compareBytes(key, from) >= 0);
  }

  /**
   * Binary search for the first `sub` from `first` on whose event satisfies `passes`. A place without an event counts
   * as satisfying it.
   */
  #search({ revision, sub: first }: Place, end: number, passes: (event: Event) => boolean): number {
    let [low, high] = [first, end];
    while (low < high) {
      // Probe near the start first, with doubling steps, because most operations have only one event.
      const sub = Math.min(2 * low - first, Math.floor((low + high) / 2));
      const event = this.find({ revision, sub });
      if (event === undefined || passes(event)) high = sub;
      else low = sub + 1;
    }
    return low;
  }

  /** Returns the row key of an event, in a shared buffer that the next call overwrites. */
  #keyAt({ revision, sub }: Place): Uint8Array {
    putNumber(this.#key, REST_AT, revision);
    putUint32(this.#key, SUB_AT, sub);
    return this.#key;
  }
}

export function placeIn(key: Uint8Array): Place {
  return { revision: numberAt(key, REST_AT), sub: uint32At(key, SUB_AT) };
}

/**
 * Encodes an event without its value. Earlier revisions are stored as differences from its own, which need fewer bytes.
 */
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
