/**
 * Tracks this learner's stream to each acceptor: whether it is up, which start of the acceptor is behind it, and
 * whether that start's votes may count (R5). An acceptor is "heard" while its stream is up and has passed those checks.
 *
 * To save bandwidth, only one acceptor (the source) sends values with its votes. The learner's id selects it, so that
 * learners spread over the acceptors.
 */
import { rosterOf } from '#shared/membership/configuration.ts';
import { remember, sameDisks, sameStart } from '#shared/membership/introduction.ts';
import { foreignLearner } from '#shared/membership/refusals.ts';
import type { Disks, Remembered } from '#shared/membership/introduction.ts';
import { findMember } from '#shared/membership/member-list.ts';
import type { ClusterMembers } from '#shared/membership/member-list.ts';
import { PROBE, PROBE_ID } from '#shared/paxos/messages.ts';
import type { Tip, ToLearner } from '#shared/paxos/messages.ts';
import { bitCount } from '#shared/paxos/quorum/quorum.ts';
import type { QuorumSystem } from '#shared/paxos/quorum/quorum.ts';
import type { Clock } from '#shared/base/clock.ts';
import type { Log } from '#shared/base/log.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { FollowFrame, FollowHello, FromLearner } from '#shared/wire/codec/learner.ts';
import type { Welcome } from '#shared/wire/codec/introduction.ts';

export interface AcceptorsPorts {
  /** This learner's id. */
  readonly id: number;
  /**
   * The acceptors' ids, in the order of the configuration. Everywhere else, an acceptor is identified by its position
   * in this list.
   */
  readonly ids: readonly number[];
  /** The position of the acceptor that should send values whenever it is available. */
  readonly preferred: number;
  readonly replica: Replica;
  readonly clock: Clock;
  readonly log: Log;
  /** Runs the callback once, after the messages already passed to `onMessage` have been handled. */
  readonly soon: (callback: () => void) => void;
  /** Sends a message to a connected acceptor. Returns false if the stream's queue is full. */
  readonly send: (acceptor: number, message: FromLearner) => boolean;
  readonly onMessage: (acceptor: number, message: ToLearner) => void;
  readonly onTip: (acceptor: number, tip: Tip) => void;
  /** An acceptor has confirmed that it dropped an ended log. */
  readonly onEnded: (acceptor: number, log: string) => void;
  readonly onUp: (acceptor: number) => void;
  /** An acceptor has sent a newer list of members than the one that this learner had stored. */
  readonly onMembers: (members: ClusterMembers) => void;
  /**
   * An acceptor has connected or has a new list of members, so this learner must report its durable positions to it
   * again.
   */
  readonly onUnreported: (acceptor: number) => void;
  readonly onDown: (acceptor: number) => void;
  readonly onFatal: (error: unknown) => void;
}

export interface TrackedAcceptor {
  readonly position: number;
  readonly id: number;
  /**
   * `heard`: connected, and its votes count. `contradicted`: connected but ignored, because it has another roster, is
   * an earlier start, or has a disk that was rolled back (R5).
   */
  state: 'down' | 'heard' | 'contradicted';
  /** The acceptor's current start and journal position, while its state is `heard`. */
  start: Remembered | undefined;
  /** Why the state is not `heard`, for status output and errors. */
  reason: string;
  lastFrameAt: number;
  /** The number of probes sent since the acceptor's last frame. */
  unanswered: number;
  /**
   * Set while the acceptor reports that this learner's probes do not arrive: the number of such reports in a row, and
   * the number of probes sent since the first.
   */
  lostProbes: { reports: number; probes: number } | undefined;
  /**
   * Until this time, another acceptor is preferred as the source of values, because this one fell behind the others.
   */
  slowUntil: number;
  /** The number of the newest list of members that the acceptor has sent on this stream. */
  memberList: number;
}

/**
 * The source counts as slow if slots are missing and its last frame is this many milliseconds older than another
 * acceptor's.
 */
const SLOW_MS = 2_000;
const SLOW_FOR_MS = 10_000;
/**
 * An acceptor counts as unreachable after this many probes without a frame from it. Counting probes instead of time
 * keeps a pause of this process from looking like a failure of the acceptor.
 */
const UNANSWERED_MAX = 5;

/**
 * An acceptor must report missing probes this many times in a row. It does so once after any short pause, and the
 * response that corrects this can wait behind votes for seconds.
 */
const LOST_PROBE_REPORTS_MIN = 3;

export class Acceptors {
  readonly #ports: AcceptorsPorts;
  all: readonly TrackedAcceptor[] = [];
  #preferred = 0;
  #source = 0;
  /** A bit set, by position, of the acceptors that have finished listing their logs since this learner started. */
  #named = 0;
  #hasKnown = false;

  constructor(ports: AcceptorsPorts) {
    this.#ports = ports;
    this.begin(ports.ids, ports.preferred);
  }

