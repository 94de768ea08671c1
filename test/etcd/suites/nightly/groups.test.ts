/**
 * Goal: the store of a Kubernetes moves to another group under writes, with nothing lost and no new list. Method: a real API server
 * that knows the addresses of both groups, on a store with kubeadm's own authority.
 */
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { listens } from '#shared/rpc/listens.ts';
import { built, eventually, Harness, scratch, synodctl } from '../../../support/cluster.ts';
import { freePorts } from '../../../support/ports.ts';
import { Kubeadm } from '../kubeadm.ts';
import { describeSuite } from '../suite.ts';

const MAPS = '/api/v1/namespaces/default/configmaps';
const WRITERS = 4;

describeSuite('kube-apiserver on a store that moves', () => {
  const { path: folder, remove } = scratch();
  let harness: Harness;
  let kube: Kubeadm;
  let addresses: string[];

  async function store(...args: string[]): Promise<void> {
    const { code, err } = await synodctl(harness.cluster.portBase, ['store', ...args]);
    if (code !== 0) throw new Error(err);
  }

  /** How often the caches of all resources have listed the store. */
  async function countLists(): Promise<number> {
    const metrics = await text(await kube.open('GET', '/metrics'));
    const counts = [...metrics.matchAll(/^apiserver_watch_cache_initializations_total\S* (\d+)$/gm)];
    return counts.reduce((sum, [, count]) => sum + Number(count), 0);
  }

  beforeAll(async () => {
    await built();
    kube = new Kubeadm(folder, (await freePorts(1))[0]!);
    const groups = ['default', 'default', 'large', 'large'];
    harness = await Harness.start({ learners: 4, groups, roleArguments: { learner: kube.learnerFlags } });
    await store('create', 'kube', '--ca', kube.pki('etcd/ca.crt'));
    addresses = harness.cluster.members.flatMap(
      ({ etcd }) => etcd?.replace(/\d+$/, (port) => String(Number(port) + 10)) ?? [],
    );
    await kube.startServer(addresses);
    kube.startControllers();
  });
  afterAll(async () => {
    await (kube as Kubeadm | undefined)?.close();
    await (harness as Harness | undefined)?.stop();
    remove();
  });

  test('its watches go on at the new learners, and every object is there', async () => {
    await kube.controllersWork('before');
    const { metadata } = await kube.call<{ metadata: { resourceVersion: string } }>('GET', MAPS);
    const watch = await kube.open('GET', `${MAPS}?watch=1&resourceVersion=${metadata.resourceVersion}`);
    const heard: string[] = [];
    createInterface(watch.on('error', () => undefined))
      .on('line', (line) => {
        const { type, object } = JSON.parse(line);
        heard.push(`${type} ${object.metadata?.name}`);
      })
      .on('error', () => undefined);
    const listsBefore = await countLists();
    expect(listsBefore).toBeGreaterThan(0);

    const created: string[] = [];
    let isOver = false;
    const writers = Array.from({ length: WRITERS }, async (_, writer) => {
      for (let count = 0; !isOver; count++) {
        const name = `map-${writer}-${count}`;
        await kube.create(MAPS, { metadata: { name }, data: { text: name.padEnd(10_000) } });
        created.push(name);
      }
    });
    const moreWrites = (count: number, enough = created.length + count) =>
      eventually(`${count} more objects are created`, () => created.length >= enough);
    try {
      await moreWrites(1_000);
      await store('move', 'kube', 'large');
      await moreWrites(300);
      await store('move', 'kube', 'large', '--finish');
      await eventually('the old group has closed its ports', async () => !(await listens(addresses[0]!)));
      for (const id of [1, 2]) await harness.end('learner', id);
      await moreWrites(300);
    } finally {
      isOver = true;
      await Promise.all(writers);
    }

    const { items } = await kube.call<{ items: { metadata: { name: string } }[] }>('GET', MAPS);
    expect(items.map((each) => each.metadata.name).sort()).toEqual(created.toSorted());
    await eventually('the watch has had every object', () => heard.length >= created.length);
    expect(heard.toSorted()).toEqual(created.map((name) => `ADDED ${name}`).sort());
    expect(await countLists()).toBe(listsBefore);
    await kube.controllersWork('after');
    watch.destroy();
  });
});
