/**
 * A learner without sockets: it counts votes, applies what is chosen in the order of the slots, compares its state with other
 * learners, and copies from them what acceptors no longer have. The service connects it by gRPC, the simulator by its network.
 */
import { RETENTION_LOG } from '../../shared/machine/machines.ts';
import { Learner } from '../../shared/paxos/learner.ts';
import type { LearnerOptions } from '../../shared/paxos/learner-options.ts';
import { idsOf, quorumOf } from '../../shared/membership/configuration.ts';
import type { Configuration } from '../../shared/membership/configuration.ts';
import type { Note } from '../../shared/paxos/notes.ts';
import { bitCount } from '../../shared/paxos/quorum/quorum.ts';
import type { QuorumSystem } from '../../shared/paxos/quorum/quorum.ts';
import type { Clock, Random } from '../../shared/base/clock.ts';
import type { Log } from '../../shared/base/log.ts';
import type { Scheduler } from '../../shared/base/scheduler.ts';
import type { Timing } from '../../shared/base/timing.ts';
import type { Hash } from '../../shared/replica/digest.ts';
import type { Replica } from '../../shared/replica/replica.ts';
import type { ReplicaEvent, Stopped } from '../../shared/replica/types.ts';
import type { FromLearner } from '../../shared/wire/codec/learner.ts';
import { everyMs } from '../../shared/base/every.ts';
import { everyBeat, Ticker } from '../../shared/base/ticker.ts';
import type { LearnerTrace } from './trace.ts';
import { Acceptors } from './acceptors.ts';
import { Agreement } from './compare/agreement.ts';
import { Applier } from './apply/applier.ts';
import { Backlog } from './apply/backlog.ts';
import { DiskCheck, Saving } from './apply/disk.ts';
import { AwaitedVotes } from './awaited.ts';
import { Barrier } from './barrier.ts';
import { Comparison } from './compare/comparison.ts';
import type { Comparisons } from './compare/comparison.ts';
import { CopySource } from './copy/source.ts';
import { COPY_LIMITS, Copying } from './copy/copying.ts';
import type { CopyLimits, Outcome } from './copy/copying.ts';
import type { Copy, CopyQuestion } from '../../shared/replica/parts.ts';
import { MissingLogs } from './copy/missing.ts';
import { Floors } from './apply/floors.ts';
import { Defragmenter } from './trim/defragmenter.ts';
import { EndedLogs } from './trim/ended.ts';
import { HeldReports } from './trim/held.ts';
import { Retention } from './trim/retention.ts';
import { ReplicatedLogs } from './replicated-log.ts';
import type { Proposers } from './replicated-log.ts';
import { StoppedLogs } from './stopped.ts';
import { ReadIndex } from './read-index.ts';
import { Waiting } from './waiting.ts';

export interface LearnerNodeOptions {
  /** This learner's number, from 1. */
  readonly id: number;
  readonly quorum: QuorumSystem;
  /** The acceptors' ids, in the order of the configuration. */
  readonly acceptors: readonly number[];
  readonly store: Replica;
  readonly newHash: () => Hash;
  /** `apply.interval`: how often what is applied is brought to disk at least. Milliseconds. */
  readonly saveMs: number;
  /** `check.interval`: how often everything on disk is read to find damage. Milliseconds. */
  readonly checkMs: number;
  /** Memory for values that wait to be applied or saved. Paused commands may have as much again. */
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
  readonly scheduler: Scheduler;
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
  readonly copy: (learner: number, question: CopyQuestion) => Copy;
  /** Asks a proposer to complete the slots [from, to) of a log. */
  readonly fillGap: (log: string, from: number, to: number) => void;
  /** Why chosen slots are not applied yet, for people. */
  readonly lateBecause: () => string;
  readonly note: (note: Note) => void;
  readonly onTransaction: (slots: number, ms: number) => void;
  readonly onCopied: (outcome: Outcome | 'failed') => void;
  /** Default: no trace. */
  readonly trace?: LearnerTrace;
  /** See `ApplierOptions`. */
  readonly onPaused?: (() => void) | undefined;
  /** The process must end. */
  readonly onFatal: (error: unknown) => void;
}

