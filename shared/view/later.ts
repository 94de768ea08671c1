/** What the members' statuses say of a later configuration than the first (R17), and which acceptors have no place in it. */
import { SynodError } from '../base/errors.ts';
import { originOf } from '../paxos/membership/configuration.ts';
import type { Configuration } from '../paxos/membership/configuration.ts';
import { spareKind } from '../paxos/membership/refusals.ts';
import { readConfiguration } from '../wire/codec/configuration.ts';
import { readDisks } from '../wire/codec/introduction.ts';
import { RosterState } from '../wire/gen/synod/v1/acceptor.ts';
import { Role } from '../wire/gen/synod/v1/common.ts';
import { believed } from './believed.ts';
import { clustersOf } from './identities.ts';
import type { Member, Said } from './member.ts';

/** The newest that a member names which is believed; undefined while that is the first. */
export function laterOf(members: readonly Member[]): Configuration | undefined {
  const newest = newestOf(members);
  return newest !== undefined && 'id' in newest ? newest : undefined;
}

export const STRAY =
  'it and other members that answer are of two clusters with one id: their acceptors began with other disks';

/** The members that share the cluster's id with most others, but not their origin. Empty if ids differ: `CLUSTERS DIFFER` reports that. */
export function straysOf(members: readonly Member[]): Member[] {
  if (clustersOf(members).length > 1) return [];
  const origin = newestOf(members)?.origin;
  return members.filter(
    ({ said }) => typeof said !== 'string' && ((namedBy(said) ?? firstOf(said))?.origin ?? origin) !== origin,
  );
}

/** What follows a verdict that has counted members as silent although they answer; empty if there are none. */
export function straysRemark(members: readonly Member[]): string {
  const hasStrays = straysOf(members).some(({ spare }) => spare === undefined);
  return hasStrays
    ? '. Members of another cluster with this id count as silent: check the endpoints and their disks'
    : '';
}

/**
 * Marks a stray as silent if it stands in the place of a member, and drops it otherwise. With `keepsOthers`, it keeps those unchanged, for views
 * that must show every process that answers. Spares are left as they are.
 */
export function withStraysSilent(members: readonly Member[], { keepsOthers = false } = {}): Member[] {
  const foreign = straysOf(members);
  const strays = foreign.filter(({ spare }) => spare === undefined);
  const sound = members.flatMap((member) =>
    strays.includes(member) || typeof member.said === 'string' ? [] : { ...member, said: member.said },
  );
  // A spare that strays have misled has links to their acceptors.
  const links = members.flatMap((each) =>
    foreign.includes(each) || typeof each.said === 'string' ? [] : each.said.status.links,
  );
  const isExpected = ({ id, place: { role } }: Member): boolean =>
    !sound.some((each) => each.id === id && each.place.role === role) &&
    (role !== 'acceptor' || links.some((link) => link.role === Role.ROLE_ACCEPTOR && link.id === id));
  return members.flatMap((member) => {
    if (!strays.includes(member)) return member;
    if (isExpected(member)) return { ...member, said: STRAY };
    return keepsOthers ? member : [];
  });
}

/** What a member in the first configuration says of it. */
type First = Pick<Configuration, 'origin' | 'number'>;

function newestOf(members: readonly Member[]): Configuration | First | undefined {
  const answers = members.flatMap(({ place, said }) =>
    typeof said === 'string' ? [] : { place, said, later: namedBy(said) },
  );
  const known = believed(answers, ({ place: { address, isGuessed = false }, said, later }) => {
    const acceptors = later?.members ?? said.status.links.filter(({ role }) => role === Role.ROLE_ACCEPTOR);
    return { address, isGuessed, names: acceptors.map((each) => each.address) };
  });
  const named = known.flatMap(({ said, later }) => {
    const configuration: Configuration | First | undefined = later ?? firstOf(said);
    const heard = said.status.links.filter(({ role, connected }) => role === Role.ROLE_ACCEPTOR && connected).length;
    return configuration === undefined ? [] : { configuration, heard };
  });
  // A disk of an earlier cluster with the same id may know a higher number. In a tie, the side that acceptors talk to is the present one.
  const ranked = named.map(({ configuration }) => {
    const side = named.filter((each) => each.configuration.origin === configuration.origin);
    return { configuration, support: side.length, heard: Math.max(...side.map(({ heard }) => heard)) };
  });
  ranked.sort((a, b) => b.support - a.support || b.heard - a.heard || b.configuration.number - a.configuration.number);
  return ranked[0]?.configuration;
}

/** The number of the configuration that a member is in. */
export function numberOf({ status }: Said): number {
  return status.process?.configuration?.number ?? 1;
}

/** The member, marked if it is a spare. */
export function marked(member: Member, later: Configuration | undefined): Member {
  const { said, id } = member;
  if (typeof said === 'string' || said.role !== 'acceptor') return member;
  const disk = diskOf(said);
  const known = later?.members.find(({ acceptor }) => acceptor === id);
  const byDisk = known === undefined ? 'unlisted' : known.disk === disk ? undefined : 'lost';
  // Only a pinned address says where a member is. The acceptor itself cannot tell, and would advise to replace a disk that is not lost.
  if (byDisk === 'lost' && known?.isPinned === true && known.address !== member.place.address) {
    const silentBecause = `it is no member: acceptor ${String(id)} has moved to ${known.address}`;
    return { ...member, spare: 'unlisted', said: { ...said, status: { ...said.status, silentBecause } } };
  }
  const spare = later !== undefined ? byDisk : said.status.speaks ? undefined : spareKind(said.status.silentBecause);
  return spare === undefined ? member : { ...member, spare };
}

/** The spares that say so themselves, unless another process takes part under the same id: then nothing is to be done for them. */
export function waitingSpares(members: readonly Member[]): Member[] {
  const isTaken = (id: number): boolean =>
    members.some(
      (each) =>
        each.id === id && each.spare === undefined && typeof each.said !== 'string' && each.said.role === 'acceptor',
    );
  return members.filter(
    ({ id, said, spare }) =>
      spare !== undefined &&
      typeof said !== 'string' &&
      said.role === 'acceptor' &&
      spareKind(said.status.silentBecause) === spare &&
      !isTaken(id),
  );
}

function diskOf(said: Said): string | undefined {
  return said.role === 'acceptor' ? Buffer.from(said.status.introduction?.disk ?? []).toString('hex') : undefined;
}

function namedBy({ status }: Said): Configuration | undefined {
  const wire = status.process?.configuration;
  return unlessMalformed(() => wire && readConfiguration(wire));
}

/** Of acceptors, only those that take part count: one that pauses may have formed a second cluster. */
function firstOf(said: Said): First | undefined {
  const { origin } = said.status.header ?? {};
  if (said.role !== 'acceptor') return origin && { origin: Buffer.from(origin).toString('hex'), number: 1 };
  const roster = said.status.speaks ? said.status.introduction?.roster : undefined;
  if (roster?.state !== RosterState.ROSTER_STATE_COMPLETE) return undefined;
  const disks = unlessMalformed(() => readDisks(roster.members, 'roster'));
  return disks && { origin: originOf(disks), number: 1 };
}

/** What `read` returns; undefined if it refuses what a member has sent. */
export function unlessMalformed<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof SynodError) return undefined;
    throw error;
  }
}
