/**
 * Errors as the caller of a member sees them. Each says which address was called, where to call instead, and whether
 * the call may have taken effect (R15).
 */
import { SynodError, shortened } from '#shared/base/errors.ts';
import type { Code, Outcome } from '#shared/base/errors.ts';
import type { Reason } from '#shared/base/reasons.ts';
import { STATUS } from './server/response-headers.ts';
import { OUTCOME_TRAILER, errorOf } from '#shared/wire/status.ts';
import type { ReceivedStatus } from '#shared/wire/status.ts';

export interface ErrorDetails {
  /** The address that was called; empty if none was. */
  readonly address?: string;
  /** host:port of the proposer to try instead. */
  readonly leader?: string | undefined;
  /** True if no connection could be made, so the request was never sent. */
  readonly unreachable?: boolean;
  /** True if the call timed out. The error was created on the caller's side, so the cause is unknown. */
  readonly silent?: boolean;
  readonly cause?: unknown;
}

/**
 * The error with which a call rejects. `message` begins with the cause. `code` is the name of a gRPC status, such as
 * `UNAVAILABLE`, `DEADLINE_EXCEEDED` or `INVALID_ARGUMENT`. `outcome` is `none` if the call had no effect and never
 * will, and `unknown` if any attempt may have had one.
 */
export class ClientError extends SynodError {
  override readonly name = 'ClientError';
  /** The address that was called last; empty if none was. */
  readonly address: string;
  /** `host:port` of the proposer to try instead, if one was named. */
  readonly leader: string | undefined;
  /** True if no connection could be made. */
  readonly unreachable: boolean;
  /** True if no response arrived in time. */
  readonly silent: boolean;

  constructor(code: Code, message: string, outcome: Outcome, details: ErrorDetails = {}) {
    super(code, message, outcome, details.cause);
    this.address = details.address ?? '';
    this.leader = details.leader;
    this.unreachable = details.unreachable ?? false;
    this.silent = details.silent ?? false;
  }

  /**
   * True if the connection attempt failed outright, as when nothing listens at the address. False after a mere timeout.
   */
  get refused(): boolean {
    return this.unreachable && !this.silent;
  }

  /**
   * Returns this error with a different outcome, such as the combined outcome of all attempts.
   * @internal
   */
  withOutcome(outcome: Outcome): ClientError {
    return this.outcome === outcome ? this : this.with({ outcome });
  }

  /**
   * Returns a copy with the given fields changed, and with this error as its cause.
   * @internal
   */
  with(other: { readonly code?: Code; readonly message?: string; readonly outcome?: Outcome }): ClientError {
    const { code = this.code, message = this.message, outcome = this.outcome } = other;
    const { address, leader, unreachable, silent } = this;
    return new ClientError(code, message, outcome, { address, leader, unreachable, silent, cause: this });
  }
}

/** Details of the called member, for error messages. */
interface Callee {
  readonly address: string;
  readonly role: string;
  readonly tlsSetting: string;
}

/**
 * How to interpret a status that came from the transport instead of from a Synod handler. A missing field keeps the
 * status's own code, text or outcome.
 */
interface Meaning extends Pick<ErrorDetails, 'unreachable' | 'silent'> {
  readonly code?: Code;
  readonly outcome?: Outcome;
  readonly reason?: Reason;
  readonly message?: (callee: Callee, text: string) => string;
}

const NOT_SENT: Meaning = { outcome: 'none', unreachable: true, message: whyNotSent };
const BROKEN: Meaning = {
  message: ({ address }, text) =>
    `the call to ${address} broke off (${text}): the process there may have ended, or the network has failed`,
};
export const UNREADABLE = {
  message: ({ address }: Pick<Callee, 'address'>) =>
    `${address} gave an answer that cannot be read, or an error without a text`,
};
const OTHER_ROLE: Meaning = {
  message: ({ address, role }, text) =>
    `what answers at ${address} is not ${/^[aeiou]/.test(role) ? 'an' : 'a'} ${role} (${text})`,
};

function failed(code: number, details: string): ReceivedStatus {
  return { code, details, get: () => undefined };
}

/**
 * The statuses that `Channel` creates for local failures. They copy the wording of grpc-js, so that `TRANSPORT`
 * classifies the failures of both.
 */
export const FAILED = {
  name: (address: string) => failed(STATUS.unavailable, `Name resolution failed for target dns:${address}`),
  connect: (why: string) =>
    failed(STATUS.unavailable, `No connection established. Last error: ${why}. Resolution note`),
  cut: failed(STATUS.unavailable, 'Failed to connect'),
  closed: failed(STATUS.unavailable, 'Channel closed before call started'),
  dropped: failed(STATUS.unavailable, 'Connection dropped'),
  refused: failed(STATUS.unavailable, 'Stream refused by server'),
  reset: (why: string) => failed(STATUS.unavailable, `Received RST_STREAM ${why}`),
  lateConnection: failed(STATUS.deadlineExceeded, 'Waiting for LB pick'),
  late: failed(STATUS.deadlineExceeded, 'Deadline exceeded'),
  cancelled: failed(STATUS.cancelled, 'Cancelled on client'),
  unwritable: (why: string) => failed(STATUS.internal, `Request message serialization failure: ${why}`),
  unreadable: failed(STATUS.internal, ''),
  other: failed,
} as const;

/**
 * Classifies transport failures by their text, because grpc-js distinguishes them in no other way. No other code may
 * match on these texts. The first match wins.
 */
