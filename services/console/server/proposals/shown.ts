/**
 * Converts a story to what the page shows: its row in the list, its summary sentence, and the lanes and steps of its
 * diagram.
 */
import { formatProposalId } from '#shared/client/proposal-id.ts';
import { memberShort } from '#shared/client/trace.ts';
import type { TraceMember } from '#shared/client/trace.ts';
import { isStoreLog } from '#shared/machine/stores.ts';
import { joinTexts, msText, nameOf, ROLE_ORDER, sentence, verbatim } from '#shared/ops/language.ts';
import { ageText, countText } from '#shared/ops/text.ts';
import { describeStep, stepName } from '#shared/ops/trace/words.ts';
import type { StepKind } from '#shared/ops/trace/words.ts';
import { formatBallot, sameBallot } from '#shared/paxos/ballot.ts';
import type { Lane, Outcome, Proposal, Row, Step } from '../../api/proposals.ts';
import type { Text } from '../../api/protocol.ts';
import type { Named } from './names.ts';
import type { StepReporter } from './source.ts';
import { startOf } from './stories.ts';
import type { ReportedStep, Story } from './stories.ts';
import { findAwaitedPhase1, describeSlowestStep, findOverallStep } from './time.ts';
import { OPENS_SESSION, logNameOf, memberNameOf, placeOf, rangeText, roleOf, sameMember, valueText } from './words.ts';
import { text } from '../language.ts';

const VERDICTS: Readonly<Record<Outcome, Pick<Row, 'health' | 'verdict'>>> = {
  chosen: { health: 'good', verdict: text('chosen') },
  waiting: { health: 'warn', verdict: text('waiting') },
  refused: { health: 'bad', verdict: text('refused') },
  unknown: { health: 'bad', verdict: text('unknown') },
};

/** For each kind of step, the mark drawn at its start and the mark drawn at its end. */
const MARKS: Partial<Record<ReportedStep['kind'], readonly [StepKind | undefined, StepKind?]>> = {
  proposed: ['propose'],
  answered: ['propose', 'answered'],
  quorum: ['prepare', 'quorum'],
  promised: ['promise', 'fsync'],
  chosen: ['accept', 'chosen'],
  voted: ['vote', 'fsync'],
  learned: [undefined, 'learned'],
  applied: [undefined, 'applied'],
  'no-op': [undefined, 'no-op'],
  reproposed: [undefined, 'again'],
  recovering: [undefined, 'recover'],
  collision: [undefined, 'collision'],
  rejected: [undefined, 'reject'],
};
/**
 * The arrows of the diagram. For each mark that receives a message, this gives the kind and the mark of the sending
 * step, which must have the same ballot.
 */
const SENDERS: Partial<Record<StepKind, readonly [ReportedStep['kind'], StepKind]>> = {
  promise: ['quorum', 'prepare'],
  quorum: ['promised', 'fsync'],
  vote: ['chosen', 'accept'],
  chosen: ['voted', 'fsync'],
  learned: ['voted', 'fsync'],
};

interface Mark {
  readonly kind: StepKind;
  readonly step: ReportedStep;
  /** Milliseconds since the first mark. */
  readonly ms: number;
}

export function inOrder<Member extends TraceMember>(members: Iterable<Member>): Member[] {
  return [...members].sort((a, b) => ROLE_ORDER.indexOf(roleOf(a)) - ROLE_ORDER.indexOf(roleOf(b)) || a.id - b.id);
}

/** Whether a member matches a filter, which is a role (`acceptor`), a member (`acceptor-2`), or undefined for all. */
export function isOf({ role, id }: TraceMember, wanted: string | undefined): boolean {
  return wanted === undefined || wanted === role || wanted === `${role}-${id}`;
}

function stepsOf({ steps }: Story, kind: ReportedStep['kind']): ReportedStep[] {
  return steps.filter((step) => step.kind === kind);
}

export function isPartial(story: Story): boolean {
  return story.outcome === 'chosen' && (stepsOf(story, 'chosen').length === 0 || stepsOf(story, 'voted').length === 0);
}

function marksOf(story: Story, role: string | undefined): Mark[] {
  const marks = [...findAwaitedPhase1(story), ...story.steps].flatMap((step): Mark[] => {
    const [begins, ends] = step.kind === 'quorum' && step.phase !== 'prepare' ? [] : (MARKS[step.kind] ?? []);
    // Omit the start mark if the arrival time is unknown, as it can be in a recording.
    const isKnown = begins !== undefined && (step.ms > 0 || step.kind !== 'answered');
    const kind = begins === 'propose' && step.kind === 'answered' && step.peer !== undefined ? 'forward' : begins;
    const first = isKnown && kind !== undefined ? [{ kind, step, ms: startOf(step) }] : [];
    return ends === undefined ? first : [...first, { kind: ends, step, ms: step.wallMs }];
  });
  const start = Math.min(...marks.map(({ ms }) => ms));
  const own = marks.filter(({ step }) => isOf(step.member, role)).sort((a, b) => a.ms - b.ms);
  return own.map((mark) => ({ ...mark, ms: Math.round((mark.ms - start) * 1_000) / 1_000 }));
}

