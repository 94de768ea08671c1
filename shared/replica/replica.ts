/**
 * A learner's replica of all logs, on top of any sorted rows: LMDB in production, memory in the simulator.
 *
 * An entry is applied in memory and can be read at once. `save` brings everything that was applied to disk, in one transaction with the
 * digests and the new end of each log. Session rows are written only every few thousand slots or 16 MiB: the session table is a function of the log
 * (R12), so the rest is replayed from the stored batches when a log is loaded, and every replayed outcome must equal the stored one (R11).
 *
 * A problem with one log (an entry that cannot be applied, a gap, a damaged row) stops only that log: nothing more is applied to it, and
 * reading the missing part throws FAILED_PRECONDITION. After a failed write or sync, or `HalfApplied`, the whole store has failed: all later calls throw the
 * same error, and the owner must end the process (R4).
 */
import { SynodError, messageOf } from '../base/errors.ts';
import { allLogsMax, isProbeLog, RESERVED_LOG_PREFIX } from '../base/limits.ts';
import { Sessions } from '../machine/sessions.ts';
import type { SessionLimits } from '../machine/sessions.ts';
import type { Retention } from '../machine/retention.ts';
import { MACHINE_LOG_PREFIX, RETENTION_LOG, STORES_LOG } from '../machine/machines.ts';
import type { Cache, MachineOf, ReadableRows } from '../machine/state-machine.ts';
import { RowBuffer } from './buffer.ts';
import { CopyIn, openCopyOut, wrongCopyError } from './copies.ts';
import type { CopyHeader, CopyOut } from './copies.ts';
import { Damage, endedError, HalfApplied, StoreDamage, stoppedError, supersedes } from './damage.ts';
import type { Hash } from './digest.ts';
import { checkKeys, checkLog } from './disk-check.ts';
import { Dropping, UNSAVED_SESSIONS_BYTES } from './dropping.ts';
import { countBytes, readBatches, readEntries, requireKept } from './entries.ts';
import { newEntry, openIdentity, progressOf, readLogs, writeState } from './head.ts';
import type { LogEntry } from './head.ts';
import { KnownAcceptors } from './known-acceptors.ts';
import { LoadedLogs, REPLAYED_BYTES, saveSessions } from './loaded.ts';
import { LogRows, snapshotOf } from './log-rows.ts';
import type { LogSnapshot } from './log-rows.ts';
import { MachineState, requireMachine, requireWhole } from './machine-state.ts';
import type { LogState } from './log-state.ts';
import { keys, KINDS, lastNumberIn } from './rows.ts';
import type { FileUse, Rows, SpaceLeft } from './rows.ts';
import { sinkOf } from './sink.ts';
import { Saver } from './saver.ts';
import { discard, giveUpWithCopies, resumeSweeping, sweep } from './sweeping.ts';
import { isEndedIn, tombstonesIn } from './tombstones.ts';
import { CHECKPOINT_SLOTS } from './types.ts';
import type {
  ChosenBatch,
  LogProgress,
  ReadLimits,
  ReplicaEvent,
  Shortage,
  Stopped,
  StoredEntry,
  StoreIdentity,
} from './types.ts';

export interface StoreOptions {
  /** The disk id is used only if the store is new. */
  readonly identity: StoreIdentity;
  readonly newHash: () => Hash;
  /** The state machines of logs. Default: no log has one. */
  readonly machineOf?: MachineOf;
  /**
   * Memory for session tables. Above it, the tables of logs that were unused the longest are dropped, and loaded again when needed.
   * Default 64 MiB.
   */
  readonly cacheBytesMax?: number;
  /** Memory for the changes of one command, at about 1 KB for each row beside its bytes. More stops the log (R11). Default: no limit. */
  readonly commandBytesMax?: number;
  /** Number of slots after which session rows are written. Default 4,096. More slots mean fewer writes, and more time to load a log. */
  readonly saveSlots?: number;
  /** Slots between two digests of a log. Default `CHECKPOINT_SLOTS`; the simulator's logs are short, so it uses fewer. */
  readonly checkpointSlots?: number;
  /** Limits for sessions, the same at all members. Default: those of `LIMITS`. */
  readonly sessions?: SessionLimits;
  /** Told of each log that is unknown from now on, because damage hit its name. It is learned again under a new number. */
  readonly onUnnamed?: (number: number) => void;
}

