/**
 * Fast Paxos for a decree (a single value in slot 0). The value goes straight to all acceptors at ballot zero, the fast
 * ballot at which every log starts. A fast quorum of votes for one value chooses it in two message delays. Once no
 * value can reach such a quorum, or if too few acceptors reply, a Basic Paxos round at a higher ballot finds what may
 * have been chosen, and decides (R8).
 *
 * Votes at ballot zero are never treated as promises. Any proposer may recover from that ballot, and two proposers that
 * used the votes of different quorums as promises could choose two values.
 */
import { Batch } from '#shared/base/batch.ts';
import { BALLOT_ZERO, type Ballot } from '../ballot.ts';
import { identityOf } from '../identity.ts';
import type { Accepted, Promised, Rejected } from '../messages.ts';
import type { FastOutcome } from '../notes.ts';
import type { Path } from '../peers.ts';
import type { Attempt, AttemptResult } from '../proposer/attempt.ts';
import { Round } from '../proposer/round.ts';
import { backoffMs, note, sendTo, type Context } from '../proposer/context.ts';
import { bitCount } from '../quorum/quorum.ts';
import { FastVotes, noteVotes } from './votes.ts';

const SLOT = 0;

export class FastDecree implements Attempt {
  readonly log: string;
  readonly since: number;
  readonly #ctx: Context;
  readonly #entry: Uint8Array;
  readonly #identity: string;
  readonly #votes: FastVotes;
  /** Bit mask of the acceptors that have refused to vote at ballot zero. */
  #refused = 0;
  /** The time at which the fallback Basic round begins. Undefined while the fast votes may still decide. */
  #recoverAt: number | undefined;
  #round: Round | undefined;
  #path: Path = 'fast';
  result: AttemptResult | undefined;
  /** Whether the value was sent at ballot zero. If so, this attempt never proposes a different value. */
  readonly #sentFast: boolean;
  readonly #current: () => Uint8Array;

  /**
   * `current` returns the value of a proposal that is still waiting. The Basic round uses it if `entry` was never sent.
   */
  constructor(ctx: Context, log: string, entry: Uint8Array, current: () => Uint8Array) {
    this.#ctx = ctx;
    this.#current = current;
    this.log = log;
    this.since = ctx.now;
    this.#entry = entry;
    this.#identity = identityOf(entry);
    this.#votes = new FastVotes(ctx.quorum);
    this.#votes.expect(this.#identity, entry);
    // Skip ballot zero if the connected acceptors do not form a fast quorum.
    this.#sentFast = this.#isOpen;
    if (!this.#sentFast) {
      this.#recover();
      return;
    }
    const batch = Batch.of([entry]);
    sendTo(ctx, undefined, { kind: 'accept', log, ballot: BALLOT_ZERO, first: SLOT, batch, watermark: 0 });
  }

  get sent(): boolean {
    return this.#sentFast || this.#round?.sent === true;
  }

  get ballot(): Ballot | undefined {
    return this.#recoverAt === undefined ? BALLOT_ZERO : this.#round?.ballot;
  }

  // ── answers, at ballot zero or to the Basic round ──────────────────────────────────────────────────────────────────

  onPromised(acceptor: number, page: Promised): void {
    this.#round?.onPromised(acceptor, page);
    this.#endRound();
  }

  onAccepted(acceptor: number, message: Accepted): void {
    if (this.#round !== undefined) {
      this.#round.onAccepted(acceptor, message);
      return this.#endRound();
    }
    if (message.first === SLOT && message.identity !== undefined) this.#vote(acceptor, message.identity, undefined);
  }

  onRejected(acceptor: number, message: Rejected): void {
    if (this.#round !== undefined) {
      this.#round.onRejected(acceptor, message);
      return this.#endRound();
    }
    if (message.first !== SLOT || message.reason === 'busy') return;
    if (message.reason === 'conflict' && message.voted !== undefined)
      return this.#vote(acceptor, identityOf(message.voted), message.voted);
    // The acceptor has promised a higher ballot, or has no space for the log or the vote.
    this.#refused |= 1 << acceptor;
    this.#count();
  }

