/**
 * Converts the messages between proposers and acceptors to and from their wire form, for AcceptorService.Session and
 * the unary calls.
 *
 * A frame is encoded once for all receivers. In protobuf, two concatenated frames form one valid frame with the
 * messages of both, so frames queued for a slow stream are joined without being encoded again.
 */
import { assertNever } from '#shared/base/assert.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { formatBallot, isFast, type Ballot } from '#shared/paxos/ballot.ts';
import type {
  Accept,
  Accepted,
  ChosenAt,
  FromAcceptor,
  LogState,
  Prepare,
  Promised,
  Purpose,
  Rejected,
  RejectReason,
  ToAcceptor,
  VoteRange,
  WouldPromise,
} from '#shared/paxos/messages.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import type { ClusterMembers } from '#shared/membership/member-list.ts';
import { Batch } from '#shared/base/batch.ts';
import { copyOf } from '#shared/base/bytes.ts';
import type * as wire from '../gen/synod/v1/acceptor.ts';
import { SessionRequest, SessionResponse } from '../gen/synod/v1/acceptor.ts';
import type { AcceptResponse, PrepareResponse } from '../gen/synod/v1/acceptor_service.ts';
import {
  asBuffer,
  checkBatchLimits,
  FRAME_BYTES,
  logName,
  member,
  need,
  NOTHING,
  notBelow,
  parse,
  readBallot,
  readBatch,
  readEnum,
  readIdentity,
  readOrNone,
  readVoteBallot,
  refuse,
  slotCount,
  whole,
  writeBallot,
  writeIdentity,
  writeOrNone,
} from './fields.ts';
import { readConfiguration, writeConfiguration } from './configuration.ts';
import { bytesIn, encodeRun, joinFrames, numberIn, runOf, unlessZero, visitFrame } from './framing.ts';
import type { DecodedRun, Mutable } from './framing.ts';
import { readHeader, writeHeader } from './header.ts';
import type { Header } from './header.ts';
import { readWelcome, writeWelcome } from './introduction.ts';
import type { Welcome } from './introduction.ts';
import { readMembers, readZone, writeMembers } from './members.ts';
import { PULSE } from './pulse.ts';
import type { Pulsed } from './pulse.ts';

// ── frames ────────────────────────────────────────────────────────────────────────────────────────────────────────────

/** The first frame of a session, which identifies the proposer. */
export function encodeSessionHello(header: Header, zone = ''): Buffer {
  return asBuffer(SessionRequest.encode({ hello: writeHeader(header), zone, messages: [] }).finish());
}

/** Encodes these messages as one frame, which can be sent to any number of acceptors. */
export function encodeToAcceptor(messages: readonly ToAcceptor[]): Buffer {
  return joinFrames(messages.map((m) => (m.kind === 'accept' ? encodeAccept(m) : encodeOne(m))));
}

/** The field numbers of `SessionRequest.messages` and `ToAcceptor.accept`. */
const ACCEPT = [2, 2] as const;
/** The field numbers of `SessionResponse.messages` and `FromAcceptor.accepted`. */
const ACCEPTED = [2, 4] as const;

function encodeAccept(m: Accept): Buffer {
  return encodeRun(ACCEPT, m, [m.batch.count, m.batch.bytes, unlessZero(m.watermark), m.chosenFrom, m.awaitedBy]);
}

function encodeOne(m: ToAcceptor): Buffer {
  return asBuffer(SessionRequest.encode({ hello: undefined, zone: '', messages: [writeToAcceptor(m)] }).finish());
}

/** Decodes a proposer's frame. Throws INVALID_ARGUMENT; one bad message refuses the whole frame. */
export function decodeSessionRequest(
  bytes: Uint8Array,
): { hello: Header | undefined; zone?: string; messages: ToAcceptor[] } & Pulsed {
  const frame: { hello: Header | undefined; zone?: string; messages: ToAcceptor[]; pulse?: number } = {
    hello: undefined,
    messages: [],
  };
  visitFrame(bytes, ACCEPT, {
    onRun: (run) => frame.messages.push(decodeAccept(run)),
    onNumber: (field, value) => {
      if (field === PULSE) frame.pulse = value;
    },
    onOthers: (others) => {
      const { hello, zone, messages } = parse('synod.v1.SessionRequest', (b) => SessionRequest.decode(b), others);
      if (hello !== undefined) frame.hello = readHeader(hello);
      if (zone !== '') frame.zone = readZone(zone, 'zone');
      for (const message of messages) frame.messages.push(readToAcceptor(message));
    },
  });
  return frame;
}

