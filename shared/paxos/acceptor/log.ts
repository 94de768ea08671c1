/** The state of one log at an acceptor. */
import { assert } from '#shared/base/assert.ts';
import type { Batch } from '#shared/base/batch.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { RangeMap } from '#shared/base/range-map.ts';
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
import type {
  Accept,
  Accepted,
  AcceptorRecord,
  ChosenAt,
  Held,
  LogState,
  RejectReason,
  ToLearner,
  Votes,
} from '../messages.ts';
import { VoteIndex } from './vote-index.ts';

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
  /**
   * The stream of the proposer that opened the log for fast voting. It gets a copy of each vote for another proposer's
   * value.
   */
  opener: string | undefined;
  /** Votes for slots at or above the watermark. Older votes are in the journal. */
  readonly votes: RangeMap<Vote>;
  readonly index: VoteIndex;
  highest: number;
  /** The greatest ballot of any vote in this log. */
  voted: Ballot;
  watermark: number;
  floor: number;
  overrideAt: number;
  /** Incremented when a vote below the watermark changes, so that a load that ran in the meantime is repeated. */
  oldVotesVersion: number;
  /** True while the log's old votes are being read for a rewrite. */
  rewriting: boolean;
  /** The end of the highest range of slots that a learner has fetched. */
  asked: number;
  /**
   * The ranges that proposers last reported as chosen, newest first. They are not persisted: without them, a learner
   * asks a proposer to finish the slots.
   */
  chosenAt: readonly ChosenAt[];
  /** The last report of each learner about this log, by the learner's disk id. */
  readonly holders: Map<string, Pick<Held, 'held' | 'agreed' | 'isStopped'>>;
}

export function newVotes(): RangeMap<Vote> {
  // Copy the remainder of a vote that is cut. A view would keep the removed values in memory, where no limit counts
  // them.
  return new RangeMap<Vote>((vote, from, to) => ({
    ballot: vote.ballot,
    batch: vote.batch.slice(from, to).detached(),
  }));
}

/**
 * Creates the state of a log without records. Until its first Prepare, every log is open for fast voting at ballot
 * zero.
 */
export function newLog(name: string): LogRecord {
  return {
    name,
    promised: BALLOT_ZERO,
    state: 'open',
    openFrom: undefined,
    opener: undefined,
    votes: newVotes(),
    index: new VoteIndex(),
    highest: -1,
    voted: BALLOT_ZERO,
    watermark: 0,
    floor: 0,
    overrideAt: -Infinity,
    oldVotesVersion: 0,
    rewriting: false,
    asked: 0,
    chosenAt: [],
    holders: new Map(),
  };
}

/**
 * Maximum entries in `chosenAt`: one for the leader's own slots, and a few for older slots that learners asked it to
 * finish.
 */
const CHOSEN_AT_MAX = 4;

/**
 * Records a range as chosen. A leader's range grows with each Accept, so it replaces the entry with the same first
 * slot.
 */
export function noteChosen(log: LogRecord, chosen: ChosenAt): void {
  log.chosenAt = [chosen, ...log.chosenAt.filter(({ from }) => from !== chosen.from)].slice(0, CHOSEN_AT_MAX);
}

interface Range {
  readonly from: number;
  readonly to: number;
  readonly value: Vote;
}

/**
 * Maximum number of votes in a page, which must fit into one message. Each vote for a learner repeats the name of its
 * log, and takes up to 400 bytes in addition to its values.
 */
export const PAGE_VOTES_MAX = 5_000;

/**
 * Returns the leading ranges whose values fit into `bytesMax`: at least one, and at most `PAGE_VOTES_MAX`. `until` is
 * the first slot of the next range, if any is left.
 */
export function firstPage(
  ranges: readonly Range[],
  bytesMax: number,
): { readonly ranges: readonly Range[]; readonly until: number | undefined } {
  let bytes = 0;
  const end = ranges.findIndex(
    ({ value }, i) => ((bytes += value.batch.bytes.length) > bytesMax && i > 0) || i === PAGE_VOTES_MAX,
  );
  return end < 0 ? { ranges, until: undefined } : { ranges: ranges.slice(0, end), until: ranges[end]?.from };
}

/**
 * R17: whether the log has been only partly inherited from the previous configuration. Only such a log is closed
 * without having a promise.
 */
export function isPartial({ state, promised }: Pick<LogRecord, 'state' | 'promised'>): boolean {
  return state === 'closed' && sameBallot(promised, BALLOT_ZERO);
}

/**
 * Restores a log from the summary record at the head of a journal segment. The caller raises the floor and the
 * watermark.
 */
