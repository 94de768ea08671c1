/** Asks the proposers and learners whether they can reach the acceptors that a change adds. */
import { messageOf } from '#shared/base/errors.ts';
import { clientHeader } from '#shared/client/client.ts';
import { errorReader } from '#shared/client/errors.ts';
import { securedBy } from '#shared/client/tls.ts';
import { newcomersOf } from '#shared/membership/configuration.ts';
import type { ConfigurationMember } from '#shared/membership/configuration.ts';
import { connect } from '#shared/rpc/connection.ts';
import { writeMember } from '#shared/wire/codec/configuration.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { ProposerServiceService } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import type { Member } from '../member.ts';
import type { Reach } from '../reach.ts';
import type { Plan, Unreached } from './acceptors.ts';

const ROLES = ['proposer', 'learner'] as const;

/**
 * Asks a member to contact a new acceptor. Resolves with the reason why it cannot, or with an empty string if it can.
 * Rejects if the request itself fails.
 */
export type AskReach = (member: Member, newcomer: ConfigurationMember) => Promise<string>;

/**
 * Checks each proposer and learner against each new acceptor. Never rejects: members that cannot be asked are listed in
 * `unchecked`.
 */
export async function checkNewcomers(
  { present, successor }: Pick<Plan, 'present' | 'successor'>,
  members: readonly Member[],
  ask: AskReach,
): Promise<Pick<Plan, 'unreached' | 'unchecked'>> {
  const newcomers = newcomersOf(present, successor);
  if (newcomers.length === 0) return {};
  const asked = members.filter(({ place, isOther }) => place.role !== 'acceptor' && isOther !== true);
  const clusters = new Set(
    members.flatMap(({ response }) => (typeof response === 'string' ? [] : (response.status.header?.cluster ?? []))),
  );
  const results = await Promise.all(
    asked.map(async (member): Promise<Unreached[] | string> => {
      const by = `${member.place.role} ${member.id}`;
      if (typeof member.response === 'string') return `${by} (it does not answer here)`;
      if (clusters.size > 1) return `${by} (members of several clusters answer, so it is not sent the secret)`;
      if (!isVouchedFor(member, members)) return `${by} (no other member names its address)`;
      const one = async (each: ConfigurationMember) => ({ acceptor: each.acceptor, by, why: await ask(member, each) });
      return Promise.all(newcomers.map(one)).catch((error: unknown) => `${by} (${messageOf(error)})`);
    }),
  );
  const unnamed = ROLES.filter((role) => !asked.some(({ place }) => place.role === role));
  return {
    unreached: results.flatMap((each) => (typeof each === 'string' ? [] : each.filter(({ why }) => why !== ''))),
    unchecked: [
      ...unnamed.map((role) => `the ${role}s (none is named in the endpoints)`),
      ...results.filter((each) => typeof each === 'string'),
    ],
  };
}

/**
 * Whether it is safe to send the request, which carries the cluster's secret, to this member. A guessed address
 * qualifies only if a member at a given address links to it, and so sends it the secret anyway.
 */
function isVouchedFor({ place: { address, isGuessed } }: Member, members: readonly Member[]): boolean {
  const names = ({ place, response }: Member): boolean =>
    place.isGuessed !== true &&
    typeof response !== 'string' &&
    response.role !== 'acceptor' &&
    response.status.links.some((link) => link.address === address);
  return isGuessed !== true || members.some(names);
}

/** Returns an `AskReach` that calls the member's `Reach` method over gRPC. */
export function reachAsker({ tls, timeoutMs }: Reach): AskReach {
  return async ({ place: { role, address } }, newcomer) => {
    const connection = connect(address, {
      fromStatus: errorReader(address, role),
      secured: securedBy(tls, role),
    });
    const { reach: method } = role === 'proposer' ? ProposerServiceService : LearnerServiceService;
    const request = { header: clientHeader(), acceptor: writeMember(newcomer) };
    try {
      return (await connection.unary(method, request, { timeoutMs })).trouble;
    } finally {
      connection.close();
    }
  };
}
