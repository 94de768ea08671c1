/** Errors as the caller of a member sees them: which address was called, where to call instead, and whether the call may have taken effect (R15). */
import { SynodError, shortened } from '../base/errors.ts';
import type { Code, Outcome } from '../base/errors.ts';
import { OUTCOME_TRAILER, errorOf } from '../wire/status.ts';
import type { ReceivedStatus } from '../wire/status.ts';

export interface ErrorPlace {
  /** The address that was called; empty if none was. */
  readonly address?: string;
  /** host:port of the proposer to try instead. */
  readonly leader?: string | undefined;
  /** Nobody took the connection: the request was not sent. */
  readonly unreachable?: boolean;
  /** Nobody answered in time: this end of the call made the error, and it says nothing of why. */
  readonly silent?: boolean;
  readonly cause?: unknown;
}

/**
 * What a call rejects with. `message` begins with the cause. `code` is the name of a gRPC status, such as `UNAVAILABLE`, `DEADLINE_EXCEEDED` or
 * `INVALID_ARGUMENT`. `outcome` is `none` if the call had no effect and never will, and `unknown` if any of its tries may have had one.
 */
export class ClientError extends SynodError {
  override readonly name = 'ClientError';
  /** The address that was called last; empty if none was. */
  readonly address: string;
  /** `host:port` of the proposer to try instead, if one was named. */
  readonly leader: string | undefined;
  /** Nobody took the connection. */
  readonly unreachable: boolean;
  /** Nobody answered in time. */
  readonly silent: boolean;

  constructor(code: Code, message: string, outcome: Outcome, place: ErrorPlace = {}) {
    super(code, message, outcome, place.cause);
    this.address = place.address ?? '';
    this.leader = place.leader;
    this.unreachable = place.unreachable ?? false;
    this.silent = place.silent ?? false;
  }

  /** The connection was refused: nobody is there. Silence alone does not say so. */
  get refused(): boolean {
    return this.unreachable && !this.silent;
  }

  /** The same error with another outcome: that of all tries together. @internal */
  withOutcome(outcome: Outcome): ClientError {
    if (this.outcome === outcome) return this;
    const { address, leader, unreachable, silent } = this;
    return new ClientError(this.code, this.message, outcome, { address, leader, unreachable, silent, cause: this });
  }
}

/** What grpc-js says of a call that it gave to no connection, because there was none to give it to. */
const NOT_SENT = /^(No connection established|Name resolution failed|Failed to connect)/;

/** What it says of a call that waited for a connection until its deadline. */
const NEVER_SENT = /waiting for name resolution|Waiting for LB pick/;

/** What it says of a call that a server did not take, because it stops or has too many. */
const REFUSED = 'Stream refused by server';

/** What it says where the connection ended, and also where it gave the connection up because a ping had no answer in time. */
const DROPPED = 'Connection dropped';

/** What it says, as INTERNAL, where a server that had announced its stop resets the connection. */
const RESET_AFTER_GOAWAY = 'Received RST_STREAM with code 0 ';

/** What it says of a call that still waited for a connection when this process gave the attempt up. */
const GIVEN_UP = 'Channel closed before call started';

/** What it passes on from the socket, or from HTTP/2, where a call broke off. */
const BROKEN = /^((read|write) E[A-Z]+$|Write (error|failed)|Received RST_STREAM)/;

/** What a server of ours says of a method that it does not have (`shared/rpc/server/requests.ts`). Others say so without an outcome. */
const NO_METHOD = 'there is no method ';

/** What it says of a request that has no bytes: no other try would have. */
const NO_BYTES = 'Request message serialization failure';

/** What it says where it got a connection on which nobody speaks HTTP/2. */
const NO_GRPC = /protocol error|parse error|PROTOCOL_ERROR/i;
/** The fault in the middle of its text. A moment of time may follow, and how the name was resolved. */
const LAST_ERROR = /Last error: (.*?)(?: \(\d{4}-\d\d-\d\dT[^)]*\))?\. Resolution note/;

