/**
 * Completes a list of polled members from what the reachable ones are configured with, so that a member without a known
 * address is still reported.
 */
import { findList } from './diagnosis/zones.ts';
import { ROLES } from './endpoints.ts';
import type { Endpoints, RoleName } from './endpoints.ts';
import { ON_WIRE, isHeard } from './member.ts';
import { findLatestConfiguration } from './latest-configuration.ts';
import type { Member } from './member.ts';

/** A member as it appears in other members' settings. */
interface Known {
  readonly address: string;
  /** The name of a member that currently receives messages from it, if any. */
  readonly heardBy: string | undefined;
}

/**
 * For each role, the roles whose settings list all of its members. Other roles know only the members that have
 * connected to them.
 */
const CONFIGURED_WITH: Readonly<Record<RoleName, readonly RoleName[]>> = {
  acceptor: ['acceptor', 'proposer', 'learner'],
  proposer: ['proposer'],
  learner: ['proposer', 'learner'],
};

/**
 * Adds the configured members of the requested roles that no endpoint led to, and drops guessed ports that belong to no
 * member. Unreachable members get the ids by which the others know them.
 */
export function withConfigured(
  members: readonly Member[],
  endpoints: Pick<Endpoints, 'roles' | 'source'> & Partial<Pick<Endpoints, 'portBase'>>,
): Member[] {
  return ROLES.flatMap((role) => {
    const ofRole = members.filter(({ place }) => place.role === role);
    if (!endpoints.roles.includes(role)) return ofRole;
    const known = knownOf(role, members);
    const later = role === 'acceptor' ? findLatestConfiguration(members) : undefined;
    // An explicit list of addresses may simply omit a member. DNS, local ports and a later configuration cover all
    // members, so there an absent one is really missing.
    const isSearched =
      later !== undefined ||
      endpoints.portBase !== undefined ||
      ofRole.some(({ place }) => place.lasting !== undefined);
    const seen = { source: endpoints.source, isSearchComplete: isSearched || hasHearer(members) };
    const stray = role === 'acceptor' && members.some(namesAcceptors) ? ({ standby: 'unlisted' } as const) : {};
    if (known === undefined && later === undefined) return ofRole;
    // A list of endpoints that predates a host's removal still names that host's members.
    const hasRemoved = role !== 'acceptor' && findList(members)?.removed.some((each) => each.role === role) === true;
    const isExpected = ({ place, response }: Member): boolean =>
      !hasRemoved ||
      typeof response !== 'string' ||
      [...(known?.values() ?? [])].some(({ address }) => address === place.address);
    if (later === undefined) return matched(role, ofRole.filter(isExpected), known ?? new Map(), seen, stray);
    // R17: use the latest configuration, because settings and lagging members may still name removed acceptors.
    const present = later.members.map(
      ({ acceptor, address }) => [acceptor, known?.get(acceptor) ?? { address, heardBy: undefined }] as const,
    );
    return matched(role, ofRole, new Map(present), seen, { standby: 'unlisted' });
  });
}

/**
 * Returns the acceptors whose state is unknown: they were not polled, and no proposer or learner responded that could
 * report on them.
 */
export function unknownAcceptors(members: readonly Member[]): number[] {
  if (hasHearer(members)) return [];
  return members.flatMap(({ id, place, absent }) => (place.role === 'acceptor' && absent === 'not asked' ? id : []));
}

/** Whether any member is receiving messages from a member of this role that is not in the list. */
export function isAnotherHeard(role: RoleName, members: readonly Member[]): boolean {
  const ids = members.flatMap(({ id, place }) => (place.role === role ? id : []));
  return members.some(
    ({ response }) =>
      typeof response !== 'string' &&
      response.status.links.some(
        (link) => link.role === ON_WIRE[role] && !ids.includes(link.id) && isHeard(response, link),
      ),
  );
}

function hasHearer(members: readonly Member[]): boolean {
  return members.some(({ response }) => typeof response !== 'string' && response.role !== 'acceptor');
}

