/**
 * A learner's database: all its logs (`stored-log.ts`) on one set of rows. What is applied can be read at once, and `save` brings all
 * of it to the disk in one transaction.
 *
 * After a failed write or sync the whole replica has failed. All later calls throw the same error, and the owner must end the
 * process (R4).
 */
import { SynodError } from '../base/errors.ts';
import { allLogsMax, RESERVED_LOG_PREFIX } from '../base/limits.ts';
import { StoreState } from '../kv/state.ts';
import { atOnce } from '../kv/steps.ts';
import type { Steps } from '../kv/steps.ts';
import { MACHINE_LOG_PREFIX, RETENTION_LOG, STORES_LOG } from '../machine/machines.ts';
import { endedKey, tombstoneIn } from '../machine/retention.ts';
import type { Retention } from '../machine/retention.ts';
import type { EarlierRequest } from '../machine/requests.ts';
import { Sessions } from '../machine/sessions.ts';
import type { SessionLimits } from '../machine/sessions.ts';
import type { MachineOf, ReadableRows } from '../machine/state-machine.ts';
import { isStoreLog } from '../machine/stores.ts';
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
  /** The id of the disk is used only if the replica is new. */
  readonly identity: ReplicaIdentity;
  readonly newHash: () => Hash;
  /** The state machines of logs other than stores. Default: none. */
  readonly machineOf?: MachineOf;
  /** Memory for session tables. Default 64 MiB. */
  readonly cacheBytesMax?: number;
  /** Memory for the changes of one command of a state machine. More stops its log. Default: no limit. */
  readonly commandBytesMax?: number;
  /** See `LogContext`. Default 4,096. */
  readonly saveSlots?: number;
  readonly checkpoints?: Partial<CheckpointSpacing>;
  /** Limits for sessions, the same at all members. Default: those of `LIMITS`. */
  readonly sessions?: SessionLimits;
  /** For a restore: this store does nothing more once it has reached this revision. */
  readonly upTo?: { readonly log: string; readonly revision: number } | undefined;
  /** It is told of each log whose name is damaged. Such a log is unknown from now on, and is learned again under a new number. */
  readonly onUnnamed?: (number: number) => void;
}

/** One call of `keep` removes at most this many batches. */
const REMOVED_AT_ONCE = 10_000;

export class Replica {
  readonly identity: ReplicaIdentity;
  readonly known: KnownAcceptors;
  /** Memory for the indexes of all stores. A store that would exceed it is stopped here. */
  indexBytesMax = Infinity;
  readonly #disk: RowDisk;
  readonly #rows: Rows;
  readonly #saver: Saver;
  readonly #context: LogContext;
  #wasChecked = false;
  readonly #numbers: LogNumbers;
  readonly #logs = new Map<string, StoredLog>();
  /** The few of them that have a state machine or a store. */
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
    // This also syncs what an earlier process wrote and may not have synced.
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

  /** Undefined if nothing was ever applied to the log. */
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

  /** Why this learner must not go on with a log: its commands would count as applied, and never reach a state machine. */
  missingMachine(log: string): string | undefined {
    if (!log.startsWith(MACHINE_LOG_PREFIX) || this.hasMachine(log)) return undefined;
    return `this learner has no state machine "${log.slice(MACHINE_LOG_PREFIX.length)}". Start it with the module of the others (SYNOD_MACHINES)`;
  }

  /** Whether a command has ended the log, as far as that is applied here. */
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

  /** Forgets a log. `sweep` removes its rows later. */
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

