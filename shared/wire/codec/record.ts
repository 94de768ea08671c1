/**
 * Converts an acceptor's journal entries to and from the bytes of a journal.v1.AcceptorRecord.
 *
 * The journal has already verified its checksums, so an entry that cannot be decoded means a faulty disk or a newer
 * program. Decoding then throws DATA_LOSS; an entry is never skipped.
 */
import { assertNever } from '#shared/base/assert.ts';
import { SynodError } from '#shared/base/errors.ts';
import type { AcceptorRecord } from '#shared/paxos/messages.ts';
import type * as disk from '../gen/journal/v1/record.ts';
import { AcceptorRecord as DiskRecord } from '../gen/journal/v1/record.ts';
import { LOG_STATES } from './acceptor.ts';
import {
  asBuffer,
  bytesOf,
  hexOf,
  ID_BYTES,
  logName,
  readBallot,
  readBatch,
  readEnum,
  readOrNone,
  readVoteBallot,
  refuse,
  whole,
  writeBallot,
  writeOrNone,
} from './fields.ts';
import { encodeRun, lengthTag, unlessZero } from './framing.ts';
import { readRecordedLearner, writeRecordedLearner } from './learner.ts';

/** Encodes one journal entry. A vote's batch is copied in one piece, never value by value. */
export function encodeRecord(record: AcceptorRecord): Buffer {
  if (record.kind === 'vote')
    return encodeRun(VOTE, record, [record.batch.count, record.batch.bytes, unlessZero(record.watermark)]);
  return asBuffer(DiskRecord.encode({ record: write(record) }).finish());
}

/** Reads an entry back; a vote's batch is a view of `bytes`. Throws DATA_LOSS. */
export function decodeRecord(bytes: Uint8Array): AcceptorRecord {
  return decoded(bytes, read);
}

function decoded<T>(bytes: Uint8Array, convert: (r: disk.AcceptorRecord['record']) => T): T {
  try {
    return convert(DiskRecord.decode(bytes).record);
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error);
    throw new SynodError(
      'DATA_LOSS',
      `a journal entry of ${bytes.length} bytes cannot be read (${why}): it was written by a newer program, or the disk is damaged`,
      'none',
      error,
    );
  }
}

/**
 * Maximum offset of the log's name in a vote entry. Only the tag and length of the vote, and those of the name, precede
 * it.
 */
const BEFORE_NAME_MAX = 1 + 5 + 1 + 2;

/**
 * Returns a function that decodes an entry if it is a vote of `log` that overlaps the slots [from, to), and otherwise
 * returns undefined. It rejects other entries as cheaply as possible, because one wanted vote may lie among a megabyte
 * of them.
 */
export function voteReader(log: string, from: number, to: number): (entry: Uint8Array) => VoteRecord | undefined {
  const name = Buffer.from(log);
  return (entry) => {
    if (
      !asBuffer(entry)
        .subarray(0, BEFORE_NAME_MAX + name.length)
        .includes(name)
    )
      return undefined;
    return decoded(entry, (r) => {
      if (r?.$case !== 'vote' || r.value.log !== log) return undefined;
      return r.value.first < to && r.value.first + r.value.count > from ? readVote(r.value) : undefined;
    });
  };
}

/** The field number of `AcceptorRecord.vote`. */
const VOTE = [2];

/** Returns the log name of a vote entry without decoding the rest; undefined for any other entry. */
export function logOfVote(entry: Uint8Array): string | undefined {
  if (entry[0] !== lengthTag(2)) return undefined;
  let at = 1;
  while ((entry[at] ?? 0) >= 0x80) at++;
  // `at` is the last byte of the vote's length. It is followed by the name's tag, then the name's length in one or two
  // bytes.
  const [low = 0, high = 0] = [entry[at + 2], entry[at + 3]];
  const [start, length] = low < 0x80 ? [at + 3, low] : [at + 4, (low & 0x7f) + (high << 7)];
  return asBuffer(entry).toString('utf8', start, start + length);
}

