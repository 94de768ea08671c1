/**
 * Copies all logs to a member of a new configuration (R17). Logs with waiting requests ("wanted" logs) are copied
 * first, and the rest in the background, with pauses. Every step is idempotent: after a crash, a partly copied log
 * resumes after its last stored value.
 */
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { sleep } from '#shared/base/retry.ts';
import { wholeRecord } from '#shared/paxos/acceptor/inheritance.ts';
import type { Window } from '#shared/paxos/acceptor/inheritance.ts';
import type { AcceptorRecord } from '#shared/paxos/messages.ts';
import { Backoff } from '#shared/base/backoff.ts';
import type { Clock, Random } from '#shared/base/clock.ts';
import type { Log } from '#shared/base/log.ts';
import type { Core } from '../core.ts';
import { TransferGate } from './gate.ts';
import { CALL_MS } from '#shared/reconfiguration/peer.ts';
import { unpackTombstones } from './sources.ts';
import type { Broken, Sources } from './sources.ts';

export interface TransferPorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  /** Runs the callback once, after the data that is waiting on the sockets has been read. */
  readonly soon: (callback: () => void) => void;
  /** Maximum bytes of requests that may wait for their logs to be copied. */
  readonly waitingBytesMax: number;
  /** Called once all logs are copied and durable. */
  readonly onComplete: () => void;
}

/** Maximum number of logs in one request, and of concurrent requests for wanted logs. */
const LOGS_AT_ONCE = 128;
const URGENT_ROUNDS = 4;
/**
 * Number of wanted logs in the first requests. The size grows by one for every `FIRST_LOGS` logs copied. If all active
 * logs went into one batch, the first client write would wait as long as the last.
 */
const FIRST_LOGS = 8;
/**
 * The background copy starts once no log has been wanted for `quiet` milliseconds, or after `max`. Listing all logs
 * occupies a source's event loop, which would delay the active logs, and each of those still needs an election.
 */
const HEAD_START_MS = { quiet: 500, max: 5_000 };
/** After each background round, the transfer sleeps for this multiple of the round's duration. */
const REST_FACTOR = 2;
/** Bounds of the exponential backoff after a failure, in milliseconds. */
const RETRY_MS = { min: 10, max: 500 };
/** Failures are logged once they have persisted for this many milliseconds. */
const TROUBLE_MS = 2_000;
/** Maximum bytes of values in one journal record, unless the journal's own limit is lower. */
const RECORD_BYTES_MAX = 64 * 1024;
const TOMBSTONES_A_RECORD = 200;

export class StateTransfer {
  /** Progress: `copied` of the `logs` that the sources listed are done. */
  copied = 0;
  logs = 0;
  readonly #core: Core;
  readonly #sources: Sources;
  readonly #ports: TransferPorts;
  readonly #gate: TransferGate;
  /** Logs that a round is copying. */
  readonly #busy = new Set<string>();
  /** The next slot to fetch, for each log that this process has partly copied. */
  readonly #next = new Map<string, number>();
  /**
   * Logs whose votes violate a Paxos rule, with the reason. They are retried last, so that they do not delay the
   * others.
   */
  readonly #broken = new Map<string, string>();
  /** Logs that the sources listed but the state machine does not have yet; undefined until the list is fetched. */
  #coming: Set<string> | undefined;
  /** Logs that this process copied, at least in part, before the list was fetched. */
  readonly #early = new Set<string>();
  /** The value of `#comingCount` that was last passed to the state machine. */
  #reportedComing = 0;
  #urgentRounds = 0;
  #urgentLogs = 0;
  #trouble: { readonly since: number; why: string; isLogged: boolean } | undefined;
  /** The broken log that the last warning was about. */
  #warnedOf: string | undefined;
  #isStopped = false;

