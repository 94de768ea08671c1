/**
 * Carries out an operator's change of the list of members. Values that acceptors have trimmed exist only on learners,
 * so every acceptor is asked before a learner is removed. That request also unblocks a restarted acceptor that is
 * waiting for the learner (R5), which works even without a quorum.
 */
import { messageOf, SynodError } from '#shared/base/errors.ts';
import type { ConfigurationMember } from '#shared/membership/configuration.ts';
import { applyChange, listedIds, listGroups } from '#shared/membership/member-list.ts';
import type { ClusterMembers, MembersChange } from '#shared/membership/member-list.ts';
import { CALL_MS, gather } from '#shared/reconfiguration/peer.ts';
import type { Followers } from '../followers.ts';
import type { Configurations } from '../reconfiguration/configurations.ts';
import { findShortfall, listLost } from './shortfall.ts';

/**
 * What the remaining learners must guarantee. `holders`: the full rule for trimming is met. `one`: at least one of them
 * stores each value. `none`: nothing, so values may be lost.
 */
export type Needed = 'holders' | 'one' | 'none';

export interface LearnerRemoval {
  readonly learners: readonly number[];
  /** The list of members after these learners are removed. */
  readonly after: ClusterMembers;
  readonly needed: Needed;
}

/** One acceptor's answer to a proposed removal of learners. */
export interface Excused {
  /** Whether the acceptor's start was waiting for one of these learners, and has now stopped waiting. */
  readonly isFreed: boolean;
  /**
   * False while the acceptor does not vote or is still copying logs, because it then does not know what the learners
   * store.
   */
  readonly canJudge: boolean;
  /** A human-readable reason why the learners must stay; empty if they may be removed. */
  readonly objection: string;
  /** The slots that may exist only on these learners, as one human-readable line for each log. */
  readonly lost: readonly string[];
}

export interface MembersChanged {
  readonly members: ClusterMembers;
  /**
   * `judges` are the acceptors that evaluated the removal; `missing` are those that did not answer or could not
   * evaluate it.
   */
  readonly judges: readonly number[];
  readonly missing: readonly number[];
  readonly freed: readonly number[];
  readonly lost: readonly string[];
  /**
   * The error that prevented the change of the list after some acceptors had already stopped waiting; empty if the list
   * changed.
   */
  readonly keptBecause: string;
}

export type AskAcceptor = (acceptor: ConfigurationMember, removal: LearnerRemoval) => Promise<Excused>;

/** Resolves once a list with the change is chosen. It is safe to repeat. */
export async function changeMembers(
  own: Configurations,
  change: MembersChange,
  needed: Needed,
  ask: AskAcceptor,
): Promise<MembersChanged> {
  const present = own.history.at(-1);
  if (present === undefined || !own.isMember)
    throw new SynodError('UNAVAILABLE', own.silentBecause ?? 'it is a standby');
  const learners = [...(change.remove ?? []), ...(change.drop ?? [])].flatMap(({ role, id }) =>
    role === 'learner' ? id : [],
  );
  const apply = (list: ClusterMembers): ClusterMembers => {
    const after = requireEachRole(list, applyChange(list, change));
    if (needed === 'holders') requireEachGroup(list, after);
    return after;
  };
  const removal = { learners, after: apply(own.members.list), needed };
  const update = (list: ClusterMembers): ClusterMembers => {
    // Fail if a concurrent change has removed a learner that this removal relied on. Otherwise two removals at
    // different acceptors could each count on the learner that the other removes.
    const changed = apply(list);
    const isOvertaken = listedIds(removal.after, 'learner').some((id) => !listedIds(changed, 'learner').includes(id));
    if (isOvertaken && listedIds(list, 'learner').some((id) => learners.includes(id)))
      throw new SynodError('UNAVAILABLE', 'another change of the learners came first: try again');
    return changed;
  };
  const asked = learners.length === 0 ? [] : present.members;
  const { answers } = await gather<Excused & { readonly id: number }>(
    asked.map((member) => [
      member.acceptor,
      ask(member, removal).then((answer) => ({ ...answer, id: member.acceptor })),
    ]),
  );
  const idsWhere = (has: (answer: Excused) => boolean): number[] =>
    answers.flatMap((answer) => (has(answer) ? answer.id : [])).sort((a, b) => a - b);
  const judges = idsWhere(({ canJudge }) => canJudge);
  const outcome = {
    judges,
    missing: asked.flatMap(({ acceptor }) => (judges.includes(acceptor) ? [] : acceptor)),
    freed: idsWhere(({ isFreed }) => isFreed),
    lost: [...new Set(answers.flatMap(({ lost }) => lost))],
  };
  try {
    const objector = answers.find(({ objection }) => objection !== '');
    if (objector !== undefined)
      throw new SynodError('FAILED_PRECONDITION', `acceptor ${objector.id} refuses: ${objector.objection}`);
    if (asked.length > 0 && judges.length === 0)
      throw new SynodError('UNAVAILABLE', 'no acceptor can tell yet what the learners hold: try again');
    return { ...outcome, members: await own.changes.changeMembers(update), keptBecause: '' };
  } catch (error) {
    if (outcome.freed.length === 0) throw error;
    return { ...outcome, lost: [], members: own.members.list, keptBecause: messageOf(error) };
  }
}

function requireEachRole(before: ClusterMembers, after: ClusterMembers): ClusterMembers {
  for (const role of ['proposer', 'learner'] as const)
    if (listedIds(after, role).length === 0 && listedIds(before, role).length > 0)
      throw new SynodError('FAILED_PRECONDITION', `the cluster would have no ${role} left: add another one first`);
  return after;
}

function requireEachGroup(before: ClusterMembers, after: ClusterMembers): void {
  const emptied = new Set(listGroups(before)).difference(new Set(listGroups(after)));
  for (const { log, groups } of after.placements) {
    const group = groups.find((each) => emptied.has(each));
    if (group !== undefined)
      throw new SynodError(
        'FAILED_PRECONDITION',
        `group ${group} would have no learner left for log ${log}: move that store to another group first; if it is deleted, run store delete again`,
      );
  }
}

/** Evaluates a proposed removal at this acceptor, and stops waiting for those learners if this start still does. */
export function excuse(
  own: Configurations,
  followers: Followers,
  { learners, after, needed }: LearnerRemoval,
): Excused {
  const { core, members } = own;
  const isFreed = core?.membership.excuse((learner) => learners.includes(learner)) ?? false;
  if (core === undefined || !own.canVote) return { isFreed, canJudge: false, objection: '', lost: [] };
  const { state } = core.machine;
  const rule = members.holderRule(core.voters, after);
  const connected = [...followers.status()].filter(({ learner }) => learners.includes(learner));
  const returning = connected.find(
    ({ learner: id }) => members.findRefusal({ role: 'learner', id }, after) === undefined,
  );
  const objection =
    returning === undefined
      ? findShortfall(state, rule, followers.working(), { holders: undefined, one: 1, none: 0 }[needed])
      : `learner ${returning.learner} is still connected (perhaps it is just paused), and would join again: end its process first`;
  // Pause trimming until the new list is chosen. The learners to be removed are still connected and reporting, and a
  // floor raised on their reports would invalidate this answer.
  if (objection === '' && connected.length > 0) core.post({ kind: 'pause-trimming', ms: 2 * CALL_MS.ballot });
  return { isFreed, canJudge: true, objection, lost: listLost(state, rule) };
}