/** The reader of statuses for a connection to this address, where a member of this role should be. */
export function errorReader(
  address: string,
  role = 'member of a cluster',
  tlsSetting = 'tls.ca, --tls-ca or SYNOD_TLS_CA',
): (status: ReceivedStatus) => ClientError {
  return (status) => {
    const { error, leader } = errorOf(status);
    if (error.code === 'UNAVAILABLE' && NOT_SENT.test(status.details))
      return new ClientError('UNAVAILABLE', notSent(address, status.details, tlsSetting), 'none', {
        address,
        unreachable: true,
        cause: error,
      });
    if (error.code === 'UNAVAILABLE' && status.details.startsWith(REFUSED))
      return new ClientError(
        'UNAVAILABLE',
        `${address} takes no more calls now: it is stopping, or has too many`,
        'none',
        {
          address,
          cause: error,
        },
      );
    if (error.code === 'UNAVAILABLE' && status.details === DROPPED)
      return new ClientError(
        error.code,
        `the connection to ${address} ended, or a ping had no answer in time: one of its ends, or the network, is down or overloaded`,
        error.outcome,
        { address, cause: error },
      );
    if (error.code === 'UNAVAILABLE' && status.details === GIVEN_UP)
      return new ClientError(error.code, `the attempt to connect to ${address} was given up`, error.outcome, {
        address,
        cause: error,
      });
    if (status.get(OUTCOME_TRAILER) === undefined && BROKEN.test(status.details))
      return new ClientError(
        status.details.startsWith(RESET_AFTER_GOAWAY) ? 'UNAVAILABLE' : error.code,
        `the call to ${address} broke off (${error.message}): the process there may have ended, or the network has failed`,
        error.outcome,
        { address, cause: error },
      );
    if (error.code === 'DEADLINE_EXCEEDED' && NEVER_SENT.test(status.details))
      return new ClientError('UNAVAILABLE', `nobody answers at ${address}: no connection in time`, 'none', {
        address,
        unreachable: true,
        silent: true,
        cause: error,
      });
    if (error.code === 'INTERNAL' && status.details.startsWith(NO_BYTES))
      return new ClientError('INVALID_ARGUMENT', status.details, 'none', { address, cause: error });
    const isOther = status.get(OUTCOME_TRAILER) === undefined || status.details.startsWith(NO_METHOD);
    if (error.code === 'UNIMPLEMENTED' && isOther)
      return new ClientError(error.code, `what answers at ${address} is not ${a(role)} (${status.details})`, 'none', {
        address,
        cause: error,
      });
    // A member's own refusal carries its outcome; a deadline without one was noticed here.
    if (error.code === 'DEADLINE_EXCEEDED' && status.get(OUTCOME_TRAILER) === undefined)
      return new ClientError(error.code, `${address} did not answer in time`, 'unknown', {
        address,
        silent: true,
        cause: error,
      });
    return new ClientError(error.code, error.message, error.outcome, { address, leader, cause: error });
  };
}

/** Adds the address that was `called` to errors about connecting. With TLS, it is not the one that people have configured. */
export function namingPort(
  read: (status: ReceivedStatus) => SynodError,
  called: string,
): (status: ReceivedStatus) => SynodError {
  return (status) => {
    const error = read(status);
    if (!(error instanceof ClientError) || !error.refused) return error;
    const { code, message, outcome, address, cause } = error;
    return new ClientError(code, `${message} (with TLS, members call it at ${called})`, outcome, {
      address,
      unreachable: true,
      cause,
    });
  };
}

function notSent(address: string, details: string, tlsSetting: string): string {
  if (details.includes('ECONNREFUSED')) return `nobody answers at ${address}: the connection is refused`;
  if (NO_GRPC.test(details))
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
  // There is no error where the other end closed the connection.
  if (last === 'null') return `nobody answers at ${address}: the connection ended`;
  return `nobody answers at ${address}: ${last === 'Failed to connect' ? `the connection is cut at once; does it need TLS (${tlsSetting})? If TLS is set, see that server's warnings` : shortened(last, 200)}`;
}

function a(noun: string): string {
  return `${/^[aeiou]/.test(noun) ? 'an' : 'a'} ${noun}`;
}
