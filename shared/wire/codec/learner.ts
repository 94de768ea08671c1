/** Converts the messages between learners and acceptors to and from the frames of AcceptorService.Follow. */
import { assertNever } from '#shared/base/assert.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import type { Disks, Remembered } from '#shared/membership/introduction.ts';
import type { ClusterMembers } from '#shared/membership/member-list.ts';
import type {
  Awaited,
  Ended,
  Fetch,
  Fetched,
  Head,
  Held,
  LearnerToAcceptor,
  RecordedLearner,
  Tip,
  TipQuestion,
  ToLearner,
  Votes,
} from '#shared/paxos/messages.ts';
import { encoded } from '../encoded.ts';
import type * as wire from '../gen/synod/v1/acceptor.ts';
import { FollowRequest, FollowResponse } from '../gen/synod/v1/acceptor.ts';
import {
  asBuffer,
  bytesOf,
  hexOf,
  ID_BYTES,
  logName,
  member,
  NOTHING,
  notBelow,
  parse,
  readBatch,
  readIdentity,
  readOrNone,
  readPosition,
  refuse,
  slotCount,
  whole,
  writeIdentity,
  writeOrNone,
} from './fields.ts';
import { readChosenAt, writeChosenAt } from './acceptor.ts';
import { readConfiguration, writeConfiguration } from './configuration.ts';
import { bytesIn, encodeField, encodeRun, joinFrames, numberIn, runOf, unlessZero, visitFrame } from './framing.ts';
import type { DecodedRun, Mutable } from './framing.ts';
import { readHeader, writeHeader } from './header.ts';
import type { Header } from './header.ts';
import { readDisks, readRemembered, readWelcome, writeDisks, writeRemembered, writeWelcome } from './introduction.ts';
import type { Welcome } from './introduction.ts';
import { readMembers, readGroup, readZone, writeMembers } from './members.ts';
import { PULSE, readPulse } from './pulse.ts';
import type { Pulsed } from './pulse.ts';

/** The first message of a learner to an acceptor. */
export interface FollowHello {
  readonly header: Header;
  /** The learner's disk id, 32 hex digits. */
  readonly learnerDisk: string;
  /** Whether new votes are sent with their values. */
  readonly values: boolean;
  /** The start and journal position that the learner last stored for this acceptor; undefined if none. */
  readonly remembered: Remembered | undefined;
  /** The id of the acceptor that the learner expects to reach. */
  readonly acceptor: number;
  /** The roster of the acceptors from which the learner's data came, if it has any. */
  readonly roster?: Disks | undefined;
  /** Absent if the learner has no zone. */
  readonly zone?: string | undefined;
  /** Absent for the default group. */
  readonly group?: string | undefined;
}

export type FromLearner = LearnerToAcceptor | TipQuestion | Awaited;
export type ToLearnerOrTip = ToLearner | Tip | Ended;

/** One frame from an acceptor. */
export interface FollowFrame extends Pulsed {
  /** Set only in the first frame of a stream. */
  readonly welcome: Welcome | undefined;
  /** The newest journal position that the messages depend on, −1 for none (R3). */
  readonly position: number;
  readonly messages: readonly ToLearnerOrTip[];
  /** The newest configuration. Set only in the last frame of a stream whose own configuration was replaced. */
  readonly configuration?: Configuration;
  readonly members?: ClusterMembers;
}

// ── frames ────────────────────────────────────────────────────────────────────────────────────────────────────────────

export function encodeFollowHello(hello: FollowHello): Buffer {
  const { header, learnerDisk, values, remembered, acceptor } = hello;
  const wireHello: wire.FollowHello = {
    header: writeHeader(header),
    learnerDisk: bytesOf(learnerDisk, ID_BYTES, 'learner_disk'),
    values,
    remembered: remembered === undefined ? undefined : writeRemembered(remembered),
    acceptor,
    roster: writeDisks(hello.roster),
    zone: hello.zone ?? '',
    group: hello.group ?? '',
  };
  return asBuffer(FollowRequest.encode({ hello: wireHello, messages: [] }).finish());
}

export function encodeFromLearner(messages: readonly FromLearner[]): Buffer {
  return asBuffer(encoded(FollowRequest, { hello: undefined, messages: messages.map(writeFromLearner) }));
}

/** Reads a learner's frame. Throws INVALID_ARGUMENT; one bad message refuses its whole frame. */
export function decodeFollowRequest(
  bytes: Uint8Array,
): { hello: FollowHello | undefined; messages: FromLearner[] } & Pulsed {
  const frame = parse('synod.v1.FollowRequest', (b) => FollowRequest.decode(b), bytes);
  return {
    hello: frame.hello === undefined ? undefined : readHello(frame.hello),
    messages: frame.messages.map(readFromLearner),
    ...readPulse(frame),
  };
}

