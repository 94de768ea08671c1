/** Gets the session table of a log from learners (R12), in bounded memory (R14). */
import { bytesEqual } from '#shared/base/batch.ts';
import type { Budget, Permit } from '#shared/base/budget.ts';
import type { Clock } from '#shared/base/clock.ts';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import type { Log } from '#shared/base/log.ts';
import type { Scheduler } from '#shared/base/scheduler.ts';
import { sha256 } from '#shared/base/sha256.ts';
import type { Timing } from '#shared/base/timing.ts';
import { Sessions } from '#shared/machine/sessions.ts';
import type { SessionLimits } from '#shared/machine/sessions.ts';
import { isStoreLog } from '#shared/machine/stores.ts';
import type { ProposerEvent } from '#shared/paxos/proposer/proposer.ts';
import type { SessionsResponse } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { createAdmission } from './admission.ts';

/**
 * The bytes that every load reserves. A larger table also needs a permit from a separate budget, so large tables never
 * starve small ones.
 */
export const SMALL_TABLE_BYTES = 256 * 1024;
/** Maximum number of logs whose failed loads are remembered. */
const FAILED_MAX = 1_000;

export interface Table {
  /** The table covers all slots below this one. */
  readonly next: number;
  readonly bytes: Uint8Array;
}

export interface TableRequest {
  readonly log: string;
  /** The learner must have applied all slots below this one. */
  readonly slot: number;
  readonly timeoutMs: number;
  readonly abort: AbortController;
  /** Creates a reader. Call it once for each learner that is asked. */
  readonly newReader: (learner: number) => TableReader;
}

export interface TablePorts {
  readonly clock: Pick<Clock, 'now'>;
  readonly timing: Timing;
  readonly log: Log;
  readonly scheduler: Scheduler;
  /** The memory budgets: `loads` for all running loads, and `largeTables` for tables above `SMALL_TABLE_BYTES`. */
  readonly loads: Budget;
  readonly largeTables: Budget;
  /** Overrides the limits of the session table. Default: the limits that all logs use. */
  readonly limits?: SessionLimits;
  readonly post: (event: ProposerEvent) => void;
  /** Fetches the table from any learner. Resolves to `ended` if the log was ended. */
  readonly fetch: (request: TableRequest) => Promise<Table | 'ended'>;
}

/** Returns the initial timeout for a learner to apply a slot and reply. */
export function readMs({ roundMs }: Timing): number {
  return 4 * roundMs;
}

export class SessionTables {
  readonly #ports: TablePorts;
  readonly #loads = new Map<string, { readonly slot: number; readonly abort: AbortController }>();
  /** For each log whose last load failed: the timeout and the earliest start of the next attempt. */
  readonly #failed = new Map<string, { readonly timeoutMs: number; readonly notBefore: number }>();

  constructor(ports: TablePorts) {
    this.#ports = ports;
  }

