/** Reports progress to callers that asked for it: which acceptors promised and voted for their proposal. It decides nothing. */
import { sameBallot, type Ballot } from '../ballot.ts';
import type { FromAcceptor } from '../messages.ts';
import { tell } from './proposals.ts';
import type { Context, Proposal } from './types.ts';

/** The proposals at one leader whose progress is reported. Mostly there are none, and then it costs next to nothing. */
export class Watched {
  readonly #ctx: Context;
  /** The slot in which each of them is in flight at the present ballot; −1 while it waits. */
  readonly #slots = new Map<Proposal, number>();

  constructor(ctx: Context) {
    this.#ctx = ctx;
  }

  /** Adds a proposal, and reports the promises that came so far. */
  add(proposal: Proposal, ballot: Ballot | undefined, promised: number): void {
    this.#slots.set(proposal, -1);
    if (ballot === undefined) return;
    for (let acceptor = 0; acceptor < this.#ctx.quorum.size; acceptor++)
      if ((promised & (1 << acceptor)) !== 0) tell(this.#ctx, proposal, { kind: 'promised', acceptor, ballot });
  }

  sent(proposal: Proposal, slot: number): void {
    this.#slots.set(proposal, slot);
  }

  promised(ballot: Ballot, acceptor: number): void {
    if (this.#slots.size === 0) return;
    for (const proposal of this.#open()) tell(this.#ctx, proposal, { kind: 'promised', acceptor, ballot });
  }

  /** The acceptor voted for the slots [first, end). */
  accepted(ballot: Ballot, acceptor: number, first: number, end: number): void {
    if (this.#slots.size === 0) return;
    for (const proposal of this.#open()) {
      const slot = this.#slots.get(proposal) ?? -1;
      if (slot >= first && slot < end) tell(this.#ctx, proposal, { kind: 'accepted', acceptor, ballot, slot });
    }
  }

  /** The leader was deposed: the proposals in flight wait again. */
  unsent(): void {
    for (const proposal of this.#slots.keys()) this.#slots.set(proposal, -1);
  }

  clear(): void {
    this.#slots.clear();
  }

  dropDone(): void {
    for (const proposal of this.#slots.keys()) if (proposal.done) this.#slots.delete(proposal);
  }

  #open(): Proposal[] {
    this.dropDone();
    return [...this.#slots.keys()];
  }
}

/** Reports an acceptor's answer to all callers that wait for a decree, which is proposed at `ballot`. */
export function tellRound(
  ctx: Context,
  ballot: Ballot | undefined,
  waiting: readonly Proposal[],
  acceptor: number,
  message: FromAcceptor,
): void {
  if (ballot === undefined || !sameBallot(message.ballot, ballot)) return;
  for (const proposal of waiting) {
    if (message.kind === 'promised') tell(ctx, proposal, { kind: 'promised', acceptor, ballot });
    else if (message.kind === 'accepted')
      tell(ctx, proposal, { kind: 'accepted', acceptor, ballot, slot: message.first });
  }
}