export function rowOf(story: Story, named: Named = {}, role?: string): Row {
  const { key, atMs, log, outcome } = story;
  const strip = { proposer: [] as number[], acceptor: [] as number[], learner: [] as number[] };
  for (const { step, ms } of marksOf(story, role)) strip[roleOf(step.member)].push(ms);
  const about = {
    key,
    atMs,
    log,
    logName: logNameOf(log),
    slots: slotsOf(story),
    what: named.what ?? whatOf(story, named.why),
  };
  const time = { tookMs: findOverallStep(story)?.ms, cause: describeSlowestStep(story), strip };
  return { ...about, writes: named.writes, outcome, ...VERDICTS[outcome], ...time, isPartial: isPartial(story) };
}

export function proposalOf(
  story: Story,
  named: Named | undefined,
  members: readonly StepReporter[],
  role?: string,
): Proposal {
  const marks = marksOf(story, role);
  // Give lanes to the members of all steps too, since one of them may have left the cluster.
  const all = [...marks.map(({ step }) => ({ ...step.member, isAnswering: false, sinceMs: 0 })), ...members];
  const lanes = inOrder(new Map(all.map((member) => [memberShort(member), member])).values())
    .filter((member) => isOf(member, role))
    .map((member): Lane => {
      const isEmpty = !marks.some(({ step }) => sameMember(step.member, member));
      return { role: roleOf(member), id: member.id, remark: isEmpty ? remarkOf(member, story) : undefined };
    });
  const partial = text('Some steps are not known. A missing mark is not a lost message.');
  const proposal = story.steps.find((step) => step.proposal !== undefined)?.proposal;
  return {
    row: rowOf(story, named, role),
    sentence: sentenceOf(story, members.filter((member) => isOf(member, 'acceptor')).length),
    quote: story.steps.find(({ word }) => word === 'refused')?.why,
    caveats: [...(isPartial(story) ? [partial] : []), ...promisesOf(story)],
    lanes,
    steps: marks.map((mark, at) => drawn(mark, marks.slice(0, at), lanes)),
    id: named?.id ?? (proposal && formatProposalId(proposal)),
  };
}

function remarkOf({ isAnswering, sinceMs }: StepReporter, { atMs }: Story): Text {
  if (!isAnswering) return text('does not answer');
  return sinceMs > atMs ? text('does not remember that time') : text('no step');
}

function drawn({ kind, step, ms }: Mark, earlier: readonly Mark[], lanes: readonly Lane[]): Step {
  const before = earlier.findLast((each) => sameMember(each.step.member, step.member));
  const [sender, sent] = SENDERS[kind] ?? [];
  const isTrouble =
    kind === 'reject' ||
    kind === 'collision' ||
    (kind === 'answered' && step.word === 'refused') ||
    (kind === 'quorum' && step.word !== 'reached');
  const isGoal = kind === 'chosen' || kind === 'applied' || kind === 'answered';
  return {
    lane: lanes.findIndex((lane) => sameMember(lane, step.member)),
    name: stepName(kind),
    told: describeStep(kind, step),
    shape: isTrouble ? 'trouble' : isGoal ? 'goal' : kind === 'fsync' ? 'disk' : 'step',
    ms,
    afterMs: before && ms - before.ms,
    from: earlier.flatMap((each, at) =>
      each.kind === sent && each.step.kind === sender && atOneBallot(each.step, step) ? [at] : [],
    ),
  };
}

function atOneBallot(a: ReportedStep, b: ReportedStep | undefined): boolean {
  return a.ballot !== undefined && b?.ballot !== undefined && sameBallot(a.ballot, b.ballot);
}

function slotsOf({ first, count }: Story): string {
  return first === undefined ? '' : rangeText(first, first + count - 1);
}

function whatOf(story: Story, why: Text | undefined): Text {
  const { count, log, revisions } = story;
  if (revisions !== undefined) {
    const range = rangeText(revisions.first, revisions.last);
    return why ? text('rev. {range}: {why}', { range, why }) : text('rev. {range}', { range });
  }
  if (stepsOf(story, 'no-op').length > 0) return text('no-op');
  if (story.isUpkeep === true) return text('changes no key');
  // Never show the value of a store command. A recording may contain it, but not every console user may read the store.
  if (isStoreLog(log)) return count > 1 ? text('{count} commands', { count }) : text('a command', { count });
  if (count > 1) return text('{count} proposals', { count });
  if (story.steps.some(({ opensSession }) => opensSession === true)) return OPENS_SESSION;
  const value = stepsOf(story, 'chosen')[0]?.value;
  return value === undefined ? text('a proposal') : valueText(value);
}

