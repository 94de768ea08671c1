/** The table of logs in `synodctl status` and `synodctl logs`, and the sentences around it. */
import type { Member } from '#shared/ops/gather.ts';
import type { LogRow } from '#shared/ops/log-rows.ts';
import { countText, showName } from '#shared/ops/text.ts';
import type { Row, Sheet } from '../sheet.ts';

export function printLogs(sheet: Sheet, rows: readonly LogRow[]): void {
  const head = ['log', 'leader', 'ballot', 'end', 'watermark', 'applied', 'floor'];
  sheet.table(head, rows.map(shownLog), { long: 'log' });
}

/** A line about logs that learners have stopped and that are not among `rows`; undefined if there are none. */
export function stoppedUnseen(rows: readonly LogRow[], members: readonly Member[]): string | undefined {
  const shown = new Set(rows.map(({ log }) => log));
  const stopped = members.flatMap(({ response }) =>
    typeof response !== 'string' && response.role === 'learner' ? response.status.stopped : [],
  );
  const [first, ...others] = new Set(stopped.flatMap(({ log }) => (shown.has(log) ? [] : log)));
  if (first === undefined) return undefined;
  const more = others.length > 0 ? ' and others' : '';
  return `STOPPED: ${showName(first)}${more}, not shown here; see --all, --limit or --log`;
}

/**
 * Returns the message for an empty list of logs. `isCertain` is true if the acceptors of a working cluster have
 * answered. During an outage, a plain "no logs" would suggest that all data is lost.
 */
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

/**
 * Returns a line such as `3 logs: 2 with a leader, none stopped`. `isCut` is true if there may be more logs than
 * `rows`, and `hasLearner` if at least one learner has answered.
 */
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

/**
 * What the leader column shows if no leader is named. "none now" is harmless: the next proposal to the log elects one.
 */
const LEADER_TEXTS: Readonly<Record<LogRow['state'], string>> = {
  led: 'unknown',
  'fast-open': 'fast-open',
  closed: 'none now',
  unknown: 'unknown',
};

export function leaderText({ state, leader }: Pick<LogRow, 'state' | 'leader'>): string {
  return state === 'led' && leader !== null ? `proposer ${leader}` : LEADER_TEXTS[state];
}

/**
 * Formats one row. The column `applied` shows the slowest learner. Notes appear only if the learners differ, or if
 * proposals are in flight or queued.
 */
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
