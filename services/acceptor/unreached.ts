/** Asks the proposers and the learners whether they reach new acceptors, as synodctl does before an operator's change. */
import { messageOf, shortened } from '../../shared/base/errors.ts';
import type { Reached } from '../../shared/node/configurations/changes.ts';
import { pause } from '../../shared/node/configurations/peer.ts';
import type { ConfigurationMember } from '../../shared/paxos/membership/configuration.ts';
import type { Directory } from '../../shared/platform/discovery/directory.ts';
import { Member } from '../../shared/platform/member.ts';
import type { MemberPorts } from '../../shared/platform/member.ts';
import { writeMember } from '../../shared/wire/codec/configuration.ts';
import { writeHeader } from '../../shared/wire/codec/header.ts';
import { LearnerServiceService } from '../../shared/wire/gen/synod/v1/learner_service.ts';
import { ProposerServiceService } from '../../shared/wire/gen/synod/v1/proposer_service.ts';

/** For the first answer of DNS, and then for that of a member, which waits half as long for the acceptor. Milliseconds. */
const ANSWER_MS = 3_000;

/**
 * For people: the members of a role that say that they do not. One that is down or of an earlier version says nothing, and must not hold
 * a change back for good. Nor must one that reaches none of the `present` acceptors: the change takes nothing from it. Never rejects.
 */
export async function unreachedBy(
  role: 'proposer' | 'learner',
  directory: Directory | undefined,
  { newcomers, present }: Reached,
  host: MemberPorts,
): Promise<string[]> {
  if (directory === undefined) return [];
  const { clock, log } = host;
  for (const end = clock.now() + ANSWER_MS; !directory.isAsked && clock.now() < end;) await pause(clock, 10);
  const { reach } = role === 'proposer' ? ProposerServiceService : LearnerServiceService;
  // As a client, which need not name a configuration: the member may not have heard of the last change.
  const header = writeHeader({
    cluster: host.header.cluster,
    configuration: '',
    role: 'client',
    id: 0,
    incarnation: undefined,
  });
  const members = [...directory.members].map(([id, address]) => new Member(role, id, address, host));
  /** Empty if the member reaches the acceptor, and undefined if it does not say. */
  const troubleOf = async ({ id, connection }: Member, acceptor: ConfigurationMember): Promise<string | undefined> => {
    const request = { header, acceptor: writeMember(acceptor) };
    try {
      return (await connection.unary(reach, request, { timeoutMs: ANSWER_MS })).trouble;
    } catch (error) {
      log.debug({ [role]: id, error: messageOf(error) }, 'a member does not say whether it reaches an acceptor');
      return undefined;
    }
  };
  const ask = async (member: Member, newcomer: ConfigurationMember): Promise<string[]> => {
    const trouble = (await troubleOf(member, newcomer)) ?? '';
    if (trouble === '') return [];
    const others = await Promise.all(present.map((acceptor) => troubleOf(member, acceptor)));
    if (!others.includes('')) return [];
    return [
      `${role} ${String(member.id)} does not reach acceptor ${String(newcomer.acceptor)} (${shortened(trouble)})`,
    ];
  };
  const said = await Promise.all(members.flatMap((member) => newcomers.map((newcomer) => ask(member, newcomer))));
  for (const member of members) member.close();
  return said.flat();
}
