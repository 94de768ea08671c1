/**
 * The two sides of a comparison: a Synod cluster, and a real etcd of three members. Both sync writes to disk before
 * acknowledging them.
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { packageFile } from '#shared/process/package-files.ts';
import { certify, filesFor } from '../../services/local/certificates.ts';
import { startCluster } from '../../services/local/cluster.ts';
import type { Cluster } from '../../services/local/cluster.ts';
import { claimPortBase } from '../../services/local/layout.ts';
import { SynodError } from '#shared/base/errors.ts';
import { securedBy } from '#shared/client/tls.ts';
import type { TlsFiles } from '#shared/client/tls.ts';
import { DEFAULT_STORE } from '#shared/machine/stores.ts';
import { connect } from '#shared/rpc/connection.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import { storeLog } from '#shared/kv/log.ts';
import { KVService, MaintenanceService, PutRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { eventually } from '../support/cluster.ts';
import { buildBenchmark, buildServer, Etcd, etcdTools } from '../support/etcd.ts';
import { startNodes } from './nodes.ts';
import type { Members } from './nodes.ts';
import { Target } from './target.ts';

/** The endpoints at which a side serves etcd's API. */
export interface Store {
  /** The members' addresses. The first is the fastest for a single call; for etcd, that is the leader. */
  readonly addresses: readonly string[];
  /** The client's TLS files. Default: no TLS. */
  readonly tls?: TlsFiles | undefined;
}

export interface Side {
  readonly store: () => Promise<Store>;
  readonly pids: () => (number | undefined)[];
  /**
   * Returns the current leader's process, or all processes of its host; undefined if there is no leader. An etcd member
   * is always a whole host.
   */
  readonly victim: (isWholeHost: boolean) => Promise<Victim | undefined>;
}

export interface Started<C extends Members = Members> extends Side {
  /** The Synod cluster. Undefined for etcd. */
  readonly cluster?: C;
  /** The time from the start until every member had answered a put. */
  readonly readyMs: number;
  /** Sends a signal to all members. */
  readonly signal: (signal: NodeJS.Signals) => void;
  /** Stops all members, even if they are paused. */
  readonly stop: () => Promise<void>;
}

export interface Victim {
  /** The store address that goes down with the victim, if any. */
  readonly address: string | undefined;
  /** Sends a signal to the victim's running processes. */
  readonly signal: (signal: NodeJS.Signals) => void;
  /** Starts the processes again, and resolves when they are ready. */
  readonly restart: () => Promise<void>;
}

export interface EtcdProgram {
  readonly path: string;
  /** The version, such as `3.7.4`. */
  readonly version: string;
}

export const CALL = { timeoutMs: 60_000 };
/**
 * The storage quota of both sides. Nothing is compacted, and the cases with large values would exceed the default of 2
 * GiB.
 */
const QUOTA_GIB = 32;

/**
 * Returns the etcd server to use: the given one, or else the version in test/etcd/go, which is built into a cache
 * directory unless it is up to date. Throws FAILED_PRECONDITION if Go is needed but missing, or if the program is not
 * etcd.
 */
export function etcdProgram(given: string | undefined, say: (line: string) => void): EtcdProgram {
  const path = given ?? build(buildServer, 'etcd', ', or name an installed etcd with --etcd PROGRAM', say);
  const { error, output } = spawnSync(path, ['--version'], { encoding: 'utf8' });
  const version = /etcd Version: (\S+)/.exec(String(output))?.[1];
  if (version !== undefined) return { path, version };
  throw new SynodError(
    'FAILED_PRECONDITION',
    `${path} --version names no version of etcd${error === undefined ? '' : ` (${error.message})`}. Give --etcd the path of etcd's server, or leave it out to build one.`,
  );
}

/** Builds etcd's load generator into the same cache directory, and returns its path. */
export function benchmarkProgram(say: (line: string) => void): string {
  return build(buildBenchmark, "etcd's benchmark", ', or leave out --generator etcd', say);
}

function build(builder: typeof buildServer, what: string, otherwise: string, say: (line: string) => void): string {
  const { missing } = etcdTools();
  if (missing !== undefined)
    throw new SynodError('FAILED_PRECONDITION', `${what} cannot be built without Go. Install ${missing}${otherwise}.`);
  const root = packageFile('.');
  const cache = join(root, 'node_modules', '.cache', 'synod');
  mkdirSync(cache, { recursive: true });
  say(`Building ${what} unless it is up to date; the first time takes minutes …`);
  return builder(cache, join(root, 'test', 'etcd', 'go'));
}

/** Starts three acceptors, two proposers and three learners in an empty directory. */
export function startSynod(data: string, tls: boolean, signal: AbortSignal): Promise<Started<Cluster>> {
  const roleArguments = { learner: ['--store-quota', `${QUOTA_GIB}GiB`] };
  return started(() =>
    startCluster({ data, portBase: 'free', learners: 3, roleArguments, restart: false, tls, signal }),
  );
}

