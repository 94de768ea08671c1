/**
 * `synodctl history --id` explains what happened to one proposal, from the answers of all proposers, learners and
 * acceptors.
 */
import { messageOf } from '#shared/base/errors.ts';
import { clientHeader } from '#shared/client/client.ts';
import { readEntry } from '#shared/client/entries.ts';
import { ClientError } from '#shared/client/index.ts';
import { formatProposalId } from '#shared/client/proposal-id.ts';
import type { Entry } from '#shared/client/index.ts';
import type { ProposalIdPrefix } from '#shared/client/proposal-id.ts';
import { formatBallot } from '#shared/paxos/ballot.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import type { ReadResponse } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { OK } from '../context.ts';
import { ask } from '#shared/ops/reach.ts';
import type { Context } from '../context.ts';
import type { Place } from '#shared/ops/endpoints.ts';
import { showLine, showName, timeText, countText } from '#shared/ops/text.ts';
import { gather } from '#shared/ops/gather.ts';
import { ballotText } from '#shared/ops/log-rows.ts';
import { describeRecords } from './history-ask.ts';
import type { ProposerAnswer } from './history-ask.ts';
import { historyJson } from './history-rows.ts';
import type { HistoryRow } from './history-rows.ts';
import type { Sending } from '#shared/ops/history.ts';

/** The maximum number of slots to scan at a learner, which has no index by proposal id. */
const SEARCHED_MAX = 100_000;
const PAGE = 1_000;

/** A slot in which a learner has the proposal. */
interface Found {
  readonly slot: number;
  readonly kind: Entry['kind'];
  readonly effect: Entry['effect'];
  readonly ballot: string | null;
}

interface AtLearner {
  readonly learner: number;
  /** All slots that hold the proposal, in order. Only the first takes effect. */
  readonly found: readonly Found[];
  /** The learner has applied all slots below this one. Null if it did not answer. */
  readonly applied: number | null;
  /** The range of slots that was scanned; `to` is exclusive. */
  readonly from: number;
  readonly to: number;
  /** Set if the scan should have begun earlier, but the learner has trimmed the slots below this one. */
  readonly droppedBelow: number | null;
  readonly trouble: string | null;
}

interface AtAcceptor {
  readonly acceptor: number;
  /** The highest slot in which the acceptor has voted; null if there is none, or it did not answer. */
  readonly highest: number | null;
  readonly promised: string | null;
  readonly watermark: number | null;
  readonly floor: number | null;
  readonly trouble: string | null;
}

export async function explain(
  id: ProposalIdPrefix,
  row: HistoryRow | undefined,
  givenLog: string | undefined,
  answers: readonly ProposerAnswer[],
  context: Context,
): Promise<number> {
  const log = row?.log ?? givenLog;
  if (log === undefined) throw notFound(id, answers, 'with --log L the learners are searched, too');
  const learners = await askLearners(log, row ?? id, row?.best.slot ?? null, context);
  const slot = row?.best.slot ?? learners.flatMap(({ found }) => found.map((each) => each.slot))[0] ?? null;
  if (row === undefined && slot === null)
    throw notFound(
      id,
      answers,
      learners.map((each) => learnerText(each, null)).join('; ') || 'no learner was searched',
    );
  const acceptors = await askAcceptors(log, context);
  const shown = row?.id ?? idText(id);
  const proposal = row === undefined ? null : historyJson(row);
  const proposers = answers.map(({ proposer, trouble }) => ({ proposer, trouble: trouble ?? null }));
  context.print({ id: shown, log, slot, proposal, proposers, learners, acceptors }, () => {
    const atProposers =
      row === undefined
        ? ['no proposer remembers it any more:', ...answers.map(describeRecords)]
        : [
            ...row.sendings.map((each) => sendingText(each, row.protocol)),
            ...answers.filter(({ last }) => last === undefined).map(describeRecords),
          ];
    return [
      `proposal ${shown} in log ${showName(log)}${row === undefined ? '' : `, ${kindText(row)}`}`,
      ...atProposers.map((line) => `  ${line}`),
      verdict(row, slot, learners),
      ...learners.map((learner) => `  ${learnerText(learner, slot)}`),
      ...acceptors.map((acceptor) => `  ${acceptorText(acceptor, slot)}`),
    ].map(showLine);
  });
  return OK;
}

