/**
 * Measures how late the replies and heartbeats of other members are, so that the proposer's timeouts can adapt. A
 * cluster that is short of CPU, overloaded or far apart then gets slower but keeps its leaders. Only messages that
 * arrive are measured, so a dead member does not lengthen any timeout.
 */
import { RoundTrip } from '#shared/base/timing.ts';
import type { Timing } from '#shared/base/timing.ts';
import { sameBallot } from '#shared/paxos/ballot.ts';
import type { Accept, FromAcceptor, Prepare, ToAcceptor } from '#shared/paxos/messages.ts';
import type { PeerMessage } from '#shared/paxos/peers.ts';
import type { QuorumSystem } from '#shared/paxos/quorum/quorum.ts';

/** The milliseconds that are added to the configured timeouts for replies (`roundMs`) and heartbeats (`silenceMs`). */
export interface Slack {
  readonly roundMs: number;
  readonly silenceMs: number;
}

/**
 * An adaptive timeout of twice the worst recent delay. Only the worst delay of each period is passed to `RoundTrip`,
 * because the burst of quick replies after a stall would average the stall away. The timeout at most doubles per tick,
 * so that a single outage does not slow down the next failover.
 */
class Limit {
  readonly #timing: Timing;
  #roundTrip: RoundTrip;
  #sinceTickMs: number | undefined;
  #worstMs: number | undefined;
  #periodAt = 0;

  constructor(timing: Timing) {
    this.#timing = timing;
    this.#roundTrip = new RoundTrip(timing);
  }

