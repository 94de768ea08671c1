import { LIMITS } from '../../base/limits.ts';
import { DEFAULT_TIMING } from '../../base/timing.ts';
import type { Timing } from '../../base/timing.ts';

/** The limits of a server beside the memory budget. Times are milliseconds. */
export interface ServerLimits {
  /** More connections are closed at once. */
  readonly connectionsMax: number;
  readonly callsPerConnectionMax: number;
  /** Header fields of one request, and their bytes. */
  readonly headersMax: number;
  readonly headerBytesMax: number;
  readonly messageBytesMax: number;
  /** What a client may send on a call before its message is admitted. */
  readonly callWindowBytes: number;
  /** The same on a stream, which would be slow over a long distance with so little. */
  readonly streamWindowBytes: number;
  /** What may be on its way on a connection. It holds no call back: what arrives is given back at once. */
  readonly connectionWindowBytes: number;
  /** With so much waiting in its socket, a connection is neither written nor read. */
  readonly queueBytesMax: number;
  /** Until a connection must have sent its first request, and until a request must be complete. */
  readonly firstRequestMsMax: number;
  readonly requestMsMax: number;
  /** A client that takes nothing of what waits for it for so long is evicted. */
  readonly stallMsMax: number;
  /** Silence after which the client is pinged, and how long its answer may take, which comes after everything sent before. */
  readonly keepaliveMs: number;
  readonly keepaliveAnswerMsMax: number;
  /** After so long, a connection without calls, and one of any kind, takes no more calls. */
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

/** Why a connection or a call was refused, as messages and metrics call it. The first three are settings. */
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
