/** Builds the responses of the Status and Logs calls, and of `/status.json`. */
import type { AcceptorLogStatus } from '#shared/paxos/acceptor/acceptor.ts';
import type { LogRecord } from '#shared/paxos/acceptor/log.ts';
import { findSoleZone, ruleOfLog } from '#shared/paxos/acceptor/holders.ts';
import { listedIds } from '#shared/membership/member-list.ts';
import type { Core } from '../core.ts';
import type { Configurations } from '../reconfiguration/configurations.ts';
import type { Refusal } from '#shared/membership/refusals.ts';
import type { Host } from '#shared/host/host.ts';
import { SortedNames } from '#shared/base/sorted-names.ts';
import { RESERVED_LOG_PREFIX } from '#shared/base/limits.ts';
import { CHECKPOINT_SPACING } from '#shared/replica/digest.ts';
import { LOG_STATES } from '#shared/wire/codec/acceptor.ts';
import { bytesOf, ID_BYTES, writeBallot, writeOrNone } from '#shared/wire/codec/fields.ts';
import { writeHeader } from '#shared/wire/codec/header.ts';
import { writeIntroduction } from '#shared/wire/codec/introduction.ts';
import { writeMembers } from '#shared/wire/codec/members.ts';
import type { AcceptorLog, JournalStatus } from '#shared/wire/gen/synod/v1/acceptor.ts';
import type {
  AcceptorServiceLogsRequest,
  AcceptorServiceLogsResponse,
  AcceptorServiceStatusResponse,
} from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import type { Link, Queue } from '#shared/wire/gen/synod/v1/common.ts';
import type { FollowerStatus } from '../followers.ts';
import { countCopies, judgeZones } from '../members/survival.ts';

const LOGS_A_PAGE = 1_000;
const REFUSED_MAX = 100;

type Journaled = Pick<Core, 'machine' | 'space'>;

export interface StatusParts {
  readonly journalBytesMax: number;
  /** The ids of the connected proposers and learners that have sent something recently. */
  readonly proposers: readonly number[];
  readonly learners: readonly number[];
  readonly queues: Queue[];
  readonly links: Link[];
  readonly syncMs?: number | undefined;
  /** Why the acceptor neither promises nor votes; undefined if it does. */
  readonly silentBecause: string | undefined;
  readonly refusal: Refusal | undefined;
}

export function statusResponse(
  host: Host,
  own: Configurations,
  { journalBytesMax, proposers, learners, queues, links, syncMs, silentBecause, refusal }: StatusParts,
): AcceptorServiceStatusResponse {
  const { acceptor, disk, core } = own;
  const { list } = own.members;
  // A standby belongs to no configuration and has no start counter, so it reports placeholder values.
  const standby = { acceptor, disk, roster: { kind: 'none' }, start: 1, draw: 0, position: -1 } as const;
  return {
    process: host.process(),
    introduction: writeIntroduction(core?.membership.present ?? standby),
    speaks: silentBecause === undefined,
    silentBecause: silentBecause ?? '',
    refusal: refusal?.kind,
    journal: core && {
      first: core.journal.first,
      synced: writeOrNone(core.journal.synced),
      bytes: core.journal.bytes,
      bytesMax: journalBytesMax,
      holders: core.machine.state.holderRule().count,
      learners: listedIds(list, 'learner').length,
      copies: core.gate === undefined ? countCopies(core.machine.state, learners) : undefined,
      hasRoom: core.journal.hasRoom,
      ...keptFor(core),
      syncUs: syncMs === undefined ? undefined : Math.round(syncMs * 1_000),
    },
    logs: core?.machine.state.logCount ?? 0,
    queues,
    links,
    header: writeHeader(host.header),
    activity: undefined,
    members: writeMembers(list),
    zones: Array.from(judgeZones(own, proposers, learners), ([name, risk = '']) => ({ name, risk })),
  };
}

/**
 * Returns one page of logs, sorted by name and beginning after `request.after`. `names` caches the sorted names between
 * pages.
 */
export function logsResponse(
  { machine: { state }, space }: Journaled,
  request: AcceptorServiceLogsRequest,
  followers: readonly FollowerStatus[],
  names = new SortedNames(),
): AcceptorServiceLogsResponse {
  const { log, after, all } = request;
  const limit = request.limit === 0 ? LOGS_A_PAGE : Math.min(request.limit, LOGS_A_PAGE);
  const chosen: AcceptorLogStatus[] = [];
  for (const each of state.status(log === '' ? names.after(after, state.logs.keys()) : [log])) {
    if (log === '' && !all && isOwn(each.log)) continue;
    chosen.push(each);
    if (chosen.length > limit) break;
  }
  const byDisk = new Map(followers.map((follower) => [follower.disk, follower.learner]));
  const ofAll = state.holderRule();
  const whyKept = (each: AcceptorLogStatus): string => {
    const rule = ruleOfLog(ofAll, each.log);
    const holders = each.holders.filter(({ held }) => held > each.floor).map(({ disk }) => state.learnerOf(disk));
    const zone = holders.length < rule.count || each.floor > each.highest ? undefined : findSoleZone(rule, holders);
    return zone === undefined
      ? keptBecause(each, rule.count)
      : `${slotsText(each.floor, each.highest)}: held only in zone ${zone}`;
  };
  return {
    logs: chosen.slice(0, limit).map((each) => logStatus(each, whyKept(each), byDisk)),
    more: chosen.length > limit,
    total: state.logCount,
    totalMax: space.limits.logsMax,
  };
}

