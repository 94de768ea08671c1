/** Asks the proposers and learners over gRPC which acceptors they can reach, before an automatic reconfiguration. */
import { messageOf } from '#shared/base/errors.ts';
import type { Succession } from '../reconfiguration/changes.ts';
import { findObjections, type Witness } from '../reconfiguration/objections.ts';
import { Member } from '#shared/host/member.ts';
import type { MemberPorts } from '#shared/host/member.ts';
import { isHeard, ON_WIRE } from '#shared/ops/member.ts';
import type { MemberResponse } from '#shared/ops/member.ts';
import { writeMember } from '#shared/wire/codec/configuration.ts';
import { writeHeader } from '#shared/wire/codec/header.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { ProposerServiceService } from '#shared/wire/gen/synod/v1/proposer_service.ts';

/**
 * Timeout of a call to a proposer or learner, in milliseconds. That member waits half as long for the acceptor that it
 * probes.
 */
const ANSWER_MS = 3_000;

type Role = 'proposer' | 'learner';

/** Returns human-readable reasons to postpone an automatic change; empty if there are none. Never rejects. */
export async function objectionsTo(
  change: Succession,
  addresses: (role: Role) => ReadonlyMap<number, string>,
  host: MemberPorts,
  timeoutMs = ANSWER_MS,
): Promise<string[]> {
  const objectionsAt = async (role: Role): Promise<string[]> => {
    const members = [...addresses(role)].map(([id, address]) => new Member(role, id, address, host));
    try {
      return await findObjections(
        role,
        members.map((member) => witnessOf(role, member, host, timeoutMs)),
        change,
      );
    } finally {
      for (const member of members) member.close();
    }
  };
  return (await Promise.all([objectionsAt('proposer'), objectionsAt('learner')])).flat();
}

function witnessOf(role: Role, { id, connection }: Member, host: MemberPorts, timeoutMs: number): Witness {
  // Call with a client's header, which need not name a configuration, because the member may not know of the latest
  // change yet.
  const header = writeHeader({
    cluster: host.header.cluster,
    configuration: '',
    role: 'client',
    id: 0,
    incarnation: undefined,
  });
  const noAnswer = (error: unknown): undefined => {
    host.log.debug({ [role]: id, error: messageOf(error) }, 'a member does not say which acceptors it reaches');
    return undefined;
  };
  const hears = async (): Promise<number[]> => {
    const response: MemberResponse =
      role === 'proposer'
        ? { role, status: await connection.unary(ProposerServiceService.status, { header }, { timeoutMs }), logs: [] }
        : { role, status: await connection.unary(LearnerServiceService.status, { header }, { timeoutMs }), logs: [] };
    return response.status.links
      .filter((link) => link.role === ON_WIRE.acceptor && isHeard(response, link))
      .map(({ id }) => id);
  };
  const { reach } = role === 'proposer' ? ProposerServiceService : LearnerServiceService;
  return {
    id,
    connectedAcceptors: () => hears().catch(noAnswer),
    probe: (acceptor) =>
      connection
        .unary(reach, { header, acceptor: writeMember(acceptor) }, { timeoutMs })
        .then(({ trouble }) => trouble, noAnswer),
  };
}
