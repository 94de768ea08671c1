/** One store at this learner: its applied state, the path by which changes enter its log, and its reads and watches. */
import { SynodError } from '#shared/base/errors.ts';
import { clientOf } from '#shared/base/tenant-queue.ts';
import type { Outcome, Result } from '#shared/kv/apply.ts';
import { encodeCommand } from '#shared/kv/command.ts';
import type { EncodedRequest, Request } from '#shared/kv/command.ts';
import { isSwept } from '#shared/kv/compaction.ts';
import type { Head } from '#shared/kv/head.ts';
import type { Advance } from '#shared/kv/lease-clock.ts';
import type { StoreState } from '#shared/kv/state.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { Tracer } from '#shared/trace/tracer.ts';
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

/**
 * The longest that a call may take, in milliseconds, even if its client would wait longer. As in etcd, that is five
 * seconds plus two for an election.
 */
export const CALL_MS = 7_000;

export interface StoreNodePorts extends ReadPorts {
  readonly learner: { readonly replica: Replica; readonly followed: FollowedLogs; readonly waiting: Waiting };
  readonly replicated: ReplicatedLog;
  /** Runs the callback once, after the current event has been handled. */
  readonly soon: (callback: () => void) => void;
  /** Returns the wall clock time, in milliseconds since 1970. */
  readonly unixMs: () => number;
  /** Returns the ids of the other connected learners that hold this store. */
  readonly others: () => readonly number[];
  /** Records the revisions that each slot created, and how long this learner's commands took. */
  readonly tracer?: Tracer;
  /** If true, only `advance` moves the store's clock. This lets users test lease expiry without waiting. */
  readonly hasVirtualTime?: boolean;
}

/** A resource that this learner is short of, so that its stores must not grow. */
export type Shortage = 'disk' | 'memory';

const THIS_LEARNER: Sender = { source: '', isCancelled: false };
/**
 * While compacted events remain, a command sweeps this many for each of its operations, so that sweeping keeps up with
 * any write load.
 */
const SWEPT_PER_OPERATION = 2;

export class StoreNode {
  readonly log: string;
  readonly id: number;
  readonly ports: StoreNodePorts;
  readonly reads: Reads;
  readonly watches: Watches;
  readonly logins: Logins;
  readonly time = new Timekeeper();
  /** For metrics: this learner's pending and failed commands, and the changes of the log's leader. */
  readonly counts = { pending: 0, failed: 0, leaderChanges: 0 };
  /** The store's last readable state. It stays set after the log has stopped. */
  known: StoreState | undefined;
  /** Whether this learner has applied everything that was acknowledged before it started. */
  isCurrent = false;
  readonly #changes = new Batcher(this);
  /** Lease renewals are batched separately, or leases could expire while they wait behind bulk writes. */
  readonly #renewals = new Batcher(this);
  readonly #housekeeper = new Housekeeper(this);
  readonly #usersListeners = new Set<() => void>();
  /** Undefined while the store is being loaded or converted, and once its log has stopped. */
  #state: StoreState | undefined;
  /** An empty state that represents the store until its log has a first command. */
  #empty: StoreState | undefined;
  #isConverting = false;
  /** The store's revision, and the state of its users, when listeners were last notified. */
  #seen = { revision: 0, users: '' };
  #round = { slots: -1, readAt: -Infinity, round: 0 };
  /** The proposer of the ballot in which the latest slots were chosen. */
  #proposer: number | undefined;
  #shortage: { readonly at: number; readonly of: Shortage | undefined } = { at: -Infinity, of: undefined };
  #unlisten: (() => void) | undefined;

