/** Formats the messages about a change of acceptors: its plan and risks, its progress, and its completion. */
import { join } from 'node:path';
import { START } from '#shared/client/local-ports.ts';
import { idsOf, positionIn, quorumOf } from '#shared/membership/configuration.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import { changeText, differencesOf } from '#shared/membership/differences.ts';
import { recommendedLearners, toleratedLosses } from '#shared/paxos/quorum/losses.ts';
import type { QuorumSystem } from '#shared/paxos/quorum/quorum.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { limitByLearners } from '../diagnosis/durability.ts';
import { table } from '../table.ts';
import { countText } from '../text.ts';
import type { Plan } from './acceptors.ts';
import { previousOf } from './progress.ts';
import type { MemberProgress, Progress, View } from './progress.ts';

/** After this long without progress, the state of each incomplete member is printed. */
const STALLED_MS = DEFAULT_TIMING.callMs;

/**
 * Returns how many more acceptors, whichever they are, can fail besides the `silent` ones without stopping elections
 * and writes. Returns -1 if there is no quorum even now.
 */
export function survivableLosses(configuration: Configuration, silent: readonly number[] = []): number {
  const up = idsOf(configuration).reduce((set, id, at) => (silent.includes(id) ? set : set | (1 << at)), 0);
  return toleratedLosses(quorumOf(configuration), up);
}

/** Like `survivableLosses`, but for whole machines: a learner that has the trimmed values must also survive. */
export function survivableMachineLosses(
  { holding }: Plan,
  configuration: Configuration,
  silent?: readonly number[],
): number {
  return limitByLearners(survivableLosses(configuration, silent), holding);
}

/** Returns the current acceptors that do not vote, because they are silent or cut off. */
export function nonVotingBefore({ present, silentNow, cutOff = [] }: Plan): number[] {
  return idsOf(present).filter((id) => silentNow.includes(id) || cutOff.includes(id));
}

/**
 * Returns the acceptors of the new configuration that could not vote in it, because they are silent, out of space or
 * cut off.
 */
export function nonVotingAfter(plan: Plan): number[] {
  const out = [...plan.silentThen, ...plan.fullThen, ...cutOffThen(plan)];
  return idsOf(plan.successor).filter((id) => out.includes(id));
}

/** Returns the acceptors that are cut off now and stay in the new configuration with the same disk. */
export function cutOffThen({ present, successor, cutOff = [] }: Plan): number[] {
  return idsOf({
    members: successor.members.filter((each) => cutOff.includes(each.acceptor) && positionIn(present, each) >= 0),
  });
}

export function planLines(plan: Plan): string[] {
  const { present, successor } = plan;
  const row = (when: string, each: Configuration, silent: readonly number[]): string[] => [
    when,
    idsOf(each).join(', '),
    quorumOf(each).name,
    lossText(survivableMachineLosses(plan, each)),
    silent.length === 0 ? 'all answer' : outText(silent, survivableMachineLosses(plan, each, silent)),
  ];
  return [
    `Configuration ${successor.number} would follow: ${changeText([present], successor)}.`,
    ...differencesOf(present, successor).map(({ text }) => `  ${text}`),
    '',
    ...table(
      ['', 'acceptors', 'quorums', 'survives', 'right now'],
      [row('before', present, nonVotingBefore(plan)), row('after', successor, nonVotingAfter(plan))],
    ),
    '',
    ...warningsOf(plan).map((warning) => `Warning: ${warning}`),
    'Every log elects its leader anew. Each member copies the votes into a new journal, and needs space for both meanwhile.',
    'Once it is agreed, there is no way back but a further change. Until it is done, keep all acceptors that answer running,',
    'and delete no disk: a value may be on the old disks only.',
  ];
}

/**
 * An English sentence about a plan. `kind` and `acceptor` carry its meaning as data, so that the console can translate
 * it.
 */
export interface Remark<Kind> {
  readonly kind: Kind;
  readonly text: string;
  readonly acceptor?: number;
}

