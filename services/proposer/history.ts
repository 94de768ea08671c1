/**
 * A bounded history of how this proposer's latest proposals ended, for `synodctl history`. No decision depends on it.
 * Every proposal is added, so adding must be cheap: the entries of a proposal share one stored object, only a decree's
 * entry is decoded at that time, and ids are decoded when the history is read.
 */
import { bytesEqual } from '#shared/base/batch.ts';
import { ENTRY_ID_BYTES, readEntryId } from '#shared/machine/entry.ts';
import type { EntryId } from '#shared/machine/entry.ts';
import type { Ballot } from '#shared/paxos/ballot.ts';
import { eachRange } from '#shared/paxos/peers.ts';
import type { Answer } from '#shared/paxos/peers.ts';
import type { Proposal } from '#shared/paxos/proposer/context.ts';
import { PROTOCOLS } from '#shared/wire/codec/client.ts';
import { bytesOf, ID_BYTES, NOTHING, writeBallot } from '#shared/wire/codec/fields.ts';
import { PROPOSAL_ENDS } from '#shared/wire/codec/history.ts';
import type { HistoryQuery, ProposalEnd } from '#shared/wire/codec/history.ts';
import { OUTCOMES } from '#shared/wire/codec/peers.ts';
import type { ProposalCount, ProposalRecord } from '#shared/wire/gen/synod/v1/history.ts';
import type { HistoryResponse } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { EntryKind } from '#shared/wire/gen/synod/v1/values.ts';
import { codeNumber } from '#shared/wire/status.ts';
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

/**
 * The records of consecutive entries of one proposal that had the same outcome. Fields that are costly to convert are
 * derived when a record is read.
 */
interface StoredRange extends Omit<
  ProposalRecord,
  'kind' | 'client' | 'session' | 'sequence' | 'ballot' | 'atMs' | 'number'
> {
  readonly ballot: Ballot | undefined;
  /** When the proposal ended, by `steadyNow`. */
  readonly endedAt: number;
  /** The numbers of the first and last record in the range. `slot` and `otherSlot` are those of the first. */
  readonly first: number;
  readonly last: number;
  /** The index of the range's first entry within its proposal. */
  readonly offset: number;
}

const KINDS = {
  command: EntryKind.ENTRY_KIND_COMMAND,
  decree: EntryKind.ENTRY_KIND_DECREE,
  'open-session': EntryKind.ENTRY_KIND_OPEN_SESSION,
  unknown: EntryKind.ENTRY_KIND_UNSPECIFIED,
} as const;
/** R14: maximum number of records that one request scans. The next page continues from there. */
const SCANNED_MAX = 20_000;

export class History {
  readonly #options: HistoryOptions;
  /** A ring buffer, indexed by the record number modulo the capacity. */
  readonly #ring: (StoredRange | undefined)[];
  /**
   * The first bytes of each proposal's first entry, which contain its id. They are stored at the ring index of the
   * range's last record.
   */
  readonly #heads: Uint8Array;
  /** One counter for each combination of protocol, end, code and outcome that has occurred. There are few. */
  readonly #counts: ProposalCount[] = [];
  #ended = 0;

  constructor(options: HistoryOptions) {
    this.#options = options;
    this.#ring = new Array<StoredRange | undefined>(options.proposalsMax).fill(undefined);
    this.#heads = new Uint8Array(options.proposalsMax * ENTRY_ID_BYTES);
  }

  /** Adds a proposal that has ended. */
  add(proposal: Proposal, given: Answer): void {
    eachRange(
      proposal.isDecree ? answerForDecree(proposal, given) : given,
      proposal.entries.count,
      (answer, at, count) => {
        this.#add(proposal, answer, at, count);
      },
    );
  }

