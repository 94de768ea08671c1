/**
 * The disk of a replica in memory, for embedded clusters, the simulator and tests. A `MemoryDisk` outlives the replicas that are opened
 * on it, and `crash` takes back the transactions that were not flushed.
 */
import { createHash } from 'node:crypto';
import { BTree } from '../../../shared/base/btree.ts';
import { bytesEqual } from '../../../shared/base/batch.ts';
import { copyOf, textOfBytes } from '../../../shared/base/bytes.ts';
import { compareKeys } from '../../../shared/kv/bounds.ts';
import type { Row } from '../../../shared/machine/state-machine.ts';
import { isIntact, seal, unseal } from '../../../shared/replica/checksums.ts';
import type { DiskView, RowDisk, Space } from '../../../shared/replica/disk.ts';
import { Replica } from '../../../shared/replica/replica.ts';
import type { ReplicaOptions } from '../../../shared/replica/replica.ts';
import { DAMAGED } from '../../../shared/replica/rows.ts';
import type { ChosenBatch } from '../../../shared/replica/types.ts';

export function openMemoryReplica(disk: MemoryDisk, options: Omit<ReplicaOptions, 'newHash'>): Promise<Replica> {
  return Replica.open(disk.rows(), { ...options, newHash: () => createHash('sha256') });
}

/** Applies batches to their end, and brings them to disk. */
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
  /** The rows as they were before each transaction that was not flushed, the oldest first. */
  #unflushed: Tree[] = [];
  #incarnation = 0;

  /** The disk for one replica. That of the replica before it no longer takes writes. */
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
        // No damage can move a key in memory.
      },
      shrink: () => Promise.resolve(),
    };
  }

  /** Ends the replica that uses the disk, and loses what was not flushed; with `prng`, by chance only the latest part of that. */
  crash(prng?: { below(below: number): number }): void {
    this.#incarnation++;
    this.#tree = this.#unflushed[prng?.below(this.#unflushed.length + 1) ?? 0] ?? this.#tree;
    this.#unflushed = [];
  }

  /** Ends the replica that uses the disk as a kill does: what was committed stays. */
  kill(): void {
    this.#incarnation++;
  }

  /**
   * Changes rows behind the replica's back. `visit` returns the new value, which gets a right checksum; an empty one for a wrong
   * checksum; or undefined to remove the row.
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
