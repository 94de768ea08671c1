/**
 * Determines a cluster directory's founders (the members that the cluster was created with) and its current members,
 * from its record, `cluster.env` and flags.
 */
import { join } from 'node:path';
import { parseEnv } from 'node:util';
import { SynodError } from '#shared/base/errors.ts';
import { ROLES } from '#shared/client/local-ports.ts';
import type { RoleName } from '#shared/client/local-ports.ts';
import { DEFAULT_GROUP, groupOf } from '#shared/membership/groups.ts';
import { ACCEPTORS_MAX, ACCEPTORS_MIN } from '#shared/paxos/quorum/quorum.ts';
import { hostPortText } from '#shared/process/config/values.ts';
import { revokedLines } from '../cert/keys.ts';
import { textIn } from '../cert/read.ts';
import { UsageError } from '#shared/base/usage.ts';
import type { ClusterDirectory } from './directory.ts';
import { groupByHost, placeMembers, requireSameGroup, withGroup } from './hosts.ts';
import type { NamedHost } from './hosts.ts';
import { formatMembers, hostOf, learnersBeside, nameOf, parseMembers, variableOf } from './members.ts';
import { isBound } from './record.ts';
import type { ClusterRecord, Founders, Member } from './record.ts';
import { repairAcceptors } from './upgrade/old-records.ts';

/** Lists of members in the format of the flags `--acceptors`, `--proposers` and `--learners`. */
export type Lists = Readonly<Partial<Founders>>;

/**
 * Determines the founders and current members, and saves them in `record`. Once the record is bound to the acceptors'
 * disks, a given list must equal either the founders or the current members; otherwise this throws and changes nothing.
 * With different founders, the acceptors would reject their own data.
 */
export async function settle(directory: ClusterDirectory, record: ClusterRecord, flags: Lists = {}): Promise<void> {
  const present = await presentMembers(directory);
  const founders = { acceptors: '', proposers: '', learners: '' };
  const members: Member[] = [];
  for (const role of ROLES) {
    const [flag, shared] = [flags[`${role}s`], directory.settings[variableOf(role)]];
    const from = flag === undefined && shared !== undefined ? `${variableOf(role)} of cluster.env` : `--${role}s`;
    const known = knownList(directory, role);
    const list = flag ?? shared ?? known ?? (role === 'learner' ? learnersBeside(founders.acceptors) : undefined);
    const given = parseMembers(role, list, from);
    const text = formatMembers(role, given);
    if (role === 'acceptor' && flag !== undefined && !isBound(record)) requireAcceptorCount(given.length);
    const isKnown =
      known !== undefined && [parseMembers(role, known), present].some((each) => formatMembers(role, each) === text);
    if (!isKnown && known !== undefined && isBound(record))
      throw new SynodError(
        'FAILED_PRECONDITION',
        `the cluster began with the ${role}s ${known}, and ${from} names others. That list never changes: ` +
          'add a machine with synodctl host add, or move one with synodctl host replace',
      );
    founders[`${role}s`] = (isKnown ? known : list) ?? '';
    members.push(...(isKnown ? present.filter((member) => member.role === role) : given));
  }
  await retireAbsent(directory, present, members);
  directory.save({ ...record, founders, members });
}

/**
 * Like `settle`, for members that are given as hosts. In a new cluster, the hosts get ids from 1. Once the record is
 * bound to the acceptors' disks, the hosts must be the current ones, and only their zones can change.
 */
