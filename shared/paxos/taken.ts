/** Values that another learner has as chosen take the place of the votes in their slots. */
import { assert } from '../base/assert.ts';
import type { Batch } from '../base/batch.ts';
import { isFast, type Ballot } from './ballot.ts';
import { identityOfOne } from './identity.ts';
import type { LearnerLog } from './learner-log.ts';
import type { QuorumSystem } from './quorum/quorum.ts';
import { bytesOf, differ, everybody, isChosen, type Tally } from './tally.ts';
import type { VoteMemory } from './vote-memory.ts';

interface Taker {
  readonly quorum: QuorumSystem;
  readonly voteMemory: VoteMemory;
  /** The tallies of the log hold so many more bytes, or fewer. */
  readonly hold: (log: LearnerLog, bytes: number) => void;
}

export function takeChosen(
  log: LearnerLog,
  from: number,
  batch: Batch,
  ballot: Ballot,
  { quorum, voteMemory, hold }: Taker,
): void {
  const cut = batch.cutter(0);
  log.tallies.update(from, from + batch.count, (old, a, b) => {
    voteMemory.onTally();
    const part = voteMemory.keep(cut(b - a));
    const identity = isFast(ballot) ? identityOfOne(part) : undefined;
    // A chosen value stays chosen, so it needs no more votes.
    const taken: Tally = { ballot, identity, voters: everybody(quorum), batch: part };
    hold(log, -bytesOf(old ?? []));
    const rival = (old ?? []).find((t) => isChosen(t, quorum));
    assert(
      rival === undefined || !differ(rival, taken),
      'R9',
      () => `${log.name}: another learner has another value in slots ${a} to ${b - 1}`,
    );
    hold(log, part.bytes.length);
    return [taken];
  });
}