const RISKS = {
  noLearner:
    'no learner is connected to the acceptor that was asked. New leaders need a learner, so afterwards logs take no values until one runs.',
  noQuorumNow:
    'too few of the present acceptors answer to agree on a change. See "After losing a majority" in docs/run/backup.md.',
  noQuorumThen: 'too few of the later acceptors can take part, so the change will be refused.',
  unlearned:
    'afterwards, no proposer and learner that answer would hear quorums with an acceptor in common, so nothing could be learned.',
  noReserve: 'afterwards, the loss of one more acceptor can stop the cluster.',
  weaker: 'afterwards, the cluster survives fewer losses.',
  noGain: 'the cluster gets more acceptors, and survives no more losses than before.',
} as const;

export type Risk = keyof typeof RISKS | 'full' | 'stops' | 'unreached' | 'unchecked' | 'fewLearners' | 'fewCopies';

export function warningsOf(plan: Plan): string[] {
  return risksOf(plan).map(({ text }) => text);
}

export function risksOf(plan: Plan): Remark<Risk>[] {
  const { present, successor, silentNow, fullThen, noLearner } = plan;
  const [before, after] = [survivableLosses(present), survivableLosses(successor)];
  const [now, then] = [survivableLosses(present, silentNow), survivableLosses(successor, nonVotingAfter(plan))];
  // Ignore cut-off acceptors here: an acceptor that no proposer reaches can still take part in choosing a
  // configuration.
  const isRefused = survivableLosses(successor, nonVotingAfter({ ...plan, cutOff: [] })) < 0;
  const stops = `this change would stop the cluster: ${names(cutOffThen(plan))} cannot vote now, and the others are not a quorum afterwards.`;
  const holds: readonly (readonly [keyof typeof RISKS, boolean])[] = [
    ['noLearner', noLearner],
    ['noQuorumNow', now < 0],
    ['noQuorumThen', isRefused],
    ['unlearned', plan.isUnlearned === true && then >= 0],
    ['noReserve', then === 0],
    ['weaker', then > 0 && after < before],
    ['noGain', successor.members.length > present.members.length && after === before],
  ];
  return [
    ...fullThen.map((acceptor) => ({
      kind: 'full' as const,
      acceptor,
      text: `the disk of acceptor ${acceptor} is full: it has no space for a new journal, and does not vote afterwards until it has. Free some space first.`,
    })),
    ...reachRisks(plan),
    ...learnerRisks(plan),
    // Warn that the change would stop the cluster only if the cluster has a quorum now.
    ...(then < 0 && !isRefused && survivableLosses(present, nonVotingBefore(plan)) >= 0
      ? [{ kind: 'stops' as const, text: stops }]
      : []),
    ...holds.filter(([, isSo]) => isSo).map(([kind]) => ({ kind, text: RISKS[kind] })),
  ];
}

/**
 * Warns if the learners limit the new configuration's fault tolerance. Acceptors trim old values, so more acceptors
 * help only if enough learners store those values.
 */
function learnerRisks({ present, successor, holding }: Plan): Remark<Risk>[] {
  if (holding === undefined) return [];
  const { learners, copies } = holding;
  const [losses, wanted] = [survivableLosses(successor), recommendedLearners(quorumOf(successor))];
  if (learners < wanted && wanted > recommendedLearners(quorumOf(present)))
    return [{ kind: 'fewLearners', text: fewLearnersText(quorumOf(successor), learners) }];
  if (copies > losses || losses <= survivableLosses(present)) return [];
  const text = `only ${copies} of the ${learners} learners run and hold all trimmed values. The cluster survives more losses once the others do.`;
  return [{ kind: 'fewCopies', text }];
}

/** Returns the warning for a cluster with fewer learners than are recommended for its quorum system. */
export function fewLearnersText(quorum: QuorumSystem, learners: number): string {
  const wanted = recommendedLearners(quorum);
  const effect =
    learners > toleratedLosses(quorum)
      ? 'nothing is trimmed while one is down'
      : `losing ${countText(learners, 'machine')} can lose data`;
  return `these acceptors need ${wanted} learners. With ${learners}, ${effect}. Add ${wanted - learners} more.`;
}

