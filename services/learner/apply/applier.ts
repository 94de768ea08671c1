/**
 * Connects the Paxos learner with the replica. Chosen values wait in a queue for each log, and the scheduler takes the logs round robin, so
 * a command that takes long holds up its own log only.
 */
import { messageOf, SynodError } from '../../../shared/base/errors.ts';
import { Fifo } from '../../../shared/base/fifo.ts';
import { RESERVED_LOG_PREFIX } from '../../../shared/base/limits.ts';
import { RETENTION_LOG, STORES_LOG } from '../../../shared/machine/machines.ts';
import type { Learner } from '../../../shared/paxos/learner.ts';
import type { LearnerEffect, LearnerEvent } from '../../../shared/paxos/learner-events.ts';
import type { Fetch, ToLearner, Votes } from '../../../shared/paxos/messages.ts';
import type { Note } from '../../../shared/paxos/notes.ts';
import type { Clock, Random } from '../../../shared/base/clock.ts';
import type { Replica } from '../../../shared/replica/replica.ts';
import type { ChosenBatch, Shortage } from '../../../shared/replica/types.ts';
import type { Lane, Scheduler } from '../../../shared/base/scheduler.ts';
import { Inbox } from '../../../shared/base/inbox.ts';
import { traced } from '../../../shared/trace/role-trace.ts';
import type { LearnerTrace } from '../trace.ts';
import { NO_SPACE } from './backlog.ts';
import type { Backlog } from './backlog.ts';
import { PausedCommands, PutBackCommands } from './long-commands.ts';

export interface ApplierOptions {
  readonly clock: Clock;
  readonly random: Random;
  /** Runs the callback once, after the event that is being handled. */
  readonly soon: (callback: () => void) => void;
  readonly scheduler: Scheduler;
  readonly backlog: Backlog;
  readonly fetch: (to: number, message: Fetch) => void;
  readonly catchUp: (log: string, floor: number) => void;
  readonly fillGap: (log: string, from: number, to: number) => void;
  /** The messages about this log break a rule: the log stops here. */
  readonly onBroken: (log: string, slot: number, why: string) => void;
  readonly note: (note: Note) => void;
  /** Receives every event while someone follows the trace. Default: no trace. */
  readonly trace?: LearnerTrace;
  /** All slots below `next` can be read. */
  readonly onApplied: (log: string, next: number) => void;
  /** A copy took the place of the log. */
  readonly onReplaced: (log: string) => void;
  /** Called whenever a command has paused: the time for `putBack`. */
  readonly onPaused?: (() => void) | undefined;
  /** `needsTick` may have become true. */
  readonly onNeedsTick?: () => void;
  readonly onFatal: (error: unknown) => void;
}

/** Why a command of a store or state machine does not go on, for people. */
const NO_SPACE_FOR_COMMAND =
  "this learner's disk has too little space for the changes of a command. Give it more space, or drop values (synodctl log trim, keep or end)";

/** A log with so many bytes waiting is far behind. It is the part of the journals that a stopped log gets. */
export const BEHIND_BYTES = 4 * 1024 * 1024;
/** So is one with so many slots. The queue gets no more than a window of slots, so the bytes of small commands would never tell. */
export const BEHIND_SLOTS = 20_000;

/** From here on a command counts as long: a learner that is catching up passes many that pause for less. Milliseconds. */
const LONG_COMMAND_MS = 2_000;

/** What waits of one log. */
interface Work {
  readonly waiting: Fifo<ChosenBatch>;
  /** False while it waits for memory or space. */
  isScheduled: boolean;
  /** The batch that is being applied, while a long command in it pauses. */
  running: { readonly run: Generator<void, void>; readonly bytes: number } | undefined;
  /** Called when the running batch has ended, before the next one begins. */
  between?: Set<() => void>;
  /** A copy was given up while this waited. The machine learns on only after it, or its slots would come a second time. */
  resumesAtEnd?: boolean;
}

