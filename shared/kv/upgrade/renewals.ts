/**
 * Renewals are many, and to read and rewrite a row for each would cost more than all else that they need. So the rows
 * of a lease stay as they are, and its new deadline is appended to a queue of rows, a hundred renewals in each:
 *
 *   renewals         → the numbers of the first row of the queue, and of the next
 *   renewals number  → for each renewal: id, seconds to live, deadline. A lease that ends gets an entry with 0 seconds.
 *
 * An index in memory has the last entry of each lease. It says nothing that the rows do not say, and is read from them
 * anew whenever it may differ, so all learners come to the same results (R11). As the queue grows, its first rows go,
 * and the entries in them that still count are appended again.
 */
import { putNumber } from '../../base/bytes.ts';
import { Fifo } from '../../base/fifo.ts';
import { ByteReader, ByteWriter } from '../../machine/bytes.ts';
import type { ReadableRows, WritableRows } from '../../machine/state-machine.ts';
import { packIds } from '../leases.ts';
import type { Steps } from '../steps.ts';
import { KIND } from './rows.ts';
import type { Lease } from './rows.ts';

/** Commands from this version on use the queue. */
export const RENEWALS_VERSION = 9;
/** Of an id in a command and in an entry. The highest byte comes first. */
export const ID_BYTES = 8;
/** The numbers from here on decide which rows there are, so they belong to the version of commands. */
const ENTRY_BYTES = ID_BYTES + 16;
const ROW_ENTRIES = 128;
/** The queue is shortened while it has more than so many entries for each lease in it. */
const ENTRIES_PER_LEASE = 3;
/** The index takes about 200 bytes for each lease (R14). Further leases are renewed in their own rows. */
const LEASES_MAX = 200_000;
/** Rows between two pauses. */
const PAUSE_ROWS = 16;

const ENDS = Uint8Array.of(KIND.renewals);

/** An id as the key of a `Map`: four characters. V8 hashes texts with a seed, so nobody can choose ids that collide. */
type LeaseKey = string;

interface Renewal {
  readonly key: LeaseKey;
  readonly ttl: number;
  deadline: number;
  /** The number of the row that has its last entry; −1 once the lease has ended. */
  row: number;
}

class Index {
  readonly last = new Map<LeaseKey, Renewal>();
  /** Whose entries the rows have, and the next one. */
  readonly rows = new Fifo<readonly Renewal[]>();
  filling: Renewal[] = [];
  entries = 0;
  /** The number of the next row. */
  next: number;
  /** A command has changed the index and not yet the rows. If that command is abandoned, the next one reads the index anew. */
  mayDiffer = false;

  constructor(next: number) {
    this.next = next;
  }

  get first(): number {
    return this.next - this.rows.length;
  }

  get isLong(): boolean {
    return this.entries > ENTRIES_PER_LEASE * this.last.size;
  }

  /** An entry of the next row. `last`: the one before it of this lease. */
  note(key: LeaseKey, ttl: number, deadline: number, last = this.last.get(key)): void {
    const renewal = last ?? { key, ttl, deadline, row: -1 };
    renewal.deadline = deadline;
    renewal.row = ttl === 0 ? -1 : this.next;
    if (ttl === 0) this.last.delete(key);
    else if (last === undefined) this.last.set(key, renewal);
    this.filling.push(renewal);
    this.entries++;
  }

  endRow(): void {
    this.rows.push(this.filling);
    this.filling = [];
    this.next++;
  }
}

/** When a lease is over. */
type DeadlineOf = (id: bigint, lease: Lease) => number;

export function* deadlines(rows: ReadableRows): Steps<DeadlineOf> {
  const index = yield* readIndex(rows);
  return (id, { deadline }) => Math.max(deadline, index.last.get(keyOf(id))?.deadline ?? 0);
}

/** Keeps the index of the queue from one command to the next. */
export interface Cache {
  kept?: Index;
}

/** The queue as one command changes it. Call `open` before anything else, and `close` at the end. */
export class Renewals {
  readonly #rows: WritableRows;
  readonly #cache: Cache;
  #index: Index | undefined;
  /** The bytes of the next row. */
  #row: DataView | undefined;
  #added = 0;

  /** `rows`: their work must not be counted, because it is more at a learner that has to read the index. */
  constructor(rows: WritableRows, cache: Cache) {
    this.#rows = rows;
    this.#cache = cache;
  }

