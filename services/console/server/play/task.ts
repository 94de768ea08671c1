/**
 * The playground's introductory task: explains the probe's samples and tracks the user's progress. Only probe results
 * advance the task, never clicks.
 */
import type { Overview } from '../../api/overview.ts';
import { PROBE_LOG } from '../../api/play.ts';
import type { ProbeSample, FaultLine, Playground, TaskStep } from '../../api/play.ts';
import type { Text, Assessment } from '../../api/protocol.ts';
import { listText, verbatim } from '#shared/ops/language.ts';
import { votesText } from '#shared/ops/diagnosis/render.ts';
import { hasFault } from './faults.ts';
import { text } from '../language.ts';

/**
 * The cluster state that the task depends on. Its quorum comes from the overview, so that the task and the banner below
 * it agree.
 */
export interface TaskCluster extends Pick<Overview, 'quorum' | 'verdict'> {
  readonly acceptors: Playground['acceptors'];
  /** The number of acceptors that are neither cut off, paused nor killed. */
  readonly untouched: number;
  readonly hasFaults: boolean;
  /** Why the probe's log is stuck, if the overview knows. */
  readonly obstacle: Text | undefined;
}

export function toTaskCluster(
  { members, logs, quorum, verdict }: Pick<Overview, 'members' | 'logs' | 'quorum' | 'verdict'>,
  faults: readonly FaultLine[],
): TaskCluster {
  const all = members.filter(({ role }) => role === 'acceptor');
  // Use the list of faults as well: it is up to date at once, while members take a few seconds to notice a fault.
  const untouched = all.filter(
    (each) => !(['isolate', 'pause', 'kill'] as const).some((kind) => hasFault(faults, kind, each)),
  );
  const acceptors = all.map((each) => ({ id: each.id, isAway: !each.counts || !untouched.includes(each) }));
  const hindrance = logs.shown.find(({ log, health }) => log === PROBE_LOG && health === 'bad')?.note;
  return { acceptors, untouched: untouched.length, hasFaults: faults.length > 0, obstacle: hindrance, quorum, verdict };
}

/**
 * Returns the unavailable acceptors if the value was chosen without a vote from any of them, and an empty list
 * otherwise.
 */
function chosenWithout({ slot, voters }: ProbeSample, { acceptors }: TaskCluster): number[] {
  const away = acceptors.filter(({ isAway }) => isAway).map(({ id }) => id);
  return slot === null || away.some((id) => voters.includes(id)) ? [] : away;
}

export function stepAfter(step: TaskStep, sample: ProbeSample, seats: TaskCluster): TaskStep {
  // Stay in the first step while no fault is injected: after a restart of the task, members still report the healed
  // faults for a few seconds.
  if (step === 'done' || (step === 'spare' && !seats.hasFaults)) return step;
  if (sample.slot === null) return seats.quorum.health === 'bad' ? 'heal' : step;
  if (step === 'heal') return 'done';
  return step === 'spare' && chosenWithout(sample, seats).length > 0 ? 'stop' : step;
}

export function hintOf(step: TaskStep, { untouched, quorum: { acceptors: all, needed } }: TaskCluster): Text {
  switch (step) {
    case 'spare':
      return text(
        'Acceptors vote on every value. Cut one of them off. What do you think: will values still be chosen?',
      );
    case 'stop':
      if (needed !== null && untouched < needed) return text('Too few acceptors are left now. Watch the next value.');
      return untouched === needed
        ? text('It went on deciding, but it has no acceptor to spare now. Make it stop with one click.')
        : text('It went on deciding. Cut acceptors off, one by one, until it stops.');
    case 'heal':
      return text(
        'It has stopped: too few acceptors can vote. It waits rather than guesses, because for all it knows, the others are choosing another value. Now heal it. How few acceptors are enough?',
      );
    case 'done':
      // With flexible quorums, two groups that can choose need not share an acceptor.
      return needed === null || 2 * needed <= all
        ? text(
            'A quorum is a set of acceptors that is enough to decide. Every new leader must hear from one of those that voted, so nothing that was chosen is lost.',
          )
        : text(
            'That is a quorum: any {needed} of the {all} acceptors, no matter which. Two such groups always share an acceptor, which remembers its vote, so they can never choose different values for one slot.',
            { needed, all },
          );
  }
}

function acceptorsText(ids: readonly number[]): Text {
  const [all, others, last] = [listText(ids), ids.slice(0, -1).join(', '), ids.at(-1) ?? ''];
  return ids.length === 1
    ? text('acceptor {all}', { all })
    : text('acceptors {others} and {last}', { others, last, all });
}

export function outcomeOf(sample: ProbeSample, seats: TaskCluster): Assessment {
  return sample.slot === null ? stuckText(sample, seats) : chosenText(sample, seats);
}

function chosenText({ value, voters, waitedMs }: ProbeSample, { quorum: { needed } }: TaskCluster): Assessment {
  const seconds = Math.round(waitedMs / 1_000);
  const after = waitedMs < 1_000 ? verbatim('') : text(' after {seconds} s', { seconds });
  // The voters may be unknown: a retry can be answered by a learner, which does not report votes.
  const isKnown = voters.length >= (needed ?? 1);
  const who = acceptorsText(voters);
  const takes = needed === null ? verbatim('') : text(' It takes {needed} votes.', { needed });
  const by = isKnown ? text(': {who} voted.{takes}', { who, takes }) : text('.');
  return {
    health: 'good',
    text: text('Value {value} was chosen{after}{by}', { value, after, by }),
  };
}

function stuckText(
  { value }: ProbeSample,
  { quorum, verdict, obstacle: hindrance, untouched }: TaskCluster,
): Assessment {
  const stuck = (cause: Text): Assessment => ({
    health: 'bad',
    text: text('Value {value} is stuck{cause}.', { value, cause }),
  });
  const because = (cause: Text): Assessment => stuck(text(': {cause}', { cause }));
  if (quorum.health === 'bad') return because(votesText(quorum, false));
  // Show these causes only if enough acceptors are left. Otherwise the log may have lost its leader or learners as a
  // side effect, before the members noticed the real cause.
  if (untouched >= (quorum.needed ?? 0)) {
    if (verdict.canDecide === false) return stuck(text('. {title}', { title: verdict.title }));
    if (hindrance !== undefined) return because(hindrance);
  }
  return {
    health: 'warn',
    text: text('Value {value} waits. Members take some seconds to notice a change.', { value }),
  };
}
