/**
 * Decides whom a learner asks for the slots that are missing from a log. While the log makes no progress, successive
 * requests cycle through `STAGES`.
 */
import type { LearnerEffect } from './learner-events.ts';
import { chosenWithoutValue, type LearnerLog } from './learner-log.ts';
import { FINISH_SLOTS, type LearnerOptions } from './learner-options.ts';
import type { QuorumSystem } from './quorum/quorum.ts';
import { everybody, voterOf } from './tally.ts';

/**
 * Every stage fetches the votes from the acceptors. The stages differ in what else they do:
 * - `fetch`: nothing. From the second cycle on, the next acceptor becomes the source of values.
 * - `finish-if-undecided`: ask a proposer to finish the slots, unless the next slot is chosen and only lacks its value.
 * - `ask-learners`: ask other learners for the slots.
 * - `finish`: ask a proposer to finish the slots in any case.
 */
const STAGES = ['fetch', 'finish-if-undecided', 'ask-learners', 'finish'] as const;

export interface Requests {
  readonly effects: readonly LearnerEffect[];
  /** The position of the acceptor that the learner asks for values from now on. */
  readonly source: number;
  /** Bit mask of the acceptors that are asked for values; the others are asked only for votes. 0 if none is asked. */
  readonly askedForValues: number;
}

/** How long a log waits without progress before its next request. The delay doubles with each cycle, at most 6 times. */
export function requestDelayMs({ step }: LearnerLog, { gapMs, retryMs }: LearnerOptions): number {
  return step === 0 ? gapMs : retryMs * 2 ** Math.min(6, Math.floor((step - 1) / STAGES.length));
}

/** Shortens the delay between requests by moving the log back to its second cycle. The stage stays the same. */
export function shortenRequestDelay(log: LearnerLog): void {
  if (log.step >= 2 * STAGES.length) log.step = STAGES.length + (log.step % STAGES.length);
}

/**
 * Returns the requests for the slots [log.next, to) at the log's current stage. `preferred` is the position of the
 * acceptor that is the learner's source of values.
 */
export function requestsFor(log: LearnerLog, to: number, quorum: QuorumSystem, preferred: number): Requests {
  const { name, next: from, floor, step } = log;
  const stage = STAGES[step % STAGES.length];
  const beginsNewCycle = stage === 'fetch' && step > 0;
  const effects: LearnerEffect[] = [];
  const note = (asked: 'acceptors' | 'learners' | 'finish'): void => {
    effects.push({ kind: 'note', note: { kind: 'gap', log: name, from, to, asked } });
  };
  if (from < floor || stage === 'ask-learners') {
    effects.push({ kind: 'catch-up', log: name, from, floor });
    note('learners');
    // Slots below the floor are normally requested only from learners. But some acceptors may not have trimmed yet, and
    // the learners that have the slots may be down, so the acceptors are asked again once per cycle.
    if (from < floor && !beginsNewCycle) return { effects, source: preferred, askedForValues: 0 };
  }
  const chosen = chosenWithoutValue(log, quorum);
  if (stage === 'finish' || (stage === 'finish-if-undecided' && chosen === undefined)) {
    // All existing votes have arrived or were requested, and they form no quorum, so a proposer must finish these
    // slots. The same applies to a chosen slot whose value no acceptor has sent: the acceptors may have voted again
    // since, each at a different ballot.
    effects.push({ kind: 'finish', log: name, from, to: Math.min(to, from + FINISH_SLOTS) });
    note('finish');
  }
  const source = beginsNewCycle ? (preferred + 1) % quorum.size : preferred;
  // Ask an acceptor that is known to have voted in the slot: the leader's Accept may never have reached the usual
  // source.
  const lacking = chosen ?? log.tallies.rangeAt(from)?.value.find(({ batch }) => batch === undefined);
  const voter = lacking === undefined ? source : voterOf(lacking, source, quorum.size);
  // After two requests without progress, every acceptor is asked for values.
  const askedForValues = step >= 2 ? everybody(quorum) : 1 << voter;
  for (let acceptor = 0; acceptor < quorum.size; acceptor++) {
    const values = (askedForValues & (1 << acceptor)) !== 0;
    effects.push({ kind: 'fetch', to: acceptor, message: { kind: 'fetch', log: name, from, to, values } });
  }
  note('acceptors');
  return { effects, source, askedForValues };
}