/**
 * Encodes an acceptor's first frame, with its identity and its list of members. With `welcome` undefined, encodes a
 * later update of the list.
 */
export function encodeSessionWelcome(welcome: Welcome | undefined, members?: ClusterMembers): Buffer {
  const frame = { welcome: welcome && writeWelcome(welcome), members: members && writeMembers(members), messages: [] };
  return asBuffer(SessionResponse.encode(frame).finish());
}

export function encodeFromAcceptor(messages: readonly FromAcceptor[]): Buffer {
  return joinFrames(messages.map(encodeAnswer));
}

function encodeAnswer(m: FromAcceptor): Buffer {
  if (m.kind === 'accepted') return encodeRun(ACCEPTED, m, [m.count, writeIdentity(m.identity), m.voted, m.watermark]);
  return asBuffer(SessionResponse.encode({ welcome: undefined, messages: [writeFromAcceptor(m)] }).finish());
}

/** Encodes the last frame of a session whose configuration was replaced. It carries the newest configuration (R17). */
export function encodeSessionNotice(newest: Configuration): Buffer {
  const frame = { welcome: undefined, messages: [], configuration: writeConfiguration(newest) };
  return asBuffer(SessionResponse.encode(frame).finish());
}

/** One frame from an acceptor. */
export interface SessionFrame extends Pulsed {
  /** Set only in the first frame of a stream. */
  readonly welcome: Welcome | undefined;
  readonly messages: FromAcceptor[];
  /** The newest configuration. Set only in the last frame of a stream whose own configuration was replaced. */
  readonly configuration?: Configuration;
  readonly members?: ClusterMembers;
}

/** Reads an acceptor's frame. Throws INVALID_ARGUMENT. */
export function decodeSessionResponse(bytes: Uint8Array): SessionFrame {
  const frame: Mutable<SessionFrame> = { welcome: undefined, messages: [] };
  visitFrame(bytes, ACCEPTED, {
    onRun: (run) => frame.messages.push(decodeAccepted(run)),
    onNumber: (field, value) => {
      if (field === PULSE) frame.pulse = value;
    },
    onOthers: (others) => {
      const { welcome, messages, configuration, members } = parse(
        'synod.v1.SessionResponse',
        (b) => SessionResponse.decode(b),
        others,
      );
      if (welcome !== undefined) frame.welcome = readWelcome(welcome);
      if (configuration !== undefined) frame.configuration = readConfiguration(configuration);
      if (members !== undefined) frame.members = readMembers(members);
      for (const message of messages) frame.messages.push(readFromAcceptor(message));
    },
  });
  return frame;
}

// ── proposer → acceptor ───────────────────────────────────────────────────────────────────────────────────────────────

export function writeToAcceptor(m: ToAcceptor): wire.ToAcceptor {
  switch (m.kind) {
    case 'prepare':
      return { message: { $case: 'prepare', value: writePrepare(m) } };
    case 'accept':
      return { message: { $case: 'accept', value: writeAccept(m) } };
    case 'resign':
      return { message: { $case: 'resign', value: { log: m.log, ballot: writeBallot(m.ballot) } } };
    case 'tell':
      return {
        message: {
          $case: 'tell',
          value: { log: m.log, watermark: m.watermark, chosen: m.chosen && writeChosenAt(m.chosen) },
        },
      };
    case 'alive':
      return { message: { $case: 'alive', value: {} } };
    case 'any':
      return { message: { $case: 'any', value: { log: m.log, ballot: writeBallot(m.ballot), from: m.from } } };
    default:
      return assertNever(m);
  }
}