  get ms(): number {
    return Math.max(this.#roundTrip.timeoutMs, this.#worstMs ?? 0);
  }

  get slackMs(): number {
    return Math.max(0, this.ms - this.#timing.roundMs);
  }

  measured(ms: number): void {
    this.#sinceTickMs = Math.max(this.#sinceTickMs ?? 0, ms);
  }

  tick(now: number): void {
    const { stallMs } = this.#timing;
    if (this.#sinceTickMs !== undefined)
      this.#worstMs = Math.max(this.#worstMs ?? 0, Math.min(2 * this.#sinceTickMs, 2 * this.ms, stallMs));
    this.#sinceTickMs = undefined;
    // Without measurements, use a long period, so that the timeout falls slowly: a slow cluster is probably still slow
    // after being idle.
    if (now - this.#periodAt < (this.#worstMs === undefined ? stallMs : this.ms)) return;
    // Reset the average after a whole period of prompt replies. Otherwise a past outage would slow down elections for
    // minutes.
    if ((this.#worstMs ?? Infinity) <= this.#timing.roundMs) this.#roundTrip = new RoundTrip(this.#timing);
    this.#roundTrip.measured(this.#worstMs ?? 0);
    this.#worstMs = undefined;
    this.#periodAt = now;
  }
}

/** Measures the latency of a sample of requests, including those that their sender has already timed out. */
class Stopwatch<Request> {
  readonly limit: Limit;
  readonly #timing: Timing;
  /**
   * The sampled requests, oldest first. `answered` is the bit mask of the members that have replied to this request or
   * a later one.
   */
  readonly #timed: { readonly request: Request; readonly at: number; answered: number }[] = [];

  constructor(timing: Timing) {
    this.limit = new Limit(timing);
    this.#timing = timing;
  }

  sent(request: Request, now: number): void {
    const { roundMs, stallMs } = this.#timing;
    if (now - (this.#timed.at(-1)?.at ?? -Infinity) < roundMs / 2) return;
    while (now - (this.#timed[0]?.at ?? now) > stallMs) this.#timed.shift();
    this.#timed.push({ request, at: now, answered: 0 });
  }

  /**
   * Records a member's reply. `answers` tests whether the reply is for a given request. A request is no longer timed
   * once the members that replied satisfy `isEnough`, because a single slow acceptor delays no round.
   */
  onResponse(
    member: number,
    answers: (request: Request) => boolean,
    isEnough: (members: number) => boolean,
    now: number,
  ): void {
    const timed = this.#timed;
    if (timed.length === 0) return;
    const bit = 1 << member;
    const match = timed.findLastIndex(({ request }) => answers(request));
    // If the reply matches no sampled request, the member is working through a backlog, so measure how long its oldest
    // sampled request has waited. If it matches one, the member's earlier unanswered requests were lost.
    const awaited = timed[match] ?? timed.find(({ answered }) => (answered & bit) === 0);
    if (awaited !== undefined) this.limit.measured(now - awaited.at);
    for (const each of timed.slice(0, match + 1)) each.answered |= bit;
    while (timed[0] !== undefined && isEnough(timed[0].answered)) timed.shift();
  }
}

interface Peer {
  readonly incarnation: string;
  heartbeatAt: number;
  readonly silence: Limit;
  /** Times the proposals forwarded to this peer, by the ids of their messages. */
  readonly forwards: Stopwatch<number>;
}

export class Delays {
  readonly #timing: Timing;
  readonly #silenceMs: number;
  #acceptors: Stopwatch<Pick<Prepare | Accept, 'log' | 'ballot'> & { readonly first: number | undefined }>;
  readonly #peers = new Map<number, Peer>();
  /** The recent pauses of this process: when each ended, and how long it lasted. */
  #pauses: { readonly at: number; readonly ms: number }[] = [];
  #tickAt: number | undefined;

  /** `silenceMs` is the minimum time without heartbeats before a peer counts as dead. */
  constructor(timing: Timing, silenceMs: number) {
    this.#timing = timing;
    this.#silenceMs = silenceMs;
    this.#acceptors = new Stopwatch(timing);
  }

  /** Discards the measurements of the acceptors after a change of configuration. */
  forgetAcceptors(): void {
    this.#acceptors = new Stopwatch(this.#timing);
  }

  toAcceptors(message: ToAcceptor, now: number): void {
    if (message.kind !== 'prepare' && message.kind !== 'accept') return;
    const first = message.kind === 'accept' ? message.first : undefined;
    this.#acceptors.sent({ log: message.log, ballot: message.ballot, first }, now);
  }

  fromAcceptor(acceptor: number, message: FromAcceptor, quorum: QuorumSystem, now: number): void {
    this.#acceptors.onResponse(
      acceptor,
      ({ log, ballot, first }) => log === message.log && sameBallot(ballot, message.ballot) && covers(message, first),
      quorum.isPhase2,
      now,
    );
  }

  toPeer(id: number, message: PeerMessage, now: number): void {
    if (message.kind === 'forward') this.#peers.get(id)?.forwards.sent(message.id, now);
  }

  fromPeer(id: number, message: PeerMessage, now: number): void {
    const peer = this.#peers.get(id);
    // Measure only successful answers. A leader that only refuses is stuck rather than slow, and must not lengthen the
    // timeout.
    if (message.kind === 'forwarded' && message.answer.kind === 'chosen')
      peer?.forwards.onResponse(0, (sent) => sent === message.id, Boolean, now);
    if (message.kind !== 'heartbeat') return;
    const { incarnation } = message;
    if (peer?.incarnation === incarnation) {
      peer.silence.measured(Math.max(0, now - peer.heartbeatAt - this.#timing.heartbeatMs));
      peer.heartbeatAt = now;
      return;
    }
    const silence = new Limit({ ...this.#timing, roundMs: this.#silenceMs });
    this.#peers.set(id, { incarnation, heartbeatAt: now, silence, forwards: new Stopwatch(this.#timing) });
  }

  /** Updates the timeouts and returns the current slack. Call it at least once per heartbeat interval. */
  tick(now: number): Slack {
    this.#acceptors.limit.tick(now);
    let roundMs = this.#acceptors.limit.slackMs;
    let silenceMs = 0;
    const pausedMs = this.#pausedMs(now);
    for (const { silence, forwards, heartbeatAt: heardAt } of this.#peers.values()) {
      silence.tick(now);
      forwards.limit.tick(now);
      if (now - heardAt > 2 * silence.ms + pausedMs) continue;
      silenceMs = Math.max(silenceMs, silence.slackMs);
      // If a peer's heartbeats are late, its replies are late too, so extend the round timeout as well.
      roundMs = Math.max(roundMs, silence.slackMs, forwards.limit.slackMs);
    }
    return { roundMs: Math.round(roundMs + pausedMs), silenceMs: Math.round(silenceMs + pausedMs) };
  }

  /**
   * Returns the total length of this process's recent pauses. It is added to the timeouts until the requests that were
   * pending during a pause have ended, so that other members are not blamed for the pause.
   */
  #pausedMs(now: number): number {
    const ms = now - (this.#tickAt ?? now);
    this.#tickAt = now;
    if (ms > 2 * this.#timing.heartbeatMs) this.#pauses.push({ at: now, ms });
    if (this.#pauses.length === 0) return 0;
    this.#pauses = this.#pauses.filter(({ at }) => now - at < 2 * this.#acceptors.limit.ms);
    const sumMs = this.#pauses.reduce((sum, pause) => sum + pause.ms, 0);
    // Cap the sum, because requests that begin now get the same extended timeout and keep it.
    return Math.min(sumMs, this.#timing.stallMs);
  }
}

/** Whether the message replies to the Accept that begins at slot `first`, or to a Prepare if `first` is undefined. */
function covers(message: FromAcceptor, first: number | undefined): boolean {
  if (message.kind === 'rejected') return true;
  if (message.kind !== 'accepted') return first === undefined;
  return first !== undefined && message.first <= first && first < message.first + message.count;
}
