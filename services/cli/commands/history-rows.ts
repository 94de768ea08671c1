/**
 * Joins the records of each proposal into one row. A proposal has a record at every proposer that a client sent it to,
 * and at the leader to which it was forwarded.
 */
import { formatProposalId } from '#shared/client/proposal-id.ts';
import { PROTOCOLS } from '#shared/wire/codec/client.ts';
import type { Protocol } from '#shared/wire/codec/client.ts';
import type { ProposalEnd } from '#shared/wire/codec/history.ts';
import type { ProposalRecord } from '#shared/wire/gen/synod/v1/history.ts';
import { EntryKind } from '#shared/wire/gen/synod/v1/values.ts';
import { sendingOf } from '#shared/ops/history.ts';
import type { Sending } from '#shared/ops/history.ts';
import { showName, timeText } from '#shared/ops/text.ts';
import type { Row, Tone } from '../sheet.ts';

/** Returns the protocol that the client requested. The log's leader may have handled the proposal regardless. */
export function protocolOf({ protocol }: Pick<ProposalRecord, 'protocol'>): Protocol {
  return PROTOCOLS[protocol] ?? 'multi';
}

/** Whether the record is that of a successful session opening. */
export function isOpened({ kind, code }: ProposalRecord): boolean {
  return kind === EntryKind.ENTRY_KIND_OPEN_SESSION && code === 0;
}

export interface HistoryRow {
  readonly id: string;
  readonly client: string;
  readonly session: number;
  readonly sequence: number;
  readonly log: string;
  readonly kind: 'proposal' | 'decree' | 'session' | 'unknown';
  readonly protocol: Protocol;
  /** The most conclusive attempt: for example one that was chosen, if any proposer saw that. */
  readonly best: Sending;
  /** The last answer that the client received; null if that proposer did not answer, or has dropped the record. */
  readonly told: Sending | null;
  /** All attempts, the oldest first. */
  readonly sendings: readonly Sending[];
}

export interface Remembered {
  readonly proposer: number;
  readonly records: readonly ProposalRecord[];
}

const KINDS: Readonly<Record<number, HistoryRow['kind']>> = {
  [EntryKind.ENTRY_KIND_COMMAND]: 'proposal',
  [EntryKind.ENTRY_KIND_DECREE]: 'decree',
  [EntryKind.ENTRY_KIND_OPEN_SESSION]: 'session',
};
/** The ways in which an attempt can end, the most conclusive first. */
const ENDS: readonly ProposalEnd[] = ['chosen', 'known', 'timeout', 'refused'];

/**
 * Returns one row for each proposal, ordered by the time of its last answer, the newest last. Rows of the same log are
 * ordered by slot.
 */
export function historyRows(remembered: readonly Remembered[]): HistoryRow[] {
  const byId = new Map<string, { record: ProposalRecord; sendings: Sending[] }>();
  for (const { proposer, records } of remembered)
    for (const record of [...records].reverse()) {
      const { client, session, sequence, log, kind } = record;
      const key = JSON.stringify([log, kind, Buffer.from(client).toString('hex'), session, sequence]);
      byId.getOrInsert(key, { record, sendings: [] }).sendings.push(sendingOf(proposer, record));
    }
  return bySlot([...byId.values()].map(({ record, sendings }) => rowOf(record, sendings)));
}

/**
 * Sorts the rows by time. Because the proposers' clocks differ, it then reorders the rows of each log by slot, among
 * the positions that they occupy.
 */
function bySlot(unsorted: readonly HistoryRow[]): HistoryRow[] {
  const rows = [...unsorted].sort((a, b) => lastOf(a) - lastOf(b));
  const places = new Map<string, number[]>();
  for (const [at, { log, best }] of rows.entries()) {
    if (best.slot === null) continue;
    const ofLog = places.get(log);
    if (ofLog === undefined) places.set(log, [at]);
    else ofLog.push(at);
  }
  const sorted = [...rows];
  for (const ofLog of places.values()) {
    const inOrder = ofLog.flatMap((at) => rows[at] ?? []).sort((a, b) => Number(a.best.slot) - Number(b.best.slot));
    for (const [nth, row] of inOrder.entries()) sorted[ofLog[nth] ?? 0] = row;
  }
  return sorted;
}

function rowOf(record: ProposalRecord, unsorted: readonly Sending[]): HistoryRow {
  // If two times are equal, put the leader's record first: it answers before the proposer that forwarded to it.
  const sendings = [...unsorted].sort((a, b) => a.at - b.at || Number(b.forwardedBy) - Number(a.forwardedBy));
  const { session, sequence, log } = record;
  const client = Buffer.from(record.client).toString('hex');
  const asked = sendings.filter((each) => each.forwardedBy === null);
  const order = [...asked.reverse(), ...sendings];
  const ranked = ENDS.flatMap((end) => order.filter((each) => each.end === end));
  // Prefer an attempt that may have had an effect: that one attempt had none says nothing about the others.
  const best = (ranked.find(({ outcome }) => outcome !== 'none') ?? ranked[0]) as Sending;
  return {
    id: formatProposalId({ client, session, sequence }),
    client,
    session,
    sequence,
    log,
    sendings,
    kind: KINDS[record.kind] ?? 'unknown',
    protocol: protocolOf(record),
    best,
    told: asked[0] ?? null,
  };
}

function lastOf(row: HistoryRow): number {
  return row.sendings[row.sendings.length - 1]?.at ?? 0;
}

/**
 * Returns the JSON of a row: the fields of its most conclusive attempt, the answer that the client received, and all
 * attempts.
 */
export function historyJson({ id, log, kind, protocol, best, told, sendings }: HistoryRow): object {
  return { id, log, kind, protocol, ...best, told: told?.end ?? null, sendings };
}

export const HISTORY_HEAD = ['time', 'id', 'log', 'outcome', 'slot', 'ms', 'leader', 'notes'];

const END_TONES: Readonly<Record<ProposalEnd, Tone>> = {
  chosen: 'good',
  known: 'good',
  timeout: 'doubtful',
  refused: 'bad',
};

export function historyCells(row: HistoryRow): Row['cells'] {
  const { best, told } = row;
  const shown = told ?? best;
  return [
    timeText(shown.at),
    formatProposalId(row, 8),
    showName(row.log),
    {
      text: best.end === 'refused' || best.end === 'timeout' ? `${best.end}, ${best.outcome ?? 'unknown'}` : best.end,
      tone: END_TONES[best.end],
    },
    best.slot === null ? '–' : String(best.slot),
    shown.ms.toFixed(1),
    best.leader === null ? '–' : String(best.leader),
    notesOf(row).join('; '),
  ];
}

function notesOf(row: HistoryRow): string[] {
  const { best, told, sendings, kind, protocol } = row;
  const asked = sendings.filter((each) => each.forwardedBy === null).length;
  return [
    kind === 'decree' || (kind === 'proposal' && protocol === 'fast') ? protocol : kind === 'proposal' ? '' : kind,
    kind === 'session' && best.code !== null ? 'the client needs this session before it sends values' : '',
    told !== null && told.proposer !== best.leader && best.leader !== null
      ? `forwarded by proposer ${told.proposer}`
      : '',
    asked > 1 ? `sent ${asked} times` : '',
    told !== null && told.end !== best.end ? `its client was told ${told.end}` : '',
    best.othersValue ? 'another value won' : '',
    best.otherSlot === null ? '' : `sent in slot ${best.otherSlot}, too`,
    best.message === null ? '' : `${best.code ?? ''}: ${best.message}`,
  ].filter((note) => note !== '');
}