export function readToAcceptor(frame: wire.ToAcceptor): ToAcceptor {
  const m = frame.message;
  if (m === undefined) return refuse('a message to an acceptor is of no kind that is known here');
  switch (m.$case) {
    case 'prepare':
      return readPrepare(m.value);
    case 'accept':
      return readAccept(m.value);
    case 'resign':
      return { kind: 'resign', log: logName(m.value.log), ballot: readBallot(m.value.ballot, 'resign.ballot') };
    case 'tell':
      return {
        kind: 'tell',
        log: logName(m.value.log),
        watermark: whole(m.value.watermark, 'tell.watermark'),
        ...(m.value.chosen && { chosen: readChosenAt(m.value.chosen) }),
      };
    case 'alive':
      return { kind: 'alive' };
    case 'any': {
      const { log, ballot, from } = m.value;
      return {
        kind: 'any',
        log: logName(log),
        ballot: openable(readBallot(ballot, 'any.ballot'), 'any.ballot'),
        from: whole(from, 'any.from'),
      };
    }
    default:
      return assertNever(m);
  }
}

const PURPOSES: readonly (Purpose | undefined)[] = [undefined, 'lead', 'decree', 'finish', 'open'];

export function writePrepare(m: Prepare): wire.Prepare {
  return {
    log: m.log,
    ballot: writeBallot(m.ballot),
    from: m.from,
    to: m.to,
    purpose: PURPOSES.indexOf(m.purpose) as wire.Prepare['purpose'],
    fromWatermark: m.fromWatermark,
    override: m.override,
    ask: m.ask,
  };
}

export function readPrepare(m: wire.Prepare): Prepare {
  const from = whole(m.from, 'prepare.from');
  const purpose = readEnum(PURPOSES, m.purpose, 'prepare.purpose');
  const ballot = readBallot(m.ballot, 'prepare.ballot');
  return {
    kind: 'prepare',
    log: logName(m.log),
    ballot: purpose === 'open' ? openable(ballot, 'prepare.ballot') : classic(ballot, 'prepare.ballot'),
    from,
    to: m.to === undefined ? undefined : notBelow(whole(m.to, 'prepare.to'), from, 'prepare.to', 'prepare.from'),
    purpose,
    fromWatermark: m.fromWatermark,
    override: m.override,
    ask: m.ask,
  };
}

function classic(ballot: Ballot, field: string): Ballot {
  if (isFast(ballot))
    refuse(`${field} is the fast ballot ${formatBallot(ballot)}: only a Prepare with purpose OPEN is for a fast one`);
  return ballot;
}

/** Returns the ballot if a log can be opened at it: it must be fast and have an owner, which ballot zero does not. */
function openable(ballot: Ballot, field: string): Ballot {
  if (!isFast(ballot) || ballot.round === 0)
    refuse(`${field} is ${formatBallot(ballot)}: a log is opened at a fast ballot above ballot zero`);
  return ballot;
}

export function writeAccept(m: Accept): wire.Accept {
  return {
    log: m.log,
    ballot: writeBallot(m.ballot),
    first: m.first,
    count: m.batch.count,
    values: m.batch.bytes,
    watermark: m.watermark,
    chosenFrom: m.chosenFrom,
    awaitedBy: m.awaitedBy ?? 0,
  };
}

/** Validates an Accept that the generated decoder has parsed, as in the unary call. */
export function readAccept(m: wire.Accept): Accept {
  return decodeAccept(runOf(m, 'accept', [m.count, m.values, m.watermark, m.chosenFrom, m.awaitedBy]));
}

function decodeAccept({ log, ballot, first, fields }: DecodedRun): Accept {
  const batch = readBatch(first, numberIn(fields[4]) ?? 0, bytesIn(fields[5]) ?? NOTHING, 'accept');
  checkBatchLimits(batch);
  // R9: at a fast ballot, proposers compete for each slot separately, so an Accept may have only one value.
  if (isFast(ballot) && batch.count !== 1)
    refuse(
      `an Accept with ${batch.count} values at the fast ballot ${formatBallot(ballot)}: one value in one slot is taken at fast ballots`,
    );
  const [watermark, chosenFrom] = [numberIn(fields[6]) ?? 0, numberIn(fields[7])];
  return {
    kind: 'accept',
    log,
    ballot,
    first,
    batch,
    watermark,
    chosenFrom,
    awaitedBy: unlessZero(numberIn(fields[8]) ?? 0),
  };
}

export function writeChosenAt({ ballot, from, to }: ChosenAt): wire.ChosenAt {
  return { ballot: writeBallot(ballot), from, to };
}

