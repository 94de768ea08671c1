/**
 * Reports to callers that asked for it which acceptors have promised and voted for their proposal. No decision depends
 * on this. An acceptor's repeated reply is not reported again, because each report is a message to up to a thousand
 * callers (R14).
 */
import { sameBallot, type Ballot } from '../ballot.ts';
import type { FromAcceptor } from '../messages.ts';
import type { Progress } from '../peers.ts';
import { reportProgress } from './proposals.ts';
import type { Context, Proposal } from './context.ts';

/** The proposals of one log whose progress is reported. Usually there are none, and the cost is negligible. */
export class Watched {
  readonly #ctx: Context;
  /**
   * For each proposal: its slot at the current ballot, and the bit mask of the votes already reported. Undefined while
   * it is queued.
   */
  readonly #slots = new Map<Proposal, { readonly slot: number; voters: number } | undefined>();

  constructor(ctx: Context) {
    this.#ctx = ctx;
  }

  /** Adds a proposal, and reports the promises that came so far. */
  add(proposal: Proposal, ballot: Ballot | undefined, promised: number): void {
    this.#slots.set(proposal, undefined);
    if (ballot === undefined) return;
    for (let acceptor = 0; acceptor < this.#ctx.quorum.size; acceptor++)
      if ((promised & (1 << acceptor)) !== 0)
        reportProgress(this.#ctx, proposal, { kind: 'promised', acceptor, ballot });
  }

  sent(proposal: Proposal, slot: number): void {
    this.#slots.set(proposal, { slot, voters: 0 });
  }

  promised(ballot: Ballot, acceptor: number): void {
    for (const proposal of this.#slots.keys())
      reportProgress(this.#ctx, proposal, { kind: 'promised', acceptor, ballot });
  }

  /** Reports that the acceptor has voted for the slots [first, end). */
  accepted(ballot: Ballot, acceptor: number, first: number, end: number): void {
    if (this.#slots.size === 0) return;
    for (const [proposal, sent] of this.#slots) {
      if (proposal.done) this.#slots.delete(proposal);
      if (sent === undefined || sent.slot < first || sent.slot >= end || (sent.voters & (1 << acceptor)) !== 0)
        continue;
      sent.voters |= 1 << acceptor;
      reportProgress(this.#ctx, proposal, { kind: 'accepted', acceptor, ballot, slot: sent.slot });
    }
  }

  /** Marks all proposals as queued again, after the leadership has ended. */
  unsent(): void {
    for (const proposal of this.#slots.keys()) this.#slots.set(proposal, undefined);
  }

  clear(): void {
    this.#slots.clear();
  }

  dropDone(): void {
    for (const proposal of this.#slots.keys()) if (proposal.done) this.#slots.delete(proposal);
  }
}

/** Reports progress to the proposals that wait for a decree. */
export class WatchedDecree {
  readonly #ctx: Context;
  readonly #waiting: readonly Proposal[];
  /** Bit masks of the acceptors whose promises and votes at this ballot have been reported. */
  #reported: { readonly ballot: Ballot; promised: number; accepted: number } | undefined;

  constructor(ctx: Context, waiting: readonly Proposal[]) {
    this.#ctx = ctx;
    this.#waiting = waiting;
  }

  /** Reports an acceptor's answer. The decree is proposed at `ballot`. */
  onAcceptor(ballot: Ballot | undefined, acceptor: number, message: FromAcceptor): void {
    if (ballot === undefined || !sameBallot(message.ballot, ballot)) return;
    if (message.kind !== 'promised' && message.kind !== 'accepted') return;
    if (this.#reported === undefined || !sameBallot(this.#reported.ballot, ballot))
      this.#reported = { ballot, promised: 0, accepted: 0 };
    if ((this.#reported[message.kind] & (1 << acceptor)) !== 0) return;
    this.#reported[message.kind] |= 1 << acceptor;
    const progress: Progress =
      message.kind === 'promised'
        ? { kind: 'promised', acceptor, ballot }
        : { kind: 'accepted', acceptor, ballot, slot: message.first };
    for (const proposal of this.#waiting) reportProgress(this.#ctx, proposal, progress);
  }
}
