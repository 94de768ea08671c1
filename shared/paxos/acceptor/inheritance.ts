/**
 * State transfer in a reconfiguration (R17). For each log, an acceptor of the new configuration inherits from the
 * previous one the floor, the watermark, and at most one value per slot. It stores these as ordinary journal records:
 *
 *   log (closed at ballot zero: partial) ─▶ votes at `INHERITED`, window by window ─▶ promise (whole)
 */
import { Batch } from '#shared/base/batch.ts';
import { LIMITS } from '#shared/base/limits.ts';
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
/** A ballot above all others. The acceptors of a closed configuration never vote again, as if they had promised it. */
const ABOVE_ALL: Ballot = { ...FIRST_PROMISE, round: Infinity };

/** The inherited records for one range of slots of a log. A long log is transferred as several windows. */
export interface Window {
  /** Empty if the log has no floor and the range has no values. */
  readonly records: readonly AcceptorRecord[];
  /** The first slot of the next window, or undefined if the log ends in this one. */
  readonly next: number | undefined;
}

/** Whether an acceptor handles this event in a configuration that is closed. */
export function outlivesClosing({ kind }: AcceptorEvent): boolean {
  return kind === 'hand-over' || kind === 'inherit' || kind === 'loaded';
}

/**
 * Builds the Prepare that stands for a hand-over request, so that the acceptor can report its votes as in phase 1.
 * Nothing is promised.
 */
export function handOverRequest(log: string, from: number): Prepare {
  const rest = { purpose: 'finish', fromWatermark: false, override: false, ask: false } as const;
  return { kind: 'prepare', log, ballot: BALLOT_ZERO, from, to: undefined, ...rest };
}

/**
 * Computes what is inherited from the acceptors of a closed configuration, from slot `from` to the end of their
 * shortest page. Values are selected as in phase 1 (R8), with the closed configuration's quorum system. Throws if the
 * pages violate R8.
 *
 * `pages` is keyed by acceptor position and must cover a phase-1 quorum. `bytesMax` limits the values in one record.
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
 * Like `fromClosed`, but copies from one acceptor of the new configuration that has already inherited everything. That
 * acceptor's later votes are as good as its inherited values: in a slot that was chosen before, they are for the chosen
 * value, and in any other slot any value may be inherited.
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

/** Joins the values of adjacent slots into as few batches as the limits of a record allow. */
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
 * Returns the record that marks an inherited log as whole. Store it only after the log's other records are durable: the
 * head of a journal segment can include a promise that is still queued, so a crash could preserve the promise and lose
 * the values.
 */
export function wholeRecord(log: string): AcceptorRecord {
  return { kind: 'promise', log, ballot: FIRST_PROMISE, lead: false };
}

/** Stores inherited records. If the journal has no room for all of them, none is stored. */
export function inherit(state: AcceptorState, out: Output, event: AcceptorEvent & { kind: 'inherit' }): void {
  const { from, records, learners, coming } = event;
  state.totals.coming = coming ?? state.totals.coming;
  const isStored = out.fits(bytesOfRecords(records));
  for (const record of isStored ? records : []) {
    // Skip a log that has become whole since the records were requested: it may have new promises and votes.
    if ('log' in record && state.isWhole(record.log)) continue;
    if (record.kind === 'learner' && state.learnerDisks.has(record.learner)) continue;
    state.restore(record, out.persist(record));
    const whole = record.kind === 'promise' ? state.logs.get(record.log) : undefined;
    if (whole !== undefined) for (const to of learners) out.replyLearner(to, headOf(whole));
  }
  out.push({ kind: 'reply-inherit', to: from, isStored });
}

/** Returns an upper bound on the bytes that these records take in the journal. */
function bytesOfRecords(records: readonly AcceptorRecord[]): number {
  const bytesOf = (record: AcceptorRecord): number => {
    if (record.kind === 'tombstones') return 16 * record.tombstones.length;
    return record.kind === 'vote' ? record.batch.bytes.length : 0;
  };
  return records.reduce((sum, record) => sum + RECORD_BYTES + bytesOf(record), 0);
}

/**
 * Whether the record shows that this acceptor has itself promised or voted. Inherited records do not: they can be
 * stored before the acceptor takes part.
 */
export function provesTakingPart(record: AcceptorRecord): boolean {
  if (record.kind === 'vote') return compareBallots(record.ballot, INHERITED) > 0;
  if (record.kind === 'log') return compareBallots(record.promised, FIRST_PROMISE) > 0;
  return 'ballot' in record && compareBallots(record.ballot, FIRST_PROMISE) > 0;
}
