/** Asks all proposers for their records of proposals. */
import { messageOf } from '#shared/base/errors.ts';
import { HISTORY_LIMIT_MAX } from '#shared/wire/codec/history.ts';
import type { ProposalRecord } from '#shared/wire/gen/synod/v1/history.ts';
import { ProposerServiceService } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import type { HistoryRequest, HistoryResponse } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { ask } from '#shared/ops/reach.ts';
import type { Context } from '../context.ts';
import type { Place } from '#shared/ops/endpoints.ts';
import { ageText } from '#shared/ops/text.ts';

/** The answer of one proposer, or why there is none. */
export interface ProposerAnswer {
  readonly proposer: number;
  readonly records: readonly ProposalRecord[];
  readonly last: HistoryResponse | undefined;
  readonly trouble: string | undefined;
}

/**
 * Asks every proposer, page by page, until it has returned about `recordsMax` records for which `counts` is true. The
 * result also lists the proposers that did not answer. Throws if none answered.
 */
export async function askAll(
  context: Context,
  request: HistoryRequest,
  recordsMax: number,
  counts: (record: ProposalRecord) => boolean,
): Promise<ProposerAnswer[]> {
  const { endpoints } = context;
  endpoints.reachable('proposer');
  const answers = await Promise.all(
    endpoints.of('proposer').map((place) => askOne(context, place, request, recordsMax, counts)),
  );
  const failed = answers.find(({ error }) => error !== undefined);
  if (answers.every(({ last }) => last === undefined) && failed !== undefined) throw failed.error;
  // The same process may be listed under two addresses; keep only its first answer.
  const processes = answers.map(({ proposer, last }) =>
    last === undefined ? '' : `${proposer} ${String(last.header?.incarnation)}`,
  );
  return answers.filter(({ last }, at) => last === undefined || processes.indexOf(processes[at] ?? '') === at);
}

async function askOne(
  context: Context,
  { address, id, listening }: Place,
  request: HistoryRequest,
  recordsMax: number,
  counts: (record: ProposalRecord) => boolean,
): Promise<ProposerAnswer & { readonly error?: unknown }> {
  if (!listening) return { proposer: id, records: [], last: undefined, trouble: 'nothing listens there' };
  const { timeoutMs } = context;
  const records: ProposalRecord[] = [];
  try {
    for (let before = 0, counted = 0; ;) {
      // Grow the next page by the number of records that did not count, so that a long run of them needs few calls.
      const limit = Math.min(HISTORY_LIMIT_MAX, recordsMax - counted + (records.length - counted));
      const page = { ...request, before, limit };
      const last = await ask(context, 'proposer', address, ProposerServiceService.history, page, timeoutMs);
      records.push(...last.records);
      counted += last.records.filter(counts).length;
      if (last.nextBefore === undefined || last.nextBefore <= 1 || counted >= recordsMax)
        return { proposer: last.header?.id ?? id, records, last, trouble: undefined };
      before = last.nextBefore;
    }
  } catch (error) {
    return { proposer: id, records: [], last: undefined, trouble: messageOf(error), error };
  }
}

/** Describes how many records a proposer has and how long it has been up, or why it did not answer. */
export function describeRecords({ proposer, last, trouble }: ProposerAnswer): string {
  if (last === undefined) return `without proposer ${proposer}: ${trouble ?? ''}`;
  const all = ['no proposal: none has', 'the one proposal that'][last.ended] ?? `all ${last.ended} proposals that`;
  const some = `the last ${last.kept} of ${last.ended} proposals that`;
  const kept = `${last.kept === last.ended ? all : some} ended there`;
  return `proposer ${proposer}, up ${ageText(last.uptimeMs)}, keeps ${kept}`;
}