  /** Resets the state for the acceptors of a new configuration, none of which is connected yet. */
  begin(ids: readonly number[], preferred: number): void {
    this.#source = this.#preferred = preferred;
    this.#named = 0;
    this.all = ids.map((id, position) => ({
      position,
      id,
      state: 'down',
      start: undefined,
      reason: 'not connected yet',
      lastFrameAt: -Infinity,
      unanswered: 0,
      lostProbes: undefined,
      slowUntil: -Infinity,
      memberList: 0,
    }));
  }

  /** The position of the acceptor that sends values. */
  get source(): number {
    return this.#source;
  }

  /** A bit set, by position, of the acceptors in state `heard`. */
  get connected(): number {
    return this.all.reduce((set, { state, position }) => (state === 'heard' ? set | (1 << position) : set), 0);
  }

  /**
   * A bit set of the connected acceptors that also answer probes. A stream can stay open while nothing gets through.
   */
  get answering(): number {
    return this.all.reduce((set, each) => (answers(each) ? set | (1 << each.position) : set), 0);
  }

  /**
   * Returns true if a phase-2 quorum of acceptors answers, which this learner needs to learn values. Otherwise returns
   * a message that explains what is missing; `trouble` supplies an acceptor's connection error. Linearizable reads need
   * a phase-1 quorum, and check that themselves.
   */
  checkQuorum(quorum: QuorumSystem, trouble: (acceptor: number) => string | undefined): true | string {
    if (quorum.isPhase2(this.answering)) return true;
    const whyNot = ({ state, position, reason, unanswered }: TrackedAcceptor): string =>
      state === 'heard'
        ? `it is connected, but has not answered the last ${unanswered} probes`
        : (trouble(position) ?? reason);
    const why = this.all
      .filter((each) => !answers(each))
      .map((each) => `acceptor ${each.id}: ${whyNot(each)}`)
      .join('; ');
    return `${bitCount(this.answering)} of ${quorum.size} acceptors respond, and a quorum is needed (${quorum.name}); ${why}`;
  }

  /**
   * Checks the outgoing direction: returns a message if, without the acceptors that report receiving nothing from this
   * learner, no phase-2 quorum is left; otherwise true. Only such explicit reports count, because missing responses may
   * just be delayed behind votes, at all learners at once.
   */
  checkProbesArrive(quorum: QuorumSystem): true | string {
    const unreached = this.all.filter(
      ({ lostProbes }) =>
        lostProbes !== undefined && lostProbes.reports >= LOST_PROBE_REPORTS_MIN && lostProbes.probes >= UNANSWERED_MAX,
    );
    if (
      unreached.length === 0 ||
      quorum.isPhase2(unreached.reduce((set, each) => set & ~(1 << each.position), this.answering))
    )
      return true;
    return `its messages reach no quorum (${quorum.name}); ${unreached.map(({ id }) => `acceptor ${id} does not hear it`).join('; ')}`;
  }

  /**
   * Whether a phase-1 quorum of acceptors has listed its logs since this learner started. Until then, a learner on an
   * empty disk cannot know what it lacks. A phase-2 quorum would not be enough: two of those need not intersect, so one
   * may have chosen and trimmed a log that the other has never seen.
   */
  knowsAllLogs(quorum: QuorumSystem): boolean {
    // Once true, this stays true across reconfigurations.
    return (this.#hasKnown ||= quorum.isPhase1(this.#named));
  }

  /**
   * Records an acceptor's echo of this learner's heartbeat. A `pulse` of 0 means that the acceptor receives no
   * heartbeats.
   */
  onPulse(acceptor: number, pulse: number): void {
    const from = this.all[acceptor];
    if (from === undefined) return;
    const { reports = 0, probes = 0 } = from.lostProbes ?? {};
    from.lostProbes = pulse > 0 ? undefined : { reports: reports + 1, probes };
  }

  /** Builds the first message of a new stream to an acceptor. */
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

  /**
   * R5: the acceptor disks that this learner trusts. From the second configuration on, the configuration itself lists
   * them.
   */
  get #roster(): Disks | undefined {
    const later = this.#ports.replica.known.later();
    return later === undefined ? this.#ports.replica.known.roster() : rosterOf(later);
  }

