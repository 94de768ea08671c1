/**
 * How the latest proposals of this proposer ended: a limited number of records. Adding a record must be cheap, because
 * every proposal causes one: only a decree's entry is decoded then, and ids when somebody reads them. No decision
 * depends on the history.
 */
import { bytesEqual } from '../../shared/base/batch.ts';
import { ENTRY_ID_BYTES, readEntryId } from '../../shared/machine/entry.ts';
import type { EntryId } from '../../shared/machine/entry.ts';
import type { Ballot } from '../../shared/paxos/ballot.ts';
import type { Answer } from '../../shared/paxos/peers.ts';
import type { Proposal } from '../../shared/paxos/proposer/context.ts';
import { PROTOCOLS } from '../../shared/wire/codec/client.ts';
import { bytesOf, ID_BYTES, NOTHING, writeBallot } from '../../shared/wire/codec/fields.ts';
import { PROPOSAL_ENDS } from '../../shared/wire/codec/history.ts';
import type { HistoryDemand, ProposalEnd } from '../../shared/wire/codec/history.ts';
import { OUTCOMES } from '../../shared/wire/codec/peers.ts';
import type { ProposalCount, ProposalRecord } from '../../shared/wire/gen/synod/v1/history.ts';
import type { HistoryResponse } from '../../shared/wire/gen/synod/v1/proposer_service.ts';
import { EntryKind } from '../../shared/wire/gen/synod/v1/values.ts';
import { codeNumber } from '../../shared/wire/status.ts';
import { decreeIn } from './admission.ts';
import { noDecree } from './explain.ts';

export interface HistoryOptions {
  /** How many records to keep. With 0 there are no records, only counts. */
  readonly proposalsMax: number;
  /** Milliseconds since 1970. */
  readonly wallNow: () => number;
  /** Milliseconds of a clock that never jumps. */
  readonly steadyNow: () => number;
}

/** A record, without what is cheaper to convert when somebody reads it. */
interface Kept extends Omit<ProposalRecord, 'kind' | 'client' | 'session' | 'sequence' | 'ballot' | 'atMs' | 'number'> {
  readonly ballot: Ballot | undefined;
  /** By the steady clock. */
  readonly endedAt: number;
}

const KINDS = {
  command: EntryKind.ENTRY_KIND_COMMAND,
  decree: EntryKind.ENTRY_KIND_DECREE,
  'open-session': EntryKind.ENTRY_KIND_OPEN_SESSION,
  unknown: EntryKind.ENTRY_KIND_UNSPECIFIED,
} as const;
/** How many records one request may look at; the next page continues from there (R14). */
const LOOKED_AT_MAX = 20_000;

export class History {
  readonly #options: HistoryOptions;
  /** A ring: each record is at its number, modulo the capacity. */
  readonly #ring: (Kept | undefined)[];
  /** At the same place, the beginning of the entry, which contains the id. */
  readonly #heads: Uint8Array;
  /** One for each way in which a proposal has ended. There are few. */
  readonly #counts: ProposalCount[] = [];
  #ended = 0;

  constructor(options: HistoryOptions) {
    this.#options = options;
    this.#ring = new Array<Kept | undefined>(options.proposalsMax).fill(undefined);
    this.#heads = new Uint8Array(options.proposalsMax * ENTRY_ID_BYTES);
  }

