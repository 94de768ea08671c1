/**
 * The rows of a learner's store in LMDB.
 *
 * - Every value ends in a CRC-32 of itself and its key, because LMDB has no checksums: a byte that changed on disk is noticed when it is read.
 * - The pages of a transaction are synced before the head that names them is written (R4). With lmdb-js's default, `overlappingSync`, a
 *   restart after a failed sync would go on from pages that are only in the page cache, and that the kernel never writes again.
 * - A transaction begins only while the disk seems to have space for it. LMDB cannot repeat a transaction that it could not write, so a full disk
 *   is waited out before the transaction begins. Meanwhile the rows of ended logs and of abandoned copies are removed.
 */
import { constants } from 'node:os';
import type { RangeOptions, RootDatabase, Transaction } from 'lmdb';
import { after, briefPart } from '../../base/bytes.ts';
import { SynodError, messageOf } from '../../base/errors.ts';
import { diskErrorCode } from '../../base/disk.ts';
import { diskErrorText, fullText, spaceIn, spaceText } from '../../process/disk-error.ts';
import { hasChecksums, sealed, unsealed } from './checksums.ts';
import { DataFile, reasonOf } from './data-file.ts';
import { Edges, machineOfKey } from './edges.ts';
import type { SeenRows } from './edges.ts';
import { fillLockFile, lockFileBytes } from './lock-file.ts';
import { checkLmdbFiles } from './files.ts';
import { GivenUp } from './given-up.ts';
import { Impatient } from './impatient.ts';
import { markMisplacedKey } from './misplaced.ts';
import { areInOrder, beginsAt, endsAt, gapAt, isInGap, isInPlace, LMDB_KEY_BYTES_MAX } from './neighbours.ts';
import type { Gap, KeyRange } from './neighbours.ts';
import { Room } from './room.ts';
import { removeDraft, Shrinking, STEP_BYTES } from './shrinking.ts';
import { keepTail, TAIL_BYTES, tailOf } from './tail.ts';
import { amountOf, marginsOf, neededFor, usageOf } from './usage.ts';
import type { Usage } from './usage.ts';
import type { Passed, Row } from '../../machine/state-machine.ts';
import { StoreDamage } from '../damage.ts';
import { discarding, isShort, keys, PREFIX_BYTES } from '../rows.ts';
import type { Amount, Change, FileUse, Rows, RowSnapshot, SpaceLeft } from '../rows.ts';

export interface LmdbRowsOptions {
  readonly folder: string;
  readonly isReadOnly?: boolean;
  /** Takes a store with an early head (`hasEarlyHead`) back to its last synced transaction. Close it again without a write. */
  readonly rollsBack?: boolean;
  /** Values are read and written as they are on disk, with their checksums if they have any. */
  readonly isRaw?: boolean;
  /** Told that the disk is full and transactions wait, and with undefined that they go on. Default: none waits, and each fails. */
  readonly onFull?: (why: string | undefined) => void;
  /** Told that `shrink` has put another file in the place of `data.mdb`. */
  readonly onReplaced?: () => void;
}

/** What a transaction with one small row needs: a page for each level of the tree, and for the list of free pages. */
const SMALL_BYTES = 64 * 1024;
/** Left to others: the files of the table of readers, of acceptors on the same disk, of logs. */
const RESERVE_BYTES = 1024 * 1024;
/** What a command leaves for the small rows that are saved with it. No more: it may be the deletion or compaction that frees the disk. */
const LEFT_BYTES = 256 * 1024;
/** Fewer free too few pages to matter. */
const MANY_CHANGES = 500;
const NO_CHANGES: Amount = { rows: 0, keyBytes: 0, valueBytes: 0 };
/** LMDB makes a folder and two files when it opens a new store, and ends the process if it cannot. */
const STORE_FILES = 3;
const AGAIN_MS = 500;
const SAMPLE_ROWS = 8;
/** A check of keys pauses after so many, or after so many bytes of their values. */
const KEYS_AT_ONCE = 1_000;
const KEY_CHECK_BYTES = 1024 * 1024;
/** Stands for a row whose checksum is wrong. */
export const DAMAGED = new Uint8Array(0);
/** MDB_PAGE_NOTFOUND, MDB_CORRUPTED and MDB_PROBLEM. */
const DAMAGE_CODES = [-30_797, -30_796, -30_779];
/** MDB_BAD_TXN: an earlier step of the transaction has failed, and LMDB does not say why. */
const BAD_TXN = -30_782;
const DAMAGE_HINT =
  '. If this happens at every start although the disk has space and no limit on the size of files, data.mdb is damaged: check that another learner is ready, then move the data folder away';

