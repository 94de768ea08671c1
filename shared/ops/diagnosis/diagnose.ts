/** Works out what is wrong with a cluster. `synodctl status`, `top` and the console only display the result. */
import type { ClusterMembers } from '#shared/membership/member-list.ts';
import { toleratedLosses } from '#shared/paxos/quorum/losses.ts';
import type { BackupReport } from '#shared/wire/gen/synod/v1/learner.ts';
import type { ZoneStatus } from '#shared/wire/gen/synod/v1/members.ts';
import type { RoleName } from '../endpoints.ts';
import { answering, heardBy, isSame, isUnreachable, ofRole, processOf, statedProtocol, whoOf } from '../member.ts';
import type { Member, Who } from '../member.ts';
import { nameStoreLogs } from '../store/rows.ts';
import { judgeAccess } from './access.ts';
import type { Access } from './access.ts';
import { backupOf, backupProblems } from './backup.ts';
import { selectCauses } from './causes.ts';
import { findHolding, limitByLearners, survivedLosses } from './durability.ts';
import type { Holding } from './durability.ts';
import { finding, isQuorumLost } from './findings.ts';
import type { Finding, Problem, Verdict } from './findings.ts';
import {
  areLearnersPartitioned,
  areProposersPartitioned,
  findLinkStates,
  lastHeard,
  linkFindings,
  otherLinkFindings,
} from './links.ts';
import type { LinkState } from './links.ts';
import { examineLogs } from './logs.ts';
import type { LogHealth, Past } from './logs.ts';
import { problemsOf } from './members.ts';
import { common, judge, unservedBy } from './verdict.ts';
import { Voters, without } from './voters.ts';
import { findList, findZones, listDownZones, listNeededZones } from './zones.ts';

/** The status of all members at one moment. */
export interface Snapshot {
  readonly members: readonly Member[];
  /** For each role whose DNS name gave no member, the error. */
  readonly notFound?: ReadonlyMap<RoleName, Error> | undefined;
  /** The maximum number of logs that each member was asked for. */
  readonly logsMax?: number;
  readonly past?: Past;
}

export interface Diagnosis {
  readonly access: Access;
  /** Whether all logs and stores can be written. Null if the responses do not show it. */
  readonly canDecide: boolean | null;
  /** How many more machines can fail, in any combination. Null if there is no quorum, or if the number is unknown. */
  readonly survives: number | null;
  readonly holding: Holding | undefined;
  /** The cluster's list of members. Undefined if no acceptor reports a chosen one. */
  readonly list: ClusterMembers | undefined;
  /** The zones that are up, each with the risk that its loss would bring. */
  readonly zones: readonly ZoneStatus[];
  readonly downZones: readonly string[];
  readonly verdict: Finding<Verdict>;
  /** The problems found, causes before their effects. Mere symptoms of the verdict are left out. */
  readonly findings: readonly Finding[];
  /** One process for each role and id. Findings refer to these. */
  readonly members: readonly Member[];
  readonly voters: Voters;
  readonly hearings: readonly LinkState[];
  readonly logs: readonly LogHealth[];
  /** The name of each store, by its log. */
  readonly storeNames: ReadonlyMap<string, string>;
  /** Undefined if no reachable learner has a backup report. */
  readonly backup: BackupReport | undefined;
}

export function diagnose({ members: all, notFound = new Map(), logsMax = Infinity, past }: Snapshot): Diagnosis {
  const voters = new Voters(all);
  const listed = all.filter(({ standby }) => standby !== 'unlisted');
  const [canDecide, reason] = judge(all, voters, notFound);
  const members = oneForEachId(listed);
  const hearings = findLinkStates(members);
  const away = members.filter(
    ({ response }) => typeof response === 'string' || (response.role === 'acceptor' && !response.status.speaks),
  );
  const { logs, findings: ofLogs } = examineLogs(members, voters, reason, logsMax, past);
  const storeNames = nameStoreLogs(members, past?.storeNames);
  const backup = backupOf(members);
  const holding = findHolding(members);
  const list = findList(members);
  const downZones = listDownZones(members, list);
  const zones = findZones(members).filter(({ name }) => !downZones.includes(name));
  // Skip the zone findings while a member is unavailable, since that member's own finding is more specific.
  const needed = away.length === 0 ? listNeededZones(zones) : [];
  const found = [
    ...duplicates(listed),
    ...members.flatMap((member) => memberFindings(member, voters, hearings)),
    ...unheardAcceptors(members, voters),
    ...linkFindings(hearings, away.map(whoOf)),
    ...otherLinkFindings(members),
    ...ofLogs,
    ...needed.map((zone) => finding({ code: 'zone-needed', zone })),
    ...clusterProblems(listed, voters, holding).map((problem) => finding(problem)),
    ...backupProblems(members).map((problem) =>
      finding(problem, undefined, problem.code === 'backup-old' ? backup?.ageMs : undefined),
    ),
  ];
  const findings = selectCauses(found, reason, members, voters).map((each) => ({ ...each, storeNames }));
  const severity = reason.code === 'ok' ? 'info' : canDecide === false ? 'error' : 'warning';
  // Without a quorum, report no reserve: partitioned acceptors still run, and would otherwise be counted.
  const survives = isQuorumLost(reason) ? null : survivedLosses(voters, holding);
  return {
    access: judgeAccess(canDecide, reason, members, voters),
    canDecide,
    survives,
    holding,
    list,
    zones,
    downZones,
    verdict: { reason, severity, storeNames },
    findings,
    members,
    voters,
    hearings,
    logs,
    storeNames,
    backup,
  };
}

