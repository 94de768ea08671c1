/**
 * Parses the hosts that an operator names, and maps them to members. A host is a machine; its members are those whose
 * addresses contain its name.
 */
import { isIPv6 } from 'node:net';
import { SynodError } from '#shared/base/errors.ts';
import { DEFAULT_PORT_BASE, FIRST_PORT, ROLES } from '#shared/client/local-ports.ts';
import type { RoleName } from '#shared/client/local-ports.ts';
import { DEFAULT_GROUP, GROUP_FORM, GROUP_NAME, groupOf } from '#shared/membership/groups.ts';
import { ZONE_FORM, ZONE_NAME } from '#shared/membership/member-list.ts';
import { normalizeHosts } from '../cert/names.ts';
import { UsageError } from '#shared/base/usage.ts';
import { hostOf, nameOf } from './members.ts';
import type { Member } from './record.ts';

export interface NamedHost {
  readonly host: string;
  readonly zone: string | undefined;
  readonly roles: readonly RoleName[];
  /** The group of the host's learner, or undefined if none was given. */
  readonly group?: string | undefined;
}

/**
 * Parses hosts of the form `HOST` or `ZONE=HOST`. A host runs all three roles, and a witness only an acceptor. Throws
 * UsageError for an invalid or repeated host.
 */
export function parseHosts(hosts: readonly string[], witnesses: readonly string[] = []): NamedHost[] {
  const parse = (given: string, roles: readonly RoleName[]): NamedHost => {
    const at = given.indexOf('=');
    const zone = at < 0 ? undefined : given.slice(0, at);
    if (zone !== undefined && !ZONE_NAME.test(zone))
      throw new UsageError(`the zone in ${JSON.stringify(given)} must be ${ZONE_FORM}`);
    return { host: normalizeHosts([given.slice(at + 1)]).join(), zone, roles };
  };
  const named = [...hosts.map((each) => parse(each, ROLES)), ...witnesses.map((each) => parse(each, ['acceptor']))];
  const twice = named.find(({ host }, at) => named.findIndex((other) => other.host === host) !== at);
  if (twice !== undefined) throw new UsageError(`${twice.host} is named twice`);
  return named;
}

/**
 * Applies `--group GROUP=HOST,…` flags to the hosts. Throws UsageError for a malformed flag, or for a host that is
 * repeated or has no learner.
 */
export function assignGroups(named: readonly NamedHost[], given: readonly string[]): NamedHost[] {
  const groups = new Map<string, string>();
  for (const each of given) {
    const [, group = '', list] = /^(.*?)=(.*)$/.exec(each) ?? [];
    if (list === undefined) throw new UsageError(`--group must be GROUP=HOST,…, not ${JSON.stringify(each)}`);
    for (const host of normalizeHosts(list.split(','))) {
      if (!named.some((other) => other.host === host && other.roles.includes('learner')))
        throw new UsageError(`--group names ${host}, which is none of the hosts with a learner`);
      if (groups.has(host)) throw new UsageError(`--group names ${host} twice`);
      groups.set(host, parseGroup(group));
    }
  }
  return named.map((each) => ({ ...each, group: groups.get(each.host) }));
}

/** Returns the name of a group unchanged, or throws UsageError if it is invalid. */
export function parseGroup(group: string): string {
  if (GROUP_NAME.test(group)) return group;
  throw new UsageError(`the name of a group must be ${GROUP_FORM}, not ${JSON.stringify(group)}`);
}

/**
 * Returns the member with its group set. The field is omitted for roles other than learner, and for the default group.
 */
export function withGroup({ group: old, ...member }: Member, group = old): Member {
  return member.role !== 'learner' || group === undefined || group === DEFAULT_GROUP ? member : { ...member, group };
}

/**
 * Throws ALREADY_EXISTS if a host is given a different group than its learner already has. Changing the group would
 * remove a replica from the stores of the old group.
 */
export function requireSameGroup({ host, group }: NamedHost, members: readonly Member[]): void {
  const learner = members.find((member) => member.role === 'learner' && groupOf(member) !== (group ?? groupOf(member)));
  if (learner !== undefined)
    throw new SynodError(
      'ALREADY_EXISTS',
      `the learner on ${host} is in group ${groupOf(learner)} already. To change that, remove the host and add it again with empty disks`,
    );
}

/**
 * Returns the members of a new host. All get the same `id`, and each uses the same port as the `present` members of its
 * role.
 */
export function placeMembers(
  { host, zone, roles, group }: NamedHost,
  id: number,
  present: readonly Member[],
): Member[] {
  return roles.map((role) => {
    const address = present.find((member) => member.role === role && member.address !== '')?.address;
    const port = address === undefined ? DEFAULT_PORT_BASE + FIRST_PORT[role] : Number(/\d+$/.exec(address));
    const own = `${isIPv6(host) ? `[${host}]` : host}:${port}`;
    return withGroup({ role, id, address: own, ...(zone !== undefined && { zone }) }, group);
  });
}

/** Groups members by host, in order of first appearance. A member without an address forms a group of its own. */
export function groupByHost(members: readonly Member[]): Map<string, Member[]> {
  return Map.groupBy(members, (member) => (member.address === '' ? nameOf(member) : hostOf(member)));
}

/** Formats `hosts.txt`, which tells deployment scripts which member directories to copy to each host. */
export function formatHosts(members: readonly Member[]): string {
  const lines = Array.from(groupByHost(members), ([host, own]) =>
    [host, own.some(({ isJoining }) => isJoining) ? 'joining' : 'member', ...own.map(nameOf)].join(' '),
  );
  return `${lines.join('\n')}\n`;
}
