/** What is compared: a cluster of Synod, and a real etcd of three members. Both sync what they acknowledge. */
import { spawnSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Cluster } from '../../services/local/cluster.ts';
import { SynodError } from '../../shared/base/errors.ts';
import { DEFAULT_STORE } from '../../shared/machine/stores.ts';
import { connect } from '../../shared/rpc/connection.ts';
import type { Connection } from '../../shared/rpc/connection.ts';
import { storeLog } from '../../shared/kv/log.ts';
import { MaintenanceService } from '../../shared/wire/gen-store/etcd/rpc.ts';
import { eventually } from '../support/cluster.ts';
import { buildServer, etcdTools } from '../support/etcd.ts';
import type { Etcd } from '../support/etcd.ts';
import { Target } from './target.ts';

export interface Side {
  /** Where the API of etcd is served. The first address is the best one for a single caller: of etcd, its leader now. */
  readonly addresses: () => Promise<readonly string[]>;
  readonly pids: () => (number | undefined)[];
  /** What dies with the present leader; undefined while nobody leads. A member of etcd is always a whole host. */
  readonly victim: (isWholeHost: boolean) => Promise<Victim | undefined>;
}

export interface Victim {
  /** The one among the addresses of its side that dies. */
  readonly address: string | undefined;
  /** Sends a signal to those of its processes that run. */
  readonly signal: (signal: NodeJS.Signals) => void;
  /** Starts the processes again, and resolves when they are ready. */
  readonly restart: () => Promise<void>;
}

export interface EtcdProgram {
  readonly path: string;
  /** Such as `3.7.4`. */
  readonly version: string;
}

export const CALL = { timeoutMs: 60_000 };

/**
 * The program that was given, or else the version of test/etcd/go, which Go builds into a cache folder. Go leaves a program there alone
 * if it is up to date. Throws FAILED_PRECONDITION without Go, and if the program is no etcd.
 */
export function etcdProgram(given: string | undefined, say: (line: string) => void): EtcdProgram {
  const path = given ?? build(say);
  const { error, output } = spawnSync(path, ['--version'], { encoding: 'utf8' });
  const version = /etcd Version: (\S+)/.exec(String(output))?.[1];
  if (version !== undefined) return { path, version };
  throw new SynodError(
    'FAILED_PRECONDITION',
    `${path} --version names no version of etcd${error === undefined ? '' : ` (${error.message})`}. Give --etcd the path of etcd's server, or leave it out to build one.`,
  );
}

function build(say: (line: string) => void): string {
  const { missing } = etcdTools();
  if (missing !== undefined)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `etcd cannot be built without Go. Install ${missing}, or name an installed etcd with --etcd PROGRAM.`,
    );
  // Compiled, this file is dist/test/bench/sides.js.
  const root = fileURLToPath(new URL('../../../', import.meta.url));
  const cache = join(root, 'node_modules', '.cache', 'synod');
  mkdirSync(cache, { recursive: true });
  say('Building etcd unless it is up to date; the first time takes minutes …');
  return buildServer(cache, join(root, 'test', 'etcd', 'go'));
}

/** For a victim to stay down, `cluster` must not restart its members by itself. */
export function synodSide(cluster: Cluster): Side {
  let hosts = 0;
  const victim = async (isWholeHost: boolean): Promise<Victim | undefined> => {
    const target = new Target(cluster);
    const leader = await target.leader(storeLog(DEFAULT_STORE.number));
    target.close();
    if (leader === undefined) return undefined;
    const ids = { proposer: leader, ...(isWholeHost ? { learner: leader, acceptor: 1 + (hosts++ % 3) } : {}) };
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
    addresses: async () => cluster.members.flatMap(({ etcd }) => etcd ?? []),
    pids: () => cluster.members.map(({ role, id }) => cluster.pid(role, id)),
    victim,
  };
}

export function etcdSide(etcd: Etcd): Side {
  const leading = async (): Promise<string | undefined> => {
    for (const address of etcd.addresses) {
      const { header, leader } = await at(address, (member) => member.unary(MaintenanceService.status, {}, CALL));
      if (header?.memberId === leader) return address;
    }
    return undefined;
  };
  const addresses = async (): Promise<string[]> => {
    const leader = await eventually('a member of etcd leads', leading, CALL.timeoutMs);
    return [leader, ...etcd.addresses.filter((address) => address !== leader)];
  };
  const victim = async (): Promise<Victim | undefined> => {
    const address = await leading();
    if (address === undefined) return undefined;
    const index = etcd.addresses.indexOf(address);
    return { address, signal: (signal) => etcd.signal(index, signal), restart: () => etcd.restart(index) };
  };
  return { addresses, pids: () => etcd.pids, victim };
}

/** Lends a connection to an address. */
export async function at<T>(address: string, use: (connection: Connection) => Promise<T>): Promise<T> {
  const connection = connect(address);
  try {
    return await use(connection);
  } finally {
    connection.close();
  }
}
