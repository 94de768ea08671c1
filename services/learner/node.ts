/**
 * The core of a learner, without sockets. It counts votes, applies chosen values in slot order, compares its state with
 * other learners, and copies from them what the acceptors have trimmed. `grpc/start.ts` connects it to gRPC, and the
 * simulator to its own network.
 *
 * Each part receives the node itself, and declares in an interface which other parts it uses. The callbacks that parts
 * invoke on the node are in the section "reactions".
 */
import { RETENTION_LOG } from '#shared/machine/machines.ts';
import { Learner } from '#shared/paxos/learner.ts';
import type { LearnerEffect } from '#shared/paxos/learner-events.ts';
import type { LearnerOptions } from '#shared/paxos/learner-options.ts';
import { idsOf, quorumOf } from '#shared/membership/configuration.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import { DEFAULT_GROUP } from '#shared/membership/groups.ts';
import type { ClusterMembers } from '#shared/membership/member-list.ts';
import type { Note } from '#shared/paxos/notes.ts';
import { bitCount } from '#shared/paxos/quorum/quorum.ts';
import type { QuorumSystem } from '#shared/paxos/quorum/quorum.ts';
import type { Clock, Random } from '#shared/base/clock.ts';
import type { Scheduler } from '#shared/base/scheduler.ts';
import type { Timing } from '#shared/base/timing.ts';
import type { Hash } from '#shared/replica/digest.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { ReplicaEvent } from '#shared/replica/types.ts';
import type { FromLearner } from '#shared/wire/codec/learner.ts';
import { everyMs } from '#shared/base/every.ts';
import { everyBeat, Ticker } from '#shared/base/ticker.ts';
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
import { Copier } from './copy/copier.ts';
import type { CopierPorts } from './copy/copier.ts';
import { COPY_LIMITS } from './copy/receive.ts';
import type { CopyLimits } from './copy/receive.ts';
import type { CopyIn } from '#shared/replica/copies.ts';
import { MissingLogs } from './copy/missing.ts';
import { Defragmenter } from './trim/defragmenter.ts';
import { EndedLogs } from './trim/ended.ts';
import { HeldReports } from './trim/held.ts';
import { KEPT_BYTES_MAX, Retention } from './trim/retention.ts';
import { ReplicatedLogs } from './replicated-log.ts';
import type { Proposers } from './replicated-log.ts';
import type { FollowedLog } from './followed-log.ts';
import { FollowedLogs } from './followed-logs.ts';
import { Placement } from './placement.ts';
import { ReadIndex } from './read-index.ts';
import { Waiting } from './waiting.ts';

export interface LearnerNodeOptions {
  /** This learner's id, from 1. */
  readonly id: number;
  /** The group that decides which stores this learner holds. Defaults to `DEFAULT_GROUP`. */
  readonly group?: string | undefined;
  readonly quorum: QuorumSystem;
  /** The acceptors' ids, in the order of the configuration. */
  readonly acceptors: readonly number[];
  readonly replica: Replica;
  readonly newHash: () => Hash;
  /** The setting `apply.interval`: the maximum milliseconds between two saves. */
  readonly saveMs: number;
  /** `check.interval`: the milliseconds between two scans of the disk for damage. */
  readonly checkMs: number;
  /** `compare.interval`, in milliseconds. */
  readonly compareMs: number;
  /** Maximum bytes of values that wait to be applied or saved. */
  readonly queueBytesMax: number;
  /** Maximum bytes of old entries retained for all state machine logs together. Default: `KEPT_BYTES_MAX`. */
  readonly keptBytesMax?: number;
  readonly machine?: Partial<LearnerOptions>;
  readonly copies?: Partial<CopyLimits>;
}

