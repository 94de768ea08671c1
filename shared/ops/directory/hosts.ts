/** Hosts as an operator names them. A host is a machine, and its members are those whose addresses name it. */
import { isIPv6 } from 'node:net';
import { DEFAULT_PORT_BASE, FIRST_PORT, ROLES } from '../../client/local-ports.ts';
import type { RoleName } from '../../client/local-ports.ts';
import { ZONE_FORM, ZONE_NAME } from '../../membership/member-list.ts';
import { hostsOf } from '../cert/names.ts';
import { UsageError } from '../usage.ts';
import { hostOf, nameOf } from './members.ts';
import type { Member } from './record.ts';

export interface NamedHost {
  readonly host: string;
  readonly zone: string | undefined;
  readonly roles: readonly RoleName[];
}

/** Reads `HOST` or `ZONE=HOST`. A witness has only an acceptor. Throws UsageError. */
export function parseHosts(hosts: readonly string[], witnesses: readonly string[] = []): NamedHost[] {
  const parse = (given: string, roles: readonly RoleName[]): NamedHost => {
    const at = given.indexOf('=');
    const zone = at < 0 ? undefined : given.slice(0, at);
    if (zone !== undefined && !ZONE_NAME.test(zone))
      throw new UsageError(`the zone in ${JSON.stringify(given)} must be ${ZONE_FORM}`);
    return { host: hostsOf([given.slice(at + 1)]).join(), zone, roles };
  };
  const named = [...hosts.map((each) => parse(each, ROLES)), ...witnesses.map((each) => parse(each, ['acceptor']))];
  const twice = named.find(({ host }, at) => named.findIndex((other) => other.host === host) !== at);
  if (twice !== undefined) throw new UsageError(`${twice.host} is named twice`);
  return named;
}

/** The members of a new host. They all get `id`, and the ports that the `present` members of their roles have. */
export function placeMembers({ host, zone, roles }: NamedHost, id: number, present: readonly Member[]): Member[] {
  return roles.map((role) => {
    const address = present.find((member) => member.role === role && member.address !== '')?.address;
    const port = address === undefined ? DEFAULT_PORT_BASE + FIRST_PORT[role] : Number(/\d+$/.exec(address));
    return { role, id, address: `${isIPv6(host) ? `[${host}]` : host}:${port}`, ...(zone !== undefined && { zone }) };
  });
}

/** The members by their hosts, in the order of their first members. */
export function groupByHost(members: readonly Member[]): Map<string, Member[]> {
  return Map.groupBy(members, (member) => (member.address === '' ? nameOf(member) : hostOf(member)));
}

/** The text of `hosts.txt`, from which scripts learn what to copy where. */
export function formatHosts(members: readonly Member[]): string {
  const lines = Array.from(groupByHost(members), ([host, own]) =>
    [host, own.some(({ isJoining }) => isJoining) ? 'joining' : 'member', ...own.map(nameOf)].join(' '),
  );
  return `${lines.join('\n')}\n`;
}