/** Whether a member reports any links to acceptors. An acceptor implemented in another language may report none. */
function namesAcceptors({ response, standby }: Member): boolean {
  return (
    typeof response !== 'string' &&
    standby === undefined &&
    response.status.links.some(({ role }) => role === ON_WIRE.acceptor)
  );
}

/**
 * Matches the polled members of a role with the configured ones (`known`). If `isSearchComplete`, a configured member that nobody
 * hears from counts as missing rather than as not asked. `stray` is the marker for an unresponsive address at which no
 * member is expected.
 */
function matched(
  role: RoleName,
  members: readonly Member[],
  known: ReadonlyMap<number, Known>,
  { source, isSearchComplete }: { readonly source: string; readonly isSearchComplete: boolean },
  stray: Pick<Member, 'standby'> = {},
): Member[] {
  const left = new Map(known);
  const isDownAtHome = (id: number): boolean =>
    members.some(({ place, response }) => typeof response === 'string' && place.address === known.get(id)?.address);
  const isElsewhere = (id: number): boolean => known.get(id)?.heardBy !== undefined || isDownAtHome(id);
  // A standby with a member's id does not replace that member in the list while others still hear from the member, or
  // its configured address was polled without a response.
  for (const { id, response, standby } of members)
    if (typeof response !== 'string' && (standby === undefined || (standby === 'lost' && !isElsewhere(id))))
      left.delete(id);
  const found = members.flatMap((member): Member[] => {
    if (typeof member.response !== 'string') return [member];
    const { address, listening, lasting } = member.place;
    const named = [...left].find(([, each]) => each.address === address)?.[0];
    // With DNS, the name determines the id. If that member has responded at another address, this one is stale.
    if (named === undefined && lasting !== undefined && known.has(member.id) && !left.has(member.id)) return [];
    const free = listening && lasting === undefined ? [...left.keys()].find((id) => !isDownAtHome(id)) : undefined;
    const id = named ?? (left.has(member.id) && (lasting !== undefined || !isDownAtHome(member.id)) ? member.id : free);
    // No member is configured at this address. A closed port was only a guess, for example because `npm start` runs
    // fewer members.
    if (id === undefined) return listening ? [{ ...member, ...stray }] : [];
    left.delete(id);
    return [{ ...member, id }];
  });
  const absent = [...left].map(([id, { address, heardBy }]): Member => {
    const why = `no address of it is found in ${source}`;
    const place = { role, id, address, listening: false };
    if (heardBy !== undefined) return { place, id, response: `${why}; ${heardBy} hears it`, absent: 'not asked' };
    return isSearchComplete
      ? { place, id, response: `${why}, and no other member hears it`, absent: 'missing' }
      : { place, id, response: why, absent: 'not asked' };
  });
  return [...found, ...absent].sort((a, b) => a.id - b.id);
}

/** Returns the configured members of a role by id, or undefined if no reachable member knows all of them. */
function knownOf(role: RoleName, members: readonly Member[]): Map<number, Known> | undefined {
  const known = new Map<number, Known>();
  let isKnown = false;
  for (const { place, id: reporter, response, standby } of members) {
    if (typeof response === 'string' || standby !== undefined || !CONFIGURED_WITH[role].includes(response.role))
      continue;
    const links = response.status.links.filter((link) => link.role === ON_WIRE[role]);
    if (links.length === 0 && response.role !== role) continue;
    isKnown = true;
    if (response.role === role) known.set(reporter, { address: place.address, heardBy: undefined });
    for (const link of links) {
      const { id, address } = link;
      // Ignore what acceptors report here, because they are slow to notice that another acceptor is gone.
      const heardBy =
        isHeard(response, link) && response.role !== 'acceptor' ? `${response.role} ${reporter}` : undefined;
      known.set(id, { address, heardBy: known.get(id)?.heardBy ?? heardBy });
    }
  }
  return isKnown ? known : undefined;
}