/** Each `use` needs a `done`. The types of lmdb-js lack it. */
type Counted = Transaction & { use(): void };

/** The disk did not take a transaction. This says nothing against the rows that were to be written. */
export class WriteFailure extends Error {}

export class LmdbRows implements Rows {
  #live: DataFile;
  /** Files that were replaced and are still being read, with their bytes. */
  readonly #replaced = new Map<DataFile, number>();
  #shrinking: Shrinking | undefined;
  readonly #options: LmdbRowsOptions;
  /** False for a file of format 1, until its learner has started, and with `isRaw`. */
  readonly hasChecksums: boolean;
  /** The last transaction that waits for space; those after it wait for their turn. */
  #waiting: Promise<void> | undefined;
  /** Transactions that have begun and not ended, and the bytes that each may take. The disk does not show them yet. */
  readonly #underWay = new Map<Promise<unknown>, number>();
  /**
   * Whether `flush` writes a small transaction. An earlier process may have ended while it wrote its last head, which a transaction of this one
   * brings to disk. And the pages that a large transaction frees count as space, but LMDB uses them only after one more.
   */
  #owesTransaction = true;
  #isClosed = false;
  readonly #impatient = new Impatient();
  readonly #givenUp = new GivenUp();
  /** Rows were removed for want of space, and the disk has not had its reserve since. */
  #hasMadeSpace = false;
  /** While one is open, the pages that became free since it began cannot be used again. */
  readonly #snapshots = new Set<Pinned>();
  /**
   * Of the last lookups that found nothing, by the first byte of a machine's key, until the next commit. Every put
   * looks up a new row of history, and these share one gap.
   */
  readonly #gaps = new Map<number | undefined, Gap & { readonly log: number | undefined }>();
  /** As of the last transaction that has ended. */
  #usage: Usage | undefined;
  readonly #edges = new Edges();

  constructor(options: LmdbRowsOptions) {
    this.#options = options;
    const { folder, isReadOnly = false, rollsBack = false } = options;
    if (!isReadOnly) requireSpaceToOpen(folder);
    try {
      checkLmdbFiles(folder, isReadOnly);
      if (!isReadOnly) removeDraft(folder);
      if (!isReadOnly) fillLockFile(folder);
      this.#live = new DataFile(folder, { readOnly: isReadOnly, ...syncOptions(rollsBack) });
    } catch (error) {
      if (error instanceof SynodError) throw error;
      const why = diskErrorText(error, folder);
      // Damage speaks for itself; what is wrong with the disk, or with the rights to a file, says nothing against the store.
      const code = why === messageOf(error) && diskErrorCode(error) === '' ? 'DATA_LOSS' : 'FAILED_PRECONDITION';
      throw new SynodError(code, `the learner's store in ${folder} cannot be opened: ${why}`, 'none', error);
    }
    this.hasChecksums = options.isRaw !== true && hasChecksums(this.#identity(), () => this.#sample());
  }

  get #db(): RootDatabase<Uint8Array, Uint8Array> {
    return this.#live.db;
  }

