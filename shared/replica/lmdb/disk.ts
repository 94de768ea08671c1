/**
 * The disk of a replica, in LMDB.
 *
 * - The pages of a transaction are synced before the head that names them is written (R4). With lmdb-js's default, `overlappingSync`,
 *   a restart after a failed sync would go on from pages that are only in the page cache, and that the kernel never writes again.
 * - LMDB cannot repeat a transaction that it could not write. So on a full disk, a transaction waits before it begins.
 */
import { constants } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import type { RangeOptions } from 'lmdb';
import { diskErrorCode } from '../../base/disk.ts';
import { messageOf, SynodError } from '../../base/errors.ts';
import type { Row } from '../../machine/state-machine.ts';
import { diskErrorText, fullText, spaceIn, spaceText } from '../../process/disk-error.ts';
import { ReplicaDamage } from '../damage.ts';
import { WriteFailure } from '../disk.ts';
import type { Change, DiskSnapshot, FileUse, RowDisk, Space } from '../disk.ts';
import { keys } from '../keys.ts';
import { DataFile, reasonOf } from './data-file.ts';
import { checkLmdbFiles } from './files.ts';
import { fillLockFile, lockFileBytes } from './lock-file.ts';
import { checkKeyOrder, markMisplacedKey } from './misplaced.ts';
import { removeDraft, Shrinking, STEP_BYTES } from './shrinking.ts';

export interface LmdbDiskOptions {
  readonly folder: string;
  readonly isReadOnly?: boolean;
  /** Takes a file with an early head (`hasEarlyHead`) back to its last synced transaction. Close it again without a write. */
  readonly rollsBack?: boolean;
  /** It is told why transactions wait for space, and undefined when they go on. Default: none waits, and each fails. */
  readonly onFull?: (why: string | undefined) => void;
  /** It is told that `shrink` has put another file in the place of `data.mdb`. */
  readonly onReplaced?: () => void;
}

/** The reserve is this many bytes, or a quarter of the disk if that is less. */
const RESERVE_BYTES = 256 * 1024 * 1024;
/** A transaction begins only with this much space beyond twice its rows, for the pages that LMDB copies. */
const TRANSACTION_BYTES = 1024 * 1024;
const WAIT_MS = 500;
/** LMDB makes a folder and two files when it opens a new replica, and ends the process if it cannot. */
const NEW_FILES = 3;
const LMDB_KEY_BYTES_MAX = 1_978;
/** MDB_PAGE_NOTFOUND, MDB_CORRUPTED and MDB_PROBLEM. */
const DAMAGE_CODES = [-30_797, -30_796, -30_779];
/** MDB_BAD_TXN: an earlier step of the transaction has failed, and LMDB does not say why. */
const BAD_TXN = -30_782;
const DAMAGE_HINT =
  '. If this happens at every start although the disk has space and no limit on the size of files, data.mdb is damaged: check that another learner is ready, then move the data folder away';

export class LmdbDisk implements RowDisk {
  readonly #options: LmdbDiskOptions;
  #live: DataFile;
  /** Files that `shrink` has replaced, and that snapshots still read. */
  readonly #replaced = new Set<DataFile>();
  #shrinking: Shrinking | undefined;
  #writing: Promise<unknown> | undefined;
  #snapshots = 0;
  /** The size of the file when the oldest of them began. */
  #bytesAtSnapshot = 0;
  /** An earlier process may have ended while it wrote its last head. The first transaction of this one brings that to the disk. */
  #hasWritten = false;
  #isClosed = false;

