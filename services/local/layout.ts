/** The processes of a local cluster are laid out like the members of an embedded one. Only they may find their ports in use. */
import { etcdAddress, isFree, portOf } from './embedded/layout.ts';
import type { Member } from './embedded/layout.ts';
import { SynodError } from '../../shared/base/errors.ts';

export * from './embedded/layout.ts';

/** The members, with other ports for clients of etcd where an etcd may run already. */
export async function besideEtcd(members: readonly Member[], portBase: number): Promise<Member[]> {
  return Promise.all(
    members.map(async (member) =>
      member.etcd === undefined || (await isFree(portOf(member.etcd)))
        ? member
        : { ...member, etcd: etcdAddress(portBase, member.id - 1, false) },
    ),
  );
}

/** A port base to suggest, whose ports are far from this port. */
export function otherPortBase(taken: number): number {
  return taken >= 15_000 && taken < 20_000 ? 27_000 : 17_000;
}

/** Throws UNAVAILABLE if a member's port is in use, with the port and how to choose others. */
export async function checkPorts(members: readonly Member[], withTls: boolean): Promise<void> {
  for (const member of members)
    for (const address of [member.grpc, member.http, member.etcd ?? [], withTls ? member.members : []].flat())
      if (!(await isFree(portOf(address))))
        throw new SynodError(
          'UNAVAILABLE',
          `The port of ${address}, for ${member.role} ${member.id}, is in use; is another cluster running? ` +
            `Free that port, or start the cluster on others, for example with --port-base ${otherPortBase(portOf(address))}`,
        );
}
