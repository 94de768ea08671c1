/**
 * How late the other members are, as measured here. The proposer's time limits follow that, so a starved, overloaded or
 * distant cluster gets slower and keeps its leaders. Only what arrives is measured: a member that has stopped makes no
 * limit grow.
 */
import { RoundTrip } from '../../shared/base/timing.ts';
import type { Timing } from '../../shared/base/timing.ts';
import { sameBallot } from '../../shared/paxos/ballot.ts';
import type { Accept, FromAcceptor, Prepare, ToAcceptor } from '../../shared/paxos/messages.ts';
import type { PeerMessage } from '../../shared/paxos/peers.ts';
import type { QuorumSystem } from '../../shared/paxos/quorum/quorum.ts';

/** How much longer than the settings say answers and heartbeats may take. */
export interface Slack {
  readonly roundMs: number;
  readonly silenceMs: number;
}

/**
 * A time limit of twice the worst recent delay. `RoundTrip` gets only the worst of each period: the answers that arrive
 * in a burst after a stall would make it forget the stall. The limit at most doubles at a time, so that one outage does
 * not slow down the next failover.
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
    // What was slow is still slow after a rest, so without measurements the limit falls only slowly.
    if (now - this.#periodAt < (this.#worstMs === undefined ? stallMs : this.ms)) return;
    // A whole period of prompt answers ends an outage. Averaged away, it would slow down elections for minutes.
    if ((this.#worstMs ?? Infinity) <= this.#timing.roundMs) this.#roundTrip = new RoundTrip(this.#timing);
    this.#roundTrip.measured(this.#worstMs ?? 0);
    this.#worstMs = undefined;
    this.#periodAt = now;
  }
}

/** Times one request now and then, also if its sender has given up on it meanwhile. */
class Stopwatch<Request> {
  readonly limit: Limit;
  readonly #timing: Timing;
  /** The oldest first. `answered`: the members that have answered it or a later one, as a set of bits. */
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
   * A member has answered something. A request is done once `isEnough` have answered it: one slow acceptor delays no
   * round.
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
    // A member that answers other requests works through a queue, so the wait so far counts. One that answers a later
    // one has lost it.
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
  /** By their ids. */
  readonly forwards: Stopwatch<number>;
}

export class Delays {
  readonly #timing: Timing;
  readonly #silenceMs: number;
  #acceptors: Stopwatch<Pick<Prepare | Accept, 'log' | 'ballot'> & { readonly first: number | undefined }>;
  readonly #peers = new Map<number, Peer>();
  /** When this process went on after it had stood still, and for how long it had. */
  #pauses: { readonly at: number; readonly ms: number }[] = [];
  #tickAt: number | undefined;

  /** `silenceMs`: the least time for which a peer may be silent. */
  constructor(timing: Timing, silenceMs: number) {
    this.#timing = timing;
    this.#silenceMs = silenceMs;
    this.#acceptors = new Stopwatch(timing);
  }

  /** The acceptors are others from now on. */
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
    // A leader that only refuses is not slow, but stuck.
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

  /** To be called at least as often as heartbeats are sent. */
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
      // A peer whose heartbeats are late answers late, too.
      roundMs = Math.max(roundMs, silence.slackMs, forwards.limit.slackMs);
    }
    return { roundMs: Math.round(roundMs + pausedMs), silenceMs: Math.round(silenceMs + pausedMs) };
  }

  /**
   * The time in which this process stood still counts against nobody, until the waits that were open then have ended.
   */
  #pausedMs(now: number): number {
    const ms = now - (this.#tickAt ?? now);
    this.#tickAt = now;
    if (ms > 2 * this.#timing.heartbeatMs) this.#pauses.push({ at: now, ms });
    if (this.#pauses.length === 0) return 0;
    this.#pauses = this.#pauses.filter(({ at }) => now - at < 2 * this.#acceptors.limit.ms);
    const sumMs = this.#pauses.reduce((sum, pause) => sum + pause.ms, 0);
    // Waits that begin now get the same limit, and keep it.
    return Math.min(sumMs, this.#timing.stallMs);
  }
}

/** Whether the message answers an Accept from this slot on; without a slot, a Prepare. */
function covers(message: FromAcceptor, first: number | undefined): boolean {
  if (message.kind === 'rejected') return true;
  if (message.kind !== 'accepted') return first === undefined;
  return first !== undefined && message.first <= first && first < message.first + message.count;
}
