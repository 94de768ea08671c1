/**
 * Validates clients' requests to ProposerService and LearnerService against all limits. A request refused here has had
 * no effect (R15).
 */
import { SynodError } from '#shared/base/errors.ts';
import { LIMITS, RESERVED_CLIENT_PREFIX, RESERVED_LOG_PREFIX } from '#shared/base/limits.ts';
import { CLIENT_KEY_BYTES, clientIdOf, needsKey } from '#shared/machine/client-id.ts';
import { MACHINE_LOG_PREFIX } from '#shared/machine/machines.ts';
import { requestTag, TAG_BYTES } from '#shared/machine/requests.ts';
import { isStoreLog } from '#shared/machine/stores.ts';
import type { Proposals, ProposeStreamHello } from '../gen/synod/v1/proposer.ts';
import type { OpenSessionRequest, ProposeRequest } from '../gen/synod/v1/proposer_service.ts';
import { hexOf, ID_BYTES, logName, notBelow, refuse, whole } from './fields.ts';
import { readClientHeader } from './header.ts';
import type { Header } from './header.ts';

/** The protocols that a client can request, indexed by their enum value. */
export const PROTOCOLS = [undefined, 'basic', 'multi', 'fast'] as const;
export type Protocol = 'basic' | 'multi' | 'fast';

/** Identifies a proposal within a client's session. */
export interface SessionPlace {
  /** The client id, 32 hex digits. */
  readonly client: string;
  readonly session: number;
  /** Starts at 1. */
  readonly sequence: number;
  readonly acknowledged: number;
}

export interface ValidatedProposal {
  readonly header: Header;
  readonly log: string;
  readonly protocol: Protocol;
  readonly payload: Uint8Array;
  /** Whether this is a decree, which proposes the value of slot 0. Always true for BASIC, never for MULTI. */
  readonly decree: boolean;
  /** Undefined if the client has no session, in which case the proposer uses its own. */
  readonly place: SessionPlace | undefined;
  /** The client id, 32 hex digits. A decree, which has no `place`, uses it to recognise the client's own value. */
  readonly client: string | undefined;
  readonly retry: boolean;
  /** The hash of the caller's request id and payload, if it gave a request id. */
  readonly tag?: Uint8Array;
}

/** Maximum bytes of a client's payload: the limit for a value, minus room for the entry's other fields. */
export const PAYLOAD_BYTES_MAX = LIMITS.valueBytesMax - 64 * 1024;

/**
 * Maximum bytes of a store's command. It exceeds `PAYLOAD_BYTES_MAX`, because a command wraps a client request of that
 * size in further fields.
 */
const STORE_COMMAND_BYTES_MAX = LIMITS.valueBytesMax - 16 * 1024;

export function readProposeRequest(m: ProposeRequest): ValidatedProposal {
  const protocol = readProtocol(m.protocol);
  const client = m.client.length === 0 ? undefined : clientId(m.client, 'client');
  const header = readClientHeader(m.header);
  const log = readProposedLog(m.log, header);
  const payload = readPayload(m.payload);
  const decree = protocol === 'basic' || m.decree;
  if (decree && protocol === 'multi') refuse('a decree is proposed with BASIC or FAST, not with MULTI');
  if (decree && (m.session !== 0 || m.sequence !== 0) && protocol === 'fast')
    refuse('a decree has no session and no sequence number');
  if (m.requestId) {
    if (decree) refuse('a decree takes no request id: it is safe to repeat without one');
    if (client !== undefined || m.session !== 0 || m.sequence !== 0)
      refuse('a proposal has either a request id or a client with a session: leave one of them out');
    const tag = requestTag(m.requestId, payload);
    return { header, log, protocol, payload, decree, place: undefined, client, retry: false, tag };
  }
  if (decree) return { header, log, protocol, payload, decree, place: undefined, client, retry: m.retry };
  if (client === undefined) {
    if (m.session !== 0 || m.sequence !== 0 || m.retry)
      refuse(
        'the proposal has a session, a sequence number or the retry mark, but no client: send the client id that opened the session',
      );
    return { header, log, protocol, payload, decree, place: undefined, client, retry: false };
  }
  const acknowledged = whole(m.acknowledged, 'acknowledged');
  const place = {
    client,
    session: whole(m.session, 'session'),
    sequence: readSequence(m.sequence, 1, acknowledged),
    acknowledged,
  };
  return { header, log, protocol, payload, decree, place, client, retry: m.retry };
}

export function readOpenSessionRequest(m: OpenSessionRequest): {
  header: Header;
  log: string;
  client: string;
  protocol: 'multi' | 'fast';
} {
  const protocol = readProtocol(m.protocol);
  if (protocol === 'basic') return refuse('a session is opened with MULTI or FAST: decrees have none');
  const header = readClientHeader(m.header);
  return {
    protocol,
    header,
    log: readProposedLog(m.log, header),
    client: clientId(m.client, 'client'),
  };
}

export interface StreamHello {
  readonly header: Header;
  readonly log: string;
  /** The client id; undefined if the proposer is to generate one. */
  readonly client: string | undefined;
  /** The session to continue; undefined if the proposer is to open one. */
  readonly session: number | undefined;
}

export function readProposeStreamHello(m: ProposeStreamHello): StreamHello {
  if (readProtocol(m.protocol) !== 'multi')
    refuse('a stream proposes with MULTI: BASIC and FAST are for single proposals, for which Propose is there');
  const client = m.client.length === 0 ? undefined : clientId(m.client, 'hello.client');
  if (client === undefined && m.session !== undefined)
    refuse('hello.session needs hello.client, the client that opened it');
  const header = readClientHeader(m.header);
  return {
    header,
    log: readProposedLog(m.log, header),
    client,
    session: m.session === undefined ? undefined : whole(m.session, 'hello.session'),
  };
}

