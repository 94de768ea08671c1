/**
 * Works out which zone failures a cluster survives. A zone is a set of machines that may fail together; a member
 * without a zone is assumed to fail alone.
 */
import { isStoreLog } from '#shared/machine/stores.ts';
import type { HolderRule } from '#shared/paxos/acceptor/holders.ts';
import { holdersFor, toleratedLosses } from '#shared/paxos/quorum/losses.ts';
import type { QuorumSystem } from '#shared/paxos/quorum/quorum.ts';
import { hasBothQuorums } from './configuration.ts';
import { DEFAULT_GROUP, groupsOf } from './groups.ts';
import { findMember, learnersIn, listedIds, listGroups } from './member-list.ts';
import type { ClusterMembers, MemberName } from './member-list.ts';

/** The acceptors of a configuration: their ids in the order of their positions, and their quorum system. */
export interface Voters {
  readonly ids: readonly number[];
  readonly quorum: QuorumSystem;
}

/** The members that work now, by their ids. */
export interface Working extends Readonly<Record<MemberName['role'], readonly number[]>> {
  /** For each log with trimmed values, the learners that hold them all. Logs with the same holders need only one entry. */
  readonly holders: readonly (readonly number[])[];
}

/** What the cluster would lack first after the loss of a zone. */
export type ZoneRisk = 'quorum' | 'proposer' | 'learner' | 'data';

export function listZones({ members }: ClusterMembers): string[] {
  return [...new Set(members.map(({ zone }) => zone))].filter((zone) => zone !== '').sort();
}

/** Why the cluster would not go on without this zone; undefined if it would. */
export function findZoneRisk(
  zone: string,
  list: ClusterMembers,
  voters: Voters,
  working: Working,
): ZoneRisk | undefined {
  const left = (role: MemberName['role'], ids = working[role]): number[] => outside(zone, list, role, ids);
  if (!isQuorum(voters, left('acceptor'))) return 'quorum';
  if (left('proposer').length === 0) return 'proposer';
  if (left('learner').length === 0) return 'learner';
  return working.holders.some((learners) => left('learner', learners).length === 0) ? 'data' : undefined;
}

/**
 * R10: builds the rule for which learners must hold a slot before acceptors trim it. One holder must survive any loss
 * that leaves the acceptors a quorum, whether of any N machines or of a zone. If the list has too few learners for
 * that, all of them are needed, and never fewer than `countMin`. For a store, only the learners of its group count
 * (R19).
 */
export function makeHolderRule(list: ClusterMembers, voters: Voters | undefined, countMin: number): HolderRule {
  const losses = voters === undefined ? 0 : toleratedLosses(voters.quorum);
  const mayFail = listZones(list).filter(
    (zone) => voters !== undefined && isQuorum(voters, outside(zone, list, 'acceptor', voters.ids)),
  );
  const among = (learners: readonly number[]): HolderRule => ({
    learners,
    count: Math.max(countMin, Math.min(holdersFor(losses), learners.length)),
    zones: mayFail
      .map((zone) => ({ zone, outside: outside(zone, list, 'learner', learners) }))
      .filter((each) => each.outside.length > 0),
  });
  const rule = among(listedIds(list, 'learner'));
  if (list.placements.length === 0 && listGroups(list).every((group) => group === DEFAULT_GROUP)) return rule;
  const byGroup = new Map<string, HolderRule>();
  const ofGroup = (group: string): HolderRule => among(learnersIn(list, group));
  const narrowed = (log: string): HolderRule | undefined =>
    isStoreLog(log) ? byGroup.getOrInsertComputed(groupsOf(list, log)[0] as string, ofGroup) : undefined;
  return { ...rule, narrowed, list: list.number };
}

function outside(zone: string, list: ClusterMembers, role: MemberName['role'], ids: readonly number[]): number[] {
  return ids.filter((id) => findMember(list, { role, id })?.zone !== zone);
}

function isQuorum({ ids, quorum }: Voters, present: readonly number[]): boolean {
  return hasBothQuorums(
    quorum,
    ids.reduce((set, id, position) => (present.includes(id) ? set | (1 << position) : set), 0),
  );
}