  *open(): Steps<void> {
    if (this.#index !== undefined) return;
    const kept = this.#cache.kept;
    const isCurrent = kept?.mayDiffer === false && kept.next === endsOf(this.#rows).next;
    this.#cache.kept = this.#index = isCurrent ? kept : yield* readIndex(this.#rows);
  }

  get isOpen(): boolean {
    return this.#index !== undefined;
  }

  /** Only leases that live have one. */
  lastOf(key: LeaseKey): Renewal | undefined {
    return this.#opened.last.get(key);
  }

  /** Whether another lease may enter the queue. */
  get hasRoom(): boolean {
    return this.#opened.last.size < LEASES_MAX;
  }

  /** `last`: what `lastOf` says. */
  add(key: LeaseKey, ttl: number, deadline: number, last: Renewal | undefined): void {
    const index = this.#opened;
    const row = (this.#row ??= new DataView(new ArrayBuffer(ROW_ENTRIES * ENTRY_BYTES)));
    const at = index.filling.length * ENTRY_BYTES;
    for (let i = 0; i < key.length; i++) row.setUint16(at + 2 * i, key.charCodeAt(i));
    row.setFloat64(at + ID_BYTES, ttl);
    row.setFloat64(at + ID_BYTES + 8, deadline);
    index.mayDiffer = true;
    index.note(key, ttl, deadline, last);
    this.#added++;
    if (index.filling.length === ROW_ENTRIES) this.#writeRow(index);
  }

  /** The lease has ended, and another one may get its id. */
  remove(key: LeaseKey): void {
    const last = this.lastOf(key);
    if (last !== undefined) this.add(key, 0, 0, last);
  }

  *close(): Steps<void> {
    const index = this.#index;
    if (index?.mayDiffer === true) {
      // Faster than it has grown, and not all at once.
      for (let left = (ENTRIES_PER_LEASE + 1) * this.#added; left > 0 && index.isLong;) {
        left -= this.#dropFirst(index);
        if (index.first % PAUSE_ROWS === 0) yield;
      }
      this.#writeRow(index);
      this.#rows.set(ENDS, new ByteWriter(16).varint(index.first).varint(index.next).done());
      index.mayDiffer = false;
    }
    this.#index = undefined;
    this.#added = 0;
  }

  get #opened(): Index {
    return this.#index as Index;
  }

  #writeRow(index: Index): void {
    if (this.#row === undefined) return;
    this.#rows.set(rowKey(index.next), new Uint8Array(this.#row.buffer, 0, index.filling.length * ENTRY_BYTES));
    this.#row = undefined;
    index.endRow();
  }

  /** Returns how many entries the row had. */
  #dropFirst(index: Index): number {
    if (index.rows.length === 0) this.#writeRow(index);
    const { first } = index;
    const renewals = index.rows.shift() ?? [];
    this.#rows.delete(rowKey(first));
    for (const each of renewals) if (each.row === first) this.add(each.key, each.ttl, each.deadline, each);
    index.entries -= renewals.length;
    return renewals.length;
  }
}

export function keyAt(ids: DataView, at: number): LeaseKey {
  return String.fromCharCode(ids.getUint16(at), ids.getUint16(at + 2), ids.getUint16(at + 4), ids.getUint16(at + 6));
}

export function keyOf(id: bigint): LeaseKey {
  return keyAt(viewOf(packIds([id])), 0);
}

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

function* readIndex(rows: ReadableRows): Steps<Index> {
  const { first, next } = endsOf(rows);
  const index = new Index(first);
  while (index.next < next) {
    const bytes = rows.get(rowKey(index.next));
    if (bytes === undefined) throw new Error(`the queue of renewals lacks its row ${index.next}`);
    const row = viewOf(bytes);
    for (let at = 0; at < bytes.length; at += ENTRY_BYTES)
      index.note(keyAt(row, at), row.getFloat64(at + ID_BYTES), row.getFloat64(at + ID_BYTES + 8));
    index.endRow();
    if (index.rows.length % PAUSE_ROWS === 0) yield;
  }
  return index;
}

function endsOf(rows: ReadableRows): { readonly first: number; readonly next: number } {
  const row = rows.get(ENDS);
  if (row === undefined) return { first: 0, next: 0 };
  const from = new ByteReader(row, 'the queue of renewals');
  return { first: from.varint(), next: from.varint() };
}

function rowKey(number: number): Uint8Array {
  const key = new Uint8Array(9);
  key[0] = KIND.renewals;
  putNumber(key, 1, number);
  return key;
}
