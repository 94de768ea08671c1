/** The state of each log at a learner. */
import { RangeMap } from '../base/range-map.ts';
import type { QuorumSystem } from './quorum/quorum.ts';
import { isChosen, describeTallies, type Tally } from './tally.ts';

export interface LearnerLog {
  readonly name: string;
  /** All slots below have been passed on as chosen. */
  next: number;
  /** All slots below are applied. */
  applied: number;
  /** The tallies of every slot, by ballot. The batch of a tally covers exactly these slots. */
  readonly tallies: RangeMap<readonly Tally[]>;
  /** Of the values in the tallies. */
  bytes: number;
  /** What the learner's total counts for this log. */
  memory: number;
  /** The greatest slot with a known vote, −1 for none. */
  head: number;
  floor: number;
  /** The time of the last progress or request. */
  progressAt: number;
  /** The number of requests since the last progress. It selects the stage of the next request (`gap.ts`). */
  step: number;
  /** The first slot of the last request, so that replies from several acceptors cause only one request for the next part. */
  askedFrom: number;
  isStopped: boolean;
}

export interface LearnerLogStatus {
  readonly log: string;
  readonly next: number;
  readonly applied: number;
  readonly head: number;
  readonly floor: number;
}

export function newLog(name: string, now: number): LearnerLog {
  return {
    name,
    next: 0,
    applied: 0,
    tallies: new RangeMap<readonly Tally[]>((tallies, from, to) =>
      tallies.map((t) => ({ ...t, batch: t.batch?.slice(from, to) })),
    ),
    bytes: 0,
    memory: 0,
    head: -1,
    floor: 0,
    progressAt: now,
    step: 0,
    askedFrom: -1,
    isStopped: false,
  };
}

/** The next slot is chosen, but its value has not arrived: the acceptors that voted for it have the value. */
export function chosenWithoutValue(log: LearnerLog, quorum: QuorumSystem): Tally | undefined {
  return log.tallies.rangeAt(log.next)?.value.find((t) => t.batch === undefined && isChosen(t, quorum));
}

/** For people; empty if it waits for nothing. */
export function waitsFor(log: LearnerLog | undefined, quorum: QuorumSystem): string {
  if (log === undefined) return '';
  if (log.isStopped || log.next > log.head) return '';
  const slot = `slot ${log.next}`;
  if (log.next < log.floor) return `${slot} is below the floor ${log.floor}: another learner must give it`;
  const tallies = log.tallies.rangeAt(log.next)?.value ?? [];
  return `${slot} ${describeTallies(tallies, quorum)}`;
}