function reachRisks({ unreached = [], unchecked = [] }: Plan): Remark<Risk>[] {
  const risks = [...new Set(unreached.map(({ acceptor }) => acceptor))].map((acceptor): Remark<Risk> => {
    const who = unreached.filter((each) => each.acceptor === acceptor).map(({ by, why }) => `${by} (${why})`);
    const text = `acceptor ${acceptor} is not reached by ${who.join(', ')}. A role that reaches no quorum afterwards stops working. Open the network first.`;
    return { kind: 'unreached', acceptor, text };
  });
  const text = `it is not known whether these reach the new acceptors: ${unchecked.join(', ')}.`;
  return unchecked.length === 0 ? risks : [...risks, { kind: 'unchecked', text }];
}

function lossText(losses: number, noun: 'loss' | 'further loss' = 'loss'): string {
  if (losses < 0) return 'no quorum';
  return losses === 0 ? `no ${noun}` : `any ${losses} ${noun}${losses === 1 ? '' : 'es'}`;
}

/** Returns a text such as `acceptor 3 is out; survives no further loss`. */
function outText(silent: readonly number[], losses: number): string {
  const rest = losses < 0 ? lossText(losses) : `survives ${lossText(losses, 'further loss')}`;
  return `${names(silent)} ${silent.length === 1 ? 'is' : 'are'} out; ${rest}`;
}

/**
 * Returns the message to print while a change waits to be chosen. The acceptors report a cause only when they give up,
 * so the likely causes are taken from the plan.
 */
export function agreeingText({ successor, fullThen, silentNow, silentThen }: Plan): string {
  // Of the currently silent acceptors, name only those that leave. An id that stays may be silent only because its old
  // disk is being replaced.
  const leaving = silentNow.filter((id) => !successor.members.some(({ acceptor }) => acceptor === id));
  const silent = [...leaving, ...silentThen].sort((a, b) => a - b);
  return [
    'waiting for the acceptors to make their new journals and to agree, which can take a minute or more',
    ...(fullThen.length === 0 ? [] : [`no space at ${names(fullThen)}`]),
    ...(silent.length === 0 ? [] : [`no answer from ${names(silent)}`]),
  ].join('; ');
}

/**
 * Returns a stateful function that formats each progress report as one summary line. After STALLED_MS without progress,
 * it adds a line for each incomplete member.
 */
export function progressLines(): (members: readonly MemberProgress[], nowMs: number) => string[] {
  let last = { mark: '', atMs: 0 };
  return (members, nowMs) => {
    const mark = JSON.stringify(members.map(({ state, copied, logs }) => [state, copied, logs]));
    if (mark !== last.mark) last = { mark, atMs: nowMs };
    if (members.length === 0) return ['no acceptor that answers has heard of the change yet'];
    const open = members.filter(({ state }) => state !== 'complete');
    const [slowest] = open
      .filter(({ state, logs }) => state === 'copying' && logs > 0)
      .sort((a, b) => a.copied / a.logs - b.copied / b.logs);
    return [
      `${members.length - open.length} of ${members.length} complete` +
        (slowest === undefined ? '' : `; ${memberText({ ...slowest, trouble: '' })}`),
      ...(nowMs - last.atMs < STALLED_MS ? [] : open.map((member) => `         ${memberText(member)}`)),
    ];
  };
}

/** Returns a text such as `acceptors 1, 2 are complete; acceptor 3 has copied 10 of 200 logs`. */
export function membersText(members: readonly MemberProgress[]): string {
  const complete = members.filter(({ state }) => state === 'complete').map(({ acceptor }) => acceptor);
  if (complete.length === members.length) return 'all are complete';
  const others = members.filter(({ state }) => state !== 'complete').map(memberText);
  const who = complete.length === 1 ? `acceptor ${complete.join()} is` : `acceptors ${complete.join(', ')} are`;
  return [...(complete.length === 0 ? [] : [`${who} complete`]), ...others].join('; ');
}

function memberText({ acceptor, state, copied, logs, trouble }: MemberProgress): string {
  const doing =
    state === 'copying'
      ? copyingText(copied, logs)
      : state === 'silent'
        ? 'does not answer on its disk'
        : 'does not take part yet';
  return `acceptor ${acceptor} ${doing}${trouble === '' ? '' : ` (${trouble})`}`;
}

function copyingText(copied: number, logs: number): string {
  if (logs === 0) return 'is asking which logs to copy';
  return `has copied ${copied} of ${logs} logs${copied === logs ? ' listed so far' : ''}`;
}

