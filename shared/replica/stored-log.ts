/**
 * One log in a replica. An entry is applied in memory and is readable at once; the next save writes it to the disk. A
 * fault, such as a corrupt row or an entry that cannot be applied, stops only this log. A stopped `StoredLog` never
 * resumes, but a copy can replace it.
 */
import { seal } from './checksums.ts';
import { Batch } from '#shared/base/batch.ts';
import { messageOf, shortened, SynodError } from '#shared/base/errors.ts';
import { isProbeLog } from '#shared/base/limits.ts';
import { atOnce } from '#shared/kv/steps.ts';
import type { Steps } from '#shared/kv/steps.ts';
import { decodeEntry } from '#shared/machine/entry.ts';
import type { Entry } from '#shared/machine/entry.ts';
import { MACHINE_LOG_PREFIX } from '#shared/machine/machines.ts';
import { RowSum, STORE_SUM } from '#shared/machine/row-sum.ts';
import type { Applied, Sessions } from '#shared/machine/sessions.ts';
import type { MachineOf } from '#shared/machine/state-machine.ts';
import { isStoreLog } from '#shared/machine/stores.ts';
import { asDamage, Damage, ReplicaDamage, stoppedError, supersedes, TooLarge } from './damage.ts';
import { removeOldBatches } from './entries.ts';
import { keys, KINDS } from './keys.ts';
import { framedSize, LoadedLog } from './loaded-log.ts';
import type { LoadOptions } from './loaded-log.ts';
import type { Progress } from './progress.ts';
import { encodeRecordHead, isUnusual, outcomeCode } from './record.ts';
import { writeRequest } from './request-rows.ts';
import type { Rows } from './rows.ts';
import type { Saver } from './saver.ts';
import type { SessionCache } from './session-cache.ts';
import { StoredMachine, verifyMachineRows } from './stored-machine.ts';
import { StoredStore } from './stored-store.ts';
import type { StoreOptions } from './stored-store.ts';
import type { ChosenBatch, CommandResult, LogProgress, ReplicaEvent, Stopped } from './types.ts';

/** What all logs of a replica share. */
export interface LogContext extends LoadOptions, StoreOptions {
  readonly rows: Rows;
  readonly saver: Saver;
  readonly cache: SessionCache;
  readonly machineOf: MachineOf;
  readonly commandBytesMax: number;
  /**
   * Session rows are written after this many slots. A higher value means fewer writes, but more entries to replay on
   * loading.
   */
  readonly saveSlots: number;
  /** The logs that may have obsolete rows for `Replica.sweep` to delete. */
  readonly untidy: Set<StoredLog>;
  readonly emit: (event: ReplicaEvent) => void;
}

/**
 * Session rows are also written after this many bytes of entries. Applying a batch yields after its commands have read
 * or written this many bytes.
 */
const STEP_BYTES = 4 * 1024 * 1024;
/**
 * Checkpoints of the latest this many slots outlive their entries, so that digests can still be compared with a lagging
 * learner.
 */
const CHECKPOINTS_KEPT_SLOTS = 100_000;

export class StoredLog {
  readonly progress: Progress;
  readonly machine: StoredMachine | undefined;
  readonly store: StoredStore | undefined;
  /** All slots below this one are durable on this learner's disk. */
  held: number;
  /**
   * Why the log is stopped, if it is. This is not stored, so that a restart tries again: a newer version may be able to
   * continue.
   */
  stopped: Stopped | undefined;
  /** True if loading the store has just verified its rows, so that the next scan for damage can skip them. */
  isFreshlyLoaded = false;
  /** Whether a command is partly applied. The session table and the digest include it only once it has finished. */
  isInCommand = false;
  readonly #context: LogContext;
  #loaded: LoadedLog | undefined;
  #loading: Steps<void> | undefined;
  /**
   * The digest at the end of the log, cached when the session table is evicted, because loading the table again may be
   * slow.
   */
  #endDigest: Uint8Array | undefined;
  #isClosed = false;