/** Encodes an acceptor's first frame. With `welcome` undefined, encodes a later update of the list of members. */
export function encodeFollowWelcome(welcome: Welcome | undefined, members?: ClusterMembers): Buffer {
  const frame = { welcome: welcome && writeWelcome(welcome), members: members && writeMembers(members), messages: [] };
  return asBuffer(FollowResponse.encode(frame).finish());
}

/** Encodes the last frame of a stream whose configuration was replaced. It carries the newest configuration (R17). */
export function encodeFollowNotice(newest: Configuration): Buffer {
  const frame = { welcome: undefined, position: undefined, messages: [], configuration: writeConfiguration(newest) };
  return asBuffer(FollowResponse.encode(frame).finish());
}

/**
 * Encodes messages to a learner as one frame. `position` is the newest journal position that they depend on, or −1 for
 * none (R3).
 */
export function encodeToLearner(messages: readonly ToLearnerOrTip[], position: number): Buffer {
  const before = encodeField(POSITION, writeOrNone(position));
  return messages.length === 0
    ? before
    : joinFrames(messages.map((m, at) => encodeOne(m, at === 0 ? before : NOTHING)));
}

/** The field number of `FollowResponse.position`. */
const POSITION = 2;
/** The field numbers of `FollowResponse.messages` and `ToLearner.votes`. */
const VOTES = [3, 1] as const;

function encodeOne(m: ToLearnerOrTip, before: Uint8Array): Buffer {
  if (m.kind === 'votes')
    return encodeRun(VOTES, m, [m.count, m.batch?.bytes, unlessZero(m.watermark), writeIdentity(m.identity)], before);
  const frame = { welcome: undefined, position: undefined, messages: [writeToLearner(m)] };
  return Buffer.concat([before, encoded(FollowResponse, frame)]);
}

/** Reads an acceptor's frame. Throws INVALID_ARGUMENT. */
export function decodeFollowResponse(bytes: Uint8Array): FollowFrame {
  const messages: ToLearnerOrTip[] = [];
  const frame: Mutable<FollowFrame> = { welcome: undefined, position: -1, messages };
  visitFrame(bytes, VOTES, {
    onRun: (run) => messages.push(decodeVotes(run)),
    onNumber: (field, value) => {
      if (field === POSITION) frame.position = readPosition(value, 'position');
      else if (field === PULSE) frame.pulse = value;
    },
    onOthers: (others) => {
      const {
        welcome,
        messages: more,
        configuration,
        members,
      } = parse('synod.v1.FollowResponse', (b) => FollowResponse.decode(b), others);
      if (welcome !== undefined) frame.welcome = readWelcome(welcome);
      if (configuration !== undefined) frame.configuration = readConfiguration(configuration);
      if (members !== undefined) frame.members = readMembers(members);
      for (const message of more) messages.push(readToLearner(message));
    },
  });
  return frame;
}

function readHello(hello: wire.FollowHello): FollowHello {
  return {
    header: readHeader(hello.header),
    learnerDisk: hexOf(hello.learnerDisk, ID_BYTES, 'hello.learner_disk'),
    values: hello.values,
    remembered: hello.remembered === undefined ? undefined : readRemembered(hello.remembered, 'hello.remembered'),
    acceptor: member(hello.acceptor, 'hello.acceptor'),
    roster: readDisks(hello.roster, 'hello.roster'),
    ...(hello.zone !== '' && { zone: readZone(hello.zone, 'hello.zone') }),
    ...(hello.group !== '' && { group: readGroup(hello.group, 'hello.group') }),
  };
}

// ── learner → acceptor ────────────────────────────────────────────────────────────────────────────────────────────────

function writeFromLearner(m: FromLearner): wire.FromLearner {
  switch (m.kind) {
    case 'fetch':
      return { message: { $case: 'fetch', value: { log: m.log, from: m.from, to: m.to, values: m.values } } };
    case 'wish':
      return { message: { $case: 'wish', value: { values: m.values } } };
    case 'held':
      return {
        message: {
          $case: 'held',
          value: { log: m.log, held: m.held, agreed: m.agreed, ended: false, stopped: m.isStopped === true },
        },
      };
    case 'ended':
      return { message: { $case: 'held', value: { log: m.log, held: 0, agreed: 0, ended: true, stopped: false } } };
    case 'awaited':
      return { message: { $case: 'awaited', value: { log: m.log, all: m.isAll } } };
    case 'tip?':
      return { message: { $case: 'tipQuestion', value: { log: m.log, id: m.id } } };
    default:
      return assertNever(m);
  }
}

function readFromLearner(frame: wire.FromLearner): FromLearner {
  const m = frame.message;
  if (m === undefined) return refuse('a message of a learner is of no kind that is known here');
  switch (m.$case) {
    case 'fetch':
      return readFetch(m.value);
    case 'wish':
      return { kind: 'wish', values: m.value.values };
    case 'held':
      return readHeld(m.value);
    case 'awaited':
      return { kind: 'awaited', log: logName(m.value.log), isAll: m.value.all };
    case 'tipQuestion':
      return { kind: 'tip?', log: logName(m.value.log), id: whole(m.value.id, 'tip_question.id') };
    default:
      return assertNever(m);
  }
}

