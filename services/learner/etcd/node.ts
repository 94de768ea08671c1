/** One store at this learner: its state as it is applied here, the way of changes into its log, and its reads and watches. */
import { SynodError } from '../../../shared/base/errors.ts';
import { clientOf } from '../../../shared/base/tenant-queue.ts';
import type { Outcome, Result } from '../../../shared/kv/apply.ts';
import { encodeCommand } from '../../../shared/kv/command.ts';
import type { EncodedRequest, Request } from '../../../shared/kv/command.ts';
import { isSwept } from '../../../shared/kv/compaction.ts';
import type { Head } from '../../../shared/kv/head.ts';
import type { Advance } from '../../../shared/kv/lease-clock.ts';
import type { StoreState } from '../../../shared/kv/state.ts';
import type { Replica } from '../../../shared/replica/replica.ts';
import type { Tracer } from '../../../shared/trace/tracer.ts';
import type { FollowedLogs } from '../followed-logs.ts';
import type { ReplicatedLog } from '../replicated-log.ts';
import type { Waiting } from '../waiting.ts';
import { Batcher } from './batcher.ts';
import type { Answering, Sender } from './batcher.ts';
import { Housekeeper } from './housekeeper.ts';
import { Logins } from './logins.ts';
import { Reads } from './reads.ts';
import type { ReadPorts } from './reads.ts';
import { Timekeeper } from './timekeeper.ts';
import { Watches } from './watches.ts';

/** How long a call may take whose client would wait longer. As in etcd, it is five seconds, and two for a new leader. */
export const CALL_MS = 7_000;

export interface StoreNodePorts extends ReadPorts {
  readonly learner: { readonly replica: Replica; readonly followed: FollowedLogs; readonly waiting: Waiting };
  readonly replicated: ReplicatedLog;
  /** Runs the callback once, after what is being handled. */
  readonly soon: (callback: () => void) => void;
  /** The time of day. */
  readonly unixMs: () => number;
  /** The ids of the other learners that answer. */
  readonly others: () => readonly number[];
  /** It is told the revisions of each slot, and how long the commands of this learner took. */
  readonly tracer?: Tracer;
  /** For the tests of users: only `advance` moves the clock of the store. */
  readonly hasVirtualTime?: boolean;
}

/** What this learner is short of, so that its stores must not grow. */
export type Shortage = 'disk' | 'memory';

const THIS_LEARNER: Sender = { source: '', isCancelled: false };
/** While something is left to sweep, a command sweeps this many events for each of its operations. So sweeps keep up with any load. */
const SWEPT_PER_OPERATION = 2;

export class StoreNode {
  readonly log: string;
  readonly id: number;
  readonly ports: StoreNodePorts;
  readonly reads: Reads;
  readonly watches: Watches;
  readonly logins: Logins;
  readonly time = new Timekeeper();
  /** Commands of this learner that have no answer yet or have failed, and how often the log has got another leader. */
  readonly counts = { pending: 0, failed: 0, leaderChanges: 0 };
  /** The store as it was last seen here, also if its log has stopped since. */
  known: StoreState | undefined;
  /** Whether everything is applied here that was acknowledged before this start. */
  isCurrent = false;
  readonly #changes = new Batcher(this);
  /** Renewals have commands of their own, or leases could end while they wait behind bulk writes. */
  readonly #renewals = new Batcher(this);
  readonly #housekeeper = new Housekeeper(this);
  readonly #usersListeners = new Set<() => void>();
  /** Undefined while the store is being loaded or converted, and once its log has stopped. */
  #state: StoreState | undefined;
  /** It stands for the store until the log has its first command. */
  #empty: StoreState | undefined;
  #isConverting = false;
  /** What the listeners have heard of: the revision of the keys, and the state of the users. */
  #seen = { revision: 0, users: '' };
  #round = { slots: -1, readAt: -Infinity, round: 0 };
  /** The proposer by whose ballot the last slots were learned. */
  #proposer: number | undefined;
  #shortage: { readonly at: number; readonly of: Shortage | undefined } = { at: -Infinity, of: undefined };
  #unlisten: (() => void) | undefined;

  /** `id` is this learner's number. */
  constructor(log: string, id: number, ports: StoreNodePorts) {
    [this.log, this.id, this.ports] = [log, id, ports];
    this.reads = new Reads(this, { ...ports, tenant: log });
    this.logins = new Logins(ports.clock);
    const view = <T>(read: (state: StoreState) => T): T => this.view(read);
    const attend = (): (() => void) => ports.learner.waiting.attend(log);
    this.watches = new Watches({
      name: clientOf(log, 'watches'),
      scheduler: ports.scheduler,
      answers: ports.answers,
      view,
      attend,
    });
  }