  /** `id` is this learner's id. */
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
      if (this.#findState() !== this.#state) this.#refresh();
    });
    this.#housekeeper.start();
    this.#refresh();
  }

  stop(): void {
    this.#unlisten?.();
    this.#housekeeper.stop();
    this.reads.close();
    this.watches.close();
  }

  // ── reading ────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** The store's current state. Throws a SynodError with the reason if the store cannot be read here. */
  get state(): StoreState {
    if (this.#state !== undefined) return this.#state;
    this.ports.learner.followed.requireUnstopped(this.log);
    throw new SynodError('UNAVAILABLE', 'this learner is still loading the store');
  }

  get isReadable(): boolean {
    return this.#state !== undefined;
  }

  /**
   * The store's last known head. It is available even if the log has stopped, because the response to the last change
   * still needs it.
   */
  get head(): Head {
    return (this.known ?? this.state).head;
  }

  get isStopped(): boolean {
    return this.ports.learner.followed.stopOf(this.log) !== undefined;
  }

  /** Runs `read` on the store. If it finds a corrupt event, the log is stopped and this throws a SynodError. */
  view<T>(read: (state: StoreState) => T, state = this.state): T {
    try {
      return read(state);
    } catch (error) {
      throw this.ports.learner.replica.onStoreError(this.log, state, error);
    }
  }

  /** R13: resolves once this learner has applied every change that was acknowledged anywhere before the call. */
  async barrier(timeoutMs = CALL_MS): Promise<void> {
    await this.ports.replicated.barrier(Math.min(timeoutMs, CALL_MS));
    if (this.#state === undefined) await this.#untilReadable(Math.min(timeoutMs, CALL_MS));
    this.isCurrent = true;
  }

  /**
   * Resolves once this learner has caught up since it started, so that it serves nothing older than it did before the
   * restart.
   */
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

  /**
   * Calls `listener` when users, roles or permissions have changed, before any watch gets a later event. Returns a
   * function that unsubscribes.
   */
  onUsers(listener: () => void): () => void {
    this.#usersListeners.add(listener);
    return () => void this.#usersListeners.delete(listener);
  }

  /** The store's clock in milliseconds, plus the time that has passed since a command last advanced it. */
  get now(): number {
    return this.head.clock + this.time.elapsed(this.ports.clock.now());
  }

  /**
   * The resource that is running out, if any, cached for one heartbeat. Index memory counts as short at half its limit,
   * because an install or a copy needs the other half.
   */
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

  /**
   * Queues a request for the log. Rejects with a Refusal, or with a SynodError that says whether the outcome is known.
   */
  submit<T = Result>(
    request: Request,
    sender = THIS_LEARNER,
    answer: Answering<T> = (result) => result as T,
    growth = 0,
  ): Promise<T> {
    return (request.request.$case === 'renew' ? this.#renewals : this.#changes).submit(request, sender, answer, growth);
  }

  /**
   * Proposes one command. Even without requests, it advances the store's clock by the time that this learner has
   * measured, or by `advance` if given.
   */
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
      // Allow a chosen command more time while a long one is being applied: deleting a million keys takes seconds, and
      // later commands wait behind it.
      const deadline = { timeoutMs: CALL_MS, longMs: timing.idleMs };
      const { slot, result } = await replicated.execute(command, deadline, (outcome) =>
        onApplied?.(outcome as Outcome),
      );
      tracer?.recent.addStep(
        { kind: 'answered', log: this.log, first: slot, count: 1, word: 'chosen', isRoleStep: true },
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

  /**
   * Advances the clock by `ms` milliseconds of virtual time, and resolves once the expired leases are revoked. Calls
   * must not overlap.
   */
  async advance(ms: number): Promise<void> {
    await this.barrier();
    const end = this.head.clock + ms;
    // Stop once no lease is left, because only leases depend on the clock.
    while (this.state.live.leases.nextDeadline < Infinity && this.head.clock < end)
      await this.propose([], 0, undefined, { clock: this.head.clock, elapsedMs: end - this.head.clock });
  }

  // ── following the log ──────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Updates logins, watches and the trace after a command. Call this after every command, because the next may be a
   * compaction, and synced watches must have received all earlier events by then.
   */
  applied(slot: number, outcome: Outcome): void {
    const { revision: before } = this.#seen;
    this.logins.add(outcome, this.ports.unixMs());
    this.#refresh();
    const { revision } = this.#seen;
    const { tracer } = this.ports;
    if (before === 0 || tracer === undefined) return;
    const [log, revisions] = [this.log, revision - before];
    tracer.recent.addStep({ kind: 'applied', log, first: slot, count: 1, revision, revisions, isRoleStep: true });
    if (tracer.isOn) tracer.record({ kind: 'revision', log, first: slot, count: 1, number: revision, revisions });
  }

  /** Counts a leader change if the latest slots were chosen in the ballot of a different proposer. */
  learnedFrom(proposer: number): void {
    // Do not count the leader changes in old slots that are learned while catching up.
    if (this.isCurrent && proposer !== (this.#proposer ?? proposer)) this.counts.leaderChanges++;
    this.#proposer = proposer;
  }

  #refresh(): void {
    const state = this.#findState();
    // If a copy has replaced the state, require a new barrier. The copy may end just before changes that readers have
    // already seen from an unfinished command.
    if (state !== this.#state && (state === undefined || this.#state !== this.#empty)) this.isCurrent = false;
    this.#state = state;
    this.#housekeeper.update(state);
    if (state === undefined) return this.watches.stop();
    const { head, live } = (this.known = state);
    // With virtual time, never update the timekeeper, so that it reports no elapsed time.
    if (this.ports.hasVirtualTime !== true) this.time.see(head, this.ports.clock.now());
    const before = this.#seen;
    // Include whether authentication is on, because enabling it does not raise the users' revision.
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

  /**
   * Waits until the store is readable. For a store in an earlier release's layout, this proposes an empty command,
   * which converts it.
   */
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

  /** Returns the highest ballot round seen in the log's latest slots, which clients see as the Raft term. */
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
