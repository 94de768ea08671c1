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
  /** The stream of the proposer that opened the log. It is told what others propose. */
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
  /** Its old votes are being read, to be written again. */
  rewriting: boolean;
  /** Learners have asked for slots below this one. */
  asked: number;
  /** What proposers last said was chosen, the latest first. Only in memory: a learner that needs more has the slots finished. */
  chosenAt: readonly ChosenAt[];
  /** By learner disk. */
  readonly holders: Map<string, Pick<Held, 'held' | 'agreed' | 'isStopped'>>;
}

export function newVotes(): RangeMap<Vote> {
  // A view of what is left would keep the values that were replaced, which nothing counts.
  return new RangeMap<Vote>((vote, from, to) => ({
    ballot: vote.ballot,
    batch: vote.batch.slice(from, to).detached(),
  }));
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

/** One for the leader's own slots, and some for older ones that learners have asked it to finish. */
const CHOSEN_AT_MAX = 4;

/** A leader's range grows with each Accept, and takes the place of the one before. */
export function noteChosen(log: LogRecord, chosen: ChosenAt): void {
  log.chosenAt = [chosen, ...log.chosenAt.filter(({ from }) => from !== chosen.from)].slice(0, CHOSEN_AT_MAX);
}

interface Range {
  readonly from: number;
  readonly to: number;
  readonly value: Vote;
}

/** Each vote for a learner repeats the name of its log, and takes up to 400 bytes beside its values. A page must fit into one message. */
export const PAGE_VOTES_MAX = 5_000;

/** The first ranges whose values fit into so many bytes, one at least and `PAGE_VOTES_MAX` at most, and where the next one begins if there are more. */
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

/** R17: whether some of the log is inherited, and not all. No other log is closed without a promise. */
export function isPartial({ state, promised }: Pick<LogRecord, 'state' | 'promised'>): boolean {
  return state === 'closed' && sameBallot(promised, BALLOT_ZERO);
}

/** Takes over what the head of a segment says. The floor and the watermark are for the acceptor to raise. */
export function restoreHead(log: LogRecord, record: Extract<AcceptorRecord, { kind: 'log' }>): void {
  log.promised = record.promised;
  log.state = record.state;
  log.openFrom = record.openFrom;
  // A head also counts votes that are still queued, and a crash may lose those. The votes that it did not lose follow the head.
  log.highest = Math.max(log.highest, Math.min(record.highest, record.watermark - 1));
  if (record.voted !== undefined) log.voted = maxBallot(log.voted, record.voted);
}

/** The progress of a log, for learners. */
export function headOf(log: LogRecord): ToLearner {
  return { kind: 'head', log: log.name, highest: log.highest, watermark: log.watermark, floor: log.floor };
}

/** Raises the promise of the log. Fast voting ends with the promise that it was opened at. */
export function raisePromise(log: LogRecord, ballot: Ballot, lead: boolean): void {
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

/** Whether the log is open for fast voting at the promised ballot from this slot on. */
export function openFastVoting(log: LogRecord, from: number): void {
  log.state = 'open';
  log.openFrom = from;
}

/**
 * The ballot that a reject names: the greatest one promised or voted here. A slot that was recovered at the successor of the open fast
 * ballot leaves the other slots open, and the refused proposer continues there. Therefore it is told the fast ballot, not the successor.
 */
export function blockingBallot({ promised, voted, openFrom }: LogRecord): Ballot {
  return openFrom !== undefined && sameBallot(voted, successor(promised)) ? promised : maxBallot(promised, voted);
}

/** A vote at a fast ballot identifies its value; at a classic ballot, the ballot and the slot do (R9). */
function identityAt(ballot: Ballot, batch: Batch): { readonly identity?: string } {
  return isFast(ballot) ? { identity: identityOfOne(batch) } : {};
}

/** Why an Accept at a fast ballot gets no vote although nothing higher is promised; undefined if it may get one. */
export function notFast(log: LogRecord, { ballot, first, batch, watermark }: Accept): RejectReason | undefined {
  assert(batch.count === 1, 'R9', () => `${log.name}: ${batch.count} values at a fast ballot`);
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
 * The watermark once a proposer has told one. It counts up to the last vote here, or to `voted`, the end of what is being voted for: a log
 * that is partly inherited must not seem to reach further than it does. A lower watermark is always safe: leaders propose again what they find.
 */
export function watermarkAfter(log: LogRecord, reported: number, voted: number): number {
  return Math.max(log.watermark, Math.min(reported, Math.max(log.highest + 1, voted)));
}

export function raiseWatermark(log: LogRecord, reported: number): void {
  log.watermark = watermarkAfter(log, reported, 0);
  // Chosen values are read from the journal by the few members that still need them.
  log.votes.dropBelow(log.watermark);
}

/** A vote as learners hear of it. */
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
  /** Ranges of votes held in memory. */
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
