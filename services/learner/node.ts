/**
 * A learner without sockets: it counts votes, applies what is chosen in the order of the slots, compares its state with other
 * learners, and copies from them what acceptors no longer have. The service connects it by gRPC, the simulator by its network.
 */
import { MACHINE_LOG_PREFIX, RETENTION_LOG } from '../../shared/machine/machines.ts';
import { Learner } from '../../shared/paxos/learner.ts';
import type { LearnerOptions } from '../../shared/paxos/learner-options.ts';
import { idsOf, quorumOf } from '../../shared/membership/configuration.ts';
import type { Configuration } from '../../shared/membership/configuration.ts';
import type { Note } from '../../shared/paxos/notes.ts';
import { bitCount } from '../../shared/paxos/quorum/quorum.ts';
import type { QuorumSystem } from '../../shared/paxos/quorum/quorum.ts';
import type { Clock, Random } from '../../shared/base/clock.ts';
import type { Log } from '../../shared/base/log.ts';
import type { Timing } from '../../shared/base/timing.ts';
import type { Hash } from '../../shared/replica/digest.ts';
import type { LearnerStore } from '../../shared/replica/store.ts';
import type { Stopped } from '../../shared/replica/types.ts';
import type { FromLearner } from '../../shared/wire/codec/learner.ts';
import { everyMs } from '../../shared/base/every.ts';
import type { LearnerTrace } from './trace.ts';
import { Acceptors } from './acceptors.ts';
import { Agreement } from './compare/agreement.ts';
import { Applier } from './apply/applier.ts';
import { Barrier } from './barrier.ts';
import { Comparison } from './compare/comparison.ts';
import type { Comparisons } from './compare/comparison.ts';
import { CopySource } from './copy/source.ts';
import { COPY_LIMITS, Copying, SWEPT_ROWS } from './copy/copying.ts';
import type { CopyLimits, Outcome } from './copy/copying.ts';
import type { Copy, CopyQuestion } from './copy/parts.ts';
import { Floors } from './apply/floors.ts';
import { EndedLogs } from './trim/ended.ts';
import { HeldReports } from './trim/held.ts';
import { Keeping } from './trim/retention.ts';
import { ReplicatedLogs } from './replicated-log.ts';
import type { Proposers } from './replicated-log.ts';
import { StoppedLogs } from './stopped.ts';
import { Tips } from './read-index.ts';
import { Waiting } from './waiting.ts';

export interface LearnerNodeOptions {
  /** This learner's number, from 1. */
  readonly id: number;
  readonly quorum: QuorumSystem;
  /** The acceptors' ids, in the order of the configuration. */
  readonly acceptors: readonly number[];
  readonly store: LearnerStore;
  readonly newHash: () => Hash;
  /** `reads.waiting.max` */
  readonly waitingMax: number;
  /** `apply.interval`: how often what is applied is brought to disk. Milliseconds. */
  readonly saveMs: number;
  /** `check.interval`: how often everything on disk is read to find damage. Milliseconds. */
  readonly checkMs: number;
  /** `apply.queue.max`, bytes. */
  readonly queueBytesMax: number;
  /** `compare.interval`, milliseconds. */
  readonly compareMs: number;
  /** Bytes of the entries of each log with a state machine. Default: 128 MiB. */
  readonly keptBytesMax?: number;
  /** Learners are found by DNS, which does not list one that is away. Whoever is not on a fixed list was taken out on purpose. */
  readonly hasDns?: boolean;
  readonly machine?: Partial<LearnerOptions>;
  readonly copies?: Partial<CopyLimits>;
}