  constructor(progress: Progress, context: LogContext) {
    const { rows, machineOf, commandBytesMax } = context;
    const machine = machineOf(progress.name);
    this.progress = progress;
    this.held = progress.next;
    this.#context = context;
    this.machine = machine && new StoredMachine(machine, rows, progress, commandBytesMax);
    this.store = isStoreLog(progress.name) ? new StoredStore(rows, progress, context) : undefined;
  }

  /**
   * The log's positions, capped at the slot where it stopped. A damaged log reports `held` as 0, because no learner
   * could copy it from here (R16).
   */
  get status(): LogProgress {
    const { name, first, bytes, next, source } = this.progress;
    const end = this.stopped?.slot ?? Infinity;
    const held = this.stopped?.isDamaged === true ? 0 : Math.min(this.held, end);
    return { log: name, first, bytes, next: Math.min(next, end), held, source };
  }

  /** Whether the log belongs to a state machine or a store, even one whose module this learner lacks. */
  get hasRows(): boolean {
    return this.machine !== undefined || this.progress.name.startsWith(MACHINE_LOG_PREFIX);
  }

  // ── loading ────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** The session table and the digest, if they are in memory. */
  get loaded(): LoadedLog | undefined {
    return this.#loaded;
  }

  /** Loads the session table, yielding now and then. Damage stops the log. Concurrent callers share the same load. */
  *load(): Generator<void, void> {
    const { cache } = this.#context;
    while (this.#loaded === undefined && !this.#isClosed && this.stopped?.isDamaged !== true) {
      // Most logs load in their first step. One that needs more, and has no state machine, first helps to finish
      // `cache.pausedLoad`, so that many large tables are not partly loaded at once.
      const other = this.#loading === undefined || this.hasRows ? undefined : cache.pausedLoad;
      const own = (this.#loading ??= this.#loadSessions());
      const steps = other ?? own;
      if (steps.next().done !== true) cache.pausedLoad ??= this.hasRows ? undefined : own;
      else if (steps === own) return;
      else cache.pausedLoad = undefined;
      yield;
    }
  }

  /**
   * Returns the session table and digest, loading them without yielding if necessary. Returns undefined if the log is
   * damaged.
   */
  loadAtOnce(): LoadedLog | undefined {
    if (this.#loaded === undefined && this.stopped?.isDamaged !== true)
      atOnce((this.#loading ??= this.#loadSessions()));
    return this.#loaded;
  }

  requireLoaded(): LoadedLog {
    const loaded = this.loadAtOnce();
    if (loaded === undefined) throw stoppedError(this.stopped as Stopped);
    return loaded;
  }

  unload(): void {
    if (this.isInCommand || this.#loaded === undefined) return;
    if (this.progress.bytes > STEP_BYTES / 4) this.#endDigest = this.digest();
    this.#dropSessions();
  }

  *#loadSessions(): Steps<void> {
    const { rows, cache } = this.#context;
    try {
      this.#loaded = yield* LoadedLog.load(rows, this.progress, this.#context);
      cache.touch(this, this.#loaded.sessions.bytes);
    } catch (error) {
      this.#loading = undefined;
      this.#stopForDamage(error);
    }
    this.#loading = undefined;
  }

  #dropSessions(): void {
    this.#loading?.return();
    this.#loaded = this.#loading = undefined;
    this.isInCommand = false;
    this.#context.cache.forget(this);
  }

  /** Builds the index of the log's store, yielding now and then. Damage stops the log. Calls must not overlap. */
  *loadStore(): Generator<void, void> {
    if (this.store?.needsLoad !== true || this.#isOver()) return;
    try {
      yield* this.#untilOver(this.store.load());
      this.isFreshlyLoaded = true;
    } catch (error) {
      this.#stopForDamage(error);
    }
  }

  // ── applying ───────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Applies a batch up to the first entry that cannot be applied, so that all learners stop at the same slot in the same state (R11). */
  *apply({ first, ballot, batch: given }: ChosenBatch): Generator<void, void> {
    if (this.#loaded === undefined) yield* this.load();
    if (this.#isOver()) return;
    const { rows, saver, cache, emit, saveSlots } = this.#context;
    const [log, loaded] = [this.progress, this.requireLoaded()];
    if (first !== log.next)
      return void this.#stopForDamage(new Damage(log.name, `goes on at slot ${log.next}, not ${first}`));
    const values = given.values();
    // Re-encode the batch if a length prefix uses more bytes than necessary, so that the framing cannot affect the
    // digest.
    const batch =
      values.reduce((sum, value) => sum + framedSize(value), 0) === given.bytes.length ? given : Batch.of(values);
    let [slot, at, pauseAt] = [first, 0, rows.workBytes + STEP_BYTES];
    let exceptions = new Map<number, Applied>();
    // Writes the entries applied so far as a batch row. This must run before every yield, because a save may happen
    // there.
    const record = (): void => {
      if (slot === log.next) return;
      const [key, part] = [keys.batch(log.number, log.next), batch.slice(log.next - first, slot - first)];
      const head = encodeRecordHead(ballot, part, exceptions);
      rows.putSealed(key, seal(key, head, part.bytes));
      log.bytes += head.length + part.bytes.length;
      [log.next, exceptions] = [slot, new Map<number, Applied>()];
      saver.touch(this);
    };
    this.#endDigest = undefined;
    try {
      for (const bytes of values) {
        const entry = readEntry(log.name, slot, bytes);
        const work = this.#workFor(entry, loaded.sessions, rows.workBytes >= pauseAt);
        this.isInCommand = work !== undefined;
        let step = work?.next();
        for (; step?.done === false; step = work?.next()) {
          record();
          yield;
          if (this.#isOver()) return;
          pauseAt = rows.workBytes + STEP_BYTES;
        }
        this.isInCommand = false;
        const applied = loaded.sessions.apply(slot, entry);
        if (isUnusual(slot, applied)) exceptions.set(slot - log.next, applied);
        else if (entry.kind === 'command' && entry.request)
          writeRequest(rows, log, slot, entry.request.tag, step?.value ?? undefined);
        loaded.chain.add(batch.bytes, at, (at += framedSize(bytes)), outcomeCode(applied));
        this.#checkpointIfDue(loaded, ++slot);
        if (entry.kind === 'command' && step?.value !== undefined)
          emit({ kind: 'result', log: log.name, slot: slot - 1, command: entry, result: step.value });
        if (this.#isOver()) break;
      }
    } catch (error) {
      record();
      this.#stopInEntry(slot, error);
      return;
    }
    record();
    if (this.#isOver()) return;
    loaded.chain.hashPending();
    loaded.unsavedBytes += batch.bytes.length;
    const { requestsFrom } = log;
    if (log.next - log.saved >= saveSlots || loaded.unsavedBytes >= STEP_BYTES) loaded.saveSessions(rows, log);
    if (log.requestsFrom > requestsFrom) this.#context.untidy.add(this);
    cache.touch(this, loaded.sessions.bytes);
  }

  /**
   * Returns the work that an entry needs besides updating the session table: running its command, or rehashing the
   * rows. Returns undefined if there is none, as for a duplicate.
   */
  #workFor(
    entry: Entry,
    sessions: Sessions,
    mustPause: boolean,
  ): Generator<void, CommandResult | undefined> | undefined {
    const log = this.progress;
    const runner = this.machine ?? this.store;
    if (entry.kind === 'open-session') {
      log.hasByteCheckpoints ||= entry.beginsByteCheckpoints === true;
      if (runner !== undefined && entry.beginsFingerprint === true && log.sum.version === 1) return this.#renewSum();
    }
    if (runner === undefined || entry.kind !== 'command') return undefined;
    const { client, session, sequence, acknowledged, request } = entry;
    if (sessions.lookup(client, session, sequence, acknowledged, undefined, request).kind !== 'new') return undefined;
    return mustPause ? afterPause<CommandResult | undefined>(runner.apply(entry.payload)) : runner.apply(entry.payload);
  }

  *#renewSum(): Generator<void, undefined> {
    const renewed = new RowSum(2);
    yield* verifyMachineRows(this.#context.rows, this.progress, renewed);
    this.progress.sum = renewed;
  }

  #checkpointIfDue({ chain, sessions }: LoadedLog, slot: number): void {
    const { rows, checkpoints } = this.#context;
    const log = this.progress;
    if (slot % checkpoints.slots !== 0 && !(log.hasByteCheckpoints && chain.bytes >= checkpoints.bytes)) return;
    const digest = chain.checkpoint(this.#withRowSum(sessions.fingerprint()));
    rows.put(keys.checkpoint(log.number, slot, checkpoints.slots), digest);
    log.checkpoint = slot;
  }

  // ── digests ────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Whether `digest` can return without loading the session table. */
  get hasDigest(): boolean {
    return this.#loaded !== undefined || this.#endDigest !== undefined;
  }

  /** The digest over all applied slots. Throws if the log is damaged. */
  digest(): Uint8Array {
    if (this.#endDigest !== undefined) return this.#endDigest;
    const { chain, sessions } = this.requireLoaded();
    return chain.digest(this.#withRowSum(sessions.fingerprint()));
  }

  #withRowSum(ofSessions: Uint8Array): Uint8Array {
    return this.hasRows ? Buffer.concat([ofSessions, this.progress.sum.bytes()]) : ofSessions;
  }

  // ── dropping old entries ───────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Drops the entries below `below`, then the oldest until at most `bytesMax` bytes are left, but none from `upTo` on.
   * Entries that a load must replay are kept. Returns false if more could be dropped once the log is loaded.
   */
  retain(below: number, bytesMax: number, upTo: number, rowsMax: number): boolean {
    const { rows, saver, untidy } = this.#context;
    const log = this.progress;
    const wanted = Math.min(log.bytes > bytesMax ? Infinity : below, upTo, log.checkpoint);
    if (wanted <= log.first) return true;
    const { first, saved } = log;
    if (wanted > saved) this.#loaded?.saveSessions(rows, log);
    const possible = Math.min(wanted, log.saved);
    log.first = Math.max(log.first, Math.min(below, possible));
    if (removeOldBatches(rows, log, possible, bytesMax, rowsMax) > 0 || log.first > first || log.saved > saved) {
      untidy.add(this);
      saver.touch(this);
    }
    return possible === wanted;
  }

  /** Deletes at most `rowsMax` obsolete rows, and returns how many. */
  tidy(rowsMax: number): number {
    const { rows, saver, checkpoints } = this.#context;
    const { number, first, checkpoint, sum, requestsFrom } = this.progress;
    let removed = removeOldBatches(rows, this.progress, 0, Infinity, rowsMax);
    if (removed > 0) saver.touch(this);
    const oldest = Math.max(0, Math.min(first, checkpoint - CHECKPOINTS_KEPT_SLOTS));
    const [from, below] = [0, oldest].map((slot) => keys.checkpoint(number, slot, checkpoints.slots));
    removed += rows.remove([from as Uint8Array, below as Uint8Array], rowsMax - removed);
    if (requestsFrom > 0)
      removed += rows.remove([keys.request(number, 0), keys.request(number, requestsFrom)], rowsMax - removed);
    // A store that was converted to the current layout still has its old rows, of kind `machine`, to delete.
    return sum.version === STORE_SUM
      ? removed + rows.remove(keys.ofLog(KINDS.machine, number), rowsMax - removed)
      : removed;
  }

  // ── faults ─────────────────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Handles an error from reading the log's rows, and returns the error for the client. Damage stops the log, unless it
   * affects only old entries that can be dropped.
   */
  onReadError(error: unknown): unknown {
    if (this.#isClosed || !(error instanceof Damage || error instanceof ReplicaDamage)) return error;
    if (error instanceof ReplicaDamage || !this.#dropDamagedEntries(error.below))
      return stoppedError(this.#stopForDamage(error));
    const what = `old entries of log "${this.progress.name}" were damaged at this learner`;
    return new SynodError('UNAVAILABLE', `${what}, so it dropped those below slot ${error.below}. Try again`);
  }

  /**
   * Stops the log; the slots below `slot` stay readable. The first reason is kept, unless a later one `supersedes` it.
   */
  stop(reason: string, isDamaged = false, slot = this.progress.next, stack?: string): Stopped {
    const stopped = { log: this.progress.name, slot, reason, isDamaged, ...(stack !== undefined && { stack }) };
    if (this.stopped === undefined || supersedes(stopped, this.stopped)) this.stopped = stopped;
    this.#free();
    this.#context.emit({ kind: 'stopped', stopped: this.stopped });
    return this.stopped;
  }

  /** Releases a log that was ended or replaced. Running work on it stops at its next step. */
  close(): void {
    this.#isClosed = true;
    this.#context.untidy.delete(this);
    this.#free();
  }

  #isOver(): boolean {
    return this.#isClosed || this.stopped !== undefined;
  }

  /**
   * Frees the session table and the store's index. The index may contain part of an unfinished command, which the saved
   * state does not.
   */
  #free(): void {
    this.#dropSessions();
    this.store?.close();
  }

  *#untilOver(steps: Generator<void, void>): Generator<void, void> {
    while (!this.#isOver() && steps.next().done !== true) yield;
  }

  /**
   * Tries to recover from damage by dropping the entries below `below`, and returns whether it did. This is safe for a
   * state machine, whose rows hold the effect of those entries, and for probe logs, whose old entries nobody reads. It
   * avoids waiting for a copy that perhaps no other learner can give.
   */
  #dropDamagedEntries(below: number): boolean {
    const log = this.progress;
    if (below <= log.first) return true;
    if (this.stopped?.isDamaged === true || below > log.checkpoint || !(this.hasRows || isProbeLog(log.name)))
      return false;
    if (below > log.saved) this.loadAtOnce();
    if (this.status.held === 0 && this.stopped !== undefined) return false;
    if (!this.retain(below, Infinity, Infinity, 0)) return false;
    this.#context.emit({ kind: 'dropped', log: log.name, below });
    return true;
  }

  #stopForDamage(error: unknown): Stopped {
    if (error instanceof ReplicaDamage) this.#context.saver.fail(error);
    const damage = asDamage(this.progress.name, error);
    return this.stop(damage.message, true, damage.slot);
  }

  #stopInEntry(slot: number, error: unknown): void {
    if (error instanceof Damage || error instanceof ReplicaDamage) return void this.#stopForDamage(error);
    if (error instanceof UnknownEntry) return void this.stop(error.message);
    // Shorten the message, because a module's error may quote the whole command.
    const what = shortened(`slot ${slot} of log "${this.progress.name}" cannot be applied: ${messageOf(error)}`, 800);
    if (error instanceof TooLarge) return void this.stop(what);
    const stack = this.machine && stackFrames(error);
    const bug = "is a bug in Synod or in a member that sent the value: keep the learner's log file for the bug report";
    const cure = 'If the state machine is yours, restart the learners with a repaired module. Otherwise this';
    this.stop(`${what}. ${this.machine === undefined ? 'This' : cure} ${bug}`, false, this.progress.next, stack);
  }
}

/** An entry that is malformed or of an unknown kind, so that no learner of this version can apply it. */
class UnknownEntry extends Error {}

function readEntry(log: string, slot: number, bytes: Uint8Array): Entry {
  let why: string;
  try {
    const entry = decodeEntry(bytes);
    if (entry.kind !== 'unknown') return entry;
    why = `an entry of kind ${entry.number}, which this version of Synod does not know. Start the learners with a newer version that does, or continue in another log`;
  } catch (error) {
    why = `${bytes.length} bytes that are no entry (${messageOf(error)}). No version of Synod can apply them. See docs/run/alerts.md#synodlogstopped`;
  }
  throw new UnknownEntry(`slot ${slot} of log "${log}" holds ${why}`);
}

/**
 * Returns an error's stack frames without its message, which may quote the whole command. A module may throw any value.
 */
function stackFrames(error: unknown): string | undefined {
  try {
    const frames = (error as Error).stack?.match(/^ +at .*$/gm)?.join('\n');
    return frames && shortened(frames, 4_096);
  } catch {
    return undefined;
  }
}

function* afterPause<T>(steps: Generator<void, T>): Generator<void, T> {
  yield;
  return yield* steps;
}
