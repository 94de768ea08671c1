/**
 * Connects the Paxos learner with the replica. Chosen values wait in a queue for each log, and the scheduler takes the logs round
 * robin, so a command that takes long holds up only its own log.
 */
import { SynodError } from '../../../shared/base/errors.ts';
import { Fifo } from '../../../shared/base/fifo.ts';
import { RESERVED_LOG_PREFIX } from '../../../shared/base/limits.ts';
import { RETENTION_LOG, STORES_LOG } from '../../../shared/machine/machines.ts';
import { isStoreLog } from '../../../shared/machine/stores.ts';
import type { Learner } from '../../../shared/paxos/learner.ts';
import type { LearnerEffect, LearnerEvent } from '../../../shared/paxos/learner-events.ts';
import type { ToLearner, Votes } from '../../../shared/paxos/messages.ts';
import type { Clock, Random } from '../../../shared/base/clock.ts';
import type { Replica } from '../../../shared/replica/replica.ts';
import type { ChosenBatch } from '../../../shared/replica/types.ts';
import type { Lane, Scheduler } from '../../../shared/base/scheduler.ts';
import { Inbox } from '../../../shared/base/inbox.ts';
import { traced } from '../../../shared/trace/role-trace.ts';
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
  /** It gets every event while somebody follows the trace. */
  readonly trace?: LearnerTrace;
  readonly onFatal: (error: unknown) => void;
}

/** The learner that the applier works for. */
export interface ApplierOwner {
  readonly machine: Learner;
  readonly replica: Replica;
  readonly followed: FollowedLogs;
  readonly backlog: Backlog;
  readonly placement: Placement;
  /** Carries out what the Paxos learner asks for, other than applying values. */
  perform(effect: Exclude<LearnerEffect, { readonly kind: 'chosen' }>): void;
  /** All slots below `next` can be read. */
  onApplied(log: string, next: number): void;
  onNeedsTick(): void;
}

/** A log with this many bytes waiting is far behind. It is the part of the journals that a stopped log gets. */
export const BEHIND_BYTES = 4 * 1024 * 1024;
/** So is a log with this many slots. The queue gets only a window of slots, so the bytes of small commands would never tell. */
export const BEHIND_SLOTS = 20_000;
/** A command counts as long after this many milliseconds. A learner that is catching up passes many that pause for less. */
const LONG_COMMAND_MS = 2_000;
/** A paused command whose changes take this part of the backlog's memory counts as large. */
const LARGE_COMMAND_PART = 1 / 32;

export class Applier {
  readonly #node: ApplierOwner;
  readonly #ports: ApplierPorts;
  readonly #inbox: Inbox<LearnerEvent, LearnerEffect>;
  /** The logs that have `work`. */
  readonly #busy = new Set<FollowedLog>();
  /** The logs that got values from the events that are being handled. */
  readonly #fresh = new Set<FollowedLog>();
  /** A state machine holds the changes of a command in memory until its end, so only one large command goes on at a time (R14). */
  #inLargeCommand: FollowedLog | undefined;
  /** These are called whenever a log may have gone on. */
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

  /** A message from the acceptor at this position in the configuration. */
  heard(from: number, message: ToLearner): void {
    const isKept = message.kind !== 'votes' || this.#node.backlog.admits(message.log);
    this.#inbox.post(isKept ? { kind: 'acceptor', from, message } : withoutVotes(from, message));
  }

  /** News of a log that was ended or has left this group does not reach the machine, which would begin to learn that log again. */
  post(event: LearnerEvent): void {
    const { replica, placement } = this.#node;
    if ('log' in event && event.kind !== 'ended') {
      if (replica.isGone(event.log) || (event.kind !== 'stopped' && !placement.follows(event.log))) return;
    }
    this.#inbox.post(event);
  }

  /** Builds the index of a store, before anything more is applied to its log. */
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

  /** A copy has replaced the log. What waited is dropped, and the machine learns on from the end of the copy. */
  replaced(log: FollowedLog): void {
    const next = this.#applied(log.name);
    this.drop(log);
    // This must come before any other event, which could yield slots that the copy already has.
    this.#inbox.handleNow({ kind: 'replaced', log: log.name, next });
    this.loadStore(log.name);
    this.#node.onApplied(log.name, next);
  }

