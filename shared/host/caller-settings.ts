/** What the callers of a role may use of its gRPC server. */
import { SERVER_LIMITS } from '../rpc/server/limits.ts';
import type { LIMIT_NAMES } from '../rpc/server/limits.ts';
import { duration, durationText, integer, size, sizeText } from '../process/config/values.ts';

type Limit = keyof typeof LIMIT_NAMES;

const count = (limit: Limit, describe: string, max = 1_000_000) =>
  integer({ describe, default: String(SERVER_LIMITS[limit]), min: 1, max });
const bytes = (limit: Limit, describe: string, min = 4_096) =>
  size({ describe, default: sizeText(SERVER_LIMITS[limit]), min, max: 64 * 1024 ** 3 });
const time = (limit: Limit, describe: string) =>
  duration({ describe, default: durationText(SERVER_LIMITS[limit]), min: 100, max: 3_600_000 });

/** Settings of every role, by the names that messages and metrics use. */
export const callerSettings = {
  'connections.max': count(
    'connectionsMax',
    'the maximum number of connections; with TLS, the caller with most gives way',
  ),
  'connections.address.max': count('connectionsPerAddressMax', 'the same from one address'),
  'connection.calls.max': count('callsPerConnectionMax', 'the maximum number of calls in progress on one connection'),
  'connection.frames.max': count(
    'strikesPerSecondMax',
    'the maximum number of pings, settings, cancellations and empty frames on one connection in a second',
  ),
  'headers.max': count('headersMax', 'the maximum number of header fields of a call', 10_000),
  'headers.size.max': bytes('headerBytesMax', 'the maximum size of the header fields of a call'),
  'requests.size.max': bytes(
    'unfinishedBytesMax',
    'the maximum size of all requests that have arrived in part, of all unread answers, and of all unread messages of streams',
  ),
  'answers.size.max': bytes(
    'queueBytesMax',
    'the size of unread answers at which a connection is not read any more',
    // Below what a socket itself holds, nothing says that there is room again.
    64 * 1024,
  ),
  'first.request.time': time('firstRequestMsMax', 'how long a connection may take to send its first request'),
  'request.time': time('requestMsMax', 'how long a request may take to arrive'),
  'stall.time': time('stallMsMax', 'how long a caller may take nothing of what waits for it'),
} as const satisfies Readonly<Record<(typeof LIMIT_NAMES)[Limit], unknown>>;
