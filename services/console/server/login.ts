/** Who asks, and what they may do. The console calls members in its own name, so it must admit nobody whom they would give less. */
import { createHash, randomBytes, timingSafeEqual } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { TLSSocket } from 'node:tls';
import type { Identities } from '../../../shared/rpc/tls/identity.ts';
import { knownAt } from '../../../shared/rpc/tls/membership.ts';
import { STORE_USER_HEADER } from '../api/protocol.ts';
import type { Right, StoreUser } from '../api/protocol.ts';
import { Refusal } from './guard.ts';

export interface User {
  /** For the log. */
  readonly name: string;
  readonly rights: readonly Right[];
}

/** Users who sign in with their certificates. */
export interface CertifiedUsers {
  readonly identities: Identities;
  /** Whether the console itself sees no more than a reader. */
  readonly admitsReaders: boolean;
}

export interface LoginOptions {
  readonly rights: readonly Right[];
  /** Default: drawn, unless users sign in with certificates. */
  readonly token: string | undefined;
  readonly users: CertifiedUsers | undefined;
}

export interface Login {
  readonly drawnToken: string | undefined;
  /** Throws a Refusal with the status 401. */
  readonly userOf: (request: IncomingMessage) => User;
}

export function loginOf({ rights, token: given, users }: LoginOptions): Login {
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
      const { name, isOperator } = certified(socket, users);
      return { name: `${name} ${from}`, rights: isOperator ? rights : [] };
    }
    throw refusal("sign in with the console's token");
  };
  return { drawnToken: isDrawn ? token : undefined, userOf };
}

/** The store checks this login, not the console. */
export function parseStoreUser({ headers }: IncomingMessage): StoreUser | undefined {
  const given = headers[STORE_USER_HEADER];
  if (typeof given !== 'string') return undefined;
  const fields = new URLSearchParams(given);
  return { name: fields.get('name') ?? '', password: fields.get('password') ?? '' };
}

function certified(socket: TLSSocket, users: CertifiedUsers): { name: string; isOperator: boolean } {
  const known = knownAt(socket, users.identities);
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

/** Digests have equal lengths, so that the time of a comparison does not even tell the length of the token. */
function digestOf(token: string): Buffer {
  return createHash('sha256').update(token).digest();
}

function refusal(message: string): Refusal {
  return new Refusal(401, 'UNAUTHENTICATED', message);
}
