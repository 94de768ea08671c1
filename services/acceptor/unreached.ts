/** Asks the proposers and the learners whether they reach new acceptors, as synodctl does before an operator's change. */
import { messageOf, shortened } from '../../shared/base/errors.ts';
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
 * a change back for good. Never rejects.
 */
export async function unreachedBy(
  role: 'proposer' | 'learner',
  directory: Directory | undefined,
  newcomers: readonly ConfigurationMember[],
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
  const ask = async ({ id, connection }: Member, newcomer: ConfigurationMember): Promise<string[]> => {
    const request = { header, acceptor: writeMember(newcomer) };
    try {
      const { trouble } = await connection.unary(reach, request, { timeoutMs: ANSWER_MS });
      if (trouble === '') return [];
      return [`${role} ${String(id)} does not reach acceptor ${String(newcomer.acceptor)} (${shortened(trouble)})`];
    } catch (error) {
      log.debug({ [role]: id, error: messageOf(error) }, 'a member does not say whether it reaches a new acceptor');
      return [];
    }
  };
  const said = await Promise.all(members.flatMap((member) => newcomers.map((newcomer) => ask(member, newcomer))));
  for (const member of members) member.close();
  return said.flat();
}
