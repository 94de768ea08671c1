/**
 * Acceptors that refuse a ballot's Accepts for a reason that would end the attempt. One of them may be faulty, and a refusal is only one
 * vote less, so a single one is not believed while the others can go on.
 */
import { formatBallot } from '../ballot.ts';
import { checkLog } from '../broken-log.ts';
import type { Rejected } from '../messages.ts';
import { areWitnesses } from '../quorum/quorum.ts';
import { isReachable, type Context } from './types.ts';

export class Objections {
  #conflicting = 0;
  /** Those that say they have dropped slots that are in flight. */
  trimmed = 0;

  /** Throws BrokenLog once enough acceptors say that they have another value at this proposer's ballot. */
  checkConflict({ quorum }: Context, acceptor: number, { reason, ballot, first }: Rejected): void {
    if (reason !== 'conflict') return;
    this.#conflicting |= 1 << acceptor;
    checkLog(
      !areWitnesses(quorum, this.#conflicting),
      'R2',
      () =>
        `acceptors have votes for other values at this proposer's ballots, the last at ${formatBallot(ballot)} from slot ${String(first)} on`,
    );
  }

  /** The acceptor says that it has dropped slots that are in flight. True if no quorum is left. `refused`: those that promised a higher ballot. */
  isTrimmed({ quorum, down }: Context, acceptor: number, refused: number): boolean {
    this.trimmed |= 1 << acceptor;
    return !isReachable(quorum, 2, this.trimmed | refused | down);
  }
}
