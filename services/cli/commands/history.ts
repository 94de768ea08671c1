/**
 * `synodctl history` lists how recent proposals ended, from the proposers' records. With `--id`, it shows all that is
 * known about one proposal.
 */
import { clientHeader } from '#shared/client/client.ts';
import { formatProposalId, parseProposalId } from '#shared/client/proposal-id.ts';
import type { ProposalIdPrefix } from '#shared/client/proposal-id.ts';
import type { Protocol } from '#shared/wire/codec/client.ts';
import { logName } from '#shared/wire/codec/fields.ts';
import { PROPOSAL_ENDS } from '#shared/wire/codec/history.ts';
import type { ProposalCount } from '#shared/wire/gen/synod/v1/history.ts';
import type { HistoryRequest } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { OK } from '../context.ts';
import type { Context } from '../context.ts';
import { UsageError } from '#shared/base/usage.ts';
import { Sheet } from '../sheet.ts';
import { ROLES } from '#shared/ops/endpoints.ts';
import { withOwnIds } from '#shared/ops/gather.ts';
import { refusalOf } from '#shared/ops/history.ts';
import { showLine, readName } from '#shared/ops/text.ts';
import { askAll, describeRecords } from './history-ask.ts';
import type { ProposerAnswer } from './history-ask.ts';
import { explain } from './history-explain.ts';
import { HISTORY_HEAD, historyCells, historyJson, historyRows, isOpened, protocolOf } from './history-rows.ts';
import type { HistoryRow } from './history-rows.ts';
import { clusterCommand } from '../declare.ts';
import { syntax } from '../flags.ts';
import { wholeNumber } from '../parse.ts';

const LIMIT_MAX = 10_000;

export const historyCommand = clusterCommand({
  name: 'history',
  summary: 'Show the outcome of recent proposals, or the details of one.',
  examples: [
    'synodctl history --log orders',
    'synodctl history --id 0da05b6e:1007:1',
    'synodctl history --log orders --slot 17',
  ],
  takes: syntax()
    .option('-l, --log <name>', 'show only this log', readName)
    .option(
      '--id <id>',
      'explain one proposal: CLIENT:SESSION:SEQUENCE, or CLIENT for a decree; also asks the learners and acceptors',
      readId,
    )
    .option(
      '--slot <slot>',
      'show only proposals that were chosen or sent in this slot; needs --log',
      wholeNumber('--slot', 0),
    )
    .option('--limit <n>', 'show at most this many proposals, the newest', wholeNumber('--limit', 1, LIMIT_MAX), 20)
    .option('--all', 'include session openings that succeeded'),
  async run(_args, options, given) {
    const { limit, slot, id } = options;
    if (slot !== undefined && options.log === undefined)
      throw new UsageError('--slot needs --log: every log has such a slot');
    const log = options.log === undefined ? undefined : logName(options.log);

    const request = buildRequest({ log, slot, id });
    const all = options.all ?? id !== undefined;
    const context = await withOwnIds(given, id === undefined ? ['proposer'] : ROLES);
    // Fetch twice the limit, because a forwarded proposal has two records.
    const answers = await askAll(
      context,
      request,
      id === undefined ? 2 * limit : LIMIT_MAX,
      (record) => all || !isOpened(record),
    );
    const rows = historyRows(answers).filter((row) => id === undefined || row.client.startsWith(id.client));
    if (id !== undefined) return explain(id, findProposal(rows, id), log, answers, context);
    // Show failed session openings even without `--all`: if there is no quorum, a client's first proposal fails at that
    // step, and leaves no other record.
    const shown = rows.filter(({ kind, best }) => all || kind !== 'session' || best.code !== null);
    print(shown.slice(-limit), answers, context, noneText(log, slot, rows.length > 0));
    return OK;
  },
});

/**
 * Returns the message for an empty list. `hasHidden` is true if there are records, but only of successful session
 * openings.
 */
function noneText(log: string | undefined, slot: number | undefined, hasHidden: boolean): string {
  const inSlot = slot === undefined ? '' : ` in slot ${slot}`;
  const which = log === undefined ? '' : ` for log ${showLine(JSON.stringify(log))}${inSlot}`;
  const none = `There is no proposal to show${which}`;
  if (hasHidden) return `${none}; --all also shows the openings of sessions.`;
  const kept = `${none}: a proposer keeps only recent proposals, and none from before its start.`;
  return log === undefined || slot !== undefined ? kept : `${kept} synodctl logs lists all logs.`;
}