  /**
   * Sends a message to an acceptor. Returns false without sending if the acceptor is not connected, or may not receive
   * reports yet.
   */
  send(acceptor: number, message: FromLearner): boolean {
    const to = this.all[acceptor];
    if (to?.state !== 'heard') return false;
    const isReport = message.kind === 'held' || message.kind === 'ended';
    return (!isReport || this.#mayReportTo(to)) && this.#ports.send(acceptor, message);
  }

  /** Sends a message to all connected acceptors. */
  broadcast(message: FromLearner): void {
    for (const { position } of this.all) this.send(position, message);
  }

  /** Handles the end of the stream to an acceptor. */
  onStreamEnd(acceptor: number, reason: string): void {
    const from = this.all[acceptor];
    if (from === undefined) return;
    if (from.state !== 'down') this.#ports.log.warn({ acceptor: from.id, reason }, 'an acceptor is not heard any more');
    from.state = 'down';
    from.start = undefined;
    from.lostProbes = undefined;
    from.reason = reason;
    this.#ports.onDown(acceptor);
    this.#chooseSource();
  }

  /**
   * Handles a frame from an acceptor. Its messages are passed on only if the acceptor's welcome passed the disk checks
   * (R5).
   */
  onFrame(acceptor: number, frame: FollowFrame): void {
    const from = this.all[acceptor];
    if (from === undefined) return;
    from.lastFrameAt = this.#ports.clock.now();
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

  #onTip(from: TrackedAcceptor, tip: Tip): void {
    if (tip.id !== PROBE_ID) return this.#ports.onTip(from.position, tip);
    if (tip.isIncomplete === true) return;
    const bit = 1 << from.position;
    if ((this.#named & bit) === 0) this.#ports.soon(() => (this.#named |= this.all.includes(from) ? bit : 0));
  }

  #onMembers(from: TrackedAcceptor, members: ClusterMembers): void {
    const { replica, onMembers, onFatal } = this.#ports;
    from.memberList = Math.max(from.memberList, members.number);
    if (members.number <= (replica.known.members()?.number ?? 0)) return;
    replica.known.setMembers(members);
    replica.save().catch(onFatal);
    onMembers(members);
  }

  /**
   * R18: whether this learner may report its durable positions to an acceptor. An acceptor with an older list of
   * members could count the report together with the last one of a removed learner, and trim too early. And acceptors
   * discard the reports of a learner that is not on the list.
   */
  #mayReportTo({ memberList }: TrackedAcceptor): boolean {
    const { replica, id } = this.#ports;
    const list = replica.known.members();
    return list === undefined || (memberList >= list.number && findMember(list, { role: 'learner', id }) !== undefined);
  }

  /**
   * Sends every acceptor a probe, whose response shows that it is reachable. The probe also shows the acceptor that
   * this learner is alive. Call this every tick.
   */
  probe(): void {
    for (const each of this.all) {
      each.unanswered++;
      if (each.lostProbes !== undefined) each.lostProbes.probes++;
      this.send(each.position, PROBE);
    }
  }

  /**
   * Switches to another source of values if the current one is slow. Call this about once a second; `isBehind` means
   * that slots are missing.
   */
  tick(isBehind: boolean): void {
    const source = this.all[this.#source];
    const newest = Math.max(...this.all.map(({ lastFrameAt }) => lastFrameAt));
    if (isBehind && source !== undefined && newest - source.lastFrameAt > SLOW_MS)
      source.slowUntil = this.#ports.clock.now() + SLOW_FOR_MS;
    this.#chooseSource();
  }

  #onWelcome(from: TrackedAcceptor, welcome: Welcome): void {
    const { replica, log, onFatal, onUp } = this.#ports;
    const roster = this.#roster;
    // The acceptor compares rosters too, but this learner may have sent its hello before it knew any roster.
    if (roster !== undefined && welcome.roster !== undefined && !sameDisks(roster, welcome.roster))
      return this.#ignore(from, foreignLearner(roster, welcome.roster));
    const before = replica.known.remembered(from.id);
    const kept = remember(before, welcome);
    if (!sameStart(kept, welcome)) {
      // R5: the acceptor is an earlier start than the one on record, or its disk holds less than it once reported.
      // Ignore all its messages.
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
    if (first !== undefined) replica.known.setRoster(first);
    if (kept !== before || first !== undefined) {
      replica.known.remember(from.id, kept);
      // R5: save the record now. If all logs are idle, the next regular save may be a long time away.
      replica.save().catch(onFatal);
    }
    this.#chooseSource();
    onUp(from.position);
    // An acceptor lists its logs after its next sync. The response to this probe follows that list, and so marks its
    // end.
    if ((this.#named & (1 << from.position)) === 0) this.send(from.position, PROBE);
  }

  #ignore(from: TrackedAcceptor, reason: string): void {
    from.state = 'contradicted';
    from.reason = reason;
    this.#ports.log.error({ acceptor: from.id, reason }, 'an acceptor is ignored');
  }

  /**
   * Picks the source of values: the first connected acceptor from the preferred one on, avoiding slow ones if possible.
   * If none is connected, the source stays.
   */
  #chooseSource(): void {
    const now = this.#ports.clock.now();
    const { length } = this.all;
    for (const takesSlow of [false, true])
      for (let i = 0; i < length; i++) {
        const position = (this.#preferred + i) % length;
        const candidate = this.all[position];
        if (candidate?.state !== 'heard' || (!takesSlow && candidate.slowUntil > now)) continue;
        this.#switchSource(position);
        return;
      }
  }

  #switchSource(position: number): void {
    const before = this.#source;
    if (position === before) return;
    this.#source = position;
    this.send(position, { kind: 'wish', values: true });
    this.send(before, { kind: 'wish', values: false });
  }
}

function answers({ state, unanswered }: TrackedAcceptor): boolean {
  return state === 'heard' && unanswered < UNANSWERED_MAX;
}
