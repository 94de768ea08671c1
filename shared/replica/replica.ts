/**
 * A learner's database: all its logs (`stored-log.ts`) on one set of rows. What is applied can be read at once, and `save` brings all
 * of it to the disk in one transaction.
 *
 * After a failed write or sync the whole replica has failed. All later calls throw the same error, and the owner must end the
 * process (R4).
 */
import { SynodError } from '#shared/base/errors.ts';
import { allLogsMax, RESERVED_LOG_PREFIX } from '#shared/base/limits.ts';
import { StoreState } from '#shared/kv/state.ts';
import { atOnce } from '#shared/kv/steps.ts';
import type { Steps } from '#shared/kv/steps.ts';
import { MACHINE_LOG_PREFIX, RETENTION_LOG, STORES_LOG } from '#shared/machine/machines.ts';
import { endedKey, tombstoneIn } from '#shared/machine/retention.ts';
import type { Retention } from '#shared/machine/retention.ts';
import type { EarlierRequest } from '#shared/machine/requests.ts';
import { Sessions } from '#shared/machine/sessions.ts';
import type { SessionLimits } from '#shared/machine/sessions.ts';
import type { MachineOf, ReadableRows } from '#shared/machine/state-machine.ts';
import { isStoreLog } from '#shared/machine/stores.ts';
import { checkLog } from './check.ts';
import { CopyIn, CopyOut } from './copies.ts';
import type { CopyHeader } from './copies.ts';
import { Damage, droppedError, endedError, indexTooLarge, stoppedError } from './damage.ts';
import { CHECKPOINT_SPACING, DIGEST_OF_NOTHING } from './digest.ts';
import type { CheckpointSpacing, Hash } from './digest.ts';
import type { FileUse, RowDisk, Space } from './disk.ts';
import { readBatches, readEntries } from './entries.ts';
import { openIdentity } from './identity.ts';
import { keys, KINDS, PREFIX_BYTES } from './keys.ts';
import { KnownAcceptors } from './known-acceptors.ts';
import { LogNumbers } from './log-numbers.ts';
import { newProgress } from './progress.ts';
import { readResult } from './request-rows.ts';
import { Rows } from './rows.ts';
import { Saver } from './saver.ts';
import { SessionCache } from './session-cache.ts';
import { ReplicaStoreRows } from './store-rows.ts';
import { StoredLog } from './stored-log.ts';
import type { LogContext } from './stored-log.ts';
import { verifyMachineRows, viewMachine } from './stored-machine.ts';
import type { StoredStore } from './stored-store.ts';
import type {
  ChosenBatch,
  LogProgress,
  ReadLimits,
  ReplicaEvent,
  ReplicaIdentity,
  Stopped,
  StoredEntry,
} from './types.ts';
import type { Room } from './upgrade/old-store.ts';

export interface ReplicaOptions {
  /** The expected identity. Its disk id is used only if the replica is new. */
  readonly identity: ReplicaIdentity;
  readonly newHash: () => Hash;
  /** The state machines of logs other than stores. Default: none. */
  readonly machineOf?: MachineOf;
  /** Bytes of memory for cached session tables. Default 64 MiB. */
  readonly cacheBytesMax?: number;
  /**
   * Maximum bytes of memory for the changes of one state machine command. Exceeding it stops the log. Default: no
   * limit.
   */
  readonly commandBytesMax?: number;
  /** Session rows are written after this many slots. Default 4,096. */
  readonly saveSlots?: number;
  readonly checkpoints?: Partial<CheckpointSpacing>;
  /** Limits for sessions, the same at all members. Default: those of `LIMITS`. */
  readonly sessions?: SessionLimits;
  /** For a point-in-time restore: the store of `log` ignores all commands once it has reached `revision`. */
  readonly upTo?: { readonly log: string; readonly revision: number } | undefined;
  /**
   * Called for each log whose progress row, and so its name, is corrupt. The replica forgets that log, and the learner
   * learns it again under a new number.
   */
  readonly onUnnamed?: (number: number) => void;
}

/** One call of `retain` removes at most this many batches. */
const REMOVED_AT_ONCE = 10_000;

