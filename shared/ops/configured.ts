/** Which members there should be, as those that answer are configured: one that has no address here is part of the answer, too. */
import { findList } from './diagnosis/zones.ts';
import { ROLES } from './endpoints.ts';
import type { Endpoints, RoleName } from './endpoints.ts';
import { ON_WIRE, isHeard } from './member.ts';
import { laterOf } from './later.ts';
import type { Member } from './member.ts';

/** A member as the others are configured with it. */
interface Known {
  readonly address: string;
  /** One that hears it now. */
  readonly heardBy: string | undefined;
}

/** Whoever is configured with all members of a role. Links of others are those that came to them by themselves. */
const TELLERS: Readonly<Record<RoleName, readonly RoleName[]>> = {
  acceptor: ['acceptor', 'proposer', 'learner'],
  proposer: ['proposer'],
  learner: ['proposer', 'learner'],
};

/**
 * Adds the members of the roles that were asked for which no address led to, and leaves out ports that were only guessed and belong to
 * none. Those that do not answer get the ids under which the others know them.
 */
export function withConfigured(
  members: readonly Member[],
  endpoints: Pick<Endpoints, 'roles' | 'source'> & Partial<Pick<Endpoints, 'portBase'>>,
): Member[] {
  return ROLES.flatMap((role) => {
    const ofRole = members.filter(({ place }) => place.role === role);
    if (!endpoints.roles.includes(role)) return ofRole;
    const known = knownOf(role, members);
    const later = role === 'acceptor' ? laterOf(members) : undefined;
    // A list of addresses may just leave a member out. DNS and local ports show all, and those of a later configuration are all asked.
    const isSearched =
      later !== undefined ||
      endpoints.portBase !== undefined ||
      ofRole.some(({ place }) => place.lasting !== undefined);
    const seen = { source: endpoints.source, isTold: isSearched || hasHearer(members) };
    const stray = role === 'acceptor' && members.some(namesAcceptors) ? ({ standby: 'unlisted' } as const) : {};
    if (known === undefined && later === undefined) return ofRole;
    // Endpoints that were written before a host was removed still name its members.
    const hasRemoved = role !== 'acceptor' && findList(members)?.removed.some((each) => each.role === role) === true;
    const isExpected = ({ place, said }: Member): boolean =>
      !hasRemoved ||
      typeof said !== 'string' ||
      [...(known?.values() ?? [])].some(({ address }) => address === place.address);
    if (later === undefined) return matched(role, ofRole.filter(isExpected), known ?? new Map(), seen, stray);
    // R17: the settings, and members that are behind, may name acceptors that were removed.
    const present = later.members.map(
      ({ acceptor, address }) => [acceptor, known?.get(acceptor) ?? { address, heardBy: undefined }] as const,
    );
    return matched(role, ofRole, new Map(present), seen, { standby: 'unlisted' });
  });
}

/** The acceptors of which nothing is known: they were not asked, and nobody answers that would hear them. */
export function unknownAcceptors(members: readonly Member[]): number[] {
  if (hasHearer(members)) return [];
  return members.flatMap(({ id, place, absent }) => (place.role === 'acceptor' && absent === 'not asked' ? id : []));
}

/** Whether somebody hears a member of this role that is not among these. */
export function isAnotherHeard(role: RoleName, members: readonly Member[]): boolean {
  const ids = members.flatMap(({ id, place }) => (place.role === role ? id : []));
  return members.some(
    ({ said }) =>
      typeof said !== 'string' &&
      said.status.links.some((link) => link.role === ON_WIRE[role] && !ids.includes(link.id) && isHeard(said, link)),
  );
}

function hasHearer(members: readonly Member[]): boolean {
  return members.some(({ said }) => typeof said !== 'string' && said.role !== 'acceptor');
}

/** An acceptor in another language may name none. */
function namesAcceptors({ said, standby }: Member): boolean {
  return (
    typeof said !== 'string' && standby === undefined && said.status.links.some(({ role }) => role === ON_WIRE.acceptor)
  );
}

/** `isTold`: a member that nobody hears is known to be away. `stray`: how an address is marked at which nobody answers, and no member is expected. */
function matched(
  role: RoleName,
  members: readonly Member[],
  known: ReadonlyMap<number, Known>,
  { source, isTold }: { readonly source: string; readonly isTold: boolean },
  stray: Pick<Member, 'standby'> = {},
): Member[] {
  const left = new Map(known);
  const isDownAtHome = (id: number): boolean =>
    members.some(({ place, said }) => typeof said === 'string' && place.address === known.get(id)?.address);
  const isElsewhere = (id: number): boolean => known.get(id)?.heardBy !== undefined || isDownAtHome(id);
  // A standby under a member's id does not stand for that member while others hear the member, or its own address does not answer.
  for (const { id, said, standby } of members)
    if (typeof said !== 'string' && (standby === undefined || (standby === 'lost' && !isElsewhere(id))))
      left.delete(id);
  const found = members.flatMap((member): Member[] => {
    if (typeof member.said !== 'string') return [member];
    const { address, listening, lasting } = member.place;
    const named = [...left].find(([, each]) => each.address === address)?.[0];
    // DNS gives a place its number. If that member has answered elsewhere, the address is an old one.
    if (named === undefined && lasting !== undefined && known.has(member.id) && !left.has(member.id)) return [];
    const free = listening && lasting === undefined ? [...left.keys()].find((id) => !isDownAtHome(id)) : undefined;
    const id = named ?? (left.has(member.id) && (lasting !== undefined || !isDownAtHome(member.id)) ? member.id : free);
    // Nobody knows of a member there: `npm start` was told to run fewer.
    if (id === undefined) return listening ? [{ ...member, ...stray }] : [];
    left.delete(id);
    return [{ ...member, id }];
  });
  const absent = [...left].map(([id, { address, heardBy }]): Member => {
    const why = `no address of it is found in ${source}`;
    const place = { role, id, address, listening: false };
    if (heardBy !== undefined) return { place, id, said: `${why}; ${heardBy} hears it`, absent: 'not asked' };
    return isTold
      ? { place, id, said: `${why}, and no other member hears it`, absent: 'missing' }
      : { place, id, said: why, absent: 'not asked' };
  });
  return [...found, ...absent].sort((a, b) => a.id - b.id);
}

/** The members of a role by id; undefined where nobody answers that knows them all. */
function knownOf(role: RoleName, members: readonly Member[]): Map<number, Known> | undefined {
  const known = new Map<number, Known>();
  let isKnown = false;
  for (const { place, id: teller, said, standby } of members) {
    if (typeof said === 'string' || standby !== undefined || !TELLERS[role].includes(said.role)) continue;
    const links = said.status.links.filter((link) => link.role === ON_WIRE[role]);
    if (links.length === 0 && said.role !== role) continue;
    isKnown = true;
    if (said.role === role) known.set(teller, { address: place.address, heardBy: undefined });
    for (const link of links) {
      const { id, address } = link;
      // An acceptor is slow to notice that another one is gone.
      const heardBy = isHeard(said, link) && said.role !== 'acceptor' ? `${said.role} ${teller}` : undefined;
      known.set(id, { address, heardBy: known.get(id)?.heardBy ?? heardBy });
    }
  }
  return isKnown ? known : undefined;
}
