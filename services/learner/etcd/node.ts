/**
 * One store at this learner: its rows as they are applied here, the way of changes into its log, and its reads and
 * watches.
 */
import { SynodError } from '../../../shared/base/errors.ts';
import { liveRows } from '../../../shared/kv/banks.ts';
import { readHead } from '../../../shared/kv/head.ts';
import type { Head } from '../../../shared/kv/head.ts';
import { nextDue } from '../../../shared/kv/leases.ts';
import { deadlines } from '../../../shared/kv/renewals.ts';
import type { DeadlineOf } from '../../../shared/kv/renewals.ts';
import { readRights } from '../../../shared/kv/rights.ts';
import type { Rights } from '../../../shared/kv/rights.ts';
import type { Steps } from '../../../shared/kv/steps.ts';
import type { ReadableRows } from '../../../shared/machine/state-machine.ts';
import { isShort } from '../../../shared/replica/rows.ts';
import type { Replica } from '../../../shared/replica/replica.ts';
import type { Recent } from '../../../shared/trace/recent.ts';
import type { Request, Result } from '../../../shared/wire/gen-store/synod/store/v1/store.ts';
import type { ReplicatedLog } from '../replicated-log.ts';
import type { StoppedLogs } from '../stopped.ts';
import type { Waiting } from '../waiting.ts';
import { Batcher } from './batcher.ts';
import type { Sender } from './batcher.ts';
import { Housekeeper } from './housekeeper.ts';
import { Reads } from './reads.ts';
import type { ReadPorts } from './reads.ts';
import { Timekeeper } from './timekeeper.ts';
import { Watches } from './watches.ts';

/** How long a call may take whose client would wait longer, as in etcd: five seconds, and two for a new leader. */
export const CALL_MS = 7_000;

/** `short for now`: nearly full only until the learner's snapshots are closed. */
export type DiskState = 'enough' | 'short for now' | 'nearly full';

export interface StoreNodePorts extends ReadPorts {
  readonly learner: {
    readonly store: Replica;
    readonly stopped: StoppedLogs;
    readonly waiting: Waiting;
  };
  readonly replicated: ReplicatedLog;
  /** Runs the callback once, after what is being handled. */
  readonly soon: (callback: () => void) => void;
  /** The version of commands that all learners understand. */
  readonly version: () => number;
  /** The ids of the other learners that answer. */
  readonly others: () => readonly number[];
  /** Is told the revisions of each slot, and how long the commands of this learner took. Default: nobody is. */
  readonly recent?: Recent;
  /** Time does not move the clock of the store; only `advance` does. For the tests of users. Default false. */
  readonly hasVirtualTime?: boolean;
  /**
   * A deletion of more keys leaves a mark. The simulator, whose stores have few keys, lowers it. Default: `MARK_ABOVE`.
   */
  readonly markAbove?: number | undefined;
}

export class StoreNode {
  readonly log: string;
  readonly ports: StoreNodePorts;
  readonly reads: Reads;
  readonly watches: Watches;
  /** Commands of this learner that have no answer yet or have failed, and how often the log has got another leader. */
  readonly counts = { pending: 0, failed: 0, leaderChanges: 0 };
  readonly #time = new Timekeeper();
  readonly #batcher: Batcher;
  readonly #housekeeper: Housekeeper;
  #head: Head | undefined;
  /** When the next lease may end, on the clock of the store. */
  #due: number | undefined;
  #round = { slots: -1, readAt: -Infinity, round: 0 };
  /** The proposer by whose ballot the last slots were learned. */
  #proposer: number | undefined;
  #disk = { at: -Infinity, state: 'enough' as DiskState };
  #isCurrent = false;
  /** Undefined until somebody asks for them after a command. */
  #rights: Rights | undefined;
  /** The slot after the last command whose result was seen; undefined if the state may have come about in another way. */
  #next: number | undefined;
  readonly #rightsListeners = new Set<() => void>();
  #unlisten: (() => void) | undefined;

