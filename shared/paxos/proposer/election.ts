/**
 * Which proposers are alive, and which logs they lead, as far as heartbeats tell. Safety does not depend on it: a wrong
 * guess costs a message.
 */
import { beatOf } from '../../base/ticker.ts';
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
  /** After this long without a heartbeat it counts as dead. Drawn again each time that it comes back. Milliseconds. */
  silenceMs: number;
  readonly led: Map<string, Ballot>;
  ledDigest: number;
  /** When it was last asked for all that it leads. It is not asked again before the answer can have come. */
  askedAt: number;
}

export class Election {
  /** While this is true, this proposer is first in line for logs, together with the peers that say the same of themselves. */
  isPreferred = false;
  readonly #ctx: Context;
  readonly #peers = new Map<number, Peer>();
  readonly #led = new Map<string, Ballot>();
  #ledDigest = 0;
  #added: LedLog[] = [];
  #removed: string[] = [];
  /** The period in which the last heartbeat was sent. */
  #beat = -1;
  #lateMs = 0;

  constructor(ctx: Context, peers: readonly number[]) {
    this.#ctx = ctx;
    for (const id of peers) this.add(id);
  }

  /** Adds a proposer to the list. It counts as alive after its first heartbeat. */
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

  /** The live peer that says it leads the log. */
  ledBy(log: string): number | undefined {
    for (const peer of this.#peers.values()) if (peer.alive && peer.led.has(log)) return peer.id;
    return undefined;
  }

  /** The ballot at which a peer says that it leads the log. */
  ballotOf(proposer: number, log: string): Ballot | undefined {
    return this.#peers.get(proposer)?.led.get(log);
  }

  /** Tells a leader of the peers that say that they lead its log. */
  passClaimsTo(leader: { readonly log: string; onClaim(peer: number, ballot: Ballot): void }): void {
    for (const { id, led } of this.#peers.values()) {
      const ballot = led.get(leader.log);
      if (ballot !== undefined) leader.onClaim(id, ballot);
    }
  }

  /** The live proposer that is first in line for a log without a leader. `without`: another one than this proposer. */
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

  /** This proposer leads nothing any more. One message tells each peer, however many logs it led. */
  clearLed(): void {
    this.#led.clear();
    [this.#ledDigest, this.#added, this.#removed] = [0, [], []];
    for (const peer of this.#peers.values()) this.#sendLedChange(peer.id, true, [], []);
  }

  /** Tells the peers which logs this proposer began or ceased to lead since the last time. */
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

  // ── what the peers say ─────────────────────────────────────────────────────────────────────────────────────────────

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

  /** The stream to a peer broke, and no process listens there. Returns the logs that it led. */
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

  /** A peer may turn out to be silent before the next heartbeat is due. */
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
   * The members are overloaded, so heartbeats may be this much later. Taking over all logs of a live peer would add to
   * the load.
   */
  allowLate(ms: number): void {
    this.#lateMs = ms;
  }

  /** This process stood still, so the silence of the others proves nothing. */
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

/** The question may be lost, so it is repeated. An unreachable acceptor must not keep that up for ever. */
const REPEATS_MAX = 3;

/**
 * What peers claim about a log that this proposer leads, and the question that its leader asks the acceptors about
 * that.
 */
export class Claims {
  /** By peer: its last claim about which the acceptors were asked. */
  readonly #last = new Map<number, Ballot>();
  #question: { askedAt: number; repeats: number; answered: number } | undefined;

  get awaitsAnswers(): boolean {
    return this.#question !== undefined;
  }

  /** True if the claim is new: the caller then asks all acceptors. */
  add(peer: number, ballot: Ballot, now: number): boolean {
    const last = this.#last.get(peer);
    // A claim below the peer's last one is new, too: its ballots can fall after a restart, and in a new configuration.
    if (last !== undefined && sameBallot(ballot, last)) return false;
    this.#last.set(peer, ballot);
    this.#question = { askedAt: now, repeats: 0, answered: 0 };
    return true;
  }

  onAnswer(acceptor: number): void {
    if (this.#question !== undefined) this.#question.answered |= 1 << acceptor;
  }

  /** The connected acceptors that are to be asked again now. */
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
