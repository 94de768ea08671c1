/** Asks the proposers and the learners what a change would take from them, as synodctl does before an operator's change. */
import { messageOf, shortened } from '../../shared/base/errors.ts';
import type { Succession } from '../../shared/node/configurations/changes.ts';
import { pause, setOf } from '../../shared/node/configurations/peer.ts';
import { hasBothQuorums, newcomersOf, quorumOf } from '../../shared/paxos/membership/configuration.ts';
import type { Configuration, ConfigurationMember } from '../../shared/paxos/membership/configuration.ts';
import type { Directory } from '../../shared/platform/discovery/directory.ts';
import type { Connection } from '../../shared/platform/grpc/connection.ts';
import { Member } from '../../shared/platform/member.ts';
import type { MemberPorts } from '../../shared/platform/member.ts';
import { isHeard, ON_WIRE } from '../../shared/view/hearing.ts';
import type { Said } from '../../shared/view/member.ts';
import { writeMember } from '../../shared/wire/codec/configuration.ts';
import { writeHeader } from '../../shared/wire/codec/header.ts';
import type { Header } from '../../shared/wire/gen/synod/v1/common.ts';
import { LearnerServiceService } from '../../shared/wire/gen/synod/v1/learner_service.ts';
import { ProposerServiceService } from '../../shared/wire/gen/synod/v1/proposer_service.ts';

/** For the first answer of DNS, and then for that of a member, which waits half as long for the acceptor. Milliseconds. */
const ANSWER_MS = 3_000;

interface Asking {
  readonly role: 'proposer' | 'learner';
  readonly connection: Connection;
  readonly header: Header;
  readonly timeoutMs: number;
}

/**
 * For people: the members of a role that do not reach a new acceptor, or would lose their quorum. One that is down or of an earlier version
 * says nothing, and must not hold a change back for good. Never rejects.
 */
export async function unreachedBy(
  role: Asking['role'],
  directory: Directory | undefined,
  change: Succession,
  host: MemberPorts,
  timeoutMs = ANSWER_MS,
): Promise<string[]> {
  if (directory === undefined) return [];
  const { clock, log } = host;
  for (const end = clock.now() + timeoutMs; !directory.isAsked && clock.now() < end;) await pause(clock, 10);
  // As a client, which need not name a configuration: the member may not have heard of the last change.
  const header = writeHeader({
    cluster: host.header.cluster,
    configuration: '',
    role: 'client',
    id: 0,
    incarnation: undefined,
  });
  const ask = async ([id, address]: readonly [number, string]): Promise<string[]> => {
    const member = new Member(role, id, address, host);
    try {
      const objections = await objectionsOf({ role, connection: member.connection, header, timeoutMs }, change);
      return objections.map((objection) => `${role} ${String(id)} ${objection}`);
    } catch (error) {
      log.debug({ [role]: id, error: messageOf(error) }, 'a member does not say which acceptors it reaches');
      return [];
    } finally {
      member.close();
    }
  };
  return (await Promise.all([...directory.members].map(ask))).flat();
}

async function objectionsOf(asking: Asking, { present, planned }: Succession): Promise<string[]> {
  const heard = await heardBy(asking);
  // The change takes nothing from it.
  if (heard.length === 0) return [];
  const newcomers = newcomersOf(present, planned);
  const hasQuorum = (of: Configuration): boolean => {
    const counts = (member: ConfigurationMember): boolean =>
      heard.includes(member.acceptor) || newcomers.includes(member);
    return hasBothQuorums(quorumOf(of), setOf(of.members.flatMap((member, at) => (counts(member) ? [at] : []))));
  };
  if (hasQuorum(present) && !hasQuorum(planned))
    return [`hears only acceptors ${heard.join(', ')}, which would be no quorum after the change`];
  return (await Promise.all(newcomers.map((newcomer) => troubleWith(asking, newcomer)))).flat();
}

/** By the links in use: a member that can open no new connection may still work over its old ones. */
async function heardBy({ role, connection, header, timeoutMs }: Asking): Promise<number[]> {
  const said: Said =
    role === 'proposer'
      ? { role, status: await connection.unary(ProposerServiceService.status, { header }, { timeoutMs }), logs: [] }
      : { role, status: await connection.unary(LearnerServiceService.status, { header }, { timeoutMs }), logs: [] };
  return said.status.links.filter((link) => link.role === ON_WIRE.acceptor && isHeard(said, link)).map(({ id }) => id);
}

async function troubleWith(asking: Asking, newcomer: ConfigurationMember): Promise<string[]> {
  const { role, connection, header, timeoutMs } = asking;
  const { reach } = role === 'proposer' ? ProposerServiceService : LearnerServiceService;
  const { trouble } = await connection.unary(reach, { header, acceptor: writeMember(newcomer) }, { timeoutMs });
  return trouble === '' ? [] : [`does not reach acceptor ${String(newcomer.acceptor)} (${shortened(trouble)})`];
}