export async function settleHosts(
  directory: ClusterDirectory,
  record: ClusterRecord,
  named: readonly NamedHost[],
): Promise<void> {
  const present = await presentMembers(directory);
  // Match hosts against the existing members by name, not by position. In a restored directory, or one whose record was
  // lost, ids need not count from 1.
  const known = [...groupByHost(present).keys()];
  const [added, missing] = [
    named.find(({ host }) => !known.includes(host)),
    known.find((host) => !named.some((each) => each.host === host)),
  ];
  if (isBound(record)) for (const each of named) requireSameGroup(each, groupByHost(present).get(each.host) ?? []);
  if (added === undefined && missing === undefined && (isBound(record) || record.isAdopted))
    await settle(directory, record);
  else if (isBound(record)) {
    const remedy =
      added === undefined
        ? `${missing ?? ''} is not named: name it, or remove it with synodctl host remove`
        : `${added.host} is none of them: add it with synodctl host add`;
    throw new SynodError('FAILED_PRECONDITION', `the cluster has the hosts ${known.join(', ')}, and ${remedy}`);
  } else {
    if (named.every(({ roles }) => !roles.includes('learner')))
      throw new UsageError('name at least one host that is no witness');
    if (named.every((host) => !host.roles.includes('learner') || groupOf(host) !== DEFAULT_GROUP))
      throw new UsageError('leave at least one host in the default group: the default store begins there');
    const placed = named.flatMap((host, at) => placeMembers(host, at + 1, []));
    const [acceptors = '', proposers = '', learners = ''] = ROLES.map((role) => formatMembers(role, placed));
    await settle(directory, record, { acceptors, proposers, learners });
  }
  const members = directory.members.map((member) => {
    const { zone, group } = named.find(({ host }) => host === hostOf(member)) ?? {};
    return withGroup(zone === undefined ? member : { ...member, zone }, group);
  });
  directory.save({ ...(directory.record as ClusterRecord), members });
}

function requireAcceptorCount(count: number): void {
  if (count < ACCEPTORS_MIN || count > ACCEPTORS_MAX)
    throw new UsageError(`--acceptors names ${count}; a cluster has ${ACCEPTORS_MIN} to ${ACCEPTORS_MAX}`);
}

/**
 * Returns the founders of a role, if they are known. If the record was lost or was written by release 0.3.0, they are
 * only in `cluster.env`.
 */
function knownList({ record, settings }: ClusterDirectory, role: RoleName): string | undefined {
  const list = record?.founders?.[`${role}s`] ?? settings[variableOf(role)];
  return role === 'acceptor' && record?.founders === undefined ? repairAcceptors(list, record) : list;
}

export async function retireAbsent(
  directory: ClusterDirectory,
  before: readonly Member[],
  after: readonly Member[],
): Promise<void> {
  const names = new Set(after.map(nameOf));
  for (const member of before) if (!names.has(nameOf(member))) await directory.retire(member);
}

/** Returns a predicate for whether a member's id is revoked, as opposed to just one of its certificates. */
export async function revokedMembers(directory: ClusterDirectory): Promise<(member: Member) => boolean> {
  const lines = [...(await revokedLines(directory))];
  return ({ role, id }) => lines.some((line) => line.endsWith(`/${role}/${id}`));
}

/**
 * Returns the members in the record, plus those that only have a certificate in the directory, such as one from `cert
 * issue acceptor/4`. The address of such a member is the first host in its certificate, with the port from its
 * `member.env` or else that of its role's first founder.
 */
export async function presentMembers(directory: ClusterDirectory): Promise<Member[]> {
  const isRevoked = await revokedMembers(directory);
  const first = ROLES.flatMap((role) => {
    const list = knownList(directory, role);
    return list === undefined ? [] : parseMembers(role, list, `${variableOf(role)} of cluster.env`);
  });
  const listed = directory.record?.members ?? first.filter((member) => !isRevoked(member));
  const unlisted = directory.found().flatMap(({ name, hosts: [host] }): Member[] => {
    const [, role, id] = /^(\w+)-(\d+)$/.exec(name) ?? [];
    const peer = first.find((member) => member.role === role);
    if (peer === undefined || host === undefined || listed.some((member) => nameOf(member) === name)) return [];
    const {
      SYNOD_LISTEN,
      SYNOD_ZONE: zone,
      SYNOD_GROUP: group,
    } = parseEnv(textIn(join(directory.where(name), 'member.env')) ?? '');
    const port = Number(/\d+$/.exec(SYNOD_LISTEN ?? peer.address));
    const member = { role: peer.role, id: Number(id), address: hostPortText({ host, port }), ...(zone && { zone }) };
    return isRevoked(member) ? [] : [withGroup(member, group === '' ? undefined : group)];
  });
  return [...listed, ...unlisted];
}
