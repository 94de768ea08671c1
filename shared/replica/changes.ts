/** Changes of rows that are not written yet, and how they change what a reader sees. */
import { bytesEqual, compareBytes } from '../base/batch.ts';
import { after, fnv1a } from '../base/bytes.ts';
import { partitionPoint } from '../base/search.ts';
import type { Row } from '../machine/state-machine.ts';
import type { Amount, Change } from './rows.ts';

/** What a change needs in memory beyond its key and value, roughly. */
const CHANGE_BYTES = 200;

export interface HashedChange extends Change {
  /** `fnv1a` of the key. */
  readonly hash: number;
}

interface Entry extends HashedChange {
  value: Uint8Array | undefined;
  /** The next one in its bucket. */
  next: Entry | undefined;
  /** A run has a copy of it. */
  isSorted: boolean;
}

/** This many small rows take about 20 ms to read. */
const EFFORT_AT_ONCE = 10_000;

/** Counts what is read, in small rows. Ranges add the unsaved deletions that they pass over, which their readers do not see. */
export class Effort {
  count = 0;

  /** A key costs more than a value of its size: it is hashed and compared byte by byte. */
  add(key: Uint8Array, value: Uint8Array): void {
    this.count += 1 + (key.length >> 7) + (value.length >> 12);
  }

  /** Whether enough was read to pause. If so, the count starts again. */
  isMuch(): boolean {
    if (this.count < EFFORT_AT_ONCE) return false;
    this.count = 0;
    return true;
  }
}

/** How much longer than the next one a run is at least. */
const LONGER = 4;

const NO_RUNS: readonly Change[][] = [];

/** One change for each key, the latest. It is a hash table of its own, because a `Map` would need a text for each key. */
export class Changes {
  /** In the order in which their keys came. */
  readonly #entries: Entry[] = [];
  /** Their number is a power of two. */
  #buckets = new Array<Entry | undefined>(8);
  /**
   * Runs of changes in the order of their keys, each much longer than the next: so a change moves only a few times,
   * however often somebody puts one and asks for the order again. A range may hold their items, so these never change.
   */
  #runs: Change[][] = [];
  /** So many entries are in runs. Of the others, this is the greatest key. */
  #sorted = 0;
  #greatest: Uint8Array | undefined;
  #keyBytes = 0;
  bytes = 0;