function readFetch(m: wire.Fetch): Fetch {
  const from = whole(m.from, 'fetch.from');
  const to = notBelow(whole(m.to, 'fetch.to'), from, 'fetch.to', 'fetch.from');
  return { kind: 'fetch', log: logName(m.log), from, to, values: m.values };
}

function readHeld(m: wire.Held): Held | Ended {
  if (m.ended) return { kind: 'ended', log: logName(m.log) };
  const held = whole(m.held, 'held.held');
  const agreed = whole(m.agreed, 'held.agreed');
  // `agreed` must not exceed `held`, because digests are compared only for data on disk. A higher value would let
  // acceptors trim slots that no learner has stored.
  notBelow(held, agreed, 'held.held', 'held.agreed');
  return { kind: 'held', log: logName(m.log), held, agreed, ...(m.stopped ? { isStopped: true } : {}) };
}

// ── acceptor → learner ────────────────────────────────────────────────────────────────────────────────────────────────

function writeToLearner(m: Exclude<ToLearnerOrTip, Votes>): wire.ToLearner {
  switch (m.kind) {
    case 'head':
      return {
        message: {
          $case: 'head',
          value: { log: m.log, highest: writeOrNone(m.highest), watermark: m.watermark, floor: m.floor, ended: false },
        },
      };
    case 'ended':
      return {
        message: {
          $case: 'head',
          value: { log: m.log, highest: undefined, watermark: 0, floor: 0, ended: true },
        },
      };
    case 'fetched':
      return { message: { $case: 'fetched', value: writeFetched(m) } };
    case 'tip':
      return {
        message: {
          $case: 'tip',
          value: {
            log: m.log,
            id: m.id,
            tip: writeOrNone(m.tip),
            incomplete: m.isIncomplete,
          },
        },
      };
    default:
      return assertNever(m);
  }
}

function readToLearner(frame: wire.ToLearner): ToLearnerOrTip {
  const m = frame.message;
  if (m === undefined) return refuse('a message to a learner is of no kind that is known here');
  switch (m.$case) {
    case 'votes':
      return readVotes(m.value);
    case 'head':
      return readHead(m.value);
    case 'fetched':
      return readFetched(m.value);
    case 'tip':
      return {
        kind: 'tip',
        log: logName(m.value.log),
        id: whole(m.value.id, 'tip.id'),
        tip: readOrNone(m.value.tip, 'tip.tip'),
        ...(m.value.incomplete === true && { isIncomplete: true }),
      };
    default:
      return assertNever(m);
  }
}

export function writeRecordedLearner({ learner, disk }: RecordedLearner): wire.RecordedLearner {
  return { learner, learnerDisk: bytesOf(disk, ID_BYTES, 'learner_disk') };
}

export function readRecordedLearner({ learner, learnerDisk }: wire.RecordedLearner): RecordedLearner {
  return { learner: member(learner, 'learner'), disk: hexOf(learnerDisk, ID_BYTES, 'learner_disk') };
}

function readVotes(m: wire.Votes): Votes {
  return decodeVotes(runOf(m, 'votes', [m.count, m.values, m.watermark, m.identities.at(-1)]));
}

function decodeVotes({ log, ballot, first, fields }: DecodedRun): Votes {
  const count = slotCount(first, numberIn(fields[4]) ?? 0, 'votes.count');
  const values = bytesIn(fields[5]);
  const batch = values && readBatch(first, count, values, 'votes');
  const identity = readIdentity(ballot, count, bytesIn(fields[7]), 'votes');
  return { kind: 'votes', log, ballot, first, count, batch, watermark: numberIn(fields[6]) ?? 0, identity };
}

function readHead(m: wire.Head): Head | Ended {
  if (m.ended) return { kind: 'ended', log: logName(m.log) };
  return {
    kind: 'head',
    log: logName(m.log),
    highest: readOrNone(m.highest, 'head.highest'),
    watermark: whole(m.watermark, 'head.watermark'),
    floor: whole(m.floor, 'head.floor'),
  };
}

function writeFetched(m: Fetched): wire.Fetched {
  const { log, from, until, watermark, floor } = m;
  return {
    log,
    from,
    until,
    highest: writeOrNone(m.highest),
    watermark,
    floor,
    chosen: (m.chosen ?? []).map(writeChosenAt),
  };
}

function readFetched(m: wire.Fetched): Fetched {
  const from = whole(m.from, 'fetched.from');
  return {
    kind: 'fetched',
    log: logName(m.log),
    from,
    until: notBelow(whole(m.until, 'fetched.until'), from, 'fetched.until', 'fetched.from'),
    highest: readOrNone(m.highest, 'fetched.highest'),
    watermark: whole(m.watermark, 'fetched.watermark'),
    floor: whole(m.floor, 'fetched.floor'),
    ...(m.chosen.length > 0 && { chosen: m.chosen.map(readChosenAt) }),
  };
}
