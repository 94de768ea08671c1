/** Counts the votes at one fast ballot in one slot, by value. `FastDecree`, `FastLog` and `Opener` all use it. */
import type { Ballot } from '../ballot.ts';
import { checkLog } from '../broken-log.ts';
import type { QuorumOutcome } from '../notes.ts';
import { note, type Context } from '../proposer/context.ts';
import type { QuorumSystem } from '../quorum/quorum.ts';

export interface VotedValue {
  /** Bit mask of the acceptors that voted for the value. */
  voters: number;
  /** Undefined while the value is known only by its hash. */
  value: Uint8Array | undefined;
}

export class FastVotes {
  readonly #quorum: QuorumSystem;
  /** Keyed by the hash of the value (`identityOf`). */
  readonly #values = new Map<string, VotedValue>();

  constructor(quorum: QuorumSystem) {
    this.#quorum = quorum;
  }

  /** Registers a value that was sent and may get votes. */
  expect(identity: string, value: Uint8Array | undefined): VotedValue {
    const known = this.#values.get(identity) ?? { voters: 0, value };
    known.value ??= value;
    this.#values.set(identity, known);
    return known;
  }

  /** Counts a vote. Returns false if it is a duplicate. */
  add(acceptor: number, identity: string, value: Uint8Array | undefined): boolean {
    const others = this.voters & ~this.votersOf(identity);
    checkLog((others & (1 << acceptor)) === 0, 'R2', () => 'an acceptor voted for two values at one fast ballot');
    const voted = this.expect(identity, value);
    const before = voted.voters;
    voted.voters |= 1 << acceptor;
    return voted.voters !== before;
  }

  /** The value that a fast quorum voted for, with its identity. */
  get chosen(): readonly [identity: string, value: Uint8Array | undefined] | undefined {
    for (const [identity, { voters, value }] of this.#values) if (this.#quorum.isFast(voters)) return [identity, value];
    return undefined;
  }

  /**
   * Whether some value can still reach a fast quorum. `out` is the bit mask of the acceptors that will not vote any
   * more.
   */
  isOpen(out: number): boolean {
    const rest = ((1 << this.#quorum.size) - 1) & ~this.voters & ~out;
    for (const { voters } of this.#values.values()) if (this.#quorum.isFast(voters | rest)) return true;
    return false;
  }

  /** Bit mask of all acceptors that have voted, for any value. */
  get voters(): number {
    let all = 0;
    for (const { voters } of this.#values.values()) all |= voters;
    return all;
  }

  votersOf(identity: string): number {
    return this.#values.get(identity)?.voters ?? 0;
  }

  /** The values that have votes, by identity. */
  get voted(): [identity: string, voted: VotedValue][] {
    return [...this.#values].filter(([, { voters }]) => voters !== 0);
  }

  /** Forgets all votes, once the slot is decided or a classic round takes over. */
  clear(): void {
    this.#values.clear();
  }
}

/** Emits a note with the outcome of a fast vote that began at `since`. Pass `slot` only if its value was chosen. */
export function noteVotes(
  ctx: Context,
  outcome: QuorumOutcome,
  { log, ballot, since }: { readonly log: string; readonly ballot: Ballot; readonly since: number },
  slot?: number,
): void {
  const slots = slot === undefined ? {} : { first: slot, count: 1 };
  const ms = ctx.now - since;
  note(ctx, { kind: 'quorum', phase: 'accept', protocol: 'fast', outcome, log, ballot, ms, ...slots });
}