  #vote(acceptor: number, identity: string, value: Uint8Array | undefined): void {
    if (this.#votes.add(acceptor, identity, value))
      note(this.#ctx, { kind: 'accept-rtt', acceptor, ms: this.#ctx.now - this.since });
    this.#count();
  }

  /** Checks the votes after each reply: ends if a value is chosen, and falls back to a Basic round if none can be. */
  #count(): void {
    if (this.result !== undefined) return;
    const value = this.#votes.chosen?.[1];
    if (value !== undefined) this.#chosen(value);
    else if (!this.#isOpen) this.#recover();
  }

  /** Whether this proposer's value, or another one with votes, can still reach a fast quorum. */
  get #isOpen(): boolean {
    return this.#votes.isOpen(this.#refused | this.#ctx.down);
  }

  #chosen(value: Uint8Array): void {
    noteVotes(this.#ctx, 'reached', { log: this.log, ballot: BALLOT_ZERO, since: this.since }, SLOT);
    sendTo(this.#ctx, undefined, { kind: 'tell', log: this.log, watermark: SLOT + 1 });
    const batch = Batch.of([value]);
    this.#end({ kind: 'chosen', from: SLOT, batch, ballot: BALLOT_ZERO, tries: 1, path: 'fast' }, 'fast');
  }

  // ── the Basic round ────────────────────────────────────────────────────────────────────────────────────────────────

  #recover(): void {
    const ctx = this.#ctx;
    const isCollision = this.#votes.voted.some(([identity]) => identity !== this.#identity);
    this.#path = isCollision ? 'recovered' : 'classic';
    if (isCollision) note(ctx, { kind: 'collision', log: this.log, slot: SLOT, ballot: BALLOT_ZERO });
    const outcome = isCollision ? 'collision' : this.#refused === 0 ? 'timeout' : 'rejected';
    noteVotes(ctx, outcome, { log: this.log, ballot: BALLOT_ZERO, since: this.since });
    // After a collision, the proposer whose value has the most votes recovers first and the others back off, so that
    // their rounds do not preempt each other.
    this.#recoverAt = isCollision && !this.#isFirst() ? ctx.now + backoffMs(ctx, 1) : ctx.now;
    this.#votes.clear();
    this.#refused = 0;
    this.#beginRound();
  }

  #isFirst(): boolean {
    const own = bitCount(this.#votes.votersOf(this.#identity));
    return this.#votes.voted.every(([identity, { voters }]) => {
      const votes = bitCount(voters);
      return votes < own || (votes === own && identity >= this.#identity);
    });
  }

  #beginRound(): void {
    if (this.#recoverAt === undefined || this.#ctx.now < this.#recoverAt) return;
    const entry = this.#sentFast ? (): Uint8Array => this.#entry : this.#current;
    this.#round = new Round(this.#ctx, this.log, { kind: 'decree', entry }, SLOT);
  }

  /** Takes the result of the Basic round as this attempt's result, once there is one. */
  #endRound(): void {
    const ended = this.#round?.result;
    if (ended === undefined || this.result !== undefined) return;
    if (ended.kind !== 'chosen') {
      this.result = ended;
      return;
    }
    const tries = ended.tries + (this.#sentFast ? 1 : 0);
    this.#end({ ...ended, tries, path: this.#path }, this.#path === 'recovered' ? 'recovered' : 'fallback');
  }

  #end(result: AttemptResult, outcome: FastOutcome): void {
    this.result = result;
    note(this.#ctx, { kind: 'fast', log: this.log, outcome, ms: this.#ctx.now - this.since });
  }

  onTick(): void {
    if (this.result !== undefined) return;
    if (this.#round !== undefined) {
      this.#round.onTick();
      this.#endRound();
    } else if (this.#recoverAt !== undefined) this.#beginRound();
    else if (this.#ctx.now - this.since >= this.#ctx.options.fastMs || !this.#isOpen) this.#recover();
  }
}
