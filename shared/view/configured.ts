/** Which members there should be, as those that answer are configured: one that has no address here is part of the answer, too. */
import { ROLES } from './endpoints.ts';
import type { Endpoints, RoleName } from './endpoints.ts';
import { ON_WIRE } from './hearing.ts';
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
export function withConfigured(members: readonly Member[], endpoints: Pick<Endpoints, 'roles' | 'source'>): Member[] {
  return ROLES.flatMap((role) => {
    const ofRole = members.filter(({ place }) => place.role === role);
    if (!endpoints.roles.includes(role)) return ofRole;
    const known = knownOf(role, members);
    const later = role === 'acceptor' ? laterOf(members) : undefined;
    const stray = role === 'acceptor' && members.some(namesAcceptors) ? ({ spare: 'unlisted' } as const) : {};
    if (later === undefined)
      return known === undefined ? ofRole : matched(role, ofRole, known, endpoints.source, stray);
    // R17: the settings, and members that are behind, may name acceptors that were removed.
    const present = later.members.map(
      ({ acceptor, address }) => [acceptor, known?.get(acceptor) ?? { address, heardBy: undefined }] as const,
    );
    return matched(role, ofRole, new Map(present), endpoints.source, { spare: 'unlisted' });
  });
}

/** An acceptor in another language may name none. */
function namesAcceptors({ said, spare }: Member): boolean {
  return (
    typeof said !== 'string' && spare === undefined && said.status.links.some(({ role }) => role === ON_WIRE.acceptor)
  );
}

/** `stray`: how an address is marked at which nobody answers, and no member is expected. */
function matched(
  role: RoleName,
  members: readonly Member[],
  known: ReadonlyMap<number, Known>,
  source: string,
  stray: Pick<Member, 'spare'> = {},
): Member[] {
  const left = new Map(known);
  for (const { id, said, spare } of members) if (typeof said !== 'string' && spare !== 'unlisted') left.delete(id);
  const found = members.flatMap((member): Member[] => {
    if (typeof member.said !== 'string') return [member];
    const { address, listening } = member.place;
    const named = [...left].find(([, each]) => each.address === address)?.[0];
    const id = named ?? (left.has(member.id) ? member.id : listening ? [...left.keys()][0] : undefined);
    // Nobody knows of a member there: `npm start` was told to run fewer.
    if (id === undefined) return listening ? [{ ...member, ...stray }] : [];
    left.delete(id);
    return [{ ...member, id }];
  });
  const absent = [...left].map(([id, { address, heardBy }]): Member => {
    const why = `no address of it is found in ${source}`;
    return {
      place: { role, id, address, listening: false },
      id,
      said: heardBy === undefined ? `${why}, and no other member hears it` : `${why}; ${heardBy} hears it`,
      absent: heardBy === undefined ? 'missing' : 'not asked',
    };
  });
  return [...found, ...absent].sort((a, b) => a.id - b.id);
}

/** The members of a role by id; undefined where nobody answers that knows them all. */
function knownOf(role: RoleName, members: readonly Member[]): Map<number, Known> | undefined {
  const known = new Map<number, Known>();
  let isKnown = false;
  for (const { place, id: teller, said, spare } of members) {
    if (typeof said === 'string' || spare !== undefined || !TELLERS[role].includes(said.role)) continue;
    const links = said.status.links.filter((link) => link.role === ON_WIRE[role]);
    if (links.length === 0 && said.role !== role) continue;
    isKnown = true;
    if (said.role === role) known.set(teller, { address: place.address, heardBy: undefined });
    for (const { id, address, connected } of links) {
      // An acceptor hears others only while it starts.
      const heardBy = connected && said.role !== 'acceptor' ? `${said.role} ${String(teller)}` : undefined;
      known.set(id, { address, heardBy: known.get(id)?.heardBy ?? heardBy });
    }
  }
  return isKnown ? known : undefined;
}
