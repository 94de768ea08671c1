/** The state of one log at an acceptor. */
import { assert } from '../../base/assert.ts';
import type { Batch } from '../../base/batch.ts';
import { LIMITS } from '../../base/limits.ts';
import { RangeMap } from '../../base/range-map.ts';
import {
  BALLOT_ZERO,
  compareBallots,
  isFast,
  maxBallot,
  ownedBy,
  sameBallot,
  successor,
  type Ballot,
  type Owner,
} from '../ballot.ts';
import { identityOfOne } from '../identity.ts';
import type { Accept, Accepted, AcceptorRecord, Held, LogState, RejectReason, ToLearner } from '../messages.ts';
import type { AcceptorLogStatus } from './types.ts';
import { VoteIndex } from './vote-index.ts';

/** Maximum size of a journal record beyond its values. */
export const RECORD_BYTES = 1024;
/** A log that is held back takes new slots up to `PART_BYTES`. If there are many, they share `PARTS_BYTES`. */
const PART_BYTES = 4 * 1024 * 1024;
const PARTS_BYTES = 16 * 1024 * 1024;

export interface Vote {
  readonly ballot: Ballot;
  readonly batch: Batch;
}

export interface LogRecord {
  readonly name: string;
  promised: Ballot;
  state: LogState;
  /** The first slot that is open for fast voting at the promised fast ballot. Undefined at ballot zero, which is open from slot 0. */
  openFrom: number | undefined;
  /** The stream of the proposer that opened the log. It is told what others propose. */
  opener: string | undefined;
  /** Votes for slots at or above `kept`. Older votes are in the journal. */
  readonly votes: RangeMap<Vote>;
  kept: number;
  readonly index: VoteIndex;
  highest: number;
  /** The greatest ballot of any vote in this log. */
  voted: Ballot;
  watermark: number;
  floor: number;
  overrideAt: number;
  /** Incremented when a vote below `kept` changes, so that a load that ran in the meantime is repeated. */
  oldVotesVersion: number;
  /** Its old votes are being read, to be written again. */
  rewriting: boolean;
  /** Learners have asked for slots below this one. */
  asked: number;
  /** By learner disk. */
  readonly holders: Map<string, Pick<Held, 'held' | 'agreed' | 'isStopped'>>;
}

export function newVotes(): RangeMap<Vote> {
  return new RangeMap<Vote>((vote, from, to) => ({ ballot: vote.ballot, batch: vote.batch.slice(from, to) }));
}

/** A log without any record: open for fast voting at ballot zero, like every log before its first Prepare. */
export function newLog(name: string): LogRecord {
  return {
    name,
    promised: BALLOT_ZERO,
    state: 'open',
    openFrom: undefined,
    opener: undefined,
    votes: newVotes(),
    kept: 0,
    index: new VoteIndex(),
    highest: -1,
    voted: BALLOT_ZERO,
    watermark: 0,
    floor: 0,
    overrideAt: -Infinity,
    oldVotesVersion: 0,
    rewriting: false,
    asked: 0,
    holders: new Map(),
  };
}

interface Range {
  readonly from: number;
  readonly to: number;
  readonly value: Vote;
}

/** The first ranges that fit into so many bytes, one at least, and where the next one begins if there are more. */
export function pageOf(
  ranges: readonly Range[],
  bytesMax: number,
): { readonly ranges: readonly Range[]; readonly until: number | undefined } {
  let bytes = 0;
  const end = ranges.findIndex(({ value }, i) => (bytes += value.batch.bytes.length) > bytesMax && i > 0);
  return end < 0 ? { ranges, until: undefined } : { ranges: ranges.slice(0, end), until: ranges[end]?.from };
}

/** The learner disks, without this one, that hold what the acceptors have dropped. */
export function holdersWithout(log: LogRecord, disk: string): number {
  return [...log.holders].filter(([other, { held }]) => other !== disk && held >= log.floor).length;
}

/** Whether the floor cannot rise, because the log is stopped at a learner and goes on at fewer than `wanted` (`trim.holders`). */
export function isHeldBack({ holders }: LogRecord, wanted: number): boolean {
  let going = 0;
  for (const { isStopped } of holders.values()) if (isStopped !== true) going++;
  return going < holders.size && going < wanted;
}

/** The most that the votes of a log take when they are written again. */
export function bytesToMove(log: LogRecord): number {
  return log.index.bytes + (log.highest + 1 - log.floor) * RECORD_BYTES;
}

/**
 * A log that cannot be trimmed would fill the journal for all logs, so it gets little; less if there are many (`heldBack`). Slots that a
 * learner asks for are taken in any case: another acceptor may have voted there, and reads wait until they are chosen (R13).
 */
export function hasUsedItsPart(log: LogRecord, holders: number, heldBack: number): boolean {
  if (!isHeldBack(log, holders) || log.asked > log.highest + 1) return false;
  return bytesToMove(log) >= Math.min(PART_BYTES, PARTS_BYTES / heldBack);
}

