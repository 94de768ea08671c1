/**
 * The leases of a store, with their deadlines on the lease clock (`lease-clock.ts`) and their attached keys.
 *
 * Renewals arrive in thousands, and writing a row for each would dominate their cost. So leases are stored in the slots
 * of fixed-size pages, and a command saves each changed page as one row. A new lease takes the lowest free slot, which
 * is the same at all learners. Which keys are attached is derived from the events, and is not saved separately.
 */
import { BTree } from '#shared/base/btree.ts';
import { copyOf, putUint32, uint32At } from '#shared/base/bytes.ts';
import { compareKeys } from './bounds.ts';
import { Refusal } from './errors.ts';
import { KIND, REST_AT, rowKey } from './rows.ts';
import type { StoreRows } from './rows.ts';

export interface Lease {
  readonly id: bigint;
  /** The granted TTL in seconds. */
  readonly ttl: number;
  /** When the lease expires, in milliseconds on the lease clock. */
  readonly deadline: number;
}

/**
 * A lease id encoded as a string, for use as a `Map` key. V8 hashes strings with a random seed, whereas clients could
 * choose BigInt ids that collide.
 */
type LeaseKey = string;

/** The maximum TTL in seconds, as in etcd. */
export const TTL_MAX = 9_000_000_000n;
export const LEASES_MAX = 1_000_000;
export const ID_BYTES = 8;

/** A slot holds the id, then the TTL and the deadline as floats. A free slot has the TTL 0. */
const [TTL_AT, DEADLINE_AT, SLOT_BYTES] = [ID_BYTES, ID_BYTES + 8, ID_BYTES + 16];
const PAGE_SLOTS = 64;
/** Estimates of the memory for a lease, for the tree of its keys, and for each key in that tree. */
export const LEASE_MEMORY = { lease: 110, tree: 350, key: 20 };

const oneId = new DataView(new ArrayBuffer(ID_BYTES));

export class Leases {
  readonly #rows: StoreRows;
  readonly #generation: number;
  readonly #slots = new Map<LeaseKey, number>();
  readonly #pages: DataView[] = [];
  /** The earliest deadline in each page; Infinity for an empty page. It is out of date for the pages in `#changed`. */
  readonly #earliest: number[] = [];
  readonly #changed = new Set<number>();
  /** No slot below this one is free. */
  #firstFree = 0;
  #nextDeadline = Infinity;
  readonly #keys = new Map<LeaseKey, BTree<string, undefined>>();
  #attached = 0;

  constructor(rows: StoreRows, generation: number) {
    this.#rows = rows;
    this.#generation = generation;
  }

  get memoryBytes(): number {
    const { lease, tree, key } = LEASE_MEMORY;
    return this.#slots.size * lease + this.#keys.size * tree + this.#attached * key;
  }

  /** The earliest deadline as of the last `save`; Infinity without leases. */
  get nextDeadline(): number {
    return this.#nextDeadline;
  }

