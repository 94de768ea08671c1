/** Logs as a table. */
import type { Member } from '../../../shared/ops/gather.ts';
import type { LogRow } from '../../../shared/ops/log-rows.ts';
import { countText, showName } from '../../../shared/ops/text.ts';
import type { Row, Sheet } from '../sheet.ts';

export function printLogs(sheet: Sheet, rows: readonly LogRow[]): void {
  const head = ['log', 'leader', 'ballot', 'end', 'watermark', 'applied', 'floor'];
  sheet.table(head, rows.map(shownLog), { long: 'log' });
}

/** A line about logs that learners have stopped and that are not among `rows`; undefined if there are none. */
export function stoppedUnseen(rows: readonly LogRow[], members: readonly Member[]): string | undefined {
  const shown = new Set(rows.map(({ log }) => log));
  const stopped = members.flatMap(({ said }) =>
    typeof said !== 'string' && said.role === 'learner' ? said.status.stopped : [],
  );
  const [first, ...others] = new Set(stopped.flatMap(({ log }) => (shown.has(log) ? [] : log)));
  if (first === undefined) return undefined;
  const more = others.length > 0 ? ' and others' : '';
  return `STOPPED: ${showName(first)}${more}, not shown here; see --all, --limit or --log`;
}

/** `isCertain`: acceptors of a working cluster have answered. In an outage, "no logs" would read as "all is lost". */
export function noLogsText(isCertain: boolean, wanted?: string): string {
  if (wanted === undefined)
    return isCertain
      ? "No logs yet, apart from Synod's own: the first proposal to a log creates it."
      : 'The members that answer know no logs; others may.';
  const log = JSON.stringify(wanted);
  return isCertain
    ? `There is no log ${log}: synodctl logs lists all, and the first proposal to a log creates it, unless it was ended.`
    : `The members that answer know no log ${log}; others may.`;
}

/** `3 logs: 2 with a leader, none stopped`. `isCut`: there are, or may be, more logs than these, and nothing is said of those. `hasLearner`: one has answered. */
export function logsSummary(rows: readonly LogRow[], isCut = false, hasLearner = true): string {
  const all = `${countText(rows.length, 'log')}${isCut ? ' shown' : ''}`;
  const stopped = rows.filter(({ isStopped }) => isStopped);
  const [first] = stopped;
  const none = hasLearner ? `, none ${isCut ? 'of these ' : ''}stopped` : '; no learner tells which are stopped';
  const led = rows.every(({ watermark }) => watermark === null)
    ? 'leaders unknown'
    : `${rows.filter(({ state }) => state === 'led').length} with a leader`;
  if (first === undefined) return `${all}: ${led}${none}`;
  const more = stopped.length > 1 ? ' and others' : '';
  return `STOPPED: ${stopped.length} of ${all} (${showName(first.log)}${more}); the notes say why`;
}

/** A log without a leader gets one with its next proposal. */
const LEADER_TEXTS: Readonly<Record<LogRow['state'], string>> = {
  led: 'unknown',
  'fast-open': 'fast-open',
  closed: 'none now',
  unknown: 'unknown',
};

export function leaderText({ state, leader }: Pick<LogRow, 'state' | 'leader'>): string {
  return state === 'led' && leader !== null ? `proposer ${leader}` : LEADER_TEXTS[state];
}

/** `applied` is that of the slowest learner. What is usually the same at all of them, or 0, is a note when it is not. */
function shownLog(row: LogRow): Row {
  const applied = Object.values(row.applied);
  const each = Object.entries(row.applied).map(([id, slot]) => `${slot} at learner ${id}`);
  return {
    cells: [
      { text: showName(row.log), tone: row.isStopped ? 'bad' : undefined },
      leaderText(row),
      row.ballot ?? '–',
      String(row.end),
      String(row.watermark ?? '–'),
      applied.length === 0 ? '–' : String(Math.min(...applied)),
      String(row.floor ?? '–'),
    ],
    notes: [
      ...row.notes,
      ...(new Set(applied).size > 1 ? [`applied: ${each.join(', ')}`] : []),
      ...(row.inFlight + row.queued > 0 ? [`${row.inFlight} in flight, ${row.queued} queued`] : []),
    ],
  };
}
