/** Lays out the screen of `synodctl top`, in 80 columns and as many rows as the terminal has. */
import { MEMBER_TONES, paint } from '../sheet.ts';
import { bytesText, columnsOf, cutTo, showLine, showName, timeText } from '#shared/ops/text.ts';
import { STORE_COLUMNS, storeCells } from '#shared/ops/store/rows.ts';
import { leaderText, noLogsText } from './log-rows.ts';
import { ENDS } from './top-view.ts';
import type { Quantiles, Row, View } from './top-view.ts';

/** The widths of columns, which are separated by one space. A negative width aligns the column to the left. */
type Widths = readonly number[];

const PROPOSERS: Widths = [-8, -9, 5, 9, 6, 8, 13, 13];
const ACCEPTORS: Widths = [-8, -9, 7, 10, 9, 13, 9, 8];
const LEARNERS: Widths = [-8, -9, 9, 8, 13, 7, 10];
const STORES: Widths = [-14, -12, 8, 15, 8, 7, -10];
const LOGS: Widths = [-26, -10, -15, 9, 9];

/** The column at which the state of a member begins, after its id. */
const STATE_COLUMN = 9;

/** A line of the screen. The line of a member carries its state, which gets a colour after the line is cut to the width. */
type Line = string | { readonly text: string; readonly state: Row['state'] };

/** The size of the screen. `live` is true if it is redrawn in place. */
export interface Size {
  readonly columns: number;
  readonly rows: number;
  readonly live: boolean;
  /** Whether to colour the states. Default: false. */
  readonly color?: boolean | undefined;
}

/** Returns the lines of one screen. If not all logs fit, the last line says how many are missing. */
export function screenOf(view: View, at: number, { columns, rows, live, color }: Size): string[] {
  const lines = [...headLines(view, at, columns, live), ...memberLines(view)];
  lines.push(...storeLines(view, Math.floor((rows - lines.length) / 2)));
  const left = Math.max(2, rows - lines.length);
  if (view.logs.length > 0 || isAnybodyUp(view)) lines.push(...logLines(view, left));
  return lines.slice(0, rows).map((line) => {
    const text = cutTo(showLine(typeof line === 'string' ? line : line.text), columns);
    if (typeof line === 'string' || color !== true) return text;
    const end = STATE_COLUMN + line.state.length;
    const state = paint({ text: text.slice(STATE_COLUMN, end), tone: MEMBER_TONES[line.state] });
    return text.slice(0, STATE_COLUMN) + state + text.slice(end);
  });
}

function headLines({ overMs, proposers, deciding }: View, at: number, columns: number, live: boolean): string[] {
  const sums = ENDS.map((end) => `${rateText(sum(proposers.map((row) => row.perSecond[end] ?? null)))} ${end}`);
  const over = overMs === null ? 'rates follow' : `over ${(overMs / 1_000).toFixed(1)} s`;
  const left = `synodctl top${live ? '   q ends' : ''}`;
  const right = `${over}   ${timeText(at)}`;
  const width = Math.min(columns, 80);
  const isFine = deciding.code === 'OK';
  return [
    left + right.padStart(Math.max(1, width - left.length)),
    `proposals/s:  ${sums.join('   ')}`,
    isFine ? '' : deciding.summary,
  ];
}

function memberLines({ proposers, acceptors, learners }: View): Line[] {
  return [
    line(PROPOSERS, ['', '', '', '', '', '', 'promise ms', 'accept ms']),
    line(PROPOSERS, ['proposer', 'state', 'leads', 'in flight', 'queued', 'chosen/s', 'p50/p99', 'p50/p99']),
    ...proposers.flatMap((row) => withWhy(row, proposerLine(row))),
    '',
    line(ACCEPTORS, ['acceptor', 'state', 'votes/s', 'promises/s', 'rejects/s', 'fsync p50/p99', 'journal', 'queued']),
    ...acceptors.flatMap((row) => withWhy(row, acceptorLine(row))),
    '',
    line(LEARNERS, ['learner', 'state', 'learned/s', 'reads/s', 'apply p50/p99', 'behind', 'store']),
    ...learners.flatMap((row) => withWhy(row, learnerLine(row))),
    '',
  ];
}