  get(id: bigint): Lease | undefined {
    const slot = this.#slots.get(keyOf(id));
    return slot === undefined ? undefined : leaseIn(this.#pageOf(slot), offsetOf(slot));
  }

  has(id: bigint): boolean {
    return this.#slots.has(keyOf(id));
  }

  /** Returns a snapshot of all leases, so the caller may yield to other work while iterating. */
  all(): Iterable<Lease> {
    return leasesIn(this.#pages.map(({ buffer }) => new DataView(buffer.slice(0))));
  }

  /** Returns the ids of the leases that have expired at the time `clock`, earliest first. Call `save` before this. */
  endedBy(clock: number): bigint[] {
    const pages = this.#pages.filter((_, page) => (this.#earliest[page] as number) <= clock);
    const ended = [...leasesIn(pages)].filter(({ deadline }) => deadline <= clock);
    return ended.sort((a, b) => a.deadline - b.deadline).map(({ id }) => id);
  }

  /** Throws a Refusal if a lease with this id and TTL cannot be granted. */
  requireGrantable(id: bigint, ttl: bigint): void {
    if (ttl > TTL_MAX) throw new Refusal('too large lease TTL');
    if (this.has(id)) throw new Refusal('lease already exists');
    if (this.#slots.size >= LEASES_MAX) throw new Refusal('too many leases');
  }

  add({ id, ttl, deadline }: Lease): void {
    while (this.#pageOf(this.#firstFree).getFloat64(offsetOf(this.#firstFree) + TTL_AT) > 0) this.#firstFree++;
    const slot = this.#firstFree;
    const [page, at] = [this.#change(slot), offsetOf(slot)];
    page.setBigInt64(at, id);
    page.setFloat64(at + TTL_AT, ttl);
    page.setFloat64(at + DEADLINE_AT, deadline);
    this.#slots.set(keyOf(id), slot);
  }

  /** Renews the leases with these packed ids. Returns the TTL of each, or 0 if it does not exist. */
  renew(packedIds: Uint8Array, deadlineIn: (ttl: number) => number): number[] {
    const ids = new DataView(packedIds.buffer, packedIds.byteOffset, packedIds.length);
    const ttls: number[] = [];
    for (let idAt = 0; idAt + ID_BYTES <= packedIds.length; idAt += ID_BYTES) {
      const slot = this.#slots.get(keyAt(ids, idAt));
      if (slot === undefined) {
        ttls.push(0);
        continue;
      }
      const [page, at] = [this.#change(slot), offsetOf(slot)];
      const ttl = page.getFloat64(at + TTL_AT);
      page.setFloat64(at + DEADLINE_AT, Math.max(page.getFloat64(at + DEADLINE_AT), deadlineIn(ttl)));
      ttls.push(ttl);
    }
    return ttls;
  }

  /** Removes a lease. The caller must have deleted its keys. */
  remove(id: bigint): void {
    const slot = this.#slots.get(keyOf(id));
    if (slot === undefined) return;
    new Uint8Array(this.#change(slot).buffer).fill(0, offsetOf(slot), offsetOf(slot) + SLOT_BYTES);
    this.#slots.delete(keyOf(id));
    this.#firstFree = Math.min(this.#firstFree, slot);
  }

  /** Detaches a key from the lease `from` and attaches it to the lease `to`. An id of 0 means no lease. */
  move(key: string, from: bigint, to: bigint): void {
    if (from === to) return;
    if (from !== 0n) {
      const keys = this.#keys.get(keyOf(from));
      if (keys?.delete(key) === true) this.#attached--;
      if (keys?.size === 0) this.#keys.delete(keyOf(from));
    }
    if (to === 0n) return;
    this.#keys.getOrInsertComputed(keyOf(to), () => new BTree(undefined, compareKeys)).set(key, undefined);
    this.#attached++;
  }

  countKeys(id: bigint): number {
    return this.#keys.get(keyOf(id))?.size ?? 0;
  }

  /** Returns a sorted copy of a lease's keys, so the caller may detach keys while iterating. */
  keysOf(id: bigint): readonly string[] {
    return this.#keys.get(keyOf(id))?.keysArray() ?? [];
  }

  /** The first key of a lease that is not below `from`. */
  firstKeyFrom(id: bigint, from: string): string | undefined {
    return this.#keys.get(keyOf(id))?.getPairOrNextHigher(from)?.[0];
  }

  /** Whether some key is attached to a lease that does not exist, as may happen in the middle of an install. */
  get hasOrphanedKeys(): boolean {
    return this.#keys.keys().some((key) => !this.#slots.has(key));
  }

  /** Writes the rows of the pages that have changed. */
  save(): void {
    if (this.#changed.size === 0) return;
    for (const number of this.#changed) {
      const page = this.#pages[number] as DataView;
      const key = rowKey(this.#generation, KIND.leases, new Uint8Array(4));
      putUint32(key, REST_AT, number);
      if ((this.#earliest[number] = earliestIn(page)) === Infinity) this.#rows.delete(key);
      else this.#rows.set(key, new Uint8Array(page.buffer));
    }
    this.#changed.clear();
    this.#nextDeadline = this.#earliest.reduce((least, each) => Math.min(least, each), Infinity);
  }

  loadRow(key: Uint8Array, value: Uint8Array): void {
    const number = uint32At(key, REST_AT);
    const page = new DataView(copyOf(value).buffer);
    this.#pageOf(number * PAGE_SLOTS);
    this.#pages[number] = page;
    for (let slot = number * PAGE_SLOTS; slot < (number + 1) * PAGE_SLOTS; slot++)
      if (page.getFloat64(offsetOf(slot) + TTL_AT) > 0) this.#slots.set(keyAt(page, offsetOf(slot)), slot);
    this.#nextDeadline = Math.min(this.#nextDeadline, (this.#earliest[number] = earliestIn(page)));
  }

  #change(slot: number): DataView {
    this.#changed.add(Math.floor(slot / PAGE_SLOTS));
    return this.#pageOf(slot);
  }

  /** Returns the page that contains `slot`, adding empty pages if necessary. */
  #pageOf(slot: number): DataView {
    while (this.#pages.length * PAGE_SLOTS <= slot) {
      this.#pages.push(new DataView(new ArrayBuffer(PAGE_SLOTS * SLOT_BYTES)));
      this.#earliest.push(Infinity);
    }
    return this.#pages[Math.floor(slot / PAGE_SLOTS)] as DataView;
  }
}

/** Packs lease ids into the bytes of a `renew` request, 8 big-endian bytes each. */
export function packIds(ids: readonly bigint[]): Uint8Array {
  const packed = Buffer.allocUnsafe(ids.length * ID_BYTES);
  for (const [at, id] of ids.entries()) packed.writeBigInt64BE(id, at * ID_BYTES);
  return packed;
}

export function unpackIds(packed: Uint8Array): bigint[] {
  const view = new DataView(packed.buffer, packed.byteOffset, packed.length);
  return Array.from({ length: Math.floor(packed.length / ID_BYTES) }, (_, at) => view.getBigInt64(at * ID_BYTES));
}

function offsetOf(slot: number): number {
  return (slot % PAGE_SLOTS) * SLOT_BYTES;
}

function leaseIn(page: DataView, at: number): Lease {
  return { id: page.getBigInt64(at), ttl: page.getFloat64(at + TTL_AT), deadline: page.getFloat64(at + DEADLINE_AT) };
}

function* leasesIn(pages: readonly DataView[]): Iterable<Lease> {
  for (const page of pages)
    for (let at = 0; at < page.byteLength; at += SLOT_BYTES)
      if (page.getFloat64(at + TTL_AT) > 0) yield leaseIn(page, at);
}

function earliestIn(page: DataView): number {
  let earliest = Infinity;
  for (let at = 0; at < page.byteLength; at += SLOT_BYTES)
    if (page.getFloat64(at + TTL_AT) > 0) earliest = Math.min(earliest, page.getFloat64(at + DEADLINE_AT));
  return earliest;
}

function keyOf(id: bigint): LeaseKey {
  oneId.setBigInt64(0, id);
  return keyAt(oneId, 0);
}

function keyAt(ids: DataView, at: number): LeaseKey {
  return String.fromCharCode(ids.getUint16(at), ids.getUint16(at + 2), ids.getUint16(at + 4), ids.getUint16(at + 6));
}
