/** The layout of a cluster (which members run where), and the failures that it survives when all members are up. */
import { ROLES } from '#shared/client/local-ports.ts';
import { SynodError } from '#shared/base/errors.ts';
import { groupOf } from '#shared/membership/groups.ts';
import { applyChange, findMember, isSameMember, NO_MEMBERS } from '#shared/membership/member-list.ts';
import { findZoneRisk, listZones } from '#shared/membership/zones.ts';
import type { Seen } from '#shared/ops/configuration/acceptors.ts';
import { fewLearnersText } from '#shared/ops/configuration/words.ts';
import { withGroup } from '#shared/ops/directory/hosts.ts';
import type { Member } from '#shared/ops/directory/record.ts';
import { table } from '#shared/ops/table.ts';
import { countText } from '#shared/ops/text.ts';
import { recommendedLearners, toleratedLosses } from '#shared/paxos/quorum/losses.ts';
import { ACCEPTORS_MAX, ACCEPTORS_MIN } from '#shared/paxos/quorum/quorum.ts';
import { quorumSystem } from '#shared/paxos/quorum/setting.ts';

export interface Layout {
  /** A member that is discovered through DNS has an empty address. */
  readonly members: readonly Member[];
  /** The quorum system, in the form of the setting `quorum`. */
  readonly quorum: string;
}

export interface Survival {
  readonly acceptors: number;
  readonly learners: number;
  /** The number of machines that can fail together, whichever machines they are. */
  readonly machines: number;
  /** The zones whose loss the cluster survives, one zone at a time. */
  readonly zones: readonly string[];
  readonly warning: string | undefined;
}

export function readLayout({ present, members: list }: Seen): Layout {
  const acceptors = present.members.map(({ acceptor: id, address }) => ({ role: 'acceptor', id, address }) as const);
  const members = [...acceptors, ...list.members.filter(({ role }) => role !== 'acceptor')].map(
    ({ role, id, address }): Member => {
      const { zone = '', group } = findMember(list, { role, id }) ?? {};
      return withGroup({ role, id, address, ...(zone !== '' && { zone }) }, group);
    },
  );
  return { members, quorum: present.quorum };
}

export function idsIn(members: readonly Member[], role: Member['role']): number[] {
  return members.flatMap((member) => (member.role === role ? member.id : [])).sort((a, b) => a - b);
}

/** Returns the group of the learner among one host's members, or undefined for a witness, which runs no learner. */
export function findGroup(members: readonly Member[]): string | undefined {
  const learner = members.find(({ role }) => role === 'learner');
  return learner && groupOf(learner);
}

/**
 * Returns the layout after a change. Throws FAILED_PRECONDITION if it would have too few or too many acceptors, or no
 * member of some role.
 */
export function changeLayout(
  before: Layout,
  {
    add,
    remove,
    quorum = before.quorum,
  }: { add: readonly Member[]; remove: readonly Member[]; quorum?: string | undefined },
): Layout {
  const staying = before.members.filter((member) => ![...add, ...remove].some((each) => isSameMember(each, member)));
  const members = [...staying, ...add];
  const acceptors = idsIn(members, 'acceptor').length;
  const lacking = ROLES.find((role) => idsIn(members, role).length === 0);
  if (acceptors < ACCEPTORS_MIN || acceptors > ACCEPTORS_MAX)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `the cluster would have ${countText(acceptors, 'acceptor')}, and it needs ${String(ACCEPTORS_MIN)} to ${String(ACCEPTORS_MAX)}. To exchange a host, use synodctl host replace`,
    );
  if (lacking !== undefined) throw new SynodError('FAILED_PRECONDITION', `the cluster would have no ${lacking} left`);
  return { members, quorum };
}

/**
 * Computes the failures that a layout survives. Throws INVALID_ARGUMENT if the quorum system does not fit the
 * acceptors.
 */
export function judgeLayout({ members, quorum: setting }: Layout): Survival {
  const [acceptor = [], proposer = [], learner = []] = ROLES.map((role) => idsIn(members, role));
  const quorum = quorumSystem(setting, acceptor);
  const add = members.map(({ role, id, address, zone = '' }) => ({ role, id, address, zone, isPinned: false }));
  const list = applyChange(NO_MEMBERS, { add });
  // A store is replicated only on the learners of one group, so the smallest group limits how many machines may fail.
  const groups = Array.from(
    Map.groupBy(
      members.filter(({ role }) => role === 'learner'),
      groupOf,
    ),
    ([name, own]) => ({ name, ids: idsIn(own, 'learner') }),
  ).sort((a, b) => a.ids.length - b.ids.length);
  const fewest = groups[0]?.ids.length ?? 0;
  const where = groups.length > 1 ? `in group ${groups[0]?.name ?? ''}, ` : '';
  const working = { acceptor, proposer, learner, holders: groups.map(({ ids }) => ids) };
  return {
    acceptors: acceptor.length,
    learners: learner.length,
    machines: Math.max(0, Math.min(toleratedLosses(quorum), fewest - 1)),
    zones: listZones(list).filter((zone) => findZoneRisk(zone, list, { ids: acceptor, quorum }, working) === undefined),
    warning: fewest < recommendedLearners(quorum) ? where + fewLearnersText(quorum, fewest) : undefined,
  };
}

export function describeSurvival({ machines, zones }: Survival): string {
  const losses = [
    ...(machines > 0 ? [`any ${countText(machines, 'machine')}`] : []),
    ...(zones.length > 0 ? [`zone ${new Intl.ListFormat('en-GB', { type: 'disjunction' }).format(zones)}`] : []),
  ];
  return losses.length === 0 ? 'no loss for certain' : `the loss of ${losses.join(', or of ')}`;
}

export function compareLayouts(before: Survival, after: Survival): string[] {
  const row = (when: string, each: Survival): string[] => [
    when,
    ...[each.acceptors, each.learners].map(String),
    describeSurvival(each),
  ];
  return [
    ...table(['', 'acceptors', 'learners', 'survives, while all run'], [row('before', before), row('after', after)]),
    ...(after.warning === undefined ? [] : [`Warning: ${after.warning}`]),
  ];
}
