/** The state of one log at an acceptor. */
import { assert } from '../../base/assert.ts';
import type { Batch } from '../../base/batch.ts';
import { LIMITS, RESERVED_LOG_PREFIX } from '../../base/limits.ts';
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
} from '../messages.ts';
import type { AcceptorLogStatus, AcceptorOptions } from './types.ts';
import { VoteIndex } from './vote-index.ts';

/** Maximum size of a journal record beyond its values. */
export const RECORD_BYTES = 1024;
/** A log that is held back takes new slots up to `PART_BYTES`. If there are many, they share `PARTS_BYTES`. */
const PART_BYTES = 4 * 1024 * 1024;
const PARTS_BYTES = 16 * 1024 * 1024;
/** What is left free for the log that ends other logs. */
export const RELIEF_BYTES = 256 * 1024;
/** The fraction of the journal that this log may keep whatever the others do. */
const RELIEF_PART = 1 / 16;
/** What a record with a sector of its own takes beside its values. */
export const ALONE_BYTES = 512;
/** The fraction of the journal that all logs may keep together. With much more, moving votes frees too little in time (`isWorthMoving`). */
const KEPT_MAX = 9 / 16;
/** One log may keep so many times what is left of that, and this fraction of the journal in any case. */
const PART_OF_REST = 4;
const PART_MIN = 1 / 1024;
/** These least parts add up. Once all logs keep `KEPT_EARNED` of the journal, each must earn its part, which shrinks to nothing at `KEPT_LAST`. */
const KEPT_EARNED = 19 / 32;
const KEPT_LAST = 11 / 16;
/** What a log may keep without having earned it. Thousands of these fit into a journal of the default size. */
const UNEARNED_BYTES = 16 * 1024;

/** Of all logs: the sum of `bytesKept`, and the number that are held back. */
export interface Kept {
  bytes: number;
  heldBack: number;
}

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
  /** The most that one rise of the floor took off `bytesKept`, as far as this start knows. */
  trimmedMost: number;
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
  return new RangeMap<Vote>((vote, from, to) => ({ ballot: vote.ballot, batch: vote.batch.slice(from, to).kept() }));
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
    trimmedMost: 0,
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
export function pageOf(
  ranges: readonly Range[],
  bytesMax: number,
): { readonly ranges: readonly Range[]; readonly until: number | undefined } {
  let bytes = 0;
  const end = ranges.findIndex(
    ({ value }, i) => ((bytes += value.batch.bytes.length) > bytesMax && i > 0) || i === PAGE_VOTES_MAX,
  );
  return end < 0 ? { ranges, until: undefined } : { ranges: ranges.slice(0, end), until: ranges[end]?.from };
}

/** Whether the floor cannot rise, because the log is stopped at a learner and goes on at fewer than `wanted` (`trim.holders`). */
function isHeldBack({ holders }: LogRecord, wanted: number): boolean {
  let going = 0;
  for (const { isStopped } of holders.values()) if (isStopped !== true) going++;
  return going < holders.size && going < wanted;
}

/** The most that the votes of a log take when they are written again. */
export function bytesToMove(log: LogRecord): number {
  return log.index.bytes + (log.highest + 1 - log.floor) * RECORD_BYTES;
}

/** About what the votes that a log keeps take of the journal. */
function bytesKept({ index }: LogRecord): number {
  return index.bytes + index.records * ALONE_BYTES;
}

/** Raises the floor. The votes below it are no longer needed, in memory or in the journal. */
export function setFloor(log: LogRecord, floor: number): void {
  log.floor = Math.max(log.floor, floor);
  // At a start, those votes may be gone already, and the head of the oldest segment counts only those below its watermark.
  log.highest = Math.max(log.highest, log.floor - 1);
  log.watermark = Math.max(log.watermark, log.floor);
  log.votes.dropBelow(log.watermark);
  const before = bytesKept(log);
  log.index.dropBelow(log.floor);
  log.trimmedMost = Math.max(log.trimmedMost, before - bytesKept(log));
}

export function keptBy(logs: Iterable<LogRecord>, holders: number): Kept {
  const all = { bytes: 0, heldBack: 0 };
  for (const log of logs) {
    all.bytes += bytesKept(log);
    if (isHeldBack(log, holders)) all.heldBack++;
  }
  return all;
}

