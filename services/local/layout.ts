/** The members of a cluster on this machine, embedded or of `npm start`: their addresses and their folders. */
import { createServer } from 'node:net';
import type { Server } from 'node:net';
import { join } from 'node:path';
import {
  DEFAULT_PORT_BASE,
  ETCD_PORT,
  FIRST_PORT,
  HOST,
  ROLES,
  USUAL_ETCD_PORTS,
} from '../../shared/client/local-ports.ts';
import type { RoleName } from '../../shared/client/local-ports.ts';
import { SynodError } from '../../shared/base/errors.ts';
import { portAbove } from '../../shared/rpc/loopback.ts';
import { MEMBERS_PORT } from '../../shared/rpc/tls/membership.ts';

export { DEFAULT_PORT_BASE, ROLES } from '../../shared/client/local-ports.ts';
export type Role = RoleName;

export interface Shape {
  readonly acceptors: number;
  readonly proposers: number;
  readonly learners: number;
  /** The quorum system, in the form of the setting `quorum`. Default: `majority`. */
  readonly quorum?: string;
}

export interface Member {
  readonly role: Role;
  readonly id: number;
  /** `127.0.0.1:7101` */
  readonly grpc: string;
  /** Where other members connect, with TLS: `127.0.0.1:7401`. */
  readonly members: string;
  /** `127.0.0.1:8101` */
  readonly http: string;
  /** Where a learner serves clients of etcd: `127.0.0.1:2379`. */
  readonly etcd: string | undefined;
  /** Its data directory; proposers have none. */
  readonly data: string | undefined;
}

/** The default quorum system. */
export const MAJORITY = 'majority';

/** The ids of a role's members. */
export function idsUpTo(count: number): number[] {
  return Array.from({ length: count }, (_, at) => at + 1);
}

/** The HTTP address of the local member with this gRPC address. */
export function httpOf(grpc: string): string {
  return `${HOST}:${portOf(grpc) + 1_000}`;
}

/** The members of a cluster: gRPC ports base + 101, 201 and 301 and up, HTTP ports 1000 above. */
export function layout(shape: Shape, portBase: number, data: string): Member[] {
  return ROLES.flatMap((role) => idsUpTo(shape[`${role}s`]).map((id) => memberOf(role, id, portBase, data)));
}

export function memberOf(role: Role, id: number, portBase: number, data: string): Member {
  const grpc = `${HOST}:${portBase + FIRST_PORT[role] + id - 1}`;
  return {
    role,
    id,
    grpc,
    members: portAbove(grpc, MEMBERS_PORT),
    http: httpOf(grpc),
    etcd: role === 'learner' ? etcdAddress(portBase, id - 1) : undefined,
    data: role === 'proposer' ? undefined : join(data, `${role}-${id}`),
  };
}

export function etcdAddress(portBase: number, at: number, isUsual = portBase === DEFAULT_PORT_BASE): string {
  return `${HOST}:${(isUsual ? USUAL_ETCD_PORTS[at] : undefined) ?? portBase + ETCD_PORT + at}`;
}

/** A port base that no other process on this machine can reserve until it is released. */
export interface PortClaim {
  readonly base: number;
  /** The ports of all members that such a cluster can have. */
  readonly ports: number[];
  readonly release: () => Promise<void>;
}

/** The greatest number of members per role that a reserved base has ports for. */
export const CLAIMED_MEMBERS_MAX = 20;

/**
 * All bases that can be reserved, from 10000 on. The ports of their members do not overlap, and are below the range for
 * outgoing connections, so that a member that is down for a moment finds its port free when it comes back.
 */
const BASES = Array.from(
  { length: 11 * 5 },
  (_, i) => 10_000 + 2_000 * Math.floor(i / 5) + CLAIMED_MEMBERS_MAX * (i % 5),
);

/**
 * Reserves a port base for a cluster of up to 20 members per role. A socket listens on the base itself, which no member
 * uses: the reservation is visible to all processes, continues while members are down, and ends with this process.
 * Throws UNAVAILABLE if all bases are taken, or the one that is `wanted`.
 */
export async function claimPortBase(wanted?: number): Promise<PortClaim> {
  const shape = { acceptors: CLAIMED_MEMBERS_MAX, proposers: CLAIMED_MEMBERS_MAX, learners: CLAIMED_MEMBERS_MAX };
  const first = Math.floor(Math.random() * BASES.length);
  for (const base of wanted === undefined ? [...BASES.slice(first), ...BASES.slice(0, first)] : [wanted]) {
    const guard = await listen(base);
    if (guard === undefined) continue;
    const release = (): Promise<void> => closed(guard);
    const ports = layout(shape, base, '').flatMap((each) =>
      [each.grpc, each.http, each.members, each.etcd ?? []].flat().map(portOf),
    );
    if ((await Promise.all(ports.map(isFree))).every(Boolean)) return { base, ports, release };
    await release();
  }
  if (wanted !== undefined) throw new SynodError('UNAVAILABLE', `some ports of the port base ${wanted} are in use`);
  throw new SynodError('UNAVAILABLE', 'no free ports were found from 10000 to 31900');
}

export function portOf(address: string): number {
  return Number(address.slice(address.lastIndexOf(':') + 1));
}

/** Whether a loopback port is unused now. */
export async function isFree(port: number): Promise<boolean> {
  const probe = await listen(port);
  if (probe !== undefined) await closed(probe);
  return probe !== undefined;
}

/** A socket that listens on a port and does not keep the process alive; undefined if the port is in use. */
function listen(port: number): Promise<Server | undefined> {
  const server = createServer((socket) => socket.destroy()).unref();
  return new Promise((resolve) => {
    server.once('error', () => {
      resolve(undefined);
    });
    server.listen({ host: HOST, port, exclusive: true }, () => {
      resolve(server);
    });
  });
}

function closed(server: Server): Promise<void> {
  return new Promise((resolve) => {
    server.close(() => {
      resolve();
    });
  });
}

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