/** What the node needs from its process: the clock, the network, and callbacks for metrics and tracing. */
export interface LearnerNodePorts extends CopierPorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly timing: Timing;
  readonly scheduler: Scheduler;
  readonly proposers: Proposers;
  /** Generates the random secret key of a new session. */
  readonly newKey: () => Uint8Array;
  /** Runs the callback once, after the current event has been handled. */
  readonly soon: (callback: () => void) => void;
  /** Sends on the stream to the acceptor at this position. Returns false if there is no room. */
  readonly toAcceptor: (acceptor: number, message: FromLearner) => boolean;
  readonly toLearner: (learner: number, comparisons: Comparisons) => void;
  /** All other learners, also those that are not connected. Default: `learners`. */
  readonly others?: () => readonly number[];
  /** Called when this learner receives a newer list of members (R18). */
  readonly onMembers?: (members: ClusterMembers) => void;
  /** Asks a proposer to complete the slots [from, to) of a log. */
  readonly fillGap: (log: string, from: number, to: number) => void;
  /** Returns the explanation for a client whose chosen slots were not applied in time. */
  readonly lateBecause: () => string;
  readonly note: (note: Note) => void;
  readonly onTransaction: (slots: number, ms: number) => void;
  readonly trace?: LearnerTrace;
  /** Called on an error after which the process must end. */
  readonly onFatal: (error: unknown) => void;
}

/**
 * Ticks without any missing log before the rows of unnamed logs are discarded. Acceptors list all their logs when a
 * stream opens, and have finished by then.
 */
const WHOLE_TICKS = 60;
/**
 * Maximum number of logs whose floor is requested per tick. An acceptor serves only a few dozen fetches of one learner
 * at a time.
 */
const FLOORS_AT_ONCE = 16;

export class LearnerNode {
  readonly id: number;
  readonly scheduler: Scheduler;
  readonly newHash: () => Hash;
  readonly copyLimits: CopyLimits;
  quorum: QuorumSystem;
  isStopping = false;

  // The path from a vote to the disk.
  readonly placement: Placement;
  readonly acceptors: Acceptors;
  readonly machine: Learner;
  readonly followed: FollowedLogs;
  readonly backlog: Backlog;
  readonly applier: Applier;
  readonly replica: Replica;
  readonly saving: Saving;
  // The parts that serve writes and reads.
  readonly logs: ReplicatedLogs;
  readonly barrier: Barrier;
  readonly waiting: Waiting;
  readonly #readIndex: ReadIndex;
  readonly #awaited = new AwaitedVotes({ broadcast: (message) => this.acceptors.broadcast(message) });
  // The parts that compare and copy logs between learners.
  readonly agreement: Agreement;
  readonly comparison: Comparison;
  readonly copier: Copier;
  readonly copies: CopySource;
  readonly missing: MissingLogs;
  // The parts that free disk space, here and at the acceptors.
  readonly retention: Retention;
  readonly ended: EndedLogs;
  readonly defragmenter: Defragmenter;
  readonly #held = new HeldReports(this);

  readonly #options: LearnerNodeOptions;
  readonly #ports: LearnerNodePorts;
  readonly #check: DiskCheck;
  /** The ticker that fetches missing slots. It runs fast only while slots are missing or wait to be applied. */
  readonly #fetching: Ticker;
  /**
   * The tickers that check space, save, and report to acceptors. They run fast only while applied slots are unsaved or
   * unreported.
   */
  readonly #storing: readonly Ticker[];
  #stops: (() => void)[] = [];
  /** The number of consecutive ticks in which no log was stopped or missing. */
  #wholeTicks = 0;
  /** The round robin position of `#askForFloors` in the list of blocked logs. */
  #floorsAsked = 0;

