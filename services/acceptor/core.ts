/**
 * An acceptor in one configuration: the door that every event passes, its membership, the calls that wait for an answer, and the
 * work that is due from time to time.
 *
 *   sessions, followers, calls ─▶ post ─▶ gate (R17) ─▶ node ─▶ acceptor ─▶ journal ─▶ send
 */
import { assertNever } from '../../shared/base/assert.ts';
import type { Acceptor, AcceptorEvent } from '../../shared/paxos/acceptor/acceptor.ts';
import { BALLOT_ZERO, formatBallot, isFast } from '../../shared/paxos/ballot.ts';
import type { Introduction, IntroductionAnswer, RosterState } from '../../shared/membership/introduction.ts';
import type { Accept, Ended, FromAcceptor, RejectReason, Tip, ToLearner, Votes } from '../../shared/paxos/messages.ts';
import type { Note } from '../../shared/paxos/notes.ts';
import { groupOfLearner } from '../../shared/membership/member-list.ts';
import type { Refusal } from '../../shared/membership/refusals.ts';
import type { Finding } from '../../shared/membership/roster.ts';
import type { Voters } from '../../shared/membership/zones.ts';
import type { Clock, Random } from '../../shared/base/clock.ts';
import type { Journal } from '../../shared/journal/port.ts';
import type { Log } from '../../shared/base/log.ts';
import { disksOf } from '../../shared/membership/introduction.ts';
import type { Welcome } from '../../shared/wire/codec/introduction.ts';
import type { Scheduler } from '../../shared/base/scheduler.ts';
import { Shortage } from '../../shared/base/shortage.ts';
import { beatOf, Ticker } from '../../shared/base/ticker.ts';
import { PROBE } from '../../shared/paxos/messages.ts';
import type { AcceptorTrace } from './trace.ts';
import { CALL, Calls } from './calls.ts';
import { rewritesFor } from './compaction.ts';
import type { Limits } from './limits.ts';
import { SpaceWarnings, type JournalSpace } from './space.ts';
import type { ListedMembers } from './members/listed.ts';
import { Membership } from './membership.ts';
import { AcceptorNode } from './node.ts';
import type { Outgoing } from './node.ts';

/** Milliseconds between looks at what time brings. */
export const TICK_MS = 1_000;
/** The same while the acceptor waits to take part, or its journal for a sync mark. */
const BUSY_TICK_MS = 50;

export interface CoreOptions {
  /** This acceptor's number. */
  readonly id: number;
  /** All acceptors of the configuration. */
  readonly acceptors: readonly number[];
  /** The id of its disk. */
  readonly disk: string;
  /** Their quorum system; undefined if they are too few to have one. */
  readonly voters: Voters | undefined;
  readonly members: Pick<ListedMembers, 'isAwaited' | 'holderRule' | 'list'>;
  readonly limits: Limits;
  readonly journal: Journal;
  /** With the state that the journal held. */
  readonly machine: Acceptor;
  readonly space: JournalSpace;
  readonly roster: RosterState;
}

/** The streams of proposers. */
export interface ProposerStreams {
  reply(token: string, message: FromAcceptor): void;
}

/** The streams of learners. `position`: the journal position that a message depends on; it is durable. */
export interface LearnerStreams {
  reply(token: string, message: ToLearner | Tip | Ended, position: number): void;
  /** Sends votes to all learners. `awaitedBy` is that of their Accept. */
  publish(votes: Votes, position: number, awaitedBy?: number): void;
}

/** Stands before the machine while logs are still to be inherited (R17). */
export interface Gate {
  /** False if the event has to wait: the gate then passes it on later, or drops it. */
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
  /** Runs the callback once, after all that is at hand was read from the sockets. */
  readonly soon: (callback: () => void) => void;
  readonly ask: (to: number, introduction: Introduction) => Promise<IntroductionAnswer>;
  /** Makes the roster durable. */
  readonly saveRoster: (state: RosterState) => Promise<void>;
  readonly note: (note: Note) => void;
  /** So many journal entries became durable together. */
  readonly recorded: (count: number) => void;
  /** An Accept was refused because too many bytes wait for the journal. */
  readonly busy: () => void;
  /** While this is true, messages of proposers and questions of readers are lost. */
  readonly isPaused?: () => boolean;
  /** The acceptor is a member: from now on it promises and votes. */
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
  /** Undefined once the acceptor is complete. */
  gate: Gate | undefined;
  /** Accepts that were refused as busy. */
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

  /** Introduces itself. To be called once the server answers introductions. */
  start(): void {
    const { roster, members } = this.#options;
    // A start does not wait for a learner that an operator has taken off the list (R5).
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
    if (beat !== this.#beat) this.#keepHouse();
    this.#beat = beat;
    this.node.post({ kind: 'tick' });
    return isWaiting || !isQuiet;
  }

  #keepHouse(): void {
    this.calls.sweep();
    this.#warnings.check();
    if (this.node.queuedBytes <= this.#options.limits.queueBytes) this.#slowDisk.end();
    if (!this.journal.hasRoom) this.journal.seekRoom();
    for (const rewrite of rewritesFor(this.machine.state, this.journal, this.space)) this.node.post(rewrite);
  }

  /** Accepts no more messages, and waits until those already received are answered, or the time is over. */
  async drain(ms: number): Promise<void> {
    if (this.#life === 'dead') return;
    this.#life = 'closing';
    this.membership.silence();
    await this.answered(ms);
  }

  /** Waits until the messages that were received are answered, or the time is over. */
  async answered(ms: number): Promise<void> {
    const { clock } = this.#ports;
    const end = clock.now() + ms;
    while (!this.node.isIdle && clock.now() < end)
      await new Promise<void>((done) => {
        clock.after(5, done);
      });
  }

  /** Writes what is queued and closes the journal. Afterwards the roster is not written either. */
  async close(): Promise<void> {
    const dead = this.#life === 'dead';
    this.silenceForEver();
    this.calls.close();
    await Promise.all([this.membership.close(), dead ? undefined : this.journal.close()]);
  }

  /** What a new stream is answered with. */
  welcome(): Welcome {
    const { acceptor, disk, roster } = this.membership.present;
    return { acceptor, disk, ...this.membership.recordAt(this.journal.synced), roster: disksOf(roster) };
  }

  /** Stops all sending, also of messages whose records become durable later. */
  silenceForEver(): void {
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

  /** The acceptor has not looked at the log, so the answer has no facts about it, and waits for no sync. */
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
    this.silenceForEver();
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
          this.silenceForEver();
          onRefused(refusal, finding);
        },
        // Also once this core is dead: the process of an empty disk that was refused goes on as a standby.
        onFatal: (error) => {
          this.silenceForEver();
          this.#ports.onFatal('the roster could not be stored (R4)', error);
        },
      },
    );
  }

  /** Every message leaves through this method. What it depends on is durable (R3). */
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

  /** Rare events also go to the process's log. */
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

  /** R6: a sync mark behind the last write proves at the next start that it was durable. False while writes go on. */
  #markWhenQuiet(): boolean {
    const { newest, synced } = this.journal;
    const isQuiet = newest === this.#newest && synced === newest;
    this.#newest = newest;
    if (isQuiet) this.journal.idle();
    return isQuiet;
  }
}

/** Why an acceptor refused, for metrics and logs. Two values at one ballot break R2 at classic ballots only; at fast ones they collide. */
export function reasonOf({ reason, ballot }: Note & { readonly kind: 'rejected' }): RejectReason | 'collision' {
  return reason === 'conflict' && isFast(ballot) ? 'collision' : reason;
}
