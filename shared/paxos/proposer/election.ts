/**
 * Tracks, from heartbeats, which proposers are alive and which logs they lead. Safety does not depend on it: a wrong
 * guess only costs a message.
 */
import { beatOf } from '#shared/base/ticker.ts';
import { formatBallot, sameBallot, type Ballot } from '../ballot.ts';
import { firstLeader, hash32 } from '../hash.ts';
import { LED_PAGE, type Heartbeat, type LedChange, type LedLog } from '../peers.ts';
import { note, type Context } from './context.ts';

interface Peer {
  readonly id: number;
  alive: boolean;
  isPreferred: boolean;
  incarnation: string;
  heartbeatAt: number;
  /**
   * Milliseconds without a heartbeat after which the peer counts as dead. A new random value is drawn each time the
   * peer comes back.
   */
  silenceMs: number;
  readonly led: Map<string, Ballot>;
  ledDigest: number;
  /**
   * When the peer was last asked for the complete list of its logs. It is not asked again until that request has timed
   * out.
   */
  askedAt: number;
}

export class Election {
  /**
   * Whether this proposer is in the preferred zone and able to lead. Logs without a leader go to preferred proposers if
   * any is alive.
   */
  isPreferred = false;
  readonly #ctx: Context;
  readonly #peers = new Map<number, Peer>();
  readonly #led = new Map<string, Ballot>();
  #ledDigest = 0;
  #added: LedLog[] = [];
  #removed: string[] = [];
  /** The number of the heartbeat period in which the last heartbeat was sent. */
  #beat = -1;
  #lateMs = 0;

  constructor(ctx: Context, peers: readonly number[]) {
    this.#ctx = ctx;
    for (const id of peers) this.add(id);
  }

