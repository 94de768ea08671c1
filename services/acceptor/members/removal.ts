/**
 * An operator's change of the list of members. Values that acceptors have trimmed exist only on learners, so every acceptor is asked
 * before a learner leaves. The same question frees an acceptor that waits for that learner after a restart, and needs no quorum (R5).
 */
import { messageOf, SynodError } from '../../../shared/base/errors.ts';
import type { ConfigurationMember } from '../../../shared/membership/configuration.ts';
import { applyChange, listedIds, listGroups } from '../../../shared/membership/member-list.ts';
import type { ClusterMembers, MembersChange } from '../../../shared/membership/member-list.ts';
import { CALL_MS, gather } from '../../../shared/reconfiguration/peer.ts';
import type { Followers } from '../followers.ts';
import type { Configurations } from '../reconfiguration/configurations.ts';
import { findShortfall, listLost } from './shortfall.ts';

/** `holders`: those that stay must meet the rule for holders. `one`: one of them must hold each value. `none`: values may be lost. */
export type Needed = 'holders' | 'one' | 'none';

export interface Leaving {
  readonly learners: readonly number[];
  /** The list without them. */
  readonly after: ClusterMembers;
  readonly needed: Needed;
}

/** What one acceptor says to that. */
export interface Excused {
  /** It waited for one of these learners, and no longer does. */
  readonly isFreed: boolean;
  /** False while it takes no part or copies logs, because it then does not know what learners hold. */
  readonly canJudge: boolean;
  /** For people: why the learners must stay; empty if they may leave. */
  readonly objection: string;
  /** For people: what only they may hold, one line for each log. */
  readonly lost: readonly string[];
}

export interface MembersChanged {
  readonly members: ClusterMembers;
  /** The acceptors that have judged the change, and those that could not. */
  readonly judges: readonly number[];
  readonly missing: readonly number[];
  readonly freed: readonly number[];
  readonly lost: readonly string[];
  /** Why the list has not changed, although acceptors were freed; empty if it has. */
  readonly keptBecause: string;
}

export type AskAcceptor = (acceptor: ConfigurationMember, leaving: Leaving) => Promise<Excused>;

/** Resolves once a list with the change is chosen. It may be repeated. */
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
  const leaving = { learners, after: apply(own.members.list), needed };
  const update = (list: ClusterMembers): ClusterMembers => {
    // Two removals at different acceptors must not each count on the learner that the other one removes.
    const changed = apply(list);
    const isOvertaken = listedIds(leaving.after, 'learner').some((id) => !listedIds(changed, 'learner').includes(id));
    if (isOvertaken && listedIds(list, 'learner').some((id) => learners.includes(id)))
      throw new SynodError('UNAVAILABLE', 'another change of the learners came first: try again');
    return changed;
  };
  const asked = learners.length === 0 ? [] : present.members;
  const { answers } = await gather<Excused & { readonly id: number }>(
    asked.map((member) => [
      member.acceptor,
      ask(member, leaving).then((answer) => ({ ...answer, id: member.acceptor })),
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

/** This acceptor's answer to `changeMembers`. */
export function excuse(own: Configurations, followers: Followers, { learners, after, needed }: Leaving): Excused {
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
  // Learners that still run go on reporting, and floors that rise on their word would make this answer untrue before the list is chosen.
  if (objection === '' && connected.length > 0) core.post({ kind: 'pause-trimming', ms: 2 * CALL_MS.ballot });
  return { isFreed, canJudge: true, objection, lost: listLost(state, rule) };
}
