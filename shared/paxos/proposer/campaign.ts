/**
 * Phase 1 of a proposer that wants to lead a log, with one ballot for all slots from the greatest watermark on. A
 * campaign starts with a pre-vote, which asks the acceptors whether they would promise and changes nothing. The real
 * Prepare is sent only if a phase-1 quorum agrees, so a campaign that cannot win deposes no leader.
 */
import { Patience } from './patience.ts';
import type { Ballot } from '../ballot.ts';
import { checkLog, roundsUsedUp } from '../broken-log.ts';
import type { Prepare, Promised, Rejected } from '../messages.ts';
import { Phase1 } from '../phase1.ts';
import type { HighestRound } from './rounds.ts';
import { addPromisePage, isReachable, note, sendTo, type Context } from './context.ts';

export type CampaignResult =
  | { readonly kind: 'elected'; readonly phase1: Phase1 }
  | {
      readonly kind: 'failed';
      readonly outcome: 'rejected' | 'timeout';
      /** Why the last acceptor refused. */
      readonly reason: Rejected['reason'] | undefined;
      /** Whether the acceptors whose journals still have space are too few for a quorum. */
      readonly isFull: boolean;
    };

export class Campaign {
  readonly ballot: Ballot;
  /** Whether acceptors are asked to promise even within the current leader's grace period. */
  readonly ignoresGrace: boolean;
  readonly #ctx: Context;
  readonly #log: string;
  readonly #highestRound: HighestRound;
  /** Undefined during the pre-vote. */
  #phase1: Phase1 | undefined;
  #since: number;
  #patience: Patience | undefined;
  #willing = 0;
  #refused = 0;
  #full = 0;
  #result: CampaignResult | undefined;

  constructor(ctx: Context, log: string, ballot: Ballot, ignoresGrace: boolean, highestRound: HighestRound) {
    this.ballot = ballot;
    this.ignoresGrace = ignoresGrace;
    this.#ctx = ctx;
    this.#log = log;
    this.#highestRound = highestRound;
    this.#since = ctx.now;
    this.#ask(undefined);
  }

  /** Set once, when the campaign is over. */
  get result(): CampaignResult | undefined {
    return this.#result;
  }

  /** When the current stage, the pre-vote or the Prepare, began. */
  get since(): number {
    return this.#since;
  }

  /** When the Prepare was last sent. */
  get sentAt(): number {
    return this.#patience?.sentAt ?? this.#since;
  }

  get isPreparing(): boolean {
    return this.#phase1 !== undefined;
  }

  /** Bit mask of the acceptors whose promises are complete. */
  get promised(): number {
    return this.#phase1?.promised ?? 0;
  }

  onWouldPromise(acceptor: number): void {
    if (this.#phase1 !== undefined) return;
    const { now, quorum } = this.#ctx;
    this.#willing |= 1 << acceptor;
    if (!quorum.isPhase1(this.#willing)) return;
    this.#phase1 = new Phase1(this.ballot, quorum, 0, true);
    this.#since = now;
    this.#patience = new Patience(this.#ctx, this.#phase1);
    this.#refused = 0;
    this.#full = 0;
    sendTo(this.#ctx, undefined, leadPrepare(this.#log, this.ballot, { override: this.ignoresGrace }));
  }

  /** Handles one page of a promise. Returns true if the page completes that acceptor's promise. */
  onPromised(acceptor: number, page: Promised): boolean {
    if (this.#phase1 === undefined) return false;
    note(this.#ctx, { kind: 'promise-rtt', acceptor, ms: this.#ctx.now - this.sentAt });
    const received = addPromisePage(this.#ctx, this.#phase1, acceptor, page);
    if (received.kind === 'more' || received.kind === 'counted') this.#patience?.onProgress(acceptor);
    if (received.kind === 'more') {
      const from = { from: received.from, fromWatermark: false };
      sendTo(this.#ctx, acceptor, leadPrepare(this.#log, this.ballot, from));
    } else if (received.kind === 'higher') {
      this.#highestRound.observe(received.ballot);
      this.#onRefused(acceptor, undefined);
    } else if (received.kind === 'counted' && this.#phase1.reached) {
      this.#result = { kind: 'elected', phase1: this.#phase1 };
    }
    return received.kind === 'counted';
  }

  onRejected(acceptor: number, { reason }: Rejected): void {
    checkLog(reason !== 'round', 'R1', roundsUsedUp);
    if (reason === 'space') this.#full |= 1 << acceptor;
    this.#onRefused(acceptor, reason);
  }

  #onRefused(acceptor: number, reason: Rejected['reason'] | undefined): void {
    this.#refused |= 1 << acceptor;
    if (!isReachable(this.#ctx.quorum, 1, this.#refused)) this.#fail('rejected', reason);
  }

  #fail(outcome: 'rejected' | 'timeout', reason: Rejected['reason'] | undefined): void {
    const isFull = !isReachable(this.#ctx.quorum, 1, this.#full);
    this.#result = { kind: 'failed', outcome, reason, isFull };
  }

  onTick(): void {
    const { now, options } = this.#ctx;
    const isOver = this.#patience?.isOver ?? now - this.#since >= options.timeoutMs;
    if (isOver) this.#fail('timeout', undefined);
    else if (this.#phase1 !== undefined) this.#prepareAgain(this.#phase1, 'due');
  }

  /** Repeats the current request after an acceptor has reconnected, because messages on its old stream may be lost. */
  onAcceptorUp(acceptor: number): void {
    if (this.#phase1 === undefined) this.#ask(acceptor);
    else this.#prepareAgain(this.#phase1, 'all');
  }

  #ask(to: number | undefined): void {
    sendTo(this.#ctx, to, leadPrepare(this.#log, this.ballot, { ask: true, override: this.ignoresGrace }));
  }

  /** Repeats the Prepare to the acceptors whose promises are incomplete, starting where their last page ended. */
  #prepareAgain(phase1: Phase1, which: 'due' | 'all'): void {
    for (const { acceptor, from } of this.#patience?.askAgain(which) ?? []) {
      const fromWatermark = phase1.isNew(acceptor);
      const rest = { from, fromWatermark, override: this.ignoresGrace };
      sendTo(this.#ctx, acceptor, leadPrepare(this.#log, this.ballot, rest));
    }
  }
}

/** The Prepare of a leader, or of a proposer that wants to be one. */
export function leadPrepare(log: string, ballot: Ballot, more: Partial<Prepare>): Prepare {
  return {
    kind: 'prepare',
    log,
    ballot,
    from: 0,
    to: undefined,
    purpose: 'lead',
    fromWatermark: true,
    override: false,
    ask: false,
    ...more,
  };
}
