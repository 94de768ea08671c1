/**
 * A configuration: the acceptors with their disks, and the quorum system (R17). The settings name the first one. Each later one is chosen
 * by the acceptors of the one before (`successor.ts`).
 */
import { SynodError } from '#shared/base/errors.ts';
import { sha256Half } from '#shared/base/sha256.ts';
import type { QuorumSystem } from '#shared/paxos/quorum/quorum.ts';
import { quorumSystem } from '#shared/paxos/quorum/setting.ts';
import type { Disks } from './introduction.ts';

export interface ConfigurationMember {
  readonly acceptor: number;
  readonly disk: string;
  /** host:port */
  readonly address: string;
  /**
   * Whether an operator has moved the acceptor, so that `address` overrides the settings. Otherwise each process
   * prefers the address in its own settings.
   */
  readonly isPinned: boolean;
}

export interface Configuration {
  /** Configurations are numbered from 1. */
  readonly number: number;
  /** 16 hex digits. */
  readonly id: string;
  /** The id of the previous configuration; empty in the first. */
  readonly previous: string;
  /**
   * Present only in configurations that an earlier release has stored. It is unused, but is part of the hash that gives
   * the id.
   */
  readonly origin?: string;
  /** In the order of their ids: an acceptor's position is its place here. */
  readonly members: readonly ConfigurationMember[];
  /** The setting of the quorum system, in its canonical form. */
  readonly quorum: string;
  /** For operators: who requested the change, a description of it, and its time in milliseconds since 1970. */
  readonly by: string;
  readonly change: string;
  readonly atMs: number;
  /**
   * The number of the member list at the time when this configuration was chosen; absent if there was none. An acceptor
   * with an older list does not vote on the next change.
   */
  readonly memberList?: number;
}

/** How many configurations an acceptor remembers. */
export const HISTORY_MAX = 32;

/** Computes the id of any configuration but the first, as a hash of all its other fields. */
export function idOf({
  number,
  previous,
  origin = '',
  members,
  quorum,
  by,
  change,
  atMs,
  memberList = 0,
}: Omit<Configuration, 'id'>): string {
  const listed = members.map(({ acceptor, disk, address, isPinned }) => [acceptor, disk, address, isPinned]);
  // Hash `memberList` only if it is set. Configurations that an earlier release has stored lack it, and must keep their
  // ids.
  const added = memberList === 0 ? [] : [memberList];
  return hashOf([number, previous, origin, listed, quorum, by, change, atMs, ...added]).slice(0, 16);
}

function hashOf(value: unknown): string {
  return sha256Half(new TextEncoder().encode(JSON.stringify(value)));
}

/** The first configuration, once the acceptors have agreed on its roster. `id`, `quorum` and `addresses` follow from the settings. */
export function firstConfiguration(
  id: string,
  quorum: string,
  addresses: ReadonlyMap<number, string>,
  roster: Disks,
): Configuration {
  const members = [...roster]
    .sort(([a], [b]) => a - b)
    .map(([acceptor, disk]) => ({ acceptor, disk, address: addresses.get(acceptor) ?? '', isPinned: false }));
  return { number: 1, id, previous: '', members, quorum, by: '', change: '', atMs: 0 };
}

/**
 * Builds the configuration that follows `present`. Throws INVALID_ARGUMENT if the quorum system does not fit the
 * members, or two of them share a disk.
 */
export function successorOf(
  present: Configuration,
  next: Pick<Configuration, 'members' | 'quorum' | 'by' | 'change' | 'atMs' | 'memberList'>,
): Configuration {
  const members = [...next.members].sort((a, b) => a.acceptor - b.acceptor);
  checkMembers(members);
  const { setting: quorum } = quorumOf({ members, quorum: next.quorum });
  const { by, change, atMs, memberList = 0 } = next;
  const rest = {
    number: present.number + 1,
    previous: present.id,
    members,
    quorum,
    ...(memberList > 0 && { memberList }),
  };
  return { ...rest, by, change, atMs, id: idOf({ ...rest, by, change, atMs }) };
}

