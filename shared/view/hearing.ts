/** Who hears whom, from the links in the members' statuses. A connection can stand while nothing gets through. */
import { Role } from '../wire/gen/synod/v1/common.ts';
import type { Link } from '../wire/gen/synod/v1/common.ts';
import type { RoleName } from './endpoints.ts';
import type { Said } from './member.ts';

/** Where a message is due about every second, so long without one is silence. Milliseconds. */
export const SILENT_MS = 4_000;

export const ON_WIRE: Readonly<Record<RoleName, Role>> = {
  acceptor: Role.ROLE_ACCEPTOR,
  proposer: Role.ROLE_PROPOSER,
  learner: Role.ROLE_LEARNER,
};

export function linkOf({ status }: Said, role: RoleName, id: number): Link | undefined {
  // An acceptor may have two streams of one learner; the newer is the last.
  return status.links.findLast((link) => link.role === ON_WIRE[role] && link.id === id);
}

/** Whether messages arrive on a link. */
export function isHeard(link: Link): boolean {
  // Acceptors say nothing while there is nothing to answer, unless they send pulses back, as earlier versions do not.
  const isDue = link.role !== Role.ROLE_ACCEPTOR || link.roundTripUs !== undefined;
  const isRecent = (link.heardMsAgo ?? 0) < SILENT_MS;
  return link.connected && (isRecent || !isDue);
}
