/** What a proposer reports about itself: `Status`, `Logs` and `/status.json`. */
import { LIMITS, RESERVED_LOG_PREFIX } from '#shared/base/limits.ts';
import { BALLOT_ZERO, formatBallot } from '#shared/paxos/ballot.ts';
import type { Proposer, ProposerLogStatus } from '#shared/paxos/proposer/proposer.ts';
import type { SortedNames } from '#shared/base/sorted-names.ts';
import { writeBallot } from '#shared/wire/codec/fields.ts';
import { writeHeader } from '#shared/wire/codec/header.ts';
import type { Header } from '#shared/wire/codec/header.ts';
import type { Link, Process, Queue } from '#shared/wire/gen/synod/v1/common.ts';
import { Leading } from '#shared/wire/gen/synod/v1/proposer.ts';
import type { ProposerLog } from '#shared/wire/gen/synod/v1/proposer.ts';
import type {
  ProposerServiceLogsRequest,
  ProposerServiceLogsResponse,
  ProposerServiceStatusResponse,
} from '#shared/wire/gen/synod/v1/proposer_service.ts';

const LOGS_A_PAGE = 1_000;

export interface StatusParts {
  readonly header: Header;
  readonly machine: Proposer;
  readonly process: Process;
  readonly queues: readonly Queue[];
  readonly links: readonly Link[];
}

export interface Sums {
  readonly logs: number;
  readonly inFlight: number;
  readonly queued: number;
  /** Logs with proposals that wait here and that this proposer does not lead. */
  readonly leaderless: number;
  /** The number of led logs whose session table is loaded, so that they need no learner to take proposals. */
  readonly ledWithTable: number;
}

/** Sums up the status of all logs that this proposer leads or tries to lead. */
export function sumsOf(machine: Proposer): Sums {
  let logs = 0;
  let inFlight = 0;
  let queued = 0;
  let leaderless = 0;
  let ledWithTable = 0;
  for (const log of machine.status()) {
    logs++;
    inFlight += log.inFlight;
    queued += log.queued;
    // Proposals for a log with another leader are forwarded at once, so a queue here means that the log has no leader.
    if (log.state !== 'leading' && log.queued > 0) leaderless++;
    if (log.hasTable) ledWithTable++;
  }
  return { logs, inFlight, queued, leaderless, ledWithTable };
}

export function statusResponse(parts: StatusParts): ProposerServiceStatusResponse {
  const { machine } = parts;
  const { logs, inFlight, queued, ledWithTable } = sumsOf(machine);
  return {
    process: parts.process,
    header: writeHeader(parts.header),
    led: machine.ledCount,
    ledWithTable,
    stoppedLogs: machine.stopped.keys().take(LIMITS.statusLogsMax).toArray(),
    logs: logs + machine.peers().reduce((sum, peer) => sum + peer.led, 0),
    inFlight,
    queued,
    queues: [...parts.queues],
    links: [...parts.links],
    activity: undefined,
  };
}

/**
 * Returns one page of logs, sorted by name and starting after `request.after`. `names` caches the sort order between
 * requests.
 */
export function logsResponse(
  machine: Proposer,
  request: ProposerServiceLogsRequest,
  names: SortedNames,
): ProposerServiceLogsResponse {
  const { log, after, all, led } = request;
  const limit = request.limit === 0 ? LOGS_A_PAGE : Math.min(request.limit, LOGS_A_PAGE);
  const found: ProposerLogStatus[] = [];
  for (const name of log === '' ? names.after(after, machine.logs()) : [log]) {
    const each = log === '' && !all && name.startsWith(RESERVED_LOG_PREFIX) ? undefined : machine.statusOf(name);
    if (each !== undefined && (!led || each.state === 'leading')) found.push(each);
    if (found.length > limit) break;
  }
  const logs = found.slice(0, limit).map((each) => logOf(machine, each));
  // If this proposer has no state for the requested log but knows its leader, report just the leader.
  const leader = log === '' || led || found.length > 0 ? undefined : machine.leaderOf(log);
  if (leader !== undefined)
    logs.push({ ...NOTHING_KNOWN, log, leading: Leading.LEADING_FOLLOWS, leader, ballot: undefined });
  return { logs, more: found.length > limit };
}

/** Builds the body of `/status.json`. */
export function statusPage(parts: StatusParts): object {
  const { header, machine } = parts;
  const logs = [...machine.status()].slice(0, LOGS_A_PAGE).map((log) => ({
    ...log,
    ballot: formatBallot(log.ballot),
    leader: machine.leaderOf(log.log),
  }));
  return {
    ...header,
    ...parts.process,
    draining: machine.isDraining,
    led: machine.ledCount,
    pending: machine.pending,
    peers: machine.peers(),
    queues: parts.queues,
    links: parts.links,
    logs,
  };
}

const NOTHING_KNOWN = {
  next: 0,
  watermark: 0,
  floor: 0,
  inFlight: 0,
  queued: 0,
  stopped: '',
  lacksTable: false,
} as const;

function logOf(machine: Proposer, status: ProposerLogStatus): ProposerLog {
  const { log, state, ballot, next, watermark, inFlight, queued, stopped } = status;
  return {
    log,
    leading:
      state === 'leading'
        ? Leading.LEADING_LEADS
        : state === 'idle'
          ? Leading.LEADING_FOLLOWS
          : Leading.LEADING_CANDIDATE,
    leader: machine.leaderOf(log),
    ballot: ballot === BALLOT_ZERO ? undefined : writeBallot(ballot),
    next,
    watermark,
    floor: 0,
    inFlight,
    queued,
    stopped,
    lacksTable: state === 'leading' && !status.hasTable,
  };
}
