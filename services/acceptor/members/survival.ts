/**
 * One acceptor's view of the cluster's current fault tolerance: how many learners store the trimmed values, and which
 * zones could fail.
 */
import { findZoneRisk, listZones } from '#shared/membership/zones.ts';
import type { ZoneRisk } from '#shared/membership/zones.ts';
import { countMissing, counts, ruleOfLog } from '#shared/paxos/acceptor/holders.ts';
import type { HolderRule } from '#shared/paxos/acceptor/holders.ts';
import type { AcceptorState } from '#shared/paxos/acceptor/state.ts';
import type { Configurations } from '../reconfiguration/configurations.ts';

/**
 * Returns, for each log, those of `learners` that store all its trimmed slots. Logs with the same result share one
 * entry. There can be fewer than the current rule requires: slots trimmed by three acceptors may be on only two disks
 * after the cluster grows to five.
 */
export function listHolders(state: AcceptorState, learners: readonly number[]): number[][] {
  return Array.from(findHolders(state, learners), ([, holders]) => holders);
}

/**
 * Returns how many more learners would have to be running and caught up to satisfy the trimming rule, for the worst
 * log.
 */
export function countMissingHolders(state: AcceptorState, learners: readonly number[]): number {
  return Math.max(...findHolders(state, learners).map(([rule, holders]) => countMissing(rule, holders)));
}

function findHolders(state: AcceptorState, learners: readonly number[]): [HolderRule, number[]][] {
  const ofAll = state.holderRule();
  const listed = learners.filter((learner) => counts(ofAll, learner));
  const sets = new Map<string, [HolderRule, number[]]>([['', [ofAll, listed]]]);
  for (const log of state.logs.values()) {
    const rule = ruleOfLog(ofAll, log.name);
    const counted = rule === ofAll ? listed : listed.filter((learner) => counts(rule, learner));
    const holders = log.floor === 0 ? counted : state.holdersOfTrimmed(log, counted);
    if (holders.length < listed.length)
      sets.set(`${holders.join()} of ${rule.learners?.join() ?? ''}`, [rule, holders]);
  }
  return [...sets.values()];
}

/** Returns how many of `learners` store all trimmed slots of a log, for the log with the fewest. */
export function countCopies(state: AcceptorState, learners: readonly number[]): number {
  return Math.min(...listHolders(state, learners).map(({ length }) => length));
}

/**
 * Maps each zone to what the cluster would lose with it (undefined: nothing), given the ids of the working proposers
 * and learners. The map is empty while this acceptor cannot tell.
 */
export function judgeZones(
  own: Configurations,
  proposer: readonly number[],
  learner: readonly number[],
): Map<string, ZoneRisk | undefined> {
  const { core, members } = own;
  const [voters, zones] = [core?.voters, listZones(members.chosen)];
  if (core === undefined || voters === undefined || zones.length === 0 || !own.canVote) return new Map();
  const acceptor = own.standings.flatMap(({ acceptor: id, speaks }) => (speaks ? id : []));
  const working = { acceptor, proposer, learner, holders: listHolders(core.machine.state, learner) };
  return new Map(zones.map((zone) => [zone, findZoneRisk(zone, members.chosen, voters, working)]));
}
