/** What the cluster survives now, as one acceptor sees it: how many learners hold the trimmed values, and which zones may fail. */
import { findZoneRisk, listZones } from '../../../shared/membership/zones.ts';
import type { ZoneRisk } from '../../../shared/membership/zones.ts';
import { countMissing, counts, ruleOfLog } from '../../../shared/paxos/acceptor/holders.ts';
import type { HolderRule } from '../../../shared/paxos/acceptor/holders.ts';
import type { AcceptorState } from '../../../shared/paxos/acceptor/state.ts';
import type { Configurations } from '../reconfiguration/configurations.ts';

/**
 * For each log, which of these learners hold all of its trimmed slots; logs with the same holders share one entry. They can be fewer
 * than the rule needs now: slots that three acceptors trimmed may be on only two disks after a change to five.
 */
export function listHolders(state: AcceptorState, learners: readonly number[]): number[][] {
  return Array.from(findHolders(state, learners), ([, holders]) => holders);
}

/** How many further learners would have to work and catch up, for the log that lacks most. */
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

/** How many of these learners hold all trimmed slots of a log, for the log where they are fewest. */
export function countCopies(state: AcceptorState, learners: readonly number[]): number {
  return Math.min(...listHolders(state, learners).map(({ length }) => length));
}

/** Each zone with its risk, given the proposers and learners that work. It is empty while this acceptor cannot tell. */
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
