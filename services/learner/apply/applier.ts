/**
 * Connects the Paxos learner with the replica. Chosen values wait in a queue for each log, and the scheduler takes the logs round
 * robin, so a command that takes long holds up only its own log.
 */
import { SynodError } from '#shared/base/errors.ts';
import { Fifo } from '#shared/base/fifo.ts';
import { RESERVED_LOG_PREFIX } from '#shared/base/limits.ts';
import { RETENTION_LOG, STORES_LOG } from '#shared/machine/machines.ts';
import { isStoreLog } from '#shared/machine/stores.ts';
import type { Learner } from '#shared/paxos/learner.ts';
import type { LearnerEffect, LearnerEvent } from '#shared/paxos/learner-events.ts';
import type { ToLearner, Votes } from '#shared/paxos/messages.ts';
import type { Clock, Random } from '#shared/base/clock.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { ChosenBatch } from '#shared/replica/types.ts';
import type { Lane, Scheduler } from '#shared/base/scheduler.ts';
import { Inbox } from '#shared/base/inbox.ts';
import { traced } from '#shared/trace/role-trace.ts';
import type { LearnerTrace } from '../trace.ts';
import { NO_SPACE } from './backlog.ts';
import type { Backlog } from './backlog.ts';
import type { FollowedLog, Work } from '../followed-log.ts';
import type { FollowedLogs } from '../followed-logs.ts';
import type { Placement } from '../placement.ts';

export interface ApplierPorts {
  readonly clock: Clock;
  readonly random: Random;
  /** Runs the callback once, after the event that is being handled. */
  readonly soon: (callback: () => void) => void;
  readonly scheduler: Scheduler;
  /** Receives every event of the Paxos learner while a client is following the trace. */
  readonly trace?: LearnerTrace;
  readonly onFatal: (error: unknown) => void;
}

/** The parts of the learner node that the applier uses. */
export interface ApplierOwner {
  readonly machine: Learner;
  readonly replica: Replica;
  readonly followed: FollowedLogs;
  readonly backlog: Backlog;
  readonly placement: Placement;
  /** Carries out an effect of the Paxos learner, other than applying chosen values. */
  perform(effect: Exclude<LearnerEffect, { readonly kind: 'chosen' }>): void;
  /** Called when all slots of the log below `next` are applied and readable. */
  onApplied(log: string, next: number): void;
  onNeedsTick(): void;
}

/**
 * A log counts as far behind once this many bytes wait to be applied. This equals the journal space that acceptors
 * allow a stopped log.
 */
export const BEHIND_BYTES = 4 * 1024 * 1024;
/**
 * A log also counts as far behind with this many unapplied slots. Only a window of slots enters the queue, so small
 * commands would never reach `BEHIND_BYTES`.
 */
export const BEHIND_SLOTS = 20_000;
/**
 * A command counts as long-running after this many milliseconds. A learner that is catching up meets many commands that
 * yield for less.
 */
const LONG_COMMAND_MS = 2_000;
/** A running command counts as large once its changes take this fraction of the backlog's memory. */
const LARGE_COMMAND_PART = 1 / 32;

export class Applier {
  readonly #node: ApplierOwner;
  readonly #ports: ApplierPorts;
  readonly #inbox: Inbox<LearnerEvent, LearnerEffect>;
  /** The logs that have `work`. */
  readonly #busy = new Set<FollowedLog>();
  /** The logs that received chosen values in the current round of events. They are scheduled when the round ends. */
  readonly #fresh = new Set<FollowedLog>();
  /**
   * R14: the log whose large command may run. Only one may, because a state machine holds a command's changes in memory
   * until it ends.
   */
  #inLargeCommand: FollowedLog | undefined;
  /** Listeners that are called whenever any log may have made progress. */
  readonly #onProgress = new Set<() => void>();
  #isStopped = false;