  get amount(): Amount {
    const [rows, keyBytes] = [this.size, this.#keyBytes];
    return { rows, keyBytes, valueBytes: this.bytes - keyBytes - rows * CHANGE_BYTES };
  }

  get size(): number {
    return this.#entries.length;
  }

  /** In no particular order. The list shows later changes, too. */
  get all(): readonly HashedChange[] {
    return this.#entries;
  }

  /** The changes as they are now, whatever is put later. */
  copy(): Pick<Changes, 'over' | 'within'> {
    const copy = new Changes();
    copy.#runs = this.#inOrder().map((run) => [...run]);
    return copy;
  }

  get(key: Uint8Array, hash = fnv1a(key)): Change | undefined {
    return this.#find(key, hash);
  }

  put(key: Uint8Array, value: Uint8Array | undefined, hash = fnv1a(key)): void {
    const known = this.#find(key, hash);
    this.bytes += (value?.length ?? 0) - (known?.value?.length ?? 0);
    if (known === undefined) return this.#add({ key, value, hash, next: undefined, isSorted: false });
    known.value = value;
    if (known.isSorted) this.#replace({ key: known.key, value });
  }

  /** These rows with the changes of from ≤ key < below as they are now, ascending. Without `below`, to the last one. */
  over(rows: Iterable<Row>, from: Uint8Array, below?: Uint8Array, effort?: Effort): Iterable<Row> {
    let all = rows;
    for (const run of this.#between(from, below)) all = merged(run, all, 1, effort);
    return all;
  }

  /** The changes with from ≤ key < below, ascending. */
  within(from: Uint8Array, below?: Uint8Array): readonly Change[] {
    const runs = this.#between(from, below);
    return runs.length > 1 ? runs.flat().sort(byKey) : (runs[0] ?? []);
  }

  /** Those with from ≤ key ≤ to, descending. */
  descending(from: Uint8Array, to: Uint8Array): readonly Change[] {
    return [...this.within(from, after(to))].reverse();
  }

  #find(key: Uint8Array, hash: number): Entry | undefined {
    let entry = this.#buckets[this.#bucketOf(hash)];
    while (entry !== undefined && (entry.hash !== hash || !bytesEqual(entry.key, key))) entry = entry.next;
    return entry;
  }

  /** The low bits of the hash depend on only the low bits of the bytes. */
  #bucketOf(hash: number): number {
    return (hash ^ (hash >>> 15)) & (this.#buckets.length - 1);
  }

  #add(entry: Entry): void {
    const { key } = entry;
    if (this.#greatest === undefined || compareBytes(this.#greatest, key) < 0) this.#greatest = key;
    this.bytes += key.length + CHANGE_BYTES;
    this.#keyBytes += key.length;
    if (this.#entries.push(entry) <= this.#buckets.length) return this.#link(entry);
    this.#buckets = new Array<Entry | undefined>(4 * this.#buckets.length);
    for (const each of this.#entries) this.#link(each);
  }

  #link(entry: Entry): void {
    const bucket = this.#bucketOf(entry.hash);
    entry.next = this.#buckets[bucket];
    this.#buckets[bucket] = entry;
  }

  /** What each run has of this range, if anything. */
  #between(from: Uint8Array, below: Uint8Array | undefined): readonly Change[][] {
    // After each command, a store looks for leases that are due. Their rows come after those of its keys, which need no
    // order for that.
    const runs = this.#greatest === undefined || compareBytes(this.#greatest, from) < 0 ? this.#runs : this.#inOrder();
    if (runs.length === 0) return NO_RUNS;
    return runs
      .map((run) => run.slice(lowerBound(run, from), below === undefined ? run.length : lowerBound(run, below)))
      .filter((run) => run.length > 0);
  }

  #replace(change: Change): void {
    for (const run of this.#runs) {
      const at = lowerBound(run, change.key);
      if (run[at]?.key !== change.key) continue;
      run[at] = change;
      return;
    }
  }

  #inOrder(): readonly Change[][] {
    if (this.#sorted === this.size) return this.#runs;
    let latest: Change[] = [];
    for (const entry of this.#entries.slice(this.#sorted)) {
      entry.isSorted = true;
      latest.push({ key: entry.key, value: entry.value });
    }
    this.#sorted = this.size;
    this.#greatest = undefined;
    while ((this.#runs.at(-1)?.length ?? Infinity) < LONGER * latest.length)
      latest = (this.#runs.pop() as Change[]).concat(latest);
    this.#runs.push(latest.sort(byKey));
    return this.#runs;
  }
}

function byKey(a: Change, b: Change): number {
  return compareBytes(a.key, b.key);
}

/** The position of the first change that is not below this key. */
function lowerBound(run: readonly Change[], bound: Uint8Array): number {
  return partitionPoint(run, ({ key }) => compareBytes(key, bound) < 0);
}

/** The rows with the changes applied to them. Both are sorted: ascending for a `direction` of 1, descending for −1. */
export function merge(changes: readonly Change[], rows: Iterable<Row>, direction: 1 | -1): Iterable<Row> {
  return changes.length === 0 ? rows : merged(changes, rows, direction);
}

function* merged(changes: readonly Change[], rows: Iterable<Row>, direction: 1 | -1, effort?: Effort): Iterable<Row> {
  let at = 0;
  for (const row of rows) {
    let change = changes[at];
    let order = -1;
    while (change !== undefined && (order = direction * compareBytes(change.key, row.key)) < 0) {
      if (change.value !== undefined) yield { key: change.key, value: change.value };
      else if (effort !== undefined) effort.count++;
      change = changes[++at];
    }
    if (change === undefined || order > 0) yield row;
  }
  for (const { key, value } of changes.slice(at))
    if (value !== undefined) yield { key, value };
    else if (effort !== undefined) effort.count++;
}
