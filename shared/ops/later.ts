/** R17: finds the latest configuration in the members' statuses, and marks the acceptors that are not part of it. */
import { SynodError } from '../base/errors.ts';
import type { Configuration } from '../membership/configuration.ts';
import { standbyKind } from '../membership/refusals.ts';
import { readConfiguration } from '../wire/codec/configuration.ts';
import { Role } from '../wire/gen/synod/v1/common.ts';
import type { Member, Said } from './member.ts';

/**
 * Returns the newest configuration that a trusted member reports, or undefined while the cluster is in its first
 * configuration.
 */
export function laterOf(members: readonly Member[]): Configuration | undefined {
  const answers = members.flatMap(({ place, said }) =>
    typeof said === 'string' ? [] : { place, said, later: namedBy(said) },
  );
  const known = believed(answers, ({ place: { address, isGuessed = false }, said, later }) => {
    const acceptors = later?.members ?? said.status.links.filter(({ role }) => role === Role.ROLE_ACCEPTOR);
    return { address, isGuessed, names: acceptors.map((each) => each.address) };
  });
  return known.flatMap(({ later }) => later ?? []).sort((a, b) => b.number - a.number)[0];
}

/** The number of the configuration that a member is in. */
export function numberOf({ status }: Said): number {
  return status.process?.configuration?.number ?? 1;
}

/** Returns the member with `standby` set if it is an acceptor that is not part of the configuration. */
export function marked(member: Member, later: Configuration | undefined): Member {
  const { said, id } = member;
  if (typeof said === 'string' || said.role !== 'acceptor') return member;
  const disk = diskOf(said);
  const known = later?.members.find(({ acceptor }) => acceptor === id);
  const byDisk = known === undefined ? 'unlisted' : known.disk === disk ? undefined : 'lost';
  // The member has moved to a pinned address, and this is a leftover process at another one. That process cannot know
  // this, and would advise replacing a disk that is not lost.
  if (byDisk === 'lost' && known?.isPinned === true && known.address !== member.place.address) {
    const silentBecause = `it is no member: acceptor ${id} has moved to ${known.address}`;
    return {
      ...member,
      standby: 'unlisted',
      said: { ...said, status: { ...said.status, silentBecause, refusal: undefined } },
    };
  }
  const standby = later !== undefined ? byDisk : said.status.speaks ? undefined : standbyKind(said.status.refusal);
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
        each.id === id && each.standby === undefined && typeof each.said !== 'string' && each.said.role === 'acceptor',
    );
  return members.filter(
    ({ id, said, standby }) =>
      standby !== undefined &&
      typeof said !== 'string' &&
      said.role === 'acceptor' &&
      standbyKind(said.status.refusal) === standby &&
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
export interface Teller {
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
export function believed<T>(answers: readonly T[], tellerOf: (answer: T) => Teller): T[] {
  const tellers = answers.map(tellerOf);
  const known = new Set(tellers.filter(({ isGuessed }) => !isGuessed));
  if (known.size === 0) return [...answers];
  // Iterating over a Set also visits entries added during the loop, so this computes the transitive closure.
  for (const { names } of known) for (const each of tellers) if (names.includes(each.address)) known.add(each);
  return answers.filter((_, at) => known.has(tellers[at] as Teller));
}
