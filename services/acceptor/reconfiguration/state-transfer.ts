/**
 * Copies all logs for a member of a later configuration than the first (R17). Logs for which requests wait go first. The others follow,
 * with pauses. Every step may be repeated: after a crash, a log that is not whole goes on behind its last stored value.
 */
import { messageOf, SynodError } from '../../../shared/base/errors.ts';
import { sleep } from '../../../shared/base/retry.ts';
import { wholeRecord } from '../../../shared/paxos/acceptor/inheritance.ts';
import type { Window } from '../../../shared/paxos/acceptor/inheritance.ts';
import type { AcceptorRecord } from '../../../shared/paxos/messages.ts';
import { Backoff } from '../../../shared/base/backoff.ts';
import type { Clock, Random } from '../../../shared/base/clock.ts';
import type { Log } from '../../../shared/base/log.ts';
import type { Core } from '../core.ts';
import { TransferGate } from './gate.ts';
import { CALL_MS } from '../../../shared/reconfiguration/peer.ts';
import { tombstonesIn } from './sources.ts';
import type { Broken, Sources } from './sources.ts';

export interface TransferPorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  /** Runs the callback once, after all that is at hand was read from the sockets. */
  readonly soon: (callback: () => void) => void;
  /** For requests that wait for their logs. */
  readonly waitingBytesMax: number;
  /** All logs are whole, and durable. */
  readonly onComplete: () => void;
}

/** Logs in one request, and requests at a time for logs that are wanted. */
const LOGS_AT_ONCE = 128;
const URGENT_ROUNDS = 4;
/**
 * The first requests for wanted logs name so few, and one more for each so many that have come. If all logs in use took each step
 * together, the first write would wait as long as the last.
 */
const FIRST_LOGS = 8;
/**
 * The logs in use have the time to themselves until none has been wanted for a while: to list all others takes a source's event loop, and
 * every log in use has an election before it. Milliseconds.
 */
const HEAD_START_MS = { quiet: 500, max: 5_000 };
/** After each round for logs that nobody waits for, the transfer rests so many times as long as the round took. */
const REST_FACTOR = 2;
/** The wait after a failure doubles from the first to the second. Milliseconds. */
const RETRY_MS = { min: 10, max: 500 };
/** Trouble that lasts this long is logged. Milliseconds. */
const TROUBLE_MS = 2_000;
/** Bytes of values in one record, unless the journal takes less. */
const RECORD_BYTES_MAX = 64 * 1024;
const TOMBSTONES_A_RECORD = 200;

export class StateTransfer {
  /** How many logs of the sources' list are whole, and the length of that list. */
  copied = 0;
  logs = 0;
  readonly #core: Core;
  readonly #sources: Sources;
  readonly #ports: TransferPorts;
  readonly #gate: TransferGate;
  /** Logs that a round is copying. */
  readonly #busy = new Set<string>();
  /** Where the logs go on that this start has stored a part of. */
  readonly #next = new Map<string, number>();
  /** Logs whose votes break a rule, and how. They are tried again last, so that they hold up no others. */
  readonly #broken = new Map<string, string>();
  /** Logs of the sources' list that the machine does not have yet; undefined before there is a list. */
  #coming: Set<string> | undefined;
  /** Logs that this start has inherited something of, before there was a list. */
  readonly #early = new Set<string>();
  /** The number of coming logs that the machine was told last. */
  #told = 0;
  #urgentRounds = 0;
  #urgentLogs = 0;
  #trouble: { readonly since: number; why: string; isLogged: boolean } | undefined;
  /** The broken log that was logged last. */
  #warnedOf: string | undefined;
  #isStopped = false;

