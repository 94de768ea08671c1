/**
 * R17: before the set of acceptors changes, checks that a proposer or learner can reach a new acceptor, using the
 * address and credentials that it would use afterwards.
 */
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { addressesOf } from '#shared/membership/configuration.ts';
import { readMember } from '#shared/wire/codec/configuration.ts';
import { AcceptorServiceService } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import type { ConfigurationMember } from '#shared/wire/gen/synod/v1/configuration.ts';
import { Member } from './member.ts';
import type { MemberPorts } from './member.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';

/**
 * R14: maximum number of concurrent probes, since each opens a connection. A change needs one probe for each new
 * acceptor.
 */
const TRIALS_MAX = 32;
/** The probes in progress, for each role in this process. */
const trials = new WeakMap<MemberPorts, Set<Member>>();

/**
 * Probes a new acceptor. The returned `trouble` is empty if the acceptor responds and has the expected disk.
 *
 * `listed` holds the acceptors from the settings. `timeoutMs` is the caller's timeout; the probe uses at most half of
 * it, to leave time for the response. Throws INVALID_ARGUMENT if `wire` is not a valid member, and RESOURCE_EXHAUSTED
 * if too many probes are in progress.
 */
export async function reachNewcomer(
  wire: ConfigurationMember | undefined,
  listed: ReadonlyMap<number, string>,
  ports: MemberPorts,
  timeoutMs: number,
): Promise<{ trouble: string }> {
  const newcomer = readMember(wire, 'acceptor');
  const address = addressesOf({ members: [newcomer] }, listed).get(newcomer.acceptor) ?? newcomer.address;
  const underWay = trials.getOrInsert(ports, new Set());
  if (underWay.size >= TRIALS_MAX)
    throw new SynodError(
      'RESOURCE_EXHAUSTED',
      `${TRIALS_MAX} acceptors are being tried from here, which is a fixed limit. Try again later`,
    );
  const member = new Member('acceptor', newcomer.acceptor, address, ports);
  underWay.add(member);
  const call = { timeoutMs: Math.min(timeoutMs / 2, 2 * (ports.timing ?? DEFAULT_TIMING).callMs) };
  try {
    // Identify the acceptor by its disk id, and send no header: a header names a configuration, which a standby may not
    // know.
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