export class Replica {
  readonly identity: ReplicaIdentity;
  readonly known: KnownAcceptors;
  /**
   * Maximum bytes of memory for the indexes of all stores. Beyond it, the largest stores are stopped at this learner.
   */
  indexBytesMax = Infinity;
  readonly #disk: RowDisk;
  readonly #rows: Rows;
  readonly #saver: Saver;
  readonly #context: LogContext;
  #wasChecked = false;
  readonly #numbers: LogNumbers;
  readonly #logs = new Map<string, StoredLog>();
  /** The logs that have a state machine or a store, which are usually few. */
  readonly #withRows = new Set<StoredLog>();
  readonly #listeners: ((event: ReplicaEvent) => void)[] = [];

  private constructor(disk: RowDisk, options: ReplicaOptions) {
    const {
      newHash,
      machineOf = () => undefined,
      commandBytesMax = Infinity,
      saveSlots = 4_096,
      sessions,
      upTo,
    } = options;
    const rows = new Rows(disk);
    const emit = (event: ReplicaEvent): void => this.#listeners.forEach((listener) => listener(event));
    this.identity = openIdentity(rows, options.identity);
    this.known = new KnownAcceptors(rows);
    this.#disk = disk;
    this.#rows = rows;
    this.#saver = new Saver(rows, disk, this.known, emit);
    this.#numbers = new LogNumbers(rows);
    this.#context = {
      ...{ rows, saver: this.#saver, emit, newHash, machineOf, commandBytesMax, saveSlots, sessions },
      cache: new SessionCache(options.cacheBytesMax ?? 64 * 1024 * 1024),
      checkpoints: { ...CHECKPOINT_SPACING, ...options.checkpoints },
      untidy: new Set(),
      lastRevision: (log) => (log === upTo?.log ? upTo.revision : Infinity),
      roomLeft: () => this.#roomLeft(),
    };
    for (const progress of this.#numbers.readLogs(this.checkpointSlots, options.onUnnamed))
      this.#add(new StoredLog(progress, this.#context));
  }

  /** Rejects with FAILED_PRECONDITION if the disk belongs to another learner or has another format, and with DATA_LOSS for damage. */
  static async open(disk: RowDisk, options: ReplicaOptions): Promise<Replica> {
    const replica = new Replica(disk, options);
    // The save also syncs whatever a previous process wrote and may not have synced.
    await replica.save();
    return replica;
  }

  listen(listener: (event: ReplicaEvent) => void): void {
    this.#listeners.push(listener);
  }

  /** A checkpoint comes at every multiple of this many slots. */
  get checkpointSlots(): number {
    return this.#context.checkpoints.slots;
  }

  // ── logs ───────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Returns a log's positions, or undefined if nothing was ever applied to it. */
  progress(log: string): LogProgress | undefined {
    return this.#logs.get(log)?.status;
  }

  /** All logs, in no particular order. */
  logs(): Iterable<LogProgress> {
    return this.#logs.values().map(({ status }) => status);
  }

  /** The logs with a state machine or a store. */
  logsWithRows(): LogProgress[] {
    return Array.from(this.#withRows, ({ status }) => status);
  }

  names(): Iterable<string> {
    return this.#logs.keys();
  }

  get logCount(): number {
    return this.#logs.size;
  }

  stopped(): Iterable<Stopped> {
    return this.#logs.values().flatMap(({ stopped }) => (stopped === undefined ? [] : [stopped]));
  }

  /** Whether this learner can apply the commands of the log to a store or a state machine. */
  hasMachine(log: string): boolean {
    return isStoreLog(log) || this.#context.machineOf(log) !== undefined;
  }

  /**
   * Returns an error text if the log belongs to a state machine that this learner lacks. The log must then stop, or its
   * commands would count as applied without ever running.
   */
  missingMachine(log: string): string | undefined {
    if (!log.startsWith(MACHINE_LOG_PREFIX) || this.hasMachine(log)) return undefined;
    return `this learner has no state machine "${log.slice(MACHINE_LOG_PREFIX.length)}". Start it with the module of the others (SYNOD_MACHINES)`;
  }

  /** Whether this learner has applied the retention command that ends the log. */
  isEnded(log: string): boolean {
    const number = this.#logs.get(RETENTION_LOG)?.progress.number;
    return number !== undefined && this.#rows.get(keys.content(KINDS.machine, number, endedKey(log))) !== undefined;
  }

  /** Whether the log was ended, and is no longer in the replica. */
  isGone(log: string): boolean {
    return !this.#logs.has(log) && this.isEnded(log);
  }

  /** The tombstones of all logs that were ended. */
  *tombstones(): Iterable<string> {
    const number = this.#logs.get(RETENTION_LOG)?.progress.number;
    for (const [key] of number === undefined ? [] : this.#rows.sizes(...keys.ofLog(KINDS.machine, number))) {
      const tombstone = tombstoneIn(key.subarray(PREFIX_BYTES));
      if (tombstone !== undefined) yield tombstone;
    }
  }

  /** Removes a log from the replica. `sweep` deletes its rows later. */
  end(name: string): void {
    const log = this.#find(name);
    if (log === undefined) return;
    this.#logs.delete(name);
    this.#withRows.delete(log);
    this.#saver.forget(log);
    this.#numbers.discard(log.progress.number);
    log.close();
  }

  // ── applying and saving ────────────────────────────────────────────────────────────────────────────────────────────

  /** Applies chosen values at the end of their log. Yields while the log is being loaded, and within long commands. */
  *apply(chosen: ChosenBatch): Generator<void, void> {
    // Do not recreate an ended log: batches learned before it ended may still have been queued.
    const log = this.#find(chosen.log) ?? (this.isEnded(chosen.log) ? undefined : this.#create(chosen.log));
    if (log === undefined || log.stopped !== undefined) return;
    const missing = this.missingMachine(chosen.log);
    if (missing !== undefined) return void log.stop(missing);
    if (log.store?.needsLoad === true) yield* this.loadStore(chosen.log);
    const [version, indexBytes] = [log.progress.sum.version, log.progress.indexBytes];
    try {
      yield* log.apply(chosen);
    } catch (error) {
      // No entry can cause an error here, but running out of memory can. Fail the replica, because its rows may be
      // ahead of the log's progress and must not be saved.
      this.#saver.fail(error as Error);
      throw error;
    }
    if (log.progress.sum.version !== version && this.#withRows.has(log)) this.#context.untidy.add(log);
    if (log.progress.indexBytes > indexBytes) this.#fitIndexes();
  }

  /** Returns the memory held by the log's state machine command that is in progress, or 0 if there is none. */
  commandBytes(log: string): number {
    return this.#logs.get(log)?.machine?.commandBytes ?? 0;
  }

  isInCommand(log: string): boolean {
    return this.#logs.get(log)?.isInCommand === true;
  }

  /** Estimated bytes of memory of the changes that are applied but not yet committed. */
  get unsavedBytes(): number {
    return this.#saver.unsavedBytes;
  }

  /**
   * Resolves when everything applied before the call is durable, with the number of slots that the last transaction
   * saved.
   */
  save(): Promise<number> {
    return this.#saver.save();
  }

  /** Closes the replica once everything is durable. */
  async close(): Promise<void> {
    try {
      if (!this.#saver.hasFailed) await this.save();
    } finally {
      this.#saver.close();
      for (const log of this.#withRows) log.close();
      await this.#disk.close();
    }
  }

  // ── entries, sessions and digests ──────────────────────────────────────────────────────────────────────────────────

  /** Applied entries from a slot on, in order. Throws OUT_OF_RANGE below the first slot. */
  read(name: string, from: number, limits: ReadLimits): StoredEntry[] {
    const read = (log: StoredLog): StoredEntry[] =>
      readEntries(this.#rows, log.progress, from, log.status.next, limits);
    try {
      return this.#readEntries(name, from, read);
    } catch (error) {
      // If the read has just found damage and stopped the log, retry: the slots below the damage can still be read.
      const { stopped } = this.#logs.get(name) ?? {};
      if (stopped === undefined || from >= stopped.slot) throw error;
      return this.#readEntries(name, from, read);
    }
  }

  /**
   * Returns the chosen batches of [from, upTo); see `readBatches` in `entries.ts`. Throws OUT_OF_RANGE below the first
   * slot.
   */
  readBatches(name: string, from: number, upTo: number, bytesMax: number): ChosenBatch[] {
    return this.#readEntries(name, from, (log) =>
      readBatches(this.#rows, log.progress, from, Math.min(upTo, log.status.next), bytesMax),
    );
  }

  /**
   * Loads a log's session table into memory, yielding now and then. Without this, the first use loads it in one
   * blocking step.
   */
  *load(log: string): Generator<void, void> {
    yield* this.#logs.get(log)?.load() ?? [];
  }

  limitSessionTables(bytes: number): void {
    this.#context.cache.bytesMax = bytes;
  }

  /** Returns a log's session table if it is in memory. The caller must not change it. */
  loadedSessions(log: string): Sessions | undefined {
    return this.#logs.get(log)?.loaded?.sessions;
  }

  /**
   * Exports a log's session table, with the slot up to which it is applied. Returns undefined if that is below `slot`.
   */
  *sessionsAtLeast(
    name: string,
    slot: number,
  ): Generator<void, { readonly next: number; readonly bytes: Uint8Array } | undefined> {
    yield* this.load(name);
    const sessions = this.#find(name)?.requireLoaded().sessions ?? new Sessions(this.#context.sessions);
    const { next } = sessions;
    return next < slot ? undefined : { next, bytes: yield* sessions.export() };
  }

  /** The slot of the last checkpoint of a log. */
  lastCheckpoint(log: string): number {
    return this.#logs.get(log)?.progress.checkpoint ?? 0;
  }

  /** Whether `digestAt` would have to load the session table. */
  needsLoadForDigest(name: string, slot: number): boolean {
    const log = this.#logs.get(name);
    return (
      log?.progress.next === slot &&
      log.progress.checkpoint !== slot &&
      !log.hasDigest &&
      log.stopped?.isDamaged !== true
    );
  }

  /**
   * Returns the digest of the slots below `slot`, which learners compare. It is known only at checkpoints and at the
   * log's end.
   */
  digestAt(name: string, slot: number): Uint8Array | undefined {
    const log = this.#find(name);
    if (log === undefined || log.stopped?.isDamaged === true || slot > log.progress.next) return undefined;
    if (slot === 0) return DIGEST_OF_NOTHING;
    if (slot > log.progress.checkpoint) return slot === log.progress.next ? this.endDigest(name) : undefined;
    const digest = this.#rows.get(keys.checkpoint(log.progress.number, slot, this.checkpointSlots));
    return digest?.length === DIGEST_OF_NOTHING.length ? digest : undefined;
  }

  /** The digest that a copy of the log would have now; undefined if the log is unknown or damaged. */
  endDigest(name: string): Uint8Array | undefined {
    const log = this.#find(name);
    if (log?.hasDigest === false) log.loadAtOnce();
    return log === undefined || log.stopped?.isDamaged === true ? undefined : log.digest();
  }

  // ── state machines and stores ──────────────────────────────────────────────────────────────────────────────────────

  /**
   * Runs a read-only query on a log's state machine. Throws FAILED_PRECONDITION if the log has none, `stoppedError` if
   * it is stopped, and whatever the machine throws.
   */
  ask(name: string, question: Uint8Array): Uint8Array {
    // Verify the (short) list of stores first. A store whose row was lost would count as deleted, and its log would be
    // ended at all members.
    if (name === STORES_LOG) this.requireWhole(name);
    return this.#readRows(name, ({ machine }) => {
      if (machine === undefined) throw new SynodError('FAILED_PRECONDITION', `log "${name}" has no state machine`);
      return machine.ask(question);
    });
  }

  /** Looks up a request id among the entries applied here. Call `load` first. Throws like `ask`. */
  findRequest(name: string, tag: Uint8Array): EarlierRequest | undefined {
    return this.#logs.has(name)
      ? this.#readRows(name, (log) => log.requireLoaded().sessions.requests.find(tag))
      : undefined;
  }

  /**
   * Returns the result of the request that took effect in this slot. Throws like `ask`, and FAILED_PRECONDITION if the
   * result was not stored.
   */
  resultOfRequest(name: string, slot: number): Uint8Array {
    return this.#readRows(name, ({ progress }) => readResult(this.#rows, progress, slot));
  }

  /** Calls `read` with the rows of a log's state machine, which are valid only during the call. Throws like `ask`. */
  view<T>(name: string, read: (rows: ReadableRows) => T): T {
    return this.#readRows(name, ({ progress }) => viewMachine(this.#rows, progress, read));
  }

  /**
   * R16: verifies all rows of a state machine, without yielding. Call this before those rows decide that data of other
   * logs is deleted. Throws like `ask`.
   */
  requireWhole(name: string): void {
    this.#readRows(name, ({ progress }) => atOnce(verifyMachineRows(this.#rows, progress)));
  }

  /** Returns a log's store. Undefined if it is not loaded, is stopped, or has had no command in the current format. */
  store(log: string): StoreState | undefined {
    return this.#logs.get(log)?.store?.state;
  }

  /** Returns a store's revision, without needing to load the store. Throws like `ask`. */
  storeRevision(log: string): number {
    return this.#readRows(log, ({ store }) => (store as StoredStore).revision);
  }

  /** Returns a store without keys that belongs to no log. The caller must not change it. */
  emptyStore(): StoreState {
    return new StoreState(new ReplicaStoreRows(this.#rows, newProgress('', 0)));
  }

  /** Whether a log's store is still in the layout of Synod 0.3.0 or earlier. The next command converts it. */
  hasOldStore(log: string): boolean {
    return this.#logs.get(log)?.store?.isOld === true;
  }

  needsStoreLoad(name: string): boolean {
    const log = this.#logs.get(name);
    return log?.store?.needsLoad === true && log.stopped === undefined;
  }

  /** Builds a store's index. Damage or a lack of memory stops its log. Calls for one log must not overlap. */
  *loadStore(name: string): Steps<void> {
    this.#fitIndexes();
    yield* this.#logs.get(name)?.loadStore() ?? [];
  }

  /**
   * For offline tools: returns a log's store, converting an old layout if necessary. Nothing may be applied to the log
   * afterwards.
   */
  openStore(name: string): StoreState {
    atOnce(this.loadStore(name));
    return this.#readRows(name, ({ store }) => store?.state ?? atOnce((store as StoredStore).convert()));
  }

  /**
   * Handles an error from reading a store, and returns the error for the client. Damage stops the log, unless a copy
   * has replaced the store meanwhile.
   */
  onStoreError(name: string, state: StoreState, error: unknown): unknown {
    const log = this.#logs.get(name);
    if (log?.store?.state === state) return log.onReadError(error);
    return error instanceof Damage
      ? new SynodError('UNAVAILABLE', `the store was replaced while it was read: ${error.what}`)
      : error;
  }

  /** An estimate of the memory for the indexes of the stores that are not stopped, whether they are loaded yet or not. */
  get indexBytes(): number {
    return this.#withRows
      .values()
      .reduce((sum, log) => sum + (log.stopped === undefined ? log.progress.indexBytes : 0), 0);
  }

  #roomLeft(): Room {
    let [indexBytes, diskBytes] = [this.indexBytesMax - this.indexBytes, this.space.left - this.space.reserve / 2];
    for (const { store } of this.#withRows) {
      indexBytes -= store?.claim?.indexBytes ?? 0;
      diskBytes -= store?.claim?.diskBytes ?? 0;
    }
    return { indexBytes, diskBytes };
  }

  /** Stops the largest stores until the others fit. */
  #fitIndexes(): void {
    for (let needed = this.indexBytes; needed > this.indexBytesMax; needed = this.indexBytes) {
      const running = this.#withRows.values().filter(({ stopped }) => stopped === undefined);
      const largest = running.reduce((a, b) => (b.progress.indexBytes > a.progress.indexBytes ? b : a));
      largest.stop(indexTooLarge(largest.progress.indexBytes, needed - this.indexBytesMax).message);
    }
  }

  // ── copies ─────────────────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Starts an outgoing copy of a log, even a stopped one. Throws NOT_FOUND for an unknown log, and FAILED_PRECONDITION
   * for a damaged one.
   */
  copyOut(name: string): CopyOut {
    const log = this.#find(name);
    if (log === undefined) throw new SynodError('NOT_FOUND', `log "${name}" is not known here`);
    if (log.stopped?.isDamaged === true) throw new SynodError('FAILED_PRECONDITION', log.stopped.reason);
    return new CopyOut(log, this.#context);
  }

  /**
   * Starts an incoming copy of a log. Unless `mayDiffer` is set, the checkpoints of a log without a state machine must
   * match the local ones.
   */
  copyIn(header: CopyHeader, mayDiffer = false): CopyIn {
    const here = this.#requireReplaceable(header);
    // A log with a state machine is exempt, because corrupt rows may have made its local digests wrong.
    const sameAs = mayDiffer || here?.hasRows === true ? undefined : here?.progress;
    return new CopyIn(header, this.#numbers.reserve(), this.#context, sameAs);
  }

  /**
   * Verifies a copy after its last rows, and builds the store's index if there is memory for it. If the local log is
   * damaged, the order of all keys on disk is checked first: a misplaced key that caused the damage would hide rows of
   * the copy too.
   */
  *complete(copy: CopyIn): Generator<void, void> {
    if (this.#logs.get(copy.header.log)?.stopped?.isDamaged === true) yield* this.checkKeys();
    const log = yield* copy.verify();
    if (log.progress.indexBytes <= this.indexBytesMax - this.indexBytes) yield* log.loadStore();
    if (log.stopped !== undefined) throw new SynodError('DATA_LOSS', `the copy is damaged: ${log.stopped.reason}`);
  }

  /**
   * Replaces the log with a completed copy. `source` is the learner that sent it, or 0. The next save makes this
   * durable.
   */
  adopt(copy: CopyIn, source = 0): void {
    const { header, log } = copy;
    const here = this.#requireReplaceable(header);
    if (log === undefined) throw new SynodError('INTERNAL', `the copy of log "${header.log}" is not complete`);
    // Carry over the durable position that acceptors were given. It is still true, because the disk has the old rows
    // until the next save.
    log.held = here?.status.held ?? 0;
    // A restore passes 0, which clears the recorded source: the ids of the old cluster's learners mean nothing in the
    // new one.
    log.progress.source = source === 0 ? 0 : log.progress.source || source;
    this.end(header.log);
    this.#numbers.use(log.progress.number);
    this.#add(log);
    this.#saver.touch(log);
    copy.isAdopted = true;
  }

  /** Discards the rows of a copy, unless it was adopted. */
  abandon({ number, log, isAdopted }: CopyIn): void {
    if (isAdopted) return;
    log?.close();
    this.#numbers.discard(number);
  }

  /** Records that other learners have confirmed the digest of a copied log. */
  confirm(name: string): void {
    const log = this.#logs.get(name);
    if (log === undefined || log.progress.source === 0) return;
    log.progress.source = 0;
    this.#saver.touch(log);
  }

  /** Stops a log whose state is known to be wrong. It counts as damaged until a copy replaces it. */
  distrust(name: string, reason: string): void {
    const log = this.#logs.get(name);
    log?.stop(reason, true, log.status.next);
  }

  #requireReplaceable({ log: name, next }: CopyHeader): StoredLog | undefined {
    const here = this.#find(name);
    if (this.isEnded(name)) throw endedError(name);
    const why = here === undefined ? this.#stopUnlessPlace(name) : undefined;
    if (why !== undefined) throw new SynodError('RESOURCE_EXHAUSTED', why);
    const applied = here?.progress.next ?? 0;
    if (next >= applied) return here;
    const text = `the copy of log "${name}" ends before slot ${next}; this learner has applied the slots below ${applied}`;
    throw new SynodError('OUT_OF_RANGE', text);
  }

  // ── the disk ───────────────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Applies a retention policy: drops the entries below `below` and those beyond the latest `slots` and `bytes`, but
   * none from `upTo` on. The entries since the last checkpoint always stay. Returns false if more could be dropped
   * after `load`.
   */
  retain(name: string, { below, slots = Infinity, bytes = Infinity }: Retention, upTo = Infinity): boolean {
    const log = this.#find(name);
    if (log === undefined || log.stopped !== undefined) return true;
    return log.retain(Math.max(below, log.progress.next - slots), bytes, upTo, REMOVED_AT_ONCE);
  }

  /** Deletes at most `count` obsolete rows. Returns false if there were none; otherwise call it again after a save. */
  sweep(count: number): boolean {
    this.#saver.assertSound();
    let left = count;
    for (const log of this.#context.untidy) {
      if ((left -= log.tidy(left)) === 0) return true;
      this.#context.untidy.delete(log);
    }
    return left - this.#numbers.sweep(left) < count;
  }

  /**
   * Discards the rows of logs whose names are corrupt. Call this only when no log is missing data, because those rows
   * may be the last copy.
   */
  discardUnnamed(): void {
    this.#numbers.discardUnnamed();
  }

  get space(): Space {
    return this.#disk.space;
  }

  get isNearlyFull(): boolean {
    const { left, reserve } = this.space;
    return left < reserve;
  }

  get fileUse(): FileUse {
    return this.#disk.fileUse;
  }

  /** See `RowDisk.shrink`. */
  async shrink(pause: () => Promise<void>): Promise<void> {
    try {
      await this.#disk.shrink(() => pause().then(() => this.#saver.assertSound()));
    } catch (error) {
      if (error instanceof SynodError && error.code === 'DATA_LOSS') this.#saver.fail(error);
      throw error;
    }
  }

  /** Scans all logs, or only one, for damage. Yields after every few hundred kilobytes. */
  *check(only?: string): Generator<void, void> {
    const isAtStart = !this.#wasChecked;
    this.#wasChecked = true;
    for (const name of only === undefined ? [...this.#logs.keys()] : [only]) {
      const log = this.#logs.get(name);
      // Scan stopped logs too, because damage may be why a command failed. Skip those whose state machine is missing,
      // because a copy could not repair them.
      if (log === undefined || (log.stopped !== undefined && this.missingMachine(name) !== undefined)) continue;
      // Only the first scan may skip a store's rows because loading has just verified them. For later scans, the load
      // may be long ago.
      log.isFreshlyLoaded &&= isAtStart;
      yield* checkLog(log, this.#context);
      yield;
    }
  }

  /**
   * R16: checks that the keys on disk are in order. A misplaced key can hide rows of any log, so it fails the whole
   * replica.
   */
  *checkKeys(): Generator<void, void> {
    try {
      yield* this.#disk.checkKeys();
    } catch (error) {
      this.#saver.fail(error as Error);
    }
  }

  // ── one log ────────────────────────────────────────────────────────────────────────────────────────────────────────

  #find(name: string): StoredLog | undefined {
    this.#saver.assertSound();
    return this.#logs.get(name);
  }

  #add(log: StoredLog): StoredLog {
    this.#logs.set(log.progress.name, log);
    if (log.hasRows) this.#withRows.add(log);
    if (log.progress.first > 0 || log.progress.requestsFrom > 0 || log.store !== undefined)
      this.#context.untidy.add(log);
    return log;
  }

  #create(name: string): StoredLog | undefined {
    if (this.#stopUnlessPlace(name) !== undefined) return undefined;
    return this.#add(new StoredLog(newProgress(name, this.#numbers.next()), this.#context));
  }

  /**
   * If this learner has reached its limit of logs, reports the new log as stopped and returns the reason. Synod's own
   * logs are exempt: logs can arrive here in another order than at the acceptors, and must not crowd them out.
   */
  #stopUnlessPlace(name: string): string | undefined {
    if (this.#logs.size < allLogsMax() || name.startsWith(RESERVED_LOG_PREFIX)) return undefined;
    const reason = `log "${name}" has no place at this learner, which keeps ${this.#logs.size} logs (the limit): write on in one of those`;
    this.#context.emit({ kind: 'stopped', stopped: { log: name, slot: 0, reason, isFull: true } });
    return reason;
  }

  #readEntries<T>(name: string, from: number, read: (log: StoredLog) => T[]): T[] {
    const log = this.#find(name);
    if (log === undefined) return [];
    if (from < log.progress.first) throw droppedError(name, from, log.progress.first);
    try {
      return read(log);
    } catch (error) {
      throw log.onReadError(error);
    }
  }

  /**
   * Runs `read` on a log that is not stopped. An unknown log reads as empty, under the number 0, which no real log has.
   */
  #readRows<T>(name: string, read: (log: StoredLog) => T): T {
    const log = this.#find(name) ?? new StoredLog(newProgress(name, 0), this.#context);
    if (log.stopped !== undefined) throw stoppedError(log.stopped);
    try {
      return read(log);
    } catch (error) {
      throw log.onReadError(error);
    }
  }
}
