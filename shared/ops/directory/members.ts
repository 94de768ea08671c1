/** Parses and formats lists of members in the `ID=HOST:PORT,…` format of flags and settings. */
import { ROLES } from '#shared/client/local-ports.ts';
import type { RoleName } from '#shared/client/local-ports.ts';
import { endpoints, parseHostPort } from '#shared/process/config/values.ts';
import { holderFor } from '../cert/keys.ts';
import type { Holder } from '../cert/keys.ts';
import { normalizeHosts } from '../cert/names.ts';
import { UsageError } from '#shared/base/usage.ts';
import type { Founders, Member } from './record.ts';

/**
 * Parses the list of a role's members. If it is missing or malformed, throws a UsageError that names `from`, the flag
 * or variable it came from.
 */
export function parseMembers(role: RoleName, given: string | undefined, from = `--${role}s`): Member[] {
  if (given === undefined) throw new UsageError(`${from} is needed: the ${role}s, as ID=HOST:PORT,…`);
  const list = endpoints({ describe: from }).safeParse(given);
  if (!list.success)
    throw new UsageError(`${from} ${list.error.issues[0]?.message ?? 'is wrong'}, not ${JSON.stringify(given)}`);
  const members = [...list.data].map(([id, address]) => ({ role, id, address }));
  // `hostOf` throws for a host that is not valid in a certificate.
  members.forEach(hostOf);
  return members;
}

/** The variable that lists the members of a role. */
export function variableOf(role: RoleName): string {
  return `SYNOD_${role.toUpperCase()}S`;
}

export function parseFounders(founders: Founders): Member[] {
  return ROLES.flatMap((role) => parseMembers(role, founders[`${role}s`]));
}

/** Formats the members of one role as `ID=HOST:PORT,…`, sorted by id. */
export function formatMembers(role: RoleName, members: readonly Member[]): string {
  const own = members.filter((member) => member.role === role).sort((a, b) => a.id - b.id);
  return own.map(({ id, address }) => `${id}=${address}`).join();
}

/**
 * Returns the default list of learners: one on each acceptor's host, 200 ports higher, like the default ports 7101 and
 * 7301. One learner per acceptor is enough for any quorum system.
 */
export function learnersBeside(acceptors: string): string {
  const beside = parseMembers('acceptor', acceptors);
  return beside
    .map(({ id, address }) => `${id}=${address.replace(/\d+$/, (port) => String(Number(port) + 200))}`)
    .join();
}

export function addressesOf(members: readonly Member[]): Map<number, string> {
  return new Map(members.map(({ id, address }) => [id, address]));
}

/** Returns the host of a member's address, normalized as in certificates. */
export function hostOf({ address }: Member): string {
  return normalizeHosts([parseHostPort(address)?.host ?? address]).join();
}

/** The name of a member's directory. */
export function nameOf({ role, id }: Pick<Member, 'role' | 'id'>): string {
  return `${role}-${id}`;
}

export function holderOf(member: Member, furtherHosts: readonly string[] = []): Holder {
  return holderFor(`${member.role}/${member.id}`, [hostOf(member), ...furtherHosts]);
}