  constructor(node: ApplierOwner, ports: ApplierPorts) {
    const { clock, random, soon, trace, onFatal } = ports;
    this.#node = node;
    this.#ports = ports;
    this.#inbox = new Inbox<LearnerEvent, LearnerEffect>(
      trace === undefined ? node.machine : traced(node.machine, trace),
      { now: () => clock.now(), random: () => random.next(), soon, onFatal },
      (effect) => (effect.kind === 'chosen' ? this.#enqueue(effect) : node.perform(effect)),
      () => {
        for (const log of this.#fresh) this.#schedule(log);
        this.#fresh.clear();
        if (this.needsTick) node.onNeedsTick();
      },
    );
  }

  // ── events ─────────────────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Passes a message from the acceptor at position `from` to the Paxos learner. Votes are dropped if their log's
   * backlog is full.
   */
  onMessage(from: number, message: ToLearner): void {
    const isKept = message.kind !== 'votes' || this.#node.backlog.admits(message.log);
    this.#inbox.post(isKept ? { kind: 'acceptor', from, message } : withoutVotes(from, message));
  }

  /**
   * Passes an event to the Paxos learner. Events for a log that was ended or has moved to another group are dropped,
   * because they would make it learn that log again.
   */
  post(event: LearnerEvent): void {
    const { replica, placement } = this.#node;
    if ('log' in event && event.kind !== 'ended') {
      if (replica.isGone(event.log) || (event.kind !== 'stopped' && !placement.follows(event.log))) return;
    }
    this.#inbox.post(event);
  }

  /** Schedules the building of a store's index, ahead of any batches of its log. */
  loadStore(name: string): void {
    const { replica, followed } = this.#node;
    if (!replica.needsStoreLoad(name)) return;
    this.#workOf(followed.of(name)).running ??= { steps: replica.loadStore(name), bytes: 0 };
    this.#schedule(followed.of(name));
  }

  /** Whether the index of some store is being built. */
  get isLoadingStore(): boolean {
    return this.#busy.values().some(({ name }) => this.#node.replica.needsStoreLoad(name));
  }

  /**
   * Call this after a copy has replaced the log. It drops the queued batches, and makes the Paxos learner continue at
   * the end of the copy.
   */
  replaced(log: FollowedLog): void {
    const next = this.#applied(log.name);
    this.drop(log);
    // Handle this ahead of the queued events, which could deliver slots that the copy already contains.
    this.#inbox.handleNow({ kind: 'replaced', log: log.name, next });
    this.loadStore(log.name);
    this.#node.onApplied(log.name, next);
  }

  /** Discards a log's queued batches, and abandons its running command if there is one. */
  drop(log: FollowedLog): void {
    this.#node.backlog.waitingBytes -= log.work?.bytes ?? 0;
    log.work = undefined;
    this.#busy.delete(log);
    if (this.#inLargeCommand === log) this.#inLargeCommand = undefined;
  }

  /** Whether `tick` has work: slots are missing, batches are queued, a caller is waiting, or the backlog is full. */
  get needsTick(): boolean {
    return (
      this.#node.machine.behind > 0 || this.#busy.size > 0 || this.#onProgress.size > 0 || this.#node.backlog.isFull
    );
  }

  /**
   * Lets the Paxos learner request missing slots, except for logs without room in the backlog. Call this often while
   * `needsTick` is true.
   */
  tick(): void {
    const { machine, backlog } = this.#node;
    // Reschedule the logs that were waiting for memory, because a save may have freed some.
    this.#wake();
    if (machine.behind === 0 || (backlog.isFull && machine.seen(RETENTION_LOG) <= this.#applied(RETENTION_LOG))) return;
    const full = [...this.#withoutRoom(), ...backlog.withoutSpace, ...this.#node.placement.leaving];
    // Post the tick only after pending socket data is handled. Otherwise, after a stall of this process, it would
    // request votes that have already arrived.
    this.#ports.soon(() => this.#inbox.post({ kind: 'tick', full }));
  }

  /** Resolves when the queue has room for this log. */
  hasRoom(log: string): Promise<void> {
    return this.#until(() => this.#node.backlog.hasRoomFor(log));
  }

  /**
   * Stops learning. Resolves when all learned values are applied or waiting for memory, or after `msMax`, because a
   * command may never end.
   */
  async stop(msMax = Infinity): Promise<void> {
    const { clock } = this.#ports;
    const end = clock.now() + msMax;
    this.#inbox.stop();
    this.#wake();
    await this.#until(() => this.#busy.values().every(({ work }) => work?.isScheduled !== true) || clock.now() >= end);
    this.#isStopped = true;
  }

  // ── applying ───────────────────────────────────────────────────────────────────────────────────────────────────────

  #enqueue({ log: name, first, batch, ballot }: ChosenBatch): void {
    const log = this.#node.followed.of(name);
    const work = this.#workOf(log);
    work.batches.push({ log: name, first, batch, ballot });
    work.bytes += batch.bytes.length;
    this.#node.backlog.waitingBytes += batch.bytes.length;
    this.#fresh.add(log);
  }

  #workOf(log: FollowedLog): Work {
    this.#busy.add(log);
    return (log.work ??= { batches: new Fifo(), bytes: 0, running: undefined, paused: undefined, isScheduled: false });
  }

  #wake(): void {
    for (const log of [...this.#busy]) this.#schedule(log);
    for (const listener of this.#onProgress) listener();
  }

  #schedule(log: FollowedLog): void {
    const { work } = log;
    if (work === undefined || work.isScheduled || this.#isStopped || this.#waitsForMemory(log)) return;
    work.isScheduled = true;
    const apply = (): void => {
      try {
        if (!this.#isStopped) this.#apply(log, work);
      } catch (error) {
        this.#isStopped = true;
        this.#ports.onFatal(error);
      }
      for (const listener of this.#onProgress) listener();
    };
    // Schedule system logs and plain logs as two separate clients, so that thousands of logs of one kind cannot delay
    // one of the other.
    const client = log.name.startsWith(RESERVED_LOG_PREFIX) ? 'machines' : 'plain logs';
    this.#ports.scheduler.do(laneOf(work), client, apply, isStoreLog(log.name) ? log.name : undefined);
  }

  /** Applies a log's queued batches until the scheduler's time slice ends. */
  #apply(log: FollowedLog, work: Work): void {
    const hasMore = (): boolean => log.work === work && (work.running !== undefined || work.batches.length > 0);
    while (hasMore() && !this.#waitsForMemory(log)) {
      this.#step(log, work);
      if (!this.#ports.scheduler.hasTime(laneOf(work))) break;
    }
    work.isScheduled = false;
    if (log.work === work && !hasMore()) this.drop(log);
    const next = this.#node.replica.progress(log.name)?.next;
    if (next === undefined) return this.#schedule(log);
    this.#inbox.post({ kind: 'applied', log: log.name, next });
    this.#node.onApplied(log.name, next);
    this.#schedule(log);
  }

  /** Applies one batch, or continues a long command up to its next yield. */
  #step(log: FollowedLog, work: Work): void {
    const { replica, backlog } = this.#node;
    if (work.running === undefined) {
      const chosen = work.batches.shift() as ChosenBatch;
      work.running = { steps: replica.apply(chosen), bytes: chosen.batch.bytes.length };
    }
    const isDone = work.running.steps.next().done === true;
    // Stop if handling a command's result has ended this same log, which discards its work.
    if (log.work !== work) return;
    if (this.#isLarge(log)) this.#inLargeCommand ??= log;
    else if (this.#inLargeCommand === log) this.#inLargeCommand = undefined;
    if (!isDone) {
      const slot = this.#applied(log.name);
      if (work.paused?.slot !== slot) work.paused = { slot, since: this.#ports.clock.now() };
      return;
    }
    work.bytes -= work.running.bytes;
    backlog.waitingBytes -= work.running.bytes;
    work.running = work.paused = undefined;
  }

  /**
   * Whether a state machine's log must wait for a save, or for another log's large command. This is checked before each
   * batch and at each yield. The queue's limit alone does not bound memory, because a command of a few bytes may change
   * many megabytes.
   */
  #waitsForMemory(log: FollowedLog): boolean {
    const { replica, backlog } = this.#node;
    const isShort =
      replica.unsavedBytes >= backlog.bytesMax || ((this.#inLargeCommand ?? log) !== log && this.#isLarge(log));
    // The retention and stores logs never wait. Their commands are small, and may end the log that blocks the others.
    return isShort && replica.hasMachine(log.name) && log.name !== RETENTION_LOG && log.name !== STORES_LOG;
  }

  #isLarge({ name }: FollowedLog): boolean {
    return this.#node.replica.commandBytes(name) >= this.#node.backlog.bytesMax * LARGE_COMMAND_PART;
  }

  #applied(log: string): number {
    return this.#node.replica.progress(log)?.next ?? 0;
  }

  #until(condition: () => boolean): Promise<void> {
    if (condition()) return Promise.resolve();
    return new Promise((resolve) => {
      const listener = (): void => {
        if (!condition()) return;
        this.#onProgress.delete(listener);
        resolve();
      };
      this.#onProgress.add(listener);
      this.#node.onNeedsTick();
    });
  }

  // ── why a log is not progressing ───────────────────────────────────────────────────────────────────────────────────

  /**
   * Whether new commands should be refused because this learner is too far behind in applying the log. The acceptors
   * would have to keep them all.
   */
  isFarBehind(log: string): boolean {
    const { machine, backlog, followed } = this.#node;
    const work = followed.find(log)?.work;
    if (work === undefined) return false;
    return (
      machine.seen(log) - this.#applied(log) >= BEHIND_SLOTS || work.bytes >= BEHIND_BYTES || !backlog.hasRoomFor(log)
    );
  }

  /** Returns the logs that are blocked by a long command, by the loading of their store, or by a lack of disk space. */
  blockedLogs(): string[] {
    const before = this.#ports.clock.now() - LONG_COMMAND_MS;
    const inLongCommand = [...this.#busy].filter(({ work }) => (work?.paused?.since ?? Infinity) <= before);
    return [...new Set([...inLongCommand.map(({ name }) => name), ...this.#node.backlog.withoutSpace])];
  }

  /**
   * Returns the blocked logs, and those that get no room in the queue because of them. Without blocked logs it returns
   * none: a log that waits only for a save continues soon.
   */
  withoutFetches(): string[] {
    const heldUp = this.blockedLogs();
    return heldUp.length === 0 ? [] : [...new Set([...heldUp, ...this.#withoutRoom()])];
  }

  /** Describes what a log is waiting for, for status output and errors. Empty if it is not waiting. */
  waitsFor(name: string): string {
    const { machine, replica, followed } = this.#node;
    const log = followed.find(name);
    if (log?.work !== undefined && this.#waitsForMemory(log))
      return 'commands wait until earlier changes are on disk, or a long command of another log has ended';
    const paused = log?.work?.paused;
    if (paused !== undefined) {
      const what = replica.needsStoreLoad(name) ? 'loading the store' : `applying slot ${paused.slot}`;
      return `${what} has taken ${((this.#ports.clock.now() - paused.since) / 1_000).toFixed(1)} s so far, and later slots wait behind it`;
    }
    const why = machine.waitsFor(name);
    return why !== '' && log?.lacksSpace === true ? NO_SPACE : why;
  }

  /** Throws RESOURCE_EXHAUSTED if the slots below `next` cannot be applied before the disk has more space. */
  requireSpace(name: string, next: number): void {
    const log = this.#node.followed.find(name);
    if (log?.lacksSpace === true && log.work === undefined && this.#applied(name) < next)
      throw new SynodError('RESOURCE_EXHAUSTED', NO_SPACE);
  }

  #withoutRoom(): string[] {
    const { machine, backlog } = this.#node;
    const logs = backlog.isFull ? [...machine.names()] : Array.from(this.#busy, ({ name }) => name);
    return logs.filter((log) => !backlog.hasRoomFor(log));
  }
}

/**
 * Picks the scheduler lane. A long command runs in the clients' lane, because it may never end and would starve them
 * otherwise.
 */
function laneOf({ running }: Work): Lane {
  return running === undefined ? 'member' : 'client';
}

/**
 * R14: replaces a votes message with a notice that its slots exist. The Paxos learner fetches the votes from the
 * acceptor later.
 */
function withoutVotes(from: number, { log, first, count, watermark }: Votes): LearnerEvent {
  const message = { kind: 'head', log, highest: first + count - 1, watermark, floor: 0 } as const;
  return { kind: 'acceptor', from, message };
}