  /** Applies chosen values at the end of their log. It pauses while the log is loaded, and within long commands. */
  *apply(chosen: ChosenBatch): Generator<void, void> {
    // What was learned before the log ended may still have been waiting.
    const log = this.#find(chosen.log) ?? (this.isEnded(chosen.log) ? undefined : this.#create(chosen.log));
    if (log === undefined || log.stopped !== undefined) return;
    const missing = this.missingMachine(chosen.log);
    if (missing !== undefined) return void log.stop(missing);
    if (log.store?.needsLoad === true) yield* this.loadStore(chosen.log);
    const [version, indexBytes] = [log.progress.sum.version, log.progress.indexBytes];
    try {
      yield* log.apply(chosen);
    } catch (error) {
      // An entry cannot cause this, but a lack of memory can. Rows may now be ahead of the log's progress, and must not be saved.
      this.#saver.fail(error as Error);
      throw error;
    }
    if (log.progress.sum.version !== version && this.#withRows.has(log)) this.#context.untidy.add(log);
    if (log.progress.indexBytes > indexBytes) this.#fitIndexes();
  }

  /** The memory of the command of a state machine that has paused. */
  commandBytes(log: string): number {
    return this.#logs.get(log)?.machine?.commandBytes ?? 0;
  }

  isInCommand(log: string): boolean {
    return this.#logs.get(log)?.isInCommand === true;
  }

  /** An estimate of the memory of what is applied and not committed yet. */
  get unsavedBytes(): number {
    return this.#saver.unsavedBytes;
  }

  /** Resolves when everything applied before the call is durable, with the number of slots of the last transaction. */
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
      // If damage was found just now, the slots below it can still be read.
      const { stopped } = this.#logs.get(name) ?? {};
      if (stopped === undefined || from >= stopped.slot) throw error;
      return this.#readEntries(name, from, read);
    }
  }

  /** See `readBatches`. Throws OUT_OF_RANGE below the first slot. */
  readBatches(name: string, from: number, upTo: number, bytesMax: number): ChosenBatch[] {
    return this.#readEntries(name, from, (log) =>
      readBatches(this.#rows, log.progress, from, Math.min(upTo, log.status.next), bytesMax),
    );
  }

  /** Brings the session table of a log into memory, with pauses. Whoever needs the table without this loads it at once. */
  *load(log: string): Generator<void, void> {
    yield* this.#logs.get(log)?.load() ?? [];
  }

  limitSessionTables(bytes: number): void {
    this.#context.cache.bytesMax = bytes;
  }

  /** The session table of a log, if it is in memory. Nobody may change it. */
  loadedSessions(log: string): Sessions | undefined {
    return this.#logs.get(log)?.loaded?.sessions;
  }

  /** The session table once all slots below `slot` are applied, and the slot as of which it is; undefined before. */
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

  /** The digest that learners compare for the slots below `slot`. It is known only at a checkpoint and at the end of the log. */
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

  /** Asks the state machine of a log. Throws FAILED_PRECONDITION if it has none or is stopped, and the errors of the machine. */
  ask(name: string, question: Uint8Array): Uint8Array {
    // A store that is missing from this short list counts as deleted, and its log is ended at all members.
    if (name === STORES_LOG) this.requireWhole(name);
    return this.#readRows(name, ({ machine }) => {
      if (machine === undefined) throw new SynodError('FAILED_PRECONDITION', `log "${name}" has no state machine`);
      return machine.ask(question);
    });
  }

  /** Where a request took effect, as far as the log is applied here. Call `load` first. Errors as `ask`. */
  findRequest(name: string, tag: Uint8Array): EarlierRequest | undefined {
    return this.#logs.has(name)
      ? this.#readRows(name, (log) => log.requireLoaded().sessions.requests.find(tag))
      : undefined;
  }

  /** The result of the request that took effect in this slot. Errors as `ask`, and FAILED_PRECONDITION if it is not kept. */
  resultOfRequest(name: string, slot: number): Uint8Array {
    return this.#readRows(name, ({ progress }) => readResult(this.#rows, progress, slot));
  }

  /** Lends the rows of a log's state machine to `read`. Errors as `ask`. */
  view<T>(name: string, read: (rows: ReadableRows) => T): T {
    return this.#readRows(name, ({ progress }) => viewMachine(this.#rows, progress, read));
  }

  /** Checks all rows of a state machine at once, before they decide what other logs lose (R16). Errors as `ask`. */
  requireWhole(name: string): void {
    this.#readRows(name, ({ progress }) => atOnce(verifyMachineRows(this.#rows, progress)));
  }

  /** The store of a log; undefined unless it is loaded, has had a command of the present version, and is not stopped. */
  store(log: string): StoreState | undefined {
    return this.#logs.get(log)?.store?.state;
  }

  /** The revision of a store, loaded or not. Errors as `ask`. */
  storeRevision(log: string): number {
    return this.#readRows(log, ({ store }) => (store as StoredStore).revision);
  }

  /** A store without keys, on no rows. It must not be changed. */
  emptyStore(): StoreState {
    return new StoreState(new ReplicaStoreRows(this.#rows, newProgress('', 0)));
  }

  /** Whether the store of a log has only had commands of earlier versions. The next command converts it. */
  hasOldStore(log: string): boolean {
    return this.#logs.get(log)?.store?.isOld === true;
  }

  needsStoreLoad(name: string): boolean {
    const log = this.#logs.get(name);
    return log?.store?.needsLoad === true && log.stopped === undefined;
  }

  /** Builds the index of a store. Damage stops its log, and so does a lack of memory. One call for each log at a time. */
  *loadStore(name: string): Steps<void> {
    this.#fitIndexes();
    yield* this.#logs.get(name)?.loadStore() ?? [];
  }

  /** For tools: the store of a log, whatever version its commands have. Nothing may be applied to the log afterwards. */
  openStore(name: string): StoreState {
    atOnce(this.loadStore(name));
    return this.#readRows(name, ({ store }) => store?.state ?? atOnce((store as StoredStore).convert()));
  }

  /** Takes an error from reading a store, and returns the one for the caller. Damage stops the log, unless a copy has replaced it. */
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

  /** A copy of a log as it is now, also of a stopped one. Throws NOT_FOUND for an unknown log, FAILED_PRECONDITION for a damaged one. */
  copyOut(name: string): CopyOut {
    const log = this.#find(name);
    if (log === undefined) throw new SynodError('NOT_FOUND', `log "${name}" is not known here`);
    if (log.stopped?.isDamaged === true) throw new SynodError('FAILED_PRECONDITION', log.stopped.reason);
    return new CopyOut(log, this.#context);
  }

  /** Begins to take a copy of a log. Unless `mayDiffer`, a plain log must have the same history as the one here. */
  copyIn(header: CopyHeader, mayDiffer = false): CopyIn {
    const here = this.#requireReplaceable(header);
    // Damage to the rows of a state machine may have led to other digests.
    const sameAs = mayDiffer || here?.hasRows === true ? undefined : here?.progress;
    return new CopyIn(header, this.#numbers.reserve(), this.#context, sameAs);
  }

  /**
   * Call it after the last rows of a copy. It checks the copy, and builds the index of a store if that fits beside the others. If the
   * log here is damaged, all keys on disk are checked first: a misplaced one that caused the damage would hide rows of the copy too.
   */
  *complete(copy: CopyIn): Generator<void, void> {
    if (this.#logs.get(copy.header.log)?.stopped?.isDamaged === true) yield* this.checkKeys();
    const log = yield* copy.verify();
    if (log.progress.indexBytes <= this.indexBytesMax - this.indexBytes) yield* log.loadStore();
    if (log.stopped !== undefined) throw new SynodError('DATA_LOSS', `the copy is damaged: ${log.stopped.reason}`);
  }

  /** Puts a copy that is complete in the place of the log. `source` is the learner that gave it, or 0. The next save makes it durable. */
  adopt(copy: CopyIn, source = 0): void {
    const { header, log } = copy;
    const here = this.#requireReplaceable(header);
    if (log === undefined) throw new SynodError('INTERNAL', `the copy of log "${header.log}" is not complete`);
    // What was reported as held is still true: until the next save, the disk has the old rows.
    log.held = here?.status.held ?? 0;
    // A restore makes a new cluster, in which the numbers of the old learners mean nothing.
    log.progress.source = source === 0 ? 0 : log.progress.source || source;
    this.end(header.log);
    this.#numbers.use(log.progress.number);
    this.#add(log);
    this.#saver.touch(log);
    copy.isAdopted = true;
  }

  /** Gives up the rows of a copy, unless it was adopted. */
  abandon({ number, log, isAdopted }: CopyIn): void {
    if (isAdopted) return;
    log?.close();
    this.#numbers.discard(number);
  }

  /** Other learners have confirmed the state of a log that came as a copy. */
  confirm(name: string): void {
    const log = this.#logs.get(name);
    if (log === undefined || log.progress.source === 0) return;
    log.progress.source = 0;
    this.#saver.touch(log);
  }

  /** The state of a log is known to be wrong. It counts as damaged until a copy has replaced it. */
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
   * Drops the oldest entries of a log, but none from `upTo` on. What is left lies at or above `below`, and within the latest `slots`
   * and `bytes`. The entries since the last checkpoint always stay. Returns false if more could go after `load`.
   */
  keep(name: string, { below, slots = Infinity, bytes = Infinity }: Retention, upTo = Infinity): boolean {
    const log = this.#find(name);
    if (log === undefined || log.stopped !== undefined) return true;
    return log.keep(Math.max(below, log.progress.next - slots), bytes, upTo, REMOVED_AT_ONCE);
  }

  /** Removes up to `count` rows that nobody needs any more. Returns false if there were none. Call it again after a save. */
  sweep(count: number): boolean {
    this.#saver.assertSound();
    let left = count;
    for (const log of this.#context.untidy) {
      if ((left -= log.tidy(left)) === 0) return true;
      this.#context.untidy.delete(log);
    }
    return left - this.#numbers.sweep(left) < count;
  }

  /** Gives up the rows of logs whose names are damaged. Call it only when no log lacks anything: they may be all that is left. */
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

  /** Reads all logs, or only one, to find damage. It pauses after every few hundred kilobytes. */
  *check(only?: string): Generator<void, void> {
    const isAtStart = !this.#wasChecked;
    this.#wasChecked = true;
    for (const name of only === undefined ? [...this.#logs.keys()] : [only]) {
      const log = this.#logs.get(name);
      // Damage may be why a command failed, so stopped logs are read too. But without its module, no copy could repair a log.
      if (log === undefined || (log.stopped !== undefined && this.missingMachine(name) !== undefined)) continue;
      // A store may have been loaded long after the start, and long before this check.
      log.isFreshlyLoaded &&= isAtStart;
      yield* checkLog(log, this.#context);
      yield;
    }
  }

  /** A key that is out of order can hide rows of any log, so the whole replica fails if this finds one (R16). */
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

  /** Returns the reason. Synod's own logs always have a place, because they may have come last at the acceptors, and first here. */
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

  /** A log that is not here reads as an empty one. No log has the number 0. */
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