function readId(given: string): ProposalIdPrefix {
  const id = parseProposalId(given);
  if (id !== undefined) return id;
  throw new UsageError(
    `--id must be CLIENT:SESSION:SEQUENCE, or CLIENT for a decree, where CLIENT is the first 4 to 32 hex digits, not ${JSON.stringify(given)}; synodctl history and propose --json print ids`,
  );
}

function buildRequest(wanted: {
  readonly log: string | undefined;
  readonly slot: number | undefined;
  readonly id: ProposalIdPrefix | undefined;
}): HistoryRequest {
  const { log, slot, id } = wanted;
  const digits = id?.client ?? '';
  return {
    header: clientHeader(),
    log: log ?? '',
    slot,
    sessions: true,
    before: 0,
    limit: 0,
    // The request takes whole bytes, so an odd last hex digit is dropped. The command filters the answers by all
    // digits.
    client: Buffer.from(digits.slice(0, digits.length - (digits.length % 2)), 'hex'),
    session: id?.session,
    sequence: id?.sequence,
  };
}

/** Returns the proposal that an abbreviated id names. Throws UsageError if several match. */
function findProposal(rows: readonly HistoryRow[], id: ProposalIdPrefix): HistoryRow | undefined {
  const others = rows.filter((row) => row.kind !== 'session');
  const exact = others.filter((row) => id.session !== undefined || row.kind === 'decree');
  const fitting = [exact, others, rows].find((some) => some.length > 0) ?? [];
  if (fitting.length <= 1) return fitting[0];
  const some = fitting.slice(-5).map((row) => `${row.id} in log ${JSON.stringify(row.log)}`);
  throw new UsageError(
    `--id fits ${fitting.length} proposals: give more of ${formatProposalId({ client: id.client, session: id.session ?? 0, sequence: id.sequence ?? 0 })}, or --log; for example ${some.join(', ')}`,
  );
}

function print(
  rows: readonly HistoryRow[],
  answers: readonly ProposerAnswer[],
  context: Context,
  ifNone: string,
): void {
  const counts = sumCounts(answers);
  const proposers = answers.map(({ proposer, last, trouble }) =>
    last === undefined
      ? { proposer, trouble }
      : { proposer, ended: last.ended, kept: last.kept, keptMax: last.keptMax, uptimeMs: last.uptimeMs },
  );
  context.print([...rows.map(historyJson), { counts, proposers }], () => {
    const sheet = new Sheet(context.io);
    sheet.table(
      HISTORY_HEAD,
      rows.map((row) => ({ cells: historyCells(row) })),
    );
    const noCounts = answers.some(({ last }) => last === undefined)
      ? 'none from the proposers that reported'
      : 'nothing yet';
    const totals = [...(counts.length === 0 ? [noCounts] : counts.map(countText)), ...answers.map(describeRecords)];
    return [
      ...(rows.length === 0 ? [ifNone] : sheet.lines),
      '',
      'Totals of all logs since each proposer started, including session openings:',
      ...totals.map((line) => `  ${showLine(line)}`),
    ];
  });
}

interface CountRow {
  readonly protocol: Protocol;
  readonly end: string;
  readonly code: string | null;
  readonly outcome: string | null;
  readonly count: number;
  readonly message: string | null;
}

/** Adds up the counts of all proposers. Successes come first, then the most frequent failures. */
function sumCounts(answers: readonly ProposerAnswer[]): CountRow[] {
  const sums = new Map<string, CountRow>();
  for (const each of answers.flatMap(({ last }) => last?.counts ?? [])) {
    const row = countRow(each);
    const key = [row.protocol, row.end, row.code, row.outcome].join();
    const known = sums.get(key);
    sums.set(key, known === undefined ? row : { ...known, count: known.count + row.count });
  }
  return [...sums.values()].sort((a, b) => Number(a.code !== null) - Number(b.code !== null) || b.count - a.count);
}

function countRow(count: ProposalCount): CountRow {
  return {
    protocol: protocolOf(count),
    end: PROPOSAL_ENDS[count.end] ?? 'refused',
    count: count.count,
    ...refusalOf(count),
  };
}

function countText({ protocol, end, code, outcome, count, message }: CountRow): string {
  const reason = code === null ? '' : ` ${code}, outcome ${outcome ?? 'unknown'}; the last: ${message ?? ''}`;
  const how = protocol === 'multi' ? '' : ` (${protocol})`;
  return `${count} ${end === 'known' ? 'already chosen' : end}${how}${reason}`;
}
