/** The decrees of a proposer: one attempt for each log, and the proposals that wait for what it chooses. */
import { assertNever } from '#shared/base/assert.ts';
import { bytesEqual } from '#shared/base/batch.ts';
import { SMALL_VALUE_BYTES } from '#shared/base/limits.ts';
import { deliver, type Attempt, type AttemptResult } from './attempt.ts';
import type { Ballot } from '../ballot.ts';
import { FastDecree } from '../fast/decree.ts';
import type { FromAcceptor } from '../messages.ts';
import type { Answer } from '../peers.ts';
import type { Wait } from './causes.ts';
import { WatchedDecree } from './progress.ts';
import { answer, CAUSE_OF, dropDone, refuse } from './proposals.ts';
import type { Context, Proposal } from './context.ts';
import { Round } from './round.ts';

interface Decree {
  readonly attempt: Attempt;
  readonly waiting: Proposal[];
  readonly watched: WatchedDecree;
}

/** The details of how a decree was chosen, which its answer includes. */
type How = Partial<{ readonly ballot: Ballot } & Pick<Extract<Answer, { kind: 'chosen' }>, 'path' | 'rounds'>>;

export class Decrees {
  readonly #ctx: Context;
  readonly #decrees = new Map<string, Decree>();
  /** Proposals that wait until a learner sends the value of slot 0. */
  readonly #awaitingSlot = new Map<string, Proposal[]>();

  constructor(ctx: Context) {
    this.#ctx = ctx;
  }

  has(log: string): boolean {
    return this.#decrees.has(log);
  }

  /** Returns what the log's decree is waiting for, or undefined if none is in progress. */
  waitOf(log: string): Wait | undefined {
    if (this.#decrees.has(log)) return 'decree-quorum';
    return this.#awaitingSlot.has(log) ? 'decree-value' : undefined;
  }

  propose(proposal: Proposal, protocol: 'basic' | 'fast'): void {
    const { log, entries } = proposal;
    const known = this.#decrees.get(log);
    if (known !== undefined) {
      // An attempt is already running. Whatever value it gets chosen also answers this proposal.
      known.waiting.push(proposal);
      return;
    }
    const waiting = [proposal];
    // Pick the value only when the attempt sends it, from a proposal that has not expired by then. (A fast attempt
    // sends its value at ballot zero immediately.)
    const current = (): Uint8Array => (waiting.find((each) => !each.done) ?? waiting[0] ?? proposal).entries.first;
    const attempt =
      protocol === 'fast'
        ? new FastDecree(this.#ctx, log, entries.first, current)
        : new Round(this.#ctx, log, { kind: 'decree', entry: current }, 0);
    const decree = { attempt, waiting, watched: new WatchedDecree(this.#ctx, waiting) };
    this.#decrees.set(log, decree);
    this.#settle(log, decree);
  }

  /** Handles an acceptor's reply. Returns false if the reply is not for a running decree. */
  onAcceptor(acceptor: number, message: FromAcceptor): boolean {
    const decree = this.#decrees.get(message.log);
    if (decree === undefined || !deliver(decree.attempt, acceptor, message)) return false;
    decree.watched.onAcceptor(decree.attempt.ballot, acceptor, message);
    this.#settle(message.log, decree);
    return true;
  }

  onTick(): void {
    for (const [log, decree] of this.#decrees) {
      decree.attempt.onTick();
      this.#settle(log, decree);
    }
  }

  /** Checks an attempt after an event, and answers its proposals if it has a result. */
  #settle(log: string, { attempt, waiting }: Decree): void {
    if (attempt.sent) for (const proposal of waiting) proposal.sent = true;
    if (attempt.result === undefined) return;
    if (attempt.result.kind === 'chosen') for (const proposal of waiting) proposal.rounds = attempt.result.tries;
    this.#decrees.delete(log);
    this.#end(log, attempt.result, waiting);
  }

  /** Ends the attempt of a log. The caller answers its proposals. */
  drop(log: string): void {
    const decree = this.#decrees.get(log);
    // R15: the outcome of a value that was sent is unknown.
    if (decree?.attempt.sent === true) for (const proposal of decree.waiting) proposal.sent = true;
    this.#decrees.delete(log);
    this.#awaitingSlot.delete(log);
  }

  /** Ends all attempts. */
  clear(): void {
    for (const log of [...this.#decrees.keys(), ...this.#awaitingSlot.keys()]) this.drop(log);
  }

  /** Drops expired proposals, and attempts that have no proposal left. */
  expire(): void {
    const { now } = this.#ctx;
    for (const [log, { waiting }] of this.#decrees) {
      // R15: remove expired proposals from the list. They may have been refused with outcome `none`, so the attempt
      // must never send them.
      const left = waiting.filter((proposal) => proposal.deadline > now);
      const [first] = waiting.splice(0, waiting.length, ...left);
      // R14: the attempt holds the first proposal's value, which no memory limit counts once that proposal has expired.
      // If the value is large, restart the attempt with the remaining proposals.
      if (left.length > 0 && (first === left[0] || (first?.entries.first.length ?? 0) <= SMALL_VALUE_BYTES)) continue;
      this.#decrees.delete(log);
      // Start with the value that expires last; otherwise the next expiry would end the new attempt, too.
      left.sort((a, b) => b.deadline - a.deadline);
      for (const proposal of left) this.propose(proposal, proposal.protocol === 'fast' ? 'fast' : 'basic');
    }
    // Drop expired proposals that wait for `read-slot`, because the read may never complete.
    dropDone(this.#awaitingSlot);
  }

  #end(log: string, result: AttemptResult, waiting: readonly Proposal[]): void {
    switch (result.kind) {
      case 'chosen': {
        const { batch, ballot, path, tries: rounds } = result;
        const entry = batch.values()[0];
        for (const proposal of waiting) this.#answer(proposal, entry, { ballot, path, rounds });
        return;
      }
      case 'trimmed':
        return this.#awaitSlot(log, waiting);
      case 'led':
        if (result.watermark > 0) return this.#awaitSlot(log, waiting);
        for (const proposal of waiting)
          refuse(this.#ctx, proposal, { kind: 'decree-in-led-log', proposer: result.leader }, result.leader);
        return;
      case 'refused':
        for (const proposal of waiting) refuse(this.#ctx, proposal, { kind: CAUSE_OF[result.reason] });
        return;
      default:
        return assertNever(result);
    }
  }

  #awaitSlot(log: string, waiting: readonly Proposal[]): void {
    const left = waiting.filter(({ done }) => !done);
    if (left.length === 0) return;
    this.#awaitingSlot.set(log, [...(this.#awaitingSlot.get(log) ?? []), ...left]);
    this.#ctx.out.push({ kind: 'read-slot', log, slot: 0 });
  }

  /** A learner's answer to `read-slot`; undefined when no learner had the entry. */
  onSlot(log: string, entry: Uint8Array | undefined): void {
    const waiting = this.#awaitingSlot.get(log) ?? [];
    this.#awaitingSlot.delete(log);
    for (const proposal of waiting) {
      if (entry !== undefined) this.#answer(proposal, entry, {});
      else refuse(this.#ctx, proposal, { kind: 'decree-unreadable' });
    }
  }

  #answer(proposal: Proposal, entry: Uint8Array | undefined, { ballot, path, rounds }: How): void {
    if (entry === undefined || bytesEqual(entry, this.#ctx.noOp))
      return refuse(this.#ctx, proposal, { kind: 'not-a-decree' });
    answer(this.#ctx, proposal, { kind: 'chosen', slot: 0, ballot, entry, leader: undefined, path, rounds });
  }
}