/** Acceptors name all their logs when a stream begins. After so many ticks, they have done so. */
const WHOLE_TICKS = 60;

export class LearnerNode {
  readonly store: Replica;
  readonly machine: Learner;
  readonly acceptors: Acceptors;
  readonly agreement: Agreement;
  readonly applier: Applier;
  readonly backlog: Backlog;
  readonly barrier: Barrier;
  readonly comparison: Comparison;
  readonly copies: CopySource;
  readonly defragmenter: Defragmenter;
  readonly ended: EndedLogs;
  /** How stores and state machines reach consensus. */
  readonly logs: ReplicatedLogs;
  readonly missing: MissingLogs;
  readonly retention: Retention;
  readonly saving: Saving;
  readonly stopped: StoppedLogs;
  readonly waiting: Waiting;
  #options: LearnerNodeOptions;
  readonly #limits: CopyLimits;
  readonly #ports: LearnerNodePorts;
  readonly #awaited = new AwaitedVotes({ broadcast: (message) => this.acceptors.broadcast(message) });
  readonly #copying: Copying;
  /** Logs that were outvoted and copied since the start. One that differs again has a cause that no copy removes, and stays stopped. */
  readonly #settled = new Set<string>();
  readonly #floors: Floors;
  readonly #held: HeldReports;
  readonly #readIndex: ReadIndex;
  /** Runs fast while slots are missing, or wait to be applied. */
  readonly #fetching: Ticker;
  /** These run fast while something is applied and not on disk, or not reported. */
  readonly #storing: readonly Ticker[];
  #stops: (() => void)[] = [];
  /** Ticks in a row at which no log was known to lack anything. */
  #wholeTicks = 0;
  readonly #check: DiskCheck;