  /** Forgets what waits to be applied to a log. A command that has paused never goes on. */
  drop(log: FollowedLog): void {
    this.#node.backlog.waitingBytes -= log.work?.bytes ?? 0;
    log.work = undefined;
    this.#busy.delete(log);
    if (this.#inLargeCommand === log) this.#inLargeCommand = undefined;
  }

  /** Whether slots are missing, or wait for their turn or for room. */
  get needsTick(): boolean {
    return (
      this.#node.machine.behind > 0 || this.#busy.size > 0 || this.#onProgress.size > 0 || this.#node.backlog.isFull
    );
  }

  /** Call it often while `needsTick`. It tells the machine that time has passed. Nothing is requested for logs that have no room. */
  tick(): void {
    const { machine, backlog } = this.#node;
    // A save may have made room.
    this.#wake();
    if (machine.behind === 0 || (backlog.isFull && machine.seen(RETENTION_LOG) <= this.#applied(RETENTION_LOG))) return;
    const full = [...this.#withoutRoom(), ...backlog.withoutSpace, ...this.#node.placement.leaving];
    // The tick goes behind what the sockets hold. After a stall of this process, it would ask for votes that have come long ago.
    this.#ports.soon(() => this.#inbox.post({ kind: 'tick', full }));
  }

  /** Resolves when the queue has room for this log. */
  hasRoom(log: string): Promise<void> {
    return this.#until(() => this.#node.backlog.hasRoomFor(log));
  }

  /** Resolves when everything that was learned is applied or waits for memory, or after `msMax`, because a command may never end. */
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
    // The scheduler sees two clients, so that thousands of logs of one kind do not delay one of the other.
    const client = log.name.startsWith(RESERVED_LOG_PREFIX) ? 'machines' : 'plain logs';
    this.#ports.scheduler.do(laneOf(work), client, apply, isStoreLog(log.name) ? log.name : undefined);
  }

  /** Applies a log for as long as the scheduler has time. */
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

  /** Applies one batch, or up to the next pause of a long command. */
  #step(log: FollowedLog, work: Work): void {
    const { replica, backlog } = this.#node;
    if (work.running === undefined) {
      const chosen = work.batches.shift() as ChosenBatch;
      work.running = { steps: replica.apply(chosen), bytes: chosen.batch.bytes.length };
    }
    const isDone = work.running.steps.next().done === true;
    // The result of a command may have ended this very log.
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
   * A command of a few bytes may change many megabytes, so the limit of the queue does not bound what commands leave in memory. They
   * wait, before each batch and wherever they pause, until the changes before them are on disk.
   */
  #waitsForMemory(log: FollowedLog): boolean {
    const { replica, backlog } = this.#node;
    const isShort =
      replica.unsavedBytes >= backlog.bytesMax || ((this.#inLargeCommand ?? log) !== log && this.#isLarge(log));
    // The commands of these two logs are small, and may end the log that the others wait for.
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

  // ── what holds a log up ────────────────────────────────────────────────────────────────────────────────────────────

  /** Whether the log's unapplied backlog is too large for it to take new values, which the acceptors would all have to keep. */
  isFarBehind(log: string): boolean {
    const { machine, backlog, followed } = this.#node;
    const work = followed.find(log)?.work;
    if (work === undefined) return false;
    return (
      machine.seen(log) - this.#applied(log) >= BEHIND_SLOTS || work.bytes >= BEHIND_BYTES || !backlog.hasRoomFor(log)
    );
  }

  /** The logs that wait for a long command, for a load, or for space. */
  heldUp(): string[] {
    const before = this.#ports.clock.now() - LONG_COMMAND_MS;
    const inLongCommand = [...this.#busy].filter(({ work }) => (work?.paused?.since ?? Infinity) <= before);
    return [...new Set([...inLongCommand.map(({ name }) => name), ...this.#node.backlog.withoutSpace])];
  }

  /** The same, and the logs that wait behind them for room in the queue. What waits only for a save goes on soon. */
  withoutFetches(): string[] {
    const heldUp = this.heldUp();
    return heldUp.length === 0 ? [] : [...new Set([...heldUp, ...this.#withoutRoom()])];
  }

  /** What a log waits for, for people; empty if it waits for nothing. */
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

/** A long command shares its time with clients, because it may never end. */
function laneOf({ running }: Work): Lane {
  return running === undefined ? 'member' : 'client';
}

/** The votes stay at the acceptor, and are fetched later. The machine only learns that their slots exist (R14). */
function withoutVotes(from: number, { log, first, count, watermark }: Votes): LearnerEvent {
  const message = { kind: 'head', log, highest: first + count - 1, watermark, floor: 0 } as const;
  return { kind: 'acceptor', from, message };
}
