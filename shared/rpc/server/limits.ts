import { LIMITS } from '#shared/base/limits.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import type { Timing } from '#shared/base/timing.ts';

/** The limits of a server, apart from the memory budget. Times are in milliseconds. */
export interface ServerLimits {
  /** Connections beyond this number are closed immediately. */
  readonly connectionsMax: number;
  readonly callsPerConnectionMax: number;
  /** Maximum number of header fields in one request, and their maximum total size. */
  readonly headersMax: number;
  readonly headerBytesMax: number;
  readonly messageBytesMax: number;
  /** The initial receive window of a call: how much a client may send before its message is admitted. */
  readonly callWindowBytes: number;
  /**
   * The receive window of a streaming call. It is larger, because a small window makes a stream slow over a long
   * distance.
   */
  readonly streamWindowBytes: number;
  /** The receive window of a connection. It never blocks a call, because it is replenished as data arrives. */
  readonly connectionWindowBytes: number;
  /** With this many unsent bytes in its socket, a connection is neither written to nor read from. */
  readonly queueBytesMax: number;
  /**
   * The time within which a new connection must send its first request, and the time within which a request must be
   * complete.
   */
  readonly firstRequestMsMax: number;
  readonly requestMsMax: number;
  /** A client that reads none of its pending data for this long is evicted. */
  readonly stallMsMax: number;
  /**
   * The silence after which a client is pinged, and the timeout for its reply. The timeout is generous, because the
   * ping is queued behind all earlier data.
   */
  readonly keepaliveMs: number;
  readonly keepaliveAnswerMsMax: number;
  /** A connection is shut down gracefully after `idleMsMax` without calls, or when it is `ageMsMax` old. */
  readonly idleMsMax: number;
  readonly ageMsMax: number;
}

export function serverLimitsOf({ stallMs, idleMs }: Timing): ServerLimits {
  return {
    connectionsMax: 10_000,
    callsPerConnectionMax: 1_024,
    headersMax: 100,
    headerBytesMax: 16 * 1024,
    messageBytesMax: LIMITS.messageBytesMax,
    callWindowBytes: 64 * 1024,
    streamWindowBytes: 256 * 1024,
    connectionWindowBytes: 16 * 1024 * 1024,
    queueBytesMax: 1024 * 1024,
    firstRequestMsMax: stallMs,
    requestMsMax: idleMs,
    stallMsMax: stallMs,
    keepaliveMs: stallMs / 2,
    keepaliveAnswerMsMax: stallMs,
    idleMsMax: Infinity,
    ageMsMax: Infinity,
  };
}

export const SERVER_LIMITS = serverLimitsOf(DEFAULT_TIMING);

/**
 * The reasons for refusing a connection or call, as they appear in logs and metrics. The first three are names of
 * settings.
 */
export const REFUSALS = [
  'memory',
  'connections.max',
  'connection.calls.max',
  'headers.max',
  'headers.size.max',
  'first.request.time',
  'request.time',
  'stall.time',
  'protocol',
  'tls',
] as const;

export type Refusal = (typeof REFUSALS)[number];