export interface LearnerNodePorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly timing: Timing;
  readonly proposers: Proposers;
  /** Draws the secret of a new session. */
  readonly newKey: () => Uint8Array;
  /** Runs the callback once, after what is being handled. */
  readonly soon: (callback: () => void) => void;
  /** Sends on the stream to the acceptor at this position; false when there is no room. */
  readonly toAcceptor: (acceptor: number, message: FromLearner) => boolean;
  readonly toLearner: (learner: number, comparisons: Comparisons) => void;
  /** Learners from which a log can be copied. */
  readonly learners: () => readonly number[];
  /** All other learners, also those that are not connected. Default: `learners`. */
  readonly others?: () => readonly number[];
  /** Whether a quorum of acceptors has named its logs since this start. Default: once it is connected. */
  readonly knowsAllLogs?: () => boolean;
  readonly copy: (learner: number, question: CopyQuestion) => Copy;
  /** Asks a proposer to complete the slots [from, to) of a log. */
  readonly finish: (log: string, from: number, to: number) => void;
  /** Why chosen slots are not applied yet, for people. */
  readonly lateBecause: () => string;
  readonly note: (note: Note) => void;
  readonly onTransaction: (slots: number, ms: number) => void;
  readonly onCopied: (outcome: Outcome | 'failed') => void;
  /** Default: no trace. */
  readonly trace?: LearnerTrace;
  /** See `ApplierOptions`. */
  readonly onUnfinished?: (() => void) | undefined;
  /** The process must end. */
  readonly onFatal: (error: unknown) => void;
}

const SWEEP_MS = 100;
const DROP_MS = 1_000;
/** Acceptors name all their logs when a stream begins. After so many ticks of `DROP_MS`, they have done so. */
const WHOLE_TICKS = 60;
const CHECK_STEP_MS = 10;
const TICK_MS = 20;
const WANTED_MS = 50;
const HELD_MS = 250;
const SOURCE_MS = 1_000;

export class LearnerNode {
  /** Called after every command of a state machine, before the next one. One listener. */
  onCommand: (log: string) => void = () => undefined;
  readonly store: LearnerStore;
  readonly machine: Learner;
  readonly acceptors: Acceptors;
  readonly agreement: Agreement;
  readonly applier: Applier;
  readonly barrier: Barrier;
  readonly comparison: Comparison;
  readonly copies: CopySource;
  readonly ended: EndedLogs;
  /** How stores and state machines reach consensus. */
  readonly logs: ReplicatedLogs;
  readonly stopped: StoppedLogs;
  readonly waiting: Waiting;
  #options: LearnerNodeOptions;
  readonly #limits: CopyLimits;
  readonly #ports: LearnerNodePorts;
  readonly #copying: Copying;
  /** Logs of which other learners have given slots, or shall, that acceptors no longer hold: all below the one given here. */
  readonly #copied = new Map<string, number>();
  /** Logs that were outvoted and copied since the start. One that differs again has a cause that no copy removes, and stays stopped. */
  readonly #settled = new Set<string>();
  readonly #floors: Floors;
  readonly #held: HeldReports;
  readonly #keeping: Keeping;
  readonly #tips: Tips;
  #stops: (() => void)[] = [];
  /** When the save under way began. */
  #savingSince: number | undefined;
  /** False from the removal of rows until the next save. */
  #maySweep = true;
  /** Ticks in a row at which no log was known to lack anything. */
  #wholeTicks = 0;
  /** Ends the check of the disk that is under way. */
  #stopCheck: (() => void) | undefined;
  /** Another check was asked for since that one began. It may have passed the log that has damage. */
  #checksAgain = false;