export function readChosenAt({ ballot, from, to }: wire.ChosenAt): ChosenAt {
  return { ballot: readBallot(ballot, 'chosen.ballot'), from: whole(from, 'chosen.from'), to: whole(to, 'chosen.to') };
}

// ── acceptor → proposer ───────────────────────────────────────────────────────────────────────────────────────────────

export function writeFromAcceptor(m: FromAcceptor): wire.FromAcceptor {
  switch (m.kind) {
    case 'promised':
      return { message: { $case: 'promised', value: writePromised(m) } };
    case 'would-promise':
      return { message: { $case: 'wouldPromise', value: writeWouldPromise(m) } };
    case 'rejected':
      return { message: { $case: 'rejected', value: writeRejected(m) } };
    case 'accepted':
      return { message: { $case: 'accepted', value: writeAccepted(m) } };
    case 'opened':
      return { message: { $case: 'opened', value: { log: m.log, ballot: writeBallot(m.ballot) } } };
    default:
      return assertNever(m);
  }
}

export function readFromAcceptor(frame: wire.FromAcceptor): FromAcceptor {
  const m = frame.message;
  if (m === undefined) return refuse('a message of an acceptor is of no kind that is known here');
  switch (m.$case) {
    case 'promised':
      return readPromised(m.value);
    case 'wouldPromise':
      return readWouldPromise(m.value);
    case 'rejected':
      return readRejected(m.value);
    case 'accepted':
      return readAccepted(m.value);
    case 'opened':
      return { kind: 'opened', log: logName(m.value.log), ballot: readBallot(m.value.ballot, 'opened.ballot') };
    default:
      return assertNever(m);
  }
}

/** The reply to the unary Prepare. */
export function writePrepareResponse(m: Promised | WouldPromise | Rejected): PrepareResponse {
  switch (m.kind) {
    case 'promised':
      return { answer: { $case: 'promised', value: writePromised(m) } };
    case 'would-promise':
      return { answer: { $case: 'wouldPromise', value: writeWouldPromise(m) } };
    case 'rejected':
      return { answer: { $case: 'rejected', value: writeRejected(m) } };
    default:
      return assertNever(m);
  }
}

/** The reply to the unary Accept. */
export function writeAcceptResponse(m: Accepted | Rejected): AcceptResponse {
  return m.kind === 'accepted'
    ? { answer: { $case: 'accepted', value: writeAccepted(m) } }
    : { answer: { $case: 'rejected', value: writeRejected(m) } };
}

export function writePromised(m: Promised): wire.Promised {
  return {
    log: m.log,
    ballot: writeBallot(m.ballot),
    from: m.from,
    until: m.until,
    votes: m.votes.map((v) => ({
      first: v.first,
      ballot: writeBallot(v.ballot),
      count: v.batch.count,
      values: v.batch.bytes,
    })),
    highest: writeOrNone(m.highest),
    watermark: m.watermark,
    floor: m.floor,
  };
}

export function readPromised(m: wire.Promised): Promised {
  const from = whole(m.from, 'promised.from');
  const until =
    m.until === undefined
      ? undefined
      : notBelow(whole(m.until, 'promised.until'), from, 'promised.until', 'promised.from');
  return {
    kind: 'promised',
    log: logName(m.log),
    ballot: readBallot(m.ballot, 'promised.ballot'),
    from,
    until,
    votes: readVoteRanges(m.votes, from, until),
    highest: readOrNone(m.highest, 'promised.highest'),
    watermark: whole(m.watermark, 'promised.watermark'),
    floor: whole(m.floor, 'promised.floor'),
  };
}

/**
 * R10: validates the votes of a promise. They must be in slot order, must not overlap, and must lie within [from,
 * until).
 */
function readVoteRanges(ranges: readonly wire.VoteRange[], from: number, until: number | undefined): VoteRange[] {
  let next = from;
  return ranges.map((r) => {
    const batch: Batch = readBatch(r.first, r.count, r.values, 'promised.votes');
    // A range cannot exceed the Accept that it came from. The proposer will send these values again, and an oversized
    // one would make every acceptor refuse the whole frame.
    if (batch.count > LIMITS.batchValuesMax || batch.bytes.length > LIMITS.valueBytesMax + FRAME_BYTES)
      refuse(
        `promised.votes has ${batch.count} values of ${batch.bytes.length} bytes in one range: no Accept holds that much`,
      );
    notBelow(r.first, next, 'promised.votes.first', 'the end of what was reported before');
    next = r.first + r.count;
    if (until !== undefined && next > until)
      refuse(`promised.votes reach to ${next}, above promised.until, which is ${until}`);
    return { first: r.first, ballot: readVoteBallot(r.ballot, 'promised.votes.ballot'), batch };
  });
}