  /** Adds a peer. It counts as alive only after its first heartbeat. */
  add(id: number): void {
    if (id === this.#ctx.self.proposer || this.#peers.has(id)) return;
    this.#peers.set(id, {
      id,
      alive: false,
      isPreferred: false,
      incarnation: '',
      heartbeatAt: -Infinity,
      silenceMs: 0,
      led: new Map(),
      ledDigest: 0,
      askedAt: -Infinity,
    });
  }

  /** Removes a peer from the list. Returns the logs that it led. */
  forget(id: number): LedLog[] {
    const peer = this.#peers.get(id);
    if (peer === undefined) return [];
    this.#peers.delete(id);
    return peer.alive ? this.#silent(peer, 'silent') : [];
  }

  isAlive(proposer: number): boolean {
    return proposer === this.#ctx.self.proposer || this.#peers.get(proposer)?.alive === true;
  }

  /** Returns the live peer that claims to lead the log, if any. */
  ledBy(log: string): number | undefined {
    for (const peer of this.#peers.values()) if (peer.alive && peer.led.has(log)) return peer.id;
    return undefined;
  }

  /** Returns the ballot at which a peer claims to lead the log, if it does. */
  ballotOf(proposer: number, log: string): Ballot | undefined {
    return this.#peers.get(proposer)?.led.get(log);
  }

  /** Calls `leader.onClaim` for each peer that claims to lead the same log. */
  passClaimsTo(leader: { readonly log: string; onClaim(peer: number, ballot: Ballot): void }): void {
    for (const { id, led } of this.#peers.values()) {
      const ballot = led.get(leader.log);
      if (ballot !== undefined) leader.onClaim(id, ballot);
    }
  }

  /**
   * Returns the live proposer that should campaign for a log without a leader. Pass `'self'` to exclude this proposer.
   */
  first(log: string, without?: 'self'): number | undefined {
    const live: Pick<Peer, 'id' | 'isPreferred'>[] = [...this.#peers.values()].filter((peer) => peer.alive);
    if (without === undefined) live.push({ id: this.#ctx.self.proposer, isPreferred: this.isPreferred });
    const preferred = live.filter((each) => each.isPreferred);
    const ids = (preferred.length > 0 ? preferred : live).map(({ id }) => id);
    return ids.length === 0 ? undefined : firstLeader(log, ids);
  }

  /** Whether a live peer is preferred as a leader, and this proposer is not. */
  get isOutranked(): boolean {
    return !this.isPreferred && this.#peers.values().some((peer) => peer.alive && peer.isPreferred);
  }

  get ledLogs(): ReadonlyMap<string, Ballot> {
    return this.#led;
  }

  *peers(): IterableIterator<{ id: number; alive: boolean; led: number }> {
    for (const peer of this.#peers.values()) yield { id: peer.id, alive: peer.alive, led: peer.led.size };
  }

  // ── what this proposer leads ───────────────────────────────────────────────────────────────────────────────────────

  /** Notes at which ballot this proposer leads the log; undefined if it does not. */
  setLed(log: string, ballot: Ballot | undefined): void {
    const old = this.#led.get(log);
    if (old === ballot) return;
    if (old !== undefined) {
      this.#ledDigest ^= ledHash(log, old);
      this.#led.delete(log);
      if (ballot === undefined) this.#removed.push(log);
    }
    if (ballot !== undefined) {
      this.#ledDigest ^= ledHash(log, ballot);
      this.#led.set(log, ballot);
      this.#added.push({ log, ballot });
    }
  }

  /**
   * Records that this proposer leads no log any more. Each peer gets a single message, however many logs there were.
   */
  clearLed(): void {
    this.#led.clear();
    [this.#ledDigest, this.#added, this.#removed] = [0, [], []];
    for (const peer of this.#peers.values()) this.#sendLedChange(peer.id, true, [], []);
  }

  /** Sends the peers the logs that this proposer has begun or ceased to lead since the last call. */
  announce(): void {
    if (this.#added.length === 0 && this.#removed.length === 0) return;
    for (const peer of this.#peers.values()) this.#sendLedChange(peer.id, false, this.#added, this.#removed);
    this.#added = [];
    this.#removed = [];
  }

  #sendLedChange(to: number, full: boolean, added: readonly LedLog[], removed: readonly string[]): void {
    let first = full;
    for (let i = 0; first || i < Math.max(added.length, removed.length); i += LED_PAGE) {
      const page = { added: added.slice(i, i + LED_PAGE), removed: removed.slice(i, i + LED_PAGE) };
      this.#ctx.out.push({ kind: 'to-peer', to, message: { kind: 'led-change', full: first, ...page } });
      first = false;
    }
  }

  /** Answers a peer that asks for all logs that this proposer leads. */
  onLedQuestion(from: number): void {
    if (!this.#peers.has(from)) return;
    this.#sendLedChange(
      from,
      true,
      [...this.#led].map(([log, ballot]) => ({ log, ballot })),
      [],
    );
  }

  // ── messages from peers ────────────────────────────────────────────────────────────────────────────────────────────

  onHeartbeat(message: Heartbeat): void {
    const peer = this.#peers.get(message.proposer);
    if (peer === undefined) return;
    if (peer.incarnation !== message.incarnation) {
      peer.incarnation = message.incarnation;
      peer.led.clear();
      peer.ledDigest = 0;
    }
    this.#markAlive(peer);
    peer.isPreferred = message.isPreferred === true;
    const differs = message.ledCount !== peer.led.size || message.ledDigest !== peer.ledDigest;
    if (!differs || this.#ctx.now - peer.askedAt < this.#ctx.options.timeoutMs) return;
    peer.askedAt = this.#ctx.now;
    this.#ctx.out.push({ kind: 'to-peer', to: peer.id, message: { kind: 'led?' } });
  }

  onLedChange(from: number, message: LedChange): void {
    const peer = this.#peers.get(from);
    if (peer === undefined) return;
    if (message.full) {
      peer.led.clear();
      peer.ledDigest = 0;
    }
    for (const log of message.removed) forget(peer, log);
    for (const { log, ballot } of message.added) {
      forget(peer, log);
      peer.led.set(log, ballot);
      peer.ledDigest ^= ledHash(log, ballot);
    }
  }

  #markAlive(peer: Peer): void {
    const { now, random, options } = this.#ctx;
    peer.heartbeatAt = now;
    if (peer.alive) return;
    peer.alive = true;
    peer.silenceMs = options.silenceMsMin + random * (options.silenceMsMax - options.silenceMsMin);
    note(this.#ctx, { kind: 'peer', proposer: peer.id, change: 'up' });
  }

  /** Marks a peer as dead because its address refuses connections. Returns the logs that it led. */
  onRefused(id: number): LedLog[] {
    const peer = this.#peers.get(id);
    return peer?.alive === true ? this.#silent(peer, 'refused') : [];
  }

  #silent(peer: Peer, change: 'silent' | 'refused'): LedLog[] {
    peer.alive = false;
    note(this.#ctx, { kind: 'peer', proposer: peer.id, change });
    const orphans = [...peer.led].map(([log, ballot]) => ({ log, ballot }));
    peer.led.clear();
    peer.ledDigest = 0;
    return orphans;
  }

  // ── time ───────────────────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Whether a live peer could reach its silence timeout within one heartbeat interval, so that frequent ticks are
   * needed.
   */
  get missesHeartbeat(): boolean {
    const { now, options } = this.#ctx;
    for (const { alive, heartbeatAt: heardAt, silenceMs } of this.#peers.values())
      if (alive && now - heardAt > silenceMs - options.heartbeatMs) return true;
    return false;
  }

  /** Sends heartbeats that are due. Returns the peers that fell silent, with the logs that they led. */
  onTick(): { readonly peer: number; readonly led: LedLog[] }[] {
    const { now, options, self } = this.#ctx;
    const beat = beatOf(now, options.heartbeatMs);
    if (beat !== this.#beat) {
      this.#beat = beat;
      const heartbeat: Heartbeat = {
        kind: 'heartbeat',
        proposer: self.proposer,
        incarnation: self.incarnation,
        ledCount: this.#led.size,
        ledDigest: this.#ledDigest,
        ...(this.isPreferred && !this.#ctx.isDraining && { isPreferred: true }),
      };
      for (const peer of this.#peers.values()) this.#ctx.out.push({ kind: 'to-peer', to: peer.id, message: heartbeat });
      if (this.#led.size > 0) this.#ctx.out.push({ kind: 'to-acceptor', to: undefined, message: { kind: 'alive' } });
    }
    const silent: { peer: number; led: LedLog[] }[] = [];
    for (const peer of this.#peers.values()) {
      if (peer.alive && now - peer.heartbeatAt >= peer.silenceMs + this.#lateMs)
        silent.push({ peer: peer.id, led: this.#silent(peer, 'silent') });
    }
    return silent;
  }

  /**
   * Extends the silence timeout by `ms` because the members are overloaded. Taking over all logs of a peer that is only
   * slow would add to the load.
   */
  allowLate(ms: number): void {
    this.#lateMs = ms;
  }

  /** Restarts every peer's silence timeout. This process was paused, so the lack of heartbeats proves nothing. */
  onPause(): void {
    for (const peer of this.#peers.values()) peer.heartbeatAt = this.#ctx.now;
  }
}

function forget(peer: Peer, log: string): void {
  const old = peer.led.get(log);
  if (old === undefined) return;
  peer.led.delete(log);
  peer.ledDigest ^= ledHash(log, old);
}

function ledHash(log: string, ballot: Ballot): number {
  return hash32(`${log}@${formatBallot(ballot)}`) | 0;
}

/**
 * Maximum number of times that a leader repeats its check of a claim. Messages can be lost, but an unreachable acceptor
 * must not cause endless repeats.
 */
const REPEATS_MAX = 3;

/**
 * Tracks the claims of peers to a log that this proposer leads. For each new claim, the leader asks the acceptors
 * whether it has been deposed.
 */
export class Claims {
  /** For each peer, the last claimed ballot that was checked with the acceptors. */
  readonly #last = new Map<number, Ballot>();
  #question: { askedAt: number; repeats: number; answered: number } | undefined;

  get awaitsAnswers(): boolean {
    return this.#question !== undefined;
  }

  /** Records a claim. Returns true if it is new, in which case the caller must ask all acceptors. */
  add(peer: number, ballot: Ballot, now: number): boolean {
    const last = this.#last.get(peer);
    // A lower ballot than the peer's last claim also counts as new: ballots can fall after a restart or in a new
    // configuration.
    if (last !== undefined && sameBallot(ballot, last)) return false;
    this.#last.set(peer, ballot);
    this.#question = { askedAt: now, repeats: 0, answered: 0 };
    return true;
  }

  onAnswer(acceptor: number): void {
    if (this.#question !== undefined) this.#question.answered |= 1 << acceptor;
  }

  /** Returns the connected acceptors that have not replied in time and must be asked again. */
  onTick({ now, options, quorum, down }: Context): number[] {
    const question = this.#question;
    if (question === undefined || now - question.askedAt < 2 * options.timeoutMs) return [];
    const all = Array.from({ length: quorum.size }, (_, acceptor) => acceptor);
    const silent = all.filter((acceptor) => ((question.answered | down) & (1 << acceptor)) === 0);
    question.askedAt = now;
    if (silent.length === 0 || ++question.repeats === REPEATS_MAX) this.#question = undefined;
    return silent;
  }
}
