/** Who hears whom, from the links in the members' statuses. A connection can stand while nothing gets through. */
import { Role } from '../wire/gen/synod/v1/common.ts';
import type { Link } from '../wire/gen/synod/v1/common.ts';
import type { RoleName } from './endpoints.ts';
import type { Said } from './member.ts';

/** Where a message is due about every second, so long without one is silence. Milliseconds. */
const SILENT_MS = 4_000;
/** Where a setting makes messages rarer, silence is this many of its intervals without one. */
const SILENT_INTERVALS = 3;

export const ON_WIRE: Readonly<Record<RoleName, Role>> = {
  acceptor: Role.ROLE_ACCEPTOR,
  proposer: Role.ROLE_PROPOSER,
  learner: Role.ROLE_LEARNER,
};

export function linkOf({ status }: Said, role: RoleName, id: number): Link | undefined {
  // An acceptor may have two streams of one learner; the newer is the last.
  return status.links.findLast((link) => link.role === ON_WIRE[role] && link.id === id);
}

/** Whether messages arrive on one of this member's links. */
export function isHeard(hearer: Said, link: Link): boolean {
  const silentMs = Math.max(SILENT_MS, SILENT_INTERVALS * (link.intervalMs ?? 0));
  return link.connected && ((link.heardMsAgo ?? 0) < silentMs || !isDue(hearer, link));
}

function isDue(hearer: Said, { role, roundTripUs }: Link): boolean {
  // Acceptors of earlier versions send no pulses, and say nothing while there is nothing to answer.
  if (role === Role.ROLE_ACCEPTOR) return roundTripUs !== undefined;
  // Learners talk of their logs only.
  return hearer.role !== 'learner' || hearer.status.logs > 0;
}
