/**
 * The tokens that this learner accepts for a store. As in etcd, a token is random, and ends at a learner five minutes after its last
 * use there. Every learner hears of a login through the log, which holds only the token's hash, so no disk or backup can yield one.
 */
import type { Clock } from '../../../shared/base/clock.ts';
import { sha256 } from '../../../shared/base/sha256.ts';
import type { Outcome } from '../../../shared/kv/apply.ts';
import { Refusal } from '../../../shared/kv/errors.ts';
import type { Users } from '../../../shared/kv/users.ts';
import { encodeText } from '../../../shared/machine/json.ts';

export const TOKEN_MS = 300_000;

export interface Login {
  readonly user: string;
  /** The revision of users and roles at which the password was checked. */
  readonly revision: number;
}

export class Logins {
  readonly #clock: Clock;
  /** By the hash of the token, in the order of their last use. */
  readonly #logins = new Map<string, Login & { usedAt: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Notes the logins of a command that was just applied, unless it is old: a learner that catches up must not revive their tokens. */
  add({ requests, results, unixMs }: Outcome, nowUnixMs: number): void {
    if (nowUnixMs - unixMs >= TOKEN_MS) return;
    for (const [at, { request, user, loginRevision }] of requests.entries()) {
      if (request?.$case !== 'login' || results[at] instanceof Refusal) continue;
      const usedAt = this.#clock.now();
      for (const [hash, login] of this.#logins)
        if (usedAt - login.usedAt < TOKEN_MS) break;
        else this.#logins.delete(hash);
      this.#logins.set(request.value.toBase64(), { user, revision: Number(loginRevision), usedAt });
    }
  }

  /** Undefined for a token that is unknown here or has expired. A new password may have ended the login all the same. */
  use(token: string): Login | undefined {
    const hash = hashToken(token).toBase64();
    const [login, now] = [this.#logins.get(hash), this.#clock.now()];
    this.#logins.delete(hash);
    if (login === undefined || now - login.usedAt >= TOKEN_MS) return undefined;
    login.usedAt = now;
    this.#logins.set(hash, login);
    return login;
  }
}

export function makeToken(random: Uint8Array, { revision }: Users): string {
  return `${random.toBase64({ alphabet: 'base64url', omitPadding: true })}.${revision}`;
}

export function hashToken(token: string): Uint8Array {
  return sha256(encodeText(token));
}

/**
 * Whether a token that is unknown here may come from a login that this learner has not applied yet. The revision in it proves
 * nothing. It only spares the wait to clients that show a token from before the last change of users.
 */
export function mayBeNewer(token: string, { revision }: Users): boolean {
  return Number(token.split('.')[1]) >= revision;
}
