/**
 * An acceptor within one configuration. `Core` is the entry point for all events, and owns the disk's membership check,
 * the pending unary calls and the periodic maintenance.
 *
 *   sessions, followers, calls ─▶ post ─▶ gate (R17) ─▶ node ─▶ acceptor ─▶ journal ─▶ send
 */
import { assertNever } from '#shared/base/assert.ts';
import type { Acceptor, AcceptorEvent } from '#shared/paxos/acceptor/acceptor.ts';
import { BALLOT_ZERO, formatBallot, isFast } from '#shared/paxos/ballot.ts';
import type { Introduction, IntroductionAnswer, RosterState } from '#shared/membership/introduction.ts';
import type { Accept, Ended, FromAcceptor, RejectReason, Tip, ToLearner, Votes } from '#shared/paxos/messages.ts';
import type { Note } from '#shared/paxos/notes.ts';
import { groupOfLearner } from '#shared/membership/member-list.ts';
import type { Refusal } from '#shared/membership/refusals.ts';
import type { Finding } from '#shared/membership/roster.ts';
import type { Voters } from '#shared/membership/zones.ts';
import type { Clock, Random } from '#shared/base/clock.ts';
import type { Journal } from '#shared/journal/port.ts';
import type { Log } from '#shared/base/log.ts';
import { disksOf } from '#shared/membership/introduction.ts';
import type { Welcome } from '#shared/wire/codec/introduction.ts';
import type { Scheduler } from '#shared/base/scheduler.ts';
import { Shortage } from '#shared/base/shortage.ts';
import { beatOf, Ticker } from '#shared/base/ticker.ts';
import { PROBE } from '#shared/paxos/messages.ts';
import type { AcceptorTrace } from './trace.ts';
import { CALL, Calls } from './calls.ts';
import { rewritesFor } from './compaction.ts';
import type { Limits } from './limits.ts';
import { SpaceWarnings, type JournalSpace } from './space.ts';
import type { ListedMembers } from './members/listed.ts';
import { Membership } from './membership.ts';
import { AcceptorNode } from './node.ts';
import type { Outgoing } from './node.ts';

/** Interval of the periodic maintenance, in milliseconds. */
export const TICK_MS = 1_000;
/**
 * Shorter tick interval, in milliseconds, while the acceptor waits for permission to vote or the journal still needs a
 * sync mark.
 */
const BUSY_TICK_MS = 50;

export interface CoreOptions {
  /** This acceptor's id. */
  readonly id: number;
  /** The ids of all acceptors in the configuration. */
  readonly acceptors: readonly number[];
  /** The id of this acceptor's disk. */
  readonly disk: string;
  /** The acceptors and their quorum system; undefined if there are too few acceptors to form one. */
  readonly voters: Voters | undefined;
  readonly members: Pick<ListedMembers, 'isAwaited' | 'holderRule' | 'list'>;
  readonly limits: Limits;
  readonly journal: Journal;
  /** The Paxos state machine, with its state already replayed from the journal. */
  readonly machine: Acceptor;
  readonly space: JournalSpace;
  readonly roster: RosterState;
}

/** Sends replies to the connected proposers. */
export interface ProposerStreams {
  reply(token: string, message: FromAcceptor): void;
}

/**
 * Sends messages to the connected learners. `position` is the journal position that a message depends on, and is
 * already durable.
 */
export interface LearnerStreams {
  reply(token: string, message: ToLearner | Tip | Ended, position: number): void;
  /** Sends votes to all learners. `awaitedBy` is the Accept's bit mask of the learners that need them without delay. */
  publish(votes: Votes, position: number, awaitedBy?: number): void;
}

/** Holds back events for logs that have not been copied from the previous configuration yet (R17). */
export interface Gate {
  /**
   * Returns false if the event must not reach the state machine yet. The gate then posts it again later, or drops it.
   */
  passes(event: AcceptorEvent): boolean;
}

export interface CorePorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly scheduler: Scheduler;
  readonly log: Log;
  readonly proposers: ProposerStreams;
  readonly learners: LearnerStreams;
  readonly trace?: AcceptorTrace;
  /** Runs the callback once, after the data that is waiting on the sockets has been read. */
  readonly soon: (callback: () => void) => void;
  readonly ask: (to: number, introduction: Introduction) => Promise<IntroductionAnswer>;
  /** Durably stores the roster, which records the disk id of each acceptor. */
  readonly saveRoster: (state: RosterState) => Promise<void>;
  readonly note: (note: Note) => void;
  /** Called after each sync with the number of journal entries that it made durable. */
  readonly recorded: (count: number) => void;
  /** An Accept was refused because too many bytes wait for the journal. */
  readonly busy: () => void;
  /** While this returns true, messages from proposers and read-index requests from learners are dropped. */
  readonly isPaused?: () => boolean;
  /** Called once the acceptor has been confirmed as a member and begins to promise and vote. */
  readonly onVoting: () => void;
  readonly onRefused: (refusal: Refusal, finding?: Finding) => void;
  /** The process must end at once; nothing more is sent (R4). */
  readonly onFatal: (reason: string, error: unknown) => void;
}