/**
 * Picks one process for each role and id. A responding member ranks first, then an unreachable one, and a standby with
 * the same id last.
 */
function oneForEachId(members: readonly Member[]): Member[] {
  const rank = ({ response, standby }: Member): number =>
    standby !== undefined ? 0 : typeof response === 'string' ? 1 : 2;
  const byId = new Map<string, Member>();
  for (const member of members) {
    const key = `${member.place.role} ${member.id}`;
    if (rank(member) > rank(byId.get(key) ?? member) || !byId.has(key)) byId.set(key, member);
  }
  return [...byId.values()];
}

function memberFindings(member: Member, voters: Voters, hearings: readonly LinkState[]): Finding[] {
  const who = whoOf(member);
  const unheardMs = lastHeard(hearings.filter(({ from }) => isSame(from, who)));
  return [...problemsOf(member, voters)].map((problem) =>
    finding(problem, who, problem.code === 'unreachable' ? unheardMs : undefined),
  );
}

/** If no acceptor was polled, finds the unreachable acceptors from what the other members report. */
function unheardAcceptors(members: readonly Member[], { ids, up }: Voters): Finding[] {
  if (ofRole('acceptor', members).length > 0) return [];
  return without(ids, up).map((id) => finding({ code: 'unreachable', why: '' }, { role: 'acceptor', id }));
}

/** Finds ids that several processes use. A process that responds at two addresses counts once. */
function duplicates(members: readonly Member[]): Finding[] {
  const byId = new Map<string, { readonly who: Who; readonly addresses: Map<string, string> }>();
  for (const member of members) {
    const { place, id, response, standby } = member;
    const process = typeof response === 'string' || standby !== undefined ? undefined : processOf(response);
    if (process === undefined) continue;
    const known = byId.getOrInsert(`${place.role} ${id}`, { who: whoOf(member), addresses: new Map<string, string>() });
    known.addresses.set(process, place.address);
  }
  return [...byId.values()]
    .filter(({ addresses }) => addresses.size > 1)
    .map(({ who, addresses }) => finding({ code: 'duplicate-id', addresses: [...addresses.values()] }, who));
}

/** Finds the problems that belong to no single member. */
function* clusterProblems(
  members: readonly Member[],
  voters: Voters,
  holding: Holding | undefined,
): Generator<Problem> {
  if (
    members.some(({ response }) => typeof response !== 'string' && (response.status.process?.faults ?? []).length > 0)
  )
    yield { code: 'faults-injected' };
  const learners = ofRole('learner', members);
  const areLearnersAsked = learners.length > 0 && learners.every(({ absent }) => absent !== 'not asked');
  // Operators treat a plain OK as permission to replace a disk, so it requires that every role, and every learner, was
  // polled.
  if (ofRole('proposer', members).length === 0) yield { code: 'not-asked', role: 'proposer' };
  else if (ofRole('acceptor', members).length === 0) yield { code: 'not-asked', role: 'acceptor' };
  else if (!areLearnersAsked) yield { code: 'not-asked', role: 'learner' };
  if (areProposersPartitioned(members)) yield { code: 'proposers-partitioned' };
  if (areLearnersPartitioned(members)) yield { code: 'learners-partitioned' };
  // Skip these checks if a learner is unreachable: it has its own finding, and may hold the logs that the others lack.
  if (!learners.some(isUnreachable)) {
    const logs = common(answering('learner', members).map(({ response }) => unservedBy(response)));
    if (logs.length > 0 && areLearnersAsked) yield { code: 'log-unavailable', logs };
    const needed = Math.max(
      0,
      ...answering('acceptor', members).map(({ response }) => response.status.journal?.holders ?? 0),
    );
    const losses = voters.quorum === undefined ? 0 : toleratedLosses(voters.quorum);
    const running = new Set(answering('learner', members).map(({ id }) => id)).size;
    if (lacksHolders(members, voters)) yield { code: 'few-holders', needed, running };
    else if (holding !== undefined && limitByLearners(losses, holding) < losses)
      yield { code: 'few-copies', losses, ...holding };
  }
  const versions = members.flatMap(({ response }) =>
    typeof response === 'string' ? [] : (response.status.process?.version ?? []),
  );
  const protocols = [...new Set(members.flatMap((member) => statedProtocol(member) ?? []))].sort((a, b) => a - b);
  if (protocols.length > 1) yield { code: 'protocols-differ', protocols };
  else if (new Set(versions).size > 1) yield { code: 'versions-differ', versions: [...new Set(versions)].sort() };
}

/** Whether trimming is blocked, because no quorum of acceptors hears from enough learners. */
function lacksHolders(members: readonly Member[], voters: Voters): boolean {
  const lacking = answering('acceptor', members).flatMap(({ id, response, standby }) => {
    const holders = heardBy(response, 'learner');
    return standby === undefined &&
      response.status.speaks &&
      new Set(holders).size < (response.status.journal?.holders ?? 0)
      ? id
      : [];
  });
  return voters.quorum !== undefined && !voters.canChoose(without(voters.ids, lacking));
}
