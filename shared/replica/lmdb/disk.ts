/**
 * The disk of a replica, in LMDB. A "head" is one of LMDB's meta pages, which point to the root of a transaction.
 *
 * - A transaction's pages are synced before its head is written (R4). With lmdb-js's default, `overlappingSync`, a
 *   restart after a failed sync would continue from pages that are only in the page cache, and that the kernel never
 *   writes again.
 * - LMDB cannot retry a transaction that it failed to write. So on a full disk, a transaction waits for space before it
 *   begins.
 */
import { constants } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import type { RangeOptions } from 'lmdb';
import { diskErrorCode } from '#shared/base/disk.ts';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import type { Row } from '#shared/machine/state-machine.ts';
import { diskErrorText, fullText, spaceIn, spaceText } from '#shared/process/disk-error.ts';
import { ReplicaDamage } from '../damage.ts';
import { WriteFailure } from '../disk.ts';
import type { Change, DiskSnapshot, FileUse, RowDisk, Space } from '../disk.ts';
import { keys } from '../keys.ts';
import { DataFile, unwrapCommitError } from './data-file.ts';
import { checkLmdbFiles } from './files.ts';
import { fillLockFile, lockFileBytes } from './lock-file.ts';
import { checkKeyOrder, markMisplacedKey } from './misplaced.ts';
import { removeDraft, Shrinking, STEP_BYTES } from './shrinking.ts';

export interface LmdbDiskOptions {
  readonly directory: string;
  readonly isReadOnly?: boolean;
  /**
   * Rolls a file with an unsynced head (`hasEarlyHead`) back to its last synced transaction. Close the disk without
   * writing.
   */
  readonly rollsBack?: boolean;
  /**
   * Called with the reason when a transaction starts to wait for disk space, and with undefined when it continues.
   * Without this callback, the transaction fails instead of waiting.
   */
  readonly onFull?: (why: string | undefined) => void;
  /** Called after `shrink` has replaced `data.mdb` with another file. */
  readonly onReplaced?: () => void;
}

/** The reserve is this many bytes, or a quarter of the disk if that is less. */
const RESERVE_BYTES = 256 * 1024 * 1024;
/**
 * A transaction begins only if twice the size of its rows plus this many bytes are free, because LMDB copies the pages
 * that it changes.
 */
const TRANSACTION_BYTES = 1024 * 1024;
const WAIT_MS = 500;
/**
 * The inodes that a new replica needs: a directory and two files. LMDB crashes the process if it cannot create them.
 */
const NEW_FILES = 3;
const LMDB_KEY_BYTES_MAX = 1_978;
/** MDB_PAGE_NOTFOUND, MDB_CORRUPTED and MDB_PROBLEM. */
const DAMAGE_CODES = [-30_797, -30_796, -30_779];
/** MDB_BAD_TXN: an earlier step of the transaction has failed, and LMDB does not report why. */
const BAD_TXN = -30_782;
const DAMAGE_HINT =
  '. If this happens at every start although the disk has space and no limit on the size of files, data.mdb is damaged: check that another learner is ready, then move the data directory away';

export class LmdbDisk implements RowDisk {
  readonly #options: LmdbDiskOptions;
  #live: DataFile;
  /** Files that `shrink` has replaced, and that snapshots still read. */
  readonly #replaced = new Set<DataFile>();
  #shrinking: Shrinking | undefined;
  #writing: Promise<unknown> | undefined;
  #snapshots = 0;
  /** The size of the file when the number of open snapshots last rose from zero. */
  #bytesAtSnapshot = 0;
  /**
   * Whether this process has committed a transaction. Until it has, the last head of a crashed predecessor may be
   * unsynced.
   */
  #hasWritten = false;
  #isClosed = false;

