/**
 * An acceptor without sockets: the machine over its journal, its membership, the calls that wait for an answer, and the work that
 * is due from time to time.
 *
 *   stamp ─▶ journal (verdict) ─▶ replay ─▶ roster ─▶ introductions … ─▶ ready
 */
import { assertNever } from '../../shared/base/assert.ts';
import type { Acceptor, AcceptorEvent } from '../../shared/paxos/acceptor/acceptor.ts';
import { formatBallot, isFast } from '../../shared/paxos/ballot.ts';
import type { Owner } from '../../shared/paxos/ballot.ts';
import type { Introduction, IntroductionAnswer, RosterState } from '../../shared/membership/introduction.ts';
import type { Ended, FromAcceptor, RejectReason, Tip, ToLearner, Votes } from '../../shared/paxos/messages.ts';
import type { Note, Phase } from '../../shared/paxos/notes.ts';
import type { Refusal } from '../../shared/membership/refusals.ts';
import type { Finding } from '../../shared/membership/roster.ts';
import type { Clock, Random } from '../../shared/base/clock.ts';
import type { Journal } from '../../shared/journal/port.ts';
import type { Log } from '../../shared/base/log.ts';
import { disksOf } from '../../shared/membership/introduction.ts';
import type { Welcome } from '../../shared/wire/codec/introduction.ts';
import { encodeRecord, logOfVote, voteReader } from '../../shared/wire/codec/record.ts';
import { PROBE } from '../../shared/paxos/messages.ts';
import type { AcceptorTrace } from './trace.ts';
import { CALL, Calls } from './calls.ts';
import { Membership } from './membership.ts';
import { AcceptorNode } from './node.ts';
import type { Outgoing } from './node.ts';

/** Milliseconds between looks at what time brings; how many of them until the rarer ones. */
export const TICK_MS = 25;
const INTRODUCE_TICKS = 4;
const SWEEP_TICKS = 10;
const ROOM_TICKS = 40;
/** Ticks without a new entry until a sync mark is written. */
const QUIET_TICKS = 2;
/** A proposer that calls without a session counts as gone this long after its last call. Milliseconds. */
const CALLER_GONE_MS = 10_000;

export interface CoreOptions {
  /** This acceptor's number. */
  readonly id: number;
  /** All acceptors of the configuration. */
  readonly acceptors: readonly number[];
  /** The id of its disk. */
  readonly disk: string;
  /** Whether a learner belongs to the cluster. One that an operator has taken off the list is not waited for (R5). Default: all do. */
  readonly isListed?: (learner: number) => boolean;
  /** `journal.queue.bytes` */
  readonly queueBytesMax: number;
  readonly journal: Journal;
  /** With the state that the journal held. */
  readonly machine: Acceptor;
  readonly roster: RosterState;
}

/** The streams of proposers. */
export interface ProposerStreams {
  reply(token: string, message: FromAcceptor): void;
  /** Whether this start of a proposer has a session. */
  has(owner: Owner): boolean;
}

/** The streams of learners. `position`: the journal position that a message depends on; it is durable. */
export interface LearnerStreams {
  reply(token: string, message: ToLearner | Tip | Ended, position: number): void;
  /** Sends votes to all learners with the next `flush`. */
  publish(votes: Votes, position: number): void;
  flush(): void;
}

/** Stands before the machine while logs are still to be inherited (R17). */
export interface Gate {
  /** False if the event has to wait: the gate then passes it on later, or drops it. */
  passes(event: AcceptorEvent): boolean;
}

export interface CorePorts {
  readonly clock: Clock;
  readonly random: Random;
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
  /** An Accept was refused because too many bytes wait for the journal, or a request because its proposer has used up its share. */
  readonly busy: (phase: Phase) => void;
  /** While this is true, messages of proposers and questions of readers are lost. */
  readonly isPaused?: () => boolean;
  /** The acceptor is a member: from now on it promises and votes. */
  readonly onSpeak: () => void;
  readonly onRefused: (refusal: Refusal, finding?: Finding) => void;
  /** The process must end at once; nothing more is sent (R4). */
  readonly onFatal: (reason: string, error: unknown) => void;
}

export class Core {
  readonly journal: Journal;
  readonly machine: Acceptor;
  readonly node: AcceptorNode;
  readonly membership: Membership;
  readonly calls: Calls;
  /** Undefined once the acceptor is complete. */
  gate: Gate | undefined;
  readonly #options: CoreOptions;
  readonly #ports: CorePorts;
  /** Proposers that call without a session, by start, with the time of the last call. */
  readonly #callers = new Map<string, { readonly owner: Owner; at: number }>();
  #life: 'open' | 'closing' | 'dead' = 'open';
  #ticks = 0;
  #newest: number;
  #quietTicks = 0;
  #busy = 0;

  constructor(options: CoreOptions, ports: CorePorts) {
    const { journal, machine } = options;
    this.#options = options;
    this.#ports = ports;
    this.journal = journal;
    this.machine = machine;
    this.#newest = journal.newest;
    this.node = this.#makeNode();
    this.membership = this.#makeMembership();
    this.calls = new Calls(ports.clock, this.post.bind(this));
  }

  /** True while too many bytes wait for the journal (R14). */
  get isBusy(): boolean {
    return this.journal.queuedBytes > this.#options.queueBytesMax;
  }

  /** Accepts that were refused as busy. */
  get busy(): number {
    return this.#busy;
  }

  noteBusy(): void {
    this.#busy++;
    this.#ports.busy('accept');
  }

  /** Introduces itself. To be called once the server answers introductions. */
  start(): void {
    const { roster, isListed } = this.#options;
    const learners = this.machine.learners.filter(({ learner }) => isListed?.(learner) ?? true);
    learners.sort((a, b) => a.learner - b.learner);
    this.membership.start(roster, this.journal.newest, learners);
  }