/**
 * The outcome of this error is unknown, because not finding a proposal proves nothing: its slot may be trimmed, not
 * scanned or not applied yet, and it may still be chosen.
 */
function notFound(id: ProposalIdPrefix, answers: readonly ProposerAnswer[], more: string): ClientError {
  const who = answers.map(describeRecords).join('; ');
  const message = `nobody knows proposal ${idText(id)} any more: ${who}; ${more}`;
  return new ClientError('NOT_FOUND', message, 'unknown');
}

function idText({ client, session = 0, sequence = 0 }: ProposalIdPrefix): string {
  return formatProposalId({ client, session, sequence });
}

function kindText({ kind, protocol }: HistoryRow): string {
  if (kind === 'session') return 'the opening of a session';
  const name = { basic: 'Basic Paxos', multi: 'Multi-Paxos', fast: 'Fast Paxos' }[protocol];
  return `${kind === 'decree' ? 'a decree, ' : ''}by ${name}`;
}

function sendingText(sending: Sending, protocol: HistoryRow['protocol']): string {
  const { proposer, forwardedBy, end, slot, otherSlot, ballot, leader, rounds, retry, ms, code, message, outcome } =
    sending;
  const who =
    forwardedBy === null
      ? `asked of proposer ${proposer}${retry ? ' as a retry' : ''}`
      : `forwarded by proposer ${forwardedBy} to proposer ${proposer}`;
  const how =
    code === null
      ? `${end}${slot === null ? '' : ` in slot ${slot}`}${ballot === null ? '' : ` at ${ballot}`}${leader === null ? '' : `, led by proposer ${leader}`}`
      : `${end}, outcome ${outcome ?? 'unknown'}: ${message ?? ''} (${code})`;
  const also = otherSlot === null ? '' : `, sent in slot ${otherSlot} before`;
  const times =
    protocol === 'basic' ? countText(rounds, 'ballot') : rounds === 1 ? 'sent once' : `sent ${rounds} times`;
  return `${timeText(sending.at, true)}  ${who}: ${how}, after ${ms.toFixed(1)} ms, ${times}${also}`;
}

/** Sums up the fate of the proposal in one sentence. */
function verdict(row: HistoryRow | undefined, slot: number | null, learners: readonly AtLearner[]): string {
  const found = learners.flatMap((each) => each.found);
  const applied = found.some(({ effect }) => effect !== 'refused');
  const isReused = row?.sendings.some(({ code, othersValue }) => code === 'ALREADY_EXISTS' || othersValue) === true;
  if (applied && isReused)
    return `Different values were sent under this id. Only one is chosen, in slot ${String(slot)}, and applied, once.`;
  if (row?.best.othersValue === true) return 'Another value was chosen in this decree, and not this one.';
  if (row === undefined && applied && found[0]?.kind === 'session')
    return `Slot ${String(slot)} opens a session of this client. For one of its values, give CLIENT:SESSION:SEQUENCE.`;
  if (applied) return `It is chosen in slot ${String(slot)} and applied, once.`;
  if (found.length > 0)
    return `It is chosen in slot ${String(slot)}, where learners refused it: it had no effect in that slot.`;
  if (slot !== null) return `It is chosen in slot ${slot}; no learner that answers shows it.`;
  const unseen = 'no learner that answers shows it in the slots that were searched';
  // The known attempts failed, but the client may have retried at a proposer that did not answer or has no record of
  // it.
  if (row?.best.outcome === 'none')
    return `These attempts had no effect. If its client sent it again, the outcome is not known: ${unseen}.`;
  return `Its outcome is not known: ${unseen}. It may have been chosen, or may be yet.`;
}

function askLearners(log: string, id: ProposalIdPrefix, slot: number | null, context: Context): Promise<AtLearner[]> {
  return Promise.all(
    context.endpoints.of('learner').map(async (place): Promise<AtLearner> => {
      // If the slot is not known, scan from the slot that opened the proposal's session: the proposal comes after it.
      const from = slot ?? id.session ?? 0;
      if (!place.listening) return notAnswering(place, from, 'nothing listens there');
      try {
        return await searchLearner(place, log, id, from, context);
      } catch (error) {
        return notAnswering(place, from, messageOf(error));
      }
    }),
  );
}

function notAnswering({ id }: Place, from: number, trouble: string): AtLearner {
  return { learner: id, found: [], applied: null, from, to: from, droppedBelow: null, trouble };
}

