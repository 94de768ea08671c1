/**
 * Authentication for a cluster on loopback without TLS. A caller that sends the cluster's secret is a member or an
 * operator. A caller without one is a client.
 */
import { timingSafeEqual } from 'node:crypto';
import { SynodError } from '#shared/base/errors.ts';
import { ANONYMOUS, SECRET_HOLDER } from '#shared/wire/codec/header.ts';
import type { Caller } from '#shared/wire/codec/header.ts';
import { requireRight, RIGHTS } from '#shared/wire/rights.ts';
import type { Rights } from '#shared/wire/rights.ts';
import { hostPortText } from '#shared/process/config/values.ts';
import type { HostPort } from '#shared/process/config/values.ts';
import type { CallHead } from './guard.ts';
import { OPERATOR_HEADER, SECRET_HEADER } from './keyring.ts';
import type { Membership, ServedPort } from './membership.ts';
import type { RequestHeaders } from './server/headers.ts';

export function isSecret(text: string): boolean {
  return /^[!-+--~]{16,256}$/.test(text);
}

export class MembershipSecret implements Membership {
  readonly #secret: string;
  readonly #bytes: Buffer;

  constructor(secret: string) {
    this.#secret = secret;
    this.#bytes = Buffer.from(secret);
  }

  /** Returns the channel options for calls to other members: send the secret, and only over loopback. */
  towards(): { readonly headers: Readonly<Record<string, string>>; readonly isLoopbackOnly: true } {
    return { headers: { [SECRET_HEADER]: this.#secret }, isLoopbackOnly: true };
  }

  admit(call: CallHead, rights: Rights = RIGHTS): Caller {
    const given = call.metadata(SECRET_HEADER);
    if (given === undefined) return requireRight(ANONYMOUS, call.path, rights);
    if (this.#isRight(given)) return SECRET_HOLDER;
    throw new SynodError(
      'PERMISSION_DENIED',
      'the caller sent another secret than this member has: it is that of another cluster',
    ).because('other-secret');
  }

  ports(listen: HostPort): readonly ServedPort[] {
    const members = (headers: RequestHeaders): boolean =>
      headers.get(OPERATOR_HEADER) === undefined && this.#isRight(headers.get(SECRET_HEADER) ?? '');
    return [{ address: hostPortText(listen), members }];
  }

  readonly pages = undefined;

  /** Compares in constant time. The timing reveals only the length, which is the same for all generated secrets. */
  #isRight(given: string): boolean {
    const bytes = Buffer.from(given);
    return bytes.length === this.#bytes.length && timingSafeEqual(bytes, this.#bytes);
  }
}
