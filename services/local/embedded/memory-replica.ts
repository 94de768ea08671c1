/**
 * An in-memory disk for a learner's replica, used by embedded clusters, the simulator and tests. A `MemoryDisk`
 * outlives the replicas that are opened on it, and `crash` rolls back the transactions that were not flushed.
 */
import { createHash } from 'node:crypto';
import { BTree } from '#shared/base/btree.ts';
import { bytesEqual } from '#shared/base/batch.ts';
import { copyOf, textOfBytes } from '#shared/base/bytes.ts';
import { compareKeys } from '#shared/kv/bounds.ts';
import type { Row } from '#shared/machine/state-machine.ts';
import { isIntact, seal, unseal } from '#shared/replica/checksums.ts';
import type { DiskView, RowDisk, Space } from '#shared/replica/disk.ts';
import { Replica } from '#shared/replica/replica.ts';
import type { ReplicaOptions } from '#shared/replica/replica.ts';
import { DAMAGED } from '#shared/replica/rows.ts';
import type { ChosenBatch } from '#shared/replica/types.ts';

export function openMemoryReplica(disk: MemoryDisk, options: Omit<ReplicaOptions, 'newHash'>): Promise<Replica> {
  return Replica.open(disk.rows(), { ...options, newHash: () => createHash('sha256') });
}

/** Applies the batches completely, and then saves the replica. */
export async function applyAll(replica: Replica, batches: readonly ChosenBatch[]): Promise<void> {
  for (const batch of batches) for (const _pause of replica.apply(batch));
  await replica.save();
}

type Tree = BTree<string, Row>;

export class MemoryDisk {
  /** While it is set, commits and flushes fail with this error. */
  failure: Error | undefined = undefined;
  /** While it is set, all reads fail with this error. */
  unreadable: Error | undefined = undefined;
  /** Flushes wait for this promise, so that a test can crash before one is done. */
  flushes: Promise<void> = Promise.resolve();
  space: Space = { left: Infinity, reserve: 0 };
  #tree: Tree = new BTree(undefined, compareKeys);
  /** A snapshot of the rows from before each unflushed transaction, oldest first. */
  #unflushed: Tree[] = [];
  #incarnation = 0;

  /** Returns a handle to the disk for a new replica. Writes through any earlier handle fail from then on. */
  rows(): RowDisk {
    const incarnation = ++this.#incarnation;
    const requireWritable = (): void => {
      if (incarnation !== this.#incarnation) throw new Error('this replica has crashed');
      if (this.failure !== undefined) throw this.failure;
    };
    const readable = (): Tree => {
      if (this.unreadable !== undefined) throw this.unreadable;
      return this.#tree;
    };
    const space = (): Space => this.space;
    return {
      ...viewOf(readable),
      lastKey: (from, to) => {
        const [text, row] = readable().getPairOrNextLower(textOfBytes(to)) ?? [];
        return text !== undefined && text >= textOfBytes(from) ? row?.key : undefined;
      },
      snapshot: () => {
        const tree = this.#tree.clone();
        return { ...viewOf(() => tree), isTooCostly: () => false, close: () => undefined };
      },
      commit: async (changes) => {
        await Promise.resolve();
        requireWritable();
        this.#unflushed.push(this.#tree.clone());
        for (const { key, value } of changes) write(this.#tree, copyOf(key), value && copyOf(value));
      },
      flush: async () => {
        const committed = this.#unflushed.length;
        await this.flushes;
        requireWritable();
        this.#unflushed.splice(0, committed);
      },
      close: () => Promise.resolve(),
      get space() {
        return space();
      },
      fileUse: { used: 0, free: 0 },
      *checkKeys() {
        // Nothing to check: keys in memory cannot get out of order through corruption.
      },
      shrink: () => Promise.resolve(),
    };
  }

  /**
   * Simulates a power loss: invalidates the current handle and rolls back all unflushed transactions. With `prng`, a
   * random number of the oldest ones survive.
   */
  crash(prng?: { below(below: number): number }): void {
    this.#incarnation++;
    this.#tree = this.#unflushed[prng?.below(this.#unflushed.length + 1) ?? 0] ?? this.#tree;
    this.#unflushed = [];
  }

  /** Simulates killing the process: invalidates the current handle, but keeps all committed transactions. */
  kill(): void {
    this.#incarnation++;
  }

  /**
   * Corrupts rows without the replica's knowledge. `visit` is called for each row, and returns its new value, which
   * gets a valid checksum; an empty value, to make the row fail its checksum; or undefined, to delete the row.
   */
  damage(visit: (key: Uint8Array, value: Uint8Array) => Uint8Array | undefined): void {
    for (const { key, value: sealed } of this.#tree.valuesArray()) {
      const before = isIntact(key, sealed) ? unseal(sealed) : DAMAGED;
      const value = visit(Buffer.from(key), copyOf(before));
      if (value !== undefined && bytesEqual(value, before)) continue;
      const damaged = value?.length === 0 ? DAMAGED : value && seal(key, value);
      for (const tree of [
        this.#tree,
        ...this.#unflushed.filter((each) => each.get(textOfBytes(key))?.value === sealed),
      ])
        write(tree, key, damaged);
    }
  }
}

function write(tree: Tree, key: Uint8Array, value: Uint8Array | undefined): void {
  if (value === undefined) tree.delete(textOfBytes(key));
  else tree.set(textOfBytes(key), { key, value });
}

function viewOf(tree: () => Tree): DiskView {
  return {
    get: (key) => tree().get(textOfBytes(key))?.value,
    *range(from, below) {
      const end = textOfBytes(below);
      for (const [text, row] of tree().entries(textOfBytes(from))) {
        if (text >= end) return;
        yield row;
      }
    },
  };
}