export class Applier {
  readonly #machine: Learner;
  readonly #store: Replica;
  readonly #options: ApplierOptions;
  readonly #inbox: Inbox<LearnerEvent, LearnerEffect>;
  /** Logs with something to apply. */
  readonly #work = new Map<string, Work>();
  readonly #paused: PausedCommands;
  readonly #backlog: Backlog;
  /** Logs that got values from the events that are being handled. */
  readonly #fresh = new Set<string>();
  readonly #putBack = new PutBackCommands();
  #isStopped = false;
  /** Logs that are being replaced by a copy. What is chosen meanwhile is dropped, and learned again (R14). */
  readonly #replacing = new Set<string>();
  /** Called whenever a log may have gone on. */
  readonly #onProgress = new Set<() => void>();

  constructor(machine: Learner, store: Replica, options: ApplierOptions) {
    this.#machine = machine;
    this.#store = store;
    this.#options = options;
    this.#paused = new PausedCommands(options.backlog.bytesMax);
    this.#backlog = options.backlog;
    this.#inbox = new Inbox<LearnerEvent, LearnerEffect>(
      options.trace === undefined ? machine : traced(machine, options.trace),
      {
        now: () => options.clock.now(),
        random: () => options.random.next(),
        soon: options.soon,
        onFatal: options.onFatal,
      },
      (effect) => {
        this.#perform(effect);
      },
      () => {
        for (const log of this.#fresh) this.#schedule(log);
        this.#fresh.clear();
        if (this.needsTick) options.onNeedsTick?.();
      },
    );
  }

  /** Slots are missing, or wait for their turn or for room. */
  get needsTick(): boolean {
    return this.#machine.behind > 0 || this.#work.size > 0 || this.#onProgress.size > 0 || this.#backlog.isFull;
  }

  /** Whether something waits for the next save. */
  get needsSave(): boolean {
    return this.#backlog.isFull || (this.#work.size > 0 && this.#shortOf('save').length > 0);
  }

  #shortOf(what: Shortage): string[] {
    return [...this.#work.keys()].filter((log) => this.#store.shortageOf(log) === what);
  }

