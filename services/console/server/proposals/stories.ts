/**
 * Groups the members' steps into stories, one for each proposal or batch. Steps are matched by log and slot, and those
 * of phase 1 by ballot. The order in which they arrive does not matter.
 */
import { partitionPoint } from '#shared/base/search.ts';
import { memberShort } from '#shared/client/trace.ts';
import type { Traced } from '#shared/client/trace.ts';
import { isStoreLog } from '#shared/machine/stores.ts';
import { formatBallot, sameBallot } from '#shared/paxos/ballot.ts';
import type { TraceStep } from '#shared/wire/codec/trace.ts';
import type { Outcome } from '../../api/proposals.ts';

/**
 * A step together with the member that reported it. `wallMs` is when the step ended. `opensSession` is set only in
 * recordings.
 */
export type ReportedStep = TraceStep & Pick<Traced, 'member' | 'wallMs'> & { readonly opensSession?: boolean };

export interface Story {
  readonly key: string;
  readonly log: string;
  /**
   * The story covers the slots [first, first + count). If `first` is undefined, it covers `count` proposals that have
   * no slot.
   */
  readonly first: number | undefined;
  readonly count: number;
  readonly atMs: number;
  readonly outcome: Outcome;
  readonly steps: readonly ReportedStep[];
  /**
   * Returns the phase 1 steps for this story's ballots, however old they are. It is lazy because only the few displayed
   * stories need it.
   */
  readonly promises: () => readonly ReportedStep[];
  /** For a store's log, the range of revisions that these slots created. */
  readonly revisions?: { readonly first: number; readonly last: number } | undefined;
  /** True for a slot of a store's log that changed no key. */
  readonly isUpkeep?: boolean;
  /** If set, the slots from this one up to `first` have no story. */
  readonly gapFrom?: number | undefined;
}

export interface Past {
  /** Sorted oldest first. */
  readonly stories: readonly Story[];
  /** Steps that concern a whole log or member, and collisions. */
  readonly others: readonly ReportedStep[];
}

/** The maximum number of steps kept for a waiting proposal, and for a phase 1. */
const STEPS_MAX = 60;

/**
 * Builds the stories. `waiting` has the proposals that proposers currently report as unanswered; only those are shown
 * as waiting.
 */
export function join(steps: Iterable<ReportedStep>, waiting: readonly ReportedStep[]): Past {
  const logs = Map.groupBy(steps, ({ log }) => log);
  const stories: Story[] = [];
  const others: ReportedStep[] = [];
  for (const log of new Set([...logs.keys(), ...waiting.map((step) => step.log)])) {
    const all = logs.get(log) ?? [];
    const whole = all.filter(({ first, kind }) => first === undefined && kind !== 'answered');
    const slotted = all.filter(({ first }) => first !== undefined);
    const chosen = chosenIn(log, slotted, Map.groupBy(whole, ballotKey));
    const end = (chosen.at(-1)?.first ?? 0) + (chosen.at(-1)?.count ?? 0);
    for (const story of chosen) stories.push(story);
    for (const step of all) {
      if (step.word === 'refused') stories.push(withoutSlot(step, step.outcome === 'none' ? 'refused' : 'unknown'));
      else if (step.first === undefined || step.kind === 'collision') others.push(step);
    }
    for (const step of waiting.filter((each) => each.log === log)) {
      const open = slotted.filter(({ first = 0 }) => first >= end).slice(-STEPS_MAX);
      const promises = whole.filter(({ wallMs }) => wallMs >= startOf(step)).slice(-STEPS_MAX);
      stories.push({ ...withoutSlot(step, 'waiting'), steps: [step, ...open], promises: () => promises });
    }
  }
  return { stories: stories.sort((a, b) => a.atMs - b.atMs), others: others.sort((a, b) => a.wallMs - b.wallMs) };
}

function withoutSlot(step: ReportedStep, outcome: Outcome): Story {
  const { log, count, member, sequence } = step;
  const key = `${memberShort(member)}-${outcome === 'waiting' ? outcome : sequence}@${log}`;
  return {
    key,
    log,
    first: undefined,
    count: Math.max(1, count),
    atMs: startOf(step),
    outcome,
    steps: [step],
    promises: () => [],
  };
}