/** Throws INVALID_ARGUMENT unless the ids ascend, and each member has a disk of its own. */
export function checkMembers(members: readonly ConfigurationMember[]): void {
  for (const [position, { acceptor, disk }] of members.entries()) {
    const other = members.slice(0, position).find((each) => each.acceptor >= acceptor || each.disk === disk);
    if (other === undefined) continue;
    const fault = other.disk === disk ? `both have disk ${disk}` : 'are not in the order of their ids';
    throw new SynodError('INVALID_ARGUMENT', `acceptors ${other.acceptor} and ${acceptor} ${fault}`);
  }
}

/** Throws INVALID_ARGUMENT if the setting does not fit the members. */
export function quorumOf({ members, quorum }: Pick<Configuration, 'members' | 'quorum'>): QuorumSystem {
  return quorumSystem(quorum, idsOf({ members }));
}

export function idsOf({ members }: Pick<Configuration, 'members'>): number[] {
  return members.map(({ acceptor }) => acceptor);
}

/** Whether one of the configurations has a member with this disk. */
export function isNamed(disk: string, history: readonly Configuration[]): boolean {
  return history.some(({ members }) => members.some((member) => member.disk === disk));
}

export function rosterOf({ members }: Configuration): Disks {
  return new Map(members.map(({ acceptor, disk }) => [acceptor, disk]));
}

/** The members of a successor that are new, or have another disk or address. */
export function newcomersOf(present: Configuration, { members }: Configuration): ConfigurationMember[] {
  return members.filter(
    ({ disk, address }) => !present.members.some((old) => old.disk === disk && old.address === address),
  );
}

/** The position of an acceptor with this disk; −1 if that is no member. */
export function positionIn(
  { members }: Configuration,
  own: { readonly acceptor: number; readonly disk: string },
): number {
  return members.findIndex(({ acceptor, disk }) => acceptor === own.acceptor && disk === own.disk);
}

/**
 * Returns the address at which this process reaches each member, by id. `listed` has the addresses from the process's
 * settings.
 */
export function addressesOf(
  { members }: Pick<Configuration, 'members'>,
  listed: ReadonlyMap<number, string>,
): Map<number, string> {
  return new Map(
    members.map(({ acceptor, address, isPinned }) => [
      acceptor,
      isPinned ? address : (listed.get(acceptor) ?? address),
    ]),
  );
}

/**
 * Whether the acceptors in this bit mask contain both a phase-1 and a phase-2 quorum. They can then decide, and the
 * remaining acceptors can neither decide nor serve reads.
 */
export function hasBothQuorums(quorum: QuorumSystem, positions: number): boolean {
  return quorum.isPhase1(positions) && quorum.isPhase2(positions);
}

/** Whether the members that match `counts` contain both a phase-1 and a phase-2 quorum. */
export function holdBothQuorums(
  configuration: Configuration,
  counts: (member: ConfigurationMember) => boolean,
): boolean {
  const positions = configuration.members.reduce((set, member, at) => (counts(member) ? set | (1 << at) : set), 0);
  return hasBothQuorums(quorumOf(configuration), positions);
}

/**
 * Whether a proposer or learner should switch to a reported configuration; it never switches to an older one. `known`
 * is undefined while it uses the first configuration.
 */
export function isNewer(reported: Configuration, known: Configuration | undefined): boolean {
  return reported.number > (known?.number ?? 1);
}

/** Whether both follow the same configuration, and have the same members and quorum system. */
export function isSameChange(a: Configuration, b: Configuration): boolean {
  const plain = { origin: '', by: '', change: '', atMs: 0, memberList: 0 };
  return idOf({ ...a, ...plain }) === idOf({ ...b, ...plain });
}
