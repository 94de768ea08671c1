/**
 * The sorted index of a store's keys, each with its newest state. It exists only in memory, and is rebuilt from the
 * events at startup. A deleted key stays until a sweep removes its last event, because readers of older revisions find
 * its history through the index.
 *
 * A B-tree maps each key to an entry number, and the fields of all entries are stored in typed arrays. With one object
 * per key, a full garbage collection would take seconds. Searching a large tree causes a dozen CPU cache misses, so a
 * hash table of hints is tried first. If the hint is wrong, the tree is searched.
 */
import { BTree } from '#shared/base/btree.ts';
import { hash32 } from '#shared/paxos/hash.ts';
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
  /** The number of keys, not counting deleted ones. */
  keyCount = 0;
  readonly #tree = new BTree<string, number>(undefined, compareKeys, 64);
  /** Three typed views of the same buffer of entries. */
  #floats = new Float64Array(16 * CELLS);
  #ids = new BigInt64Array(this.#floats.buffer);
  #words = new Uint32Array(this.#floats.buffer);
  /** The key of each entry, or undefined if the entry is free. */
  readonly #keys: (string | undefined)[] = [];
  /** For each hash of a key, the entry that was last found with that hash. The length is a power of two. */
  #hints = new Uint32Array(32);
  /**
   * The head of the list of free entries, or −1. Each free entry stores the number of the next one in its revision
   * cell.
   */
  #free = -1;

  /** Returns the key's newest state, even if that is a deletion. */
  get(key: string): KeyState | undefined {
    const entry = this.#find(key);
    return entry === undefined ? undefined : this.stateOf(entry);
  }

  /**
   * Returns the entry number of a key. A missing key is added with revision 0 and version 0, and the caller must then
   * `write` its state.
   */
  claim(key: string): number {
    return this.#find(key) ?? this.claimNew(key);
  }

  /** Like `claim`, but faster for a key that is probably new, and slower for one that exists. */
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

  /**
   * Whether the entry's newest event is before the given place. If not, a reader at that place must follow the key's
   * history back.
   */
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

  /** The hash needs no secret seed: keys crafted to collide only cause a search of the tree. */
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
      // Doubling the table adds one bit to the hash. Copy the hints into both halves, so that they stay valid.
      const half = this.#hints.length;
      this.#hints = new Uint32Array(this.#hints.buffer.transfer(2 * this.#hints.byteLength)).copyWithin(half, 0);
    }
  }
}