  /** Installs a `TransferGate` on the core, which holds back requests for logs that are not copied yet. */
  constructor(core: Core, sources: Sources, ports: TransferPorts) {
    this.#core = core;
    this.#sources = sources;
    this.#ports = ports;
    this.#gate = core.gate = new TransferGate(core, ports.waitingBytesMax, () => {
      this.#startUrgentRound();
    });
  }

  /** Why copying has stalled; undefined otherwise. */
  get trouble(): string | undefined {
    return this.#isStopped ? undefined : this.#trouble?.why;
  }

  start(): void {
    void this.#copyAll().then((isComplete) => {
      if (!isComplete) return;
      this.stop();
      this.#core.gate = undefined;
      this.#gate.openAll();
      this.#ports.onComplete();
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  // ── logs that are wanted ─────────────────────────────────────────────────────────────────────────────────────────────

  #startUrgentRound(): void {
    if (this.#urgentRounds >= URGENT_ROUNDS) return;
    this.#urgentRounds++;
    this.#ports.soon(() => void this.#copyWanted());
  }

  async #copyWanted(): Promise<void> {
    for (let logs = this.#pickBatch(this.#gate.wanted); logs.length > 0; logs = this.#pickBatch(this.#gate.wanted)) {
      if ((await this.#untilDone(() => this.#round(logs))) === undefined) break;
      this.#urgentLogs += logs.length;
    }
    this.#urgentRounds--;
  }

  /**
   * The first of these logs that no round is copying. Logs already begun get half of the places if others wait. That way, long logs do not
   * hold up others, and a flood of new names holds up no long log.
   */
  #pickBatch(logs: Iterable<string>): string[] {
    const most = Math.min(LOGS_AT_ONCE, FIRST_LOGS + Math.floor(this.#urgentLogs / FIRST_LOGS));
    const fresh: string[] = [];
    const begun: string[] = [];
    for (const log of logs) {
      if (!this.#busy.has(log) && !this.#broken.has(log)) (this.#next.has(log) ? begun : fresh).push(log);
      if (fresh.length === most) break;
    }
    const placesForBegun = Math.min(begun.length, Math.floor(most / 2));
    return [...fresh.slice(0, most - placesForBegun), ...begun].slice(0, most);
  }

  // ── all logs ─────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Copies all logs, tombstones and learner records. Returns false if the transfer was stopped first. */
  async #copyAll(): Promise<boolean> {
    // Before a restart, the acceptor may have begun copying logs that the current sources do not list. Those must be
    // finished too.
    const begun = [...this.#core.machine.state.logs.keys()];
    await this.#letWantedGoFirst();
    const list = await this.#untilDone(() => this.#sources.list());
    if (list === undefined) return false;
    this.logs = list.logs.length;
    this.#coming = new Set(list.logs.filter((log) => !this.#core.machine.state.logs.has(log)));
    this.#early.clear();
    await this.#untilDone(() => this.#store(list.learners.map((each) => ({ kind: 'learner', ...each }))));
    await this.#copy(begun);
    await this.#copy(list.logs, true);
    this.#coming.clear();
    await this.#untilDone(() => this.#storeTombstones(list.tombstones));
    await this.#untilDone(() => this.#copyBroken());
    // Store an empty batch as a barrier: once it is acknowledged, the logs that urgent rounds finished meanwhile are
    // durable too.
    return (await this.#untilDone(() => this.#store([]))) !== undefined;
  }

  async #letWantedGoFirst(): Promise<void> {
    const { clock } = this.#ports;
    const end = clock.now() + HEAD_START_MS.max;
    for (let copied = -1; (copied < this.#urgentLogs || this.#urgentRounds > 0) && clock.now() < end;) {
      copied = this.#urgentLogs;
      await sleep(clock, HEAD_START_MS.quiet);
    }
  }

  /** Copies these logs completely, pausing between rounds to leave most of the time to client requests. */
  async #copy(logs: readonly string[], areListed = false): Promise<void> {
    const { clock } = this.#ports;
    const isLeft = (log: string): boolean => !this.#gate.isWhole(log) && !this.#broken.has(log);
    for (let at = 0; at < logs.length; at += LOGS_AT_ONCE) {
      const some = logs.slice(at, at + LOGS_AT_ONCE);
      for (let left = some.filter(isLeft); left.length > 0 && !this.#isStopped; left = left.filter(isLeft)) {
        const began = clock.now();
        await this.#untilDone(() => this.#round(left));
        await sleep(clock, Math.min(RETRY_MS.max, Math.max(1, REST_FACTOR * (clock.now() - began))));
      }
      if (areListed) this.copied += some.length;
    }
  }

  /** Retries the broken logs, and rejects if any is still broken. */
  async #copyBroken(): Promise<void> {
    const logs = [...this.#broken.keys()];
    this.#broken.clear();
    await this.#copy(logs);
    for (const [log, why] of this.#broken) {
      const message = `log "${log}" cannot be inherited: ${why}. A member has broken the rules in it; the other logs go on. Start all acceptors of the configuration before, if their disks are left. To give it up: synodctl log end --empty, or, for a store's log, synodctl store delete. That does not work for the default store, stores that do not exist, and the built-in state machines`;
      // Log the warning here. `#onTrouble` never would, because the successful rounds in each attempt reset its timer.
      if (log !== this.#warnedOf) this.#ports.log.warn({ error: message }, 'a log cannot be inherited');
      this.#warnedOf = log;
      throw new SynodError('DATA_LOSS', message);
    }
  }

  async #storeTombstones(pages: readonly Uint8Array[]): Promise<true> {
    const known = this.#core.machine.state.tombstones;
    for (const page of pages) {
      const tombstones = unpackTombstones(page).filter((tombstone) => !known.has(tombstone));
      // Await an empty write even if the page has nothing new, to let other work run between pages.
      if (tombstones.length === 0) await this.#store([]);
      for (let at = 0; at < tombstones.length; at += TOMBSTONES_A_RECORD)
        await this.#store([{ kind: 'tombstones', tombstones: tombstones.slice(at, at + TOMBSTONES_A_RECORD) }]);
    }
    return true;
  }

  // ── one round ────────────────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Copies the next part of each of these logs, skipping those that another round is copying. Returns false if all were
   * skipped.
   */
  async #round(names: readonly string[]): Promise<boolean> {
    const logs = names.filter((log) => !this.#busy.has(log));
    if (logs.length === 0) return false;
    for (const log of logs) this.#busy.add(log);
    try {
      // Resume from the end of the vote index, not from `highest`. A segment's head can restore `highest` for votes
      // that never reached the disk.
      const storedBelow = (log: string): number => this.#core.machine.state.logs.get(log)?.index.end ?? 0;
      const wanted = logs.map((log) => ({ log, from: this.#next.get(log) ?? storedBelow(log) }));
      const bytesMax = Math.min(RECORD_BYTES_MAX, this.#core.journal.entryBytesMax / 4);
      const windows = await this.#sources.windows(wanted, bytesMax);
      const taken = await Promise.allSettled([...windows].map(([log, window]) => this.#take(log, window)));
      for (const each of taken) if (each.status === 'rejected') throw each.reason;
      return true;
    } finally {
      for (const log of logs) this.#busy.delete(log);
      // Requests may have arrived for logs that this round had claimed but not finished, so start an urgent round for
      // them.
      if (logs.some((log) => this.#gate.isWanted(log))) this.#startUrgentRound();
    }
  }

  async #take(log: string, window: Window | Broken): Promise<void> {
    // Discard a late result. Once the gate is removed, the acceptor may have voted in this log. Nothing was chosen in
    // it before, or the sources would have listed it.
    if (this.#isStopped) return;
    if ('why' in window) return void this.#broken.set(log, window.why);
    const { records, next } = window;
    if (this.#coming !== undefined) this.#coming.delete(log);
    else if (records.length > 0) this.#early.add(log);
    if (records.length > 0) await this.#store(records);
    // This log is new, and its requests are about to pass the gate. Update the count of logs still to be copied first,
    // so that the new log does not take their room under `logs.max`.
    else if (this.#reportedComing !== this.#comingCount) await this.#offer([]);
    if (next !== undefined) return void this.#next.set(log, next);
    const isEmpty = !this.#core.machine.state.logs.has(log);
    if (!isEmpty) await this.#store([wholeRecord(log)]);
    this.#next.delete(log);
    this.#gate.open(log, isEmpty);
  }

  /**
   * Number of logs still to be copied; an estimate until the list is fetched. The estimate includes logs copied before
   * a restart, because they cannot be told apart from logs created in this configuration.
   */
  get #comingCount(): number {
    return this.#coming?.size ?? Math.max(0, this.#sources.logs - this.#early.size);
  }

  /** Writes the records to the journal, and resolves when they are durable. Rejects if the journal is full. */
  async #store(records: readonly AcceptorRecord[]): Promise<true> {
    if (await this.#offer(records)) return true;
    throw new SynodError('RESOURCE_EXHAUSTED', 'the journal is full (journal.bytes.max, or no space on the disk)');
  }

  /**
   * Like `#store`, but returns false if the journal has no room. Either way, passes `#comingCount` to the state
   * machine.
   */
  async #offer(records: readonly AcceptorRecord[]): Promise<boolean> {
    const { learners } = this.#gate;
    this.#reportedComing = this.#comingCount;
    const answer = await this.#core.calls.ask(CALL_MS.handOver, (from) => ({
      kind: 'inherit',
      from,
      records,
      learners,
      coming: this.#reportedComing,
    }));
    return answer.kind === 'inherited' && answer.isStored;
  }

  /** Retries `work` with backoff until it succeeds. Returns undefined if the transfer is stopped first. */
  async #untilDone<T>(work: () => Promise<T>): Promise<T | undefined> {
    const backoff = new Backoff(RETRY_MS.min, RETRY_MS.max, this.#ports.random);
    while (!this.#isStopped)
      try {
        const result = await work();
        // `false` comes from a round that skipped all its logs. That is no progress, so keep the error of the round
        // that has them.
        if (result !== false) this.#trouble = undefined;
        return result;
      } catch (error) {
        this.#onTrouble(messageOf(error));
        await sleep(this.#ports.clock, backoff.next());
      }
    return undefined;
  }

  #onTrouble(why: string): void {
    const { clock, log } = this.#ports;
    const trouble = (this.#trouble ??= { since: clock.now(), why, isLogged: false });
    trouble.why = why;
    if (trouble.isLogged || clock.now() - trouble.since < TROUBLE_MS) return;
    trouble.isLogged = true;
    log.warn({ error: why }, 'logs cannot be inherited now; it is tried again');
  }
}
