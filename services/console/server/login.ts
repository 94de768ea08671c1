/**
 * Authenticates users and determines their rights. The console calls members with its own credentials, so it must not
 * admit a user to whom the members would grant less access than they grant the console.
 */
import { createHash, randomBytes, timingSafeEqual } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { TLSSocket } from 'node:tls';
import type { Identities } from '#shared/rpc/tls/identity.ts';
import { identifyBySpiffeId } from '#shared/rpc/tls/membership.ts';
import { STORE_USER_HEADER } from '../api/protocol.ts';
import type { Right, StoreUser } from '../api/protocol.ts';
import { Refusal } from './guard.ts';

export interface User {
  /** A description of the user for the log. */
  readonly name: string;
  readonly rights: readonly Right[];
}

/** The rules for users who sign in with certificates. */
export interface CertifiedUsers {
  readonly identities: Identities;
  /**
   * Whether users with a reader's certificate may sign in. True only if the console itself has no more access than a
   * reader.
   */
  readonly admitsReaders: boolean;
}

export interface LoginOptions {
  readonly rights: readonly Right[];
  /** The sign-in token. If undefined, a random one is generated, unless users sign in with certificates. */
  readonly token: string | undefined;
  readonly users: CertifiedUsers | undefined;
}

export interface Login {
  readonly drawnToken: string | undefined;
  /** Authenticates a request. Throws a Refusal with status 401 if that fails. */
  readonly userOf: (request: IncomingMessage) => User;
}

export function createLogin({ rights, token: given, users }: LoginOptions): Login {
  const isDrawn = given === undefined && users === undefined;
  const token = isDrawn ? randomBytes(18).toString('base64url') : given;
  const userOf = ({ headers, socket }: IncomingMessage): User => {
    const from = `at ${socket.remoteAddress ?? 'an unknown address'}`;
    const [, shown] = /^Bearer (.*)$/i.exec(headers.authorization ?? '') ?? [];
    if (shown !== undefined) {
      if (token === undefined || !timingSafeEqual(digestOf(shown), digestOf(token)))
        throw refusal('the token is not that of this console; one that it drew itself lasts until it stops');
      return { name: `the holder of the token ${from}`, rights };
    }
    if (users !== undefined && socket instanceof TLSSocket) {
      const { name, isOperator } = authenticateCertificate(socket, users);
      return { name: `${name} ${from}`, rights: isOperator ? rights : [] };
    }
    throw refusal("sign in with the console's token");
  };
  return { drawnToken: isDrawn ? token : undefined, userOf };
}

/** Reads the store credentials from the request's header. The store verifies them; the console does not. */
export function parseStoreUser({ headers }: IncomingMessage): StoreUser | undefined {
  const given = headers[STORE_USER_HEADER];
  if (typeof given !== 'string') return undefined;
  const fields = new URLSearchParams(given);
  return { name: fields.get('name') ?? '', password: fields.get('password') ?? '' };
}

function authenticateCertificate(socket: TLSSocket, users: CertifiedUsers): { name: string; isOperator: boolean } {
  const known = identifyBySpiffeId(socket, users.identities);
  if ('unknown' in known) throw refusal(`the user is unknown: ${known.unknown}`);
  const { role, name } = known.caller;
  if (role === 'operator' || (role === 'reader' && users.admitsReaders))
    return { name, isOperator: role === 'operator' };
  const why =
    role === 'reader'
      ? ": it shows more than a reader may see. One with a reader's --tls-cert and no --user admits readers"
      : '';
  throw refusal(`this console does not admit ${name}${why}`);
}

/**
 * Tokens are compared by their hashes, which have equal length, so the comparison time does not reveal even the token's
 * length.
 */
function digestOf(token: string): Buffer {
  return createHash('sha256').update(token).digest();
}

function refusal(message: string): Refusal {
  return new Refusal(401, 'UNAUTHENTICATED', message);
}