/** Describes a cluster that was started with `npm start`. */
export interface Local {
  /** Its data directory, if that is known. */
  readonly data: string | undefined;
}

export function doneLines(chosen: Configuration, view: View, { members }: Progress, local?: Local): string[] {
  const previous = previousOf(view, chosen);
  // Include the current members, because a later change may have added a removed acceptor again.
  const kept = [...idsOf(chosen), ...members.map(({ acceptor }) => acceptor)];
  const left = (previous === undefined ? [] : idsOf(previous)).filter((id) => !kept.includes(id));
  const hasDiskLeft = previous?.members.some((member) => positionIn(chosen, member) < 0) ?? true;
  const advice = mayLackFirst(view) && local === undefined ? [NEEDS_LEARNER] : [];
  const done = `done     ${membersText(members)}.${hasDiskLeft && advice.length === 0 ? ' No disk that has left is needed any more.' : ''}`;
  if (left.length === 0) return [done, ...advice];
  const first = view.history.find(({ number }) => number === 1);
  if (local !== undefined && first !== undefined) return [done, ...leftLocally(left, idsOf(first), local)];
  const stop = `stop ${names(left)} and delete ${left.length === 1 ? 'its' : 'their'} data.`;
  return [done, ...advice, `You can ${stop}`];
}

const NEEDS_LEARNER =
  'A role that starts may now find the acceptors only through a learner. Check that synodctl status shows one as ready before you stop the last of those in --acceptors.';

/**
 * Whether none of the first configuration's acceptors is still a member at its original address. Also true if the known
 * history does not reach back to the first configuration.
 */
export function mayLackFirst({ history, present }: View): boolean {
  const first = history.find(({ number }) => number === 1);
  const isMember = ({ acceptor, address }: Configuration['members'][number]): boolean =>
    present.members.some((member) => member.acceptor === acceptor && member.address === address);
  return first?.members.some(isMember) !== true;
}

function leftLocally(left: readonly number[], first: readonly number[], { data }: Local): string[] {
  const [staying, further] = [left.filter((id) => first.includes(id)), left.filter((id) => !first.includes(id))];
  const directories = further.map((id) => join(data ?? '', `acceptor-${id}`)).join(' and ');
  return [
    further.length > 0 &&
      `You can delete ${directories}${data === undefined ? ' in the data directory' : ''}. ${START} then stops ${names(further)}.`,
    staying.length > 0 &&
      `${START} keeps ${names(staying)} running as ${staying.length === 1 ? 'a spare' : 'spares'}: it always runs the first acceptors.`,
  ].filter((line) => line !== false);
}

/**
 * Returns the free-text description stored with a change, in quotes. Returns an empty string if it only repeats the
 * steps that `changeText` generates, in any order.
 */
export function remarkText(history: readonly Configuration[], next: Configuration): string {
  const stepsOf = (text: string): string => text.split(', ').sort().join();
  return next.change === '' || stepsOf(next.change) === stepsOf(changeText(history, next))
    ? ''
    : JSON.stringify(next.change);
}

export function historyLines(history: readonly Configuration[]): string[] {
  const hasRemarks = history.some((each) => remarkText(history, each) !== '');
  return table(
    ['number', 'when', 'by', 'change', 'acceptors', 'quorums', 'id', ...(hasRemarks ? ['remark (not checked)'] : [])],
    history.map((each) => [
      String(each.number),
      formatChangeTime(each) ?? '–',
      each.by || '–',
      changeText(history, each),
      idsOf(each).join(', '),
      each.quorum,
      each.id,
      ...(hasRemarks ? [remarkText(history, each)] : []),
    ]),
  );
}

/**
 * Formats the time at which a configuration was made. Returns undefined for the first configuration, which has none.
 */
export function formatChangeTime({ atMs }: Configuration): string | undefined {
  const when = new Date(atMs);
  return atMs === 0 || Number.isNaN(when.getTime()) ? undefined : when.toISOString().replace(/\.\d+Z$/, 'Z');
}

export function names(ids: readonly number[], role = 'acceptor'): string {
  return `${role}${ids.length === 1 ? '' : 's'} ${ids.join(', ')}`;
}