  /** Adds a proposal that has ended. */
  add(proposal: Proposal, given: Answer): void {
    const answer = proposal.isDecree === true ? toldToDecree(proposal, given) : given;
    const { log, entry, via, rounds, cameAsRetry: retry, lastSlot, earlierSlot } = proposal;
    const { proposalsMax, steadyNow } = this.#options;
    const [slot, ballot, chosen] = answer.kind === 'chosen' ? [answer.slot, answer.ballot, answer.entry] : [];
    const message = answer.kind === 'refused' ? answer.message : '';
    const count = this.#countFor(proposal.protocol, answer);
    // A forwarded proposal counts at the proposer that its client called, so that the sum over all proposers counts it
    // once.
    if (via === undefined) {
      count.count++;
      count.message = message;
    }
    const { protocol, end, code, outcome } = count;
    const endedAt = steadyNow();
    const otherSlot = lastSlot === slot ? earlierSlot : lastSlot;
    this.#ended++;
    if (proposalsMax === 0) return;
    this.#keep(entry, {
      log,
      protocol,
      end,
      code,
      outcome,
      message,
      slot,
      rounds,
      retry,
      ballot,
      endedAt,
      otherSlot: otherSlot < 0 ? undefined : otherSlot,
      leader: answer.leader,
      forwardedBy: via?.peer ?? 0,
      othersValue: chosen !== undefined && !bytesEqual(chosen, entry),
      tookUs: Math.max(0, Math.round((endedAt - proposal.since) * 1_000)),
    });
  }

  #keep(entry: Uint8Array, kept: Kept): void {
    const at = this.#ended % this.#ring.length;
    this.#ring[at] = kept;
    // Byte by byte: a view for each proposal would cost more than the rest of its record.
    for (let i = 0; i < ENTRY_ID_BYTES; i++) this.#heads[at * ENTRY_ID_BYTES + i] = entry[i] ?? 0;
  }

  get #kept(): number {
    return Math.min(this.#ended, this.#ring.length);
  }

  get #oldest(): number {
    return this.#ended - this.#kept + 1;
  }

  #countFor(name: Proposal['protocol'], answer: Answer): ProposalCount {
    const protocol = PROTOCOLS.indexOf(name) as ProposalCount['protocol'];
    const end = PROPOSAL_ENDS.indexOf(endOf(answer)) as ProposalCount['end'];
    const isRefused = answer.kind === 'refused';
    const code = isRefused ? codeNumber(answer.code) : 0;
    const outcome = (isRefused ? OUTCOMES.indexOf(answer.outcome) : 0) as ProposalCount['outcome'];
    const known = this.#counts.find(
      (each) => each.protocol === protocol && each.end === end && each.code === code && each.outcome === outcome,
    );
    if (known !== undefined) return known;
    const made = { protocol, end, code, outcome, count: 0, message: '' };
    this.#counts.push(made);
    return made;
  }

  /** How many proposals of this proposer's clients have ended in this way. */
  countOf(protocol: Proposal['protocol'], end: ProposalEnd): number {
    const same = this.#counts.filter(
      (each) => PROTOCOLS[each.protocol] === protocol && PROPOSAL_ENDS[each.end] === end,
    );
    return same.reduce((sum, { count }) => sum + count, 0);
  }

  /** How the proposals of this proposer's clients have ended since the start. */
  counts(): ProposalCount[] {
    return this.#counts.filter(({ count }) => count > 0);
  }

  /** A page of records, the newest first. */
  read(wanted: Omit<HistoryDemand, 'header'>): Omit<HistoryResponse, 'header' | 'uptimeMs'> {
    const records: ProposalRecord[] = [];
    const oldest = this.#oldest;
    let number = Math.min(this.#ended, wanted.before - 1);
    for (let looked = 0; number >= oldest && records.length < wanted.limit && looked < LOOKED_AT_MAX; looked++) {
      const at = number % this.#ring.length;
      const kept = this.#ring[at];
      const head = this.#heads.subarray(at * ENTRY_ID_BYTES, (at + 1) * ENTRY_ID_BYTES);
      const id = kept !== undefined && isAt(kept, wanted) ? readEntryId(head) : undefined;
      if (kept !== undefined && id !== undefined && isWanted(id, wanted)) records.push(this.#record(number, kept, id));
      number--;
    }
    return {
      records,
      nextBefore: number < oldest ? undefined : number + 1,
      counts: this.counts(),
      ended: this.#ended,
      kept: this.#kept,
      keptMax: this.#options.proposalsMax,
    };
  }

  #record(number: number, { ballot, endedAt, ...record }: Kept, id: EntryId): ProposalRecord {
    const { wallNow, steadyNow } = this.#options;
    return {
      ...record,
      number,
      kind: KINDS[id.kind],
      client: id.client === '' ? NOTHING : bytesOf(id.client, ID_BYTES, 'client'),
      session: id.session,
      sequence: id.sequence,
      ballot: ballot === undefined ? undefined : writeBallot(ballot),
      // Computed back from now, so that a wall clock that was wrong for a while leaves no wrong times.
      atMs: Math.max(0, Math.round(wallNow() - (steadyNow() - endedAt))),
    };
  }
}

function toldToDecree({ log, cameAsRetry }: Proposal, answer: Answer): Answer {
  return answer.kind === 'chosen' && decreeIn(answer.entry) === undefined ? noDecree(log, cameAsRetry) : answer;
}

function isAt(kept: Kept, { log, slot }: Pick<HistoryDemand, 'log' | 'slot'>): boolean {
  if (log !== undefined && kept.log !== log) return false;
  return slot === undefined || kept.slot === slot || kept.otherSlot === slot;
}

function isWanted(id: EntryId, wanted: Omit<HistoryDemand, 'header'>): boolean {
  if (id.kind === 'open-session' && !wanted.sessions) return false;
  if (wanted.session !== undefined && id.session !== wanted.session) return false;
  if (wanted.sequence !== undefined && id.sequence !== wanted.sequence) return false;
  return id.client.startsWith(wanted.client);
}

function endOf(answer: Answer): ProposalEnd {
  if (answer.kind === 'chosen') return answer.ballot === undefined ? 'known' : 'chosen';
  return answer.code === 'DEADLINE_EXCEEDED' ? 'timeout' : 'refused';
}