  constructor(options: LearnerNodeOptions, ports: LearnerNodePorts) {
    const { id, quorum, replica, keptBytesMax = KEPT_BYTES_MAX } = options;
    const { clock, log, timing } = ports;
    [this.#options, this.#ports] = [options, ports];
    [this.id, this.quorum, this.replica] = [id, quorum, replica];
    [this.scheduler, this.newHash] = [ports.scheduler, options.newHash];
    this.copyLimits = { ...COPY_LIMITS, ...options.copies };
    const ticker = (ms: number, tick: () => boolean): Ticker => new Ticker(clock, ms, timing.tickMs, tick);
    this.#fetching = ticker(timing.heartbeatMs / 5, () => this.#fetchMissing());
    this.#storing = [
      ticker(timing.heartbeatMs, () => this.backlog.checkSpace()),
      ticker(Math.min(options.saveMs, timing.heartbeatMs), () => this.saving.tick()),
      ticker(timing.roundMs / 2, () => this.#held.tick()),
    ];

    this.placement = new Placement(this, options.group ?? DEFAULT_GROUP, log);
    this.acceptors = this.#makeAcceptors();
    this.machine = new Learner(quorum, this.#preferredAcceptor, options.machine);
    this.followed = new FollowedLogs(replica, this.machine, log, (changed, hasNewFault) =>
      this.#onStopChanged(changed, hasNewFault),
    );
    this.backlog = new Backlog(replica, this.followed, options.queueBytesMax, log, clock);
    this.applier = new Applier(this, ports);
    this.saving = new Saving(this, clock, options.saveMs, ports.onTransaction);
    this.#check = new DiskCheck(this, ports);

    this.waiting = new Waiting(
      clock,
      (name) => this.#awaited.attend(name),
      () => this.#fetching.wake(),
    );
    this.#readIndex = new ReadIndex({
      quorum,
      clock,
      send: (acceptor, question) => this.acceptors.send(acceptor, question),
      connected: () => bitCount(this.acceptors.connected),
    });
    this.barrier = new Barrier(this, this.#readIndex, clock);
    this.logs = new ReplicatedLogs({ ...ports, learner: this });

    this.agreement = new Agreement(1, replica.checkpointSlots, id);
    this.comparison = new Comparison(this, ports.toLearner);
    this.copier = new Copier(this, ports);
    this.copies = new CopySource(this, clock);
    this.missing = new MissingLogs(this, ports.others ?? ports.learners);

    this.retention = new Retention(this, keptBytesMax, ports.onFatal);
    this.ended = new EndedLogs(this, clock);
    this.defragmenter = new Defragmenter(this, ports);

    for (const { log: name, next, source } of replica.logs()) {
      this.machine.restore(name, next);
      this.agreement.copied(id, name, source, next);
    }
    this.placement.onMembers();
    replica.listen((event) => this.#onReplica(event));
    for (const stopped of [...replica.stopped()]) this.followed.transition(stopped.log, { kind: 'fault', stopped });
  }

  start(): void {
    const { clock, timing } = this.#ports;
    const { compareMs, checkMs } = this.#options;
    for (const ticker of [this.#fetching, ...this.#storing]) {
      ticker.start();
      this.#stops.push(() => ticker.stop());
    }
    this.#stops.push(
      everyBeat(clock, timing.tickMs, () => this.#tick()),
      everyBeat(clock, compareMs, () => this.comparison.tick()),
      everyMs(clock, checkMs, () => {
        if (!this.#check.isRunning) this.#check.begin();
      }),
    );
    // The previous process may have crashed after copying the retention log, but before dropping the logs that it ends.
    this.ended.dropAll();
    for (const { log } of this.replica.logsWithRows()) this.applier.loadStore(log);
    // Scan for damage at once, because damage may be what ended the previous process.
    this.#check.begin();
  }

  /** Stops all timers, requests and reports. Values that are already learned can still be applied. */
  silence(): void {
    this.isStopping = true;
    for (const stop of this.#stops.splice(0)) stop();
    this.#check.stop();
    this.logs.stop();
    this.copier.stop();
  }

  /**
   * Stops learning. Resolves when all learned values are applied or waiting for memory, or after `msMax`. They are
   * saved when the caller closes the replica.
   */
  async stop(msMax = Infinity): Promise<void> {
    this.silence();
    await this.applier.stop(msMax);
  }

  /**
   * R17: switches to a newer configuration. After this call, the caller must deliver no more messages from the previous
   * configuration's acceptors.
   */
  reconfigure(configuration: Configuration): void {
    this.quorum = quorumOf(configuration);
    this.replica.known.setConfiguration(configuration);
    this.replica.save().catch(this.#ports.onFatal);
    this.acceptors.begin(idsOf(configuration), this.#preferredAcceptor);
    this.applier.post({ kind: 'configured', quorum: this.quorum, source: this.#preferredAcceptor });
    for (const part of [this.#readIndex, this.ended, this.barrier]) part.reconfigure(this.quorum);
  }

  /** The position of the acceptor that sends values to this learner. */
  get #preferredAcceptor(): number {
    return (this.id - 1) % this.quorum.size;
  }

  // ── queries ────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Describes what a log is waiting for, for status output and errors. Empty if it is not waiting. */
  waitsFor(log: string): string {
    return this.applier.waitsFor(log);
  }

  /** Explains to a client why a log's slots were not applied in time. Unlike `waitsFor`, the result is never empty. */
  whyLate(log: string): string {
    return this.waitsFor(log) || this.#ports.lateBecause();
  }

  /**
   * Returns the logs that are blocked here and in which none of the `others` is further ahead, so that clients would
   * gain nothing by moving.
   */
  blockedEverywhere(others: readonly number[]): string[] {
    const isNoFurther = (log: string, id: number): boolean =>
      (this.agreement.heldBy(id, log) ?? 0) <= (this.replica.progress(log)?.next ?? 0);
    return this.applier.blockedLogs().filter((log) => others.every((id) => isNoFurther(log, id)));
  }

  /**
   * Returns a message if the acceptors have trimmed values that this learner has queued but not applied, and otherwise
   * undefined.
   */
  overtaken(): string | undefined {
    for (const { log, floor, next } of this.machine.belowFloor())
      if (floor <= next && this.placement.owns(log))
        return `acceptors have dropped values of log "${log}" that are not applied here: ${this.waitsFor(log) || 'they wait for their turn'}`;
    return undefined;
  }

  /**
   * Returns the total number of slots that are known to have votes but are not applied here, ignoring the logs in
   * `without`.
   */
  lag(without: readonly string[] = []): number {
    const excused = new Set(without);
    let lag = 0;
    for (const { log, head, applied } of this.machine.unsettled())
      if (!excused.has(log) && this.placement.owns(log)) lag += Math.max(0, head + 1 - applied);
    return lag;
  }

  // ── reactions ──────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Carries out an effect of the Paxos learner. */
  perform(effect: Exclude<LearnerEffect, { readonly kind: 'chosen' }>): void {
    switch (effect.kind) {
      case 'fetch':
        return void this.acceptors.send(effect.to, effect.message);
      case 'catch-up':
        return this.#catchUp(effect.log, effect.floor);
      case 'finish':
        return this.#ports.fillGap(effect.log, effect.from, effect.to);
      case 'stopped':
        return this.followed.transition(effect.log, { kind: 'two values', slot: effect.slot, why: effect.why });
      case 'note':
        return this.#ports.note(effect.note);
    }
  }

  onApplied(log: string, next: number): void {
    this.waiting.applied(log, next);
    this.#wakeStoring();
    this.comparison.changed(log);
  }

  onNeedsTick(): void {
    this.#fetching.wake();
  }

  /** Called when a stream to another learner has opened. */
  onLearnerUp(learner: number): void {
    this.comparison.up(learner);
    this.copier.askAgain(
      learner,
      this.missing.all().map((log) => this.followed.of(log)),
    );
  }

  onKnown(log: string, next: number): void {
    this.applier.post({ kind: 'known', log, next });
  }

  onAgreed(log: string): void {
    this.#held.changed(log);
    this.#wakeStoring();
  }

  onDivergence(): void {
    const now = new Map(this.agreement.stopped().map((stopped) => [stopped.log, stopped]));
    const before = new Set(Array.from(this.followed.differing, ({ name }) => name));
    for (const log of before.union(now)) this.followed.transition(log, { kind: 'compared', stopped: now.get(log) });
    // On a new mismatch, scan the disk: if the local state is damaged, it can be replaced without waiting for a
    // majority.
    if (!before.isSupersetOf(now)) this.#check.begin();
  }

  /** Cleans up after a log has been removed from the replica. */
  onEnded(name: string): void {
    this.applier.drop(this.followed.of(name));
    this.applier.post({ kind: 'ended', log: name });
    this.agreement.drop(name);
    this.followed.transition(name, { kind: 'ended' });
    // There is room for another log now, so retry those that were stopped by the limit on logs, from their first slot.
    for (const other of this.followed.inState('stopped').filter(({ fault }) => fault?.isFull === true)) {
      this.followed.transition(other.name, { kind: 'has a place' });
      this.applier.post({ kind: 'replaced', log: other.name, next: 0 });
    }
  }

  dropStore(name: string): void {
    this.replica.end(name);
    this.onEnded(name);
    this.replica.save().catch(this.#ports.onFatal);
    // Report the store's position as 0. If it moves back to this group, acceptors must not rely on this learner's last
    // report.
    this.onAgreed(name);
  }

  async adopt(log: FollowedLog, copy: CopyIn, learner: number): Promise<void> {
    const { name, majority } = log;
    this.replica.adopt(copy, learner);
    this.agreement.forgetMatches(name);
    this.agreement.copied(this.id, name, this.replica.progress(name)?.source ?? 0, copy.header.next);
    if (name === RETENTION_LOG) this.retention.readAgain();
    this.followed.transition(name, { kind: 'copied' });
    this.applier.replaced(log);
    if (name === RETENTION_LOG) this.ended.dropAll();
    await this.replica.save();
    if (log.state !== 'ended') this.followed.transition(name, { kind: 'saved', isCopy: true });
    if (majority === undefined) return;
    this.agreement.settle(name);
    this.onDivergence();
  }

  #catchUp(log: string, floor: number): void {
    const reason = this.replica.missingMachine(log);
    const slot = this.replica.progress(log)?.next ?? 0;
    this.followed.transition(
      log,
      reason === undefined ? { kind: 'behind', floor } : { kind: 'fault', stopped: { log, slot, reason } },
    );
    if (reason === undefined) this.copier.ask(this.followed.of(log));
  }

  #onStopChanged({ name, state, stop, isDamaged }: FollowedLog, hasNewFault: boolean): void {
    if (stop !== undefined || state === 'ended') this.waiting.stopped(name);
    if (state === 'ended') return;
    // Report the log to the acceptors again, because a stop can lower its durable position.
    this.#held.changed(name);
    this.#wakeStoring();
    if (!hasNewFault) return;
    this.agreement.forgetMatches(name);
    this.applier.post({ kind: 'stopped', log: name });
    this.comparison.changed(name);
    // Scan the disk when a state machine fails, because a corrupt key can make a correct command throw.
    if (this.#stops.length > 0 && !isDamaged && this.replica.hasMachine(name)) this.#check.begin();
  }

  #onReplica(event: ReplicaEvent): void {
    switch (event.kind) {
      case 'result':
        this.logs.applied(event.log, event.slot, event.command, event.result);
        if (event.log === RETENTION_LOG) this.retention.onCommand(event.command.payload, event.result as Uint8Array);
        return;
      case 'held':
        if (this.followed.find(event.log)?.state === 'copying') this.followed.transition(event.log, { kind: 'saved' });
        this.#held.changed(event.log);
        return this.#wakeStoring();
      case 'dropped':
        return this.#ports.log.error(
          { log: event.log, below: event.below },
          'old entries of a log were damaged on disk and are dropped; the log goes on',
        );
      case 'stopped':
        return this.followed.transition(event.stopped.log, { kind: 'fault', stopped: event.stopped });
      case 'failed':
        return this.#ports.onFatal(event.error);
    }
  }

  #makeAcceptors(): Acceptors {
    const { clock, log, soon, toAcceptor: send, onFatal } = this.#ports;
    return new Acceptors({
      ...{
        id: this.id,
        ids: this.#options.acceptors,
        preferred: this.#preferredAcceptor,
        replica: this.replica,
        clock,
        log,
        soon,
        send,
        onFatal,
      },
      onMessage: (acceptor, message) => {
        if (this.ended.has(message.log)) this.ended.remind(acceptor, message.log);
        else if (this.placement.follows(message.log)) this.applier.onMessage(acceptor, message);
      },
      onEnded: (acceptor, name) => this.ended.dropped(acceptor, name),
      onTip: (acceptor, tip) => this.#readIndex.onTip(acceptor, tip),
      onUp: (acceptor) => {
        for (const message of this.#awaited.all()) this.acceptors.send(acceptor, message);
        this.#readIndex.onUp(acceptor);
      },
      onMembers: (members) => {
        this.placement.onMembers();
        this.#ports.onMembers?.(members);
      },
      onUnreported: (acceptor) => this.#held.reportAll(acceptor),
      onDown: (acceptor) => this.applier.post({ kind: 'acceptor-down', acceptor }),
    });
  }

  // ── timers ─────────────────────────────────────────────────────────────────────────────────────────────────────────

  #wakeStoring(): void {
    for (const ticker of this.#storing) ticker.wake();
  }

  #fetchMissing(): boolean {
    for (const [log, slot] of this.waiting.overdue((name) => this.machine.seen(name)))
      this.applier.post({ kind: 'wanted', log, slot });
    this.applier.tick();
    // Save early if the backlog is full. Applied but unsaved changes count towards it, and new votes are dropped until
    // there is room.
    if (this.backlog.isFull) this.saving.save();
    return this.waiting.length > 0 || this.applier.needsTick;
  }

  #tick(): void {
    this.acceptors.tick(this.machine.behind > 0);
    this.#awaited.tick();
    this.ended.tick();
    this.placement.tick();
    this.logs.closeIdle();
    this.retention.tick();
    this.defragmenter.tick();
    this.#discardUnnamed();
    this.#askForFloors();
    for (const log of this.followed.differing) this.#yieldToMajority(log);
    for (const log of this.followed.inState('copying'))
      if (log.isDamaged) this.copier.ask(log);
      // Recompute the state, because a reconfiguration may have lowered the acceptors' floor so that no copy is needed.
      else this.followed.transition(log.name, { kind: 'saved' });
    // Report these logs explicitly. The replica may not contain them, and then the round robin over idle logs would
    // miss them.
    for (const log of this.missing.stoppedWithoutModule()) this.comparison.changed(log);
  }

  /**
   * R11: if a majority of learners has a different state of the log, marks it as damaged, so that it is copied from one
   * of them.
   */
  #yieldToMajority(log: FollowedLog): void {
    const majority = this.agreement.majorityAgainst(log.name);
    if (majority.length === 0 || log.wasOutvoted || !log.isReplaceable) return;
    log.majority = majority;
    if (!log.isDamaged) this.replica.distrust(log.name, log.stop?.reason ?? '');
  }

  /**
   * Sends empty fetches for blocked logs, whose responses carry the acceptors' floors. A blocked log fetches nothing
   * otherwise, and would not notice that its values were trimmed.
   */
  #askForFloors(): void {
    const logs = [...this.machine.status(this.applier.withoutFetches())].filter(({ applied, head }) => applied <= head);
    const from = this.#floorsAsked < logs.length ? this.#floorsAsked : 0;
    this.#floorsAsked = from + FLOORS_AT_ONCE;
    for (const { log, next } of logs.slice(from, this.#floorsAsked))
      for (const { position } of this.acceptors.all)
        this.acceptors.send(position, { kind: 'fetch', log, from: next, to: next, values: false });
  }

  /**
   * Discards the rows of logs whose names are corrupt, once no log has been missing for a while. Until then they may be
   * the only copy of some log, and an operator may need them.
   */
  #discardUnnamed(): void {
    if (this.#wholeTicks === WHOLE_TICKS) return;
    const hasQuorum = this.quorum.isPhase1(this.acceptors.connected) && this.acceptors.knowsAllLogs(this.quorum);
    const isWhole = hasQuorum && this.followed.stoppedCount === 0 && this.missing.all().length === 0;
    this.#wholeTicks = isWhole ? this.#wholeTicks + 1 : 0;
    if (this.#wholeTicks === WHOLE_TICKS) this.replica.discardUnnamed();
  }
}
