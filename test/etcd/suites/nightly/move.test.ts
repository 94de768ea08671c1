/**
 * Goal: a Kubernetes moves from etcd to Synod and back with all its objects, and its controllers go on. Method: the
 * steps of the manual, with a real etcd, a real API server, and one controller manager that is never started again.
 * Each test begins where the one before has ended.
 */
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { built, Harness, scratch } from '../../../support/cluster.ts';
import { buildEtcdutl, buildServer } from '../../../support/etcd.ts';
import { RunningMirror } from '../../../support/mirror.ts';
import { freePorts } from '../../../support/ports.ts';
import { runOrThrow } from '../../../support/run-or-throw.ts';
import { synodctl } from '../../../support/synodctl.ts';
import { Kubeadm } from '../kubeadm.ts';
import { describeSuite } from '../suite.ts';
import type { Daemon } from '../suite.ts';

const SOURCE = join(import.meta.dirname, '../../go');
const DEFAULT = '/api/v1/namespaces/default';
const BATCH = 100;

interface List {
  readonly items: readonly { readonly metadata: { readonly name: string } }[];
}

describeSuite('a Kubernetes that moves', () => {
  const { path: folder, remove } = scratch();
  let harness: Harness;
  let kube: Kubeadm;
  let program: string;
  let ports: number[];
  let etcd: Daemon;
  let controllers: Daemon;
  let mirror: RunningMirror | undefined;

  const learners = (): string[] => harness.cluster.members.flatMap(({ etcd }) => etcd ?? []);
  const etcdAddress = (): string => `127.0.0.1:${ports[1]}`;
  const asRoot = (flag = '--tls'): string[] =>
    Object.entries({ ca: 'ca.crt', cert: 'root.crt', key: 'root.key' }).map(
      ([name, file]) => `${flag}-${name}=${kube.pki(`etcd/${file}`)}`,
    );
  const membership = (): Record<string, string> => {
    const url = `http://127.0.0.1:${ports[2]}`;
    return { name: 'only', 'initial-cluster': `only=${url}`, 'initial-advertise-peer-urls': url };
  };

  async function startEtcd(data: string): Promise<void> {
    const url = `https://${etcdAddress()}`;
    etcd = kube.run(program, {
      ...membership(),
      ...{ 'data-dir': join(folder, data), 'listen-peer-urls': `http://127.0.0.1:${ports[2]}` },
      ...{ 'listen-client-urls': url, 'advertise-client-urls': url },
      ...{ 'cert-file': kube.pki('etcd/server.crt'), 'key-file': kube.pki('etcd/server.key') },
      ...{ 'trusted-ca-file': kube.pki('etcd/ca.crt'), 'client-cert-auth': 'true' },
    });
    await etcd.until('etcd answers', () => keysAt(etcdAddress()).then(Boolean));
  }

  async function ctl(endpoint: string, ...args: string[]): Promise<string[]> {
    const { code, out, err } = await synodctl(endpoint, [...args, ...asRoot()]);
    if (code !== 0) throw new Error(err.join('\n'));
    return out;
  }

  /** All that the API server has stored, with revisions and leases. */
  const keysAt = (endpoint: string): Promise<string[]> => ctl(endpoint, 'kv', 'get', '', '--prefix', '--json');

  async function createMaps(prefix: string): Promise<void> {
    for (let i = 0; i < BATCH; i++)
      await kube.create(`${DEFAULT}/configmaps`, { metadata: { name: `${prefix}-${i}` }, data: { i: String(i) } });
  }

  /** With their uids and resource versions. */
  const maps = async (): Promise<List['items']> => (await kube.call<List>('GET', `${DEFAULT}/configmaps`)).items;

  /** They serve a new Deployment, and replace a pod that they knew before the move. */
  async function controllersGoOn(name: string): Promise<void> {
    const pods = async (): Promise<string[]> =>
      (await kube.call<List>('GET', `${DEFAULT}/pods?labelSelector=app=first`)).items.map((each) => each.metadata.name);
    const [deleted, ...others] = await pods();
    expect(others).toHaveLength(2);
    await kube.call('DELETE', `${DEFAULT}/pods/${deleted}`);
    await controllers.until('the pod is replaced', async () => {
      const now = await pods();
      return now.length === 3 && !now.includes(deleted!);
    });
    expect(await pods()).toEqual(expect.arrayContaining(others));
    await kube.controllersWork(name);
  }

  beforeAll(async () => {
    await built();
    program = buildServer(folder, SOURCE);
    ports = await freePorts(3);
    kube = new Kubeadm(folder, ports[0]!);
    harness = await Harness.start({ roleArguments: { learner: kube.learnerFlags } });
    await startEtcd('first');
    await kube.startServer([etcdAddress()]);
    controllers = kube.startControllers();
    await createMaps('before');
    await kube.controllersWork('first');
  });
  afterAll(async () => {
    await mirror?.interrupt();
    await (kube as Kubeadm | undefined)?.close();
    await (harness as Harness | undefined)?.stop();
    remove();
  });

  test('from etcd to Synod, which has followed it', async () => {
    mirror = new RunningMirror(etcdAddress(), learners().join(), folder, ...asRoot(), ...asRoot('--from-tls'));
    await mirror.says('following');
    await createMaps('followed');
    await kube.call('DELETE', `${DEFAULT}/configmaps/before-0`);
    await kube.controllersWork('followed');
    const before = await maps();
    expect(before).toHaveLength(2 * BATCH - 1);

    await kube.server.kill();
    // What the API server had sent is in the store by the end of this read.
    const stored = await keysAt(etcdAddress());
    expect(await mirror.switch()).toBe(0);
    expect(await keysAt(learners()[0]!)).toEqual(stored);
    await etcd.kill();
    await kube.startServer(learners());

    expect(await maps()).toEqual(before);
    await controllersGoOn('on-synod');
  });

  test('and back, by a snapshot that etcdutl restores', async () => {
    const etcdutl = buildEtcdutl(folder);
    await createMaps('on-synod');
    const before = await maps();
    expect(before).toHaveLength(3 * BATCH - 1);

    await kube.server.kill();
    const stored = await keysAt(learners()[0]!);
    const file = join(folder, 'back.db');
    await ctl(learners()[0]!, 'snapshot', 'save', file, '--format', 'etcd');
    const given = Object.entries({ ...membership(), 'data-dir': join(folder, 'second') });
    runOrThrow(etcdutl, ['snapshot', 'restore', file, ...given.map(([name, value]) => `--${name}=${value}`)], {});
    await startEtcd('second');
    expect(await keysAt(etcdAddress())).toEqual(stored);
    await kube.startServer([etcdAddress()]);

    expect(await maps()).toEqual(before);
    await controllersGoOn('back');
  });
});
