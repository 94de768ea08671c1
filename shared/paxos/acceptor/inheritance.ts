/**
 * What a member of a configuration inherits in a log from the configuration before (R17): the floor, the watermark, and for each slot one
 * value or none. It is stored as ordinary records:
 *
 *   log (closed at ballot zero: partial) ─▶ votes at `INHERITED`, window by window ─▶ promise (whole)
 */
import { Batch } from '../../base/batch.ts';
import { LIMITS } from '../../base/limits.ts';
import { BALLOT_ZERO, CLASSIC, compareBallots, INHERITED } from '../ballot.ts';
import type { Ballot } from '../ballot.ts';
import type { AcceptorRecord, Prepare, Promised } from '../messages.ts';
import { Phase1 } from '../phase1.ts';
import type { Found } from '../phase1.ts';
import { portions } from '../proposer/flights.ts';
import type { QuorumSystem } from '../quorum/quorum.ts';
import { headOf } from './log.ts';
import { RECORD_BYTES, type Output } from './output.ts';
import type { AcceptorState } from './state.ts';
import type { AcceptorEvent } from './types.ts';

/** The first promise in an inherited log. It ends fast voting at ballot zero, and is below the first ballot of every proposer. */
const FIRST_PROMISE: Ballot = { ...BALLOT_ZERO, round: 1, proposer: 1, kind: CLASSIC };
/** Closed acceptors are as if they had promised this. */
const ABOVE_ALL: Ballot = { ...FIRST_PROMISE, round: Infinity };

/** A part of what is inherited in one log. */
export interface Window {
  /** Empty if there is nothing. */
  readonly records: readonly AcceptorRecord[];
  /** The slot from which to ask again; undefined if the log ends here. */
  readonly next: number | undefined;
}

/** Whether an acceptor handles this event in a configuration that is closed. */
export function outlivesClosing({ kind }: AcceptorEvent): boolean {
  return kind === 'hand-over' || kind === 'inherit' || kind === 'loaded';
}

/** What is handed over is the answer to this question, which promises nothing. */
export function handOverRequest(log: string, from: number): Prepare {
  const rest = { purpose: 'finish', fromWatermark: false, override: false, ask: false } as const;
  return { kind: 'prepare', log, ballot: BALLOT_ZERO, from, to: undefined, ...rest };
}

/**
 * What closed acceptors leave in a log from a slot on, as far as all their pages reach: R8, with the quorum system of their configuration.
 * `pages`: by position, of a phase-1 quorum at least. `bytesMax`: of the values in one record. Throws if the pages break R8.
 */
export function fromClosed(
  pages: ReadonlyMap<number, Promised>,
  quorum: QuorumSystem,
  from: number,
  bytesMax: number,
): Window {
  return makeWindow([...pages.values()], from, bytesMax, (start, end) => {
    const phase1 = new Phase1(ABOVE_ALL, quorum, from, false, end);
    for (const [position, page] of pages) phase1.onPromised(position, page);
    return phase1.choose(start, end);
  });
}

/**
 * The same from one complete member of the new member's own configuration. Its later votes do as well as what it inherited: where a value was
 * chosen before, they are for that value, and elsewhere any value may be inherited.
 */
export function fromComplete(page: Promised, from: number, bytesMax: number): Window {
  return makeWindow([page], from, bytesMax, () =>
    page.votes.map(({ first, batch }) => ({ from: first, to: first + batch.count, batch })),
  );
}

type Values = Pick<Found, 'from' | 'to' | 'batch'>;

function makeWindow(
  pages: readonly Promised[],
  from: number,
  bytesMax: number,
  valuesOf: (start: number, end: number) => readonly Values[],
): Window {
  const log = pages[0]?.log ?? '';
  const greatest = (of: 'floor' | 'watermark' | 'highest'): number => Math.max(...pages.map((page) => page[of]));
  const [floor, watermark] = [greatest('floor'), greatest('watermark')];
  const start = Math.max(from, floor);
  const until = Math.min(...pages.map((page) => page.until ?? Infinity));
  const end = Math.min(until, greatest('highest') + 1);
  const votes = joinAdjacent(start < end ? valuesOf(start, end) : [], bytesMax).map(
    ({ first, batch }): AcceptorRecord => ({
      kind: 'vote',
      log,
      ballot: INHERITED,
      first,
      batch,
      watermark,
    }),
  );
  const ends = { highest: floor - 1, voted: undefined, watermark: floor, floor };
  const partial: AcceptorRecord = { kind: 'log', log, promised: BALLOT_ZERO, state: 'closed', ...ends };
  return {
    records: floor === 0 && votes.length === 0 ? [] : [partial, ...votes],
    next: until === Infinity ? undefined : Math.max(start, until),
  };
}

/** Neighbours in one batch, up to the limits of a record. */
function joinAdjacent(values: readonly Values[], bytesMax: number): { first: number; batch: Batch }[] {
  const runs: { first: number; to: number; batches: Batch[] }[] = [];
  for (const { from, to, batch } of values) {
    if (batch === undefined) continue;
    const last = runs.at(-1);
    if (last?.to !== from) runs.push({ first: from, to, batches: [batch] });
    else {
      last.batches.push(batch);
      last.to = to;
    }
  }
  return runs.flatMap(({ first, batches }) => {
    let next = first;
    return [...portions(Batch.concat(batches), LIMITS.batchValuesMax, bytesMax)].map((batch) => {
      next += batch.count;
      return { first: next - batch.count, batch };
    });
  });
}

/**
 * The record that makes an inherited log whole. Store it only when the others are durable: the head of a segment may speak of a promise
 * that is still queued, and a crash could leave that without the values.
 */
export function wholeRecord(log: string): AcceptorRecord {
  return { kind: 'promise', log, ballot: FIRST_PROMISE, lead: false };
}

/** Stores inherited records, all or none. */
export function inherit(state: AcceptorState, out: Output, event: AcceptorEvent & { kind: 'inherit' }): void {
  const { from, records, learners, coming } = event;
  state.totals.coming = coming ?? state.totals.coming;
  const isStored = out.fits(bytesOfRecords(records));
  for (const record of isStored ? records : []) {
    // Promises and votes may have been given since the records were asked for.
    if ('log' in record && state.isWhole(record.log)) continue;
    if (record.kind === 'learner' && state.learnerDisks.has(record.learner)) continue;
    state.restore(record, out.persist(record));
    const whole = record.kind === 'promise' ? state.logs.get(record.log) : undefined;
    if (whole !== undefined) for (const to of learners) out.replyLearner(to, headOf(whole));
  }
  out.push({ kind: 'reply-inherit', to: from, isStored });
}

/** The most that these records take in a journal. */
function bytesOfRecords(records: readonly AcceptorRecord[]): number {
  const bytesOf = (record: AcceptorRecord): number => {
    if (record.kind === 'tombstones') return 16 * record.tombstones.length;
    return record.kind === 'vote' ? record.batch.bytes.length : 0;
  };
  return records.reduce((sum, record) => sum + RECORD_BYTES + bytesOf(record), 0);
}

/** Whether the record proves a promise or vote of the acceptor's own. What is inherited may be stored before it takes part. */
export function provesTakingPart(record: AcceptorRecord): boolean {
  if (record.kind === 'vote') return compareBallots(record.ballot, INHERITED) > 0;
  if (record.kind === 'log') return compareBallots(record.promised, FIRST_PROMISE) > 0;
  return 'ballot' in record && compareBallots(record.ballot, FIRST_PROMISE) > 0;
}
