/** What the members' statuses say of a later configuration than the first (R17), and which acceptors have no place in it. */
import { SynodError } from '../base/errors.ts';
import type { Configuration } from '../membership/configuration.ts';
import { standbyKind } from '../membership/refusals.ts';
import { readConfiguration } from '../wire/codec/configuration.ts';
import { Role } from '../wire/gen/synod/v1/common.ts';
import { believed } from './believed.ts';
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

/** The member, marked if it is a spare. */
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
      spare: 'unlisted',
      said: { ...said, status: { ...said.status, silentBecause, refusal: undefined } },
    };
  }
  const spare = later !== undefined ? byDisk : said.status.speaks ? undefined : standbyKind(said.status.refusal);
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
      standbyKind(said.status.refusal) === spare &&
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