  constructor(options: LearnerNodeOptions, ports: LearnerNodePorts) {
    const { id, quorum, store, newHash } = options;
    const { clock, log, scheduler, timing } = ports;
    this.#limits = { ...COPY_LIMITS, ...options.copies };
    const source = (id - 1) % quorum.size;
    this.#options = options;
    this.#ports = ports;
    this.store = store;
    this.machine = new Learner(quorum, source, options.machine);
    for (const { log: name, next } of store.logs()) this.machine.restore(name, next);
    const ticker = (ms: number, tick: () => boolean): Ticker => new Ticker(clock, ms, timing.tickMs, tick);
    this.#fetching = ticker(timing.heartbeatMs / 5, () => this.#fetchMissing());
    this.#storing = [
      ticker(timing.heartbeatMs, () => this.backlog.look()),
      ticker(Math.min(options.saveMs, timing.heartbeatMs), () => this.saving.tick()),
      ticker(timing.roundMs / 2, () => this.#held.tick()),
    ];
    this.waiting = new Waiting(
      clock,
      (name) => this.#awaited.attend(name),
      () => this.#fetching.wake(),
    );
    this.stopped = new StoppedLogs(
      log,
      this.waiting,
      (name) => this.ended.has(name),
      () => this.#wakeStoring(),
    );
    this.agreement = new Agreement(1, store.checkpointSlots);
    this.acceptors = this.#makeAcceptors(source);
    this.ended = this.#makeEnded();
    this.#readIndex = new ReadIndex({
      quorum,
      clock,
      send: (acceptor, question) => this.acceptors.send(acceptor, question),
      connected: () => bitCount(this.acceptors.connected),
    });
    this.backlog = new Backlog(store, options.queueBytesMax, log, clock);
    this.saving = new Saving(store, clock, options.saveMs, ports.onTransaction);
    this.#check = new DiskCheck(store, ports);
    this.applier = this.#makeApplier();
    this.comparison = this.#makeComparison();
    this.#held = new HeldReports(store, this.agreement, this.acceptors, this.stopped);
    this.copies = new CopySource(store, this.stopped, newHash, this.#limits, {
      ...ports,
      onDamage: () => {
        this.#check.begin();
      },
      isLost: (name) => this.missing.isLost(name, ports.learners()),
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
      scheduler,
      halt: (stopped) => {
        this.halt(stopped);
      },
      floor: (name) => this.machine.floor(name),
      onSettled: (name) => {
        this.#settled.add(name);
        this.agreement.settle(name);
        this.stopped.differ(this.agreement.stopped());
      },
      onDone: ports.onCopied,
    });
    this.missing = new MissingLogs({
      id,
      hasDns: options.hasDns === true,
      store,
      machine: this.machine,
      stopped: this.stopped,
      agreement: this.agreement,
      copying: this.#copying,
      others: ports.others ?? ports.learners,
      recorded: () => this.acceptors.recordedLearners(this.quorum),
    });
    this.barrier = new Barrier({
      store,
      clock,
      readIndex: this.#readIndex,
      waiting: this.waiting,
      stopped: this.stopped,
      waitsFor: (name) => this.waitsFor(name) || ports.lateBecause(),
      isLost: (name) => this.missing.isLost(name),
    });
    this.logs = new ReplicatedLogs({
      ...ports,
      learner: {
        next: (name) => store.progress(name)?.next ?? 0,
        stopped: (name) => this.stopped.of(name),
        isInLongCommand: (name) => store.commandBytes(name) > 0 && store.shortageOf(name) !== 'space',
        proposesAs: (name, client) => this.#awaited.proposesAs(name, client),
        want: (name, slot) => {
          this.applier.post({ kind: 'wanted', log: name, slot });
        },
        waitsFor: (name) => this.waitsFor(name) || ports.lateBecause(),
        barrier: (name, timeoutMs) => this.barrier.linearizable(name, Infinity, timeoutMs),
      },
    });
    const { keptBytesMax } = options;
    this.retention = new Retention(this, {
      nearSlots: this.#limits.nearSlots,
      keptBytesMax,
      scheduler,
      onFatal: ports.onFatal,
    });
    this.defragmenter = new Defragmenter(this, ports);
    this.#floors = new Floors(this);
    store.listen((event) => {
      this.#onReplica(event);
    });
    for (const stopped of store.stopped()) this.halt(stopped);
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
    for (const part of [this.#readIndex, this.ended, this.barrier]) part.reconfigure(quorum);
  }

  /** A stream to another learner is open. */
  onLearnerUp(learner: number): void {
    this.comparison.up(learner);
    this.#copying.askAgain(learner, this.missing.all());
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

  start(): void {
    const { clock, timing } = this.#ports;
    const { compareMs, checkMs } = this.#options;
    for (const ticker of [this.#fetching, ...this.#storing]) {
      ticker.start();
      this.#stops.push(() => ticker.stop());
    }
    this.#stops.push(
      everyBeat(clock, timing.tickMs, () => this.#keepHouse()),
      everyBeat(clock, compareMs, () => this.comparison.tick()),
      everyMs(clock, checkMs, () => {
        if (!this.#check.isRunning) this.#check.begin();
      }),
    );
    // The process may have ended before a copied command took effect.
    this.ended.dropAll();
    // What ended it before may have been damage.
    this.#check.begin();
  }

  #fetchMissing(): boolean {
    for (const [log, slot] of this.waiting.impatient((name) => this.machine.seen(name)))
      this.applier.post({ kind: 'wanted', log, slot });
    this.applier.tick();
    // What is applied and not on disk fills the backlog as well, and until there is room the values of new votes are dropped.
    if (this.applier.needsSave) this.saving.save();
    return this.waiting.length > 0 || this.applier.needsTick;
  }

  #wakeStoring(): void {
    for (const ticker of this.#storing) ticker.wake();
  }

  #keepHouse(): void {
    this.acceptors.tick(this.machine.behind > 0);
    this.#awaited.tick();
    this.ended.tick();
    this.logs.closeIdle();
    this.retention.dropEntries();
    this.defragmenter.tick();
    this.#discardUnnamed();
    this.#floors.askForFloors();
    for (const log of this.stopped.diverged()) this.#yieldToMajority(log);
    for (const log of this.stopped.damaged()) this.#copying.ask(log);
    // The replica may not have such a log, so it is not among the idle ones that are compared.
    for (const log of this.missing.stoppedWithoutModule()) this.comparison.changed(log);
  }

  /**
   * Nobody knows which log lost its name. So its rows stay until no log lacks anything that acceptors have dropped: a person may need
   * them, and a restore warns of them.
   */
  #discardUnnamed(): void {
    if (this.#wholeTicks === WHOLE_TICKS) return;
    const isHeard = this.quorum.isPhase1(this.acceptors.connected) && this.acceptors.knowsAllLogs(this.quorum);
    const isWhole = isHeard && this.stopped.length === 0 && this.missing.all().length === 0;
    this.#wholeTicks = isWhole ? this.#wholeTicks + 1 : 0;
    if (this.#wholeTicks === WHOLE_TICKS) this.store.discardUnnamed();
  }

  /** Stops all requests and reports. Values that were learned before can still be applied. */
  silence(): void {
    for (const stop of this.#stops) stop();
    this.#stops = [];
    this.#check.stop();
    this.logs.stop();
    this.retention.stop();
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
  halt(stopped: Stopped): void {
    this.agreement.doubt(stopped.log);
    if (!this.stopped.halt(stopped)) return;
    this.applier.post({ kind: 'stopped', log: stopped.log });
    // This learner may hold less of the log than it reported.
    this.#held.changed(stopped.log);
    this.#wakeStoring();
    this.comparison.changed(stopped.log);
    // A damaged key can make a correct command throw.
    if (this.#stops.length > 0 && stopped.isDamaged !== true && this.store.hasMachine(stopped.log)) this.#check.begin();
  }

  #onReplica(event: ReplicaEvent): void {
    switch (event.kind) {
      case 'result':
        this.logs.applied(event.log, event.slot, event.command, event.result);
        if (event.log === RETENTION_LOG) this.retention.onRetention(event.command.payload, event.result);
        return;
      case 'held':
        this.#wakeStoring();
        return this.#held.changed(event.log);
      case 'adopted':
        this.agreement.doubt(event.log);
        // At once: from now on the barrier lets entries be dropped, and the copy may have lifted a limit.
        if (event.log === RETENTION_LOG) this.retention.readAgain();
        return;
      case 'dropped':
        return this.#ports.log.error(
          { log: event.log, below: event.below },
          'old entries of a log were damaged on disk and are dropped; the log goes on',
        );
      case 'stopped':
        return this.halt(event.stopped);
      case 'failed':
        return this.#ports.onFatal(event.error);
    }
  }

  #makeAcceptors(preferred: number): Acceptors {
    const { clock, log, soon, toAcceptor, onFatal } = this.#ports;
    return new Acceptors({
      ids: this.#options.acceptors,
      preferred,
      store: this.store,
      clock,
      log,
      soon,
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
        this.#readIndex.onTip(acceptor, tip);
      },
      onUp: (acceptor) => {
        for (const message of this.#awaited.all()) this.acceptors.send(acceptor, message);
        this.#held.tellAll(acceptor);
        this.#readIndex.onUp(acceptor);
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
        this.missing.forget(log);
        this.#settled.delete(log);
      },
    });
  }

  #makeApplier(): Applier {
    const { clock, random, soon, scheduler, fillGap, note, trace, onFatal } = this.#ports;
    return new Applier(this.machine, this.store, {
      clock,
      random,
      soon,
      fillGap,
      note,
      onFatal,
      ...(trace === undefined ? {} : { trace }),
      scheduler,
      backlog: this.backlog,
      fetch: (acceptor, message) => this.acceptors.send(acceptor, message),
      catchUp: (log, floor) => {
        const missing = this.store.missingMachine(log);
        if (missing === undefined) this.missing.copy(log, floor);
        else this.halt({ log, slot: this.store.progress(log)?.next ?? 0, reason: missing });
      },
      onBroken: (log, slot, why) => {
        this.stopped.breaks(log, slot, why);
      },
      onApplied: (log, next) => {
        this.waiting.applied(log, next);
        this.#wakeStoring();
        this.comparison.changed(log);
      },
      onNeedsTick: () => this.#fetching.wake(),
      onPaused: this.#ports.onPaused,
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
      scheduler: this.#ports.scheduler,
      onKnown: (log, next) => {
        this.applier.post({ kind: 'known', log, next });
      },
      onAgreed: (log) => {
        this.#wakeStoring();
        this.#held.changed(log);
      },
      onDivergence: () => {
        // A learner that finds damage in its own state need not ask who is right.
        if (this.stopped.differ(this.agreement.stopped())) this.#check.begin();
      },
    });
  }
}