export class Replica {
  readonly identity: StoreIdentity;
  /** Slots between two digests of a log. */
  readonly checkpointSlots: number;
  readonly known: KnownAcceptors;
  readonly #listeners: ((event: ReplicaEvent) => void)[] = [];
  readonly #rows: Rows;
  readonly #buffer: RowBuffer;
  readonly #saver: Saver;
  readonly #machineOf: MachineOf;
  readonly #saveSlots: number;
  readonly #sessionLimits: SessionLimits | undefined;
  readonly #logs: Map<string, LogEntry>;
  readonly #loaded: LoadedLogs;
  readonly #dropping: Dropping;
  /** Logs with entries below their first slot. */
  readonly #unswept: Set<LogEntry>;
  /** The names of logs that are being copied from other learners, by the numbers of the copies. */
  readonly #arriving = new Map<number, string>();
  /** The numbers of logs whose names could not be read at the start. */
  readonly #unnamed: number[];
  #lastNumber: number;

  private constructor(rows: Rows, options: StoreOptions, identity: StoreIdentity) {
    const { newHash, machineOf = () => undefined, checkpointSlots = CHECKPOINT_SLOTS, sessions } = options;
    this.identity = identity;
    this.checkpointSlots = checkpointSlots;
    this.#rows = rows;
    this.#buffer = new RowBuffer(rows);
    this.#machineOf = machineOf;
    this.#saveSlots = options.saveSlots ?? 4096;
    this.#sessionLimits = sessions;
    ({ logs: this.#logs, unnamed: this.#unnamed } = readLogs(rows, options.onUnnamed));
    for (const entry of this.#logs.values()) countBytes(this.#buffer, entry);
    this.#unswept = resumeSweeping(rows, this.#logs.values());
    this.known = new KnownAcceptors(rows, this.#buffer, () => {
      this.#saver.assertSound();
    });
    this.#loaded = new LoadedLogs({
      rows: this.#buffer,
      machineOf,
      newHash,
      checkpointSlots,
      sessions,
      commandBytesMax: options.commandBytesMax,
      bytesMax: options.cacheBytesMax ?? 64 * 1024 * 1024,
    });
    this.#saver = new Saver({
      buffer: this.#buffer,
      onHeld: ({ name, held }) => {
        this.#tell({ kind: 'held', log: name, held });
      },
      onFailed: (error) => {
        this.#tell({ kind: 'failed', error });
      },
    });
    this.#dropping = new Dropping({
      rows: this.#buffer,
      block: this.checkpointSlots,
      unswept: this.#unswept,
      saveSessions: (entry) => void this.#withSavedSessions(entry),
      maySaveNow: (entry) => this.#loaded.peek(entry) !== undefined && this.unsavedBytes < UNSAVED_SESSIONS_BYTES,
      // A restore knows no state machines.
      needsNoEntries: (entry) =>
        this.#logs.get(entry.name) === entry &&
        (isProbeLog(entry.name) || this.hasMachine(entry.name) || entry.name.startsWith(MACHINE_LOG_PREFIX)),
      onDamaged: (log, below) => {
        this.#tell({ kind: 'dropped', log, below });
      },
    });
    this.#lastNumber = lastNumberIn(rows);
  }

  /**
   * Opens the store. Rejects with FAILED_PRECONDITION if the rows belong to another cluster or learner, or have another format, and with
   * DATA_LOSS if they contradict one another.
   */
  static async open(rows: Rows, options: StoreOptions): Promise<Replica> {
    const identity = await openIdentity(rows, options.identity);
    const store = new Replica(rows, options, identity);
    // What an earlier process wrote may not have been synced.
    await rows.flush();
    return store;
  }

  /** Listeners are called in the order in which they came. */
  listen(listener: (event: ReplicaEvent) => void): void {
    this.#listeners.push(listener);
  }

  readonly #tell = (event: ReplicaEvent): void => {
    for (const listener of this.#listeners) listener(event);
  };

  // ── logs ───────────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** All logs, in no particular order. */
  *logs(): Iterable<LogProgress> {
    for (const entry of this.#logs.values()) yield progressOf(entry);
  }

  /** Their names: much quicker where there are very many. */
  names(): Iterable<string> {
    return this.#logs.keys();
  }

  get logCount(): number {
    return this.#logs.size;
  }

  /** The logs that stopped since the store was opened. */
  *stopped(): Iterable<Stopped> {
    for (const entry of this.#logs.values()) if (entry.stopped !== undefined) yield entry.stopped;
  }

  /** Whether a command ended the log, as far as that is applied here. */
  isEnded(log: string): boolean {
    return isEndedIn(this.#buffer, this.#logs.get(RETENTION_LOG), log);
  }

  /** Whether the log was ended, and is no longer in the store. */
  isGone(log: string): boolean {
    return !this.#logs.has(log) && this.isEnded(log);
  }

  /** The tombstones of all logs that were ended. */
  tombstones(): Iterable<string> {
    return tombstonesIn(this.#buffer, this.#logs.get(RETENTION_LOG));
  }

  /** Forgets a log. Its rows are removed later, by `sweep`. */
  end(log: string): void {
    this.#saver.assertSound();
    const entry = this.#logs.get(log);
    if (entry === undefined || !this.#logs.delete(log)) return;
    this.#discard(entry);
    // The end is chosen, so it holds even if a crash comes before its command is saved here: the next start learns it again.
    giveUpWithCopies(this.#rows, entry, this.#arriving);
  }

  #discard(entry: LogEntry): void {
    discard(this.#buffer, entry.number);
    // All of its rows go now. Sweeping only its dropped entries would write its progress again.
    this.#unswept.delete(entry);
    this.#loaded.drop(entry);
  }

  /** Undefined if nothing was ever applied to the log. */
  progress(log: string): LogProgress | undefined {
    const entry = this.#logs.get(log);
    return entry === undefined ? undefined : progressOf(entry);
  }

  /**
   * Applies chosen values at the `next` slot of their log. They can be read when the generator has ended; it yields only while the log is
   * loaded, or a command of a state machine takes long. An entry that cannot be applied stops its log: the entries below it are applied, and later ones are ignored
   * (R11).
   */
  *apply(chosen: ChosenBatch): Generator<void, void> {
    const known = this.#logs.get(chosen.log);
    if (known !== undefined && this.#loaded.peek(known) === undefined) yield* this.load(chosen.log);
    this.#saver.assertSound();
    // What was learned before the log ended may still have waited.
    if (this.isGone(chosen.log)) return;
    const entry = this.#entryOf(chosen.log);
    if (typeof entry === 'string' || entry.stopped !== undefined) return;
    const missing = this.missingMachine(chosen.log);
    if (missing !== undefined) {
      this.#stop(entry, missing);
      return;
    }
    entry.isBusy = true;
    try {
      const state = this.#loaded.of(entry);
      const halt = yield* state.apply(chosen, sinkOf(entry, this.#buffer, this.#saver, this.#tell));
      if (halt !== undefined) this.#stop(entry, halt);
      else if (state.next - state.saved >= this.#saveSlots || state.bytesSinceSaved >= REPLAYED_BYTES)
        saveSessions(this.#buffer, entry, state);
    } catch (error) {
      this.#stopBy(entry, error);
    } finally {
      entry.isBusy = false;
      entry.draft = undefined;
    }
    this.#loaded.fit(entry);
  }

  /** Sets `cacheBytesMax` anew. */
  limitSessionTables(bytes: number): void {
    this.#loaded.bytesMax = bytes;
  }

  /** Memory of the command in which `apply` has paused. */
  commandBytes(log: string): number {
    return this.#logs.get(log)?.draft?.memoryBytes ?? 0;
  }

  /** Why that command should not go on yet. Ask right before each step: the next one may add its changes to the next save. */
  shortageOf(log: string): Shortage | undefined {
    return this.#buffer.shortageFor(this.#logs.get(log)?.draft?.toSave);
  }

  /** Frees its memory: when `apply` goes on, the command begins again. False if none is under way. */
  rewind(log: string): boolean {
    const entry = this.#logs.get(log);
    return entry !== undefined && this.#loaded.peek(entry)?.machine?.rewind() === true;
  }

  /** Brings the session table of a log into memory, with pauses if it is large. Whoever needs it without this loads it at once. */
  *load(log: string): Generator<void, void> {
    const entry = this.#logs.get(log);
    if (entry === undefined || entry.stopped?.isDamaged === true) return;
    yield* this.#loaded.prepare(entry, () => this.#logs.get(log) === entry && !this.#saver.hasFailed);
  }

  /** Whether there is soon no space for more. */
  get isNearlyFull(): boolean {
    return this.#rows.isNearlyFull ?? false;
  }

  get space(): SpaceLeft {
    return this.#rows.space ?? { left: Infinity, pinned: 0, forDeletion: 0, margin: 0 };
  }

  /** Call it before the turn of a log. Otherwise its commands would pause for what was read since the last one. */
  forgetReads(): void {
    this.#buffer.effort.count = 0;
  }

  /** Approximate memory of what is applied and not on disk yet, in bytes. */
  get unsavedBytes(): number {
    return this.#buffer.bytes;
  }

  /** Resolves when everything applied before the call is durable, with the number of slots of the last transaction. */
  save(): Promise<number> {
    return this.#saver.save();
  }

  // ── reading ────────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Applied entries from a slot on, in order; empty if there are none. Throws OUT_OF_RANGE below the first slot. */
  read(log: string, from: number, limits: ReadLimits): StoredEntry[] {
    this.#saver.assertSound();
    const entry = this.#logs.get(log);
    if (entry === undefined) return [];
    requireKept(entry, from);
    const page = (): StoredEntry[] => this.#of(entry, () => readEntries(this.#buffer, entry, from, limits));
    try {
      return page();
    } catch (error) {
      // The damage was found just now, so fewer slots can be read. Those below it still can.
      if (entry.stopped === undefined || from >= progressOf(entry).next) throw error;
      return page();
    }
  }

  /** Applied batches that cover [from, upTo). The first is cut to begin at `from`. Stops before the batch that exceeds `bytesMax`. */
  readBatches(log: string, from: number, upTo: number, bytesMax: number): ChosenBatch[] {
    this.#saver.assertSound();
    const entry = this.#logs.get(log);
    if (entry === undefined) return [];
    requireKept(entry, from);
    return this.#of(entry, () => readBatches(this.#buffer, entry, from, upTo, bytesMax));
  }

  hasMachine(log: string): boolean {
    return this.#machineOf(log) !== undefined;
  }

  /** Why this learner must not go on with a log: commands would count as applied, and never reach the rows of a state machine. */
  missingMachine(log: string): string | undefined {
    if (!log.startsWith(MACHINE_LOG_PREFIX) || this.hasMachine(log)) return undefined;
    return `this learner has no state machine "${log.slice(MACHINE_LOG_PREFIX.length)}". Start it with the module of the others (SYNOD_MACHINES)`;
  }

  /** Asks the state machine of a log. FAILED_PRECONDITION if it has none or is stopped; otherwise the errors of the machine. */
  ask(log: string, question: Uint8Array): Uint8Array {
    const machine = requireMachine(log, this.#machineOf(log));
    // A store that is missing from this short list counts as deleted, and its log is ended at all members.
    if (log === STORES_LOG) this.requireWhole(log);
    return this.#reading(log, (entry) => new MachineState(machine, this.#buffer, entry).read(question));
  }

  /** Checks all rows of a state machine at once, before they decide what other logs lose (R16). Damage stops the log; errors as `view`. */
  requireWhole(log: string): void {
    this.#reading(log, (entry) => {
      requireWhole(this.#buffer, entry);
    });
  }

  /**
   * Reads the rows of a log's state machine as they are now. They belong to the store: nobody may change them, nor keep `rows`.
   * FAILED_PRECONDITION if the log is stopped; otherwise the errors of `read`.
   */
  view<T>(log: string, read: (rows: ReadableRows) => T): T {
    return this.#reading(log, ({ number }) => read(new LogRows(this.#buffer.cached, log, number)));
  }

  /** What the state machine of a log keeps in memory. Throws as `view`. */
  cacheOf(log: string): Cache {
    return this.#reading(log, (entry) => (entry.cache ??= {}));
  }

  /** The same rows, whatever is applied later. */
  snapshotOf(log: string): LogSnapshot {
    return this.#reading(log, (entry) => ({
      ...snapshotOf(this.#buffer, log, entry.number),
      // A copy may have replaced the log since the snapshot was taken.
      failed: (error) => (this.#logs.get(log) === entry ? this.#readError(entry, error) : error),
    }));
  }

  #reading<T>(log: string, read: (entry: LogEntry) => T): T {
    this.#saver.assertSound();
    const entry = this.#logs.get(log) ?? newEntry(log, 0);
    if (entry.stopped !== undefined) throw stoppedError(entry.stopped);
    try {
      return read(entry);
    } catch (error) {
      throw this.#readError(entry, error);
    }
  }

  /** Damage stops the log. Other errors only go to the caller, because a read changes nothing. */
  #readError(entry: LogEntry, error: unknown): unknown {
    return error instanceof Damage || error instanceof StoreDamage ? stoppedError(this.#stopBy(entry, error)) : error;
  }

  /** Number of open sessions of a log; undefined while its session table is not in memory. The table is not loaded for this. */
  sessionCount(log: string): number | undefined {
    const entry = this.#logs.get(log);
    return entry === undefined ? undefined : this.#loaded.peek(entry)?.sessions.size;
  }

  /** The table is not loaded for this: one that is not in memory is judged by its rows. */
  hasSmallSessions(log: string): boolean {
    const entry = this.#logs.get(log);
    return entry === undefined || this.#loaded.isSmall(entry);
  }

  /** The session table once all slots below `slot` are applied, undefined before. `next`: the slot as of which it is. It pauses: run it to its end. */
  *sessionsAtLeast(
    log: string,
    slot: number,
  ): Generator<void, { readonly next: number; readonly bytes: Uint8Array } | undefined, undefined> {
    yield* this.load(log);
    this.#saver.assertSound();
    const entry = this.#logs.get(log);
    const sessions =
      entry === undefined ? new Sessions(this.#sessionLimits) : this.#of(entry, () => this.#loaded.of(entry).sessions);
    const { next } = sessions;
    return next < slot ? undefined : { next, bytes: yield* sessions.export() };
  }

  /** The digest over all slots below `slot`, which must be an applied checkpoint or the end of the log; undefined otherwise. */
  digestAt(log: string, slot: number): Uint8Array | undefined {
    this.#saver.assertSound();
    const entry = this.#logs.get(log);
    if (entry === undefined || entry.stopped?.isDamaged === true) return undefined;
    if (slot < entry.first || slot > entry.next) return undefined;
    // Without the rows of the state machine it would be another one, and say nothing against the others.
    if (this.missingMachine(log) !== undefined) return undefined;
    try {
      return this.#of(entry, () => this.#loaded.digestAt(entry, slot));
    } catch {
      // Damage was found just now.
      return undefined;
    }
  }

  // ── copies ─────────────────────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * A copy of a log as it is now, also of one that is stopped. Close it soon. NOT_FOUND for an unknown log, FAILED_PRECONDITION for a
   * damaged one, ABORTED while a long command is being applied.
   */
  copyOut(log: string): CopyOut {
    this.#saver.assertSound();
    const entry = this.#logs.get(log);
    if (entry === undefined) throw new SynodError('NOT_FOUND', `log "${log}" is not known here`);
    if (entry.isBusy) throw new SynodError('ABORTED', `log "${log}" is in the middle of a long command; try again`);
    if (entry.stopped?.isDamaged === true) throw new SynodError('FAILED_PRECONDITION', entry.stopped.reason);
    const digest = this.#of(entry, () => this.#withSavedSessions(entry).digest());
    const copy = openCopyOut({ log, next: entry.next, digest }, entry.number, this.#buffer.snapshot());
    return { ...copy, rows: this.#dropping.kept(entry, copy.rows) };
  }

  /**
   * Begins to take a copy of a log, which replaces what is here when it is complete. Nothing may be applied to the log meanwhile. Throws
   * OUT_OF_RANGE if the copy ends before the log here does. `isOfMajority`: it may have another history.
   */
  copyIn(header: CopyHeader, isOfMajority = false): CopyIn {
    this.#saver.assertSound();
    if (this.isEnded(header.log)) throw endedError(header.log);
    const here = this.#entryOf(header.log);
    if (typeof here === 'string') throw new SynodError('RESOURCE_EXHAUSTED', here);
    if (header.next < here.next)
      throw new SynodError(
        'OUT_OF_RANGE',
        `the copy of log "${header.log}" ends before slot ${header.next}; this learner has applied the slots below ${here.next}`,
      );
    const number = ++this.#lastNumber;
    this.#arriving.set(number, header.log);
    return new CopyIn(header, number, {
      rows: this.#rows,
      block: this.checkpointSlots,
      // Damage to the rows of a state machine may have led to other digests.
      ownDigest: (key) =>
        isOfMajority || this.hasMachine(header.log)
          ? undefined
          : this.#buffer.get(keys.content(KINDS.checkpoint, here.number, key)),
      adopt: (entry) => this.#adopt(header, here, entry),
      checkKeys: () => (here.stopped?.isDamaged === true ? this.checkKeys() : []),
      load: (entry) => this.#loaded.prepare(entry, () => !this.#saver.hasFailed),
      onClosed: (entry) => {
        this.#arriving.delete(number);
        if (this.#logs.get(header.log)?.number !== number) this.#rows.giveUp?.(number);
        if (entry !== undefined && entry !== this.#logs.get(entry.name)) this.#loaded.drop(entry);
      },
    });
  }

  /** The state of a log is known to be wrong. It counts as damaged until a copy has replaced it. */
  distrust(log: string, reason: string): void {
    const entry = this.#logs.get(log);
    if (entry !== undefined) this.#stop(entry, reason, progressOf(entry).next, true);
  }

  /** Puts a log that was copied in the place of the one that was here. */
  async #adopt(header: CopyHeader, old: LogEntry, entry: LogEntry): Promise<void> {
    this.#saver.assertSound();
    if (this.isEnded(entry.name)) throw endedError(entry.name);
    const wrong = wrongCopyError(header, () => this.#loaded.of(entry).digest());
    if (wrong !== undefined) {
      this.#loaded.drop(entry);
      throw wrong;
    }
    // Reported before, and still true: until the next save, the disk holds the old rows.
    entry.held = progressOf(old).held;
    this.#discard(old);
    if (entry.first > 0) this.#unswept.add(entry);
    this.#buffer.put(keys.leftover(entry.number), undefined);
    this.#buffer.put(keys.state(entry.number), writeState(entry));
    this.#loaded.fit(entry);
    this.#logs.set(entry.name, entry);
    this.#saver.touch(entry);
    this.#tell({ kind: 'adopted', log: entry.name });
    await this.save();
  }

  // ── removing ───────────────────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Drops the oldest entries of a log until only these are left: the slots from `below` on, and of these the latest so many slots and bytes.
   * The last few hundred slots always stay, because the learner needs them to load the log. The rows are removed later, by `sweep`. Throws
   * FAILED_PRECONDITION if the log turns out to be damaged, which stops it. `from`: the slots from here on stay in any case.
   * `mustBeQuick`: no session table is loaded, and none is saved while much is unsaved. It then returns false if more could go after `saveSessions`.
   */
  keep(log: string, limits: Retention, from = Infinity, mustBeQuick = false): boolean {
    const entry = this.#atRest(log);
    return entry === undefined || this.#of(entry, () => this.#dropping.keep(entry, limits, from, mustBeQuick));
  }

  /** Writes the session rows of a log as of its end, so that the table no longer needs its entries. It pauses as `load`. Errors as `keep`. */
  *saveSessions(log: string): Generator<void, void> {
    yield* this.load(log);
    const entry = this.#atRest(log);
    if (entry !== undefined) this.#of(entry, () => this.#withSavedSessions(entry));
  }

  /** Undefined for a log that is unknown, stopped, or in the middle of a long command. */
  #atRest(log: string): LogEntry | undefined {
    this.#saver.assertSound();
    const entry = this.#logs.get(log);
    return entry?.stopped === undefined && entry?.isBusy !== true ? entry : undefined;
  }

  /** Gives up the rows of logs whose names are damaged. Call it only when no log lacks anything: until then, they may be all that is left. */
  discardUnnamed(): void {
    for (const number of this.#unnamed.splice(0)) discard(this.#buffer, number);
  }

  /** Removes up to `count` rows, and a few megabytes, that nobody needs any more. Returns false when there are none. Call it again after a save. */
  sweep(count: number): boolean {
    this.#saver.assertSound();
    return sweep(
      { rows: this.#buffer, dropped: this.#unswept, arriving: this.#arriving, block: this.checkpointSlots },
      count,
    );
  }

  get fileUse(): FileUse {
    return this.#rows.fileUse ?? { used: 0, free: 0 };
  }

  /** See `Rows.shrink`. */
  async shrink(pause: () => Promise<void>): Promise<void> {
    try {
      await this.#rows.shrink?.(async () => {
        await pause();
        this.#saver.assertSound();
      });
    } catch (error) {
      if (error instanceof SynodError && error.code === 'DATA_LOSS') this.#saver.fail(error);
      throw error;
    }
  }

  /**
   * Reads everything that is on disk once, log by log, to find damage before somebody needs the data. A log with damage is stopped, unless
   * it can drop what is damaged. Yields after every few hundred kilobytes. `only`: the one log to read.
   */
  *check(only?: string): Generator<void, void> {
    for (const entry of only === undefined ? [...this.#logs.values()] : [this.#logs.get(only)]) {
      if (entry === undefined || entry.stopped?.isDamaged === true) continue;
      // Damage may be why a command failed. But without the module, no copy can be taken.
      if (entry.stopped !== undefined && this.missingMachine(entry.name) !== undefined) continue;
      try {
        yield* checkLog(this.#rows, entry.name, entry.number, this.checkpointSlots);
      } catch (error) {
        // The log may have been replaced since the check began.
        if (this.#logs.get(entry.name) === entry && this.#dropping.dropDamaged(entry, error) === undefined)
          this.#stopBy(entry, error);
      }
      yield;
    }
  }

  /** Checks the order of all keys on disk (R16), with pauses. One that is out of order can hide rows of any log, so the whole store fails. */
  checkKeys(): Generator<void, void> {
    return checkKeys(this.#rows, (error) => {
      this.#saver.fail(error);
    });
  }

  /** Closes the store once everything is durable. */
  async close(): Promise<void> {
    try {
      if (!this.#saver.hasFailed) await this.save();
    } finally {
      this.#saver.end(new SynodError('UNAVAILABLE', 'the store is closed'));
      await this.#rows.close();
    }
  }

  // ── one log ────────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** The log, created if necessary, or why there is no room for it, which stops it. */
  #entryOf(log: string): LogEntry | string {
    const known = this.#logs.get(log);
    if (known !== undefined) return known;
    // Synod's own logs may have come last at the acceptors, and first here.
    if (this.#logs.size >= allLogsMax() && !log.startsWith(RESERVED_LOG_PREFIX)) {
      const reason = `log "${log}" has no place at this learner, which keeps ${this.#logs.size} logs (the limit): write on in one of those`;
      this.#tell({ kind: 'stopped', stopped: { log, slot: 0, reason, isFull: true } });
      return reason;
    }
    const entry = newEntry(log, ++this.#lastNumber);
    this.#logs.set(log, entry);
    return entry;
  }

  /** Writes the session rows of a log, so that its rows are all as of its end. */
  #withSavedSessions(entry: LogEntry): LogState {
    saveSessions(this.#buffer, entry, this.#loaded.of(entry));
    return this.#loaded.of(entry);
  }

  /** Runs an operation on one log. Any error in it stops that log, and no other, unless the log can drop what is damaged. */
  #of<T>(entry: LogEntry, action: () => T): T {
    try {
      return action();
    } catch (error) {
      throw this.#dropping.dropDamaged(entry, error) ?? stoppedError(this.#stopBy(entry, error));
    }
  }

  #stopBy(entry: LogEntry, error: unknown): Stopped {
    if (error instanceof StoreDamage || error instanceof HalfApplied) this.#saver.fail(error);
    const damage = error instanceof Damage ? error : new Damage(entry.name, `cannot be read: ${messageOf(error)}`);
    return this.#stop(entry, damage.message, damage.slot, true);
  }

  /**
   * The first reason counts, unless a later one `supersedes` it. `slot`: all slots below can be read. Default: the end of the log.
   */
  #stop(entry: LogEntry, reason: string, slot = entry.next, isDamaged = false): Stopped {
    // The session table in memory has counted the command that failed. The stored one is as of the end of the log.
    if (!isDamaged) this.#loaded.drop(entry);
    if (entry.stopped === undefined || supersedes({ slot, isDamaged }, entry.stopped))
      entry.stopped = { log: entry.name, slot, reason, isDamaged };
    this.#tell({ kind: 'stopped', stopped: entry.stopped });
    return entry.stopped;
  }
}