  /** That row with its checksum. */
  #identity(): Uint8Array | undefined {
    return this.#reading(() => this.#db.get(keys.identity()));
  }

  /** The first few rows, with their checksums. */
  #sample(): Row[] {
    return this.#reading(() => [
      ...(this.#db.getRange({ start: keys.states()[0], limit: SAMPLE_ROWS }) as Iterable<Row>),
    ]);
  }

  get(key: Uint8Array): Uint8Array | undefined {
    const gap = this.#gaps.get(key[PREFIX_BYTES]);
    if (gap !== undefined && isInGap(key, gap) && gap.log === machineOfKey(key)) return undefined;
    const value = this.#found(key);
    if (value !== undefined) return value;
    this.#requireOrder(() => this.#isAbsent(key));
    return undefined;
  }

  #isAbsent(key: Uint8Array): boolean {
    const gap = gapAt(this.#live.lending, this.#withEdges({ start: key }));
    if (gap !== undefined) this.#gaps.set(key[PREFIX_BYTES], { ...gap, log: machineOfKey(key) });
    return gap !== undefined;
  }

  /** A read of a state machine's rows throws `Damage` if one of them may hide at its edges. Offline, all rows are checked first. */
  #withEdges(range: KeyRange, file = this.#live): KeyRange {
    const log = machineOfKey(range.start);
    if (log === undefined || !this.hasChecksums || this.#options.isReadOnly === true) return range;
    const within = range.transaction === undefined ? {} : { transaction: range.transaction };
    const rows: SeenRows = {
      get: (key) => (key.length === 0 || key.length > LMDB_KEY_BYTES_MAX ? undefined : this.#found(key, within, file)),
      range: (start, end) => this.#read({ start, end, ...within }, false, file),
    };
    return {
      ...range,
      onEdge: (key) => {
        this.#edges.check(rows, log, key);
      },
    };
  }

  #found(key: Uint8Array, within?: Pick<KeyRange, 'transaction'>, { lending } = this.#live): Uint8Array | undefined {
    try {
      const lent = lending.get(key, within);
      return lent === undefined ? undefined : this.#checked(key, lent);
    } catch (error) {
      throw this.#readError(error);
    }
  }

  range(from: Uint8Array, below: Uint8Array): Iterable<Row> {
    return this.#read({ start: from, end: below });
  }

  /** Every row, in the order in which it lies in the tree. A range would end at a key that has changed to a greater one. */
  all(): Iterable<Row> {
    return this.#read({ start: keys.identity() });
  }

  descending(from: Uint8Array, to: Uint8Array): Iterable<Row> {
    return this.#read({ start: to, end: from, reverse: true, inclusiveEnd: true });
  }

  pass(from: Uint8Array, below: Uint8Array, most: number): Passed {
    return this.#pass({ start: from, end: below }, most);
  }

  snapshot(): RowSnapshot {
    const file = this.#live;
    // The transaction that all reads share may have begun before the last commit.
    file.db.resetReadTxn();
    const transaction = file.db.useReadTransaction();
    this.#usage = undefined;
    const { spare, end } = this.#file([]);
    const mark = { spare, end };
    this.#snapshots.add(mark);
    file.beginRead();
    let isOpen = true;
    const within = { transaction };
    const range: RowSnapshot['range'] = (start, end) => this.#read({ start, end, transaction }, true, file);
    return {
      // A range that finds nothing checks the keys beside it.
      get: (key) => this.#found(key, within, file) ?? [...range(key, after(key))][0]?.value,
      range,
      pass: (from, below, most) => this.#pass({ start: from, end: below, transaction }, most, file),
      // Well before the disk is nearly full, because stores refuse writes from then on.
      isTooCostly: () => (file !== this.#live || this.#file().end > end) && isShort(this.space, 2),
      close: () => {
        if (!isOpen) return;
        isOpen = false;
        this.#snapshots.delete(mark);
        transaction.done();
        file.endRead();
      },
    };
  }

  /**
   * A changed key keeps its place in the tree, and so does a changed copy of a key in an inner page. Searches that pass it then miss sound
   * rows of any log, also rows that are written later. No removal reaches it, so no copy of a log repairs that.
   */
  *checkKeys(): Generator<void, void> {
    for (let start = this.#checkKeysFrom(keys.identity()); start !== undefined; start = this.#checkKeysFrom(start))
      yield;
  }

  /** Returns the key to go on from; undefined after the last one. */
  #checkKeysFrom(start: Uint8Array): Uint8Array | undefined {
    // A search for the first key could jump over a damaged one.
    const from = Buffer.compare(start, keys.identity()) === 0 ? { start: undefined as never } : { start };
    const some = this.#reading(() => [...this.#db.getKeys({ ...from, limit: KEYS_AT_ONCE })]);
    const [first] = some;
    if (first !== undefined && !this.#reading(() => beginsAt(this.#db, { start }, first))) this.#throwMisplaced();
    let bytes = 0;
    for (const [at, key] of some.entries()) {
      const order = Buffer.compare(some[at - 1] ?? start, key);
      const isInOrder = order < 0 || (order === 0 && at === 0);
      const value = isInOrder ? this.#reading(() => this.#db.getBinaryFast(key)) : undefined;
      if (value === undefined) this.#throwMisplaced();
      // A lookup reads the value, too.
      bytes += value.length;
      if (order < 0 && bytes >= KEY_CHECK_BYTES) return key;
    }
    if (some.length < KEYS_AT_ONCE && !this.#reading(() => endsAt(this.#db, { start }, some.at(-1))))
      this.#throwMisplaced();
    return some[KEYS_AT_ONCE - 1];
  }

  #throwMisplaced(): never {
    if (this.#options.isReadOnly !== true) markMisplacedKey(this.#options.folder);
    throw new StoreDamage(this.#options.folder, 'a key in data.mdb is out of order');
  }

  #reading<T>(read: () => T): T {
    try {
      return read();
    } catch (error) {
      throw this.#readError(error);
    }
  }

  /** No checksum is read between the edges, so the keys there must be in order with their neighbours. */
  #pass(given: KeyRange, most: number, file = this.#live): Passed {
    const db = file.lending;
    const range = this.#withEdges(given, file);
    // LMDB skips rows without looking at them.
    const keysAt = (offset: number, limit: number): Uint8Array[] =>
      this.#reading(() => [...db.getKeys({ offset, limit, ...range })]);
    const begin = keysAt(0, 2);
    const [first] = begin;
    if (first !== undefined) {
      const before = Math.min(most, 1);
      const near = keysAt(most - before, before + 2);
      this.#requireOrder(
        () => beginsAt(db, range, first) && isInPlace(db, range, first) && areInOrder(begin) && areInOrder(near),
      );
      range.onEdge?.(first);
      const next = near[before];
      if (next !== undefined) return { count: most, next };
    }
    const count = first === undefined ? 0 : this.#reading(() => db.getKeysCount({ ...range }));
    const [last] = count === 0 ? [] : keysAt(count - 1, 1);
    this.#requireOrder(() => endsAt(db, range, last));
    if (last !== undefined) range.onEdge?.(last);
    return { count, next: undefined };
  }

  *#read(options: KeyRange & RangeOptions, checksEdges = true, file = this.#live): Generator<Row, void> {
    const db = file.lending;
    const rows = (db.getRange(options) as Iterable<Row>)[Symbol.iterator]();
    // The range may be read over several turns, and its end must be checked against the same rows.
    const transaction = options.transaction ?? db.useReadTransaction();
    if (options.transaction !== undefined) (transaction as Counted).use();
    const range = checksEdges ? this.#withEdges({ ...options, transaction }, file) : { ...options, transaction };
    let last: Uint8Array | undefined;
    file.beginRead();
    try {
      for (let row = this.#next(rows); row !== undefined; row = this.#next(rows)) {
        const { key } = row;
        const value = this.#checked(key, row.value);
        if (last === undefined) this.#requireEdge(beginsAt, db, range, key);
        last = key;
        yield { key, value };
      }
      this.#requireEdge(endsAt, db, range, last);
    } finally {
      rows.return?.();
      transaction.done();
      file.endRead();
    }
  }

  /** Throws StoreDamage if misplaced keys hide rows. Offline, damage must not keep sound logs from a restore, which scans the whole file first. */
  #requireOrder(isInOrder: () => boolean): void {
    if (this.#options.isReadOnly !== true && !this.#reading(isInOrder)) this.#throwMisplaced();
  }

  /** A closure in the loop of a range would cost memory for each row. */
  #requireEdge<Edge extends unknown[]>(isAt: (...edge: Edge) => boolean, ...edge: Edge): void {
    this.#requireOrder(() => isAt(...edge));
  }

  #next(rows: Iterator<Row>): Row | undefined {
    try {
      const next = rows.next();
      return next.done === true ? undefined : next.value;
    } catch (error) {
      throw this.#readError(error);
    }
  }

  /** LMDB finds only damage to its own pages, which hold the rows of any log; then it refuses all that is read with this one. */
  #readError(error: unknown): unknown {
    const isOfLmdb = typeof (error as { readonly code?: unknown } | undefined)?.code === 'number';
    return isOfLmdb ? new StoreDamage(this.#options.folder, messageOf(error), error) : error;
  }

  commit(changes: readonly Change[], noSpace?: () => Error): Promise<void> {
    // What an opening would tidy lies above the end of its log, where nothing is read.
    if (changes.length === 0 || this.#options.isReadOnly === true) return Promise.resolve();
    const amount = amountOf(changes);
    if (this.#waiting === undefined && this.#fits(amount)) return this.#writeBeside(changes, amount);
    const written = this.#written(this.#waiting, changes);
    const waiting: Promise<void> = written
      .catch(() => undefined)
      .then(() => {
        if (this.#waiting === waiting) this.#waiting = undefined;
      });
    this.#waiting = waiting;
    return noSpace === undefined ? written : this.#impatient.wait(written, noSpace);
  }

  async flush(): Promise<void> {
    if (this.#options.isReadOnly === true) return;
    const identity = this.#owesTransaction ? this.#identity() : undefined;
    if (identity !== undefined && hasSpace(this.#options.folder, SMALL_BYTES)) {
      this.#owesTransaction = false;
      await this.#db.put(keys.identity(), identity).catch(async (error: unknown) => {
        // Nothing else can spoil a transaction of one small row.
        throw await this.#writeError(error, [...DAMAGE_CODES, BAD_TXN]);
      });
      this.#usage = undefined;
    }
    await this.#db.flushed;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#endShrinking();
    for (const { db } of [...this.#replaced.keys(), this.#live]) await db.close();
  }

  get fileUse(): FileUse {
    const { used, end } = this.#file();
    return { used, free: end - used };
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
      while (this.#underWay.size > 0) await Promise.all(this.#underWay.keys());
      this.#requireSpaceToShrink();
      shrinking.replace(old);
    } catch (error) {
      await this.#endShrinking();
      if (error instanceof SynodError) throw error;
      throw new SynodError('UNAVAILABLE', `data.mdb cannot be shrunk: ${diskErrorText(error, folder)}`, 'none', error);
    }
    this.#replaced.set(old, this.#file().end);
    this.#live = shrinking.file;
    this.#usage = undefined;
    this.#shrinking = undefined;
    // They hold no page of the new file.
    this.#snapshots.clear();
    try {
      onReplaced?.();
      shrinking.finish();
    } catch (error) {
      throw new SynodError(
        'DATA_LOSS',
        `the learner's store could not be synced: ${diskErrorText(error, folder)}`,
        'unknown',
        error,
      );
    }
    this.#keepTail();
    const closed = old.closeWhenUnread().then(() => this.#replaced.delete(old));
    if (!old.isRead) await closed;
  }

  /** The rest of the copy must fit beside the file, and must not be what makes stores refuse writes. */
  #requireSpaceToShrink(): void {
    if (this.#isClosed) throw new SynodError('CANCELLED', 'the store is closed');
    const { folder } = this.#options;
    const copied = this.#shrinking === undefined ? 0 : usageOf(this.#shrinking.file.db.getStats()).used;
    const needed = Math.max(0, this.#file().used - copied) + STEP_BYTES;
    const { space } = this;
    const wouldBeShort = !isShort(space) && isShort({ ...space, left: space.left - needed });
    const hasFiles = (spaceIn(folder)?.files ?? Infinity) >= STORE_FILES;
    if (this.#waiting === undefined && hasFiles && hasSpace(folder, needed) && !wouldBeShort) return;
    const text = `data.mdb cannot be shrunk: the disk cannot spare ${needed} bytes for a copy of what is in use (${spaceText(folder)})`;
    throw new SynodError('RESOURCE_EXHAUSTED', text);
  }

  async #endShrinking(): Promise<void> {
    const shrinking = this.#shrinking;
    this.#shrinking = undefined;
    await shrinking?.discard();
  }

  giveUp(log: number): void {
    this.#givenUp.add(log);
  }

  /** Writes a transaction while others may be under way: copies commit beside the saves. */
  #writeBeside(changes: readonly Change[], amount: Amount): Promise<void> {
    const written = this.#write(changes);
    const ended: Promise<unknown> = written.catch(() => undefined).then(() => this.#underWay.delete(ended));
    this.#underWay.set(ended, neededFor(this.#file(), amount));
    return written;
  }

  /** Writes a transaction alone, once there is space for it. */
  async #written(before: Promise<void> | undefined, all: readonly Change[]): Promise<void> {
    await Promise.all([before, ...this.#underWay.keys()]);
    const { folder, onFull } = this.#options;
    let changes = this.#givenUp.without(all);
    if (!this.#fits(amountOf(changes))) {
      if (onFull === undefined) throw new WriteFailure(fullText(folder));
      onFull(fullText(folder));
      do {
        if (!(await this.#makeSpace())) await this.#impatient.dismiss(AGAIN_MS);
        changes = this.#givenUp.without(all);
      } while (!this.#fits(amountOf(changes)));
      onFull(undefined);
    }
    await this.#write(changes);
  }

  /** Removes some rows that were given up. False if there are none, or there is no space even for that. */
  async #makeSpace(): Promise<boolean> {
    const range = (start: Uint8Array, end: Uint8Array): Iterable<Row> => this.#read({ start, end }, false);
    const next = this.#snapshots.size === 0 ? this.#givenUp.next({ range }) : undefined;
    if (next === undefined) return false;
    const { log, removals } = next;
    // This may use the reserve, and the tail of the file: nothing else gives space back.
    while (removals.length > 0 && !this.#fits(amountOf(removals), 0)) removals.length >>= 1;
    if (removals.length === 0) return false;
    // LMDB uses pages again only after a later transaction is on disk, too.
    for (const changes of [removals, []]) {
      await this.#write([...discarding(log), ...changes]);
      await this.#db.flushed;
    }
    this.#hasMadeSpace = true;
    return true;
  }

  /**
   * Whether a transaction and the reserve fit into the free bytes of the disk and the free pages of the file together. To shrink
   * the file takes space, so these pages are all that a removal gives. Without a reserve, the tail of the file counts, too.
   */
  #fits(amount: Amount, reserve = RESERVE_BYTES): boolean {
    const file = this.#file();
    return this.#hasBytes(neededFor(file, amount), file, reserve);
  }

  #hasBytes(wanted: number, { spare, end }: Usage, reserve = RESERVE_BYTES): boolean {
    const tail = reserve === 0 ? tailOf(this.#options.folder, end) : 0;
    let needed = wanted;
    for (const bytes of this.#underWay.values()) needed += bytes;
    const free = spaceIn(this.#options.folder)?.free ?? Infinity;
    if (free >= RESERVE_BYTES) this.#hasMadeSpace = false;
    // Free pages may lie too far apart for a large value. So they stand in for the reserve only after a log was removed to free them.
    if (free < reserve && (this.#snapshots.size > 0 || !this.#hasMadeSpace)) return false;
    return free + spare + tail >= Math.max(SMALL_BYTES, needed) + reserve;
  }

  hasSpaceFor(command: Amount, unsaved = NO_CHANGES): boolean {
    const file = this.#file();
    const needed = neededFor(file, command, unsaved) + LEFT_BYTES;
    return this.#waiting === undefined && this.#hasBytes(needed, file);
  }

  get isNearlyFull(): boolean {
    return isShort(this.space);
  }

  get space(): SpaceLeft {
    const { free, total } = spaceIn(this.#options.folder) ?? { free: Infinity, total: Infinity };
    const file = this.#file();
    const { spare } = file;
    let pinned = this.#snapshots.size === 0 ? 0 : this.#file([]).spare - spare;
    for (const bytes of this.#replaced.values()) pinned += bytes;
    return { left: free + spare, pinned, ...marginsOf(total, file) };
  }

  /** `spare`: half the bytes of the pages that can be used again while `snapshots` are open. */
  #file(snapshots: Iterable<Pinned> = this.#snapshots): Usage {
    const usage = (this.#usage ??= usageOf(this.#db.getStats()));
    let { spare } = usage;
    // Once the file has grown, no free page counts: LMDB found none that it could use.
    for (const snapshot of snapshots) spare = Math.min(spare, usage.end > snapshot.end ? 0 : snapshot.spare);
    return { ...usage, spare: Math.max(0, spare) };
  }

  /** A copy of the value. */
  #checked(key: Uint8Array, lent: Uint8Array): Uint8Array {
    return this.hasChecksums ? (unsealed(key, lent) ?? DAMAGED) : briefPart(lent, 0, lent.length);
  }

  async #write(changes: readonly Change[]): Promise<void> {
    // Such a key was never written, so it was read from a damaged page.
    if (changes.some(({ key, value }) => value === undefined && key.length > LMDB_KEY_BYTES_MAX))
      throw new StoreDamage(this.#options.folder, 'a key is longer than LMDB allows');
    this.#owesTransaction = changes.length >= MANY_CHANGES && isShort(this.space, 2);
    const { keyBytes, valueBytes } = this.#snapshots.size === 0 ? NO_CHANGES : amountOf(changes);
    for (const snapshot of this.#snapshots) snapshot.spare -= keyBytes + valueBytes;
    const room = new Room();
    const stored = this.hasChecksums ? (key: Uint8Array, value: Uint8Array) => sealed(key, value, room) : undefined;
    try {
      await this.#live.write(changes, stored);
    } catch (error) {
      throw await this.#writeError(error, DAMAGE_CODES);
    } finally {
      this.#gaps.clear();
      this.#usage = undefined;
    }
    if (this.#shrinking !== undefined) await this.#shrinking.add(changes, stored);
    room.release();
    this.#keepTail();
  }

  /** Only a write reads the list of free pages, so damage there shows in no read. */
  async #writeError(error: unknown, damageCodes: readonly number[]): Promise<Error> {
    const { folder } = this.#options;
    const reason = await reasonOf(error);
    const { code = 0 } = (reason ?? {}) as { readonly code?: number };
    if (damageCodes.includes(code)) return new StoreDamage(folder, messageOf(reason), error);
    const mayBeDamage = code === BAD_TXN || code === constants.errno.EFBIG;
    return new WriteFailure(diskErrorText(reason, folder) + (mayBeDamage ? DAMAGE_HINT : ''), { cause: error });
  }

  /** Only for a store that waits for space. A small one needs none: it could not free as much as the reserve. */
  #keepTail(): void {
    const { folder, onFull } = this.#options;
    if (onFull === undefined || this.#isClosed) return;
    try {
      const { used, end } = this.#file();
      if (used >= RESERVE_BYTES && hasSpace(folder, 2 * TAIL_BYTES)) keepTail(folder, end);
    } catch {
      // The transaction is committed, and the next one tries again.
    }
  }
}

/** Throws RESOURCE_EXHAUSTED. LMDB maps files into memory; a page of them for which there is no space would end the process without a word. */
function requireSpaceToOpen(folder: string): void {
  // A start that found no space, or a copy of the folder, may have left the file without its blocks.
  const isNew = lockFileBytes(folder) === 0;
  if (isNew && (!hasSpace(folder, 0) || (spaceIn(folder)?.files ?? Infinity) < STORE_FILES))
    throw new SynodError('RESOURCE_EXHAUSTED', `the learner's store cannot be opened: ${fullText(folder)}`);
}

/** LMDB knows the last synced transaction of a store with an early head only in the mode that wrote it. */
function syncOptions(rollsBack: boolean): { overlappingSync: boolean; safeRestore: boolean } {
  return { overlappingSync: rollsBack, safeRestore: rollsBack };
}

/** The file when a snapshot began. Bytes. */
interface Pinned {
  /** Less what was written since. */
  spare: number;
  readonly end: number;
}

function hasSpace(folder: string, bytes: number): boolean {
  return (spaceIn(folder)?.free ?? Infinity) >= bytes + RESERVE_BYTES;
}
