/** Assigns ports and data directories to the members of a local cluster, whether embedded or started by `npm start`. */
import { createServer } from 'node:net';
import type { Server } from 'node:net';
import { join } from 'node:path';
import { DEFAULT_PORT_BASE, ETCD_PORT, FIRST_PORT, HOST, ROLES, USUAL_ETCD_PORTS } from '#shared/client/local-ports.ts';
import type { RoleName } from '#shared/client/local-ports.ts';
import { SynodError } from '#shared/base/errors.ts';
import { portAbove } from '#shared/rpc/loopback.ts';
import { MEMBERS_PORT } from '#shared/rpc/tls/membership.ts';

export { DEFAULT_PORT_BASE, ROLES } from '#shared/client/local-ports.ts';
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
  /** The gRPC address, such as `127.0.0.1:7101`. */
  readonly grpc: string;
  /** The address to which other members connect if TLS is on, such as `127.0.0.1:7401`. */
  readonly members: string;
  /** The HTTP address for metrics and health checks, such as `127.0.0.1:8101`. */
  readonly http: string;
  /** The address of a learner's etcd API, such as `127.0.0.1:2379`. Undefined for other roles. */
  readonly etcd: string | undefined;
  /** The member's data directory. Undefined for a proposer, which stores nothing. */
  readonly data: string | undefined;
}

/** The default quorum system. */
export const MAJORITY = 'majority';

/** Returns the ids 1 to `count`. */
export function idsUpTo(count: number): number[] {
  return Array.from({ length: count }, (_, at) => at + 1);
}

/** The HTTP address of the local member with this gRPC address. */
export function httpOf(grpc: string): string {
  return `${HOST}:${portOf(grpc) + 1_000}`;
}

/**
 * Returns the members of a cluster. Their gRPC ports start at base + 101, 201 and 301, and their HTTP ports are 1000
 * higher.
 */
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
  /** The ports of the largest cluster that fits this base. */
  readonly ports: number[];
  readonly release: () => Promise<void>;
}

/** Maximum number of members per role that a reserved base has ports for. */
export const CLAIMED_MEMBERS_MAX = 20;

/**
 * The port bases that can be reserved, from 10000 upward. Their members' ports do not overlap. They are also below the
 * ephemeral port range, so that no outgoing connection takes a member's port while that member restarts.
 */
const BASES = Array.from(
  { length: 11 * 5 },
  (_, i) => 10_000 + 2_000 * Math.floor(i / 5) + CLAIMED_MEMBERS_MAX * (i % 5),
);

/**
 * Reserves a port base for a cluster of up to 20 members per role, by listening on the base port itself, which no
 * member uses. The reservation is therefore visible to all processes, lasts while members are down, and ends with this
 * process. Rejects with UNAVAILABLE if `wanted` is taken or, without `wanted`, if all bases are.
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

/** Listens on a loopback port without keeping the process alive. Resolves with undefined if the port is in use. */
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

/**
 * Returns the members, with each learner whose etcd port is already in use, typically by a real etcd, moved to a port
 * derived from the port base.
 */
export async function besideEtcd(members: readonly Member[], portBase: number): Promise<Member[]> {
  return Promise.all(
    members.map(async (member) =>
      member.etcd === undefined || (await isFree(portOf(member.etcd)))
        ? member
        : { ...member, etcd: etcdAddress(portBase, member.id - 1, false) },
    ),
  );
}

/** Returns a port base to suggest in an error message, whose ports are far from the port `taken`. */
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
