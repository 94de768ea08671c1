/** Drops the old entries of logs: of those with a state machine or probes, and of those for which people have set limits. */
import { SynodError } from '../../../shared/base/errors.ts';
import { isProbeLog } from '../../../shared/base/limits.ts';
import type { Scheduler, Steps } from '../../../shared/base/scheduler.ts';
import { decodeJson, encodeJson } from '../../../shared/machine/json.ts';
import { RETENTION_LOG } from '../../../shared/machine/machines.ts';
import { changeOf, endedBy, hasLimits } from '../../../shared/machine/retention.ts';
import type { Retention as Limits, RetentionList } from '../../../shared/machine/retention.ts';
import { UNSAVED_SESSIONS_BYTES } from '../../../shared/replica/dropping.ts';
import type { Replica } from '../../../shared/replica/replica.ts';
import type { LogProgress } from '../../../shared/replica/types.ts';
import type { Agreement } from '../compare/agreement.ts';
import type { Barrier } from '../barrier.ts';
import type { CopySource } from '../copy/source.ts';
import type { EndedLogs } from './ended.ts';
import type { StoppedLogs } from '../stopped.ts';

export interface RetentionParts {
  readonly store: Replica;
  readonly copies: CopySource;
  readonly agreement: Agreement;
  readonly barrier: Barrier;
  readonly stopped: StoppedLogs;
  readonly ended: EndedLogs;
}

export interface RetentionOptions {
  /** So many of the latest entries of a log with a state machine stay. */
  readonly nearSlots: number;
  /** Default: `KEPT_BYTES_MAX`. */
  readonly keptBytesMax?: number | undefined;
  readonly scheduler: Scheduler;
  readonly onFatal: (error: unknown) => void;
}

/** Of the entries of each log with a state machine. No quota counts them, and commands that were refused are among them. */
const KEPT_BYTES_MAX = 128 * 1024 * 1024;
const LIMITS_MS = 5_000;

export class Retention {
  readonly #parts: RetentionParts;
  readonly #options: RetentionOptions;
  /** What is kept of logs, by name. Undefined: to be read, which takes long where there are very many. */
  #retention: Map<string, Limits> | undefined;
  /** Logs whose session tables are to be saved, one after the other. Their entries go the next time. */
  readonly #unloaded = new Set<string>();
  #isKeepingLatest = false;
  #isStopped = false;

