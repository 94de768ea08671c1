/** Proposals that this proposer gave to another one, which leads their log or may come to. */
import { BusyMap } from '../../base/busy-map.ts';
import type { Forward, Forwarded, ForwardedProgress } from '../peers.ts';
import { reportProgress } from './proposals.ts';
import { note, type Context, type Proposal } from './context.ts';

export interface Outgoing {
  readonly proposal: Proposal;
  /** Something else had left this proposer before: a peer that hands it back untouched does not change that. */
  readonly wasSent: boolean;
  readonly peer: number;
  readonly at: number;
}

/**
 * A peer keeps a proposal for so many timeouts at most. It is taken back after two, and the peer is not told: it would
 * keep its copy until the client's deadline, which may be days away.
 */
const FORWARD_TIMEOUTS_MAX = 10;

export class Forwarding {
  readonly #ctx: Context;
  /** By the number that each sending has for the peer. */
  readonly #outgoing = new BusyMap<Outgoing>();
  #nextId = 1;

  constructor(ctx: Context) {
    this.#ctx = ctx;
  }

  forward(proposal: Proposal, to: number): void {
    const ctx = this.#ctx;
    const id = this.#nextId++;
    const message: Forward = {
      kind: 'forward',
      id,
      incarnation: ctx.self.incarnation,
      log: proposal.log,
      entries: proposal.entries,
      retry: proposal.retry,
      relayed: proposal.via !== undefined,
      fast: proposal.fast,
      timeoutMs: Math.max(
        1,
        Math.ceil(Math.min(proposal.deadline - ctx.now, FORWARD_TIMEOUTS_MAX * ctx.options.timeoutMs)),
      ),
      progress: proposal.progress,
      awaitedBy: proposal.awaitedBy,
    };
    this.#outgoing.add(id, { proposal, wasSent: proposal.sent, peer: to, at: ctx.now });
    // R15: until the peer answers, it may have proposed it.
    proposal.sent = true;
    proposal.rounds++;
    ctx.out.push({ kind: 'to-peer', to, message });
    note(ctx, { kind: 'forwarded', log: proposal.log, to, count: proposal.entries.count });
    reportProgress(ctx, proposal, { kind: 'forwarded', to });
  }

  onProgress({ id, incarnation, progress }: ForwardedProgress): void {
    if (incarnation !== this.#ctx.self.incarnation) return;
    const outgoing = this.#outgoing.get(id);
    if (outgoing !== undefined) reportProgress(this.#ctx, outgoing.proposal, progress);
  }

  /** The sending that a peer answers; undefined when the answer has come too late. */
  take(message: Forwarded): Outgoing | undefined {
    // An answer to an earlier start of this proposer: its ids may be the same, its proposals are not.
    if (message.incarnation !== this.#ctx.self.incarnation) return undefined;
    // Nothing is found for a sending that was taken back: a later sending of the proposal has, or gets, the answer that
    // counts (R12).
    const outgoing = this.#outgoing.get(message.id);
    if (outgoing === undefined) return undefined;
    this.#outgoing.delete(message.id);
    return outgoing.proposal.done ? undefined : outgoing;
  }

  /** Takes proposals back from peers. They may have been proposed there, so they go on as retries. */
  takeBack(which: (outgoing: Outgoing) => boolean): Proposal[] {
    const back: Proposal[] = [];
    for (const [id, outgoing] of this.#outgoing) {
      if (!which(outgoing)) continue;
      this.#outgoing.delete(id);
      if (outgoing.proposal.done) continue;
      markSent(outgoing.proposal);
      back.push(outgoing.proposal);
    }
    return back;
  }

  /** The proposals that peers have now. */
  proposals(): Set<Proposal> {
    return new Set([...this.#outgoing.values()].map(({ proposal }) => proposal));
  }
}

/** It was proposed, or may have been: what follows is a retry. */
export function markSent(proposal: Proposal): void {
  proposal.sent = true;
  proposal.retry = true;
}
