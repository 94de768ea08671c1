/**
 * Simulates three hosts on this machine. Each is one `synod node` process with an acceptor, a proposer and a learner.
 */
import { randomBytes } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { programFile } from '#shared/process/package-files.ts';
import { NO_TLS, certify, filesFor, tlsVariables } from '../../services/local/certificates.ts';
import type { Cluster } from '../../services/local/cluster.ts';
import { disposeOnce } from '../../services/local/launcher.ts';
import { ROLES, claimPortBase, layout } from '../../services/local/layout.ts';
import type { Member, Role } from '../../services/local/layout.ts';
import { RoleProcess } from '../../services/local/role-process.ts';
import { showSecrets } from '#shared/rpc/keyring.ts';
import { eventually } from '../support/cluster.ts';
import { createCluster } from '../support/init.ts';

/**
 * The part of a cluster's interface that a comparison uses. With nodes, killing or restarting a member affects its
 * whole process.
 */
export type Members = Pick<Cluster, 'members' | 'addresses' | 'tls' | 'pid' | 'kill' | 'restart' | 'stop'> & {
  readonly ready: () => Promise<void>;
};

const CLUSTER = 'bench';
const READY_MS_MAX = 300_000;
const MAIN = programFile('node');

/**
 * Starts three nodes in an empty directory, and waits until they are ready. If the start fails, all nodes are stopped.
 */
export async function startNodes(data: string, hasTls: boolean, quota: string, signal: AbortSignal): Promise<Members> {
  const { base, release } = await claimPortBase();
  const members = layout({ acceptors: 3, proposers: 3, learners: 3 }, base, data);
  const ofRole = (role: Role): Member[] => members.filter((each) => each.role === role);
  const secret = hasTls ? undefined : randomBytes(32).toString('hex');
  const tls = hasTls ? filesFor(data, 'operator/admin') : undefined;
  const nodes = ofRole('learner').map((learner) => nodeOf(learner, data, tls?.ca));
  const node = (id: number): RoleProcess => nodes[id - 1] as RoleProcess;
  const resources = new AsyncDisposableStack();
  resources.defer(release);
  resources.defer(showSecrets(() => secret));
  resources.defer(async () => {
    await Promise.all(nodes.map((each) => each.stop()));
  });
  const isReady = async (each: RoleProcess): Promise<boolean> => {
    signal.throwIfAborted();
    if (each.pid === undefined) throw new Error(`node ${each.member.id} does not run: ${each.lastEnd}`);
    return (await each.whyNotReady()) === undefined;
  };
  const ready = async (): Promise<void> => {
    await Promise.all(nodes.map((each) => eventually(`${each.name} is ready`, () => isReady(each), READY_MS_MAX)));
  };
  try {
    if (hasTls) await certify(data, CLUSTER, members);
    for (const member of members) writeSettings(member, members, data, secret, quota);
    for (const each of nodes) each.start();
    const acceptors = new Map(ofRole('acceptor').map(({ id, grpc }) => [id, grpc]));
    await Promise.all([createCluster(CLUSTER, acceptors, { tls, secret }), ready()]);
  } catch (error) {
    await resources.disposeAsync();
    throw error;
  }
  return {
    members,
    tls,
    ready,
    addresses: (role) => ofRole(role).map(({ grpc }) => grpc),
    pid: (_, id) => node(id).pid,
    kill: (_, id, name = 'SIGKILL') => node(id).signal(name),
    restart: (_, id) => node(id).restartNow(),
    stop: disposeOnce(resources),
  };
}

/** Creates the process of the node that contains this learner. The node counts as ready when its learner is. */
function nodeOf(learner: Member, data: string, ca: string | undefined): RoleProcess {
  const directories = ROLES.map((role) => settingsDirectory({ role, id: learner.id }, data));
  return new RoleProcess({
    member: learner,
    command: () => ({ command: process.execPath, arguments: [MAIN] }),
    arguments: ['--members', directories.join(), '--data', data],
    // Use the same thread pool size as deploy/systemd/synod-node@.service.
    env: { ...NO_TLS, UV_THREADPOOL_SIZE: '16' },
    ca,
    restart: false,
    logDirectory: join(data, 'logs'),
    say: () => undefined,
    onRefused: () => undefined,
  });
}

/** Writes a member's `member.env`. If `secret` is undefined, the member uses TLS instead. */
function writeSettings(
  member: Member,
  all: readonly Member[],
  data: string,
  secret: string | undefined,
  quota: string,
): void {
  const listOf = (role: Role): string =>
    all.flatMap((each) => (each.role === role ? `${each.id}=${each.grpc}` : [])).join();
  const variables = Object.entries({
    SYNOD_CLUSTER: CLUSTER,
    SYNOD_ID: String(member.id),
    SYNOD_LISTEN: member.grpc,
    ...Object.fromEntries(ROLES.map((role) => [`SYNOD_${role.toUpperCase()}S`, listOf(role)])),
    ...(member.etcd !== undefined && { SYNOD_ETCD_LISTEN: member.etcd, SYNOD_STORE_QUOTA: quota }),
    ...(secret === undefined ? tlsVariables(filesFor(data, member)) : { SYNOD_SECRET: secret }),
  });
  const directory = settingsDirectory(member, data);
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, 'member.env'), variables.map(([name, value]) => `${name}="${value}"\n`).join(''));
}

function settingsDirectory({ role, id }: Pick<Member, 'role' | 'id'>, data: string): string {
  return join(data, 'settings', `${role}-${id}`);
}