  /** Whether so much of this log is chosen and not applied that it should get no more: acceptors must keep all of it. */
  isFarBehind(log: string): boolean {
    if (!this.#work.has(log)) return false;
    const slots = this.#machine.seen(log) - this.#applied(log);
    return slots >= BEHIND_SLOTS || this.#backlog.bytesOf(log) >= BEHIND_BYTES || !this.#backlog.hasRoomFor(log);
  }

  /** The command of this log that has begun and not ended, and for how many milliseconds. */
  running(log: string): { readonly slot: number; readonly ms: number } | undefined {
    const paused = this.#paused.of(log);
    return paused === undefined ? undefined : { slot: paused.slot, ms: this.#options.clock.now() - paused.since };
  }

  /** Logs that wait for a long command, for their session table to be loaded, or for space. */
  heldUp(): string[] {
    const inLongCommand = [...this.#work.keys()].filter((log) => (this.running(log)?.ms ?? 0) >= LONG_COMMAND_MS);
    return [...new Set([...inLongCommand, ...this.#putBack.logs, ...this.#backlog.withoutSpace])];
  }

  /** These, and the logs that wait behind them for memory or for room in the queue. What waits only for a save goes on soon. */
  withoutFetches(): string[] {
    const heldUp = this.heldUp();
    if (heldUp.length === 0) return [];
    const waiting = [...this.#work.keys()].filter((log) => this.#waitsForMemory(log));
    return [...new Set([...heldUp, ...waiting, ...this.#withoutRoom()])];
  }

  #withoutRoom(): string[] {
    return [...(this.#backlog.isFull ? this.#machine.names() : this.#work.keys())].filter(
      (log) => !this.#backlog.hasRoomFor(log),
    );
  }

  /** Frees the memory of all long commands under way. They begin again later, one at a time. Returns where they stand. */
  putBack(why: string): { log: string; slot: number }[] {
    return this.#rewind([...this.#work.keys()], `${why}. If this lasts, start the learner with a larger heap`);
  }

  #rewind(logs: readonly string[], why: string): { log: string; slot: number }[] {
    return logs.flatMap((log) => {
      if (!this.#mayWait(log) || !this.#store.rewind(log)) return [];
      const slot = this.#applied(log);
      this.#paused.end(log);
      this.#putBack.add(log, slot, why, this.#options.clock.now());
      return { log, slot };
    });
  }

  /** What a log waits for, for people; empty if it waits for nothing. */
  waitsFor(log: string): string {
    const putBack = this.#putBack.describe(log);
    if (putBack !== undefined) return putBack;
    if (this.#store.shortageOf(log) === 'space') return NO_SPACE_FOR_COMMAND;
    if (this.#work.has(log) && this.#waitsForMemory(log))
      return 'commands wait until earlier changes are on disk, or a long command of another log has ended';
    const running = this.running(log);
    if (running !== undefined)
      return `applying slot ${running.slot} has taken ${(running.ms / 1_000).toFixed(1)} s so far, and later slots wait behind it`;
    const why = this.#machine.waitsFor(log);
    return why !== '' && this.lacksSpace(log) ? NO_SPACE : why;
  }

  #applied(log: string): number {
    return this.#store.progress(log)?.next ?? 0;
  }

  /** Throws RESOURCE_EXHAUSTED if the slots below `next` cannot be applied before the disk has more space. */
  requireSpace(log: string, next: number): void {
    if (this.lacksSpace(log) && !this.#work.has(log) && this.#applied(log) < next)
      throw new SynodError('RESOURCE_EXHAUSTED', NO_SPACE);
  }

  /** Whether this log waits for space on the disk. */
  lacksSpace(log: string): boolean {
    return this.#backlog.withoutSpace.has(log);
  }

  /** What is about a log that was ended does not reach the machine: it would begin to learn that log again. */
  post(event: LearnerEvent): void {
    if (event.kind === 'ended' || !('log' in event) || !this.#store.isGone(event.log)) this.#inbox.post(event);
  }

  /** A message from the acceptor at this position in the configuration. */
  heard(from: number, message: ToLearner): void {
    const isKept = message.kind !== 'votes' || this.#backlog.admits(message.log);
    this.#inbox.post(isKept ? { kind: 'acceptor', from, message } : withoutVotes(from, message));
  }

  /** Resolves when the queue has room for this log. Throws RESOURCE_EXHAUSTED if a command of it waits for space instead. */
  hasRoom(log: string): Promise<void> {
    return this.#untilOrShort(log, () => this.#backlog.hasRoomFor(log));
  }

  /** Call often while `needsTick`: it tells the machine that time has passed. Nothing is requested for logs that have no room. */
  tick(): void {
    // Space may never come, so the memory of such commands must not hold up other logs.
    if (this.#work.size > 0 && this.#paused.areTooLarge) this.#rewind(this.#shortOf('space'), NO_SPACE_FOR_COMMAND);
    // A save may have made room.
    this.#wake();
    if (this.#machine.behind === 0) return;
    if (this.#backlog.isFull && this.#machine.seen(RETENTION_LOG) <= this.#applied(RETENTION_LOG)) return;
    const full = [...this.#withoutRoom(), ...this.#backlog.withoutSpace];
    // Behind what the sockets hold. After a stall of this process, it would ask for votes that have come long ago.
    this.#options.soon(() => this.#inbox.post({ kind: 'tick', full }));
  }

  /**
   * Runs `work`, which replaces a log by a copy, while nothing else is applied to that log. Afterwards the machine learns on from the end of
   * the copy, or from where it was.
   */
  async exclusively(log: string, work: () => Promise<void>): Promise<void> {
    this.#replacing.add(log);
    const waiting = this.#work.get(log);
    if (waiting !== undefined) waiting.resumesAtEnd = false;
    let isReplaced = false;
    try {
      await this.#untilOrShort(log, () => !this.#work.has(log));
      await work();
      isReplaced = true;
    } finally {
      this.#resume(log, isReplaced);
    }
  }

  /**
   * Runs `work` while no command of the log is under way, or after `ms` in any case. A log that is kept busy with long commands is in the
   * middle of one whenever it lets others run.
   */
  betweenCommands<T>(log: string, ms: number, work: () => T): Promise<T> {
    // The body of a promise runs at once, and what it throws does not reach the applier.
    const now = (): Promise<T> =>
      new Promise((resolve) => {
        resolve(work());
      });
    const busy = this.#work.get(log);
    if (busy?.running === undefined) return now();
    const between = (busy.between ??= new Set());
    return new Promise((resolve) => {
      const run = (): void => {
        cancel();
        between.delete(run);
        resolve(now());
      };
      const cancel = this.#options.clock.after(ms, run);
      between.add(run);
    });
  }

  /** Stops handling events. Resolves when everything that was learned is applied or waits for memory, or after `msMax`: a command may never end. */
  async stop(msMax = Infinity): Promise<void> {
    const { clock } = this.#options;
    const end = clock.now() + msMax;
    this.#inbox.stop();
    this.#wake();
    await this.#until(() => [...this.#work.values()].every(({ isScheduled }) => !isScheduled) || clock.now() >= end);
    this.#isStopped = true;
  }

  #perform(effect: LearnerEffect): void {
    switch (effect.kind) {
      case 'chosen':
        return this.#enqueue(effect);
      case 'fetch':
        return this.#options.fetch(effect.to, effect.message);
      case 'catch-up':
        return this.#options.catchUp(effect.log, effect.floor);
      case 'finish':
        return this.#options.fillGap(effect.log, effect.from, effect.to);
      case 'stopped':
        return this.#options.onBroken(effect.log, effect.slot, effect.why);
      case 'note':
        return this.#options.note(effect.note);
    }
  }

  #enqueue({ log, first, batch, ballot }: ChosenBatch): void {
    if (this.#replacing.has(log)) return;
    const work: Work = this.#work.get(log) ?? { waiting: new Fifo(), isScheduled: false, running: undefined };
    this.#work.set(log, work);
    work.waiting.push({ log, first, batch, ballot });
    this.#backlog.add(log, batch.bytes.length);
    this.#fresh.add(log);
  }

  /** Logs that waited for memory or space go on if they can. */
  #wake(): void {
    this.#putBack.beginNext(this.#options.clock.now());
    for (const log of [...this.#work.keys()]) this.#schedule(log);
    for (const listener of this.#onProgress) listener();
  }

  #schedule(log: string): void {
    const work = this.#work.get(log);
    if (work === undefined || work.isScheduled || this.#isStopped || this.#waitsForMemory(log)) return;
    work.isScheduled = true;
    // Two clients, so that thousands of logs of one kind do not delay one of the other.
    this.#options.scheduler.do(laneOf(work), log.startsWith(RESERVED_LOG_PREFIX) ? 'machines' : 'plain logs', () => {
      try {
        if (!this.#isStopped) this.#apply(log, work);
      } catch (error) {
        this.#isStopped = true;
        this.#options.onFatal(error);
      }
      for (const listener of this.#onProgress) listener();
    });
  }

  /** Applies a log for as long as the scheduler has time. */
  #apply(log: string, work: Work): void {
    const isDone = (): boolean => work.running === undefined && work.waiting.length === 0;
    this.#store.forgetReads();
    while (!isDone() && !this.#waitsForMemory(log)) {
      this.#step(log, work);
      if (!this.#options.scheduler.hasTime(laneOf(work))) break;
    }
    work.isScheduled = false;
    if (isDone()) this.#work.delete(log);
    if (isDone() && work.resumesAtEnd === true) this.#resume(log, false);
    this.#tellApplied(log);
    this.#schedule(log);
  }

  /**
   * A command of a few bytes may change many megabytes, so the limit of the queue does not bound what its commands leave in memory. So state
   * machines wait, before each batch and wherever they pause, until the changes before them are on disk and those of
   * other logs' long commands leave room. At its end, a command also waits until the disk has space for it.
   */
  #waitsForMemory(log: string): boolean {
    const isShort = this.#store.unsavedBytes >= this.#backlog.bytesMax || this.#store.shortageOf(log) !== undefined;
    return (isShort || this.#paused.mustWait(log) || this.#putBack.mustWait(log)) && this.#mayWait(log);
  }

  #mayWait(log: string): boolean {
    // The commands of these two are small, and may end the log that the others wait for.
    return this.#store.hasMachine(log) && log !== RETENTION_LOG && log !== STORES_LOG && !this.#store.isGone(log);
  }

  /** Applies one batch, or up to the next pause of a long command. */
  #step(log: string, work: Work): void {
    if (work.running === undefined) {
      const next = work.waiting.shift();
      if (next === undefined) return;
      work.running = { run: this.#store.apply(next), bytes: next.batch.bytes.length };
    }
    // The command of a log that was ended is dropped: it might never end, and the rows that it would change are gone.
    if (!this.#store.isGone(log) && work.running.run.next().done !== true) {
      const slot = this.#applied(log);
      this.#putBack.applied(log, slot);
      this.#paused.pause(log, slot, this.#store.commandBytes(log), this.#options.clock.now());
      this.#options.onPaused?.();
      return;
    }
    this.#paused.end(log);
    this.#putBack.remove(log);
    this.#backlog.add(log, -work.running.bytes);
    work.running = undefined;
    if (work.between !== undefined) for (const run of work.between) run();
  }

  #tellApplied(log: string): void {
    const progress = this.#store.progress(log);
    if (progress === undefined) return;
    this.#inbox.post({ kind: 'applied', log, next: progress.next });
    this.#options.onApplied(log, progress.next);
  }

  #resume(log: string, isReplaced: boolean): void {
    const left = this.#work.get(log);
    if (left !== undefined) {
      left.resumesAtEnd = true;
      return;
    }
    const next = this.#applied(log);
    this.#replacing.delete(log);
    try {
      // Must be handled before any other event: from now on, the machine continues at `next`.
      if (!this.#store.isGone(log)) this.#inbox.handleNow({ kind: isReplaced ? 'replaced' : 'dropped', log, next });
    } catch (error) {
      this.#options.onFatal(new Error(`after a copy of log "${log}": ${messageOf(error)}`, { cause: error }));
    }
    if (next > 0) this.#options.onApplied(log, next);
    if (isReplaced) this.#options.onReplaced(log);
    this.#schedule(log);
  }

  /** Space may never come, and only a few copies run at a time. So a copy does not wait for it. */
  async #untilOrShort(log: string, condition: () => boolean): Promise<void> {
    const isShort = (): boolean =>
      this.#store.shortageOf(log) === 'space' || this.#putBack.why(log) === NO_SPACE_FOR_COMMAND;
    // Space can come between the end of a wait and the next look.
    while (!condition()) {
      if (isShort()) throw new SynodError('RESOURCE_EXHAUSTED', NO_SPACE_FOR_COMMAND);
      await this.#until(() => condition() || isShort());
    }
  }

  /** Resolves when the condition holds. */
  #until(condition: () => boolean): Promise<void> {
    if (condition()) return Promise.resolve();
    return new Promise((resolve) => {
      const listener = (): void => {
        if (!condition()) return;
        this.#onProgress.delete(listener);
        resolve();
      };
      this.#onProgress.add(listener);
      this.#options.onNeedsTick?.();
    });
  }
}

/** A long command shares its time with clients: it may never end. */
function laneOf({ running }: Work): Lane {
  return running === undefined ? 'member' : 'client';
}

/** R14: the votes stay at the acceptor, and are fetched later. The machine only learns that their slots exist. */
function withoutVotes(from: number, { log, first, count, watermark }: Votes): LearnerEvent {
  const message = { kind: 'head', log, highest: first + count - 1, watermark, floor: 0 } as const;
  return { kind: 'acceptor', from, message };
}