  constructor(options: LmdbDiskOptions) {
    this.#options = options;
    const { directory, isReadOnly = false, rollsBack = false } = options;
    // Check for space first. LMDB maps its files into memory, and touching a page that the disk has no room for kills
    // the process without a message.
    if (!isReadOnly && lockFileBytes(directory) === 0 && (this.#freeBytes < TRANSACTION_BYTES || !this.#hasFreeFiles))
      throw new SynodError('RESOURCE_EXHAUSTED', `the learner's replica cannot be opened: ${fullText(directory)}`);
    try {
      checkLmdbFiles(directory, isReadOnly);
      if (!isReadOnly) removeDraft(directory);
      if (!isReadOnly) fillLockFile(directory);
      // To find the last synced transaction behind an unsynced head, LMDB must run in the mode that wrote the head.
      const sync = { overlappingSync: rollsBack, safeRestore: rollsBack };
      this.#live = new DataFile(directory, { readOnly: isReadOnly, ...sync });
    } catch (error) {
      if (error instanceof SynodError) throw error;
      const why = diskErrorText(error, directory);
      // A disk or permission error does not mean that the replica is corrupt, so it is not reported as DATA_LOSS.
      const code = why === messageOf(error) && diskErrorCode(error) === '' ? 'DATA_LOSS' : 'FAILED_PRECONDITION';
      throw new SynodError(code, `the learner's replica in ${directory} cannot be opened: ${why}`, 'none', error);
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

  /**
   * Iterates over every row in tree order. This has no upper bound, because a corrupt key above the bound would end the
   * iteration early.
   */
  all(): Iterable<Row> {
    return this.#read(this.#live, { start: keys.identity() });
  }

  lastKey(from: Uint8Array, to: Uint8Array): Uint8Array | undefined {
    const [row] = this.#read(this.#live, { start: to, end: from, reverse: true, inclusiveEnd: true });
    return row?.key;
  }

  snapshot(): DiskSnapshot {
    const file = this.#live;
    // Renew the read transaction that lmdb-js shares between reads, because it may predate the last commit.
    file.db.resetReadTxn();
    const transaction = file.db.useReadTransaction();
    const freeAtFirst = this.#freeBytes;
    let isOpen = true;
    if (this.#snapshots++ === 0) this.#bytesAtSnapshot = sizeOf(this.fileUse);
    file.beginRead();
    return {
      get: (key) => this.#reading(() => file.lending.get(key, { transaction })),
      range: (start, end) => this.#read(file, { start, end, transaction }),
      // Give up the snapshot before free space falls to the reserve, where stores refuse writes. If the disk was
      // already that full, allow it a quarter of what was free.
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

  /**
   * Converts an LMDB error to `ReplicaDamage`. LMDB detects only damage to its own pages, and a page may hold rows of
   * any log.
   */
  #readError(error: unknown): unknown {
    const isOfLmdb = typeof (error as { readonly code?: unknown } | undefined)?.code === 'number';
    return isOfLmdb ? new ReplicaDamage(this.#options.directory, messageOf(error), error) : error;
  }

  #throwMisplaced(): never {
    if (this.#options.isReadOnly !== true) markMisplacedKey(this.#options.directory);
    throw new ReplicaDamage(this.#options.directory, 'a key in data.mdb is out of order');
  }

  // ── writing ────────────────────────────────────────────────────────────────────────────────────────────────────────

  async commit(changes: readonly Change[]): Promise<void> {
    const { directory, isReadOnly, onFull } = this.#options;
    if (isReadOnly === true) throw new WriteFailure(`${directory} is open only for reading`);
    if (changes.length === 0) return;
    // An overlong key cannot have been written, so it must have been read from a corrupt page.
    if (changes.some(({ key }) => key.length > LMDB_KEY_BYTES_MAX))
      throw new ReplicaDamage(directory, 'a key is longer than LMDB allows');
    const bytes = changes.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), 0);
    if (!this.#hasSpaceFor(bytes)) {
      if (onFull === undefined) throw new WriteFailure(fullText(directory));
      onFull(fullText(directory));
      while (!this.#hasSpaceFor(bytes)) await sleep(WAIT_MS);
      onFull(undefined);
    }
    await this.#write(changes, DAMAGE_CODES);
  }

  async flush(): Promise<void> {
    if (this.#options.isReadOnly === true) return;
    const identity = this.#hasWritten ? undefined : this.#reading(() => this.#live.db.get(keys.identity()));
    // Rewrite the identity row to force a sync of what an earlier process wrote. Only corruption can make a transaction
    // of one small row fail, so BAD_TXN counts as damage here.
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
    const { directory } = this.#options;
    const written = this.#live.write(changes).then(() => this.#shrinking?.add(changes));
    this.#writing = written.catch(() => undefined).then(() => (this.#writing = undefined));
    try {
      await written;
      this.#hasWritten = true;
    } catch (error) {
      // A write can be the first to reveal corruption, because reads never touch LMDB's list of free pages.
      const reason = await unwrapCommitError(error);
      const { code = 0 } = (reason ?? {}) as { readonly code?: number };
      if (damageCodes.includes(code)) throw new ReplicaDamage(directory, messageOf(reason), error);
      const mayBeDamage = code === BAD_TXN || code === constants.errno.EFBIG;
      throw new WriteFailure(diskErrorText(reason, directory) + (mayBeDamage ? DAMAGE_HINT : ''), { cause: error });
    }
  }

  // ── space ──────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Free pages within the file count only half, because they may be too fragmented for a large value. */
  get space(): Space {
    const { free, total } = spaceIn(this.#options.directory) ?? { free: Infinity, total: Infinity };
    const use = this.fileUse;
    // If the file has grown while a snapshot is open, its free pages are all pinned by that snapshot and cannot be
    // reused.
    const isPinned = this.#snapshots > 0 && sizeOf(use) > this.#bytesAtSnapshot;
    return { left: free + (isPinned ? 0 : use.free / 2), reserve: Math.min(RESERVE_BYTES, total / 4) };
  }

  get fileUse(): FileUse {
    return this.#live.use;
  }

  get #freeBytes(): number {
    return spaceIn(this.#options.directory)?.free ?? Infinity;
  }

  get #hasFreeFiles(): boolean {
    return (spaceIn(this.#options.directory)?.files ?? Infinity) >= NEW_FILES;
  }

  #hasSpaceFor(bytes: number): boolean {
    const free = this.#freeBytes - TRANSACTION_BYTES;
    return free >= 2 * bytes || (free >= 0 && this.#snapshots === 0 && free + this.fileUse.free / 2 >= 2 * bytes);
  }

  async shrink(pause: () => Promise<void>): Promise<void> {
    const { directory, onReplaced } = this.#options;
    const old = this.#live;
    let shrinking: Shrinking;
    try {
      this.#requireSpaceToShrink();
      shrinking = this.#shrinking = new Shrinking(directory);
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
      throw new SynodError(
        'UNAVAILABLE',
        `data.mdb cannot be shrunk: ${diskErrorText(error, directory)}`,
        'none',
        error,
      );
    }
    this.#replaced.add(old);
    this.#live = shrinking.file;
    this.#shrinking = undefined;
    try {
      onReplaced?.();
      shrinking.finish();
    } catch (error) {
      const text = `the learner's replica could not be synced: ${diskErrorText(error, directory)}`;
      throw new SynodError('DATA_LOSS', text, 'unknown', error);
    }
    const closed = old.closeWhenUnread().then(() => this.#replaced.delete(old));
    if (!old.isRead) await closed;
  }

  /**
   * Throws unless the rest of the copy fits on the disk without using up the reserve, which would make stores refuse
   * writes.
   */
  #requireSpaceToShrink(): void {
    if (this.#isClosed) throw new SynodError('CANCELLED', 'the replica is closed');
    const needed = Math.max(0, this.fileUse.used - (this.#shrinking?.file.use.used ?? 0)) + STEP_BYTES;
    const { left, reserve } = this.space;
    const wouldBeNearlyFull = left >= reserve && left - needed < reserve;
    if (this.#hasFreeFiles && this.#freeBytes >= needed + TRANSACTION_BYTES && !wouldBeNearlyFull) return;
    const text = `the disk cannot spare ${needed} bytes for a copy of what is in use (${spaceText(this.#options.directory)})`;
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