/** Returns the step that has the ballot at which the value was chosen. */
function decisive(story: Story): ReportedStep | undefined {
  return stepsOf(story, 'chosen')[0] ?? stepsOf(story, 'learned')[0];
}

function membersOf(steps: readonly ReportedStep[]): TraceMember[] {
  return [...new Map(steps.map(({ member }) => [memberShort(member), member])).values()];
}

/** Returns a note about the earlier phase 1 that this proposal relied on, unless phase 1 is in the diagram. */
function promisesOf(story: Story): Text[] {
  const step = decisive(story);
  if (step?.ballot === undefined || step.ballot.round === 0 || findAwaitedPhase1(story).length > 0) return [];
  const ballot = formatBallot(step.ballot);
  const promised = story.promises().filter((each) => each.kind === 'promised' && atOneBallot(each, step));
  if (promised.length === 0)
    return [sentence(text('the promises for ballot {ballot} are no longer known', { ballot }))];
  const who = nameOf(...membersOf(promised).map((member) => ({ role: roleOf(member), id: member.id })));
  const agoMs = story.atMs - Math.min(...promised.map(({ wallMs }) => wallMs));
  const ago = agoMs < 60_000 ? msText(Math.max(0, agoMs)) : ageText(agoMs);
  return [
    sentence(
      text('{who} promised ballot {ballot}, the first of them {ago} earlier. One promise serves all later slots', {
        who,
        ballot,
        ago,
      }),
    ),
  ];
}

function sentenceOf(story: Story, acceptors: number): Text {
  const [step] = story.steps;
  if (story.outcome === 'chosen' || step === undefined) return chosenSentence(story, acceptors);
  const [who, log, waited] = [memberNameOf(step.member), placeOf(story.log), msText(step.ms)];
  if (story.outcome === 'waiting')
    return sentence(
      text('{who} has {proposals} for {log} without an answer, for up to {waited}', {
        who,
        proposals: countText(story.count, 'proposal'),
        log,
        waited,
        count: story.count,
      }),
    );
  const effect = story.outcome === 'refused' ? text('and it had no effect') : text('but it may still be chosen');
  return sentence(text('{who} gave it up in {log}, {effect}', { who, log, effect }));
}

function chosenSentence(story: Story, acceptors: number): Text {
  const [log, slots, whole] = [placeOf(story.log), slotsOf(story), findOverallStep(story)];
  const parts = [
    detourOf(story),
    story.count === 1
      ? text('it was chosen in slot {slots} of {log}', { slots, log })
      : text('{count} proposals were chosen in slots {slots} of {log}', { count: story.count, slots, log }),
  ];
  // Omit the counts if steps are missing, because they would be too low.
  const votes = isPartial(story)
    ? 0
    : membersOf(stepsOf(story, 'voted').filter((vote) => atOneBallot(vote, decisive(story)))).length;
  const applied = isPartial(story) ? 0 : membersOf(stepsOf(story, 'applied')).length;
  // Mention the votes only if a majority is known. Members are polled at different times and forget old steps, so some
  // votes may be missing.
  if (votes > acceptors / 2) parts.push(text(' with {votes}', { votes: countText(votes, 'vote'), count: votes }));
  if (applied > 0) parts.push(text(', applied by {learners}', { learners: countText(applied, 'learner'), applied }));
  if (whole?.kind === 'answered') parts.push(text(', and answered after {duration}', { duration: msText(whole.ms) }));
  return sentence(joinTexts(parts));
}

/**
 * Returns the opening clause for a proposal that was delayed by a collision, an election or forwarding. Empty
 * otherwise.
 */
function detourOf(story: Story): Text {
  if (stepsOf(story, 'collision').length > 0) return text('after a collision, ');
  const leader = findAwaitedPhase1(story).findLast(({ kind, word }) => kind === 'leader' && word === 'taken');
  const forwarded = stepsOf(story, 'answered').find(({ peer }) => peer !== undefined);
  const step = leader ?? forwarded;
  if (step === undefined) return verbatim('');
  const [who, from] = [memberNameOf(step.member), memberNameOf(step.peer ?? step.member)];
  if (step === leader) return text('after {who} became the leader, ', { who });
  return text('passed by {from} to {who}, ', { from, who });
}