function proposerLine({ id, state, now, perSecond, ms }: Row): string {
  return line(PROPOSERS, [
    ...[String(id), state, countText(now['leads']), countText(now['inFlight']), countText(now['queued'])],
    ...[rateText(perSecond['chosen']), msText(ms['promise']), msText(ms['accept'])],
  ]);
}

function acceptorLine({ id, state, now, perSecond, ms }: Row): string {
  return line(ACCEPTORS, [
    ...[String(id), state, rateText(perSecond['votes']), rateText(perSecond['promises'])],
    ...[rateText(perSecond['rejects']), msText(ms['fsync'])],
    ...[bytesText(now['bytes'] ?? 0), bytesText(now['queuedBytes'] ?? 0)],
  ]);
}

function learnerLine({ id, state, now, perSecond, ms }: Row): string {
  return line(LEARNERS, [
    ...[String(id), state, rateText(perSecond['learned']), rateText(perSecond['reads']), msText(ms['apply'])],
    ...[countText(now['behind']), bytesText(now['bytes'] ?? 0)],
  ]);
}

/**
 * Adds the reason why a member is not ready. The reason replaces the figures of a member that did not answer, and
 * otherwise goes on a line below them.
 */
function withWhy({ id, state, why }: Row, text: string): Line[] {
  if (state === 'ready') return [{ text, state }];
  if (hasAnswered({ state })) return [{ text, state }, `         ${why}`];
  return [{ text: `${String(id).padEnd(8)} ${state.padEnd(9)} ${why}`, state }];
}

function hasAnswered({ state }: Pick<Row, 'state'>): boolean {
  return state !== 'down' && state !== 'not asked';
}

function isAnybodyUp({ proposers, acceptors, learners }: View): boolean {
  return [...proposers, ...acceptors, ...learners].some(hasAnswered);
}

/** Returns the table of stores in about `rows` lines. The busiest store is always shown. */
function storeLines({ stores }: View, rows: number): string[] {
  if (stores.length === 0) return [];
  const shown = stores.slice(0, Math.max(1, rows - 2));
  const cells = shown.map((row) =>
    storeCells(row).map((cell, at) => (at < 2 ? cutTo(cell, -(STORES[at] as number)) : cell)),
  );
  const more = stores.length - shown.length;
  return [
    ...[STORE_COLUMNS, ...cells].map((row) => line(STORES, row)),
    more > 0 ? `… and ${more} more stores; see synodctl store list` : '',
  ];
}

function logLines({ logs, acceptors, deciding }: View, rows: number): string[] {
  const hasAcceptor = acceptors.some(hasAnswered);
  if (logs.length === 0) return [noLogsText(hasAcceptor && deciding.canDecide === true)];
  const shown = logs.length + 1 <= rows ? logs.length : Math.max(0, rows - 2);
  const more = logs.length - shown;
  return [
    line(LOGS, ['log', 'leader', 'ballot', 'end', 'chosen/s']),
    ...logs
      .slice(0, shown)
      .map((log) =>
        line(LOGS, [
          cutTo(showName(log.log), 26),
          leaderText(log),
          log.ballot ?? '–',
          String(log.end),
          rateText(log.chosenPerSecond),
        ]),
      ),
    ...(more > 0 ? [`… and ${more} more logs; see synodctl logs`] : []),
  ];
}

function line(widths: Widths, cells: readonly string[]): string {
  return cells
    .map((cell, at) => {
      const width = widths[at] ?? 0;
      const padding = ' '.repeat(Math.max(0, Math.abs(width) - columnsOf(cell)));
      return width < 0 ? cell + padding : padding + cell;
    })
    .join(' ')
    .trimEnd();
}

/** Formats the median and the 99th percentile, such as `0.8/2.5`. */
function msText({ p50, p99 }: Quantiles = { p50: null, p99: null }): string {
  if (p50 === null || p99 === null) return '–';
  return [p50, p99].map((ms) => ms.toFixed(ms >= 100 ? 0 : 1)).join('/');
}

function rateText(rate: number | null | undefined): string {
  if (rate === null || rate === undefined) return '–';
  return rate >= 10 || rate === 0 ? String(Math.round(rate)) : rate.toFixed(1);
}

function countText(count: number | undefined): string {
  return count === undefined ? '–' : String(count);
}

function sum(rates: readonly (number | null)[]): number | null {
  const known = rates.filter((rate) => rate !== null);
  return known.length === 0 ? null : known.reduce((total, rate) => total + rate, 0);
}
