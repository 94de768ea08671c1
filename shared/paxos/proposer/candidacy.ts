/**
 * When this proposer stands for leader of a log, and whom it takes for the leader instead. It remembers how its
 * campaigns ended; `Routing` decides by it. A wrong guess costs time, never safety.
 */
import type { Context } from './context.ts';

/** For how long it is remembered that a leader does not do its work. */
const GRACE_IGNORED_MS = 10_000;

export class Candidacy {
  readonly #ctx: Context;
  /** The other proposer that seems to lead the log. */
  #leader: number | undefined;
  #handedOver: { readonly successor: number; readonly until: number } | undefined;
  /** Campaigns that failed since the last one that succeeded. */
  #failures = 0;
  /** A campaign failed or this proposer was deposed, and `Routing` has not looked at it yet. */
  #hasEnded = false;
  #notBefore = 0;
  /** Until then this proposer campaigns even with nothing waiting: the log was handed over, or its leader died. */
  #eagerUntil = -Infinity;
  /** It is eager only because the leader seemed dead. */
  #suspectsDeath = false;
  /** Acceptors named a leader instead of promising, at the last campaign. */
  #wasRefusedAsLed = false;
  /**
   * The last campaign could have gone past a leader's grace, and only a higher ballot stopped it. That leader left its
   * work undone, so the next campaign may go past it as well, and it does not get the work again.
   */
  #wasOutbid = false;
  /** A campaign that begins before this time asks acceptors to promise although their leader has its grace. */
  #ignoresGraceUntil = -Infinity;
  /** The number of failures after which it paused last. */
  #pausedAfter = 0;

  constructor(ctx: Context) {
    this.#ctx = ctx;
  }

  // ── what happened ──────────────────────────────────────────────────────────────────────────────────────────────────

  /** A campaign begins. True when it may go past a leader's grace. */
  begin(): boolean {
    const { ignoresGrace } = this;
    this.respectGrace();
    this.#wasRefusedAsLed = false;
    return ignoresGrace;
  }

  /** An acceptor named the leader, in an answer to this proposer's ballot. `isRefusal`: it refused for that reason. */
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

  /** A peer named a leader that cannot be heard from here: no better than a campaign that failed. */
  onLeaderUnreachable(): void {
    this.#failures++;
    if (this.#failures >= 2) this.ignoreGrace();
  }

  /**
   * A live peer says that it leads the log. Acceptors would refuse every campaign, and proposals would wait here
   * meanwhile.
   */
  onLeaderAlive(): void {
    if (this.#suspectsDeath) this.#eagerUntil = -Infinity;
  }

  /** The log cannot go on here. */
  onStopped(): void {
    this.#eagerUntil = -Infinity;
  }

  /** True once after each campaign that failed, and each time that this proposer was deposed. */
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

  /** An operator has moved the log to that proposer, which should be elected before `until`. */
  handOver(successor: number, until: number): void {
    this.#leader = successor;
    this.#handedOver = { successor, until };
    // This proposer may have been told to take over while it led.
    this.#eagerUntil = -Infinity;
  }

  /** The proposer that was just given the log, if any. */
  get successor(): number | undefined {
    const { successor, until = 0 } = this.#handedOver ?? {};
    return successor === this.#leader && this.#ctx.now < until ? successor : undefined;
  }

  /**
   * A proposer that forwards a proposal does not lead the log. But a successor may have sent it before it got the log.
   */
  onForward(proposer: number): void {
    if (proposer !== this.successor) this.unfollow(proposer);
  }

  /** That proposer does not lead the log. */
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

  /** Campaigns for the next `ms` even with nothing waiting. No other proposer is taken for the leader. */
  beEager(ms: number, suspectsDeath: boolean): void {
    this.#suspectsDeath = suspectsDeath;
    this.#leader = undefined;
    this.#eagerUntil = this.#ctx.now + ms;
  }

  /**
   * The leader does not do its work: the next campaign may go past its grace, also if the next proposal is yet to come.
   */
  ignoreGrace(): void {
    this.#ignoresGraceUntil = this.#ctx.now + GRACE_IGNORED_MS;
  }

  respectGrace(): void {
    this.#ignoresGraceUntil = -Infinity;
  }

  /** The next campaign begins in `ms` at the earliest. */
  waitFor(ms: number): void {
    this.#notBefore = this.#ctx.now + ms;
  }

  /** The next campaign begins in `ms` at the earliest, or later where that was said before. */
  waitAtLeast(ms: number): void {
    this.#notBefore = Math.max(this.#notBefore, this.#ctx.now + ms);
  }

  stopWaiting(): void {
    this.#notBefore = 0;
  }

  /** Waits for `ms` once after a campaign that was refused because the log is led. True when it does. */
  pause(ms: number): boolean {
    if (!this.#wasRefusedAsLed || this.#pausedAfter === this.#failures) return false;
    this.#pausedAfter = this.#failures;
    this.waitFor(ms);
    return true;
  }
}
