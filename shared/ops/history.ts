/** Converts a proposer's record of a proposal to plain data. */
import type { Outcome } from '#shared/base/errors.ts';
import { ballotText } from './log-rows.ts';
import { PROPOSAL_ENDS } from '#shared/wire/codec/history.ts';
import type { ProposalEnd } from '#shared/wire/codec/history.ts';
import { OUTCOMES } from '#shared/wire/codec/peers.ts';
import type { ProposalCount, ProposalRecord } from '#shared/wire/gen/synod/v1/history.ts';
import { codeOf } from '#shared/wire/status.ts';

/** How a proposal ended at one proposer. */
export interface Sending {
  readonly proposer: number;
  /** The proposer that forwarded the proposal to this one, or null if it came from a client. */
  readonly forwardedBy: number | null;
  readonly end: ProposalEnd;
  readonly slot: number | null;
  readonly otherSlot: number | null;
  readonly ballot: string | null;
  readonly leader: number | null;
  readonly rounds: number;
  readonly retry: boolean;
  readonly ms: number;
  /** Unix time in milliseconds, by this proposer's clock. */
  readonly at: number;
  readonly code: string | null;
  readonly message: string | null;
  readonly outcome: Outcome | null;
  /** For a single decree: true if a different value was chosen. */
  readonly othersValue: boolean;
}

export function sendingOf(proposer: number, record: ProposalRecord): Sending {
  const { forwardedBy, slot, otherSlot, ballot, leader, rounds, retry, tookUs, atMs, othersValue } = record;
  return {
    proposer,
    rounds,
    retry,
    othersValue,
    at: atMs,
    forwardedBy: forwardedBy === 0 ? null : forwardedBy,
    end: PROPOSAL_ENDS[record.end] ?? 'refused',
    slot: slot ?? null,
    otherSlot: otherSlot ?? null,
    ballot: ballotText(ballot),
    leader: leader ?? null,
    ms: Math.round(tookUs / 100) / 10,
    ...refusalOf(record),
  };
}

/** Returns the error code, message and outcome of a proposal that was refused or timed out, and nulls otherwise. */
export function refusalOf({
  code,
  message,
  outcome,
}: Pick<ProposalCount, 'code' | 'message' | 'outcome'>): Pick<Sending, 'code' | 'message' | 'outcome'> {
  if (code === 0) return { code: null, message: null, outcome: null };
  return { code: codeOf(code), message, outcome: OUTCOMES[outcome] ?? null };
}
