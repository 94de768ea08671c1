/** Combines what all members report about each log into one row per log. */
import { formatBallot } from '#shared/paxos/ballot.ts';
import { readBallot } from '#shared/wire/codec/fields.ts';
import { unlessMalformed } from './latest-configuration.ts';
import type { Ballot } from '#shared/wire/gen/synod/v1/common.ts';
import { LogState } from '#shared/wire/gen/synod/v1/common.ts';
import { Leading } from '#shared/wire/gen/synod/v1/proposer.ts';
import type { Member, MemberResponse } from './member.ts';

export interface LogRow {
  readonly log: string;
  readonly state: 'led' | 'fast-open' | 'closed' | 'unknown';
  readonly leader: number | null;
  readonly ballot: string | null;
  /** One above the highest slot that any acceptor voted in. */
  readonly end: number;
  /**
   * The highest reported watermark: all slots below it are chosen. Null unless a proposer knows the log or a voting
   * acceptor responded.
   */
  readonly watermark: number | null;
  /** The number of applied slots, by learner id. */
  readonly applied: Readonly<Record<string, number>>;
  /** The highest slot below which an acceptor has trimmed its votes. Null unless a voting acceptor responded. */
  readonly floor: number | null;
  readonly inFlight: number;
  readonly queued: number;
  /** True if any learner or proposer has stopped the log. */
  readonly isStopped: boolean;
  /** Notes on where the log is stopped, what keeps votes from being trimmed, and what learners are waiting for. */
  readonly notes: readonly string[];
}

type LogOf<R extends MemberResponse['role']> = Extract<MemberResponse, { role: R }>['logs'][number];

interface Seen {
  readonly acceptors: { readonly id: number; readonly log: LogOf<'acceptor'> }[];
  readonly proposers: { readonly id: number; readonly log: LogOf<'proposer'> }[];
  readonly learners: { readonly id: number; readonly log: LogOf<'learner'> }[];
}

/** Returns one row per log, sorted by name. */
export function logRows(members: readonly Member[]): LogRow[] {
  const seen = new Map<string, Seen>();
  const at = (log: string): Seen => seen.getOrInsert(log, { acceptors: [], proposers: [], learners: [] });
  for (const { id, response } of members) {
    if (typeof response === 'string') continue;
    if (response.role === 'acceptor') for (const log of response.logs) at(log.log).acceptors.push({ id, log });
    else if (response.role === 'proposer') for (const log of response.logs) at(log.log).proposers.push({ id, log });
    else for (const log of response.logs) at(log.log).learners.push({ id, log });
  }
  const answering = members.flatMap(({ id, response }) =>
    typeof response !== 'string' && response.role === 'learner' ? id : [],
  );
  const rows = [...seen].sort(([a], [b]) => (a < b ? -1 : 1)).map(([log, by]) => rowOf(log, by, answering));
  const hasAcceptor = members.some(
    ({ response }) => typeof response !== 'string' && response.role === 'acceptor' && response.status.speaks,
  );
  if (hasAcceptor) return rows;
  return rows.map((row) => ({
    ...row,
    floor: null,
    watermark: at(row.log).proposers.length > 0 ? row.watermark : null,
  }));
}

/** Returns the number of slots that are known to be chosen. */
export function chosenOf({ watermark, applied }: LogRow): number {
  return Math.max(watermark ?? 0, ...Object.values(applied));
}

function rowOf(log: string, { acceptors, proposers, learners }: Seen, answering: readonly number[]): LogRow {
  // Take the highest ballot, because a partitioned leader may not know yet that another has taken over.
  const [leads] = proposers
    .filter((each) => each.log.leading === Leading.LEADING_LEADS)
    .sort((a, b) => (b.log.ballot?.round ?? 0) - (a.log.ballot?.round ?? 0));
  const known = proposers.find((each) => each.log.leader !== undefined);
  const promised = acceptors.reduce<LogOf<'acceptor'> | undefined>(
    (best, { log: each }) => ((each.promised?.round ?? 0) > (best?.promised?.round ?? -1) ? each : best),
    undefined,
  );
  const leader = leads?.id ?? promised?.leader ?? known?.log.leader ?? null;
  return {
    log,
    state: leads === undefined ? stateText(promised?.state) : 'led',
    leader,
    ballot: ballotText(leads?.log.ballot ?? promised?.promised),
    end: greatest([
      ...acceptors.map((each) => (each.log.highest ?? -1) + 1),
      ...learners.map((each) => each.log.seen),
      leads?.log.next ?? 0,
    ]),
    watermark: greatest([...acceptors, ...proposers].map((each) => each.log.watermark)),
    applied: appliedBy(learners, answering),
    floor: greatest(acceptors.map((each) => each.log.floor)),
    inFlight: sum(proposers.map((each) => each.log.inFlight)),
    queued: sum(proposers.map((each) => each.log.queued)),
    isStopped: [...learners, ...proposers].some((each) => each.log.stopped !== ''),
    notes: [
      ...new Set([
        ...stops('learner', learners),
        ...stops('proposer', proposers),
        ...acceptors.filter((each) => each.log.keptBecause !== '').map((each) => `kept: ${each.log.keptBecause}`),
        ...learners
          .filter((each) => each.log.waitsFor !== '')
          .map((each) => `learner ${each.id} waits: ${each.log.waitsFor}`),
      ]),
    ],
  };
}

/**
 * A responding learner that does not list the log counts as having applied 0 slots. If no learner lists it, the result
 * is empty, because the log may have been ended.
 */
function appliedBy(learners: Seen['learners'], answering: readonly number[]): LogRow['applied'] {
  const applied = (id: number): number => learners.find((each) => each.id === id)?.log.applied ?? 0;
  return learners.length === 0 ? {} : Object.fromEntries(answering.map((id) => [String(id), applied(id)]));
}

/** Describes where a log is stopped and why. Members of a role that give the same reason share one line. */
function stops(
  role: 'learner' | 'proposer',
  members: readonly { readonly id: number; readonly log: { readonly stopped: string } }[],
): string[] {
  const by = new Map<string, string[]>();
  for (const { id, log } of members) if (log.stopped !== '') by.getOrInsert(log.stopped, []).push(String(id));
  return [...by].map(([reason, ids]) => `STOPPED at ${role} ${ids.join(' and ')}: ${reason}`);
}

function stateText(state: number | undefined): LogRow['state'] {
  switch (state) {
    case LogState.LOG_STATE_OPEN:
      return 'fast-open';
    case LogState.LOG_STATE_CLOSED:
      return 'closed';
    case LogState.LOG_STATE_LED:
      return 'led';
    default:
      return 'unknown';
  }
}

/**
 * Formats a ballot. A malformed one becomes `malformed` instead of throwing, so that the other rows are still shown.
 */
export function ballotText(ballot: Ballot | undefined): string | null {
  if (ballot === undefined) return null;
  return unlessMalformed(() => formatBallot(readBallot(ballot, 'ballot'))) ?? 'malformed';
}

function greatest(numbers: readonly number[]): number {
  return Math.max(0, ...numbers);
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, each) => total + each, 0);
}