export function restoreHead(log: LogRecord, record: Extract<AcceptorRecord, { kind: 'log' }>): void {
  log.promised = record.promised;
  log.state = record.state;
  log.openFrom = record.openFrom;
  // The summary's `highest` includes votes that were still queued, and a crash may have lost those. So trust it only
  // below the watermark; the queued votes that survived are replayed after the summary.
  log.highest = Math.max(log.highest, Math.min(record.highest, record.watermark - 1));
  if (record.voted !== undefined) log.voted = maxBallot(log.voted, record.voted);
}

/** Builds the message that reports the extent of a log to a learner. */
export function headOf(log: LogRecord): ToLearner {
  return { kind: 'head', log: log.name, highest: log.highest, watermark: log.watermark, floor: log.floor };
}

/** Raises the promise of the log, which ends any fast voting at the previous ballot. */
export function raisePromise(log: LogRecord, ballot: Ballot, lead: boolean): void {
  log.promised = ballot;
  log.state = lead ? 'led' : 'closed';
  log.openFrom = undefined;
  log.opener = undefined;
}

/**
 * Whether this acceptor believes that a proposer other than `asker` leads the log. A vote above the promise shows that
 * a quorum has promised a higher ballot, so the promised leader was deposed, even if it is still alive.
 */
export function isLedByOther(log: LogRecord, asker: Owner): boolean {
  return log.state === 'led' && !ownedBy(log.promised, asker) && compareBallots(log.voted, log.promised) <= 0;
}

/** Opens the log for fast voting at the promised ballot, from slot `from` on. */
export function openFastVoting(log: LogRecord, from: number): void {
  log.state = 'open';
  log.openFrom = from;
}

/**
 * Returns the ballot to report in a rejection: the greatest one promised or voted in this log. The exception is a vote
 * that recovered one slot at the successor of the open fast ballot. The other slots are still open, so the fast ballot
 * is reported, and the rejected proposer continues there.
 */
export function blockingBallot({ promised, voted, openFrom }: LogRecord): Ballot {
  return openFrom !== undefined && sameBallot(voted, successor(promised)) ? promised : maxBallot(promised, voted);
}

/**
 * R9: a vote at a fast ballot must identify its value. At a classic ballot, the ballot and the slot already determine
 * it.
 */
function identityAt(ballot: Ballot, batch: Batch): { readonly identity?: string } {
  return isFast(ballot) ? { identity: identityOfOne(batch) } : {};
}

/**
 * Checks the extra conditions for an Accept at a fast ballot. Returns the reason to reject it, or undefined if it
 * passes.
 */
export function notFast(log: LogRecord, { ballot, first, batch, watermark }: Accept): RejectReason | undefined {
  assert(batch.count === 1, 'R9', () => `${log.name}: ${batch.count} values at a fast ballot`);
  // Ballot zero needs no Any message: it is open in every log that was never prepared.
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
 * Returns the log's watermark after a proposer has reported one. The result is capped at the end of this acceptor's
 * votes, or at `voted`, the end of the vote being cast: a partly inherited log must not seem longer than it is. A lower
 * watermark is always safe, because leaders propose again what they find above it.
 */
export function watermarkAfter(log: LogRecord, reported: number, voted: number): number {
  return Math.max(log.watermark, Math.min(reported, Math.max(log.highest + 1, voted)));
}

export function raiseWatermark(log: LogRecord, reported: number): void {
  log.watermark = watermarkAfter(log, reported, 0);
  // Drop chosen values from memory. The few members that still need them are served from the journal.
  log.votes.dropBelow(log.watermark);
}

/** Converts a vote to the message that learners receive. */
export function votesOf(vote: Omit<AcceptorRecord & { kind: 'vote' }, 'kind'>, withValues: boolean): Votes {
  const { log, ballot, first, batch, watermark } = vote;
  const values = withValues ? batch : undefined;
  return {
    kind: 'votes',
    log,
    ballot,
    first,
    count: batch.count,
    batch: values,
    watermark,
    ...identityAt(ballot, batch),
  };
}

export interface AcceptorLogStatus {
  readonly log: string;
  readonly promised: Ballot;
  readonly state: LogState;
  /** The first slot that is open for fast voting at the promised fast ballot. */
  readonly openFrom: number | undefined;
  readonly highest: number;
  readonly watermark: number;
  readonly floor: number;
  /** The number of vote ranges in memory. */
  readonly inMemory: number;
  readonly holders: readonly {
    readonly disk: string;
    readonly held: number;
    readonly agreed: number;
    readonly isStopped?: true;
  }[];
}

export function statusOf(log: LogRecord): AcceptorLogStatus {
  const { name, promised, state, openFrom, highest, watermark, floor } = log;
  const holders = [...log.holders].map(([disk, { held, agreed, isStopped }]) => ({
    disk,
    held,
    agreed,
    ...(isStopped && { isStopped }),
  }));
  return { log: name, promised, state, openFrom, highest, watermark, floor, inMemory: log.votes.size, holders };
}
