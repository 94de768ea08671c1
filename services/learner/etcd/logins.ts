/**
 * The tokens that this learner accepts for a store. As in etcd, a token is random, and ends at a learner five minutes after its last
 * use there. Every learner hears of a login through the log, which holds only the token's hash, so no disk or backup can yield one.
 */
import type { Clock } from '#shared/base/clock.ts';
import { sha256 } from '#shared/base/sha256.ts';
import type { Outcome } from '#shared/kv/apply.ts';
import { Refusal } from '#shared/kv/errors.ts';
import type { Users } from '#shared/kv/users.ts';
import { encodeText } from '#shared/machine/json.ts';

export const TOKEN_MS = 300_000;

export interface Login {
  readonly user: string;
  /** The revision of users and roles at which the password was checked. */
  readonly revision: number;
}

export class Logins {
  readonly #clock: Clock;
  /** The logins by the hash of their token, least recently used first. */
  readonly #logins = new Map<string, Login & { usedAt: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Records the logins in a command that was just applied. Old commands are ignored, so that a learner that is catching
   * up does not revive expired tokens.
   */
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

  /**
   * Looks up a token and extends its life. Returns undefined if it is unknown here or has expired. The caller must
   * still check that the user's password has not changed.
   */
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
 * Whether a token that is unknown here may come from a login that this learner has not applied yet. The revision in the
 * token is not trusted: it only avoids a needless barrier for tokens that predate the last change of users.
 */
export function mayBeNewer(token: string, { revision }: Users): boolean {
  return Number(token.split('.')[1]) >= revision;
}
