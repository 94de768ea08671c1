/** Checks the requests of clients to ProposerService and LearnerService, with every limit (R15: outcome none). */
import { SynodError } from '../../base/errors.ts';
import { LIMITS, RESERVED_CLIENT_PREFIX, RESERVED_LOG_PREFIX } from '../../base/limits.ts';
import { CLIENT_KEY_BYTES, clientIdOf, needsKey } from '../../machine/client-id.ts';
import { MACHINE_LOG_PREFIX } from '../../machine/machines.ts';
import { requestTag, TAG_BYTES } from '../../machine/requests.ts';
import { isStoreLog } from '../../machine/stores.ts';
import type { Proposals, ProposeStreamHello } from '../gen/synod/v1/proposer.ts';
import type { OpenSessionRequest, ProposeRequest } from '../gen/synod/v1/proposer_service.ts';
import { hexOf, ID_BYTES, logName, notBelow, refuse, whole } from './fields.ts';
import { readClientHeader } from './header.ts';
import type { Header } from './header.ts';

/** The protocols that clients can ask for, by the numbers of the enum. */
export const PROTOCOLS = [undefined, 'basic', 'multi', 'fast'] as const;
export type Protocol = 'basic' | 'multi' | 'fast';

/** The place of a proposal in a session. */
export interface SessionPlace {
  /** 32 hex digits. */
  readonly client: string;
  readonly session: number;
  /** Starts at 1. */
  readonly sequence: number;
  readonly acknowledged: number;
}

export interface ProposeDemand {
  readonly header: Header;
  readonly log: string;
  readonly protocol: Protocol;
  readonly payload: Uint8Array;
  /** The value is for slot 0. Always true for BASIC, never for MULTI. */
  readonly decree: boolean;
  /** Undefined: the proposer uses its own session. */
  readonly place: SessionPlace | undefined;
  /** Only for decrees: the client that wants to recognise its value, 32 hex digits. */
  readonly client: string | undefined;
  readonly retry: boolean;
  /** The tag of the caller's request id, if it gave one. */
  readonly tag?: Uint8Array;
}

/** Bytes of a payload: the limit for a value, less its envelope. */
export const PAYLOAD_BYTES_MAX = LIMITS.valueBytesMax - 64 * 1024;

/** The command of a store holds a request of that size, and takes most of the envelope for what it has beside it. */
const STORE_COMMAND_BYTES_MAX = LIMITS.valueBytesMax - 16 * 1024;

export function readProposeRequest(m: ProposeRequest): ProposeDemand {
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
  /** Undefined: the proposer generates one. */
  readonly client: string | undefined;
  /** Undefined: the proposer opens one. */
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

export interface ProposalsDemand {
  readonly firstSequence: number;
  readonly payloads: readonly Uint8Array[];
  readonly acknowledged: number;
  readonly retry: boolean;
  readonly progress: boolean;
  /** The tag of a request for each payload. */
  readonly tags?: readonly Uint8Array[];
}

export function readProposals(m: Proposals, log: string): ProposalsDemand {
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

/** A log that the caller may propose to: only learners propose to the logs of state machines, because they check each command first. */
function readProposedLog(log: string, { role }: Header): string {
  if (role !== 'learner') return readClientLog(log);
  if (!logName(log).startsWith(MACHINE_LOG_PREFIX))
    refuse(`a learner proposes to the logs of state machines only, not to ${JSON.stringify(log)}`);
  return log;
}

/** The id for what a client sent: a key, or an id that belongs neither to a key nor to a proposer. */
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

/** A log that clients may use: not an internal one. */
export function readClientLog(log: string): string {
  if (logName(log).startsWith(RESERVED_LOG_PREFIX))
    refuse(
      `the log's name ${JSON.stringify(log)} begins with ${RESERVED_LOG_PREFIX}: such logs belong to Synod itself`,
    );
  return log;
}

/** A log whose leader an operator may move: that of a client, or of a store. */
export function readMovableLog(log: string): string {
  return isStoreLog(log) ? logName(log) : readClientLog(log);
}

/** A range of slots; `to` undefined means the end of the log. */
export function readRange(from: number, to: number | undefined): { from: number; to: number | undefined } {
  whole(from, 'from');
  return { from, to: to === undefined ? undefined : notBelow(whole(to, 'to'), from, 'to', 'from') };
}

/** A client's value: at least one byte, at most `PAYLOAD_BYTES_MAX`. */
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
