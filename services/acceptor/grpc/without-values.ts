/** Only one acceptor sends a learner the values. The others send their votes alone. */
import { isFast, sameBallot } from '../../../shared/paxos/ballot.ts';
import type { Votes } from '../../../shared/paxos/messages.ts';

/** Votes without values. At classic ballots neighbours form one range; at fast ballots each vote keeps the identity of its value (R9). */
export function withoutValues(votes: readonly Votes[]): Votes[] {
  const out: Votes[] = [];
  for (const vote of votes) {
    const last = out[out.length - 1];
    const isNext = last?.log === vote.log && last.first + last.count === vote.first && !isFast(vote.ballot);
    if (isNext && sameBallot(last.ballot, vote.ballot))
      out[out.length - 1] = { ...vote, first: last.first, count: last.count + vote.count, batch: undefined };
    else out.push({ ...vote, batch: undefined });
  }
  return out;
}
