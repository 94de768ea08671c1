/**
 * Tracks the proposals that this proposer has forwarded to the leader of their log, or to the proposer expected to lead
 * it.
 */
import { BusyMap } from '#shared/base/busy-map.ts';
import type { Forward, Forwarded, ForwardedProgress } from '../peers.ts';
import { reportProgress } from './proposals.ts';
import { note, type Context, type Proposal } from './context.ts';

export interface Outgoing {
  readonly proposal: Proposal;
  /**
   * The value of `proposal.sent` before this forwarding. It is restored if the peer returns the proposal without having
   * proposed it.
   */
  readonly wasSent: boolean;
  readonly peer: number;
  readonly at: number;
}

/**
 * Caps the deadline of a forwarded proposal, in round timeouts. This proposer takes a proposal back after two timeouts
 * without notifying the peer, which would otherwise keep its copy until the client's deadline, possibly for days.
 */
const FORWARD_TIMEOUTS_MAX = 10;

export class Forwarding {
  readonly #ctx: Context;
  /** Keyed by the id of the Forward message. */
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
    // R15: the peer may propose the value, so the outcome is unknown until the peer replies.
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

  /** Removes and returns the forwarded proposal that a reply is for. Returns undefined if the reply came too late. */
  take(message: Forwarded): Outgoing | undefined {
    // Ignore a reply to an earlier incarnation of this proposer, which used the same ids for other proposals.
    if (message.incarnation !== this.#ctx.self.incarnation) return undefined;
    // There is no entry if the proposal was taken back. Its retry gets the answer instead (R12).
    const outgoing = this.#outgoing.get(message.id);
    if (outgoing === undefined) return undefined;
    this.#outgoing.delete(message.id);
    return outgoing.proposal.done ? undefined : outgoing;
  }

  /**
   * Takes back the forwarded proposals that match `which`. The peer may have proposed them, so they continue as
   * retries.
   */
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

  /** Returns the proposals that are currently forwarded to peers. */
  proposals(): Set<Proposal> {
    return new Set([...this.#outgoing.values()].map(({ proposal }) => proposal));
  }
}

/** Marks a proposal that may have been proposed, so that any further attempt is a retry. */
export function markSent(proposal: Proposal): void {
  proposal.sent = true;
  proposal.retry = true;
}
