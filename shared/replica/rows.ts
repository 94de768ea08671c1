/**
 * The rows of a replica: the disk, and over it the changes that are not committed yet. A change can be read at once, and the disk
 * follows, one transaction at a time. So answers do not wait for this disk; what was chosen is durable at the acceptors.
 */
import { compareBytes } from '../base/batch.ts';
import { after } from '../base/bytes.ts';
import type { Row } from '../machine/state-machine.ts';
import { Changes } from './changes.ts';
import { CHECKSUM_BYTES, checksumIn, checksumOf, seal, unseal } from './checksums.ts';
import type { Change, DiskSnapshot, DiskView, RowDisk } from './disk.ts';
import type { KeySpan } from './keys.ts';

/** No row is written empty, so an empty value stands for a row whose checksum is wrong. */
export const DAMAGED = new Uint8Array(0);

export interface CheckedRow extends Row {
  readonly checksum: number;
}

/** A long read pauses after about this many bytes. Each row counts `ROW_BYTES` more. */
const PAGE_BYTES = 1024 * 1024;
const ROW_BYTES = 1024;

export class RowView {
  /** It grows by the bytes of each row that is written, or read from the disk, and so tells a long job when to pause. */
  workBytes = 0;
  protected readonly disk: DiskView;
  /** The older changes come first. */
  protected layers: readonly Changes[];

  constructor(disk: DiskView, layers: readonly Changes[]) {
    this.disk = disk;
    this.layers = layers;
  }

  /** The value of a row, or `DAMAGED`. Nobody may change it. */
  get(key: Uint8Array): Uint8Array | undefined {
    return this.find(key)?.value;
  }

  /** A value that is lent is valid until the next read. */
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

  /** The rows with from ≤ key < below. Leave the loop before anything is written. If they are lent, each is valid until the next read. */
  *range(from: Uint8Array, below: Uint8Array, areLent = false): Iterable<CheckedRow> {
    for (const row of this.#sealed(from, below)) yield check(row, areLent);
  }

  /** The keys of a range with the sizes of their values, whose checksums are not looked at. */
  *sizes(from: Uint8Array, below: Uint8Array): Iterable<readonly [key: Uint8Array, bytes: number]> {
    for (const { key, value } of this.#sealed(from, below)) yield [key, Math.max(0, value.length - CHECKSUM_BYTES)];
  }

  /** Lends each row of a range to `visit`, and pauses now and then. No cursor stays open during a pause. */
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

  /** An estimate of the memory of all changes that are not committed yet. */
  get unsavedBytes(): number {
    return this.layers.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Writes a row, or removes it if the value is undefined. The key must not change afterwards. */
  put(key: Uint8Array, value: Uint8Array | undefined): void {
    this.putSealed(key, value && seal(key, value));
  }

  /** Makes all these changes, or none if there is no memory for one of them. */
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

  /** The greatest key with from ≤ key ≤ to. It may be that of a row which was removed since the last commit. */
  lastKey(from: Uint8Array, to: Uint8Array): Uint8Array | undefined {
    let last = this.#disk.lastKey(from, to);
    for (const layer of this.layers) {
      const key = layer.lastKey(to);
      if (key !== undefined && compareBytes(key, last ?? from) >= 0) last = key;
    }
    return last;
  }

  /** The rows as they are now, committed or not. Close `disk` soon. */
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
