/** Whom a learner asks for the slots that a log lacks. After every request without result, the next one goes to a different source. */
import type { LearnerEffect } from './learner-events.ts';
import { chosenWithoutValue, type LearnerLog } from './learner-log.ts';
import { FINISH_SLOTS } from './learner-options.ts';
import type { QuorumSystem } from './quorum/quorum.ts';
import { everybody, voterOf } from './tally.ts';

export interface Requests {
  readonly effects: readonly LearnerEffect[];
  /** The learner's source from now on. */
  readonly source: number;
  /** The acceptors that are asked for values, as bits; the others are asked for votes. 0 if no acceptor is asked. */
  readonly askedForValues: number;
}

/** The requests for the slots [log.next, to) at the log's present step. `preferred`: the position of the acceptor that is asked for values. */
export function requestsFor(log: LearnerLog, to: number, quorum: QuorumSystem, preferred: number): Requests {
  const { name, next: from, floor, step } = log;
  const effects: LearnerEffect[] = [];
  const note = (asked: 'acceptors' | 'learners' | 'finish'): void => {
    effects.push({ kind: 'note', note: { kind: 'gap', log: name, from, to, asked } });
  };
  if (from < floor || step % 4 === 2) {
    effects.push({ kind: 'catch-up', log: name, from, floor });
    note('learners');
    // Other acceptors may not have trimmed yet, and the learners that have the slots may be down. So now and then all are asked again.
    if (from < floor && (step === 0 || step % 4 !== 0)) return { effects, source: preferred, askedForValues: 0 };
  }
  const chosen = chosenWithoutValue(log, quorum);
  if (step % 4 === 3 || (step % 4 === 1 && chosen === undefined)) {
    // All existing votes have arrived or were requested, and they are not enough: a proposer must complete these slots. Where one is
    // known to be chosen and nobody has sent its value, the acceptors may have voted again since, each at another ballot.
    effects.push({ kind: 'finish', log: name, from, to: Math.min(to, from + FINISH_SLOTS) });
    note('finish');
  }
  const source = step > 0 && step % 4 === 0 ? (preferred + 1) % quorum.size : preferred;
  // The leader may not reach the source.
  const heard = chosen ?? log.tallies.rangeAt(from)?.value.find(({ batch }) => batch === undefined);
  const voter = heard === undefined ? source : voterOf(heard, source, quorum.size);
  const askedForValues = step >= 2 ? everybody(quorum) : 1 << voter;
  for (let acceptor = 0; acceptor < quorum.size; acceptor++) {
    const values = (askedForValues & (1 << acceptor)) !== 0;
    effects.push({ kind: 'fetch', to: acceptor, message: { kind: 'fetch', log: name, from, to, values } });
  }
  note('acceptors');
  return { effects, source, askedForValues };
}
