/**
 * The learner's store in memory, for embedded clusters, the simulator and tests: the core of production over rows that
 * live in arrays. A `MemoryDisk` outlives its stores; `crash()` takes back every transaction that was not flushed.
 */
import { createHash } from 'node:crypto';
import { textOfBytes } from '../../../shared/base/bytes.ts';
import type { Passed, Row } from '../../../shared/machine/state-machine.ts';
import type { Change, Rows, RowSnapshot } from '../../../shared/replica/rows.ts';
import { Replica } from '../../../shared/replica/replica.ts';
import type { StoreOptions } from '../../../shared/replica/replica.ts';
import type { ChosenBatch } from '../../../shared/replica/types.ts';

/** Opens a store on the rows of a disk. */
export function openMemoryStore(disk: MemoryDisk, options: Omit<StoreOptions, 'newHash'>): Promise<Replica> {
  return Replica.open(disk.rows(), { ...options, newHash: () => createHash('sha256') });
}

/** Applies batches to their end, and brings them to disk. */
export async function applyAll(store: Replica, batches: readonly ChosenBatch[]): Promise<void> {
  for (const batch of batches) {
    const run = store.apply(batch);
    while (run.next().done !== true);
  }
  await store.save();
}

interface Undo {
  readonly key: string;
  readonly before: Uint8Array | undefined;
}

export class MemoryDisk {
  /** Set to fail the next commits or flushes with this error. */
  failure: Error | undefined = undefined;
  /** Set to let all reads fail with this error. */
  unreadable: Error | undefined = undefined;
  /** Flushes wait for this before they are done; set a promise that is pending to crash before a flush. */
  flushes: Promise<void> = Promise.resolve();
  readonly #rows = new Map<string, Uint8Array>();
  /** The keys in order. */
  readonly #sorted: string[] = [];
  /** How to take back the transactions that were not flushed, the latest last. */
  #undo: Undo[][] = [];
  #incarnation = 0;

  /** The rows, for one store; those of a store before it are dead. */
  rows(): Rows {
    const incarnation = ++this.#incarnation;
    const alive = (): void => {
      if (incarnation !== this.#incarnation) throw new Error('this store has crashed');
    };
    return {
      get: (key) => {
        this.#mayRead();
        return this.#rows.get(textOfBytes(key))?.slice();
      },
      range: (from, below) => {
        this.#mayRead();
        return rangeOf(this.#sorted, this.#rows, textOfBytes(from), textOfBytes(below));
      },
      pass: (from, below, most) => passOver(this.#sorted, textOfBytes(from), textOfBytes(below), most),
      descending: (from, to) => {
        this.#mayRead();
        return this.#descending(textOfBytes(from), textOfBytes(to));
      },
      snapshot: () => this.#snapshot(),
      commit: async (changes) => {
        await Promise.resolve();
        alive();
        this.#mayFail();
        this.#undo.push(changes.map((change) => this.#write(change)));
      },
      flush: async () => {
        const committed = this.#undo.length;
        await this.flushes;
        alive();
        this.#mayFail();
        this.#undo.splice(0, committed);
      },
      close: () => Promise.resolve(),
    };
  }

  /**
   * Ends the store that uses the rows, and loses what was not flushed; with `prng`, by chance only the latest part of
   * it.
   */
  crash(prng?: { below(below: number): number }): void {
    this.#incarnation++;
    const lost = this.#undo.slice(prng?.below(this.#undo.length + 1) ?? 0);
    for (const transaction of lost.reverse())
      for (const { key, before } of transaction.reverse()) this.#set(key, before);
    this.#undo = [];
  }

  /** Ends the store that uses the rows as a kill does: what was committed stays. */
  kill(): void {
    this.#incarnation++;
  }

  /** Changes rows behind the store's back, to plant damage. */
  damage(visit: (key: Uint8Array, value: Uint8Array) => Uint8Array | undefined): void {
    for (const key of this.#sorted.slice()) {
      const value = this.#rows.get(key);
      if (value !== undefined) this.#set(key, visit(Buffer.from(key, 'latin1'), value.slice()));
    }
  }

  #mayRead(): void {
    if (this.unreadable !== undefined) throw this.unreadable;
  }

  #mayFail(): void {
    if (this.failure !== undefined) throw this.failure;
  }

  #write({ key, value }: Change): Undo {
    const name = textOfBytes(key);
    const before = this.#rows.get(name);
    this.#set(name, value?.slice());
    return { key: name, before };
  }

  #set(key: string, value: Uint8Array | undefined): void {
    const known = this.#rows.has(key);
    if (value !== undefined) {
      this.#rows.set(key, value);
      if (!known) this.#sorted.splice(lowerBound(this.#sorted, key), 0, key);
    } else if (known) {
      this.#rows.delete(key);
      this.#sorted.splice(lowerBound(this.#sorted, key), 1);
    }
  }

  *#descending(from: string, to: string): Iterable<Row> {
    const sorted = this.#sorted;
    const at = lowerBound(sorted, to);
    for (let i = sorted[at] === to ? at : at - 1; i >= 0; i--) {
      const key = sorted[i] ?? '';
      if (key < from) return;
      yield rowOf(this.#rows, key);
    }
  }

  #snapshot(): RowSnapshot {
    // Values are replaced, never changed, so those of now are enough.
    const [sorted, rows] = [this.#sorted.slice(), new Map(this.#rows)];
    return {
      get: (key) => rows.get(textOfBytes(key))?.slice(),
      range: (from, below) => rangeOf(sorted, rows, textOfBytes(from), textOfBytes(below)),
      pass: (from, below, most) => passOver(sorted, textOfBytes(from), textOfBytes(below), most),
      close: () => undefined,
    };
  }
}

function* rangeOf(
  sorted: readonly string[],
  rows: ReadonlyMap<string, Uint8Array>,
  from: string,
  below: string,
): Iterable<Row> {
  for (let i = lowerBound(sorted, from); i < sorted.length; i++) {
    const key = sorted[i] ?? '';
    if (key >= below) return;
    yield rowOf(rows, key);
  }
}

function passOver(sorted: readonly string[], from: string, below: string, most: number): Passed {
  const first = lowerBound(sorted, from);
  const end = Math.max(first, lowerBound(sorted, below));
  const count = Math.min(most, end - first);
  return { count, next: first + count < end ? Buffer.from(sorted[first + count] ?? '', 'latin1') : undefined };
}

function rowOf(rows: ReadonlyMap<string, Uint8Array>, key: string): Row {
  return { key: Buffer.from(key, 'latin1'), value: (rows.get(key) ?? new Uint8Array(0)).slice() };
}

function lowerBound(sorted: readonly string[], key: string): number {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((sorted[middle] ?? '') < key) low = middle + 1;
    else high = middle;
  }
  return low;
}