const TRANSPORT: readonly (readonly [Code | 'any', RegExp, Meaning])[] = [
  ['UNAVAILABLE', /^No connection established.*ECONNREFUSED/s, { ...NOT_SENT, reason: 'connection-refused' }],
  ['UNAVAILABLE', /^No connection established.* is revoked/s, { ...NOT_SENT, reason: 'certificate-revoked' }],
  ['UNAVAILABLE', /^Name resolution failed/, { ...NOT_SENT, reason: 'name-not-found' }],
  ['UNAVAILABLE', /^(No connection established|Failed to connect)/, NOT_SENT],
  [
    'UNAVAILABLE',
    /^Stream refused by server/,
    {
      outcome: 'none',
      message: ({ address }) => `${address} takes no more calls now: it is stopping, or has too many`,
    },
  ],
  [
    'UNAVAILABLE',
    /^Connection dropped$/,
    {
      message: ({ address }) =>
        `the connection to ${address} ended, or a ping had no answer in time: one of its ends, or the network, is down or overloaded`,
    },
  ],
  [
    'UNAVAILABLE',
    /^Channel closed before call started$/,
    { message: ({ address }) => `the attempt to connect to ${address} was given up` },
  ],
  // A reset with code 0 (NO_ERROR) comes from a server that had announced its shutdown.
  ['any', /^Received RST_STREAM with code 0 /, { ...BROKEN, code: 'UNAVAILABLE' }],
  ['any', /^((read|write) E[A-Z]+$|Write (error|failed)|Received RST_STREAM)/, BROKEN],
  [
    'DEADLINE_EXCEEDED',
    /waiting for name resolution|Waiting for LB pick/,
    {
      ...NOT_SENT,
      code: 'UNAVAILABLE',
      silent: true,
      message: ({ address }) => `nobody answers at ${address}: no connection in time`,
    },
  ],
  ['DEADLINE_EXCEEDED', /^/, { silent: true, message: ({ address }) => `${address} did not answer in time` }],
  ['INTERNAL', /^Request message serialization failure/, { code: 'INVALID_ARGUMENT', outcome: 'none' }],
  ['UNIMPLEMENTED', /^/, OTHER_ROLE],
];

/**
 * Returns a function that converts gRPC statuses from `address` into ClientErrors. `role` is the role that is expected
 * there.
 */
export function errorReader(
  address: string,
  role = 'member of a cluster',
  tlsSetting = 'tls.ca, --tls-ca or SYNOD_TLS_CA',
): (status: ReceivedStatus) => ClientError {
  return (status) => {
    const { error, leader } = errorOf(status);
    const meaning = meaningOf(status, error);
    const { code = error.code, outcome = error.outcome, reason = error.reason, message, ...details } = meaning;
    const text = message?.({ address, role, tlsSetting }, error.message) ?? error.message;
    return new ClientError(code, text, outcome, { ...details, address, leader, cause: error }).because(reason);
  };
}

function meaningOf(status: ReceivedStatus, { code }: SynodError): Meaning {
  if (status.details === '') return UNREADABLE;
  // This text comes from the HTTP/2 layer of Synod's server, which attaches no `Reason` that could be checked instead.
  if (code === 'UNIMPLEMENTED' && status.details.startsWith('there is no method ')) return OTHER_ROLE;
  // A status with an outcome trailer comes from a Synod member, so take it as it is.
  if (status.get(OUTCOME_TRAILER) !== undefined) return {};
  return TRANSPORT.find(([of, text]) => (of === code || of === 'any') && text.test(status.details))?.[2] ?? {};
}

/**
 * Wraps `read` so that errors for refused connections mention `called`, the address that was really dialled. With TLS,
 * members use a different port than the configured one.
 */
export function namingPort(
  read: (status: ReceivedStatus) => SynodError,
  called: string,
): (status: ReceivedStatus) => SynodError {
  return (status) => {
    const error = read(status);
    if (!(error instanceof ClientError) || !error.refused) return error;
    return error.with({ message: `${error.message} (with TLS, members call it at ${called})` });
  };
}

/**
 * Extracts the underlying error from a grpc-js message, without the timestamp and the resolution note that follow it.
 */
const LAST_ERROR = /Last error: (.*?)(?: \(\d{4}-\d\d-\d\dT[^)]*\))?\. Resolution note/s;

/** Translates the errors of grpc-js, Node and OpenSSL for a failed connection into a message for an operator. */
function whyNotSent({ address, tlsSetting }: Callee, details: string): string {
  if (details.includes('ECONNREFUSED')) return `nobody answers at ${address}: the connection is refused`;
  if (/protocol error|parse error|PROTOCOL_ERROR/i.test(details))
    return `what listens at ${address} does not speak gRPC: is it a member's HTTP port, or another program's?`;
  const [, last = details] = LAST_ERROR.exec(details) ?? [];
  if (/alert protocol version|unsupported protocol/.test(details))
    return `no TLS connection to ${address}: it does not speak TLS 1.3; if it is a proxy, turn that version on there`;
  if (details.includes('wrong version number'))
    return `no TLS connection to ${address}: it does not speak TLS; turn TLS on there, or connect without ${tlsSetting} and the other settings for TLS`;
  if (/self-signed certificate|unable to (verify the first|get local issuer) certificate/.test(last))
    return `no TLS connection to ${address}: its certificate is from another authority (${shortened(last.replace(/^Error: /, ''), 200)}); check that ${tlsSetting} is of this cluster`;
  if (/certificate|expected, and/.test(last))
    return `no TLS connection to ${address}: ${shortened(last.replace(/^Error: /, ''), 200)}`;
  // grpc-js prints "null" as the last error if the peer closed the connection.
  if (last === 'null') return `nobody answers at ${address}: the connection ended`;
  return `nobody answers at ${address}: ${last === 'Failed to connect' ? `the connection is cut at once; does it need TLS (${tlsSetting})? If TLS is set, see that server's warnings` : shortened(last, 200)}`;
}