/**
 * Builds the stories of a log's chosen slots. Members batch slots differently, so the log is split at every boundary of
 * a chosen range that any member reports.
 */
function chosenIn(log: string, slotted: readonly ReportedStep[], rounds: ReadonlyMap<string, ReportedStep[]>): Story[] {
  const proofs = slotted.filter(provesChosen);
  const cuts = [...new Set(proofs.flatMap(({ first = 0, count }) => [first, first + count]))].sort((a, b) => a - b);
  const parts = cuts.map((): ReportedStep[] => []);
  for (const step of slotted) {
    const { first = 0, count } = step;
    const from = Math.max(0, partitionPoint(cuts, (cut) => cut <= first) - 1);
    for (let at = from; (cuts[at] ?? Infinity) < first + count; at++) parts[at]?.push(step);
  }
  const lastApplied = proofs.reduce(
    (last, { kind, first = 0 }) => (kind === 'applied' ? Math.max(last, first) : last),
    0,
  );
  let next = 0;
  return parts.slice(0, -1).flatMap((all, at): Story[] => {
    const steps = withoutLostVotes(all);
    // Learner steps alone do not make a story, because a learner that is catching up applies slots that were chosen
    // long ago.
    if (!steps.some(provesChosen) || steps.every(({ kind }) => kind === 'learned' || kind === 'applied')) return [];
    const [first = 0, end = 0] = cuts.slice(at, at + 2);
    const gapFrom = next < first ? next : undefined;
    next = end;
    const applied = steps.find(({ kind }) => kind === 'applied');
    const revisions = applied?.revisions
      ? { first: applied.revision - applied.revisions + 1, last: applied.revision }
      : undefined;
    // A slot that was learned but never applied, although later slots were, is a no-op or opens a session. The store
    // never sees those.
    const isPassed = applied === undefined && first < lastApplied && steps.some(({ kind }) => kind === 'learned');
    const isUpkeep = isStoreLog(log) && (isPassed || (applied?.revisions === 0 && applied.revision > 0));
    const atMs = steps.reduce((least, step) => Math.min(least, startOf(step)), Infinity);
    const promises = (): ReportedStep[] =>
      [...new Set(steps.map(ballotKey))]
        .flatMap((key) => (key === '' ? [] : (rounds.get(key) ?? [])))
        .slice(0, STEPS_MAX);
    const [key, count] = [`${first}@${log}`, end - first];
    return [{ key, log, first, count, atMs, outcome: 'chosen', steps, promises, revisions, isUpkeep, gapFrom }];
  });
}

/**
 * Drops votes at ballots other than the winning one, because they may be for a different value. They stay if a proposer
 * re-proposed or recovered the slot, or saw a collision.
 */
function withoutLostVotes(steps: ReportedStep[]): ReportedStep[] {
  if (steps.some(({ kind }) => kind === 'reproposed' || kind === 'collision' || kind === 'recovering')) return steps;
  const ballots = steps.filter(provesChosen).map(({ ballot }) => ballot);
  const isAt = ({ ballot }: ReportedStep): boolean =>
    ballots.some((each) => each && ballot && sameBallot(each, ballot));
  return steps.filter((step) => step.kind !== 'voted' || isAt(step));
}

function provesChosen({ kind }: ReportedStep): boolean {
  return kind === 'chosen' || kind === 'learned' || kind === 'applied' || kind === 'answered';
}

function ballotKey({ ballot }: ReportedStep): string {
  return ballot === undefined ? '' : formatBallot(ballot);
}

export function startOf({ wallMs, ms }: ReportedStep): number {
  return wallMs - ms;
}

export function hasSlot({ first = NaN, count }: Story, slot: number): boolean {
  return first <= slot && slot < first + count;
}

export function hasRevision({ revisions }: Story, revision: number): boolean {
  return revisions !== undefined && revisions.first <= revision && revision <= revisions.last;
}

/** Finds a story by its row key. A key that names a slot matches whichever story now contains that slot. */
export function storyAt({ stories }: Past, key: string): Story | undefined {
  const [, slot, log] = /^(\d+)@(.*)$/s.exec(key) ?? [];
  return stories.find((story) => story.key === key || (story.log === log && hasSlot(story, Number(slot))));
}