  /** `id`: this learner's number, from 1. */
  constructor(log: string, id: number, ports: StoreNodePorts) {
    const { clock, timing, scheduler, soon, version, markAbove, learner, replicated, others } = ports;
    const view = <T>(read: (rows: ReadableRows) => T): T => this.view(read);
    const attend = (): (() => void) => learner.waiting.attend(log);
    // It takes seconds to count a million keys, and commands behind such a deletion wait for that.
    const deadline = { timeoutMs: CALL_MS, longMs: timing.idleMs };
    this.log = log;
    this.ports = ports;
    this.reads = new Reads({ view, snapshot: () => learner.store.snapshotOf(log) }, ports);
    this.watches = new Watches({ name: log, scheduler, answers: ports.answers, view, attend });
    this.#batcher = new Batcher({
      clock,
      soon,
      version,
      markAbove,
      time: this.#time,
      round: () => this.#latestRound(),
      execute: async (command) => {
        this.counts.pending++;
        const since = clock.now();
        try {
          const { slot, result } = await replicated.execute(command, deadline);
          ports.recent?.deed({ kind: 'answered', log, first: slot, count: 1, word: 'chosen', isDeed: true }, since);
          return result;
        } catch (error) {
          this.counts.failed++;
          throw error;
        } finally {
          this.counts.pending--;
        }
      },
    });
    this.#housekeeper = new Housekeeper({
      clock,
      timing,
      time: this.#time,
      batcher: this.#batcher,
      rank: () => others().filter((other) => other < id).length,
      ready: () => this.ready(),
    });
  }

  start(): void {
    const { waiting, store } = this.ports.learner;
    // For when the log stops, and after a state transfer.
    this.#unlisten = waiting.listen(this.log, () => {
      if (this.#next === undefined || this.#next !== store.progress(this.log)?.next || this.isStopped) this.applied();
    });
    this.#housekeeper.start();
    this.applied();
  }

  stop(): void {
    this.#unlisten?.();
    this.#housekeeper.stop();
    this.reads.close();
    this.watches.close();
  }

  /** What the store says of itself, as it was last applied here. */
  get head(): Head {
    return (this.#head ??= this.view(readHead));
  }

  /** The same, undefined while nothing has been read here. */
  get known(): Head | undefined {
    return this.#head;
  }

  /** As they were last applied here. */
  get rights(): Rights {
    return (this.#rights ??= this.view(readRights));
  }

  /** When leases are over, with their renewals. */
  deadlines(rows: ReadableRows): Steps<DeadlineOf> {
    return deadlines(rows, this.ports.learner.store.cacheOf(this.log));
  }

  /** Everything is applied here that was acknowledged before this start. */
  get isCurrent(): boolean {
    return this.#isCurrent;
  }

  get isStopped(): boolean {
    return this.ports.learner.stopped.of(this.log) !== undefined;
  }

  /** The space on the disk of this learner. The system is asked now and then, and only while somebody writes. */
  get disk(): DiskState {
    const { clock, timing, learner } = this.ports;
    const at = clock.now();
    if (at - this.#disk.at >= timing.heartbeatMs) {
      const { space } = learner.store;
      const short = isShort({ ...space, left: space.left + space.pinned }) ? 'nearly full' : 'short for now';
      this.#disk = { at, state: isShort(space) ? short : 'enough' };
    }
    return this.#disk.state;
  }

  /** Milliseconds on the clock of the store, with what it has not counted yet. */
  get now(): number {
    return this.head.clock + this.#time.elapsed(this.ports.clock.now());
  }

  /** Reads the store as it is applied here. */
  view<T>(read: (rows: ReadableRows) => T): T {
    return this.ports.learner.store.view(this.log, (rows) => read(liveRows(rows)));
  }

  /** Throws, with the reason, if the store's log is stopped here. */
  requireUnstopped(): void {
    this.ports.learner.stopped.require(this.log);
  }

  /** Resolves once every change is applied here that was answered anywhere before the call (R13). */
  async barrier(timeoutMs = CALL_MS): Promise<void> {
    await this.ports.replicated.barrier(Math.min(timeoutMs, CALL_MS));
    this.#isCurrent = true;
  }

  /** Resolves once this learner shows nothing that is older than what it showed before its start. */
  async ready(timeoutMs = CALL_MS): Promise<void> {
    if (!this.#isCurrent) await this.barrier(timeoutMs);
  }

  /**
   * `sender`: default, this learner. Rejects with a Refusal, or with a SynodError that says whether the outcome is
   * known.
   */
  submit(request: Partial<Request>, sender?: Sender): Promise<Result> {
    return this.#batcher.submit(request, sender);
  }

  /** Fills a slot of the log with a command that has no request. */
  skipSlot(): Promise<void> {
    return this.#batcher.tick();
  }

  /**
   * Calls `listener` when users, roles or permissions have changed, before any watch has a later event. Returns how to
   * end this.
   */
  onRights(listener: () => void): () => void {
    this.#rightsListeners.add(listener);
    return () => {
      this.#rightsListeners.delete(listener);
    };
  }

  /** Resolves once the condition holds. Rejects with DEADLINE_EXCEEDED after `timeoutMs`. */
  async until(condition: (head: Head) => boolean, timeoutMs: number): Promise<void> {
    const { clock, learner } = this.ports;
    if (condition(this.head)) return;
    const leave = learner.waiting.attend(this.log);
    await new Promise<void>((resolve, reject) => {
      const cancel = clock.after(timeoutMs, () => {
        unlisten();
        reject(new SynodError('DEADLINE_EXCEEDED', 'the store is not yet as it is to be', 'unknown'));
      });
      const unlisten = learner.waiting.listen(this.log, () => {
        if (learner.stopped.of(this.log) === undefined && !condition(this.head)) return;
        cancel();
        unlisten();
        resolve();
      });
    }).finally(leave);
  }

  /**
   * Moves the clock by `ms` milliseconds of virtual time, and resolves once the leases that are over have ended. One
   * call at a time.
   */
  async advance(ms: number): Promise<void> {
    await this.barrier();
    const end = this.head.clock + ms;
    // Without leases the clock means nothing.
    while (this.#due !== undefined && (this.head.clock < end || this.#due <= this.head.clock))
      await this.#batcher.tick({ clock: this.head.clock, elapsedMs: Math.max(1, end - this.head.clock) });
  }

  /**
   * To be called after every command, with its slot: a compaction may follow at once, and synced watches must have had
   * everything by then.
   */
  applied(slot?: number): void {
    const { learner, clock, hasVirtualTime } = this.ports;
    const before = this.#rights;
    this.#rights = undefined;
    this.#next = slot === undefined ? undefined : slot + 1;
    if (learner.stopped.of(this.log) !== undefined) {
      this.#housekeeper.see(undefined);
      this.watches.stop();
      this.reads.counts.clear();
      return;
    }
    try {
      const revision = this.#head?.revision;
      const head = (this.#head = learner.store.view(this.log, readHead));
      if (slot !== undefined && revision !== undefined) this.#remember(slot, head.revision, head.revision - revision);
      const due = (this.#due = head.due === Infinity ? undefined : (head.due ?? this.view(nextDue)));
      // A timekeeper that has seen nothing counts nothing.
      if (hasVirtualTime !== true) this.#time.see(head, clock.now());
      this.#housekeeper.see({ head, due });
      // The revision does not rise when users are switched on.
      const now = this.#rightsListeners.size > 0 ? this.rights : before;
      if (now?.isOn !== before?.isOn || now?.revision !== before?.revision)
        for (const listener of this.#rightsListeners) listener();
    } catch (error) {
      // What was found damaged just now has stopped the log, and nothing else.
      if (!(error instanceof SynodError)) throw error;
    }
    this.watches.advance();
  }

  #remember(first: number, revision: number, revisions: number): void {
    this.ports.recent?.deed({ kind: 'applied', log: this.log, first, count: 1, revision, revisions, isDeed: true });
  }

  /** Slots of the log were learned by a ballot of this proposer. */
  learnedFrom(proposer: number): void {
    // What a start learns first is history.
    if (this.#isCurrent && proposer !== (this.#proposer ?? proposer)) this.counts.leaderChanges++;
    this.#proposer = proposer;
  }

  /** The greatest round of the ballots by which the log was learned. */
  #latestRound(): number {
    const { learner, clock, timing } = this.ports;
    const now = clock.now();
    const { next: slots, first } = learner.store.progress(this.log) ?? { next: 0, first: 0 };
    const isFresh = slots === this.#round.slots || now - this.#round.readAt < timing.roundMs;
    if (slots === first || isFresh) return this.#round.round;
    const [last] = learner.store.read(this.log, slots - 1, { slots: 1, bytes: 1 });
    this.#round = { slots, readAt: now, round: Math.max(this.#round.round, last?.ballot.round ?? 0) };
    return this.#round.round;
  }
}
