import { formatBallot } from './ballot.ts';
import type { Rejected } from './messages.ts';

/**
 * Thrown if the replies of acceptors about a log, or a value in it, break the rules: this proposer cannot continue the log. Other logs
 * are not affected, so `Proposer.step` ends the work on this log, and the process continues. A mistake of this process itself is an
 * InvariantError, which ends the process.
 */
export class BrokenLog extends Error {
  override readonly name = 'BrokenLog';
}

/** Throws `BrokenLog` unless the condition holds. `rule` is the rule that another member broke, for example `R8`. */
export function checkLog(condition: boolean, rule: string, message: () => string): asserts condition {
  if (!condition) throw new BrokenLog(`${rule}: ${message()}`);
}

/** Throws `BrokenLog` if an acceptor has voted for a different value at this proposer's own classic ballot. */
export function checkNoConflict({ reason, ballot, first }: Rejected): void {
  checkLog(
    reason !== 'conflict',
    'R2',
    () =>
      `an acceptor has a vote for another value at this proposer's ballot ${formatBallot(ballot)}, from slot ${String(first)} on`,
  );
}

/** The reason to report when acceptors reject a ballot because its round is above the limit. */
export function roundsUsedUp(): string {
  return 'its ballots are used up: acceptors promised a round near 2^52, the limit';
}

/** The reason to report when the next free slot is beyond the maximum length of a log. */
export function slotsUsedUp(next: number): string {
  return `acceptors say that slots up to ${next - 1} are used, and a log ends at slot 2^52`;
}
