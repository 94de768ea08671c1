/** Lists of members, as flags and settings give them. */
import { ROLES } from '../../client/local-ports.ts';
import type { RoleName } from '../../client/local-ports.ts';
import { endpoints, parseHostPort } from '../../process/config/values.ts';
import { holderFor } from '../cert/keys.ts';
import type { Holder } from '../cert/keys.ts';
import { normalizeHosts } from '../cert/names.ts';
import { UsageError } from '../usage.ts';
import type { Founders, Member } from './record.ts';

/** `from` names the flag or the variable in errors. Throws UsageError. */
export function parseMembers(role: RoleName, given: string | undefined, from = `--${role}s`): Member[] {
  if (given === undefined) throw new UsageError(`${from} is needed: the ${role}s, as ID=HOST:PORT,…`);
  const list = endpoints({ describe: from }).safeParse(given);
  if (!list.success)
    throw new UsageError(`${from} ${list.error.issues[0]?.message ?? 'is wrong'}, not ${JSON.stringify(given)}`);
  const members = [...list.data].map(([id, address]) => ({ role, id, address }));
  // This refuses a host that no certificate can name.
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

/** The list of a role's members, in the order of their ids. */
export function formatMembers(role: RoleName, members: readonly Member[]): string {
  const own = members.filter((member) => member.role === role).sort((a, b) => a.id - b.id);
  return own.map(({ id, address }) => `${id}=${address}`).join();
}

/** A learner beside each acceptor, 200 ports above it as in the usual 7101 and 7301. That is enough for any quorum system. */
export function learnersBeside(acceptors: string): string {
  const beside = parseMembers('acceptor', acceptors);
  return beside
    .map(({ id, address }) => `${id}=${address.replace(/\d+$/, (port) => String(Number(port) + 200))}`)
    .join();
}

export function addressesOf(members: readonly Member[]): Map<number, string> {
  return new Map(members.map(({ id, address }) => [id, address]));
}

/** The host of a member, as certificates have it. */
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