/** Starts three `synod node` processes in an empty directory. */
export function startHosts(data: string, tls: boolean, signal: AbortSignal): Promise<Started> {
  return started(() => startNodes(data, tls, `${QUOTA_GIB}GiB`, signal));
}

async function started<C extends Members>(start: () => Promise<C>): Promise<Started<C>> {
  const began = performance.now();
  const cluster = await start();
  const signalAll = (name: NodeJS.Signals): void => {
    for (const { role, id } of cluster.members) cluster.kill(role, id, name);
  };
  const stop = (): Promise<void> => {
    signalAll('SIGKILL');
    return cluster.stop();
  };
  return served({ ...synodSide(cluster), cluster, signal: signalAll, stop }, began);
}

/** Starts three etcd members in an empty directory. With TLS, they use the same kind of certificate as Synod. */
export async function startEtcd(program: string, data: string, tls: boolean): Promise<Started> {
  const began = performance.now();
  const member = { role: 'learner', id: 1 } as const;
  if (tls) await certify(data, 'etcd', [member]);
  const { ports, release } = await claimPortBase();
  const flags = [`--quota-backend-bytes=${QUOTA_GIB * 2 ** 30}`];
  const etcd = await Etcd.start(program, data, ports, true, tls ? filesFor(data, member) : undefined, flags).catch(
    async (error: unknown) => {
      await release();
      throw error;
    },
  );
  const side = etcdSide(etcd, tls ? filesFor(data, 'operator/admin') : undefined);
  const signal = (name: NodeJS.Signals): void => etcd.addresses.forEach((_, index) => etcd.signal(index, name));
  return served({ ...side, signal, stop: () => etcd.stop().then(release) }, began);
}

async function served<C extends Members>(side: Omit<Started<C>, 'readyMs'>, began: number): Promise<Started<C>> {
  try {
    await untilServed(side);
    return { ...side, readyMs: performance.now() - began };
  } catch (error) {
    await side.stop();
    throw error;
  }
}

/** Waits until every member has answered a put. After a start or a pause, that may require an election. */
export async function untilServed(side: Side): Promise<void> {
  const { addresses, tls } = await side.store();
  const request = PutRequest.fromPartial({ key: Buffer.from('served') });
  const put = (address: string): Promise<unknown> =>
    at(address, tls, (member) => member.unary(KVService.put, request, CALL)).catch(() => undefined);
  await Promise.all(addresses.map((each) => eventually(`${each} answers a put`, () => put(each), CALL.timeoutMs)));
}

/**
 * Wraps a Synod cluster as a side. The cluster must not restart members automatically, or a victim would not stay down.
 */
export function synodSide(cluster: Members): Side {
  const victim = async (isWholeHost: boolean): Promise<Victim | undefined> => {
    const target = new Target(cluster);
    const leader = await target.leader(storeLog(DEFAULT_STORE.number));
    target.close();
    if (leader === undefined) return undefined;
    const ids = { proposer: leader, ...(isWholeHost ? { learner: leader, acceptor: leader } : {}) };
    const members = cluster.members.filter(({ role, id }) => id === ids[role]);
    return {
      address: members.find(({ role }) => role === 'learner')?.etcd,
      signal: (signal) => {
        for (const { role, id } of members) cluster.kill(role, id, signal);
      },
      restart: async () => {
        await Promise.all(members.map(({ role, id }) => cluster.restart(role, id)));
        await cluster.ready();
      },
    };
  };
  return {
    store: async () => ({ addresses: cluster.members.flatMap(({ etcd }) => etcd ?? []), tls: cluster.tls }),
    pids: () => [...new Set(cluster.members.map(({ role, id }) => cluster.pid(role, id)))],
    victim,
  };
}

function etcdSide(etcd: Etcd, tls: TlsFiles | undefined): Side {
  const leading = async (): Promise<string | undefined> => {
    for (const address of etcd.addresses) {
      const { header, leader } = await at(address, tls, (member) => member.unary(MaintenanceService.status, {}, CALL));
      if (header?.memberId === leader) return address;
    }
    return undefined;
  };
  const store = async (): Promise<Store> => {
    const leader = await eventually('a member of etcd leads', leading, CALL.timeoutMs);
    return { addresses: [leader, ...etcd.addresses.filter((address) => address !== leader)], tls };
  };
  const victim = async (): Promise<Victim | undefined> => {
    const address = await leading();
    if (address === undefined) return undefined;
    const index = etcd.addresses.indexOf(address);
    return { address, signal: (signal) => etcd.signal(index, signal), restart: () => etcd.restart(index) };
  };
  return { store, pids: () => etcd.pids, victim };
}

/** Opens a connection to an address, calls `use`, and closes the connection. */
export async function at<T>(
  address: string,
  tls: Store['tls'],
  use: (connection: Connection) => Promise<T>,
): Promise<T> {
  const connection = connect(address, { secured: securedBy(tls) });
  try {
    return await use(connection);
  } finally {
    connection.close();
  }
}
