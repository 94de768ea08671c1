/** What the members' statuses say of a later configuration than the first (R17), and which acceptors have no place in it. */
import { SynodError } from '../base/errors.ts';
import type { Configuration } from '../membership/configuration.ts';
import { standbyKind } from '../membership/refusals.ts';
import { readConfiguration } from '../wire/codec/configuration.ts';
import { Role } from '../wire/gen/synod/v1/common.ts';
import type { Member, Said } from './member.ts';

/** The newest that a member names which is believed; undefined while that is the first. */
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

/** The member, marked if it is a standby. */
export function marked(member: Member, later: Configuration | undefined): Member {
  const { said, id } = member;
  if (typeof said === 'string' || said.role !== 'acceptor') return member;
  const disk = diskOf(said);
  const known = later?.members.find(({ acceptor }) => acceptor === id);
  const byDisk = known === undefined ? 'unlisted' : known.disk === disk ? undefined : 'lost';
  // Only a pinned address says where a member is. The acceptor itself cannot tell, and would advise to replace a disk that is not lost.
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

/** The standbys that say so themselves, unless another process takes part under the same id: then nothing is to be done for them. */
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

/** What `read` returns; undefined if it refuses what a member has sent. */
export function unlessMalformed<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof SynodError) return undefined;
    throw error;
  }
}

/** One who tells of the configuration. Any process of the machine can listen on a free port of a local cluster. */
export interface Teller {
  readonly address: string;
  /** Nobody named the address: something was found to listen there. */
  readonly isGuessed: boolean;
  /** The addresses that it gives for acceptors. */
  readonly names: readonly string[];
}

/** The answers from addresses that were not guessed, and from those that a believed answer names. All, if all were guessed. */
export function believed<T>(answers: readonly T[], tellerOf: (answer: T) => Teller): T[] {
  const tellers = answers.map(tellerOf);
  const known = new Set(tellers.filter(({ isGuessed }) => !isGuessed));
  if (known.size === 0) return [...answers];
  // The loop also visits what it adds.
  for (const { names } of known) for (const each of tellers) if (names.includes(each.address)) known.add(each);
  return answers.filter((_, at) => known.has(tellers[at] as Teller));
}
