/**
 * Fast Paxos for a decree: the value goes straight to all acceptors at ballot zero, which nobody opened and where every
 * log begins. A fast quorum of votes for one value chooses it, in two message delays. As soon as no value can get such
 * a quorum any more, or when too few acceptors answer, a Basic round at a higher ballot finds what may have been
 * chosen, and decides (R8).
 *
 * Votes at ballot zero are counted as votes and never as promises. Other proposers recover from it as well, and two of
 * them that took the votes of different quorums for promises would choose two values.
 */
import { Batch } from '../../base/batch.ts';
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
  /** Acceptors that will not vote at this ballot any more. */
  #out = 0;
  /** When the Basic round begins that decides where the fast votes do not; undefined while they may. */
  #recoverAt: number | undefined;
  #round: Round | undefined;
  #path: Path = 'fast';
  result: AttemptResult | undefined;
  /** The value went out at ballot zero: this attempt never proposes another one. */
  readonly #sentFast: boolean;
  readonly #current: () => Uint8Array;

  /** `current` gives the value of a proposal that still waits. It is used where `entry` never went out. */
  constructor(ctx: Context, log: string, entry: Uint8Array, current: () => Uint8Array) {
    this.#ctx = ctx;
    this.#current = current;
    this.log = log;
    this.since = ctx.now;
    this.#entry = entry;
    this.#identity = identityOf(entry);
    this.#votes = new FastVotes(ctx.quorum);
    this.#votes.expect(this.#identity, entry);
    // Nothing is sent at ballot zero where the connected acceptors are no fast quorum.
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
    // It promised a higher ballot, or its log or journal takes nothing new.
    this.#out |= 1 << acceptor;
    this.#count();
  }

  #vote(acceptor: number, identity: string, value: Uint8Array | undefined): void {
    if (this.#votes.add(acceptor, identity, value))
      note(this.#ctx, { kind: 'accept-rtt', acceptor, ms: this.#ctx.now - this.since });
    this.#count();
  }

  /** After every answer: a value is chosen, or one still may be, or the Basic round decides. */
  #count(): void {
    if (this.result !== undefined) return;
    const value = this.#votes.chosen?.[1];
    if (value !== undefined) this.#chosen(value);
    else if (!this.#isOpen) this.#recover();
  }

  /** Whether some value can still get a fast quorum: one that has votes, or the own one. */
  get #isOpen(): boolean {
    return this.#votes.isOpen(this.#out | this.#ctx.down);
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
    const outcome = isCollision ? 'collision' : this.#out === 0 ? 'timeout' : 'rejected';
    noteVotes(ctx, outcome, { log: this.log, ballot: BALLOT_ZERO, since: this.since });
    // The proposer whose value has the most votes goes first, so that they do not all recover against one another.
    this.#recoverAt = isCollision && !this.#isFirst() ? ctx.now + backoffMs(ctx, 1) : ctx.now;
    this.#votes.clear();
    this.#out = 0;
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

  /** Takes over how the Basic round ended, if it did. */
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
