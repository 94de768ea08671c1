/** Determines each log's leader, whether the log makes progress, and which learners lag. */
import { isProbeLog } from '#shared/base/limits.ts';
import { isStoreLog } from '#shared/machine/stores.ts';
import { groupOf, owns } from '#shared/membership/groups.ts';
import { Leading } from '#shared/wire/gen/synod/v1/proposer.ts';
import type { ProposerLog } from '#shared/wire/gen/synod/v1/proposer.ts';
import { chosenOf, logRows } from '../log-rows.ts';
import type { LogRow } from '../log-rows.ts';
import { answering, isUnreachable, ofRole } from '../member.ts';
import type { Member } from '../member.ts';
import { finding, isQuorumLost, LAG_MS } from './findings.ts';
import type { Finding, Verdict } from './findings.ts';
import type { Voters } from './voters.ts';

export type LogState =
  | 'led'
  /** Nobody writes to the log, so it needs no leader. */
  | 'idle'
  | 'fast-open'
  /** The log's leader has not responded to the poll yet. */
  | 'pending'
  /** A proposer lists the log but no learner does; it may have been ended. */
  | 'unlearned'
  /**
   * The leader hears from no learner. That blocks the log only if the leader also lacks the session table
   * (`no-session-table`).
   */
  | 'no-learner'
  | 'no-session-table'
  | 'no-quorum'
  | 'no-room'
  | 'no-leader';

export interface LogHealth {
  readonly row: LogRow;
  readonly state: LogState;
  readonly leader: number | null;
  /** The number of chosen slots: all slots below this one are chosen. */
  readonly chosen: number;
}

/** What earlier polls saw, by log. A single poll cannot tell lag from work in progress. */
export interface Past {
  readonly leaders: ReadonlyMap<string, number>;
  /** The number of chosen slots `LAG_MS` ago. */
  readonly chosen: ReadonlyMap<string, number>;
  /** The last known store names. Only learners report them, so these are used while no learner responds. */
  readonly storeNames?: ReadonlyMap<string, string> | undefined;
}

/** A proposer's status of one log, with the proposer's id. */
type Claim = ProposerLog & { readonly id: number };

/** Why a log has no leader, and which proposer the finding points to. */
interface Vacancy {
  readonly code: 'leader-lost' | 'not-elected';
  readonly id: number;
}

/**
 * Returns the health of each log, and the findings about leaders and lag. Only the first `logsMax` logs and those of
 * stores are examined, because members' lists may be truncated there.
 */
export function examineLogs(
  members: readonly Member[],
  voters: Voters,
  verdict: Verdict,
  logsMax: number,
  past: Past | undefined,
): { logs: LogHealth[]; findings: Finding[] } {
  const claims = new Map<string, Claim[]>();
  for (const { id, response } of voters.proposers)
    for (const claim of response.logs) claims.getOrInsert(claim.log, []).push({ ...claim, id });
  const vacancies = new Map<number, Vacancy & { readonly logs: string[] }>();
  const rows = logRows(members).filter(({ log }, at) => at < logsMax || isStoreLog(log));
  const logs = rows
    .filter(({ log }) => !isProbeLog(log))
    .map((row): LogHealth => {
      const own = claims.get(row.log) ?? [];
      const { vacancy, ...lead } = leadOf(row, own, members, past?.leaders.get(row.log));
      if (vacancy !== undefined)
        vacancies.set(vacancy.id, { ...vacancy, logs: [...(vacancies.get(vacancy.id)?.logs ?? []), row.log] });
      const health = { row, ...lead, chosen: chosenOf(row) };
      return {
        ...health,
        state: explainByVerdict(health, verdict) ?? obstacleOf(health, own, members, voters) ?? lead.state,
      };
    });
  const leaderless = [...vacancies.values()].map(({ id, ...reason }) => finding(reason, { role: 'proposer', id }));
  return { logs, findings: [...leaderless, ...(past === undefined ? [] : lagFindings(logs, members, past))] };
}

function leadOf(
  row: LogRow,
  claims: readonly Claim[],
  members: readonly Member[],
  before: number | undefined,
): Pick<LogHealth, 'state' | 'leader'> & { readonly vacancy?: Vacancy } {
  const named = row.state === 'led' ? row.leader : null;
  const last = ofRole('proposer', members).find(({ id }) => id === (named ?? before));
  if (last?.isPending === true) return { state: 'pending', leader: last.id };
  // Acceptors keep naming a leader after it is gone, so trust them only if that proposer was not polled.
  const isAsked = last !== undefined && last.absent !== 'not asked';
  if (named !== null && (!isAsked || claims.some(({ leading }) => leading === Leading.LEADING_LEADS)))
    return { state: 'led', leader: named };
  if (last !== undefined && isUnreachable(last))
    return { state: 'no-leader', leader: null, vacancy: { code: 'leader-lost', id: last.id } };
  const candidate = claims.find(({ leading, queued }) => leading === Leading.LEADING_CANDIDATE || queued > 0);
  if (candidate !== undefined)
    return { state: 'no-leader', leader: null, vacancy: { code: 'not-elected', id: candidate.id } };
  return { state: row.state === 'fast-open' ? 'fast-open' : 'idle', leader: null };
}

/**
 * Derives a log's state from a cluster-wide outage. A log without a leader is then not idle, because it could not elect
 * one.
 */
function explainByVerdict({ row, state, leader }: LogHealth, verdict: Verdict): LogState | undefined {
  if (isQuorumLost(verdict)) return 'no-quorum';
  // Stores are written only through learners, so a store's log is blocked even if its leader has the session table.
  if (verdict.code === 'no-learner' && (leader === null || isStoreLog(row.log))) return 'no-session-table';
  return verdict.code === 'no-proposer' && state !== 'led' ? 'no-leader' : undefined;
}

/** Returns what blocks a log even though its leader may report no problem. */
function obstacleOf(
  { row, state, leader: id, chosen }: LogHealth,
  claims: readonly Claim[],
  members: readonly Member[],
  voters: Voters,
): LogState | undefined {
  if (voters.quorum === undefined || ofRole('acceptor', members).some(({ isPending }) => isPending)) return undefined;
  const leader = voters.proposers.find((each) => each.id === id);
  if (leader !== undefined && !voters.canChoose(leader.voting)) return 'no-quorum';
  if (voters.lacksRoom(row.log, leader?.voting)) return 'no-room';
  if (leader?.lacksLearner === true)
    return claims.some((claim) => claim.id === id && claim.lacksTable) ? 'no-session-table' : 'no-learner';
  const isUnknownToLearners = answering('learner', members).length > 0 && Object.keys(row.applied).length === 0;
  return state === 'led' && chosen > 0 && isUnknownToLearners ? 'unlearned' : undefined;
}

function lagFindings(logs: readonly LogHealth[], members: readonly Member[], past: Past): Finding[] {
  return answering('learner', members).flatMap(({ id, response: { status } }) => {
    const late = logs
      .filter(({ row }) => owns(status.members, groupOf(status), row.log))
      // Skip a log that no learner lists, since it may have been ended.
      .filter(({ row }) => (row.applied[id] ?? Infinity) < (past.chosen.get(row.log) ?? 0))
      .map(({ row, chosen }) => ({ log: row.log, slots: chosen - (row.applied[id] ?? 0) }))
      .sort((a, b) => b.slots - a.slots);
    if (late[0] === undefined) return [];
    const slots = late.reduce((sum, each) => sum + each.slots, 0);
    return finding({ code: 'lag', slots, log: late[0].log }, { role: 'learner', id }, LAG_MS);
  });
}