/** Of the logs with votes above their floor: those that are held back or refused, Synod's own, and the longest of the rest. */
export function keepersAmong(logs: Iterable<LogRecord>, all: Kept, options: AcceptorOptions): string[] {
  const names: string[] = [];
  let longest: LogRecord | undefined;
  for (const log of logs) {
    if (log.highest < log.floor) continue;
    if (
      log.name.startsWith(RESERVED_LOG_PREFIX) ||
      isHeldBack(log, options.holders) ||
      hasUsedItsPart(log, all, options)
    )
      names.push(log.name);
    else if (longest === undefined || log.highest - log.floor > longest.highest - longest.floor) longest = log;
  }
  return longest === undefined ? names : [...names, longest.name];
}

/** Whether all logs together keep so much that none has more than its least part. */
export function isCrowded(all: Kept, { journalBytes }: AcceptorOptions): boolean {
  return all.bytes > journalBytes * KEPT_MAX;
}

/**
 * Whether the log keeps so much that it gets no new slots. The more all logs keep, the less each may: one alone gets 45 % of the journal,
 * the next 9 %, and so on. So logs that are never trimmed stop first, and leave room for the others and for moving their own votes.
 * A log that is known to be held back gets little from the start. `more`: bytes of the values that ask for a vote.
 */
function hasUsedItsPart(log: LogRecord, all: Kept, { holders, journalBytes }: AcceptorOptions, more = 0): boolean {
  if (isHeldBack(log, holders) && bytesToMove(log) >= Math.min(PART_BYTES, PARTS_BYTES / all.heldBack)) return true;
  if (all.bytes > journalBytes * KEPT_EARNED) {
    // Nobody knows whether learners will hold the next values. The best guess is that they go on as they did.
    const most = (PART_MIN * (journalBytes * KEPT_LAST - all.bytes)) / (KEPT_LAST - KEPT_EARNED);
    const earned = Math.min(2 * log.trimmedMost, most);
    // A leader keeps a refused batch, and all else waits behind it. So a log that learners have held takes one batch of any size.
    const coming = log.floor > 0 ? 0 : more;
    if (bytesKept(log) + coming > Math.max(UNEARNED_BYTES, earned)) return true;
  }
  return bytesKept(log) > Math.max(journalBytes * PART_MIN, PART_OF_REST * (journalBytes * KEPT_MAX - all.bytes));
}

/**
 * Whether the slot may have a vote already, so that it must be finished beyond the log's part: it is not above the votes here, or a learner
 * asks for it because another acceptor has voted there. Reads wait until such slots are chosen (R13).
 */
function isBegun(log: LogRecord, slot: number): boolean {
  return slot <= log.highest || slot < log.asked;
}

/**
 * Whether this is the log that ends other logs, and keeps little enough to be exempt from the parts. Without that bound, its
 * commands could fill the journal while too few learners hold them.
 */
export function isRelief(log: LogRecord, { relief, journalBytes }: AcceptorOptions): boolean {
  return log.name === relief && bytesKept(log) <= journalBytes * RELIEF_PART;
}

/** Whether the log gets a vote above its last one. `hasRoom`: the journal is not down to its reserve. */
export function mayGrow(
  log: LogRecord,
  { first, batch }: Accept,
  hasRoom: boolean,
  all: Kept,
  options: AcceptorOptions,
): boolean {
  if (isRelief(log, options)) return true;
  return hasRoom && (isBegun(log, first) || !hasUsedItsPart(log, all, options, batch.bytes.length));
}

/** The last bytes of a journal, which proposers may use only for the log that ends other logs. */
export function reliefBytes({ relief, journalBytes }: AcceptorOptions): number {
  return relief === undefined ? 0 : Math.min(RELIEF_BYTES, journalBytes * PART_MIN);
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
export function watermarkAfter(log: LogRecord, told: number, voted: number): number {
  return Math.max(log.watermark, Math.min(told, Math.max(log.highest + 1, voted)));
}

/** For people; nothing of a log that is not known. */
export function* statusOf(
  log: LogRecord | undefined,
  all: Kept,
  options: AcceptorOptions,
): IterableIterator<AcceptorLogStatus> {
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
    holders: [...log.holders].map(([disk, { held, agreed }]) => ({ disk, held, agreed })),
    ...(isHeldBack(log, options.holders) ? { isHeldBack: true } : {}),
    ...(!isRelief(log, options) && hasUsedItsPart(log, all, options) ? { hasUsedItsPart: true } : {}),
  };
}