export class Core {
  readonly id: number;
  readonly voters: Voters | undefined;
  readonly journal: Journal;
  readonly machine: Acceptor;
  readonly space: JournalSpace;
  readonly node: AcceptorNode;
  readonly membership: Membership;
  readonly calls: Calls;
  /** Set while logs are being copied from the previous configuration; undefined once the acceptor has them all. */
  gate: Gate | undefined;
  /** Number of Accepts that were refused as busy. */
  busy = 0;
  readonly #options: CoreOptions;
  readonly #ports: CorePorts;
  readonly #warnings: SpaceWarnings;
  readonly #slowDisk: Shortage;
  readonly #ticker: Ticker;
  #life: 'open' | 'closing' | 'dead' = 'open';
  #beat = -1;
  #newest: number;

  constructor(options: CoreOptions, ports: CorePorts) {
    const { journal, machine } = options;
    this.#options = options;
    this.#ports = ports;
    this.journal = journal;
    this.id = options.id;
    this.machine = machine;
    this.voters = options.voters;
    machine.state.holderRule = () => options.members.holderRule(options.voters);
    this.space = options.space;
    this.#warnings = new SpaceWarnings(options.space, machine.state, ports.log, ports.clock);
    this.#slowDisk = new Shortage('memory for the journal queue', ports.log, ports.clock);
    this.#newest = journal.newest;
    this.#ticker = new Ticker(ports.clock, BUSY_TICK_MS, TICK_MS, () => this.#tick());
    this.node = this.#makeNode();
    this.membership = this.#makeMembership();
    this.calls = new Calls(ports.clock, this.post.bind(this));
  }

  /**
   * Starts the timers and introduces this acceptor to the others. Call it once the server can answer their
   * introductions.
   */
  start(): void {
    const { roster, members } = this.#options;
    // R5: before it votes, a starting acceptor waits for the learners recorded in its journal, because they can detect
    // a rolled-back disk. Skip learners that an operator has removed from the list of members.
    const learners = [...this.machine.state.learnerDisks.keys()].filter((learner) => members.isAwaited(learner));
    learners.sort((a, b) => a - b);
    const { list } = members;
    const groups = Map.groupBy(learners, (learner) => groupOfLearner(list, learner));
    this.membership.start(roster, this.journal.newest, [...groups.values()]);
    this.#ticker.start();
  }