export interface ValidatedProposals {
  readonly firstSequence: number;
  readonly payloads: readonly Uint8Array[];
  readonly acknowledged: number;
  readonly retry: boolean;
  readonly progress: boolean;
  /** For each payload, the hash of its request id and value. */
  readonly tags?: readonly Uint8Array[];
}

export function readProposals(m: Proposals, log: string): ValidatedProposals {
  if (m.payloads.length === 0) refuse('proposals.payloads is empty: at least one value is needed');
  const acknowledged = whole(m.acknowledged, 'proposals.acknowledged');
  const firstSequence = readSequence(m.firstSequence, m.payloads.length, acknowledged);
  for (const payload of m.payloads) {
    const isLargeCommand =
      payload.length > PAYLOAD_BYTES_MAX && payload.length <= STORE_COMMAND_BYTES_MAX && isStoreLog(log);
    if (!isLargeCommand) readPayload(payload);
  }
  const demand = { firstSequence, payloads: m.payloads, acknowledged, retry: m.retry, progress: m.progress };
  return m.requests === undefined ? demand : { ...demand, tags: readTags(m.requests, m.payloads.length, log) };
}

function readTags(bytes: Uint8Array, count: number, log: string): Uint8Array[] {
  if (!log.startsWith(MACHINE_LOG_PREFIX))
    refuse('proposals.requests is for learners: a stream has a session, and needs no request ids');
  if (bytes.length !== count * TAG_BYTES) refuse(`proposals.requests needs ${TAG_BYTES} bytes for each payload`);
  return Array.from({ length: count }, (_, at) => bytes.subarray(at * TAG_BYTES, (at + 1) * TAG_BYTES));
}

/**
 * Validates the name of a log that the caller wants to propose to. Only learners may propose to the logs of state
 * machines, because they validate each command first.
 */
function readProposedLog(log: string, { role }: Header): string {
  if (role !== 'learner') return readClientLog(log);
  if (!logName(log).startsWith(MACHINE_LOG_PREFIX))
    refuse(`a learner proposes to the logs of state machines only, not to ${JSON.stringify(log)}`);
  return log;
}

/**
 * Returns the client id, in hex, for a 32-byte key or a plain 16-byte id. A plain id is refused if it is reserved for
 * proposers or was derived from a key.
 */
function clientId(bytes: Uint8Array, field: string): string {
  if (bytes.length === CLIENT_KEY_BYTES) return clientIdOf(bytes);
  if (bytes.length !== ID_BYTES) refuse(`${field} has ${bytes.length} bytes: 32 are needed for a key, or 16 for an id`);
  const id = hexOf(bytes, ID_BYTES, field);
  if (id.startsWith(RESERVED_CLIENT_PREFIX))
    refuse(
      `${field} ${id} belongs to a proposer, which uses it for proposals without an id: draw 32 random bytes of your own`,
    );
  if (needsKey(id)) refuse(`${field} ${id} was derived from a key: send the 32 bytes of the key instead`);
  return id;
}

/** Validates a log name from a client, and refuses the names of Synod's internal logs. */
export function readClientLog(log: string): string {
  if (logName(log).startsWith(RESERVED_LOG_PREFIX))
    refuse(
      `the log's name ${JSON.stringify(log)} begins with ${RESERVED_LOG_PREFIX}: such logs belong to Synod itself`,
    );
  return log;
}

/** Validates the name of a log whose leader an operator wants to move. It must be a client's log or a store's. */
export function readMovableLog(log: string): string {
  return isStoreLog(log) ? logName(log) : readClientLog(log);
}

/** Validates a range of slots. An undefined `to` means the end of the log. */
export function readRange(from: number, to: number | undefined): { from: number; to: number | undefined } {
  whole(from, 'from');
  return { from, to: to === undefined ? undefined : notBelow(whole(to, 'to'), from, 'to', 'from') };
}

/** Validates a client's value, which must have 1 to `PAYLOAD_BYTES_MAX` bytes. */
export function readPayload(payload: Uint8Array): Uint8Array {
  if (payload.length === 0) refuse('the value is empty: at least one byte is needed');
  if (payload.length > PAYLOAD_BYTES_MAX)
    throw new SynodError(
      'INVALID_ARGUMENT',
      `the value has ${payload.length} bytes: the limit is ${PAYLOAD_BYTES_MAX} bytes (1.5 MiB); it is fixed, the same for every cluster, and no setting`,
    ).because('value-too-large');
  return payload;
}

function readSequence(first: number, count: number, acknowledged: number): number {
  if (whole(first, 'sequence') < 1) refuse('sequence is 0: numbers of a session begin at 1');
  if (first <= acknowledged)
    refuse(`sequence ${first} is not above ${acknowledged}, up to which the client acknowledged its answers`);
  const last = first + count - 1;
  if (last > LIMITS.sequenceMax)
    refuse(`sequence ${last} is above ${LIMITS.sequenceMax}, where the numbers of a session end: open a new one`);
  if (last - acknowledged > LIMITS.sessionWindow)
    refuse(
      `sequence ${last} is ${last - acknowledged} above the acknowledged ${acknowledged}: the window of a session is ${String(LIMITS.sessionWindow)}`,
    );
  return first;
}

function readProtocol(protocol: number): Protocol {
  if (protocol === 0) return 'multi';
  return PROTOCOLS[protocol] ?? refuse(`protocol is ${protocol}: BASIC (1), MULTI (2) or FAST (3) is needed`);
}
