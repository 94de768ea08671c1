/**
 * The queue of lease renewals. Reading and rewriting a row for each renewal would dominate its cost. So a lease's own
 * rows stay unchanged, and its new deadline is appended to a queue of rows with up to 128 renewals each:
 *
 *   renewals         → the numbers of the first row of the queue, and of the next
 *   renewals number  → for each renewal: id, seconds to live, deadline. A lease that ends gets an entry with 0 seconds.
 *
 * An in-memory index holds the latest entry of each lease. It is derived from the rows, and is rebuilt whenever it may
 * differ from them, so all learners get the same results (R11). As the queue grows, its first rows are deleted, and
 * their entries are appended again if they are still current.
 */
import { putNumber } from '#shared/base/bytes.ts';
import { Fifo } from '#shared/base/fifo.ts';
import { ByteReader, ByteWriter } from '#shared/machine/bytes.ts';
import type { ReadableRows, WritableRows } from '#shared/machine/state-machine.ts';
import { packIds } from '../leases.ts';
import type { Steps } from '../steps.ts';
import { KIND } from './rows.ts';
import type { Lease } from './rows.ts';

/** Commands from this version on use the queue. */
export const RENEWALS_VERSION = 9;
/** The size of a lease id in a command and in a queue entry. Ids are big-endian. */
export const ID_BYTES = 8;
/** This and the following constants determine which rows are written, so they must not change. */
const ENTRY_BYTES = ID_BYTES + 16;
const ROW_ENTRIES = 128;
/** The queue is shortened while it has more than this many entries per lease. */
const ENTRIES_PER_LEASE = 3;
/**
 * R14: maximum number of leases in the queue, whose index takes about 200 bytes for each. Further leases are renewed in
 * their own rows.
 */
const LEASES_MAX = 200_000;
/** The number of rows between two yields. */
const PAUSE_ROWS = 16;

const ENDS = Uint8Array.of(KIND.renewals);

/**
 * A lease id encoded as a four-character string, for use as a `Map` key. V8 hashes strings with a random seed, so
 * clients cannot choose ids that collide.
 */
type LeaseKey = string;

interface Renewal {
  readonly key: LeaseKey;
  readonly ttl: number;
  deadline: number;
  /** The number of the row with this lease's latest entry, or −1 once the lease has ended. */
  row: number;
}

class Index {
  readonly last = new Map<LeaseKey, Renewal>();
  /** The entries of each written row, and (below) those of the row that is being filled. */
  readonly rows = new Fifo<readonly Renewal[]>();
  filling: Renewal[] = [];
  entries = 0;
  /** The number of the next row. */
  next: number;
  /**
   * True while a command has changed the index but not yet the rows. If that command is abandoned, the next one
   * rebuilds the index.
   */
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

  /** Adds an entry to the row that is being filled. `last` is the lease's previous entry. */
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

/** Returns a lease's effective deadline: the later of those in its row and in the queue. */
type DeadlineOf = (id: bigint, lease: Lease) => number;

export function* deadlines(rows: ReadableRows): Steps<DeadlineOf> {
  const index = yield* readIndex(rows);
  return (id, { deadline }) => Math.max(deadline, index.last.get(keyOf(id))?.deadline ?? 0);
}

/** Keeps the index of the queue from one command to the next. */
export interface Cache {
  index?: Index;
}

/** One command's access to the renewal queue. Call `open` before anything else, and `close` at the end. */
export class Renewals {
  readonly #rows: WritableRows;
  readonly #cache: Cache;
  #index: Index | undefined;
  /** The bytes of the next row. */
  #row: DataView | undefined;
  #added = 0;

  /**
   * Accesses to `rows` must not count against the work budget, because a learner that has to rebuild the index reads
   * more than the others.
   */
  constructor(rows: WritableRows, cache: Cache) {
    this.#rows = rows;
    this.#cache = cache;
  }

  *open(): Steps<void> {
    if (this.#index !== undefined) return;
    const cached = this.#cache.index;
    const isCurrent = cached?.mayDiffer === false && cached.next === endsOf(this.#rows).next;
    this.#cache.index = this.#index = isCurrent ? cached : yield* readIndex(this.#rows);
  }

  get isOpen(): boolean {
    return this.#index !== undefined;
  }

  /** Returns the lease's latest entry. Undefined if the lease has ended or is not in the queue. */
  lastOf(key: LeaseKey): Renewal | undefined {
    return this.#opened.last.get(key);
  }

  /** Whether another lease may enter the queue. */
  get hasRoom(): boolean {
    return this.#opened.last.size < LEASES_MAX;
  }

  /** Appends an entry to the queue. `last` must be the result of `lastOf(key)`. */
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

  /** Records that a lease has ended, so that a new lease with the same id does not inherit its deadline. */
  remove(key: LeaseKey): void {
    const last = this.lastOf(key);
    if (last !== undefined) this.add(key, 0, 0, last);
  }

  *close(): Steps<void> {
    const index = this.#index;
    if (index?.mayDiffer === true) {
      // Shorten the queue faster than this command has grown it, but only by a bounded amount.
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

  /**
   * Deletes the queue's first row, appends its entries again if they are still current, and returns how many entries it
   * had.
   */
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
