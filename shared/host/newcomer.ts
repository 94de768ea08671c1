/** Before a change of the acceptors (R17): whether a proposer or a learner reaches a new one, in the way that it would afterwards. */
import { messageOf, SynodError } from '../base/errors.ts';
import { addressesOf } from '../membership/configuration.ts';
import { readMember } from '../wire/codec/configuration.ts';
import { AcceptorServiceService } from '../wire/gen/synod/v1/acceptor_service.ts';
import type { ConfigurationMember } from '../wire/gen/synod/v1/configuration.ts';
import { Member } from './member.ts';
import type { MemberPorts } from './member.ts';
import { DEFAULT_TIMING } from '../base/timing.ts';

/** R14: each trial has a connection of its own. A change needs one for each new acceptor. */
const TRIALS_MAX = 32;
/** Those of each role that are under way. */
const trials = new WeakMap<MemberPorts, Set<Member>>();

/**
 * `trouble` is empty if the acceptor answers on its disk. `listed`: the acceptors in the settings. `timeoutMs`: that of the caller, who
 * needs a part of it for the answer. Throws INVALID_ARGUMENT if `wire` is no member, and RESOURCE_EXHAUSTED while too many trials are
 * under way.
 */
export async function reachNewcomer(
  wire: ConfigurationMember | undefined,
  listed: ReadonlyMap<number, string>,
  ports: MemberPorts,
  timeoutMs: number,
): Promise<{ trouble: string }> {
  const newcomer = readMember(wire, 'acceptor');
  const address = addressesOf({ members: [newcomer] }, listed).get(newcomer.acceptor) ?? newcomer.address;
  const underWay = trials.get(ports) ?? new Set();
  if (underWay.size >= TRIALS_MAX)
    throw new SynodError(
      'RESOURCE_EXHAUSTED',
      `${TRIALS_MAX} acceptors are being tried from here, which is a fixed limit. Try again later`,
    );
  const member = new Member('acceptor', newcomer.acceptor, address, ports);
  trials.set(ports, underWay.add(member));
  const call = { timeoutMs: Math.min(timeoutMs / 2, 2 * (ports.timing ?? DEFAULT_TIMING).callMs) };
  try {
    // The disk says who answers. A header would name a configuration, which a standby need not know.
    const { introduction } = await member.connection.unary(AcceptorServiceService.status, { header: undefined }, call);
    const isMeant = Buffer.from(introduction?.disk ?? []).toString('hex') === newcomer.disk;
    return { trouble: isMeant ? '' : `another disk answers at ${address}` };
  } catch (error) {
    return { trouble: messageOf(error) };
  } finally {
    underWay.delete(member);
    member.close();
  }
}