/** Takes over what the head of a segment says. The floor and the watermark are for the acceptor to raise. */
export function restoreHead(log: LogRecord, record: Extract<AcceptorRecord, { kind: 'log' }>): void {
  log.promised = record.promised;
  log.state = record.state;
  log.openFrom = record.openFrom;
  log.highest = Math.max(log.highest, record.highest);
  if (record.voted !== undefined) log.voted = maxBallot(log.voted, record.voted);
}

/** The progress of a log, for learners. */
export function headOf(log: LogRecord): ToLearner {
  return { kind: 'head', log: log.name, highest: log.highest, watermark: log.watermark, floor: log.floor };
}

/** Raises the promise of the log. Fast voting ends with the promise that it was opened at. */
export function raise(log: LogRecord, ballot: Ballot, lead: boolean): void {
  log.promised = ballot;
  log.state = lead ? 'led' : 'closed';
  log.openFrom = undefined;
  log.opener = undefined;
}

/**
 * Whether a proposer other than the asker leads the log, as far as is known here. Where there is a vote above the promise, a quorum has
 * promised that ballot, and the leader was deposed, even if it is alive.
 */
export function isLedByOther(log: LogRecord, asker: Owner): boolean {
  return log.state === 'led' && !ownedBy(log.promised, asker) && compareBallots(log.voted, log.promised) <= 0;
}

/**
 * Whether a round is so far above everything promised or voted here that no correct proposer needs it at once. It is refused, and nothing
 * changes. A proposer that must get there asks for intermediate rounds (`bringUp`).
 */
export function isFarAbove({ promised, voted }: LogRecord, { round }: Ballot): boolean {
  return round > Math.min(LIMITS.roundMax, Math.max(promised.round, voted.round) + LIMITS.roundsAheadMax);
}

/** Whether the log is open for fast voting at the promised ballot from this slot on. */
export function open(log: LogRecord, from: number): void {
  log.state = 'open';
  log.openFrom = from;
}

/**
 * The ballot that a reject names: the greatest one promised or voted here. A slot that was recovered at the successor of the open fast
 * ballot leaves the other slots open, and the refused proposer continues there. Therefore it is told the fast ballot, not the successor.
 */
export function higherOf({ promised, voted, openFrom }: LogRecord): Ballot {
  return openFrom !== undefined && sameBallot(voted, successor(promised)) ? promised : maxBallot(promised, voted);
}

/** A vote at a fast ballot identifies its value; at a classic ballot, the ballot and the slot do (R9). */
export function identityAt(ballot: Ballot, batch: Batch): { readonly identity?: string } {
  return isFast(ballot) ? { identity: identityOfOne(batch) } : {};
}

/** Why an Accept at a fast ballot gets no vote although nothing higher is promised; undefined if it may get one. */
export function notFast(log: LogRecord, { ballot, first, batch, watermark }: Accept): RejectReason | undefined {
  assert(batch.count === 1, 'R9', () => `${log.name}: ${String(batch.count)} values at a fast ballot`);
  // No one opens ballot zero. It is open in every log that was never prepared.
  const isOpen = ballot.round === 0 || (log.openFrom !== undefined && sameBallot(ballot, log.promised));
  if (!isOpen || first < (log.openFrom ?? 0)) return 'not-open';
  return first > Math.max(log.highest, log.watermark, watermark) + LIMITS.fastSlotsAheadMax ? 'ahead' : undefined;
}

/** The reply to an Accept that gets a vote. */
export function acceptedAt(log: LogRecord, ballot: Ballot, first: number, batch: Batch): Accepted {
  const watermark = isFast(ballot) ? { watermark: log.watermark } : {};
  const { name } = log;
  return { kind: 'accepted', log: name, ballot, first, count: batch.count, ...identityAt(ballot, batch), ...watermark };
}

/**
 * The watermark once a proposer has told one. What it says of slots that were never voted for here is hearsay, so it counts up to the last
 * vote, or to `voted`, the end of what is being voted for. A lower watermark is always safe: leaders propose again what they find.
 */
export function watermarkAfter(log: LogRecord, told: number, voted: number): number {
  return Math.max(log.watermark, Math.min(told, Math.max(log.highest + 1, voted)));
}

/** For people; nothing of a log that is not known. */
export function* statusOf(log: LogRecord | undefined, holders: number): IterableIterator<AcceptorLogStatus> {
  if (log === undefined) return;
  yield {
    log: log.name,
    promised: log.promised,
    state: log.state,
    openFrom: log.openFrom,
    highest: log.highest,
    watermark: log.watermark,
    floor: log.floor,
    inMemory: log.votes.size,
    holders: [...log.holders].map(([disk, h]) => ({ disk, held: h.held, agreed: h.agreed })),
    ...(isHeldBack(log, holders) ? { isHeldBack: true } : {}),
  };
}
