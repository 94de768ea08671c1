/**
 * What this learner knows of each acceptor: whether it hears it, in which start, and whether that start may count (R5). One acceptor
 * sends values with its votes, the others send votes alone; the learner's number decides which one, so that learners spread over them.
 */
import { rosterOf } from '../../shared/membership/configuration.ts';
import { remember, sameDisks, sameStart } from '../../shared/membership/introduction.ts';
import { foreignLearner } from '../../shared/membership/refusals.ts';
import type { Disks, Remembered } from '../../shared/membership/introduction.ts';
import { findMember } from '../../shared/membership/member-list.ts';
import type { ClusterMembers } from '../../shared/membership/member-list.ts';
import { PROBE, PROBE_ID } from '../../shared/paxos/messages.ts';
import type { Tip, ToLearner } from '../../shared/paxos/messages.ts';
import { bitCount } from '../../shared/paxos/quorum/quorum.ts';
import type { QuorumSystem } from '../../shared/paxos/quorum/quorum.ts';
import type { Clock } from '../../shared/base/clock.ts';
import type { Log } from '../../shared/base/log.ts';
import type { Replica } from '../../shared/replica/replica.ts';
import type { FollowFrame, FollowHello, FromLearner } from '../../shared/wire/codec/learner.ts';
import type { Welcome } from '../../shared/wire/codec/introduction.ts';

export interface AcceptorsPorts {
  /** This learner's number. */
  readonly id: number;
  /** The acceptors' ids, in the order of the configuration; everywhere else an acceptor is its position in this list. */
  readonly ids: readonly number[];
  /** The position of the acceptor that is asked for values first. */
  readonly preferred: number;
  readonly replica: Replica;
  readonly clock: Clock;
  readonly log: Log;
  /** Runs the callback once, after the messages that were passed on are handled. */
  readonly soon: (callback: () => void) => void;
  /** Sends on the stream to an acceptor; false when there is no room. Called only while that acceptor is heard. */
  readonly send: (acceptor: number, message: FromLearner) => boolean;
  readonly onMessage: (acceptor: number, message: ToLearner) => void;
  readonly onTip: (acceptor: number, tip: Tip) => void;
  /** An acceptor has dropped a log that was ended. */
  readonly onEnded: (acceptor: number, log: string) => void;
  readonly onUp: (acceptor: number) => void;
  /** An acceptor has shown a list of members that is newer than the one on this disk. */
  readonly onMembers: (members: ClusterMembers) => void;
  /** An acceptor is heard or has a new list of members, so it may lack reports of what this learner holds. */
  readonly onUnreported: (acceptor: number) => void;
  readonly onDown: (acceptor: number) => void;
  readonly onFatal: (error: unknown) => void;
}

export interface HeardAcceptor {
  readonly position: number;
  readonly id: number;
  /** `contradicted`: it has another roster, is an earlier start, or its disk holds less than it once sent here, so it does not count (R5). */
  state: 'down' | 'heard' | 'contradicted';
  /** This start of it, while it is heard. */
  start: Remembered | undefined;
  /** Why it is not heard, for people. */
  reason: string;
  heardAt: number;
  /** Probes that were sent since its last frame. */
  unanswered: number;
  /** How often in a row it has said that no probes arrive, and how many were sent since the first time; undefined while they arrive. */
  unheard: { said: number; probes: number } | undefined;
  /** Until then another acceptor is asked for values, because this one fell behind the rest. */
  slowUntil: number;
  /** The number of the newest list of members that it has shown on this stream. */
  memberList: number;
}

/** An acceptor that sends nothing for this long, while another one does and slots are missing, is slow. Milliseconds. */
const SLOW_MS = 2_000;
const SLOW_FOR_MS = 10_000;
/** After so many probes without any frame, an acceptor is unreachable. They are counted, not timed, so a pause of this process proves nothing. */
const UNANSWERED_MAX = 5;

/** An acceptor says so once after any short pause, and its next answer can wait behind votes for seconds. */
const UNHEARD_SAID_MIN = 3;

export class Acceptors {
  readonly #ports: AcceptorsPorts;
  all: readonly HeardAcceptor[] = [];
  #preferred = 0;
  #source = 0;
  /** The acceptors that have named their logs since this start, as a set of positions. */
  #named = 0;
  #hasKnown = false;

  constructor(ports: AcceptorsPorts) {
    this.#ports = ports;
    this.begin(ports.ids, ports.preferred);
  }

  /** Begins with the acceptors of a configuration, none of which is heard yet. */
  begin(ids: readonly number[], preferred: number): void {
    this.#source = this.#preferred = preferred;
    this.#named = 0;
    this.all = ids.map((id, position) => ({
      position,
      id,
      state: 'down',
      start: undefined,
      reason: 'not connected yet',
      heardAt: -Infinity,
      unanswered: 0,
      unheard: undefined,
      slowUntil: -Infinity,
      memberList: 0,
    }));
  }

  /** The position of the acceptor that sends values. */
  get source(): number {
    return this.#source;
  }