  tick(): void {
    if (this.#life === 'dead') return;
    const ticks = ++this.#ticks;
    this.node.tick();
    this.#markWhenQuiet();
    if (ticks % INTRODUCE_TICKS === 0) this.membership.tick();
    if (ticks % ROOM_TICKS === 0 && !this.journal.hasRoom) this.journal.seekRoom();
    if (ticks % SWEEP_TICKS !== 0) return;
    this.calls.sweep();
    this.#forgetCallers();
  }

  /** A proposer without a session called: it counts as connected for a while, like one with a session. */
  heardCaller(owner: Owner): void {
    const key = `${owner.proposer}.${owner.incarnation}`;
    const known = this.#callers.get(key);
    if (known === undefined) this.#callers.set(key, { owner, at: this.#ports.clock.now() });
    else known.at = this.#ports.clock.now();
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
    while ((this.node.held > 0 || this.node.waiting > 0) && clock.now() < end)
      await new Promise<void>((done) => {
        clock.after(5, done);
      });
  }

  /** Writes what is queued and closes the journal. Afterwards the roster is not written either. */
  async close(): Promise<void> {
    const dead = this.#life === 'dead';
    this.#life = 'dead';
    this.node.stop();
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
    this.node.stop();
  }

  post(event: AcceptorEvent): void {
    const isAsked = event.kind === 'proposer' || event.kind === 'question';
    if (isAsked && this.#ports.isPaused?.() === true) return;
    if (this.#life === 'open' && this.gate?.passes(event) !== false) this.node.post(event);
  }

  #die(reason: string, error: unknown): void {
    if (this.#life === 'dead') return;
    this.silenceForEver();
    this.#ports.onFatal(reason, error);
  }

  #makeNode(): AcceptorNode {
    const { clock, random, soon, learners, trace, note, recorded } = this.#ports;
    const { journal } = this;
    const node = new AcceptorNode(this.machine, journal, {
      now: () => clock.now(),
      random: () => random.next(),
      soon,
      encode: encodeRecord,
      voteReader,
      logOfVote,
      onBusy: this.#ports.busy,
      send: (message, position) => {
        this.#send(message, position);
      },
      flush: () => {
        if (this.#life !== 'dead') learners.flush();
      },
      note: (made) => {
        note(made);
        this.#write(made);
      },
      ...(trace === undefined ? {} : { trace }),
      onFatal: (error) => {
        this.#die('the acceptor or its journal broke', error);
      },
    });
    const release = journal.onSynced;
    let before = journal.synced;
    journal.onSynced = (synced) => {
      recorded(synced - before);
      before = synced;
      release(synced);
    };
    return node;
  }

  #makeMembership(): Membership {
    const { clock, random, log, ask, saveRoster, onSpeak, onRefused } = this.#ports;
    const { id, disk, acceptors } = this.#options;
    return new Membership(
      { acceptor: id, disk, acceptors },
      {
        clock,
        random,
        log,
        ask,
        onSpeak,
        position: () => this.journal.synced,
        save: saveRoster,
        onRefused: (refusal, finding) => {
          this.silenceForEver();
          onRefused(refusal, finding);
        },
        onFatal: (error) => {
          this.#die('the roster could not be stored (R4)', error);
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
        return learners.publish(message.votes, position);
      case 'reply-learner':
        if (!message.to.startsWith(CALL)) learners.reply(message.to, message.message, position);
        else if (message.message.kind === 'fetched') this.calls.settle(message.to, message.message);
        return;
      case 'reply-tip': {
        const isIncomplete = this.gate !== undefined && message.message.id === PROBE.id;
        const tip = isIncomplete ? { ...message.message, isIncomplete } : message.message;
        return learners.reply(message.to, tip, position);
      }
      case 'reply-inherit':
        return this.calls.settle(message.to, { kind: 'inherited', isStored: message.isStored });
      case 'reply-forget':
        return this.calls.settle(message.to, { kind: 'forgotten', refused: message.refused });
      default:
        assertNever(message);
    }
  }

  /** Writes rare events to the process's log. */
  #write(note: Note): void {
    const { log } = this.#ports;
    if (note.kind === 'promised')
      log.info({ log: note.log, ballot: formatBallot(note.ballot), purpose: note.purpose }, 'promised');
    else if (note.kind === 'trimmed') log.debug({ log: note.log, floor: note.floor }, 'trimmed');
    else if (note.kind === 'rejected') {
      const { phase } = note;
      const reason = reasonOf(note);
      const level = reason === 'conflict' ? 'error' : 'debug';
      log[level]({ log: note.log, phase, reason, ballot: formatBallot(note.ballot) }, 'rejected');
    }
  }

  /** R6: a sync mark behind the last write proves at the next start that it was durable. */
  #markWhenQuiet(): void {
    const { newest, synced } = this.journal;
    this.#quietTicks = newest === this.#newest && synced === newest ? this.#quietTicks + 1 : 0;
    this.#newest = newest;
    if (this.#quietTicks === QUIET_TICKS) this.journal.idle();
  }

  #forgetCallers(): void {
    const now = this.#ports.clock.now();
    for (const [key, { owner, at }] of this.#callers) {
      if (now - at < CALLER_GONE_MS) continue;
      this.#callers.delete(key);
      if (!this.#ports.proposers.has(owner)) this.post({ kind: 'proposer-gone', owner });
    }
  }
}

/** Why an acceptor refused, for metrics and logs. Two values at one ballot break R2 at classic ballots only; at fast ones they collide. */
export function reasonOf({ reason, ballot }: Note & { readonly kind: 'rejected' }): RejectReason | 'collision' {
  return reason === 'conflict' && isFast(ballot) ? 'collision' : reason;
}
