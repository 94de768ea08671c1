/** What an acceptor says of itself to people and tools: Status, Logs, and `/status.json`. */
import type { Acceptor, AcceptorLogStatus } from '../../../shared/paxos/acceptor/acceptor.ts';
import type { Configurations } from '../reconfiguration/configurations.ts';
import type { Refusal } from '../../../shared/membership/refusals.ts';
import type { Host } from '../../../shared/host/host.ts';
import { SortedNames } from '../../../shared/process/shared-work.ts';
import { RESERVED_LOG_PREFIX } from '../../../shared/base/limits.ts';
import { CHECKPOINT_SLOTS } from '../../../shared/replica/types.ts';
import { LOG_STATES } from '../../../shared/wire/codec/acceptor.ts';
import { bytesOf, ID_BYTES, writeBallot, writeOrNone } from '../../../shared/wire/codec/fields.ts';
import { writeHeader } from '../../../shared/wire/codec/header.ts';
import { writeIntroduction } from '../../../shared/wire/codec/introduction.ts';
import type { AcceptorLog, JournalStatus } from '../../../shared/wire/gen/synod/v1/acceptor.ts';
import type {
  AcceptorServiceLogsRequest,
  AcceptorServiceLogsResponse,
  AcceptorServiceStatusResponse,
} from '../../../shared/wire/gen/synod/v1/acceptor_service.ts';
import type { Link, Queue } from '../../../shared/wire/gen/synod/v1/common.ts';
import type { FollowerStatus } from './followers.ts';

const LOGS_A_PAGE = 1_000;
const REFUSED_MAX = 100;

export interface StatusParts {
  readonly journalBytesMax: number;
  readonly holders: number;
  readonly queues: Queue[];
  readonly links: Link[];
  readonly syncMs?: number | undefined;
  /** Why it neither promises nor votes; undefined if it does. */
  readonly silentBecause: string | undefined;
  readonly refusal: Refusal | undefined;
}

export function statusResponse(
  host: Host,
  { acceptor, disk, core }: Configurations,
  { journalBytesMax, holders, queues, links, syncMs, silentBecause, refusal }: StatusParts,
): AcceptorServiceStatusResponse {
  // A spare has no part in the configuration, and no starts are counted for it.
  const spare = { acceptor, disk, roster: { kind: 'none' }, start: 1, draw: 0, position: -1 } as const;
  return {
    process: host.process(),
    introduction: writeIntroduction(core?.membership.present ?? spare),
    speaks: silentBecause === undefined,
    silentBecause: silentBecause ?? '',
    refusal: refusal?.kind,
    journal: core && {
      first: core.journal.first,
      synced: writeOrNone(core.journal.synced),
      bytes: core.journal.bytes,
      bytesMax: journalBytesMax,
      holders,
      hasRoom: core.journal.hasRoom,
      ...keptFor(core.machine, core.journal.hasRoom),
      syncUs: syncMs === undefined ? undefined : Math.round(syncMs * 1_000),
    },
    logs: core?.machine.logs ?? 0,
    queues,
    links,
    header: writeHeader(host.header),
    activity: undefined,
  };
}

/** Logs in the order of their names, from the one after `after` on. `names`: those of earlier answers. */
export function logsResponse(
  machine: Acceptor,
  request: AcceptorServiceLogsRequest,
  holders: number,
  followers: readonly FollowerStatus[],
  names = new SortedNames(),
): AcceptorServiceLogsResponse {
  const { log, after, all } = request;
  const limit = request.limit === 0 ? LOGS_A_PAGE : Math.min(request.limit, LOGS_A_PAGE);
  const chosen: AcceptorLogStatus[] = [];
  for (const each of machine.status(log === '' ? names.after(after, machine.names) : [log])) {
    if (log === '' && !all && isOwn(each.log)) continue;
    chosen.push(each);
    if (chosen.length > limit) break;
  }
  const byDisk = new Map(followers.map((follower) => [follower.disk, follower.learner]));
  return {
    logs: chosen.slice(0, limit).map((each) => logStatus(each, holders, byDisk)),
    more: chosen.length > limit,
    total: machine.logs,
    totalMax: machine.logsMax,
  };
}

function logStatus(log: AcceptorLogStatus, holders: number, learners: ReadonlyMap<string, number>): AcceptorLog {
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
    keptBecause: keptBecause(log, holders),
    leaderHeardMsAgo: undefined,
  };
}

