/**
 * Converts the messages between proposers to and from their wire form, for both streams of PeerService and the unary
 * Finish.
 */
import { parseReason } from '#shared/base/reasons.ts';
import { shortened } from '#shared/base/errors.ts';
import { assertNever } from '#shared/base/assert.ts';
import { copyOf } from '#shared/base/bytes.ts';
import type { Outcome } from '#shared/base/errors.ts';
import type { Answer, Chosen, Finish, Forward, Heartbeat, LedLog, PeerMessage, Refused } from '#shared/paxos/peers.ts';
import { LED_PAGE } from '#shared/paxos/peers.ts';
import type * as wire from '../gen/synod/v1/peer.ts';
import { ForwardingRequest } from '../gen/synod/v1/peer_service.ts';
import { codeNumber, codeOf } from '../status.ts';
import {
  asBuffer,
  bytesOf,
  checkBatchLimits,
  hexOf,
  INCARNATION_BYTES,
  logName,
  member,
  need,
  notBelow,
  parse,
  readBallot,
  readBatch,
  readEnum,
  refuse,
  whole,
  writeBallot,
} from './fields.ts';
import { readHeader, writeHeader } from './header.ts';
import { readProgress, writeProgress } from './progress.ts';
import type { Header } from './header.ts';

// ── frames ────────────────────────────────────────────────────────────────────────────────────────────────────────────
// The requests and responses of both streams have the same two fields, so one encoding serves all four. A test checks this.

/** Encodes the first frame of either stream, in either direction, which identifies the sending proposer. */
export function encodePeerHello(header: Header): Buffer {
  return asBuffer(ForwardingRequest.encode({ hello: writeHeader(header), messages: [] }).finish());
}

export function encodePeerMessages(messages: readonly PeerMessage[]): Buffer {
  return asBuffer(ForwardingRequest.encode({ hello: undefined, messages: messages.map(writePeerMessage) }).finish());
}

/** Reads a proposer's frame. Throws INVALID_ARGUMENT; one bad message refuses its whole frame. */
export function decodePeerFrame(bytes: Uint8Array): { hello: Header | undefined; messages: PeerMessage[] } {
  const frame = parse('frame between proposers', (b) => ForwardingRequest.decode(b), bytes);
  return {
    hello: frame.hello === undefined ? undefined : readHeader(frame.hello),
    messages: frame.messages.map(readPeerMessage),
  };
}

// ── messages ──────────────────────────────────────────────────────────────────────────────────────────────────────────

function writePeerMessage(m: PeerMessage): wire.PeerMessage {
  switch (m.kind) {
    case 'heartbeat':
      return { message: { $case: 'heartbeat', value: writeHeartbeat(m) } };
    case 'led-change':
      return {
        message: {
          $case: 'ledChange',
          value: { full: m.full, added: m.added.map(writeLedLog), removed: [...m.removed] },
        },
      };
    case 'led?':
      return { message: { $case: 'ledQuestion', value: {} } };
    case 'take-over':
      return { message: { $case: 'takeOver', value: { log: m.log } } };
    case 'forward':
      return { message: { $case: 'forward', value: writeForward(m) } };
    case 'forwarded':
      return {
        message: {
          $case: 'forwarded',
          value: {
            id: m.id,
            incarnation: bytesOf(m.incarnation, INCARNATION_BYTES, 'forwarded.incarnation'),
            answer: writeAnswer(m.answer),
            rest: m.answer.rest?.map((each) => ({ answer: writeAnswer(each) })) ?? [],
          },
        },
      };
    case 'progress':
      return {
        message: {
          $case: 'progress',
          value: {
            id: m.id,
            incarnation: bytesOf(m.incarnation, INCARNATION_BYTES, 'progress.incarnation'),
            progress: writeProgress(m.progress, (position) => position),
          },
        },
      };
    case 'finish':
      return { message: { $case: 'finish', value: writeFinish(m) } };
    default:
      return assertNever(m);
  }
}

function readPeerMessage(frame: wire.PeerMessage): PeerMessage {
  const m = frame.message;
  if (m === undefined) return refuse('a message between proposers is of no kind that is known here');
  switch (m.$case) {
    case 'heartbeat':
      return readHeartbeat(m.value);
    case 'ledChange':
      if (Math.max(m.value.added.length, m.value.removed.length) > LED_PAGE)
        refuse(`a change of the led logs adds or removes more than ${String(LED_PAGE)}`);
      return {
        kind: 'led-change',
        full: m.value.full,
        added: m.value.added.map(readLedLog),
        removed: m.value.removed.map(logName),
      };
    case 'ledQuestion':
      return { kind: 'led?' };
    case 'takeOver':
      return { kind: 'take-over', log: logName(m.value.log) };
    case 'forward':
      return readForward(m.value);
    case 'forwarded':
      return {
        kind: 'forwarded',
        id: whole(m.value.id, 'forwarded.id'),
        incarnation: hexOf(m.value.incarnation, INCARNATION_BYTES, 'forwarded.incarnation'),
        answer: readAnswers(m.value),
      };
    case 'progress':
      return {
        kind: 'progress',
        id: whole(m.value.id, 'progress.id'),
        incarnation: hexOf(m.value.incarnation, INCARNATION_BYTES, 'progress.incarnation'),
        progress: readProgress(need(m.value.progress, 'progress'), (acceptor) => acceptor),
      };
    case 'finish':
      return readFinish(m.value);
    default:
      return assertNever(m);
  }
}