  #add(proposal: Proposal, answer: Answer, offset: number, length: number): void {
    const { log, via, rounds, cameAsRetry: retry, lastSlot, earlierSlot } = proposal;
    const entry = proposal.entries.first;
    const { proposalsMax, steadyNow } = this.#options;
    const chosen = answer.kind === 'chosen' ? answer : undefined;
    const message = answer.kind === 'refused' ? answer.message : '';
    const count = this.#countFor(proposal.protocol, answer);
    // Count a proposal only at the proposer that its client called, so that the sum over all proposers counts a
    // forwarded proposal once.
    if (via === undefined) {
      count.count += length;
      count.message = message;
    }
    const { protocol, end, code, outcome } = count;
    const endedAt = steadyNow();
    const otherSlot = lastSlot + offset === chosen?.slot ? earlierSlot : lastSlot;
    this.#ended += length;
    if (proposalsMax === 0) return;
    this.#store(entry, {
      log,
      protocol,
      end,
      code,
      outcome,
      message,
      slot: chosen?.slot,
      rounds,
      retry,
      ballot: chosen?.ballot,
      endedAt,
      first: this.#ended - length + 1,
      last: this.#ended,
      offset,
      otherSlot: otherSlot < 0 ? undefined : otherSlot + offset,
      leader: answer.leader,
      forwardedBy: via?.peer ?? 0,
      othersValue: chosen?.entry !== undefined && !bytesEqual(chosen.entry, entry),
      tookUs: Math.max(0, Math.round((endedAt - proposal.since) * 1_000)),
    });
  }

  #store(entry: Uint8Array, stored: StoredRange): void {
    const ring = this.#ring;
    for (let number = stored.first; number <= stored.last; number++) ring[number % ring.length] = stored;
    const at = stored.last % ring.length;
    // Copy byte by byte: creating a view for each proposal would cost more than the rest of its record.
    for (let i = 0; i < ENTRY_ID_BYTES; i++) this.#heads[at * ENTRY_ID_BYTES + i] = entry[i] ?? 0;
  }

  get #storedCount(): number {
    return Math.min(this.#ended, this.#ring.length);
  }

  get #oldest(): number {
    return this.#ended - this.#storedCount + 1;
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
  read(wanted: Omit<HistoryQuery, 'header'>): Omit<HistoryResponse, 'header' | 'uptimeMs'> {
    const records: ProposalRecord[] = [];
    const oldest = this.#oldest;
    let number = Math.min(this.#ended, wanted.before - 1);
    for (let looked = 0; number >= oldest && records.length < wanted.limit && looked < SCANNED_MAX; looked++) {
      const stored = this.#ring[number % this.#ring.length];
      const id =
        stored !== undefined && isAt(stored, number - stored.first, wanted) ? this.#idOf(number, stored) : undefined;
      if (stored !== undefined && id !== undefined && isWanted(id, wanted))
        records.push(this.#record(number, stored, id));
      number--;
    }
    return {
      records,
      nextBefore: number < oldest ? undefined : number + 1,
      counts: this.counts(),
      ended: this.#ended,
      kept: this.#storedCount,
      keptMax: this.#options.proposalsMax,
    };
  }

  #idOf(number: number, { first, last, offset }: StoredRange): EntryId {
    const at = (last % this.#ring.length) * ENTRY_ID_BYTES;
    const id = readEntryId(this.#heads.subarray(at, at + ENTRY_ID_BYTES));
    return { ...id, sequence: id.sequence + offset + number - first };
  }

  #record(number: number, stored: StoredRange, id: EntryId): ProposalRecord {
    const { ballot, endedAt, first, last: _last, offset: _offset, ...record } = stored;
    const { wallNow, steadyNow } = this.#options;
    return {
      ...record,
      number,
      slot: plus(stored.slot, number - first),
      otherSlot: plus(stored.otherSlot, number - first),
      kind: KINDS[id.kind],
      client: id.client === '' ? NOTHING : bytesOf(id.client, ID_BYTES, 'client'),
      session: id.session,
      sequence: id.sequence,
      ballot: ballot === undefined ? undefined : writeBallot(ballot),
      // Compute the time back from now, so that a wall clock that was wrong for a while leaves no wrong timestamps.
      atMs: Math.max(0, Math.round(wallNow() - (steadyNow() - endedAt))),
    };
  }
}

function answerForDecree({ log, cameAsRetry }: Proposal, answer: Answer): Answer {
  return answer.kind === 'chosen' && decreeIn(answer.entry) === undefined ? noDecree(log, cameAsRetry) : answer;
}

function plus(slot: number | undefined, at: number): number | undefined {
  return slot === undefined ? undefined : slot + at;
}

function isAt(stored: StoredRange, at: number, { log, slot }: Pick<HistoryQuery, 'log' | 'slot'>): boolean {
  if (log !== undefined && stored.log !== log) return false;
  return slot === undefined || stored.slot === slot - at || stored.otherSlot === slot - at;
}

function isWanted(id: EntryId, wanted: Omit<HistoryQuery, 'header'>): boolean {
  if (id.kind === 'open-session' && !wanted.sessions) return false;
  if (wanted.session !== undefined && id.session !== wanted.session) return false;
  if (wanted.sequence !== undefined && id.sequence !== wanted.sequence) return false;
  return id.client.startsWith(wanted.client);
}

function endOf(answer: Answer): ProposalEnd {
  if (answer.kind === 'chosen') return answer.ballot === undefined ? 'known' : 'chosen';
  return answer.code === 'DEADLINE_EXCEEDED' ? 'timeout' : 'refused';
}
