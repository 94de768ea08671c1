/** The members that init is told of. */
import type { RoleName } from '../../../shared/client/local-ports.ts';
import { endpoints, parseHostPort } from '../../../shared/process/config/values.ts';
import { UsageError } from '../../../shared/ops/usage.ts';
import { hostsOf } from '../../../shared/ops/cert/names.ts';
import { isLoopback } from '../../../shared/rpc/loopback.ts';

export interface Member {
  readonly role: RoleName;
  readonly id: number;
  readonly address: string;
  /** As certificates have it. */
  readonly host: string;
  readonly port: number;
}

/** `from`: the flag or variable, for errors. Throws UsageError. */
export function membersOf(role: RoleName, given: string | undefined, from: string): Member[] {
  if (given === undefined) throw new UsageError(`${from} is needed: the ${role}s, as ID=HOST:PORT,…`);
  const list = endpoints({ describe: from }).safeParse(given);
  if (!list.success)
    throw new UsageError(`${from} ${list.error.issues[0]?.message ?? 'is wrong'}, not ${JSON.stringify(given)}`);
  return [...list.data].map(([id, address]) => {
    const { host = '', port = 0 } = parseHostPort(address) ?? {};
    return { role, id, address, host: hostsOf([host]).join(), port };
  });
}

/** A learner beside each acceptor, 200 ports above it as in the usual 7101 and 7301. That is enough for any quorum system. */
export function learnersBeside(members: readonly Member[]): string {
  const acceptors = members.filter(({ role }) => role === 'acceptor');
  return acceptors.map(({ id, address, port }) => `${id}=${address.replace(/\d+$/, String(port + 200))}`).join();
}

export function addressesOf(members: readonly Member[]): Map<number, string> {
  return new Map(members.map(({ id, address }) => [id, address]));
}

export function isOnLoopback({ host }: Member): boolean {
  return isLoopback(host);
}
