/** How a learner counts the votes of acceptors. */
import { assert } from '#shared/base/assert.ts';
import type { Batch } from '#shared/base/batch.ts';
import { formatBallot, isFast, type Ballot } from './ballot.ts';
import { bitCount, type QuorumSystem } from './quorum/quorum.ts';

/** The votes for some slots at one ballot; at a fast ballot, the votes for one value in one slot. */
export interface Tally {
  readonly ballot: Ballot;
  /** Identifies the value at a fast ballot; undefined at a classic one, where the ballot and the slot do (R9). */
  readonly identity: string | undefined;
  readonly voters: number;
  readonly batch: Batch | undefined;
  /**
   * Set if the ballot's proposer has reported a quorum for these slots. The value is then chosen even if this learner
   * has only one of the votes.
   */
  readonly isVouchedFor?: boolean | undefined;
}

/** Returns the bit mask of all acceptors. */
export function everybody({ size }: QuorumSystem): number {
  return (1 << size) - 1;
}

export function bytesOf(tallies: readonly Tally[]): number {
  return tallies.reduce((sum, { batch }) => sum + (batch?.bytes.length ?? 0), 0);
}

/** True if two tallies are certainly for different values. */
export function differ(a: Tally, b: Tally): boolean {
  if (a.batch !== undefined && b.batch !== undefined) return !a.batch.equals(b.batch);
  return a.identity !== undefined && b.identity !== undefined && a.identity !== b.identity;
}

/**
 * R9: whether the tally has the quorum that its kind of ballot needs, as counted here or as reported by its proposer.
 */
export function isChosen({ ballot, voters, isVouchedFor }: Tally, quorum: QuorumSystem): boolean {
  if (isVouchedFor === true) return true;
  return isFast(ballot) ? quorum.isFast(voters) : quorum.isPhase2(voters);
}

/** If two ballots each have a quorum in a slot, their values must be the same. Otherwise the log is stopped (R9). */
export function assertOneChosen(
  tallies: readonly Tally[],
  quorum: QuorumSystem,
  log: string,
  from: number,
  to: number,
): void {
  if (tallies.length < 2) return;
  const chosen = tallies.filter((t) => isChosen(t, quorum));
  const first = chosen[0];
  for (const t of chosen)
    assert(
      first === undefined || !differ(first, t),
      'R9',
      () => `${log}: two values are chosen in slots ${from} to ${to - 1}`,
    );
}

/** Describes, for operators, why a slot with these tallies has not been learned yet. */
export function describeTallies(tallies: readonly Tally[], quorum: QuorumSystem): string {
  const [best] = [...tallies].sort((a, b) => bitCount(b.voters) - bitCount(a.voters));
  if (best === undefined) return 'has no vote that this learner has received';
  if (isChosen(best, quorum)) return 'is chosen, but this learner has not received its value';
  const votes = `${bitCount(best.voters)} of ${quorum.size} votes`;
  return `has ${votes} at ballot ${formatBallot(best.ballot)}; quorum is ${quorum.name}`;
}

/**
 * Returns the position of one of the tally's voters: `preferred` if it voted, otherwise the next one in cyclic order.
 */
export function voterOf(tally: Tally, preferred: number, size: number): number {
  for (let i = 0; i < size; i++) {
    const acceptor = (preferred + i) % size;
    if ((tally.voters & (1 << acceptor)) !== 0) return acceptor;
  }
  return preferred;
}