  constructor(parts: RetentionParts, options: RetentionOptions) {
    this.#parts = parts;
    this.#options = options;
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** A copy has taken the place of the log that sets the limits. */
  readAgain(): void {
    this.#retention = undefined;
  }

  /**
   * Drops old probes, and old entries of logs with a state machine, whose rows hold their effect. The latest entries stay for learners
   * that are only a little behind, and for those that are copying the rows of a state machine.
   */
  dropEntries(): void {
    const needed = this.#parts.copies.needed();
    for (const log of this.#parts.store.names()) {
      const progress =
        this.#parts.store.hasMachine(log) || isProbeLog(log) ? this.#parts.store.progress(log) : undefined;
      if (progress === undefined) continue;
      const { next } = progress;
      const latest = { below: next - this.#options.nearSlots, bytes: this.#options.keptBytesMax ?? KEPT_BYTES_MAX };
      this.#keep(log, latest, this.#neededFrom(progress, needed));
    }
    const ends = new Map<string, number>();
    for (const [log, { below, slots = Infinity, bytes = Infinity }] of this.#retained()) {
      this.#keep(log, { below });
      const has = this.#parts.store.progress(log);
      if (has !== undefined && (has.next - has.first > slots || has.bytes > bytes)) ends.set(log, has.next);
    }
    if (ends.size === 0 || this.#isKeepingLatest) return;
    this.#isKeepingLatest = true;
    this.#keepLatest(ends).then(() => (this.#isKeepingLatest = false), this.#options.onFatal);
  }

  /** The same for one log with a state machine, but also its latest entries go, as far as they are below this slot. */
  dropBelow(log: string, below: number): void {
    const progress = this.#parts.store.progress(log);
    if (progress !== undefined) this.#keep(log, { below }, this.#neededFrom(progress, this.#parts.copies.needed()));
  }

  #neededFrom({ log, next, held }: LogProgress, byCopies: ReadonlyMap<string, number>): number {
    return Math.min(this.#parts.agreement.secured(log, held), byCopies.get(log) ?? next);
  }

  /**
   * A limit may have been lifted by a command that is not applied here yet. So a quorum is asked first, and only what was here before the
   * question may go. `ends`: where the logs end now.
   */
  async #keepLatest(ends: ReadonlyMap<string, number>): Promise<void> {
    try {
      await this.#parts.barrier.linearizable(RETENTION_LOG, Infinity, LIMITS_MS);
    } catch {
      // Everything stays until the next time.
      return;
    }
    await this.#options.scheduler.run('background', 'retention', this.#keepUpTo(ends));
  }

  /** What is above a limit in bytes is read to find where it ends. */
  *#keepUpTo(ends: ReadonlyMap<string, number>): Steps<void> {
    for (const [log, end] of ends) {
      if (this.#isStopped) return;
      const limits = this.#retained().get(log);
      if (limits !== undefined) this.#keep(log, limits, end);
      yield;
    }
  }

  *#untilStopped(steps: Generator<void, void>): Steps<void> {
    while (!this.#isStopped && steps.next().done !== true) yield;
  }

  #keep(log: string, limits: Limits, from?: number): void {
    this.#unlessStopped(log, () => {
      if (this.#parts.store.keep(log, limits, from, true) || this.#unloaded.has(log)) return;
      if (this.#unloaded.add(log).size === 1) this.#saveSessions().catch(this.#options.onFatal);
    });
  }

  async #saveSessions(): Promise<void> {
    const { store, stopped } = this.#parts;
    for (const log of this.#unloaded) {
      try {
        if (!this.#isStopped && store.unsavedBytes >= UNSAVED_SESSIONS_BYTES) await store.save();
        await this.#options.scheduler.run('background', 'retention', this.#untilStopped(store.saveSessions(log)));
      } catch (error) {
        // Damage has stopped the log, or has cost it old entries (R11).
        if (stopped.of(log) === undefined && !(error instanceof SynodError && error.code === 'UNAVAILABLE'))
          throw error;
      }
      this.#unloaded.delete(log);
    }
  }

  /** What finds a log damaged stops that log, and is no reason to end (R11). */
  #unlessStopped(log: string, action: () => void): void {
    try {
      action();
    } catch (error) {
      if (this.#parts.stopped.of(log) === undefined) throw error;
    }
  }

  /** Logs of which people said how much is kept, also those that have no values yet. */
  get size(): number {
    return this.#retained().size;
  }

  /** What the state machine says of how much is kept. Read once; then each command says what it changed. */
  #retained(): ReadonlyMap<string, Limits> {
    if (this.#retention !== undefined) return this.#retention;
    const all = new Map<string, Limits>();
    if (this.#parts.store.progress(RETENTION_LOG) === undefined || this.#parts.stopped.of(RETENTION_LOG) !== undefined)
      return all;
    this.#unlessStopped(RETENTION_LOG, () => {
      let more = this.#parts.store.view(RETENTION_LOG, hasLimits);
      // With a key that changed on disk, another log would lose its entries, or a tombstone would be read as a limit.
      if (more) this.#parts.store.requireWhole(RETENTION_LOG);
      for (let after: string | undefined; more;) {
        const page = decodeJson(this.#parts.store.ask(RETENTION_LOG, encodeJson({ after }))) as RetentionList;
        for (const { log, ...limits } of page.logs) all.set(log, limits);
        after = page.logs.at(-1)?.log;
        more = page.more;
      }
      this.#retention = all;
    });
    return this.#parts.stopped.of(RETENTION_LOG) === undefined ? all : new Map<string, Limits>();
  }

  onRetention(command: Uint8Array, result: Uint8Array): void {
    const { log, kept } = changeOf(command, result);
    if (kept.ended === true) this.#retention?.delete(log);
    else this.#retention?.set(log, kept);
    const ended = endedBy(command);
    if (ended !== undefined) this.#parts.ended.drop(ended);
  }
}