function writeHeartbeat(m: Heartbeat): wire.Heartbeat {
  const { proposer, ledCount, ledDigest } = m;
  return {
    proposer,
    incarnation: bytesOf(m.incarnation, INCARNATION_BYTES, 'incarnation'),
    ledCount,
    // JavaScript's XOR gives a signed 32-bit number, but the field is unsigned.
    ledDigest: ledDigest >>> 0,
    preferred: m.isPreferred === true,
  };
}

function readHeartbeat(m: wire.Heartbeat): Heartbeat {
  return {
    kind: 'heartbeat',
    proposer: member(m.proposer, 'heartbeat.proposer'),
    incarnation: hexOf(m.incarnation, INCARNATION_BYTES, 'heartbeat.incarnation'),
    ledCount: whole(m.ledCount, 'heartbeat.led_count'),
    // Convert back to signed. Otherwise half of all digests would differ from the receiver's own, and each heartbeat
    // would trigger a request for the full list.
    ledDigest: m.ledDigest | 0,
    ...(m.preferred && { isPreferred: true }),
  };
}

function writeLedLog(led: LedLog): wire.LedLog {
  return { log: led.log, ballot: writeBallot(led.ballot) };
}

function readLedLog(led: wire.LedLog): LedLog {
  return { log: logName(led.log), ballot: readBallot(led.ballot, 'led.ballot') };
}

function writeForward(m: Forward): wire.Forward {
  const { id, log, entries, retry, relayed, progress, fast = false, awaitedBy = 0 } = m;
  const incarnation = bytesOf(m.incarnation, INCARNATION_BYTES, 'forward.incarnation');
  return {
    id,
    incarnation,
    log,
    entries: entries.bytes,
    count: entries.count,
    retry,
    relayed,
    progress,
    fast,
    awaitedBy,
    timeoutMs: Math.min(0xffffffff, Math.max(0, Math.floor(m.timeoutMs))),
  };
}

function readForward(m: wire.Forward): Forward {
  const entries = readBatch(0, m.count, m.entries, 'forward');
  checkBatchLimits(entries);
  if (m.count > 1 && (m.fast || m.progress)) refuse(`forward.count is ${m.count}: FAST and progress are for one entry`);
  const { retry, relayed, timeoutMs, progress, fast } = m;
  const incarnation = hexOf(m.incarnation, INCARNATION_BYTES, 'forward.incarnation');
  return {
    kind: 'forward',
    id: whole(m.id, 'forward.id'),
    incarnation,
    log: logName(m.log),
    entries: entries.detached(),
    retry,
    relayed,
    fast,
    timeoutMs,
    progress,
    awaitedBy: m.awaitedBy || undefined,
  };
}

export function writeFinish(m: Finish): wire.Finish {
  return { log: m.log, from: m.from, to: m.to };
}

export function readFinish(wireFinish: wire.Finish | undefined): Finish {
  const m = need(wireFinish, 'finish');
  const from = whole(m.from, 'finish.from');
  return {
    kind: 'finish',
    log: logName(m.log),
    from,
    to: notBelow(whole(m.to, 'finish.to'), from, 'finish.to', 'finish.from'),
  };
}

// ── answers ───────────────────────────────────────────────────────────────────────────────────────────────────────────

/** Outcomes, indexed by their enum value. */
export const OUTCOMES: readonly (Outcome | undefined)[] = [undefined, 'none', 'unknown'];

function writeAnswer(answer: Answer): NonNullable<wire.Forwarded['answer']> {
  switch (answer.kind) {
    case 'chosen': {
      const { slot, entry, leader } = answer;
      const ballot = answer.ballot === undefined ? undefined : writeBallot(answer.ballot);
      return { $case: 'chosen', value: { slot, ballot, entry, leader } };
    }
    case 'refused': {
      const { message, leader, reason, chosenBelow } = answer;
      const outcome = OUTCOMES.indexOf(answer.outcome) as wire.Refused['outcome'];
      return {
        $case: 'refused',
        value: { code: codeNumber(answer.code), message, outcome, leader, reason, chosenBelow },
      };
    }
    default:
      return assertNever(answer);
  }
}

function readAnswers({ answer, rest }: wire.Forwarded): Answer {
  const first = readAnswer(answer);
  return rest.length === 0 ? first : { ...first, rest: rest.map((each) => readAnswer(each.answer)) };
}

function readAnswer(answer: wire.Forwarded['answer']): Answer {
  if (answer === undefined) return refuse('forwarded has no answer that is known here');
  return answer.$case === 'chosen' ? readChosen(answer.value) : readRefused(answer.value);
}

function readChosen(m: wire.Chosen): Chosen {
  return {
    kind: 'chosen',
    slot: whole(m.slot, 'chosen.slot'),
    ballot: m.ballot === undefined ? undefined : readBallot(m.ballot, 'chosen.ballot'),
    entry: m.entry === undefined ? undefined : copyOf(m.entry),
    leader: m.leader === undefined ? undefined : member(m.leader, 'chosen.leader'),
  };
}

function readRefused(m: wire.Refused): Refused {
  return {
    kind: 'refused',
    code: codeOf(m.code),
    message: shortened(m.message),
    outcome: readEnum(OUTCOMES, m.outcome, 'refused.outcome'),
    reason: parseReason(m.reason),
    chosenBelow: m.chosenBelow === undefined ? undefined : whole(m.chosenBelow, 'refused.chosen_below'),
    leader: m.leader === undefined ? undefined : member(m.leader, 'refused.leader'),
  };
}