  constructor(options: LearnerNodeOptions, ports: LearnerNodePorts) {
    const { id, quorum, store, newHash } = options;
    const { clock, log } = ports;
    this.#limits = { ...COPY_LIMITS, ...options.copies };
    const source = (id - 1) % quorum.size;
    this.#options = options;
    this.#ports = ports;
    this.store = store;
    this.machine = new Learner(quorum, source, options.machine);
    for (const { log: name, next } of store.logs()) this.machine.restore(name, next);
    this.waiting = new Waiting(clock, options.waitingMax);
    this.stopped = new StoppedLogs(log, this.waiting, (name) => this.ended.has(name));
    this.agreement = new Agreement(1, store.checkpointSlots);
    this.acceptors = this.#makeAcceptors(source);
    this.ended = this.#makeEnded();
    this.#tips = new Tips({
      quorum,
      clock,
      send: (acceptor, question) => this.acceptors.send(acceptor, question),
      connected: () => bitCount(this.acceptors.connected),
    });
    this.applier = this.#makeApplier();
    this.comparison = this.#makeComparison();
    this.#held = new HeldReports(store, this.agreement, this.acceptors, this.stopped);
    this.copies = new CopySource(store, this.stopped, newHash, this.#limits, {
      ...ports,
      onDamage: () => {
        this.#check();
      },
      isLost: (name) => this.isLost(name, ports.learners()),
    });
    this.#copying = new Copying({
      store,
      newHash,
      log,
      limits: this.#limits,
      applier: this.applier,
      waiting: this.waiting,
      learners: ports.learners,
      open: ports.copy,
      stopped: this.stopped,
      soon: ports.soon,
      floor: (name) => this.machine.floor(name),
      onSettled: (name) => {
        this.#settled.add(name);
        this.agreement.settle(name);
        this.stopped.differ(this.agreement.stopped());
      },
      onDone: ports.onCopied,
    });
    this.barrier = new Barrier({
      store,
      clock,
      tips: this.#tips,
      waiting: this.waiting,
      stopped: this.stopped,
      waitsFor: (name) => this.waitsFor(name) || ports.lateBecause(),
      isLost: (name) => this.isLost(name),
    });
    this.logs = new ReplicatedLogs({
      ...ports,
      learner: {
        next: (name) => store.progress(name)?.next ?? 0,
        stopped: (name) => this.stopped.of(name),
        isInLongCommand: (name) => store.commandBytes(name) > 0 && store.shortageOf(name) !== 'space',
        want: (name, slot) => {
          this.applier.post({ kind: 'wanted', log: name, slot });
        },
        waitsFor: (name) => this.waitsFor(name) || ports.lateBecause(),
        barrier: (name, timeoutMs) => this.barrier.linearizable(name, Infinity, timeoutMs),
      },
    });
    const { keptBytesMax } = options;
    this.#keeping = new Keeping(this, {
      nearSlots: this.#limits.nearSlots,
      keptBytesMax,
      soon: ports.soon,
      onFatal: ports.onFatal,
    });
    this.#floors = new Floors(this);
    this.#listen();
  }

  get quorum(): QuorumSystem {
    return this.#options.quorum;
  }

  /**
   * Goes on in a newer configuration (R17). From this call on, pass nothing on from the acceptors of the one before: `toAcceptor` and
   * `acceptors` are about the new ones.
   */
  reconfigure(configuration: Configuration): void {
    const [quorum, acceptors] = [quorumOf(configuration), idsOf(configuration)];
    const source = (this.#options.id - 1) % quorum.size;
    this.#options = { ...this.#options, quorum, acceptors };
    this.store.known.keepLater(configuration);
    this.store.save().catch(this.#ports.onFatal);
    this.acceptors.begin(acceptors, source);
    this.applier.post({ kind: 'configured', quorum, source });
    for (const part of [this.#tips, this.ended, this.barrier]) part.reconfigure(quorum);
  }

  /** A stream to another learner is open. */
  onLearnerUp(learner: number): void {
    this.comparison.up(learner);
    this.#copying.askAgain(learner, this.lacking());
  }

  /** How long the disk has taken for the save under way, 0 if there is none. Milliseconds. */
  get savingMs(): number {
    return this.#savingSince === undefined ? 0 : this.#ports.clock.now() - this.#savingSince;
  }

  /** What a log waits for, for people; empty if it waits for nothing. */
  waitsFor(log: string): string {
    return this.applier.waitsFor(log);
  }

  /** Logs that are held up here, and of which none of these learners holds more: clients would be no better off there. */
  heldUpEverywhere(others: readonly number[]): string[] {
    return this.applier
      .heldUp()
      .filter((log) =>
        others.every((id) => (this.agreement.heldBy(id, log) ?? 0) <= (this.store.progress(log)?.next ?? 0)),
      );
  }

  /** Says for people that acceptors have dropped values which this learner has only in its queue; undefined if there are none. */
  overtaken(): string | undefined {
    for (const { log, floor, next } of this.machine.belowFloor())
      if (floor <= next)
        return `acceptors have dropped values of log "${log}" that are not applied here: ${this.waitsFor(log) || 'they wait for their turn'}`;
    return undefined;
  }

  /** Slots that are known to have votes and are not applied here, over all logs but these. */
  lag(without: readonly string[] = []): number {
    const excused = new Set(without);
    let lag = 0;
    for (const { log, head, applied } of this.machine.unsettled())
      if (!excused.has(log)) lag += Math.max(0, head + 1 - applied);
    return lag;
  }

  /**
   * The logs that must be copied from other learners, and saved: acceptors have dropped what is missing, or the data here is damaged. `others`: all
   * other learners. Logs that none of them can give do not count: there is nothing to wait for.
   */
  toCopy(others: readonly number[]): string[] {
    return this.lacking().filter((log) => !this.#isNowhere(log, others));
  }

  /**
   * Why this learner lacks state that others have, and cannot copy it: it was started without a module. Undefined if there is nothing
   * like that.
   */
  withoutModule(others: readonly number[]): string | undefined {
    const log = this.stoppedWithoutModule().find(
      (each) => this.#heldElsewhere(each, others) > (this.store.progress(each)?.held ?? 0),
    );
    return log === undefined ? undefined : this.store.missingMachine(log);
  }

  stoppedWithoutModule(): string[] {
    return this.stopped.names(MACHINE_LOG_PREFIX).filter((log) => !this.store.hasMachine(log));
  }

  /** A learner that has not answered, or that DNS does not list, may hold all that acceptors have dropped. */
  #heldElsewhere(log: string, others: readonly number[]): number {
    const floor = this.machine.floor(log);
    const isAbsent = (others.length === 0 && !this.agreement.isAlone) || this.whyAbsent() !== undefined;
    // A learner that is not listed may hold more than acceptors have dropped.
    const absent = isAbsent ? Math.max(floor, this.agreement.heldByUnlisted(log)) : 0;
    return Math.max(absent, ...others.map((learner) => this.agreement.heldBy(learner, log) ?? floor));
  }

  /** Logs of which this learner lacks values that no other one has. */
  lost(others: readonly number[]): string[] {
    return this.lacking().filter((log) => this.#isNowhere(log, others));
  }

  /** Whether `lost` has the log, without a look at all the others. By default, `others` are all other learners. */
  isLost(log: string, others = (this.#ports.others ?? this.#ports.learners)()): boolean {
    return this.lacks(log) && this.#isNowhere(log, others);
  }

  #isNowhere(log: string, others: readonly number[]): boolean {
    return this.#isLackedByAll(log, others) && this.whyAbsent() === undefined;
  }

  /** R10: why a learner that is not known here may hold trimmed values, for people. Undefined if there is no such learner. */
  whyAbsent(): string | undefined {
    if (this.#options.hasDns !== true) return undefined;
    const recorded = this.acceptors.recordedLearners(this.quorum);
    if (recorded === undefined) return 'too few acceptors have said which learners hold trimmed values';
    const known = [this.#options.id, ...(this.#ports.others ?? this.#ports.learners)()];
    const absent = recorded.find(({ learner }) => !known.includes(learner));
    if (absent === undefined) return undefined;
    return (
      `learner ${absent.learner}, which DNS does not list, may hold what is missing: start it. ` +
      `Only if its disk is lost for good, give the values up: synodctl learner forget ${absent.disk} --force`
    );
  }

  /** While no other learner is known, one may still be found. */
  #isLackedByAll(log: string, others: readonly number[]): boolean {
    return (others.length > 0 || this.agreement.isAlone) && this.#copying.isLost(log, others);
  }

  /** The logs that this learner `lacks`. Every check of readiness asks, and there may be 100,000: keep the work for each one small. */
  lacking(): string[] {
    const known = new Set([...this.stopped.damaged(), ...this.stopped.disputed(), ...this.#copied.keys()]);
    const lacking = [...known].filter((log) => this.lacks(log));
    if (this.machine.behind > 0)
      for (const { log, next, floor } of this.machine.belowFloor())
        if (next < floor && !known.has(log)) lacking.push(log);
    return lacking;
  }

  /** Whether a log is damaged here, or lacks values that acceptors have dropped, until a copy is on disk. Forgets a copy that is. */
  lacks(log: string): boolean {
    const copied = this.#copied.get(log);
    const isSaved = (this.store.progress(log)?.held ?? 0) >= Math.min(copied ?? 0, this.machine.floor(log));
    if (isSaved) this.#copied.delete(log);
    if (this.stopped.isDamaged(log)) return true;
    // What is not on disk yet is gone if this process dies, and then nobody may have it.
    if (!isSaved) return !this.stopped.has(log);
    return this.gapOf(log) !== undefined;
  }

  /** The first slot that is not learned here, if acceptors have dropped it. */
  gapOf(log: string): number | undefined {
    const [status] = this.machine.status([log]);
    return status !== undefined && status.next < status.floor ? status.next : undefined;
  }

  start(): void {
    const { clock } = this.#ports;
    const every = (ms: number, tick: () => void): void => {
      this.#stops.push(everyMs(clock, ms, tick));
    };
    every(TICK_MS, () => {
      this.applier.tick();
      // What is applied and not on disk fills the queue as well, and until there is room the values of new votes are dropped.
      if (this.applier.needsSave) this.#save();
    });
    every(WANTED_MS, () => {
      for (const [log, slot] of this.waiting.impatient((name) => this.machine.seen(name)))
        this.applier.post({ kind: 'wanted', log, slot });
    });
    every(HELD_MS, () => {
      this.#held.tick();
    });
    every(SOURCE_MS, () => {
      this.acceptors.tick(this.machine.behind > 0);
    });
    every(this.#options.compareMs, () => {
      this.comparison.tick();
    });
    every(this.#options.saveMs, () => {
      this.#save();
    });
    every(SWEEP_MS, () => {
      // What is removed waits in memory for the next save, which a full disk may delay for long.
      if (this.#maySweep) this.#maySweep = !this.store.sweep(SWEPT_ROWS);
    });
    every(DROP_MS, () => {
      this.ended.tick();
      this.logs.closeIdle();
      this.#keeping.dropEntries();
      this.#discardUnnamed();
      this.#floors.askForFloors();
      for (const log of this.stopped.disputed()) this.#yieldToMajority(log);
      for (const log of this.stopped.damaged()) this.#copying.ask(log);
      // For `withoutModule`: the store may not have such a log, so it has no turn among the idle ones.
      for (const log of this.stoppedWithoutModule()) this.comparison.changed(log);
    });
    every(this.#options.checkMs, () => {
      if (this.#stopCheck === undefined) this.#check();
    });
    // The process may have ended before a copied command took effect.
    this.ended.dropAll();
    // What ended it before may have been damage.
    this.#check();
  }

  /**
   * Nobody knows which log lost its name. So its rows stay until no log lacks anything that acceptors have dropped: a person may need
   * them, and a restore warns of them.
   */
  #discardUnnamed(): void {
    if (this.#wholeTicks === WHOLE_TICKS) return;
    const isHeard = this.#options.quorum.isPhase1(this.acceptors.connected) && this.#ports.knowsAllLogs?.() !== false;
    const isWhole = isHeard && this.stopped.length === 0 && this.lacking().length === 0;
    this.#wholeTicks = isWhole ? this.#wholeTicks + 1 : 0;
    if (this.#wholeTicks === WHOLE_TICKS) this.store.discardUnnamed();
  }

  /** Reads everything on disk, a little at a time: now, or after the check that is under way. */
  #check(): void {
    this.#checksAgain = this.#stopCheck !== undefined;
    if (this.#checksAgain) return;
    const check = checkAll(this.store);
    let ticks = 0;
    const stopTicks = everyMs(this.#ports.clock, CHECK_STEP_MS, () => {
      // A learner that waits for a copy comes first: at full speed, this takes as much time as the copy does.
      if (this.copies.isServing && ++ticks % 10 !== 0) return;
      if (check.next().done !== true) return;
      this.#stopCheck?.();
      if (this.#checksAgain) this.#check();
    });
    this.#stopCheck = () => {
      stopTicks();
      check.return();
      this.#stopCheck = undefined;
    };
  }

  /** Logs of which people said how much is kept, also those that have no values yet. */
  get retained(): number {
    return this.#keeping.retained;
  }

  /** Brings to disk what is applied. A transaction at a time, and none while nothing changes. */
  #save(): void {
    const { clock, onTransaction } = this.#ports;
    if (this.#savingSince !== undefined) return;
    if (this.store.unsavedBytes === 0) {
      // A copy saves, too.
      this.#maySweep = true;
      return;
    }
    const began = clock.now();
    this.#savingSince = began;
    this.store.save().then(
      (slots) => {
        this.#savingSince = undefined;
        this.#maySweep = true;
        onTransaction(slots, clock.now() - began);
      },
      // The store tells the owner itself.
      () => undefined,
    );
  }

  /** Stops all requests and reports. Values that were learned before can still be applied. */
  silence(): void {
    for (const stop of this.#stops) stop();
    this.#stops = [];
    this.#stopCheck?.();
    this.logs.stop();
    this.#keeping.stop();
    this.#copying.stop();
  }

  /** Stops learning. Resolves when everything that was learned is applied or waits for memory, or after `msMax`. Closing the store saves it. */
  async stop(msMax = Infinity): Promise<void> {
    this.silence();
    await this.applier.stop(msMax);
  }

  /** R11: a log that a majority of the learners has in another state is copied from one of them. */
  #yieldToMajority(log: string): void {
    const majority = this.agreement.majorityAgainst(log);
    if (majority.length === 0 || this.#settled.has(log) || !this.stopped.mayResume(log)) return;
    this.#copying.takeFrom(log, majority);
    if (!this.stopped.isDamaged(log)) this.store.distrust(log, this.stopped.of(log)?.reason ?? '');
  }

  /** R9, R11: a fault in one log stops only that log at this learner. */
  #halt(stopped: Stopped): void {
    this.agreement.doubt(stopped.log);
    if (!this.stopped.halt(stopped)) return;
    this.applier.post({ kind: 'stopped', log: stopped.log });
    // This learner may hold less of the log than it reported.
    this.#held.changed(stopped.log);
    this.comparison.changed(stopped.log);
    // A damaged key can make a correct command throw.
    if (this.#stops.length > 0 && stopped.isDamaged !== true && this.store.hasMachine(stopped.log)) this.#check();
  }

  #listen(): void {
    const { store } = this;
    store.onHeld = (log) => {
      this.#held.changed(log);
    };
    store.onResult = (log, slot, command, result) => {
      this.logs.applied(log, slot, command, result);
      if (log === RETENTION_LOG) this.#keeping.onRetention(command.payload, result);
      this.onCommand(log);
    };
    store.onAdopted = (log) => {
      this.agreement.doubt(log);
      // At once: from now on the barrier lets entries be dropped, and the copy may have lifted a limit.
      if (log === RETENTION_LOG) this.#keeping.readAgain();
    };
    store.onFailed = this.#ports.onFatal;
    store.onDropped = (log, below) => {
      this.#ports.log.error(
        { log, below },
        'old entries of a log were damaged on disk and are dropped; the log goes on',
      );
    };
    store.onStopped = (stopped) => {
      this.#halt(stopped);
    };
    for (const stopped of store.stopped()) this.#halt(stopped);
  }

  #makeAcceptors(preferred: number): Acceptors {
    const { clock, log, toAcceptor, onFatal } = this.#ports;
    return new Acceptors({
      ids: this.#options.acceptors,
      preferred,
      store: this.store,
      clock,
      log,
      send: toAcceptor,
      onFatal,
      onMessage: (acceptor, message) => {
        if (this.ended.has(message.log)) this.ended.remind(acceptor, message.log);
        else this.applier.heard(acceptor, message);
      },
      onEnded: (acceptor, log) => {
        this.ended.dropped(acceptor, log);
      },
      onTip: (acceptor, tip) => {
        this.#tips.onTip(acceptor, tip);
      },
      onUp: (acceptor) => {
        this.#held.tellAll(acceptor);
        this.#tips.onUp(acceptor);
      },
      onDown: (acceptor) => {
        this.applier.post({ kind: 'acceptor-down', acceptor });
      },
    });
  }

  #makeEnded(): EndedLogs {
    return new EndedLogs({
      store: this.store,
      quorum: this.#options.quorum,
      acceptors: this.acceptors,
      clock: this.#ports.clock,
      heard: () => this.machine.names(),
      onEnded: (log) => {
        this.applier.post({ kind: 'ended', log });
        this.agreement.drop(log);
        this.stopped.ended(log);
        // There is a place for a log that had none. It is learned from its beginning.
        for (const other of this.stopped.resumeFull()) this.applier.post({ kind: 'replaced', log: other, next: 0 });
        this.#copying.forget(log);
        this.#copied.delete(log);
        this.#settled.delete(log);
      },
    });
  }

  #makeApplier(): Applier {
    const { clock, random, soon, finish, note, trace, onFatal } = this.#ports;
    return new Applier(this.machine, this.store, {
      clock,
      random,
      soon,
      finish,
      note,
      onFatal,
      ...(trace === undefined ? {} : { trace }),
      queueBytesMax: this.#options.queueBytesMax,
      fetch: (acceptor, message) => this.acceptors.send(acceptor, message),
      catchUp: (log, floor) => {
        const missing = this.store.missingMachine(log);
        if (missing === undefined) {
          this.#copied.set(log, floor);
          this.#copying.ask(log);
        } else this.#halt({ log, slot: this.store.progress(log)?.next ?? 0, reason: missing });
      },
      onBroken: (log, slot, why) => {
        this.stopped.breaks(log, slot, why);
      },
      onApplied: (log, next) => {
        this.waiting.applied(log, next);
        this.comparison.changed(log);
      },
      onUnfinished: this.#ports.onUnfinished,
      onReplaced: (log) => {
        if (log === RETENTION_LOG) this.ended.dropAll();
      },
    });
  }

  #makeComparison(): Comparison {
    return new Comparison({
      store: this.store,
      agreement: this.agreement,
      stopped: this.stopped,
      send: this.#ports.toLearner,
      lacksSpace: (log) => this.applier.lacksSpace(log),
      now: () => this.#ports.clock.now(),
      soon: this.#ports.soon,
      onKnown: (log, next) => {
        this.applier.post({ kind: 'known', log, next });
      },
      onAgreed: (log) => {
        this.#held.changed(log);
      },
      onDispute: () => {
        // A learner that finds damage in its own state need not ask who is right.
        if (this.stopped.differ(this.agreement.stopped())) this.#check();
      },
    });
  }
}

/** Keys last: the check of the logs finds most damage, and stops only the log that has it. */
function* checkAll(store: LearnerStore): Generator<void, void> {
  yield* store.check();
  yield* store.checkKeys();
}