function logStatus(log: AcceptorLogStatus, whyKept: string, learners: ReadonlyMap<string, number>): AcceptorLog {
  return {
    log: log.log,
    state: LOG_STATES.indexOf(log.state) as AcceptorLog['state'],
    promised: writeBallot(log.promised),
    leader: log.state === 'led' ? log.promised.proposer : undefined,
    highest: writeOrNone(log.highest),
    watermark: log.watermark,
    floor: log.floor,
    openFrom: log.openFrom,
    holders: log.holders.map(({ disk, held, agreed }) => ({
      learnerDisk: bytesOf(disk, ID_BYTES, 'learner_disk'),
      learner: learners.get(disk) ?? 0,
      held,
      agreed,
      connected: learners.has(disk),
    })),
    keptBecause: whyKept,
    leaderHeardMsAgo: undefined,
  };
}

/**
 * Explains to an operator why a log's trim floor cannot rise; empty if nothing holds it back. `wanted` is the number of
 * learners that must store a slot before it is trimmed.
 */
export function keptBecause(log: AcceptorLogStatus, wanted: number): string {
  const end = log.highest + 1;
  if (log.floor >= end) return '';
  const agreed = log.holders.filter((h) => Math.min(h.held, h.agreed) >= end).length;
  if (agreed >= wanted) return '';
  const held = log.holders.filter((h) => h.held >= end).length;
  const slots = slotsText(log.floor, log.highest);
  if (isHeldBack(log.holders, wanted)) return `${slots}: the log is stopped, and goes on at too few learners`;
  if (held < wanted) {
    // Name only the slots that too few learners have stored. In an active log those are usually just the last few,
    // which is normal.
    const heldTo = log.holders.map((h) => h.held).sort((a, b) => b - a)[wanted - 1] ?? 0;
    const lacking = slotsText(Math.max(log.floor, heldTo), log.highest);
    return `${lacking}: held by ${held} of ${wanted} learner disks`;
  }
  const compared = `learners compare digests every ${String(CHECKPOINT_SPACING.slots)} slots`;
  const agreedTo = log.holders.map((h) => h.agreed).sort((a, b) => b - a)[wanted - 1] ?? 0;
  // Slots since the last digest comparison are always retained, and the next comparison may be in progress. A backlog
  // of two intervals or more suggests a problem, so its message says where agreement ends.
  return end - agreedTo < 2 * CHECKPOINT_SPACING.slots
    ? `${slots}: held by ${held} learner disks, dropped after the next comparison (${compared})`
    : `${slots}: held by ${held} learner disks, whose digests agree below slot ${agreedTo} only (${compared})`;
}

/**
 * Whether the log is stopped at some learner and fewer than `wanted` learners still apply it, so that its floor cannot
 * rise.
 */
function isHeldBack(holders: Iterable<{ readonly isStopped?: boolean }>, wanted: number): boolean {
  const all = [...holders];
  const going = all.filter(({ isStopped }) => isStopped !== true).length;
  return going < all.length && going < wanted;
}

/** The logs that get no new slots because they have used their quota. */
export function overQuota({ machine: { state }, space }: Journaled): string[] {
  return [...state.logs.values()].flatMap((log) =>
    log.highest >= log.floor && space.isOverQuota(log, state) ? log.name : [],
  );
}

/**
 * Names, for an operator, the log that most prevents trimming the journal: the one with the most slots above its floor.
 * Stopped and over-quota logs rank first, because they need the operator's action. Synod's internal logs rank last,
 * unless the journal is full.
 */
export function keptFor(core: Journaled): Pick<JournalStatus, 'keptBecause' | 'refusedLogs'> {
  const rule = core.machine.state.holderRule();
  const refused = new Set(overQuota(core));
  const refusedLogs = [...refused].sort().slice(0, REFUSED_MAX);
  let most: { log: LogRecord; isStopped: boolean; rank: number; slots: number } | undefined;
  for (const log of core.machine.state.logs.values()) {
    const slots = log.highest + 1 - log.floor;
    if (slots <= 0) continue;
    const isStopped = isHeldBack(log.holders.values(), ruleOfLog(rule, log.name).count);
    const rank = isStopped || refused.has(log.name) ? 2 : core.space.journal.hasRoom && isOwn(log.name) ? 0 : 1;
    if (most === undefined || (rank - most.rank || slots - most.slots) > 0) most = { log, isStopped, rank, slots };
  }
  if (most === undefined) return { keptBecause: '', refusedLogs };
  const { name, floor, highest } = most.log;
  const kept = `log ${JSON.stringify(name)}: ${slotsText(floor, highest)} above its trim floor`;
  if (most.isStopped)
    return {
      keptBecause: `stopped ${kept} (make it go on, or give it up: docs/run/alerts.md#synodlogstopped)`,
      refusedLogs,
    };
  const used = refused.has(name) ? '; it has used its part of the journal and takes no new values' : '';
  return { keptBecause: kept + used, refusedLogs };
}

function isOwn(log: string): boolean {
  return log.startsWith(RESERVED_LOG_PREFIX);
}

/** Formats the inclusive range of slots from `first` to `last`. */
function slotsText(first: number, last: number): string {
  return first === last ? `slot ${first}` : `slots ${first} to ${last}`;
}