function writeWouldPromise(m: WouldPromise): wire.WouldPromise {
  return { log: m.log, ballot: writeBallot(m.ballot), highest: writeOrNone(m.highest), watermark: m.watermark };
}

function readWouldPromise(m: wire.WouldPromise): WouldPromise {
  return {
    kind: 'would-promise',
    log: logName(m.log),
    ballot: readBallot(m.ballot, 'would_promise.ballot'),
    highest: readOrNone(m.highest, 'would_promise.highest'),
    watermark: whole(m.watermark, 'would_promise.watermark'),
  };
}

const REASONS: readonly (RejectReason | undefined)[] = [
  undefined,
  'ballot',
  'led',
  'floor',
  'space',
  'logs',
  'round',
  'busy',
  'conflict',
  'ahead',
  'not-open',
];

/** Log states, indexed by their enum value, which is the same on the network and in the journal. */
export const LOG_STATES: readonly (LogState | undefined)[] = [undefined, 'open', 'closed', 'led'];

function writeRejected(m: Rejected): wire.Rejected {
  return {
    log: m.log,
    ballot: writeBallot(m.ballot),
    first: m.first,
    reason: REASONS.indexOf(m.reason === 'ended' ? 'floor' : m.reason) as wire.Rejected['reason'],
    promised: writeBallot(m.promised),
    state: LOG_STATES.indexOf(m.state) as wire.Rejected['state'],
    leader: m.leader,
    highest: writeOrNone(m.highest),
    watermark: m.watermark,
    floor: m.floor,
    voted: m.voted,
    ended: m.reason === 'ended',
  };
}

function readRejected(m: wire.Rejected): Rejected {
  return {
    kind: 'rejected',
    log: logName(m.log),
    ballot: readBallot(need(m.ballot, 'rejected.ballot'), 'rejected.ballot'),
    first: m.first === undefined ? undefined : whole(m.first, 'rejected.first'),
    reason: m.ended ? 'ended' : readEnum(REASONS, m.reason, 'rejected.reason'),
    promised: readBallot(m.promised, 'rejected.promised'),
    state: readEnum(LOG_STATES, m.state, 'rejected.state'),
    leader: m.leader === undefined ? undefined : member(m.leader, 'rejected.leader'),
    highest: readOrNone(m.highest, 'rejected.highest'),
    watermark: whole(m.watermark, 'rejected.watermark'),
    floor: whole(m.floor, 'rejected.floor'),
    ...(m.voted && { voted: readVoted(m.voted, 'rejected.voted') }),
  };
}

/**
 * Copies the value that an acceptor voted for, and checks its size, because the proposer may send it on to all
 * acceptors.
 */
function readVoted(voted: Uint8Array | undefined, field: string): Uint8Array | undefined {
  if (voted === undefined) return undefined;
  if (Batch.of([voted]).bytes.length > LIMITS.valueBytesMax + FRAME_BYTES)
    refuse(`${field} has ${voted.length} bytes: the limit of a value is ${LIMITS.valueBytesMax}`);
  return copyOf(voted);
}

function writeAccepted(m: Accepted): wire.Accepted {
  const { log, first, count, identity, voted, watermark } = m;
  return { log, ballot: writeBallot(m.ballot), first, count, identity: writeIdentity(identity), voted, watermark };
}

function readAccepted(m: wire.Accepted): Accepted {
  return decodeAccepted(runOf(m, 'accepted', [m.count, m.identity, m.voted, m.watermark]));
}

function decodeAccepted({ log, ballot, first, fields }: DecodedRun): Accepted {
  const count = slotCount(first, numberIn(fields[4]) ?? 0, 'accepted.count');
  const identity = readIdentity(ballot, count, bytesIn(fields[5]), 'accepted');
  const voted = readVoted(bytesIn(fields[6]), 'accepted.voted');
  return { kind: 'accepted', log, ballot, first, count, identity, voted, watermark: numberIn(fields[7]) };
}
