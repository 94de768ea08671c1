/** R17: finds the latest configuration in the members' statuses, and marks the acceptors that are not part of it. */
import { SynodError } from '#shared/base/errors.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import { standbyKind } from '#shared/membership/refusals.ts';
import { readConfiguration } from '#shared/wire/codec/configuration.ts';
import { Role } from '#shared/wire/gen/synod/v1/common.ts';
import type { Member, MemberResponse } from './member.ts';

/**
 * Returns the newest configuration that a trusted member reports, or undefined while the cluster is in its first
 * configuration.
 */
export function findLatestConfiguration(members: readonly Member[]): Configuration | undefined {
  const answers = members.flatMap(({ place, response }) =>
    typeof response === 'string' ? [] : { place, response, later: namedBy(response) },
  );
  const known = selectTrusted(answers, ({ place: { address, isGuessed = false }, response, later }) => {
    const acceptors = later?.members ?? response.status.links.filter(({ role }) => role === Role.ROLE_ACCEPTOR);
    return { address, isGuessed, names: acceptors.map((each) => each.address) };
  });
  return known.flatMap(({ later }) => later ?? []).sort((a, b) => b.number - a.number)[0];
}

/** The number of the configuration that a member is in. */
export function configurationNumberOf({ status }: MemberResponse): number {
  return status.process?.configuration?.number ?? 1;
}

/** Returns the member with `standby` set if it is an acceptor that is not part of the configuration. */
export function markStandby(member: Member, later: Configuration | undefined): Member {
  const { response, id } = member;
  if (typeof response === 'string' || response.role !== 'acceptor') return member;
  const disk = diskOf(response);
  const known = later?.members.find(({ acceptor }) => acceptor === id);
  const byDisk = known === undefined ? 'unlisted' : known.disk === disk ? undefined : 'lost';
  // The member has moved to a pinned address, and this is a leftover process at another one. That process cannot know
  // this, and would advise replacing a disk that is not lost.
  if (byDisk === 'lost' && known?.isPinned === true && known.address !== member.place.address) {
    const silentBecause = `it is no member: acceptor ${id} has moved to ${known.address}`;
    return {
      ...member,
      standby: 'unlisted',
      response: { ...response, status: { ...response.status, silentBecause, refusal: undefined } },
    };
  }
  const standby =
    later !== undefined ? byDisk : response.status.speaks ? undefined : standbyKind(response.status.refusal);
  return standby === undefined ? member : { ...member, standby };
}

/**
 * Returns the acceptors that themselves report being standbys. One is left out if another process is already the member
 * with its id, since it then needs no action.
 */
export function waitingStandbys(members: readonly Member[]): Member[] {
  const isTaken = (id: number): boolean =>
    members.some(
      (each) =>
        each.id === id &&
        each.standby === undefined &&
        typeof each.response !== 'string' &&
        each.response.role === 'acceptor',
    );
  return members.filter(
    ({ id, response, standby }) =>
      standby !== undefined &&
      typeof response !== 'string' &&
      response.role === 'acceptor' &&
      standbyKind(response.status.refusal) === standby &&
      !isTaken(id),
  );
}

function diskOf(response: MemberResponse): string | undefined {
  return response.role === 'acceptor'
    ? Buffer.from(response.status.introduction?.disk ?? []).toString('hex')
    : undefined;
}

function namedBy({ status }: MemberResponse): Configuration | undefined {
  const wire = status.process?.configuration;
  return unlessMalformed(() => wire && readConfiguration(wire));
}

/** Returns the result of `read`, or undefined if it throws a SynodError because a member sent malformed data. */
export function unlessMalformed<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof SynodError) return undefined;
    throw error;
  }
}

/**
 * A source of reports about the configuration. Not all are trusted, because any process on the machine can listen on a
 * free port of a local cluster.
 */
export interface Source {
  readonly address: string;
  /** True if the user did not give this address, and it was found by probing ports. */
  readonly isGuessed: boolean;
  /** The acceptor addresses that this source reports. */
  readonly names: readonly string[];
}

/**
 * Returns the trusted responses: those from addresses that the user gave, and from addresses that a trusted response
 * names. If all addresses were guessed, all responses are trusted.
 */
export function selectTrusted<T>(answers: readonly T[], sourceOf: (answer: T) => Source): T[] {
  const sources = answers.map(sourceOf);
  const known = new Set(sources.filter(({ isGuessed }) => !isGuessed));
  if (known.size === 0) return [...answers];
  // Iterating over a Set also visits entries added during the loop, so this computes the transitive closure.
  for (const { names } of known) for (const each of sources) if (names.includes(each.address)) known.add(each);
  return answers.filter((_, at) => known.has(sources[at] as Source));
}