/**
 * Scans the log from a slot on. Continues for one page after the first match, because a retry may have put the proposal
 * into a second slot.
 */
async function searchLearner(
  place: Place,
  log: string,
  id: ProposalIdPrefix,
  from: number,
  context: Context,
): Promise<AtLearner> {
  const read = (slot: number, limit: number): Promise<ReadResponse> => {
    const request = { header: clientHeader(), log, from: slot, to: undefined, limit, linearizable: false, all: true };
    return ask(context, 'learner', place.address, LearnerServiceService.read, request, context.timeoutMs);
  };
  // Find the first slot that the learner still has. It refuses a read from any trimmed slot except 0.
  const { first } = await read(0, 1);
  const start = Math.max(from, first);
  const found: Found[] = [];
  let applied = 0;
  let next = start;
  while (next < start + SEARCHED_MAX) {
    const page = await read(next, PAGE);
    const before = found.length;
    for (const entry of page.entries.map(readEntry)) if (matches(entry, id)) found.push(foundAt(entry));
    ({ applied } = page);
    const isEnd = page.next >= page.applied || page.next <= next;
    next = Math.max(next, page.next);
    if (isEnd || before > 0) break;
  }
  const droppedBelow = first > from ? first : null;
  return { learner: place.id, found, applied, from: start, to: next, droppedBelow, trouble: null };
}

function matches(entry: Entry, { client, session, sequence }: ProposalIdPrefix): boolean {
  if (!entry.client.startsWith(client)) return false;
  if (session === undefined || (session === 0 && sequence === 0))
    return entry.kind === 'decree' || entry.kind === 'session';
  return entry.kind === 'proposal' && entry.session === session && entry.sequence === sequence;
}

function foundAt({ slot, kind, effect, ballot }: Entry): Found {
  return { slot, kind, effect, ballot: ballot === undefined ? null : formatBallot(ballot) };
}

function learnerText(
  { learner, found, applied, from, to, droppedBelow, trouble }: AtLearner,
  slot: number | null,
): string {
  const who = `learner ${learner}`;
  if (applied === null) return `${who} cannot say: ${trouble ?? ''}`;
  if (found.length > 0)
    return `${who}: ${found.map((each) => `slot ${each.slot} ${each.effect}${each.ballot === null ? '' : ` at ${each.ballot}`}`).join(', ')}`;
  if (slot !== null && applied <= slot)
    return `${who}: has applied the slots below ${applied} so far, and this one not yet`;
  const where = to > from ? ` in slots ${from} to ${to - 1}` : '';
  const dropped =
    droppedBelow === null ? '' : `; the slots below ${droppedBelow} are dropped, and it may have been in one`;
  return `${who}: does not have it${where}${dropped}; has applied the slots below ${applied}`;
}

async function askAcceptors(log: string, context: Context): Promise<AtAcceptor[]> {
  const members = await gather(context, { log, all: true, logsMax: 1 });
  return members.flatMap(({ place, id, response }): AtAcceptor[] => {
    if (place.role !== 'acceptor') return [];
    const nothing = { acceptor: id, highest: null, promised: null, watermark: null, floor: null };
    if (typeof response === 'string') return [{ ...nothing, trouble: response }];
    const known = response.role === 'acceptor' ? response.logs[0] : undefined;
    if (known === undefined) return [{ ...nothing, trouble: null }];
    const { highest, promised, watermark, floor } = known;
    return [
      { acceptor: id, highest: highest ?? null, promised: ballotText(promised), watermark, floor, trouble: null },
    ];
  });
}

function acceptorText(
  { acceptor, highest, promised, watermark, floor, trouble }: AtAcceptor,
  slot: number | null,
): string {
  const who = `acceptor ${acceptor}`;
  if (trouble !== null) return `${who} does not answer: ${trouble}`;
  if (watermark === null) return `${who}: does not know the log`;
  const ballot = promised === null ? '' : `, promised ${promised}`;
  const reach = highest === null ? 'never voted' : `its votes reach slot ${highest}`;
  const dropped =
    slot !== null && floor !== null && slot < floor
      ? `; it dropped its vote for slot ${slot}, because learners hold the value`
      : '';
  return `${who}: ${reach}, knows those below ${watermark} to be chosen${ballot}${dropped}`;
}
