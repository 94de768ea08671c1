/**
 * The cluster's secret, which members send with each call. No answer contains it. It keeps strays and mistakes out, not somebody who reads
 * the network.
 */
import { createHash, timingSafeEqual } from 'node:crypto';
import { Metadata } from '@grpc/grpc-js';
import { SynodError } from '../base/errors.ts';
import type { Caller } from '../wire/codec/header.ts';
import { changesAcceptors, isForMembers, needsSecret } from '../wire/rights.ts';
import { hostPortText } from './config/values.ts';
import type { HostPort } from './config/values.ts';
import type { CallHead } from './grpc/guard.ts';
import type { Membership, ServedPort } from './membership.ts';

/** The header of a member's calls that holds the secret. */
export const SECRET_HEADER = 'synod-secret';

/** Without TLS everybody is an operator, but members are known by the secret. */
const STRANGER: Caller = { role: 'operator', id: undefined, name: 'a caller without the secret' };

/** In the place of a secret: callers without one are taken, too, while a cluster begins to use secrets. */
export const ANYBODY = 'anybody';

/** Whether the setting `secret` may have this between its commas. */
export function isSecret(text: string): boolean {
  return text === ANYBODY || /^[!-+--~]{16,256}$/.test(text);
}

export class MembershipSecret implements Membership {
  readonly #sent: string | undefined;
  readonly #digests: readonly Buffer[];
  /** Whether callers without a secret are refused. */
  readonly isRequired: boolean;

  /** The first secret is sent; all are taken, so that a cluster can change from one to another. Undefined: there is none. */
  constructor(given: readonly string[] = [ANYBODY]) {
    const secrets = given.filter((each) => each !== ANYBODY);
    this.#sent = secrets[0];
    this.#digests = secrets.map(digest);
    this.isRequired = secrets.length === given.length;
  }

  /** What this process sends with its calls to other members. */
  towards(): { readonly metadata: () => Metadata } {
    return {
      metadata: () => {
        const metadata = new Metadata();
        if (this.#sent !== undefined) metadata.set(SECRET_HEADER, this.#sent);
        return metadata;
      },
    };
  }

  /** Throws PERMISSION_DENIED if the call is for members, and its caller does not know the secret. */
  admit(call: CallHead): Caller | undefined {
    const [given] = call.metadata.get(SECRET_HEADER);
    // A change has this member send its secret to an address that the caller names, so the caller must know that one.
    const isChange = this.#sent !== undefined && changesAcceptors(call.getPath());
    if (!this.isRequired && !isChange) return undefined;
    if (given === undefined && !needsSecret(call.getPath())) return STRANGER;
    if (given === undefined)
      throw new SynodError(
        'PERMISSION_DENIED',
        isForMembers(call.getPath())
          ? 'only members of the cluster may call this, and the caller sent no secret: set secret as at the other members'
          : "the acceptors are changed only for a caller that knows the cluster's secret, and this one sent none",
      );
    if (!this.#isRight(given.toString()))
      throw new SynodError(
        'PERMISSION_DENIED',
        'the caller sent another secret than this member has: secret must be the same at all members',
      );
    if (isChange && !this.#isRight(given.toString(), this.#digests.slice(0, 1)))
      throw new SynodError(
        'PERMISSION_DENIED',
        "the acceptors are changed only for a caller that knows the first of this member's secrets, and this one sent a later one",
      );
    return undefined;
  }

  isMember(call: CallHead): boolean {
    const [given] = call.metadata.get(SECRET_HEADER);
    return given !== undefined && this.#isRight(given.toString());
  }

  ports(listen: HostPort): readonly ServedPort[] {
    // Members, who show the secret with their first call, always find a place.
    const hasPlace: ServedPort['hasPlace'] = (by) => {
      if (!('headers' in by)) return false;
      const given = by.headers.metadata.find(({ name }) => name === SECRET_HEADER);
      return given !== undefined && this.#isRight(given.value);
    };
    return [{ address: hostPortText(listen), ...(this.#digests.length === 0 ? {} : { hasPlace }) }];
  }

  readonly pages = undefined;

  #isRight(given: string, digests = this.#digests): boolean {
    const found = digest(given);
    return digests.some((each) => timingSafeEqual(each, found));
  }
}

/** Digests have one length, which `timingSafeEqual` asks for. */
function digest(secret: string): Buffer {
  return createHash('sha256').update(secret).digest();
}