  constructor(options: LmdbDiskOptions) {
    this.#options = options;
    const { folder, isReadOnly = false, rollsBack = false } = options;
    // LMDB maps its files into memory, and a page for which there is no space would end the process without a word.
    if (!isReadOnly && lockFileBytes(folder) === 0 && (this.#freeBytes < TRANSACTION_BYTES || !this.#hasFreeFiles))
      throw new SynodError('RESOURCE_EXHAUSTED', `the learner's replica cannot be opened: ${fullText(folder)}`);
    try {
      checkLmdbFiles(folder, isReadOnly);
      if (!isReadOnly) removeDraft(folder);
      if (!isReadOnly) fillLockFile(folder);
      // LMDB knows the last synced transaction of a file with an early head only in the mode that wrote it.
      const sync = { overlappingSync: rollsBack, safeRestore: rollsBack };
      this.#live = new DataFile(folder, { readOnly: isReadOnly, ...sync });
    } catch (error) {
      if (error instanceof SynodError) throw error;
      const why = diskErrorText(error, folder);
      // What is wrong with the disk, or with the rights to a file, says nothing against the replica.
      const code = why === messageOf(error) && diskErrorCode(error) === '' ? 'DATA_LOSS' : 'FAILED_PRECONDITION';
      throw new SynodError(code, `the learner's replica in ${folder} cannot be opened: ${why}`, 'none', error);
    }
  }

  // ── reading ────────────────────────────────────────────────────────────────────────────────────────────────────────

  get(key: Uint8Array): Uint8Array | undefined {
    try {
      return this.#live.lending.get(key);
    } catch (error) {
      throw this.#readError(error);
    }
  }

  range(from: Uint8Array, below: Uint8Array): Iterable<Row> {
    return this.#read(this.#live, { start: from, end: below });
  }

  /** Every row, in the order in which it lies in the tree. A range would end at a key that has changed to a greater one. */
  all(): Iterable<Row> {
    return this.#read(this.#live, { start: keys.identity() });
  }

  lastKey(from: Uint8Array, to: Uint8Array): Uint8Array | undefined {
    const [row] = this.#read(this.#live, { start: to, end: from, reverse: true, inclusiveEnd: true });
    return row?.key;
  }

  snapshot(): DiskSnapshot {
    const file = this.#live;
    // The transaction that all reads share may have begun before the last commit.
    file.db.resetReadTxn();
    const transaction = file.db.useReadTransaction();
    const freeAtFirst = this.#freeBytes;
    let isOpen = true;
    if (this.#snapshots++ === 0) this.#bytesAtSnapshot = sizeOf(this.fileUse);
    file.beginRead();
    return {
      get: (key) => this.#reading(() => file.lending.get(key, { transaction })),
      range: (start, end) => this.#read(file, { start, end, transaction }),
      // It ends before stores refuse writes, unless the disk was that full already.
      isTooCostly: () => this.#freeBytes < Math.min(1.25 * this.space.reserve, 0.75 * freeAtFirst),
      close: () => {
        if (!isOpen) return;
        isOpen = false;
        this.#snapshots--;
        transaction.done();
        file.endRead();
      },
    };
  }

  *checkKeys(): Generator<void, void> {
    if (!(yield* checkKeyOrder((read) => this.#reading(() => read(this.#live.db))))) this.#throwMisplaced();
  }

  *#read(file: DataFile, options: RangeOptions): Generator<Row, void> {
    const rows = (file.lending.getRange(options) as Iterable<Row>)[Symbol.iterator]();
    const next = (): IteratorResult<Row> => rows.next();
    file.beginRead();
    try {
      for (let step = this.#reading(next); step.done !== true; step = this.#reading(next)) yield step.value;
    } finally {
      rows.return?.();
      file.endRead();
    }
  }

  #reading<T>(read: () => T): T {
    try {
      return read();
    } catch (error) {
      throw this.#readError(error);
    }
  }

  /** LMDB finds only damage to its own pages, which hold the rows of any log. */
  #readError(error: unknown): unknown {
    const isOfLmdb = typeof (error as { readonly code?: unknown } | undefined)?.code === 'number';
    return isOfLmdb ? new ReplicaDamage(this.#options.folder, messageOf(error), error) : error;
  }

  #throwMisplaced(): never {
    if (this.#options.isReadOnly !== true) markMisplacedKey(this.#options.folder);
    throw new ReplicaDamage(this.#options.folder, 'a key in data.mdb is out of order');
  }

  // ── writing ────────────────────────────────────────────────────────────────────────────────────────────────────────

  async commit(changes: readonly Change[]): Promise<void> {
    const { folder, isReadOnly, onFull } = this.#options;
    if (isReadOnly === true) throw new WriteFailure(`${folder} is open only for reading`);
    if (changes.length === 0) return;
    // Such a key was never written, so it was read from a damaged page.
    if (changes.some(({ key }) => key.length > LMDB_KEY_BYTES_MAX))
      throw new ReplicaDamage(folder, 'a key is longer than LMDB allows');
    const bytes = changes.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), 0);
    if (!this.#hasSpaceFor(bytes)) {
      if (onFull === undefined) throw new WriteFailure(fullText(folder));
      onFull(fullText(folder));
      while (!this.#hasSpaceFor(bytes)) await sleep(WAIT_MS);
      onFull(undefined);
    }
    await this.#write(changes, DAMAGE_CODES);
  }

  async flush(): Promise<void> {
    if (this.#options.isReadOnly === true) return;
    const identity = this.#hasWritten ? undefined : this.#reading(() => this.#live.db.get(keys.identity()));
    // Nothing but damage can spoil a transaction of one small row.
    if (identity !== undefined && this.#hasSpaceFor(0))
      await this.#write([{ key: keys.identity(), value: identity }], [...DAMAGE_CODES, BAD_TXN]);
    await this.#live.db.flushed;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#endShrinking();
    for (const { db } of [...this.#replaced, this.#live]) await db.close();
  }

  async #write(changes: readonly Change[], damageCodes: readonly number[]): Promise<void> {
    const { folder } = this.#options;
    const written = this.#live.write(changes).then(() => this.#shrinking?.add(changes));
    this.#writing = written.catch(() => undefined).then(() => (this.#writing = undefined));
    try {
      await written;
      this.#hasWritten = true;
    } catch (error) {
      // Only a write reads the list of free pages, so damage there shows in no read.
      const reason = await reasonOf(error);
      const { code = 0 } = (reason ?? {}) as { readonly code?: number };
      if (damageCodes.includes(code)) throw new ReplicaDamage(folder, messageOf(reason), error);
      const mayBeDamage = code === BAD_TXN || code === constants.errno.EFBIG;
      throw new WriteFailure(diskErrorText(reason, folder) + (mayBeDamage ? DAMAGE_HINT : ''), { cause: error });
    }
  }

  // ── space ──────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Free pages of the file count half, because they may lie too far apart for a large value. */
  get space(): Space {
    const { free, total } = spaceIn(this.#options.folder) ?? { free: Infinity, total: Infinity };
    const use = this.fileUse;
    // A file that grows under a snapshot has no free pages but those that the snapshot still reads.
    const isPinned = this.#snapshots > 0 && sizeOf(use) > this.#bytesAtSnapshot;
    return { left: free + (isPinned ? 0 : use.free / 2), reserve: Math.min(RESERVE_BYTES, total / 4) };
  }

  get fileUse(): FileUse {
    return this.#live.use;
  }

  get #freeBytes(): number {
    return spaceIn(this.#options.folder)?.free ?? Infinity;
  }

  get #hasFreeFiles(): boolean {
    return (spaceIn(this.#options.folder)?.files ?? Infinity) >= NEW_FILES;
  }

  #hasSpaceFor(bytes: number): boolean {
    const free = this.#freeBytes - TRANSACTION_BYTES;
    return free >= 2 * bytes || (free >= 0 && this.#snapshots === 0 && free + this.fileUse.free / 2 >= 2 * bytes);
  }

  async shrink(pause: () => Promise<void>): Promise<void> {
    const { folder, onReplaced } = this.#options;
    const old = this.#live;
    let shrinking: Shrinking;
    try {
      this.#requireSpaceToShrink();
      shrinking = this.#shrinking = new Shrinking(folder);
      do {
        await pause();
        this.#requireSpaceToShrink();
        shrinking.requireSound();
        await shrinking.add(this.#reading(() => shrinking.nextRows(old)) ?? this.#throwMisplaced());
      } while (!shrinking.isComplete);
      while (this.#writing !== undefined) await this.#writing;
      this.#requireSpaceToShrink();
      shrinking.replace(old);
    } catch (error) {
      await this.#endShrinking();
      if (error instanceof SynodError) throw error;
      throw new SynodError('UNAVAILABLE', `data.mdb cannot be shrunk: ${diskErrorText(error, folder)}`, 'none', error);
    }
    this.#replaced.add(old);
    this.#live = shrinking.file;
    this.#shrinking = undefined;
    try {
      onReplaced?.();
      shrinking.finish();
    } catch (error) {
      const text = `the learner's replica could not be synced: ${diskErrorText(error, folder)}`;
      throw new SynodError('DATA_LOSS', text, 'unknown', error);
    }
    const closed = old.closeWhenUnread().then(() => this.#replaced.delete(old));
    if (!old.isRead) await closed;
  }

  /** The rest of the copy must fit beside the file, and must not be what makes stores refuse writes. */
  #requireSpaceToShrink(): void {
    if (this.#isClosed) throw new SynodError('CANCELLED', 'the replica is closed');
    const needed = Math.max(0, this.fileUse.used - (this.#shrinking?.file.use.used ?? 0)) + STEP_BYTES;
    const { left, reserve } = this.space;
    const wouldBeNearlyFull = left >= reserve && left - needed < reserve;
    if (this.#hasFreeFiles && this.#freeBytes >= needed + TRANSACTION_BYTES && !wouldBeNearlyFull) return;
    const text = `the disk cannot spare ${needed} bytes for a copy of what is in use (${spaceText(this.#options.folder)})`;
    throw new SynodError('RESOURCE_EXHAUSTED', `data.mdb cannot be shrunk: ${text}`);
  }

  async #endShrinking(): Promise<void> {
    const shrinking = this.#shrinking;
    this.#shrinking = undefined;
    await shrinking?.discard();
  }
}

function sizeOf({ used, free }: FileUse): number {
  return used + free;
}