  start(): void {
    this.#unlisten = this.ports.learner.waiting.listen(this.log, () => {
      if (this.#findState() !== this.#state) this.#look();
    });
    this.#housekeeper.start();
    this.#look();
  }

  stop(): void {
    this.#unlisten?.();
    this.#housekeeper.stop();
    this.reads.close();
    this.watches.close();
  }

  // ── reading ────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Throws a SynodError, with the reason, if the store cannot be read here. */
  get state(): StoreState {
    if (this.#state !== undefined) return this.#state;
    this.ports.learner.followed.requireUnstopped(this.log);
    throw new SynodError('UNAVAILABLE', 'this learner is still loading the store');
  }

  get isReadable(): boolean {
    return this.#state !== undefined;
  }

  /** An answer to a change needs this even if the log has stopped right after it. */
  get head(): Head {
    return (this.known ?? this.state).head;
  }

  get isStopped(): boolean {
    return this.ports.learner.followed.stopOf(this.log) !== undefined;
  }

  /** Reads the store's events. If one is damaged, the log stops, and this throws a SynodError. */
  view<T>(read: (state: StoreState) => T, state = this.state): T {
    try {
      return read(state);
    } catch (error) {
      throw this.ports.learner.replica.onStoreError(this.log, state, error);
    }
  }

  /** Resolves once every change is applied here that was answered anywhere before the call (R13). */
  async barrier(timeoutMs = CALL_MS): Promise<void> {
    await this.ports.replicated.barrier(Math.min(timeoutMs, CALL_MS));
    if (this.#state === undefined) await this.#untilReadable(Math.min(timeoutMs, CALL_MS));
    this.isCurrent = true;
  }

  /** Resolves once this learner shows nothing that is older than what it showed before its start. */
  async ready(timeoutMs = CALL_MS): Promise<void> {
    if (!this.isCurrent) await this.barrier(timeoutMs);
  }

  /** Resolves once the condition holds or the log stops. Rejects with DEADLINE_EXCEEDED after `timeoutMs`. */
  async until(condition: (state: StoreState) => boolean, timeoutMs: number): Promise<void> {
    const { clock, learner } = this.ports;
    const isOver = (): boolean => this.isStopped || (this.#state !== undefined && condition(this.#state));
    if (isOver()) return;
    const leave = learner.waiting.attend(this.log);
    await new Promise<void>((resolve, reject) => {
      const cancel = clock.after(timeoutMs, () => {
        unlisten();
        reject(new SynodError('DEADLINE_EXCEEDED', 'the store is not yet as it is to be', 'unknown'));
      });
      const unlisten = learner.waiting.listen(this.log, () => {
        if (!isOver()) return;
        cancel();
        unlisten();
        resolve();
      });
    }).finally(leave);
  }

  /** Calls `listener` when users, roles or permissions have changed, before any watch gets a later event. Returns how to end this. */
  onUsers(listener: () => void): () => void {
    this.#usersListeners.add(listener);
    return () => void this.#usersListeners.delete(listener);
  }

  /** Milliseconds on the clock of the store, with what it has not counted yet. */
  get now(): number {
    return this.head.clock + this.time.elapsed(this.ports.clock.now());
  }

  /** The system is asked only now and then. Half of the memory for indexes is kept for an install or a copy. */
  get shortage(): Shortage | undefined {
    const { clock, timing, learner } = this.ports;
    const at = clock.now();
    if (at - this.#shortage.at < timing.heartbeatMs) return this.#shortage.of;
    const { indexBytes, indexBytesMax, isNearlyFull } = learner.replica;
    const lacksMemory = indexBytes - (this.#state?.staged?.memoryBytes ?? 0) >= indexBytesMax / 2;
    this.#shortage = { at, of: isNearlyFull ? 'disk' : lacksMemory ? 'memory' : undefined };
    return this.#shortage.of;
  }

  // ── writing ────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Rejects with a Refusal, or with a SynodError that says whether the outcome is known. */
  submit<T = Result>(
    request: Request,
    sender = THIS_LEARNER,
    answer: Answering<T> = (result) => result as T,
    growth = 0,
  ): Promise<T> {
    return (request.request.$case === 'renew' ? this.#renewals : this.#changes).submit(request, sender, answer, growth);
  }

  /** Proposes one command. Even without requests it moves the clock, by the time that this learner has measured or by `advance`. */
  async propose(
    requests: readonly EncodedRequest[],
    operations: number,
    onApplied?: (outcome: Outcome) => void,
    advance?: Advance,
  ): Promise<void> {
    const { clock, timing, replicated, tracer, unixMs } = this.ports;
    const since = clock.now();
    const measured = this.time.advance(since);
    const { clock: from, elapsedMs } = advance ?? measured;
    const sweep = this.#state === undefined || isSwept(this.#state.head) ? 0 : SWEPT_PER_OPERATION * operations;
    const times = { clock: BigInt(from), elapsedMs: BigInt(elapsedMs), unixMs: BigInt(Math.floor(unixMs())) };
    const command = encodeCommand({ ...times, round: BigInt(this.#latestRound()), sweep }, requests);
    this.counts.pending++;
    try {
      // It takes seconds to delete a million keys, and the commands behind such a deletion wait for that.
      const deadline = { timeoutMs: CALL_MS, longMs: timing.idleMs };
      const { slot, result } = await replicated.execute(command, deadline, (outcome) =>
        onApplied?.(outcome as Outcome),
      );
      tracer?.recent.deed(
        { kind: 'answered', log: this.log, first: slot, count: 1, word: 'chosen', isDeed: true },
        since,
      );
      const { clock: movedTo } = result as Outcome;
      if (movedTo !== undefined) this.time.moved(movedTo, measured.until);
    } catch (error) {
      this.counts.failed++;
      throw error;
    } finally {
      this.counts.pending--;
    }
  }

  /** Moves the clock by `ms` milliseconds of virtual time, and resolves once the leases that are over have ended. One call at a time. */
  async advance(ms: number): Promise<void> {
    await this.barrier();
    const end = this.head.clock + ms;
    // Without leases the clock means nothing.
    while (this.state.live.leases.nextDeadline < Infinity && this.head.clock < end)
      await this.propose([], 0, undefined, { clock: this.head.clock, elapsedMs: end - this.head.clock });
  }

  // ── following the log ──────────────────────────────────────────────────────────────────────────────────────────────

  /** Call it after every command: a compaction may follow at once, and synced watches must have had everything by then. */
  applied(slot: number, outcome: Outcome): void {
    const { revision: before } = this.#seen;
    this.logins.add(outcome, this.ports.unixMs());
    this.#look();
    const { revision } = this.#seen;
    const { tracer } = this.ports;
    if (before === 0 || tracer === undefined) return;
    const [log, revisions] = [this.log, revision - before];
    tracer.recent.deed({ kind: 'applied', log, first: slot, count: 1, revision, revisions, isDeed: true });
    if (tracer.isOn) tracer.record({ kind: 'revision', log, first: slot, count: 1, number: revision, revisions });
  }

  /** Slots of the log were learned by a ballot of this proposer. */
  learnedFrom(proposer: number): void {
    // What a start learns first is history.
    if (this.isCurrent && proposer !== (this.#proposer ?? proposer)) this.counts.leaderChanges++;
    this.#proposer = proposer;
  }

  #look(): void {
    const state = this.#findState();
    // A copy that has replaced the store may end a moment before what readers have seen of an unfinished command.
    if (state !== this.#state && (state === undefined || this.#state !== this.#empty)) this.isCurrent = false;
    this.#state = state;
    this.#housekeeper.see(state);
    if (state === undefined) return this.watches.stop();
    const { head, live } = (this.known = state);
    // A timekeeper that has seen nothing counts nothing.
    if (this.ports.hasVirtualTime !== true) this.time.see(head, this.ports.clock.now());
    const before = this.#seen;
    // The revision of users does not rise when login is switched on.
    this.#seen = { revision: head.revision, users: live.users.isOn ? `${live.users.revision}` : '' };
    if (this.#seen.users !== before.users) for (const listener of this.#usersListeners) listener();
    this.watches.advance();
  }

  #findState(): StoreState | undefined {
    const { replica } = this.ports.learner;
    if (this.isStopped) return undefined;
    const state = replica.store(this.log);
    if (state !== undefined || replica.needsStoreLoad(this.log) || replica.hasOldStore(this.log)) return state;
    return (this.#empty ??= replica.emptyStore());
  }

  /** Any command converts a store that an earlier release has written. */
  async #untilReadable(timeoutMs: number): Promise<void> {
    if (this.ports.learner.replica.hasOldStore(this.log) && !this.#isConverting) {
      this.#isConverting = true;
      void this.propose([], 0)
        .catch(() => undefined)
        .finally(() => (this.#isConverting = false));
    }
    await this.until(() => true, timeoutMs).catch(() => undefined);
    this.view(() => undefined);
  }

  /** The greatest round of the ballots by which the log was learned. */
  #latestRound(): number {
    const { learner, clock, timing } = this.ports;
    const now = clock.now();
    const { next: slots, first } = learner.replica.progress(this.log) ?? { next: 0, first: 0 };
    const isFresh = slots === this.#round.slots || now - this.#round.readAt < timing.roundMs;
    if (slots === first || isFresh) return this.#round.round;
    const [last] = learner.replica.read(this.log, slots - 1, { slots: 1, bytes: 1 });
    this.#round = { slots, readAt: now, round: Math.max(this.#round.round, last?.ballot.round ?? 0) };
    return this.#round.round;
  }
}
