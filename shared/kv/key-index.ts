/**
 * The keys of a store, in order, each with the state after its newest event. The index is only in memory: a start builds it from the
 * events. A deleted key stays until a sweep removes its last event, because readers of older revisions find its history through it.
 *
 * The tree maps a key to the number of an entry, and the fields of all entries lie in typed arrays. With an object for each key, a
 * full garbage collection would take seconds. A search of a large tree misses the processor's cache a dozen times, so a table of hints
 * is asked first. A hint may be wrong, and then the tree decides.
 */
import { BTree } from '../base/btree.ts';
import { hash32 } from '../paxos/hash.ts';
import { compareKeys } from './bounds.ts';
import type { KeyRange } from './bounds.ts';
import type { KeyState, Place } from './events.ts';

/** The memory that a key takes beyond its own bytes: the header of its string, its share of the tree and the hints, and its entry. */
export const INDEX_BYTES_PER_KEY = 110;

/** An entry has five cells of eight bytes. The last cell holds `sub` and `size`, with four bytes each. */
const CELLS = 5;
const [REVISION, CREATE, VERSION, LEASE] = [0, 1, 2, 3];
const [SUB, SIZE] = [8, 9];
const STOP = { break: true };

export class KeyIndex {
  /** An estimate of the memory that the index takes. */
  bytes = 0;
  /** The number of keys that exist, so without the deleted ones. */
  keyCount = 0;
  readonly #tree = new BTree<string, number>(undefined, compareKeys, 64);
  /** Three views of the same cells. */
  #floats = new Float64Array(16 * CELLS);
  #ids = new BigInt64Array(this.#floats.buffer);
  #words = new Uint32Array(this.#floats.buffer);
  /** The key of each entry, or undefined if the entry is free. */
  readonly #keys: (string | undefined)[] = [];
  /** For each hash of a key, the entry that was last found with that hash. The length is a power of two. */
  #hints = new Uint32Array(32);
  /** The first entry that is free again, or −1. Each free entry holds the number of the next in the place of its revision. */
  #free = -1;

  /** The key's newest state, also if it is deleted. */
  get(key: string): KeyState | undefined {
    const entry = this.#find(key);
    return entry === undefined ? undefined : this.stateOf(entry);
  }

  /** The entry of a key. A key that is not in the index yet is added with revision 0 and version 0, and must then be written. */
  claim(key: string): number {
    return this.#find(key) ?? this.claimNew(key);
  }

  /** The same, with one search less if the key is new, and one more if it is not. */
  claimNew(key: string): number {
    const entry = this.#free >= 0 ? this.#free : this.#keys.length;
    if (!this.#tree.setIfNotPresent(key, entry)) return this.#tree.get(key) as number;
    this.bytes += key.length + INDEX_BYTES_PER_KEY;
    this.#allocate();
    this.#keys[entry] = key;
    this.#hints[this.#hashOf(key)] = entry;
    return entry;
  }

  write(entry: number, state: KeyState): void {
    const at = entry * CELLS;
    this.keyCount += Number(state.version !== 0) - Number(!this.isDeleted(entry));
    this.#floats[at + REVISION] = state.revision;
    this.#floats[at + CREATE] = state.create;
    this.#floats[at + VERSION] = state.version;
    this.#ids[at + LEASE] = state.lease;
    this.#words[2 * at + SUB] = state.sub;
    this.#words[2 * at + SIZE] = state.size;
  }

  stateOf(entry: number): KeyState {
    const at = entry * CELLS;
    return {
      revision: this.#floats[at + REVISION] as number,
      sub: this.#words[2 * at + SUB] as number,
      create: this.#floats[at + CREATE] as number,
      version: this.#floats[at + VERSION] as number,
      lease: this.#ids[at + LEASE] as bigint,
      size: this.#words[2 * at + SIZE] as number,
    };
  }

  leaseOf(entry: number): bigint {
    return this.#ids[entry * CELLS + LEASE] as bigint;
  }

  isDeleted(entry: number): boolean {
    return this.#floats[entry * CELLS + VERSION] === 0;
  }

  /** Whether the entry's event comes before this place. If not, a reader of that place must look at the key's history. */
  isBefore(entry: number, { revision, sub }: Place): boolean {
    const own = this.#floats[entry * CELLS + REVISION] as number;
    return own < revision || (own === revision && (this.#words[2 * entry * CELLS + SUB] as number) < sub);
  }

  delete(key: string): void {
    const entry = this.#tree.get(key);
    if (entry === undefined) return;
    this.#tree.delete(key);
    if (!this.isDeleted(entry)) this.keyCount--;
    this.#keys[entry] = undefined;
    this.bytes -= key.length + INDEX_BYTES_PER_KEY;
    this.#floats[entry * CELLS + REVISION] = this.#free;
    this.#free = entry;
  }

  /**
   * Visits up to `most` keys of a range in order, deleted ones included. Returns the key at which to go on, or undefined at the end.
   * `visit` may write entries, but must not add or delete keys.
   */
  scan({ from, below }: KeyRange, most: number, visit: (key: string, entry: number) => void): string | undefined {
    let next: string | undefined;
    this.#tree.forRange(from, below, false, (key, entry, count) => {
      if (count < most) return visit(key, entry);
      next = key;
      return STOP;
    });
    return next;
  }

  #find(key: string): number | undefined {
    const hash = this.#hashOf(key);
    const hint = this.#hints[hash] as number;
    if (this.#keys[hint] === key) return hint;
    const entry = this.#tree.get(key);
    if (entry !== undefined) this.#hints[hash] = entry;
    return entry;
  }

  /** The hash needs no secret seed, because keys that are chosen to collide cost only a search of the tree. */
  #hashOf(key: string): number {
    return hash32(key) & (this.#hints.length - 1);
  }

  #allocate(): void {
    if (this.#free >= 0) {
      const entry = this.#free;
      this.#free = this.#floats[entry * CELLS + REVISION] as number;
      this.#floats.fill(0, entry * CELLS, (entry + 1) * CELLS);
    } else if (this.#keys.length * CELLS === this.#floats.length) {
      const cells = this.#floats.buffer.transfer(2 * this.#floats.byteLength);
      [this.#floats, this.#ids, this.#words] = [
        new Float64Array(cells),
        new BigInt64Array(cells),
        new Uint32Array(cells),
      ];
      // A longer hash has one more bit, so both halves begin with the hints so far.
      const half = this.#hints.length;
      this.#hints = new Uint32Array(this.#hints.buffer.transfer(2 * this.#hints.byteLength)).copyWithin(half, 0);
    }
  }
}