  /** Puts its gate before the core. */
  constructor(core: Core, sources: Sources, ports: TransferPorts) {
    this.#core = core;
    this.#sources = sources;
    this.#ports = ports;
    this.#gate = core.gate = new TransferGate(core, ports.waitingBytesMax, () => {
      this.#hurry();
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

  #hurry(): void {
    if (this.#urgentRounds >= URGENT_ROUNDS) return;
    this.#urgentRounds++;
    this.#ports.soon(() => void this.#copyWanted());
  }

  async #copyWanted(): Promise<void> {
    for (let logs = this.#free(this.#gate.wanted); logs.length > 0; logs = this.#free(this.#gate.wanted)) {
      if ((await this.#untilDone(() => this.#round(logs))) === undefined) break;
      this.#urgentLogs += logs.length;
    }
    this.#urgentRounds--;
  }

  /**
   * The first of these logs that no round is copying. Logs already begun get half of the places if others wait. That way, long logs do not
   * hold up others, and a flood of new names holds up no long log.
   */
  #free(logs: Iterable<string>): string[] {
    const most = Math.min(LOGS_AT_ONCE, FIRST_LOGS + Math.floor(this.#urgentLogs / FIRST_LOGS));
    const fresh: string[] = [];
    const begun: string[] = [];
    for (const log of logs) {
      if (!this.#busy.has(log) && !this.#broken.has(log)) (this.#next.has(log) ? begun : fresh).push(log);
      if (fresh.length === most) break;
    }
    const kept = Math.min(begun.length, Math.floor(most / 2));
    return [...fresh.slice(0, most - kept), ...begun].slice(0, most);
  }

  // ── all logs ─────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** False if it was stopped. */
  async #copyAll(): Promise<boolean> {
    // An earlier start may have begun logs that today's sources do not name.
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
    // Logs that others made whole in the meantime are durable, too, once this is answered.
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

  /** Makes these logs whole, and leaves most of the time to the requests of clients. */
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

  /** Rejects while one of them stays broken. */
  async #copyBroken(): Promise<void> {
    const logs = [...this.#broken.keys()];
    this.#broken.clear();
    await this.#copy(logs);
    for (const [log, why] of this.#broken) {
      const message = `log "${log}" cannot be inherited: ${why}. A member has broken the rules in it; the other logs go on. Start all acceptors of the configuration before, if their disks are left. To give it up: synodctl log end --empty, or, for a store's log, synodctl store delete. That does not work for the default store, stores that do not exist, and the built-in state machines`;
      // The rounds of each attempt succeed, so this never lasts as `#onTrouble` sees it.
      if (log !== this.#warnedOf) this.#ports.log.warn({ error: message }, 'a log cannot be inherited');
      this.#warnedOf = log;
      throw new SynodError('DATA_LOSS', message);
    }
  }

  async #storeTombstones(pages: readonly Uint8Array[]): Promise<true> {
    const known = this.#core.machine.state.tombstones;
    for (const page of pages) {
      const tombstones = tombstonesIn(page).filter((tombstone) => !known.has(tombstone));
      // Also with nothing to store: other work gets to run.
      if (tombstones.length === 0) await this.#store([]);
      for (let at = 0; at < tombstones.length; at += TOMBSTONES_A_RECORD)
        await this.#store([{ kind: 'tombstones', tombstones: tombstones.slice(at, at + TOMBSTONES_A_RECORD) }]);
    }
    return true;
  }

  // ── one round ────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Inherits the next part of each log that no other round is copying. False if there is none. */
  async #round(names: readonly string[]): Promise<boolean> {
    const logs = names.filter((log) => !this.#busy.has(log));
    if (logs.length === 0) return false;
    for (const log of logs) this.#busy.add(log);
    try {
      // Unlike the highest slot, the index counts no vote that only the head of a segment speaks of.
      const storedBelow = (log: string): number => this.#core.machine.state.logs.get(log)?.index.end ?? 0;
      const wanted = logs.map((log) => ({ log, from: this.#next.get(log) ?? storedBelow(log) }));
      const bytesMax = Math.min(RECORD_BYTES_MAX, this.#core.journal.entryBytesMax / 4);
      const windows = await this.#sources.windows(wanted, bytesMax);
      const taken = await Promise.allSettled([...windows].map(([log, window]) => this.#take(log, window)));
      for (const each of taken) if (each.status === 'rejected') throw each.reason;
      return true;
    } finally {
      for (const log of logs) this.#busy.delete(log);
      // Requests may have come for logs that this round had, and has not finished.
      if (logs.some((log) => this.#gate.isWanted(log))) this.#hurry();
    }
  }

  async #take(log: string, window: Window | Broken): Promise<void> {
    // Without the gate, the acceptor may have voted in a log that is not whole. Nothing was chosen there, or a list would have named it.
    if (this.#isStopped) return;
    if ('why' in window) return void this.#broken.set(log, window.why);
    const { records, next } = window;
    if (this.#coming !== undefined) this.#coming.delete(log);
    else if (records.length > 0) this.#early.add(log);
    if (records.length > 0) await this.#store(records);
    // Requests for a new log pass the gate next, and it must not take the place of one that is coming.
    else if (this.#told !== this.#comingCount) await this.#offer([]);
    if (next !== undefined) return void this.#next.set(log, next);
    const isEmpty = !this.#core.machine.state.logs.has(log);
    if (!isEmpty) await this.#store([wholeRecord(log)]);
    this.#next.delete(log);
    this.#gate.open(log, isEmpty);
  }

  /** Until there is a list, the logs that an earlier start has inherited count twice: they look like those that were begun here. */
  get #comingCount(): number {
    return this.#coming?.size ?? Math.max(0, this.#sources.logs - this.#early.size);
  }

  /** Resolves when the records are durable. */
  async #store(records: readonly AcceptorRecord[]): Promise<true> {
    if (await this.#offer(records)) return true;
    throw new SynodError('RESOURCE_EXHAUSTED', 'the journal is full (journal.bytes.max, or no space on the disk)');
  }

  /** False if the journal has no room for the records. The machine is told how many logs are coming in any case. */
  async #offer(records: readonly AcceptorRecord[]): Promise<boolean> {
    const { learners } = this.#gate;
    this.#told = this.#comingCount;
    const answer = await this.#core.calls.ask(CALL_MS.handOver, (from) => ({
      kind: 'inherit',
      from,
      records,
      learners,
      coming: this.#told,
    }));
    return answer.kind === 'inherited' && answer.isStored;
  }

  /** Tries until it works. Undefined if the transfer was stopped. */
  async #untilDone<T>(work: () => Promise<T>): Promise<T | undefined> {
    const backoff = new Backoff(RETRY_MS.min, RETRY_MS.max, this.#ports.random);
    while (!this.#isStopped)
      try {
        const result = await work();
        // A round that left its logs to another one says nothing about the trouble of that one.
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