/** What keeps the floor of a log from rising, for a person. */
export function keptBecause(log: AcceptorLogStatus, wanted: number): string {
  const end = log.highest + 1;
  if (log.floor >= end) return '';
  const agreed = log.holders.filter((h) => Math.min(h.held, h.agreed) >= end).length;
  if (agreed >= wanted) return '';
  const held = log.holders.filter((h) => h.held >= end).length;
  const slots = slotsText(log.floor, log.highest);
  if (log.isHeldBack === true) return `${slots}: the log is stopped, and goes on at too few learners (trim.holders)`;
  if (held < wanted) {
    // While a log is written, its last slots are always on their way to the disks.
    const heldTo = log.holders.map((h) => h.held).sort((a, b) => b - a)[wanted - 1] ?? 0;
    const lacking = slotsText(Math.max(log.floor, heldTo), log.highest);
    return `${lacking}: held by ${held} of ${wanted} learner disks (trim.holders)`;
  }
  const compared = `learners compare digests every ${String(CHECKPOINT_SLOTS)} slots`;
  const agreedTo = log.holders.map((h) => h.agreed).sort((a, b) => b - a)[wanted - 1] ?? 0;
  // The slots since the last comparison are always kept; more than that, with one comparison under way, is worth a look.
  return end - agreedTo < 2 * CHECKPOINT_SLOTS
    ? `${slots}: held by ${held} learner disks, dropped after the next comparison (${compared})`
    : `${slots}: held by ${held} learner disks, whose digests agree below slot ${agreedTo} only (${compared})`;
}

/** The logs that get no new slots because they have used their part. */
export function refusedAmong(keepers: Iterable<Pick<AcceptorLogStatus, 'log' | 'hasUsedItsPart'>>): string[] {
  return [...keepers].flatMap(({ log, hasUsedItsPart }) => (hasUsedItsPart === true ? log : []));
}

/** What the status of a journal says of the logs in it. */
export function keptFor(machine: Acceptor, hasRoom: boolean): Pick<JournalStatus, 'keptBecause' | 'refusedLogs'> {
  // Finding them takes a look at every log, so it is done once.
  const keepers = [...machine.keepers()];
  const names = refusedAmong(keepers).sort();
  return {
    keptBecause: oldestKept({ keepers: () => keepers.values() }, hasRoom),
    refusedLogs: names.slice(0, REFUSED_MAX),
  };
}

/**
 * Which log the journal is kept for, for a person: the one with the most slots above its floor. Those that are stopped or refused come first,
 * because they wait for that person. Synod's own come last, unless the journal is full.
 */
export function oldestKept(machine: Pick<Acceptor, 'keepers'>, hasRoom: boolean): string {
  const rank = (log: AcceptorLogStatus): number =>
    (log.isHeldBack ?? log.hasUsedItsPart) === true ? 2 : hasRoom && isOwn(log.log) ? 0 : 1;
  let most: AcceptorLogStatus | undefined;
  for (const log of machine.keepers())
    if (keptSlots(log) > 0 && (most === undefined || (rank(log) - rank(most) || keptSlots(log) - keptSlots(most)) > 0))
      most = log;
  if (most === undefined) return '';
  const kept = `log ${JSON.stringify(most.log)}: ${slotsText(most.floor, most.highest)} above its trim floor`;
  if (most.isHeldBack === true) return `stopped ${kept} (make it go on, or give it up: docs/runbooks/log-stopped.md)`;
  return most.hasUsedItsPart === true ? `${kept}; it has used its part of the journal and takes no new values` : kept;
}

function keptSlots(log: AcceptorLogStatus): number {
  return log.highest + 1 - log.floor;
}

function isOwn(log: string): boolean {
  return log.startsWith(RESERVED_LOG_PREFIX);
}

/**
 * What only a learner disk holds of what acceptors dropped, one line a log; for `learner forget`. A disk is known that is
 * recorded, or that was forgotten already. If it has not reported since this start, it may hold all that was dropped.
 */
export function lostWith(machine: Acceptor, disk: string): { known: boolean; lost: string[] } {
  if (!machine.learners.some((each) => each.disk === disk)) return { known: machine.isForgotten(disk), lost: [] };
  const lost: string[] = [];
  for (const { log, floor, holders } of machine.status()) {
    const own = holders.find((h) => h.disk === disk);
    const others = Math.max(0, ...holders.filter((h) => h.disk !== disk).map((h) => h.held));
    const end = Math.min(own?.held ?? floor, floor);
    if (others >= end || lost.length >= LOGS_A_PAGE) continue;
    lost.push(`log ${JSON.stringify(log)}: no other learner disk known here holds ${slotsText(others, end - 1)}`);
  }
  return { known: true, lost };
}

/** The slots from `first` to `last`, both included. */
function slotsText(first: number, last: number): string {
  return first === last ? `slot ${first}` : `slots ${first} to ${last}`;
}
