/**
 * One store at this learner: it proposes what clients want to change, reads what they ask for, and does what a store needs of itself: its
 * clock, and the sweeping after a compaction or a large deletion. All learners do so; who is first spares the others the work.
 */
import { SynodError } from '../../../shared/base/errors.ts';
import { Shares, Turns } from '../../../shared/base/shares.ts';
import type { ReadableRows } from '../../../shared/machine/state-machine.ts';
import type { Clock } from '../../../shared/base/clock.ts';
import type { LearnerStore } from '../../../shared/replica/store.ts';
import { liveRows } from '../../../shared/kv/banks.ts';
import { isSwept } from '../../../shared/kv/compaction.ts';
import { readHead } from '../../../shared/kv/head.ts';
import type { Head } from '../../../shared/kv/head.ts';
import { nextDue } from '../../../shared/kv/leases.ts';
import { readRights } from '../../../shared/kv/rights.ts';
import type { Steps } from '../../../shared/kv/steps.ts';
import type { Request, Result } from '../../../shared/wire/gen-store/synod/store/v1/store.ts';
import { isShort } from '../../../shared/replica/rows.ts';
import { everyMs } from '../../../shared/base/every.ts';
import type { Barrier } from '../barrier.ts';
import type { Result as Applied } from '../replicated-log.ts';
import type { StoppedLogs } from '../stopped.ts';
import type { Waiting } from '../waiting.ts';
import { Proposals } from './proposals.ts';
import type { CommonCommands } from './proposals.ts';
import { ReadPlaces } from './read-places.ts';
import { Timekeeper } from './timekeeper.ts';
import { CommonWatches, Watches } from './watches.ts';

/** `short for now`: nearly full only until the learner's snapshots are closed. */
export type DiskState = 'enough' | 'short for now' | 'nearly full';

export interface StoreNodePorts {
  readonly learner: {
    readonly store: LearnerStore;
    readonly barrier: Pick<Barrier, 'linearizable' | 'applied'>;
    readonly stopped: StoppedLogs;
    readonly waiting: Waiting;
  };
  readonly clock: Clock;
  /** Runs the callback once, after what is being handled. */
  readonly soon: (callback: () => void) => void;
  /** The version of commands that all learners understand. */
  readonly version: () => number;
  /** The ids of the other learners that answer. */
  readonly others: () => readonly number[];
  /** Time does not move the clock of the store; only `advance` does. For the tests of users. Default false. */
  readonly hasVirtualTime?: boolean;
  /** A deletion of more keys leaves a mark. The simulator, whose stores have few keys, lowers it. Default: `MARK_ABOVE`. */
  readonly markAbove?: number | undefined;
  /** Resolves once the command is applied here. */
  readonly propose: (log: string, command: Uint8Array, timeoutMs: number) => Promise<Applied>;
}

/** How reads share a learner. */
export interface Sharing {
  /** Does a piece of work now or later: all who waited for the same answer of a quorum would otherwise go on in one turn. */
  readonly inTurn: <T>(caller: string, work: () => T) => T | Promise<T>;
  /** Whether the read of these rows holds so much memory that only one such may go on at a time. */
  readonly isLarge: (rows: ReadableRows) => boolean;
  /** An error once the caller has left. */
  readonly whyAbandoned?: () => Error | undefined;
  /** An error if the read may not keep its snapshot for so many milliseconds. `isTooCostly`: see `RowSnapshot`. */
  readonly whyTooLong?: (ms: number, isTooCostly?: () => boolean) => Error | undefined;
  /** The read has many ranges, each of which may be as large as the store, and the caller could ask for them one by one. */
  readonly isDivisible?: boolean;
}

type Work<T> = (rows: ReadableRows, head: Head) => Steps<T>;
type WhyEnded = () => Error | undefined;

const ALONE: Sharing = { inTurn: (_caller, work) => work(), isLarge: () => false };

