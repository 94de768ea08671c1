import { SynodError } from '../../base/errors.ts';

/** What clients may use of a server. */
export interface ServerLimits {
  /** Connections in all, and from one address. More are closed, or take the place of another (`Places`). Default 10,000 and 5,000. */
  readonly connectionsMax: number;
  readonly connectionsPerAddressMax: number;
  /** Connections beyond these limits that may still show who they are. Default 200. */
  readonly guestsMax: number;
  /** Connections beyond these limits of callers that always have a place. Default 1,000. */
  readonly reserveMax: number;
  /** Calls of one connection, with those that their callers gave up and that are still at work. Default 1,024. */
  readonly callsPerConnectionMax: number;
  /** Header fields of one request, and their bytes. Default 100 and 16 KiB. */
  readonly headersMax: number;
  readonly headerBytesMax: number;
  /** Bytes of one message. Default 4 MiB. */
  readonly messageBytesMax: number;
  /** Bytes of requests that are not complete, of whole answers that wait, and in sockets, of all connections together. Default 256 MiB each. */
  readonly unfinishedBytesMax: number;
  /** Bytes that one caller may send on a stream before they are taken, and on a connection. Default 1 MiB and 16 MiB. */
  readonly streamWindowBytes: number;
  readonly connectionWindowBytes: number;
  /** Bytes of answers that wait for a caller who does not read, before nothing more is read from it. Default 1 MiB. */
  readonly queueBytesMax: number;
  /** Resets, pings, settings, and frames without content that one connection may send in a second. Default 5,000. */
  readonly strikesPerSecondMax: number;
  /** Milliseconds until a connection must have sent its first request, and a request must be complete. Default 20,000 and 60,000. */
  readonly firstRequestMsMax: number;
  readonly requestMsMax: number;
  /** Milliseconds after which a connection that takes nothing of what waits for it is cut off. Default 20,000. */
  readonly stallMsMax: number;
  /** Milliseconds of silence after which the caller is pinged, and how long its answer may take, which comes after everything sent before. Default 10,000 and 20,000. */
  readonly keepaliveMs: number;
  readonly keepaliveAnswerMsMax: number;
  /** Milliseconds after which a connection without calls, and one of any kind, takes no more calls. Default: never. */
  readonly idleMsMax: number;
  readonly ageMsMax: number;
}

export const SERVER_LIMITS: ServerLimits = {
  connectionsMax: 10_000,
  connectionsPerAddressMax: 5_000,
  guestsMax: 200,
  reserveMax: 1_000,
  callsPerConnectionMax: 1_024,
  headersMax: 100,
  headerBytesMax: 16 * 1024,
  messageBytesMax: 4 * 1024 * 1024,
  unfinishedBytesMax: 256 * 1024 * 1024,
  streamWindowBytes: 1024 * 1024,
  connectionWindowBytes: 16 * 1024 * 1024,
  queueBytesMax: 1024 * 1024,
  strikesPerSecondMax: 5_000,
  firstRequestMsMax: 20_000,
  requestMsMax: 60_000,
  stallMsMax: 20_000,
  keepaliveMs: 10_000,
  keepaliveAnswerMsMax: 20_000,
  idleMsMax: Infinity,
  ageMsMax: Infinity,
};

/** The limits that people meet: so they are called in messages, in metrics, and as settings of a role. */
export const LIMIT_NAMES = {
  connectionsMax: 'connections.max',
  connectionsPerAddressMax: 'connections.address.max',
  callsPerConnectionMax: 'connection.calls.max',
  strikesPerSecondMax: 'connection.frames.max',
  headersMax: 'headers.max',
  headerBytesMax: 'headers.size.max',
  unfinishedBytesMax: 'requests.size.max',
  queueBytesMax: 'answers.size.max',
  firstRequestMsMax: 'first.request.time',
  requestMsMax: 'request.time',
  stallMsMax: 'stall.time',
} as const satisfies Partial<Record<keyof ServerLimits, string>>;

export type LimitSetting = (typeof LIMIT_NAMES)[keyof typeof LIMIT_NAMES];

/** Further limits, as messages and metrics call them. Only the first is a setting. */
export const OTHER_LIMIT_NAMES = [
  'store.read.time',
  'http1.headers.size.max',
  'snapshots.max',
  'subscribers.size.max',
  'members.connections.max',
  'members.calls.max',
  'members.streams.max',
  'members.requests.size.max',
  'members.hello.time',
] as const;

/** Why something was refused: a limit, a full heap or memory, what broke the protocol, or TLS (no handshake, or a certificate that is not taken). */
export type Refusal = LimitSetting | (typeof OTHER_LIMIT_NAMES)[number] | 'heap' | 'memory' | 'protocol' | 'tls';

/** A call or stream that ends with this has given way to others, and is counted under its limit. */
export class GaveWay extends SynodError {
  readonly limit: Refusal;

  constructor(limit: Refusal, message: string, code: SynodError['code'] = 'UNAVAILABLE') {
    super(code, message);
    this.limit = limit;
  }
}
