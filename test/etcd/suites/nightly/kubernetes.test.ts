/**
 * Goal: Kubernetes runs on Synod as it runs on the etcd of kubeadm. Method: a real API server and controller manager
 * on kubeadm's certificates, with 100 MB of one resource. Each test begins where the one before has ended.
 */
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { storeLog } from '#shared/kv/log.ts';
import { built, Harness, main, runToEnd, scratch } from '../../../support/cluster.ts';
import { freePorts } from '../../../support/ports.ts';
import { Kubeadm } from '../kubeadm.ts';
import { describeSuite } from '../suite.ts';

const OBJECTS = 10_000;
const OBJECT_BYTES = 10_000;
const WRITERS = 16;
const MAPS = '/api/v1/namespaces/default/configmaps';

interface Item {
  readonly metadata: { readonly name: string; readonly resourceVersion: string };
  readonly data?: { readonly text: string };
}
interface List {
  readonly metadata: { readonly resourceVersion: string };
  readonly items: readonly Item[];
}

const textOf = (name: string): string => name.padEnd(OBJECT_BYTES, `${name} `);

describeSuite('kube-apiserver and kube-controller-manager', () => {
  const { path: folder, remove } = scratch();
  let harness: Harness;
  let kube: Kubeadm;

  const learners = (): string[] => harness.cluster.members.flatMap(({ etcd }) => etcd ?? []);

  const createMap = (name: string, kind: string): Promise<void> =>
    kube.create(MAPS, { metadata: { name, labels: { kind } }, data: { text: textOf(name) } });

  /** From the API server's cache, which only its watch of the store keeps up to date. */
  const cached = (kind: string): Promise<List> =>
    kube.call('GET', `${MAPS}?resourceVersion=0&labelSelector=kind=${kind}`);
  const namesIn = ({ items }: List): string[] => items.map(({ metadata }) => metadata.name).sort();

  async function expectAllObjects(): Promise<void> {
    const { items } = await cached('bulk');
    expect(items.filter(({ metadata, data }) => data?.text === textOf(metadata.name)).length).toBe(OBJECTS);
  }

  async function snapshot(...args: string[]): Promise<void> {
    const { code, err } = await runToEnd(
      [main('cli'), 'snapshot', ...args, '--timeout', '300', '--endpoint', learners()[0]!],
      {
        env: {
          SYNOD_TLS_CA: kube.pki('etcd/ca.crt'),
          SYNOD_TLS_CERT: kube.pki('etcd/root.crt'),
          SYNOD_TLS_KEY: kube.pki('etcd/root.key'),
        },
      },
    );
    if (code !== 0) throw new Error(err);
  }

  beforeAll(async () => {
    await built();
    kube = new Kubeadm(folder, (await freePorts(1))[0]!);
    harness = await Harness.start({ roleArguments: { learner: kube.learnerFlags } });
    await kube.startServer(learners());
    kube.startControllers();
  });
  afterAll(async () => {
    await (kube as Kubeadm | undefined)?.close();
    await (harness as Harness | undefined)?.stop();
    remove();
  });

  test('a Deployment gets its pods', () => kube.controllersWork('first'));

  test('10,000 objects of 10 KB are created, and a restarted API server loads them all', async () => {
    let next = 0;
    const write = async (): Promise<void> => {
      while (next < OBJECTS) await createMap(`bulk-${next++}`, 'bulk');
    };
    await Promise.all(Array.from({ length: WRITERS }, write));
    await kube.server.kill();
    await kube.startServer(learners());
    await kube.server.until('the cache is filled', () => cached('none').then(Boolean));
    await expectAllObjects();
  });

  test('through the death of each role, controllers work, and one watch sees every write once', async () => {
    const from = (await cached('watched')).metadata.resourceVersion;
    const watch = await kube.open('GET', `${MAPS}?watch=1&labelSelector=kind=watched&resourceVersion=${from}`);
    const seen: string[] = [];
    const lines = createInterface(watch).on('error', (error) => seen.push(String(error)));
    lines.on('line', (line) => {
      const { type, object } = JSON.parse(line) as { readonly type: string; readonly object: Item };
      seen.push(type === 'ADDED' ? object.metadata.name : line);
    });
    const written: string[] = [];
    const leader = await harness.leads(storeLog(1));
    for (const [role, id] of [
      ['acceptor', 1],
      ['proposer', leader],
      ['learner', 1],
      ['learner', 2],
    ] as const) {
      await harness.end(role, id);
      await createMap(`${role}-${id}`, 'watched');
      written.push(`${role}-${id}`);
      await kube.controllersWork(`${role}-${id}`);
      await harness.back(role, id);
    }
    await kube.server.until('the watch has caught up', () => Promise.resolve(seen.length >= written.length));
    expect(seen).toEqual(written);
    watch.destroy();
  });

  test('a snapshot is restored under the running API server, whose caches follow', async () => {
    const file = join(folder, 'store.snapshot');
    await createMap('before', 'restored');
    await snapshot('save', file);
    await kube.call('DELETE', `${MAPS}/before`);
    await createMap('after', 'restored');
    const shows = (name: string): Promise<void> =>
      kube.server.until(`the cache has only "${name}"`, async () => namesIn(await cached('restored')).join() === name);
    await shows('after');
    const newest = BigInt((await cached('restored')).metadata.resourceVersion);

    await snapshot('restore', file, '--replace');
    await shows('before');
    expect(BigInt((await cached('restored')).metadata.resourceVersion)).toBeGreaterThan(newest);
    await expectAllObjects();
    await kube.controllersWork('restored');
  });
});
