/** Who hears whom, from the links in the members' statuses. A connection can stand while nothing gets through. */
import { Role } from '../wire/gen/synod/v1/common.ts';
import type { Link } from '../wire/gen/synod/v1/common.ts';
import type { RoleName } from './endpoints.ts';
import type { Member, Said } from './member.ts';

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

/** The members of a role that have answered. */
export function answeringOf(role: RoleName, members: readonly Member[]): { id: number; said: Said }[] {
  return members.flatMap(({ id, said }) => (typeof said !== 'string' && said.role === role ? { id, said } : []));
}

/** Returns a test of whether one member of a role does not hear another. If two processes have the hearer's id, it is enough that one of them hears. */
export function missesAmong(role: RoleName, members: readonly Member[]): (hearer: number, other: number) => boolean {
  const answering = answeringOf(role, members);
  return (hearer, other) => {
    const heard = answering.flatMap(({ id, said }) => {
      const link = id === hearer ? linkOf(said, role, other) : undefined;
      return link === undefined ? [] : isHeard(said, link);
    });
    return heard.length > 0 && !heard.includes(true);
  };
}

/** Whether too few learners hear each other for `trim.holders`, or none. They compare nothing unless messages get through both ways. */
export function areLearnersApart(members: readonly Member[]): boolean {
  const learners = answeringOf('learner', members);
  const misses = missesAmong('learner', members);
  const othersOf = (said: Said): Link[] => said.status.links.filter(({ role }) => role === Role.ROLE_LEARNER);
  const count = (some: typeof learners): number => new Set(some.map(({ id }) => id)).size;
  const alone = count(
    learners.filter(({ id, said }) => othersOf(said).every((other) => misses(id, other.id) || misses(other.id, id))),
  );
  const silent = members.filter(
    ({ place, id, said, absent }) =>
      place.role === 'learner' &&
      typeof said === 'string' &&
      absent !== 'not asked' &&
      learners.every((each) => misses(each.id, id)),
  );
  const all = Math.max(count(learners), ...learners.map(({ said }) => 1 + othersOf(said).length - silent.length));
  const holders = members.map(({ said }) =>
    typeof said !== 'string' && said.role === 'acceptor' ? (said.status.journal?.holders ?? 0) : 0,
  );
  return count(learners) > 1 && alone > 0 && all - alone < Math.max(2, ...holders);
}

/** Whether an acceptor hears fewer listed learners than its `trim.holders`. */
export function lacksHolders({ said }: Member): boolean {
  if (typeof said === 'string' || said.role !== 'acceptor') return false;
  const { links, journal } = said.status;
  const following = links.filter(
    (link) => link.role === Role.ROLE_LEARNER && (link.doubt ?? '') === '' && isHeard(said, link),
  );
  return new Set(following.map(({ id }) => id)).size < (journal?.holders ?? 0);
}

function isDue(hearer: Said, { role }: Link): boolean {
  // Acceptors answer the pulses of proposers and learners, and send none to one another.
  if (role === Role.ROLE_ACCEPTOR) return hearer.role !== 'acceptor';
  // Learners talk regularly only of logs of which they have applied something.
  return hearer.role !== 'learner' || hearer.status.logs > hearer.status.unappliedLogs;
}
