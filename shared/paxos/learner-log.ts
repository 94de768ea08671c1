/** The state of each log at a learner. */
import { RangeMap } from '#shared/base/range-map.ts';
import type { QuorumSystem } from './quorum/quorum.ts';
import { isChosen, describeTallies, type Tally } from './tally.ts';

export interface LearnerLog {
  readonly name: string;
  /** All slots below this one have been emitted as chosen. */
  next: number;
  /** All slots below this one have been applied. */
  applied: number;
  /** For each range of slots, one tally per ballot. The batch of a tally covers exactly the slots of its range. */
  readonly tallies: RangeMap<readonly Tally[]>;
  /** The bytes of the values in `tallies`. */
  bytes: number;
  /** This log's share of the learner's total memory for tallies, in bytes. */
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

/**
 * Returns the tally of the next slot if that slot is chosen but its value has not arrived. The tally's voters have the
 * value.
 */
export function chosenWithoutValue(log: LearnerLog, quorum: QuorumSystem): Tally | undefined {
  return log.tallies.rangeAt(log.next)?.value.find((t) => t.batch === undefined && isChosen(t, quorum));
}

/** Describes, for operators, what the log's next slot is waiting for. Empty if it is not waiting. */
export function waitsFor(log: LearnerLog | undefined, quorum: QuorumSystem): string {
  if (log === undefined) return '';
  if (log.isStopped || log.next > log.head) return '';
  const slot = `slot ${log.next}`;
  if (log.next < log.floor) return `${slot} is below the floor ${log.floor}: another learner must give it`;
  const tallies = log.tallies.rangeAt(log.next)?.value ?? [];
  return `${slot} ${describeTallies(tallies, quorum)}`;
}