  /** The acceptors that are heard, as a set of positions. */
  get connected(): number {
    return this.all.reduce((set, { state, position }) => (state === 'heard' ? set | (1 << position) : set), 0);
  }

  /** Those of them that are not unreachable. A stream can stand while nothing gets through. */
  get answering(): number {
    return this.all.reduce((set, each) => (answers(each) ? set | (1 << each.position) : set), 0);
  }

  /**
   * True when enough acceptors are heard for this learner to learn values: a phase-2 quorum. Otherwise what is missing, for a person.
   * A linearizable read needs a phase-1 quorum, and reports that itself. `trouble`: why an acceptor cannot be reached.
   */
  hears(quorum: QuorumSystem, trouble: (acceptor: number) => string | undefined): true | string {
    if (quorum.isPhase2(this.answering)) return true;
    const whyNot = ({ state, position, reason, unanswered }: HeardAcceptor): string =>
      state === 'heard'
        ? `it is connected, but has not answered the last ${unanswered} probes`
        : (trouble(position) ?? reason);
    const why = this.all
      .filter((each) => !answers(each))
      .map((each) => `acceptor ${each.id}: ${whyNot(each)}`)
      .join('; ');
    return `${bitCount(this.answering)} of ${quorum.size} are heard and a quorum is needed (${quorum.name}); ${why}`;
  }

  /**
   * True unless so many acceptors say that they do not hear this learner that no phase-2 quorum is left. Only their word counts: answers
   * can be late or dropped behind votes, at all learners at once.
   */
  isHeard(quorum: QuorumSystem): true | string {
    const deaf = this.all.filter(
      ({ unheard }) => unheard !== undefined && unheard.said >= UNHEARD_SAID_MIN && unheard.probes >= UNANSWERED_MAX,
    );
    if (deaf.length === 0 || quorum.isPhase2(deaf.reduce((set, each) => set & ~(1 << each.position), this.answering)))
      return true;
    return `its messages reach no quorum (${quorum.name}); ${deaf.map(({ id }) => `acceptor ${id} does not hear it`).join('; ')}`;
  }

  /**
   * Whether this start has heard which logs exist. Until then, a learner on an empty disk seems to lack nothing. It takes a phase-1
   * quorum: two phase-2 quorums need not intersect, so one may have chosen and dropped a log of which the other knows nothing.
   */
  knowsAllLogs(quorum: QuorumSystem): boolean {
    // What it has heard in one configuration, it knows in the next.
    return (this.#hasKnown ||= quorum.isPhase1(this.#named));
  }

  /** An acceptor has sent a pulse back, or 0 because none comes. */
  pulsed(acceptor: number, pulse: number): void {
    const from = this.all[acceptor];
    if (from === undefined) return;
    const { said = 0, probes = 0 } = from.unheard ?? {};
    from.unheard = pulse > 0 ? undefined : { said: said + 1, probes };
  }

  /** What a new stream to an acceptor begins with. */
  hello(acceptor: number): Omit<FollowHello, 'header' | 'learnerDisk'> {
    const { replica } = this.#ports;
    const id = this.all[acceptor]?.id ?? 0;
    return {
      acceptor: id,
      values: acceptor === this.#source,
      remembered: replica.known.remembered(id),
      roster: this.#roster,
    };
  }

  /** From the second configuration on, the configuration is the roster (R5). */
  get #roster(): Disks | undefined {
    const later = this.#ports.replica.known.later();
    return later === undefined ? this.#ports.replica.known.roster() : rosterOf(later);
  }

  /** Sends a message to an acceptor. False, and nothing is sent, while that acceptor is not heard, or must not get such a message. */
  send(acceptor: number, message: FromLearner): boolean {
    const to = this.all[acceptor];
    if (to?.state !== 'heard') return false;
    const isReport = message.kind === 'held' || message.kind === 'ended';
    return (!isReport || this.#mayReportTo(to)) && this.#ports.send(acceptor, message);
  }

  /** The same to all that are heard. */
  broadcast(message: FromLearner): void {
    for (const { position } of this.all) this.send(position, message);
  }

  /** The stream to an acceptor ended. */
  lost(acceptor: number, reason: string): void {
    const from = this.all[acceptor];
    if (from === undefined) return;
    if (from.state !== 'down') this.#ports.log.warn({ acceptor: from.id, reason }, 'an acceptor is not heard any more');
    from.state = 'down';
    from.start = undefined;
    from.unheard = undefined;
    from.reason = reason;
    this.#ports.onDown(acceptor);
    this.#chooseSource();
  }

  /** A frame came on the stream from an acceptor. */
  heard(acceptor: number, frame: FollowFrame): void {
    const from = this.all[acceptor];
    if (from === undefined) return;
    from.heardAt = this.#ports.clock.now();
    from.unanswered = 0;
    try {
      if (frame.welcome !== undefined) this.#onWelcome(from, frame.welcome);
      if (from.state !== 'heard' || from.start === undefined) return;
      if (frame.members !== undefined) this.#onMembers(from, frame.members);
      if (frame.members !== undefined || frame.welcome !== undefined) this.#ports.onUnreported(acceptor);
      if (frame.position > from.start.position) {
        from.start = { ...from.start, position: frame.position };
        this.#ports.replica.known.remember(from.id, from.start);
      }
    } catch (error) {
      this.#ports.onFatal(error);
      return;
    }
    for (const message of frame.messages)
      if (message.kind === 'tip') this.#onTip(from, message);
      else if (message.kind === 'ended') this.#ports.onEnded(acceptor, message.log);
      else this.#ports.onMessage(acceptor, message);
  }

  #onTip(from: HeardAcceptor, tip: Tip): void {
    if (tip.id !== PROBE_ID) return this.#ports.onTip(from.position, tip);
    if (tip.isIncomplete === true) return;
    const bit = 1 << from.position;
    if ((this.#named & bit) === 0) this.#ports.soon(() => (this.#named |= this.all.includes(from) ? bit : 0));
  }

  #onMembers(from: HeardAcceptor, members: ClusterMembers): void {
    const { replica, onMembers, onFatal } = this.#ports;
    from.memberList = Math.max(from.memberList, members.number);
    if (members.number <= (replica.known.members()?.number ?? 0)) return;
    replica.known.keepMembers(members);
    replica.save().catch(onFatal);
    onMembers(members);
  }

  /**
   * R18: whether an acceptor may hear what this learner holds. One with an older list could add that to the last report of a learner that
   * has been removed. And while this learner is not listed, acceptors drop its reports.
   */
  #mayReportTo({ memberList }: HeardAcceptor): boolean {
    const { replica, id } = this.#ports;
    const list = replica.known.members();
    return list === undefined || (memberList >= list.number && findMember(list, { role: 'learner', id }) !== undefined);
  }