  #tick(): boolean {
    const isQuiet = this.#markWhenQuiet();
    const isWaiting = this.membership.refusal !== undefined;
    const beat = beatOf(this.#ports.clock.now(), TICK_MS);
    if (isWaiting || beat !== this.#beat) this.membership.tick();
    if (beat !== this.#beat) this.#maintain();
    this.#beat = beat;
    this.node.post({ kind: 'tick' });
    return isWaiting || !isQuiet;
  }

  #maintain(): void {
    this.calls.sweep();
    this.#warnings.check();
    if (this.node.queuedBytes <= this.#options.limits.queueBytes) this.#slowDisk.end();
    if (!this.journal.hasRoom) this.journal.seekRoom();
    for (const rewrite of rewritesFor(this.machine.state, this.journal, this.space)) this.node.post(rewrite);
  }

  /** Stops accepting messages, and waits up to `ms` for those already received to be answered. */
  async drain(ms: number): Promise<void> {
    if (this.#life === 'dead') return;
    this.#life = 'closing';
    this.membership.silence();
    await this.answered(ms);
  }

  /** Waits up to `ms` for all received messages to be answered. */
  async answered(ms: number): Promise<void> {
    const { clock } = this.#ports;
    const end = clock.now() + ms;
    while (!this.node.isIdle && clock.now() < end)
      await new Promise<void>((done) => {
        clock.after(5, done);
      });
  }

  /**
   * Writes the queued entries and closes the journal. After this resolves, the roster file is not written again either.
   */
  async close(): Promise<void> {
    const dead = this.#life === 'dead';
    this.stopSending();
    this.calls.close();
    await Promise.all([this.membership.close(), dead ? undefined : this.journal.close()]);
  }

  /** Returns the first message for a new stream: this acceptor's identity, synced position and roster. */
  welcome(): Welcome {
    const { acceptor, disk, roster } = this.membership.present;
    return { acceptor, disk, ...this.membership.recordAt(this.journal.synced), roster: disksOf(roster) };
  }

  /** Stops all sending, also of messages whose records become durable later. */
  stopSending(): void {
    this.#life = 'dead';
    this.#ticker.stop();
    this.node.stop();
  }

  post(event: AcceptorEvent): void {
    const isAsked = event.kind === 'proposer' || event.kind === 'question';
    if (isAsked && this.#ports.isPaused?.() === true) return;
    if (this.#life !== 'open') return;
    if (
      event.kind === 'proposer' &&
      event.message.kind === 'accept' &&
      this.node.queuedBytes > this.#options.limits.queueBytes
    )
      return this.#refuseAsBusy(event.from, event.message);
    if (this.gate?.passes(event) !== false) this.node.post(event);
  }

  /**
   * Rejects an Accept without passing it to the state machine. The reply therefore carries placeholders instead of the
   * log's state, and need not wait for a sync.
   */
  #refuseAsBusy(to: string, { log, ballot, first }: Accept): void {
    const unknown = {
      promised: BALLOT_ZERO,
      state: 'open',
      leader: undefined,
      highest: -1,
      watermark: 0,
      floor: 0,
    } as const;
    this.busy++;
    this.#ports.busy();
    this.#slowDisk.begin({ queued: this.node.queuedBytes, cause: 'values come faster than the disk takes them' });
    this.#send(
      { kind: 'reply', to, message: { kind: 'rejected', log, ballot, first, reason: 'busy', ...unknown } },
      -1,
    );
  }

  #die(reason: string, error: unknown): void {
    if (this.#life === 'dead') return;
    this.stopSending();
    this.#ports.onFatal(reason, error);
  }

  #makeNode(): AcceptorNode {
    const { clock, random, soon, scheduler, trace, recorded } = this.#ports;
    return new AcceptorNode(this.machine, this.journal, {
      now: () => clock.now(),
      random: () => random.next(),
      soon,
      hasTime: () => scheduler.hasTime('member'),
      loads: this.#options.limits.loads,
      send: (message, position) => this.#send(message, position),
      note: (note) => this.#onNote(note),
      recorded: (count) => {
        this.#ticker.wake();
        recorded(count);
      },
      trace,
      onFatal: (error) => this.#die('the acceptor or its journal broke', error),
    });
  }

  #makeMembership(): Membership {
    const { clock, random, log, ask, saveRoster, onVoting, onRefused } = this.#ports;
    const { id, disk, acceptors } = this.#options;
    return new Membership(
      { acceptor: id, disk, acceptors },
      {
        clock,
        random,
        log,
        ask,
        onVoting,
        position: () => this.journal.synced,
        save: saveRoster,
        onRefused: (refusal, finding) => {
          this.stopSending();
          onRefused(refusal, finding);
        },
        // Unlike `#die`, this reports the error even if the core is already dead. A process whose empty disk was
        // refused keeps running as a standby, and must still end on a failed write.
        onFatal: (error) => {
          this.stopSending();
          this.#ports.onFatal('the roster could not be stored (R4)', error);
        },
      },
    );
  }

  /**
   * Routes every outgoing message to its stream or unary call. The state that the message depends on is already durable
   * (R3).
   */
  #send(message: Outgoing, position: number): void {
    if (this.#life === 'dead') return;
    const { proposers, learners } = this.#ports;
    switch (message.kind) {
      case 'reply':
        if (message.to.startsWith(CALL)) this.calls.settle(message.to, message.message);
        else proposers.reply(message.to, message.message);
        return;
      case 'publish':
        return learners.publish(message.votes, position, message.awaitedBy);
      case 'reply-learner':
        if (!message.to.startsWith(CALL)) learners.reply(message.to, message.message, position);
        else if (message.message.kind === 'fetched') this.calls.settle(message.to, message.message);
        return;
      case 'reply-tip': {
        const isIncomplete = this.gate !== undefined && message.message.id === PROBE.id;
        const readIndex = isIncomplete ? { ...message.message, isIncomplete } : message.message;
        return learners.reply(message.to, readIndex, position);
      }
      case 'reply-inherit':
        return this.calls.settle(message.to, { kind: 'inherited', isStored: message.isStored });
      default:
        assertNever(message);
    }
  }

  /** Forwards a note from the state machine to the metrics, and also logs promises, trims and rejections. */
  #onNote(note: Note): void {
    this.#ports.note(note);
    const { log } = this.#ports;
    if (note.kind === 'promised')
      log.info({ log: note.log, ballot: formatBallot(note.ballot), purpose: note.purpose }, 'promised');
    else if (note.kind === 'trimmed') log.debug({ log: note.log, floor: note.floor }, 'trimmed');
    else if (note.kind === 'rejected') {
      this.#warnings.onRejected(note);
      const { phase } = note;
      const reason = reasonOf(note);
      const level = reason === 'conflict' ? 'error' : 'debug';
      log[level]({ log: note.log, phase, reason, ballot: formatBallot(note.ballot) }, 'rejected');
    }
  }

  /**
   * R6: once the journal has been idle for a tick, appends a sync mark, which proves to the next start that the last
   * write was durable. Returns false while writes continue.
   */
  #markWhenQuiet(): boolean {
    const { newest, synced } = this.journal;
    const isQuiet = newest === this.#newest && synced === newest;
    this.#newest = newest;
    if (isQuiet) this.journal.idle();
    return isQuiet;
  }
}

/**
 * Returns the reason for a rejection, as shown in metrics and logs. Two values at one classic ballot are a 'conflict',
 * which violates R2. At a fast ballot they are normal, and reported as 'collision'.
 */
export function reasonOf({ reason, ballot }: Note & { readonly kind: 'rejected' }): RejectReason | 'collision' {
  return reason === 'conflict' && isFast(ballot) ? 'collision' : reason;
}
