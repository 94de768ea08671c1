/** Validates History requests, and maps the endings of proposals to their enum values. */
import { SynodError } from '#shared/base/errors.ts';
import type { HistoryRequest } from '../gen/synod/v1/proposer_service.ts';
import { hexOf, ID_BYTES, logName, refuse, whole } from './fields.ts';
import { readClientHeader } from './header.ts';
import type { Header } from './header.ts';

export const HISTORY_LIMIT_MAX = 1_000;
const LIMIT = 100;

/**
 * The ways in which a proposal can end, indexed by enum value. `known` means that an earlier attempt was already
 * chosen.
 */
export const PROPOSAL_ENDS = [undefined, 'chosen', 'known', 'refused', 'timeout'] as const;
export type ProposalEnd = 'chosen' | 'known' | 'refused' | 'timeout';

export interface HistoryQuery {
  readonly header: Header;
  readonly log: string | undefined;
  /** The first digits of a client id, lower-case hex; empty for any client. */
  readonly client: string;
  readonly session: number | undefined;
  readonly sequence: number | undefined;
  readonly slot: number | undefined;
  /** Only records below this number. */
  readonly before: number;
  readonly limit: number;
  readonly sessions: boolean;
}

export function readHistoryRequest(m: HistoryRequest): HistoryQuery {
  if (m.client.length > ID_BYTES)
    refuse(`client has ${m.client.length} bytes: the id of a client has ${String(ID_BYTES)}`);
  if (m.limit > HISTORY_LIMIT_MAX)
    throw new SynodError(
      'OUT_OF_RANGE',
      `limit is ${m.limit}: one answer holds at most ${String(HISTORY_LIMIT_MAX)} records; ask on with before`,
    );
  return {
    header: readClientHeader(m.header),
    log: m.log === '' ? undefined : logName(m.log),
    client: hexOf(m.client, m.client.length, 'client'),
    session: m.session === undefined ? undefined : whole(m.session, 'session'),
    sequence: m.sequence === undefined ? undefined : whole(m.sequence, 'sequence'),
    slot: m.slot === undefined ? undefined : whole(m.slot, 'slot'),
    before: m.before === 0 ? Infinity : whole(m.before, 'before'),
    limit: m.limit === 0 ? LIMIT : m.limit,
    sessions: m.sessions,
  };
}
