/**
 * Tracks, for one log, when this proposer may campaign for leadership and which other proposer it believes to lead. It
 * records how campaigns ended, and `Routing` decides from that. A wrong guess costs time, never safety.
 */
import type { Context } from './context.ts';

/** After a leader is found unresponsive, a campaign within this many milliseconds may override its grace period. */
const GRACE_IGNORED_MS = 10_000;

export class Candidacy {
  readonly #ctx: Context;
  /** The other proposer that seems to lead the log. */
  #leader: number | undefined;
  #handedOver: { readonly successor: number; readonly until: number } | undefined;
  /** The number of failed campaigns since the last successful one. */
  #failures = 0;
  /** Whether a campaign failed or this proposer was deposed, and `Routing` has not handled that yet. */
  #hasEnded = false;
  #notBefore = 0;
  /**
   * Until this time, the proposer is eager: it campaigns even without proposals, because the log was handed over to it
   * or the leader died.
   */
  #eagerUntil = -Infinity;
  /** Whether the proposer is eager only because the leader seemed dead. */
  #suspectsDeath = false;
  /** Whether acceptors rejected the last campaign because the log has a live leader. */
  #wasRefusedAsLed = false;
  /**
   * Whether the last campaign overrode the leader's grace period and failed only because of a higher ballot. That
   * leader had been unresponsive, so the next campaign overrides its grace period too, and proposals are not forwarded
   * to it again.
   */
  #wasOutbid = false;
  /** A campaign that begins before this time overrides the leader's grace period. */
  #ignoresGraceUntil = -Infinity;
  /** The value of `#failures` when `pause` last waited, so that it waits only once per failure. */
  #pausedAfter = 0;

  constructor(ctx: Context) {
    this.#ctx = ctx;
  }

  // ── what happened ──────────────────────────────────────────────────────────────────────────────────────────────────

  /** Records that a campaign begins. Returns whether the campaign may override the leader's grace period. */
  begin(): boolean {
    const { ignoresGrace } = this;
    this.respectGrace();
    this.#wasRefusedAsLed = false;
    return ignoresGrace;
  }

  /**
   * Records the leader that an acceptor reported in a rejection. `isRefusal` is true if that leader was the reason for
   * the rejection.
   */
  onLeaderNamed(leader: number | undefined, isRefusal: boolean): void {
    this.#leader = leader;
    if (isRefusal) this.#wasRefusedAsLed = true;
  }

  onCampaignFailed(wasOutbid: boolean): void {
    this.#failures++;
    this.#hasEnded = true;
    this.#wasOutbid = wasOutbid && !this.#wasRefusedAsLed;
  }

  onElected(): void {
    this.#failures = 0;
    this.#wasOutbid = false;
    this.#leader = undefined;
    this.#eagerUntil = -Infinity;
  }

  onDeposed(): void {
    this.#failures = 1;
    this.#hasEnded = true;
  }

  /**
   * Called when a peer reports a leader whose heartbeats do not reach this proposer. That counts as a failed campaign.
   */
  onLeaderUnreachable(): void {
    this.#failures++;
    if (this.#failures >= 2) this.ignoreGrace();
  }

  /**
   * Called when a live peer claims to lead the log. Stop campaigning to replace a leader that seemed dead: acceptors
   * would reject every campaign, and proposals would wait here meanwhile.
   */
  onLeaderAlive(): void {
    if (this.#suspectsDeath) this.#eagerUntil = -Infinity;
  }

  /** Called when the log is stopped or ended at this proposer. */
  onStopped(): void {
    this.#eagerUntil = -Infinity;
  }

  /** Returns whether a campaign has failed or this proposer was deposed since the last call. */
  takeEnd(): boolean {
    const hasEnded = this.#hasEnded;
    this.#hasEnded = false;
    return hasEnded;
  }

  // ── who leads instead ──────────────────────────────────────────────────────────────────────────────────────────────

  /** The other proposer that seems to lead the log. */
  get leader(): number | undefined {
    return this.#leader;
  }

  /** The leader that acceptors named when they refused the last campaign. */
  get refusedFor(): number | undefined {
    return this.#wasRefusedAsLed ? this.#leader : undefined;
  }

  follow(leader: number | undefined): void {
    this.#leader = leader;
  }

  /** Records that the log was handed over to `successor`, which should be elected before time `until`. */
  handOver(successor: number, until: number): void {
    this.#leader = successor;
    this.#handedOver = { successor, until };
    // Cancel any request to take over that arrived while this proposer was still the leader.
    this.#eagerUntil = -Infinity;
  }

  /** The proposer that was just given the log, if any. */
  get successor(): number | undefined {
    const { successor, until = 0 } = this.#handedOver ?? {};
    return successor === this.#leader && this.#ctx.now < until ? successor : undefined;
  }

  /**
   * Called when a peer forwards a proposal, which shows that the peer does not lead the log. The successor of a
   * hand-over is exempt: it may have sent the proposal before it got the log.
   */
  onForward(proposer: number): void {
    if (proposer !== this.successor) this.unfollow(proposer);
  }

  /** Stops regarding `proposer` as the leader of the log. */
  unfollow(proposer: number): void {
    if (this.#leader === proposer) this.#leader = undefined;
  }

  // ── when to campaign ───────────────────────────────────────────────────────────────────────────────────────────────

  get failures(): number {
    return this.#failures;
  }

  get wasRefusedAsLed(): boolean {
    return this.#wasRefusedAsLed;
  }

  get wasOutbid(): boolean {
    return this.#wasOutbid;
  }

  get ignoresGrace(): boolean {
    return this.#ctx.now < this.#ignoresGraceUntil;
  }

  get isEager(): boolean {
    return this.#ctx.now < this.#eagerUntil;
  }

  get mayBegin(): boolean {
    return this.#ctx.now >= this.#notBefore;
  }

  /**
   * Makes this proposer campaign for the next `ms` milliseconds even without proposals, and forgets the previous
   * leader.
   */
  beEager(ms: number, suspectsDeath: boolean): void {
    this.#suspectsDeath = suspectsDeath;
    this.#leader = undefined;
    this.#eagerUntil = this.#ctx.now + ms;
  }

  /**
   * Lets the next campaign override the grace period of an unresponsive leader, even if that campaign begins only with
   * a later proposal.
   */
  ignoreGrace(): void {
    this.#ignoresGraceUntil = this.#ctx.now + GRACE_IGNORED_MS;
  }

  respectGrace(): void {
    this.#ignoresGraceUntil = -Infinity;
  }

  /** Delays the next campaign by `ms` milliseconds, replacing any earlier delay. */
  waitFor(ms: number): void {
    this.#notBefore = this.#ctx.now + ms;
  }

  /** Like `waitFor`, but never shortens an earlier delay. */
  waitAtLeast(ms: number): void {
    this.#notBefore = Math.max(this.#notBefore, this.#ctx.now + ms);
  }

  stopWaiting(): void {
    this.#notBefore = 0;
  }

  /**
   * Delays the next campaign by `ms`, once after each campaign that was rejected because of a live leader. Returns
   * whether it did.
   */
  pause(ms: number): boolean {
    if (!this.#wasRefusedAsLed || this.#pausedAfter === this.#failures) return false;
    this.#pausedAfter = this.#failures;
    this.waitFor(ms);
    return true;
  }
}