function write(r: Exclude<AcceptorRecord, VoteRecord>): NonNullable<disk.AcceptorRecord['record']> {
  switch (r.kind) {
    case 'promise':
      return { $case: 'promise', value: { log: r.log, ballot: writeBallot(r.ballot), lead: r.lead } };
    case 'resign':
      return { $case: 'resign', value: { log: r.log, ballot: writeBallot(r.ballot) } };
    case 'any':
      return { $case: 'any', value: { log: r.log, ballot: writeBallot(r.ballot), from: r.from } };
    case 'floor':
      return { $case: 'floor', value: { log: r.log, floor: r.floor } };
    case 'learner':
      return { $case: 'learner', value: writeRecordedLearner(r) };
    case 'forget':
      return { $case: 'forget', value: { learnerDisk: bytesOf(r.learnerDisk, ID_BYTES, 'learner_disk') } };
    case 'ended':
      return { $case: 'ended', value: { log: r.log } };
    case 'tombstones': {
      const { tombstones } = r;
      return {
        $case: 'tombstones',
        value: { tombstones: bytesOf(tombstones.join(''), tombstones.length * ID_BYTES, 'tombstones') },
      };
    }
    case 'log':
      return { $case: 'log', value: writeLog(r) };
    default:
      return assertNever(r);
  }
}

function read(r: disk.AcceptorRecord['record']): AcceptorRecord {
  if (r === undefined) return refuse('it is of no kind that is known here');
  switch (r.$case) {
    case 'promise':
      return {
        kind: 'promise',
        log: logName(r.value.log),
        ballot: readBallot(r.value.ballot, 'ballot'),
        lead: r.value.lead,
      };
    case 'vote':
      return readVote(r.value);
    case 'resign':
      return { kind: 'resign', log: logName(r.value.log), ballot: readBallot(r.value.ballot, 'ballot') };
    case 'any': {
      const { log, ballot, from } = r.value;
      return { kind: 'any', log: logName(log), ballot: readBallot(ballot, 'ballot'), from: whole(from, 'from') };
    }
    case 'floor':
      return { kind: 'floor', log: logName(r.value.log), floor: whole(r.value.floor, 'floor') };
    case 'learner':
      return { kind: 'learner', ...readRecordedLearner(r.value) };
    case 'forget':
      return { kind: 'forget', learnerDisk: hexOf(r.value.learnerDisk, ID_BYTES, 'learner_disk') };
    case 'ended':
      return { kind: 'ended', log: logName(r.value.log) };
    case 'tombstones': {
      const all = r.value.tombstones;
      const count = Math.ceil(all.length / ID_BYTES);
      const at = (i: number): Uint8Array => all.subarray(i * ID_BYTES, (i + 1) * ID_BYTES);
      return {
        kind: 'tombstones',
        tombstones: Array.from({ length: count }, (_, i) => hexOf(at(i), ID_BYTES, 'tombstones')),
      };
    }
    case 'log':
      return readLog(r.value);
    default:
      return assertNever(r);
  }
}

type LogRecord = Extract<AcceptorRecord, { kind: 'log' }>;
type VoteRecord = Extract<AcceptorRecord, { kind: 'vote' }>;

function readVote(r: disk.VoteRecord): VoteRecord {
  return {
    kind: 'vote',
    log: logName(r.log),
    ballot: readVoteBallot(r.ballot, 'ballot'),
    first: r.first,
    batch: readBatch(r.first, r.count, r.values, 'vote'),
    watermark: whole(r.watermark, 'watermark'),
  };
}

function writeLog(r: LogRecord): disk.LogRecord {
  return {
    log: r.log,
    promised: writeBallot(r.promised),
    state: LOG_STATES.indexOf(r.state) as disk.LogRecord['state'],
    highest: writeOrNone(r.highest),
    voted: r.voted === undefined ? undefined : writeBallot(r.voted),
    watermark: r.watermark,
    floor: r.floor,
    openFrom: r.openFrom,
  };
}

function readLog(r: disk.LogRecord): LogRecord {
  return {
    kind: 'log',
    log: logName(r.log),
    promised: readBallot(r.promised, 'promised'),
    state: readEnum(LOG_STATES, r.state, 'state'),
    highest: readOrNone(r.highest, 'highest'),
    voted: r.voted === undefined ? undefined : readBallot(r.voted, 'voted'),
    watermark: whole(r.watermark, 'watermark'),
    floor: whole(r.floor, 'floor'),
    ...(r.openFrom === undefined ? {} : { openFrom: whole(r.openFrom, 'open_from') }),
  };
}