  /**
   * Loads the log's table from a learner that has applied all slots below `slot`, and posts it to the core. A failed
   * load is not retried here, because the core keeps asking while it needs the table.
   */
  load(log: string, slot: number): void {
    const { clock, loads, limits } = this.#ports;
    // The table before slot 0 is empty, so no learner is needed.
    if (slot === 0) return this.#post(log, new Sessions(limits));
    const running = this.#loads.get(log);
    if (running?.slot === slot || clock.now() < (this.#failed.get(log)?.notBefore ?? -Infinity)) return;
    running?.abort.abort();
    const load = { slot, abort: new AbortController() };
    this.#loads.set(log, load);
    loads.take(log, SMALL_TABLE_BYTES, (permit) => {
      if (this.#loads.get(log) !== load) return permit.release();
      void this.#load(log, slot, load.abort).finally(() => {
        if (this.#loads.get(log) === load) this.#loads.delete(log);
        permit.release();
      });
    });
  }

  close(): void {
    for (const { abort } of this.#loads.values()) abort.abort();
    this.#loads.clear();
  }

  async #load(log: string, slot: number, abort: AbortController): Promise<void> {
    const { post, fetch, scheduler, largeTables, limits, timing } = this.#ports;
    const timeoutMs = this.#failed.get(log)?.timeoutMs ?? readMs(timing);
    const readers: TableReader[] = [];
    const newReader = (learner: number): TableReader => {
      const reader = new TableReader(largeTables, learner);
      readers.push(reader);
      return reader;
    };
    try {
      const table = await fetch({ log, slot, timeoutMs, abort, newReader });
      this.#failed.delete(log);
      if (table === 'ended') {
        post({ kind: 'log-ended', log });
        return;
      }
      // Decode in slices of the scheduler, because a table near the size limit takes seconds.
      const sessions = await scheduler.run('member', log, Sessions.importInSteps(table.bytes, limits));
      if (sessions.next !== table.next)
        throw new SynodError('DATA_LOSS', `it is at slot ${sessions.next}, and not at ${table.next} as said`);
      this.#post(log, sessions);
    } catch (error) {
      // A load for a later slot has replaced this one.
      if (this.#loads.get(log)?.abort !== abort) return;
      this.#onFailed(log, timeoutMs, error instanceof SynodError ? error.code : undefined);
      this.#ports.log.warn({ log, slot, error: messageOf(error) }, 'no learner sent the session table of a log');
    } finally {
      for (const reader of readers) reader.close();
    }
  }

  #post(log: string, sessions: Sessions): void {
    sessions.recordsChecksums = !isStoreLog(log);
    this.#ports.post({ kind: 'sessions', log, next: sessions.next, admission: createAdmission(sessions) });
  }

  #onFailed(log: string, timeoutMs: number, code: SynodError['code'] | undefined): void {
    const { clock, timing } = this.#ports;
    if (this.#failed.size >= FAILED_MAX) this.#failed.clear();
    this.#failed.set(log, {
      // Double the timeout after a timeout. A large table needs longer, and each attempt costs the learners the same
      // work.
      timeoutMs: code === 'DEADLINE_EXCEEDED' ? Math.min(timing.stallMs, 2 * timeoutMs) : timeoutMs,
      // Back off after a refusal for lack of memory. Refusals come at once, and the core asks several times a second.
      notBefore: code === 'RESOURCE_EXHAUSTED' ? clock.now() + readMs(timing) : -Infinity,
    });
  }
}

/** Assembles one table from the chunks that one learner sends. Always call `close` when done, to release its memory. */
export class TableReader {
  readonly #memory: Budget;
  readonly #learner: string;
  #table: Table | undefined;
  #filled = 0;
  #permit: Permit | undefined;
  #isWhole = false;
  #isClosed = false;

  constructor(memory: Budget, learner: number) {
    this.#memory = memory;
    this.#learner = `learner ${learner}`;
  }

  /**
   * Adds a chunk. Throws RESOURCE_EXHAUSTED if there is no memory for the table now, and DATA_LOSS if its length or
   * checksum is wrong.
   */
  add(message: SessionsResponse): void {
    if (this.#isClosed) return;
    const { bytes } = (this.#table ??= this.#begin(message));
    const { chunk, sum } = message;
    if (this.#isWhole || this.#filled + chunk.length > bytes.length)
      throw this.#fault(`goes on after the ${bytes.length} bytes that it was to have`);
    bytes.set(chunk, this.#filled);
    this.#filled += chunk.length;
    if (sum.length === 0) return;
    if (this.#filled < bytes.length || !bytesEqual(sha256(bytes), sum)) throw this.#fault('was damaged in transit');
    this.#isWhole = true;
  }

  /** Returns the table. Throws DATA_LOSS if it is incomplete. */
  table(): Table {
    if (this.#table === undefined || !this.#isWhole) throw this.#fault('broke off');
    return this.#table;
  }

  close(): void {
    this.#permit?.release();
    this.#isClosed = true;
    this.#table = undefined;
  }

  #begin({ applied, bytes }: SessionsResponse): Table {
    if (bytes > SMALL_TABLE_BYTES && (this.#permit = this.#memory.tryTake(bytes)) === undefined)
      throw new SynodError(
        'RESOURCE_EXHAUSTED',
        `the session table from ${this.#learner} has ${bytes} bytes, and other tables hold ${this.#memory.used} of ${this.#memory.max} (memory). It will be asked for again`,
      );
    return { next: applied, bytes: new Uint8Array(bytes) };
  }

  #fault(what: string): SynodError {
    return new SynodError('DATA_LOSS', `the session table from ${this.#learner} ${what}`);
  }
}