  /** Call it every tick. Gives every acceptor something to answer. It also tells them that this start still runs. */
  probe(): void {
    for (const each of this.all) {
      each.unanswered++;
      if (each.unheard !== undefined) each.unheard.probes++;
      this.send(each.position, PROBE);
    }
  }

  /** Call about every second. `isBehind`: slots are missing. */
  tick(isBehind: boolean): void {
    const source = this.all[this.#source];
    const newest = Math.max(...this.all.map(({ heardAt }) => heardAt));
    if (isBehind && source !== undefined && newest - source.heardAt > SLOW_MS)
      source.slowUntil = this.#ports.clock.now() + SLOW_FOR_MS;
    this.#chooseSource();
  }

  #onWelcome(from: HeardAcceptor, welcome: Welcome): void {
    const { replica, log, onFatal, onUp } = this.#ports;
    const roster = this.#roster;
    // The acceptor checks this as well, but a hello may have left before the first roster was known here.
    if (roster !== undefined && welcome.roster !== undefined && !sameDisks(roster, welcome.roster))
      return this.#ignore(from, foreignLearner(roster, welcome.roster));
    const before = replica.known.remembered(from.id);
    const kept = remember(before, welcome);
    if (!sameStart(kept, welcome)) {
      // R5: an earlier start, or a disk that holds less than it once sent here. What it says counts for nothing.
      const other = kept.start === welcome.start ? 'another ' : '';
      const reason = `it is start ${welcome.start} at journal position ${welcome.position}, and ${other}start ${kept.start} with position ${kept.position} is remembered here: its disk is older than it once was`;
      return this.#ignore(from, reason);
    }
    from.state = 'heard';
    from.start = kept;
    from.memberList = 0;
    from.reason = '';
    log.info({ acceptor: from.id, start: welcome.start }, 'an acceptor is heard');
    const first = roster === undefined ? welcome.roster : undefined;
    if (first !== undefined) replica.known.keepRoster(first);
    if (kept !== before || first !== undefined) {
      replica.known.remember(from.id, kept);
      // Durable at once, not only with the next transaction: a log may be idle for long (R5).
      replica.save().catch(onFatal);
    }
    this.#chooseSource();
    onUp(from.position);
    // An acceptor names its logs after its next sync. The answer to a probe comes behind those.
    if ((this.#named & (1 << from.position)) === 0) this.send(from.position, PROBE);
  }

  #ignore(from: HeardAcceptor, reason: string): void {
    from.state = 'contradicted';
    from.reason = reason;
    this.#ports.log.error({ acceptor: from.id, reason }, 'an acceptor is ignored');
  }

  /** Takes the first acceptor from the preferred one on that is heard and not slow. If there is none, the source stays. */
  #chooseSource(): void {
    const now = this.#ports.clock.now();
    const { length } = this.all;
    for (const takesSlow of [false, true])
      for (let i = 0; i < length; i++) {
        const position = (this.#preferred + i) % length;
        const candidate = this.all[position];
        if (candidate?.state !== 'heard' || (!takesSlow && candidate.slowUntil > now)) continue;
        this.#wish(position);
        return;
      }
  }

  #wish(position: number): void {
    const before = this.#source;
    if (position === before) return;
    this.#source = position;
    this.send(position, { kind: 'wish', values: true });
    this.send(before, { kind: 'wish', values: false });
  }
}

function answers({ state, unanswered }: HeardAcceptor): boolean {
  return state === 'heard' && unanswered < UNANSWERED_MAX;
}
