/**
 * The rows of a replica: the disk, overlaid with the changes that are not committed yet. A change is readable at once,
 * and reaches the disk with a later transaction. Responses need not wait for that, because chosen values are already
 * durable at the acceptors.
 */
import { compareBytes } from '#shared/base/batch.ts';
import { after } from '#shared/base/bytes.ts';
import type { Row } from '#shared/machine/state-machine.ts';
import { Changes } from './changes.ts';
import { CHECKSUM_BYTES, checksumIn, checksumOf, seal, unseal } from './checksums.ts';
import type { Change, DiskSnapshot, DiskView, RowDisk } from './disk.ts';
import type { KeySpan } from './keys.ts';

/** The value that reads return for a row whose checksum is wrong. No real row is empty. */
export const DAMAGED = new Uint8Array(0);

export interface CheckedRow extends Row {
  readonly checksum: number;
}

/** A scan yields after about this many bytes. Each row counts as `ROW_BYTES` more than its size. */
const PAGE_BYTES = 1024 * 1024;
const ROW_BYTES = 1024;

export class RowView {
  /** A running total of the bytes written, or read from the disk. Long jobs use it to decide when to yield. */
  workBytes = 0;
  protected readonly disk: DiskView;
  /** The uncommitted changes that overlay the disk, oldest first. */
  protected layers: readonly Changes[];

  constructor(disk: DiskView, layers: readonly Changes[]) {
    this.disk = disk;
    this.layers = layers;
  }

  /** Returns a row's value, or `DAMAGED`. The caller must not modify it. */
  get(key: Uint8Array): Uint8Array | undefined {
    return this.find(key)?.value;
  }

  /** Returns a row with its checksum. With `isLent`, the value is not copied and is valid only until the next read. */
  find(key: Uint8Array, isLent = false): CheckedRow | undefined {
    for (let at = this.layers.length - 1; at >= 0; at--) {
      const change = (this.layers[at] as Changes).get(key);
      if (change !== undefined)
        return change.value && { key, value: unseal(change.value), checksum: checksumIn(key, change.value) };
    }
    const sealed = this.disk.get(key);
    this.workBytes += ROW_BYTES + (sealed?.length ?? 0);
    return sealed && check({ key, value: sealed }, isLent);
  }

  /**
   * Iterates over the rows with from ≤ key < below. Do not write during the iteration. With `areLent`, each value is
   * valid only until the next read.
   */
  *range(from: Uint8Array, below: Uint8Array, areLent = false): Iterable<CheckedRow> {
    for (const row of this.#sealed(from, below)) yield check(row, areLent);
  }

  /** Iterates over the keys of a range and the sizes of their values, without verifying checksums. */
  *sizes(from: Uint8Array, below: Uint8Array): Iterable<readonly [key: Uint8Array, bytes: number]> {
    for (const { key, value } of this.#sealed(from, below)) yield [key, Math.max(0, value.length - CHECKSUM_BYTES)];
  }

  /**
   * Calls `visit` for each row of a range, with a value that is valid only during the call. Yields now and then, with
   * no cursor open.
   */
  *scan(first: Uint8Array, below: Uint8Array, visit: (row: CheckedRow) => void): Generator<void, void> {
    for (let from = this.#scanPage(first, below, visit); from !== undefined; from = this.#scanPage(from, below, visit))
      yield;
  }

  #scanPage(from: Uint8Array, below: Uint8Array, visit: (row: CheckedRow) => void): Uint8Array | undefined {
    let bytes = 0;
    for (const row of this.range(from, below, true)) {
      visit(row);
      if ((bytes += ROW_BYTES + row.value.length) >= PAGE_BYTES) return after(row.key);
    }
    return undefined;
  }

  #sealed(from: Uint8Array, below: Uint8Array): Iterable<Row> {
    const over = (rows: Iterable<Row>, layer: Changes): Iterable<Row> =>
      layer.size === 0 ? rows : layer.over(rows, from, below);
    return this.layers.reduce(over, this.#onDisk(from, below));
  }

  *#onDisk(from: Uint8Array, below: Uint8Array): Iterable<Row> {
    for (const row of this.disk.range(from, below)) {
      this.workBytes += ROW_BYTES + row.value.length;
      yield row;
    }
  }
}

export class Rows extends RowView {
  readonly #disk: RowDisk;
  /** The changes since the last transaction began. */
  #fresh = new Changes();

  constructor(disk: RowDisk) {
    super(disk, []);
    this.#disk = disk;
    this.layers = [this.#fresh];
  }

  /** Estimated bytes of memory of all uncommitted changes. */
  get unsavedBytes(): number {
    return this.layers.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Writes a row, or removes it if the value is undefined. The key must not change afterwards. */
  put(key: Uint8Array, value: Uint8Array | undefined): void {
    this.putSealed(key, value && seal(key, value));
  }

  /** Writes all these changes, or none if allocating memory for one of them fails. */
  putAll(changes: readonly Change[]): void {
    const sealed = changes.map(({ key, value }) => value && seal(key, value));
    for (const [at, { key }] of changes.entries()) this.putSealed(key, sealed[at]);
  }

  putSealed(key: Uint8Array, sealed: Uint8Array | undefined): void {
    this.workBytes += ROW_BYTES + (sealed?.length ?? 0);
    this.#fresh.put({ key, value: sealed });
  }

  /** Removes up to `rowsMax` rows of a range, and returns how many. */
  remove([from, below]: KeySpan, rowsMax: number): number {
    const found = Iterator.from(this.sizes(from, below)).take(rowsMax).toArray();
    for (const [key] of found) this.putSealed(key, undefined);
    return found.length;
  }

  /**
   * Returns the greatest key with from ≤ key ≤ to. The key may belong to a row that was deleted since the last commit.
   */
  lastKey(from: Uint8Array, to: Uint8Array): Uint8Array | undefined {
    let last = this.#disk.lastKey(from, to);
    for (const layer of this.layers) {
      const key = layer.lastKey(to);
      if (key !== undefined && compareBytes(key, last ?? from) >= 0) last = key;
    }
    return last;
  }

  /**
   * Returns a snapshot that includes the uncommitted changes. Close `disk` soon, because the file grows while it is
   * open.
   */
  snapshot(): { readonly view: RowView; readonly disk: DiskSnapshot } {
    const disk = this.#disk.snapshot();
    return {
      view: new RowView(
        disk,
        this.layers.map((layer) => layer.clone()),
      ),
      disk,
    };
  }

  /** Writes all changes so far in one transaction. Call it again only after it has resolved. */
  async commit(): Promise<void> {
    const committing = this.#fresh;
    this.#fresh = new Changes();
    this.layers = [committing, this.#fresh];
    await this.#disk.commit(committing.all());
    this.layers = [this.#fresh];
  }
}

function check({ key, value: sealed }: Row, isLent: boolean): CheckedRow {
  if (sealed.length < CHECKSUM_BYTES) return { key, value: DAMAGED, checksum: 0 };
  const lent = unseal(sealed);
  const checksum = checksumIn(key, sealed);
  if (checksum !== checksumOf(key, lent)) return { key, value: DAMAGED, checksum: 0 };
  return { key, value: isLent ? lent : Buffer.from(lent), checksum };
}
