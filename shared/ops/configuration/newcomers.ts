/** Asks the proposers and the learners whether they reach the acceptors that a change brings in. */
import { messageOf } from '../../base/errors.ts';
import { clientHeader } from '../../client/client.ts';
import { errorReader } from '../../client/errors.ts';
import { securedBy } from '../../client/tls.ts';
import { newcomersOf } from '../../membership/configuration.ts';
import type { ConfigurationMember } from '../../membership/configuration.ts';
import { connect } from '../../rpc/connection.ts';
import { writeMember } from '../../wire/codec/configuration.ts';
import { LearnerServiceService } from '../../wire/gen/synod/v1/learner_service.ts';
import { ProposerServiceService } from '../../wire/gen/synod/v1/proposer_service.ts';
import type { Member } from '../member.ts';
import type { Reach } from '../reach.ts';
import type { Plan, Unreached } from './acceptors.ts';

const ROLES = ['proposer', 'learner'] as const;

/** Why a member does not reach a newcomer; empty if it does. Rejects if the member does not tell. */
export type AskReach = (member: Member, newcomer: ConfigurationMember) => Promise<string>;

/** Never fails. */
export async function checkNewcomers(
  { present, successor }: Pick<Plan, 'present' | 'successor'>,
  members: readonly Member[],
  ask: AskReach,
): Promise<Pick<Plan, 'unreached' | 'unchecked'>> {
  const newcomers = newcomersOf(present, successor);
  if (newcomers.length === 0) return {};
  const asked = members.filter(({ place, isOther }) => place.role !== 'acceptor' && isOther !== true);
  const clusters = new Set(
    members.flatMap(({ said }) => (typeof said === 'string' ? [] : (said.status.header?.cluster ?? []))),
  );
  const results = await Promise.all(
    asked.map(async (member): Promise<Unreached[] | string> => {
      const by = `${member.place.role} ${member.id}`;
      if (typeof member.said === 'string') return `${by} (it does not answer here)`;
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

/** The question carries the secret. So it goes to a guessed port only if a member sends the secret there anyway. */
function isVouchedFor({ place: { address, isGuessed } }: Member, members: readonly Member[]): boolean {
  const names = ({ place, said }: Member): boolean =>
    place.isGuessed !== true &&
    typeof said !== 'string' &&
    said.role !== 'acceptor' &&
    said.status.links.some((link) => link.address === address);
  return isGuessed !== true || members.some(names);
}

/** Asks over the network. */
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