/** How long a command may take, as in etcd: five seconds, and two for a new leader. */
const COMMAND_MS = 7_000;
const TICK_MS = 100;
/** Learners do the store's own work one after the other, so that mostly the first does it. */
const TURN_MS = 100;
/** Those before it may do no work for this store. A learner that waited longer would lose time: the clock counts only `stepMax` at once. */
const TURNS_MAX = 3;
/** Events of one sweep. Writes wait for it, so it grows only while each compaction leaves more to sweep than the one before. */
const SWEPT_EVENTS = { min: 1_000, max: 16_000 };
/** Pauses of a read before it goes on with a snapshot, others having their turn. */
const PAUSES_AT_ONCE = 1;
/** Reads of one store that have a snapshot, or wait for one of those that all stores of the learner share. */
export const LONG_READS_MAX = 32;
/** Reads that begin at a time while long ones of their callers wait: each may turn out to be long, too. */
const BEGINNINGS_MAX = 16;
/** Further reads of one caller that may wait at each store, however many stores there are. */
const READERS_MIN = 4;
const ROUND_MS = 500;
/** A divisible large read is refused once it has kept those of other callers waiting for so long. */
const LARGE_MS_MAX = 5_000;
/** The turns of the one large read while it hurries. Others wait for it, so it must not wait behind all other reads of its caller. */
const LARGE = 'the large read';
/** In place of a line: a step in every turn. Only for the one second try, and for the one large read while it does not hurry. */
const NO_LINE = Symbol('no line');
type Line = string | typeof NO_LINE;
/** While others wait, the large read pauses only after this many steps or milliseconds. With one step a turn, other calls could draw it out. */
const HURRIED = { steps: 32, ms: 30 };

/** These end a read that then begins again. No caller gets them. */
const GAVE_WAY = new Error('the place of this read is needed');
const TOO_LONG = new Error('this read has kept its snapshot for too long');

/** The snapshots of all stores of a learner, besides two for second tries. LMDB has 126 readers, and fails without a free one; copies and checks need some, too. */
const ALL_SNAPSHOTS_MAX = 64;

/** What all stores of a learner share. They also share one heap, so only one of them does a large read. */
interface CommonTurns {
  readonly snapshots: ReadPlaces;
  readonly large: Turns;
  /** Callers with long reads have their turns one after the other: all reads in this line, of all stores, share one step in each turn. */
  readonly steps: Turns;
  /** Of reads that took too long, and were not large. */
  readonly secondTries: Turns;
  /** The reads that wait for a quorum, or for what it has named. */
  readonly readers: Shares;
  /** Those that are started. */
  readonly stores: Set<StoreNode>;
  readonly watches: CommonWatches;
  readonly commands: CommonCommands;
}
const commonTurns = new WeakMap<LearnerStore, CommonTurns>();

function commonTurnsOf({ learner: { store, waiting }, soon, clock }: StoreNodePorts): CommonTurns {
  const turns = commonTurns.get(store) ?? {
    snapshots: new ReadPlaces(ALL_SNAPSHOTS_MAX),
    large: new Turns(1),
    steps: new Turns(1),
    secondTries: new Turns(1),
    // A read of a created store takes two places.
    readers: new Shares(waiting.limit / 2),
    stores: new Set(),
    watches: new CommonWatches(soon, clock),
    commands: { bytes: 0, waiting: new Set() },
  };
  commonTurns.set(store, turns);
  return turns;
}

export class StoreNode {
  readonly log: string;
  readonly watches: Watches;
  readonly #ports: StoreNodePorts;
  readonly #time = new Timekeeper();
  readonly #proposals: Proposals;
  readonly #id: number;
  /** When the next lease may end, on the clock of the store. */
  #due: number | undefined;
  #head: Head | undefined;
  #round = { slots: -1, readAt: -Infinity, round: 0 };
  /** Resolves once everything is applied here that was acknowledged before this start. */
  #current: Promise<void> | undefined;
  #isCurrent = false;
  /** Reads that wait here beyond the common places. */
  readonly #furtherReaders = new Shares(Infinity);
  #isWorking = false;
  #disk = { at: -Infinity, state: 'enough' as DiskState };
  /** Where sweeping was when it last moved, and when. */
  #swept = { place: '', at: 0 };
  /** How long this learner's last command took that settled a mark. */
  #settlingMs = 0;
  /** The compaction that this learner sweeps, the revisions that were left when it came, and the events of a sweep. Undefined once all is swept. */
  #sweeping: { readonly compacted: number; readonly left: number; readonly events: number } | undefined;
  /** The line of `turn`, in which watches wait. It is apart from that of long reads. */
  readonly #pieces = new Turns(1);
  readonly #snapshots = new ReadPlaces(LONG_READS_MAX);
  readonly #common: CommonTurns;
  readonly #beginnings = new Turns(BEGINNINGS_MAX);
  /** Changes with the users, roles and permissions. */
  #rights = '';
  readonly #rightsListeners = new Set<() => void>();
  #stops: (() => void)[] = [];

