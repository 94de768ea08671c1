/** One log as all roles together see it. */
import { formatBallot } from '../../../shared/paxos/ballot.ts';
import { readBallot } from '../../../shared/wire/codec/fields.ts';
import type { Ballot } from '../../../shared/wire/gen/synod/v1/common.ts';
import { LogState } from '../../../shared/wire/gen/synod/v1/common.ts';
import { Leading } from '../../../shared/wire/gen/synod/v1/proposer.ts';
import type { Row, Sheet } from '../sheet.ts';
import { countText, showName } from '../../../shared/view/text.ts';
import type { Member, Said } from '../../../shared/view/gather.ts';

export interface LogRow {
  readonly log: string;
  readonly state: 'led' | 'fast-open' | 'closed' | 'unknown';
  readonly leader: number | null;
  readonly ballot: string | null;
  /** One above the highest slot that any acceptor voted in. */
  readonly end: number;
  readonly watermark: number;
  /** All slots below are applied, by learner. */
  readonly applied: Readonly<Record<string, number>>;
  readonly floor: number;
  readonly inFlight: number;
  readonly queued: number;
  /** Where the log is stopped, what keeps votes from being trimmed, and what learners wait for. */
  readonly notes: readonly string[];
}

const STOPPED = 'STOPPED';

type LogOf<R extends Said['role']> = Extract<Said, { role: R }>['logs'][number];

interface Seen {
  readonly acceptors: { readonly id: number; readonly log: LogOf<'acceptor'> }[];
  readonly proposers: { readonly id: number; readonly log: LogOf<'proposer'> }[];
  readonly learners: { readonly id: number; readonly log: LogOf<'learner'> }[];
}

/** One row a log, in the order of their names. */
export function logRows(members: readonly Member[]): LogRow[] {
  const seen = new Map<string, Seen>();
  const at = (log: string): Seen => {
    const found = seen.get(log) ?? { acceptors: [], proposers: [], learners: [] };
    seen.set(log, found);
    return found;
  };
  for (const { id, said } of members) {
    if (typeof said === 'string') continue;
    if (said.role === 'acceptor') for (const log of said.logs) at(log.log).acceptors.push({ id, log });
    else if (said.role === 'proposer') for (const log of said.logs) at(log.log).proposers.push({ id, log });
    else for (const log of said.logs) at(log.log).learners.push({ id, log });
  }
  return [...seen].sort(([a], [b]) => (a < b ? -1 : 1)).map(([log, by]) => rowOf(log, by));
}

function rowOf(log: string, { acceptors, proposers, learners }: Seen): LogRow {
  const leads = proposers.find((each) => each.log.leading === Leading.LEADING_LEADS);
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
    applied: Object.fromEntries(learners.map(({ id, log: each }) => [String(id), each.applied])),
    floor: greatest(acceptors.map((each) => each.log.floor)),
    inFlight: sum(proposers.map((each) => each.log.inFlight)),
    queued: sum(proposers.map((each) => each.log.queued)),
    notes: [
      ...new Set([
        ...stops('learner', learners),
        ...stops('proposer', proposers),
        ...acceptors.filter((each) => each.log.keptBecause !== '').map((each) => `kept: ${each.log.keptBecause}`),
        ...learners
          .filter((each) => each.log.waitsFor !== '')
          .map((each) => `learner ${String(each.id)} waits: ${each.log.waitsFor}`),
      ]),
    ],
  };
}

/** Where it is stopped, and why: members of a role that stopped it for one reason are named together. */
function stops(
  role: 'learner' | 'proposer',
  members: readonly { readonly id: number; readonly log: { readonly stopped: string } }[],
): string[] {
  const by = new Map<string, string[]>();
  for (const { id, log } of members)
    if (log.stopped !== '') by.set(log.stopped, [...(by.get(log.stopped) ?? []), String(id)]);
  return [...by].map(([reason, ids]) => `${STOPPED} at ${role} ${ids.join(' and ')}: ${reason}`);
}

export function printLogs(sheet: Sheet, rows: readonly LogRow[]): void {
  const head = ['log', 'leader', 'ballot', 'end', 'watermark', 'applied', 'floor'];
  sheet.table(head, rows.map(shownLog), { long: 'log' });
}

/** `3 logs: 2 with a leader, none stopped`. `isCut`: there may be more logs than these. */
export function logsSummary(rows: readonly LogRow[], isCut = false): string {
  const all = `${countText(rows.length, 'log')}${isCut ? ' shown' : ''}`;
  const stopped = rows.filter(({ notes }) => notes.some((note) => note.startsWith(STOPPED)));
  const [first] = stopped;
  if (first === undefined)
    return `${all}: ${String(rows.filter(({ state }) => state === 'led').length)} with a leader, none stopped`;
  const more = stopped.length > 1 ? ' and others' : '';
  return `${STOPPED}: ${String(stopped.length)} of ${all} (${showName(first.log)}${more}); the notes say why`;
}

/** A log without a leader gets one with its next proposal. */
const LEADER_TEXTS: Readonly<Record<LogRow['state'], string>> = {
  led: 'unknown',
  'fast-open': 'fast-open',
  closed: 'none yet',
  unknown: 'unknown',
};

/** `applied` is that of the slowest learner. What is usually the same at all of them, or 0, is a note when it is not. */
function shownLog(row: LogRow): Row {
  const applied = Object.values(row.applied);
  const each = Object.entries(row.applied).map(([id, slot]) => `${String(slot)} at learner ${id}`);
  return {
    cells: [
      showName(row.log),
      row.state === 'led' && row.leader !== null ? `proposer ${String(row.leader)}` : LEADER_TEXTS[row.state],
      row.ballot ?? '–',
      ...[row.end, row.watermark].map(String),
      applied.length === 0 ? '–' : String(Math.min(...applied)),
      String(row.floor),
    ],
    notes: [
      ...row.notes,
      ...(new Set(applied).size > 1 ? [`applied: ${each.join(', ')}`] : []),
      ...(row.inFlight + row.queued > 0 ? [`${String(row.inFlight)} in flight, ${String(row.queued)} queued`] : []),
    ],
  };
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

export function ballotText(ballot: Ballot | undefined): string | null {
  return ballot === undefined ? null : formatBallot(readBallot(ballot, 'ballot'));
}

function greatest(numbers: readonly number[]): number {
  return Math.max(0, ...numbers);
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, each) => total + each, 0);
}
