/** Before a change of the acceptors (R17): whether a proposer or a learner reaches a new one, in the way that it would afterwards. */
import { messageOf } from '../base/errors.ts';
import { addressesOf } from '../paxos/membership/configuration.ts';
import { readMember } from '../wire/codec/configuration.ts';
import { AcceptorServiceService } from '../wire/gen/synod/v1/acceptor_service.ts';
import type { ConfigurationMember } from '../wire/gen/synod/v1/configuration.ts';
import { Member } from './member.ts';
import type { MemberPorts } from './member.ts';

/** The longest wait for the acceptor. Milliseconds. */
const WAIT_MS_MAX = 10_000;

/**
 * `trouble` is empty if the acceptor answers on its disk. `listed`: the acceptors in the settings. `timeoutMs`: that of the caller, who
 * needs a part of it for the answer. Throws INVALID_ARGUMENT if `wire` is no member.
 */
export async function reachNewcomer(
  wire: ConfigurationMember | undefined,
  listed: ReadonlyMap<number, string>,
  ports: MemberPorts,
  timeoutMs: number,
): Promise<{ trouble: string }> {
  const newcomer = readMember(wire, 'acceptor');
  const address = addressesOf({ members: [newcomer] }, listed).get(newcomer.acceptor) ?? newcomer.address;
  const member = new Member('acceptor', newcomer.acceptor, address, ports);
  const call = { timeoutMs: Math.min(timeoutMs / 2, WAIT_MS_MAX) };
  try {
    // The disk says who answers. A header would name a configuration, which a spare need not know.
    const { introduction } = await member.connection.unary(AcceptorServiceService.status, { header: undefined }, call);
    const isMeant = Buffer.from(introduction?.disk ?? []).toString('hex') === newcomer.disk;
    return { trouble: isMeant ? '' : `another disk answers at ${address}` };
  } catch (error) {
    return { trouble: messageOf(error) };
  } finally {
    member.close();
  }
}