  /** `id`: this learner's number, from 1. */
  constructor(log: string, id: number, ports: StoreNodePorts) {
    const { clock, soon } = ports;
    this.log = log;
    this.#ports = ports;
    this.#id = id;
    this.#common = commonTurnsOf(ports);
    this.#proposals = new Proposals({
      clock,
      soon,
      time: this.#time,
      version: ports.version,
      markAbove: ports.markAbove,
      execute: async (command) => (await ports.propose(log, command, COMMAND_MS)).result,
      round: () => this.#latestRound(),
      common: this.#common.commands,
    });
    this.watches = new Watches({
      soon,
      view: (read) => this.view(read),
      common: this.#common.watches,
    });
  }

  start(): void {
    const { clock, learner } = this.#ports;
    this.#common.stores.add(this);
    this.#stops = [
      // Also when the log stops, and when a copy takes its place.
      learner.waiting.listen(this.log, () => {
        this.applied();
      }),
      everyMs(clock, TICK_MS, () => {
        this.#work();
      }),
    ];
    this.applied();
  }

  stop(): void {
    for (const stop of this.#stops.splice(0)) stop();
    this.#common.stores.delete(this);
    this.watches.close();
  }

  /** The same object for all stores of a learner. */
  get learner(): object {
    return this.#common;
  }

  /** How many stores are started at this learner. */
  get storeCount(): number {
    return this.#common.stores.size;
  }

  /** What the store says of itself, as it was last applied here. */
  get head(): Head {
    this.#head ??= this.view(readHead);
    return this.#head;
  }

  /** The same, undefined while nothing has been read here. */
  get known(): Head | undefined {
    return this.#head;
  }

  /** The space on the disk of this learner. The system is asked now and then, and only while somebody writes. */
  get disk(): DiskState {
    const at = this.#ports.clock.now();
    if (at - this.#disk.at >= TICK_MS) {
      const { space } = this.#ports.learner.store;
      const short = isShort({ ...space, left: space.left + space.pinned }) ? 'nearly full' : 'short for now';
      this.#disk = { at, state: isShort(space) ? short : 'enough' };
    }
    return this.#disk.state;
  }

  /** Milliseconds on the clock of the store, with what it has not counted yet. */
  get now(): number {
    return this.head.clock + this.#time.elapsed(this.#ports.clock.now());
  }

  /** Reads the store as it is applied here. */
  view<T>(read: (rows: ReadableRows) => T): T {
    return this.#ports.learner.store.view(this.log, (rows) => read(liveRows(rows)));
  }

  /** Throws, with the reason, if the store's log is stopped here. */
  requireUnstopped(): void {
    this.#ports.learner.stopped.require(this.log);
  }

  /** Calls `listener` when users, roles or permissions have changed, before any watch has a later event. Call the returned function to end this. */
  onRights(listener: () => void): () => void {
    this.#rightsListeners.add(listener);
    return () => {
      this.#rightsListeners.delete(listener);
    };
  }

  /** Resolves once the condition holds. Rejects with DEADLINE_EXCEEDED after `timeoutMs`. */
  async until(condition: (head: Head) => boolean, timeoutMs: number): Promise<void> {
    const { clock, learner } = this.#ports;
    if (condition(this.head)) return;
    const isMet = await new Promise<boolean>((resolve) => {
      const cancel = clock.after(timeoutMs, () => {
        unlisten();
        resolve(false);
      });
      const unlisten = learner.waiting.listen(this.log, () => {
        if (learner.stopped.of(this.log) === undefined && !condition(this.head)) return;
        cancel();
        unlisten();
        resolve(true);
      });
    });
    if (!isMet) throw new SynodError('DEADLINE_EXCEEDED', 'the store is not yet as it is to be', 'unknown');
  }

  /** `caller`: who asks; default: this learner. Rejects with a Refusal, or with a SynodError that says whether the outcome is known. */
  submit(request: Partial<Request>, caller = '', whyAbandoned?: () => Error | undefined): Promise<Result> {
    return this.#proposals.submit(request, caller, whyAbandoned);
  }

  /** Moves the clock by `ms` milliseconds of virtual time, and resolves once the leases that are over have ended. One call at a time. */
  async advance(ms: number): Promise<void> {
    await this.#arrive(false, COMMAND_MS);
    const end = this.head.clock + ms;
    // Without leases the clock means nothing.
    while (this.#due !== undefined && (this.head.clock < end || this.#due <= this.head.clock))
      await this.#proposals.tick({ clock: this.head.clock, elapsedMs: Math.max(1, end - this.head.clock) });
  }

  /**
   * Reads the store. Unless it is `serializable`, the answer includes every change that was answered before the call (R13); otherwise this
   * learner may be behind, but never behind its own earlier answers. Work that takes long sees one moment, and others have their turn.
   * `work` may be begun several times.
   */
  async read<T>(serializable: boolean, timeoutMs: number, work: Work<T>, caller = '', sharing = ALONE): Promise<T> {
    await this.#arrive(serializable, timeoutMs, caller);
    // Even the beginnings of long reads keep others waiting, if there are thousands. Short ones have no need to wait for each of them.
    if (this.#snapshots.hasWaiting(caller)) await this.#pause(caller, this.#beginnings);
    const begin = (rows: ReadableRows): { readonly value: T } | undefined => {
      const run = work(rows, readHead(rows));
      for (let pauses = 0; pauses <= PAUSES_AT_ONCE; pauses++) {
        const step = run.next();
        if (step.done === true) return { value: step.value };
      }
      return undefined;
    };
    const done = await sharing.inTurn(caller, () => {
      this.requireUnstopped();
      return this.view(begin);
    });
    if (done !== undefined) return done.value;
    let wasLarge = false;
    const noting = { ...sharing, isLarge: (rows: ReadableRows) => (wasLarge = sharing.isLarge(rows)) };
    for (;;)
      try {
        return await this.#readInPlace(work, caller, noting);
      } catch (error) {
        if (error === TOO_LONG) return this.#readAgain(work, caller, sharing, wasLarge);
        if (error !== GAVE_WAY) throw error;
      }
  }

  /** In one of the places for long reads. Throws GAVE_WAY or TOO_LONG if it is to begin again. */
  #readInPlace<T>(work: Work<T>, caller: string, sharing: Sharing): Promise<T> {
    const read = (isNeeded: () => boolean): Promise<T> =>
      this.#withSnapshot(work, caller, sharing, (run, rows, whyTooLong) => {
        const whyEnded: WhyEnded = () => {
          if (whyTooLong() !== undefined) return TOO_LONG;
          return isNeeded() ? GAVE_WAY : undefined;
        };
        return this.#readLong(
          run,
          { rows, caller, line: caller },
          sharing,
          () => sharing.whyAbandoned?.() ?? whyEnded(),
        );
      });
    return this.#snapshots.run(caller, (isNeededHere) =>
      this.#common.snapshots.run(caller, (isNeeded) => read(() => isNeededHere() || isNeeded())),
    );
  }

  /**
   * A read may have taken too long only because it shared the learner, and under overload all would be refused so. It has a second try
   * with turns of its own, and waits for that without a snapshot.
   */
  #readAgain<T>(work: Work<T>, caller: string, sharing: Sharing, isLarge: boolean): Promise<T> {
    const turns = isLarge ? this.#common.large : this.#common.secondTries;
    // Otherwise those who have left would pile up behind a long one.
    turns.sweep();
    const read = (run: Steps<T>, rows: ReadableRows, whyTooLong: WhyEnded): Promise<T> => {
      const whyEnded: WhyEnded = () => sharing.whyAbandoned?.() ?? whyTooLong();
      return isLarge
        ? this.#readLarge(run, caller, sharing, whyEnded)
        : this.#readLong(run, { rows, caller, line: NO_LINE }, sharing, whyEnded);
    };
    return turns.run(caller, () => this.#withSnapshot(work, NO_LINE, sharing, read), sharing.whyAbandoned);
  }

  /** `line`: in whose turns it goes on while it is not large. */
  async #readLong<T>(
    run: Steps<T>,
    { rows, caller, line }: { rows: ReadableRows; caller: string; line: Line },
    sharing: Sharing,
    whyEnded: WhyEnded,
  ): Promise<T> {
    for (;;) {
      const step = run.next();
      if (step.done === true) return step.value;
      await this.#inTurn(line, whyEnded);
      if (sharing.isLarge(rows))
        return this.#common.large.run(caller, () => this.#readLarge(run, caller, sharing, whyEnded), whyEnded);
    }
  }

  /** `line`: in whose turn it begins. */
  async #withSnapshot<T>(
    work: Work<T>,
    line: Line,
    sharing: Sharing,
    read: (run: Steps<T>, rows: ReadableRows, whyTooLong: WhyEnded) => Promise<T>,
  ): Promise<T> {
    await this.#inTurn(line, sharing.whyAbandoned);
    const { learner, clock } = this.#ports;
    const began = clock.now();
    const { rows: all, failed, close, isTooCostly } = learner.store.snapshotOf(this.log);
    try {
      const rows = liveRows(all);
      return await read(work(rows, readHead(rows)), rows, () => sharing.whyTooLong?.(clock.now() - began, isTooCostly));
    } catch (error) {
      throw failed(error);
    } finally {
      close();
    }
  }

  async #readLarge<T>(run: Steps<T>, caller: string, sharing: Sharing, whyEnded: WhyEnded): Promise<T> {
    await this.#inTurn(NO_LINE, whyEnded);
    const { clock } = this.#ports;
    let aloneAt = clock.now();
    let turn = { steps: 0, began: aloneAt };
    for (;;) {
      const step = run.next();
      if (step.done === true) return step.value;
      // Most of those that wait hold a snapshot.
      this.#common.large.sweep();
      const isAlone = !this.#common.large.hasOthersWaiting(caller);
      if (isAlone) aloneAt = clock.now();
      else if (sharing.isDivisible === true && clock.now() - aloneAt > LARGE_MS_MAX)
        throw new SynodError(
          'RESOURCE_EXHAUSTED',
          `this transaction has kept large reads of other callers waiting for ${String(LARGE_MS_MAX)} ms, which is the limit: read its ranges one by one, at one revision`,
        );
      if (!isAlone && ++turn.steps < HURRIED.steps && clock.now() - turn.began < HURRIED.ms) continue;
      await this.#inTurn(isAlone ? NO_LINE : LARGE, whyEnded);
      turn = { steps: 0, began: clock.now() };
    }
  }

  /**
   * Waits for the turn of a read, and throws if it is not to go on. It waits before its first step, too: a read that ends hands its place on
   * at once, and if many ended in their first step, nothing else would have a turn between them.
   */
  async #inTurn(line: Line, whyEnded: WhyEnded | undefined): Promise<void> {
    if (line === NO_LINE) await new Promise<void>(this.#ports.soon);
    else await this.#pause(line, this.#common.steps);
    const error = whyEnded?.();
    if (error !== undefined) throw error;
  }

  /** Waits for the next turn of a caller whose work comes in pieces. */
  turn(caller: string): Promise<void> {
    return this.#pause(caller, this.#pieces);
  }

  /** Lets others have their turn. */
  #pause(caller: string, turns: Turns): Promise<void> {
    return turns.run(caller, () => new Promise(this.#ports.soon));
  }

  /** The same for what takes no time. */
  async look<T>(
    serializable: boolean,
    timeoutMs: number,
    read: (rows: ReadableRows, head: Head) => T,
    caller = '',
    sharing = ALONE,
  ): Promise<T> {
    await this.#arrive(serializable, timeoutMs, caller);
    return sharing.inTurn(caller, () => {
      this.requireUnstopped();
      return this.view((rows) => read(rows, readHead(rows)));
    });
  }

  /** Everything that a reader must see is applied here. */
  async #arrive(serializable: boolean, timeoutMs: number, caller = ''): Promise<void> {
    if (serializable && this.#isCurrent) return;
    const readers = this.#common.readers.take(caller) ? this.#common.readers : this.#takeFromPart(caller);
    try {
      await this.#ports.learner.barrier.linearizable(this.log, Infinity, timeoutMs);
    } finally {
      readers.giveBack(caller);
    }
    this.#isCurrent = true;
  }

  /** Beyond the common places, a caller has a part at each store: one certificate may be that of all clients, and another store may stall. */
  #takeFromPart(caller: string): Shares {
    const { readers, stores } = this.#common;
    const part = Math.max(READERS_MIN, readers.max / 4 / Math.max(1, stores.size));
    if (caller !== '' && this.#furtherReaders.takenBy(caller) >= part) {
      this.#ports.learner.waiting.countRefusal();
      throw new SynodError(
        'RESOURCE_EXHAUSTED',
        `${readers.taken} reads wait at all stores together, ${readers.takenBy(caller)} of them this caller's; they get half of reads.waiting.max, and one caller a quarter`,
      );
    }
    this.#furtherReaders.take(caller);
    return this.#furtherReaders;
  }

  /** Resolves once this learner shows nothing that is older than what it showed before its start. Rejects if that takes long. */
  async ready(): Promise<void> {
    if (this.#isCurrent) return;
    this.#current ??= this.#ports.learner.barrier.linearizable(this.log, Infinity, COMMAND_MS).then(
      () => {
        this.#isCurrent = true;
      },
      (error: unknown) => {
        this.#current = undefined;
        throw error;
      },
    );
    await this.#current;
  }

  /**
   * To be called after every command: a compaction and a sweep may follow at once, and what is up to date must have had everything by then.
   */
  applied(): void {
    const { learner, clock } = this.#ports;
    if (learner.stopped.of(this.log) !== undefined) {
      this.watches.stop();
      return;
    }
    try {
      const { head, due, rights } = this.view((rows) => ({
        head: readHead(rows),
        due: nextDue(rows),
        rights: readRights(rows),
      }));
      this.#head = head;
      this.#due = due;
      // A timekeeper that has seen nothing counts nothing.
      if (this.#ports.hasVirtualTime !== true) this.#time.see(head, clock.now());
      const { compacted, swept, sweepAt, marks } = head;
      if (isSwept(head)) this.#sweeping = undefined;
      const place = [compacted, swept, sweepAt.revision, sweepAt.sub, marks[0]?.revision, marks[0]?.next].join();
      if (place !== this.#swept.place) this.#swept = { place, at: clock.now() };
      // The revision does not rise when users are switched on.
      const before = this.#rights;
      this.#rights = `${rights.isOn} ${rights.revision}`;
      if (this.#rights !== before) for (const listener of this.#rightsListeners) listener();
    } catch (error) {
      // What was found damaged just now has stopped the log, and nothing else.
      if (!(error instanceof SynodError)) throw error;
    }
    this.watches.advance();
  }

  /** Moves the clock when a lease may be over, or before too much time has passed to be counted; and sweeps. */
  #work(): void {
    const { learner, clock, others } = this.#ports;
    const head = this.#head;
    if (this.#isWorking || head === undefined || learner.stopped.of(this.log) !== undefined) return;
    const before = others().filter((id) => id < this.#id).length;
    const turnMs = Math.min(before, TURNS_MAX) * TURN_MS;
    const elapsed = this.#time.elapsed(clock.now()) - turnMs;
    const isTime =
      this.#due !== undefined &&
      this.#time.isDue(clock.now()) &&
      elapsed >= Math.min(head.stepMax / 2, this.#due - head.clock);
    // Settling may go on for minutes. Without a rest, a learner that is slower or busier would fall ever further behind, and fail its clients.
    const restMs = head.marks.length > 0 ? this.#settlingMs : 0;
    const isSweepTime = !isSwept(head) && clock.now() - this.#swept.at >= turnMs + restMs;
    if (!isTime && !isSweepTime) return;
    this.#isWorking = true;
    const began = clock.now();
    const work = isSweepTime ? this.#sweep(head) : this.#proposals.tick();
    // Without a quorum there is nothing to do; it is tried again.
    void Promise.allSettled([this.ready(), work]).then(([, { status }]) => {
      this.#isWorking = false;
      if (isSweepTime && head.marks.length > 0) this.#settlingMs = Math.min(COMMAND_MS, clock.now() - began);
      // A command does only so much. At one command a tick, leases would end minutes late, and writes could fill the disk.
      if (status === 'fulfilled' && this.#head !== head && this.#hasWorkLeft()) this.#work();
    });
  }

  #sweep({ compacted, sweepAt }: Head): Promise<Result> {
    const before = this.#sweeping;
    const left = compacted - sweepAt.revision;
    let events = before?.events ?? SWEPT_EVENTS.min;
    if (before !== undefined && before.compacted !== compacted && left > before.left)
      events = Math.min(SWEPT_EVENTS.max, 2 * events);
    if (before?.compacted !== compacted) this.#sweeping = { compacted, left, events };
    return this.submit({ request: { $case: 'sweep', value: { events } } });
  }

  /** Whether the store runs here, and the last command has left events to sweep, or leases whose time is over. */
  #hasWorkLeft(): boolean {
    if (this.#stops.length === 0) return false;
    return !isSwept(this.head) || (this.#due !== undefined && this.#due <= this.head.clock);
  }

  /** The greatest round of the ballots by which the log was learned. */
  #latestRound(): number {
    const { learner, clock } = this.#ports;
    const now = clock.now();
    const { next: slots, first } = learner.store.progress(this.log) ?? { next: 0, first: 0 };
    if (slots === first || slots === this.#round.slots || now - this.#round.readAt < ROUND_MS) return this.#round.round;
    const [last] = learner.store.read(this.log, slots - 1, { slots: 1, bytes: 1 });
    this.#round = { slots, readAt: now, round: Math.max(this.#round.round, last?.ballot.round ?? 0) };
    return this.#round.round;
  }
}
