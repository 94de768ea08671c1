/**
 * Goal: the procedures of docs/run/kubernetes.md do what it says, and lose nothing. Method: their kubectl commands go to a real control plane
 * with six nodes in three zones, under load. Kubelets and DNS are stand-ins (kubelet.ts), and `replace.after` is shorter. Each test
 * begins where the one before has ended.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, describe, expect, jest, test } from '@jest/globals';
import type { IPersistentVolumeClaim, IPod } from 'kubernetes-models/v1';
import { built, eventually } from '../../support/cluster.ts';
import { ControlPlane, planeMissing } from '../control-plane.ts';
import { Kubelet } from '../kubelet.ts';
import { nameOf, objectsOf } from '../kustomize.ts';
import { Load } from '../load.ts';
import { PodCluster } from '../pod-cluster.ts';
import { podsMissing } from '../pod.ts';
import type { Secret } from '../secrets-api.ts';
import { ServiceAddress } from '../service-address.ts';

/** Only for a run that hangs. */
const PATIENCE_MS = 240_000;
jest.setTimeout(4 * PATIENCE_MS);

/** It takes minutes, so it runs only where it is asked for, as in .ci/nightly. There it is never skipped. */
const isWanted = process.env['SYNOD_CONTROL_PLANE'] === '1';
const missing = isWanted ? (podsMissing ?? planeMissing) : 'SYNOD_CONTROL_PLANE=1 is not set';
if (isWanted && missing !== undefined) throw new Error(missing);
if (missing !== undefined) process.stderr.write(`skipped: test/deploy/nightly/control-plane: ${missing}\n`);

const ZONE = 'topology.kubernetes.io/zone';
const NODES = ['a1', 'a2', 'b1', 'b2', 'c1', 'c2'];
const zoneOf = (node: string): string => node.slice(0, 1);

function nodeNamed(name: string): object {
  const room = { cpu: '8', memory: '16Gi', pods: '50' };
  return {
    ...{ apiVersion: 'v1', kind: 'Node' },
    metadata: { name, labels: { 'kubernetes.io/hostname': name, [ZONE]: zoneOf(name) } },
    status: { capacity: room, allocatable: room, conditions: [{ type: 'Ready', status: 'True' }] },
  };
}

/** Nodes, and volumes that can follow a pod within their zone. */
function hardware(): object[] {
  const volumes = Array.from({ length: 24 }, (_, at) => ({
    ...{ apiVersion: 'v1', kind: 'PersistentVolume', metadata: { name: `volume-${at}` } },
    spec: {
      ...{ storageClassName: 'zonal', capacity: { storage: '4Gi' }, accessModes: ['ReadWriteOnce'] },
      local: { path: '/unused' },
      nodeAffinity: {
        required: {
          nodeSelectorTerms: [{ matchExpressions: [{ key: ZONE, operator: 'In', values: ['abc'[at % 3]] }] }],
        },
      },
    },
  }));
  const storage = {
    ...{ apiVersion: 'storage.k8s.io/v1', kind: 'StorageClass' },
    metadata: { name: 'zonal', annotations: { 'storageclass.kubernetes.io/is-default-class': 'true' } },
    ...{ provisioner: 'kubernetes.io/no-provisioner', volumeBindingMode: 'WaitForFirstConsumer' },
  };
  return [storage, ...NODES.map(nodeNamed), ...volumes];
}

const LOCAL_CLAIM = 'data-synod-acceptor-3';

/** Acceptor 3 begins with a disk of its node. The scheduler chooses the node, and `provision` stands in for the driver. */
function localClaim(): object[] {
  const storage = { apiVersion: 'storage.k8s.io/v1', kind: 'StorageClass', metadata: { name: 'local' } };
  return [
    { ...storage, provisioner: 'example.com/local', volumeBindingMode: 'WaitForFirstConsumer' },
    {
      ...{ apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata: { name: LOCAL_CLAIM, namespace: 'synod' } },
      spec: { storageClassName: 'local', accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '2Gi' } } },
    },
  ];
}

(missing === undefined ? describe : describe.skip)('with a real control plane', () => {
  let cluster: PodCluster;
  let plane: ControlPlane;
  let kubelet: Kubelet;
  let service: ServiceAddress;
  let load: Load;
  const ends: (() => unknown)[] = [];

  async function kubectl(line: string, input?: string): Promise<string> {
    const { code, out, err } = await plane.kubectl(line, input);
    if (code !== 0) throw new Error(`kubectl ${line}: ${err}`);
    return out;
  }

  async function until(what: string, condition: () => Promise<boolean>): Promise<void> {
    const slowly = async (): Promise<boolean> => (await condition()) || sleep(500, false);
    await eventually(what, slowly, PATIENCE_MS).catch(async (error: unknown) => {
      const logs = cluster.pods.map(({ name, log }) => `${name}:\n${log.slice(-2_000)}`);
      throw new Error([String(error), await kubectl('get pods,pvc -o wide'), ...logs].join('\n'));
    });
  }

  const podsOf = async (selector: string): Promise<IPod[]> =>
    (await plane.call<{ items: IPod[] }>('GET', `/api/v1/namespaces/synod/pods?labelSelector=${selector}`)).items;
  const acceptors = (): Promise<IPod[]> => podsOf('app.kubernetes.io/component=acceptor');
  const nodeOf = async (id: number): Promise<string> => (await acceptors())[id - 1]!.spec!.nodeName!;
  const isReady = ({ metadata, status }: IPod): boolean =>
    metadata!.deletionTimestamp === undefined &&
    status!.conditions?.some((each) => each.type === 'Ready' && each.status === 'True') === true;

  /** What an acceptor's readiness probe says; nothing if it does not run. */
  async function said(id: number): Promise<string> {
    const pod = cluster.pods.find(({ name }) => name === `synod-acceptor-${id}`);
    return pod === undefined ? '' : (await pod.probe(pod.container.readinessProbe)).text;
  }
  const isStandby = async (id: number): Promise<boolean> => (await said(id)).includes('synodctl acceptor replace');

  /** The ids in the newest configuration that a proposer has logged. */
  const members = (): string =>
    [...cluster.pod('proposer', 1).log.matchAll(/"acceptors":\[([\d,]+)\],"msg":"a new configuration"/g)].at(-1)?.[1] ??
    '';

  async function settled(count: number): Promise<void> {
    await until(`${count} acceptors and all others are ready`, async () => {
      const all = await podsOf('');
      return (await acceptors()).length === count && all.length >= count + 6 && all.every(isReady);
    });
  }

  async function loseDisk(id: number): Promise<void> {
    await kubectl(`delete pvc data-synod-acceptor-${id} --wait=false`);
    await kubectl(`delete pod synod-acceptor-${id}`);
    await until(`acceptor ${id} is a spare`, () => isStandby(id));
  }

  /** Only asks whether acceptor 1 may be evicted, as a drain would. */
  function evict(): Promise<unknown> {
    const eviction = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name: 'synod-acceptor-1' } };
    return plane.call('POST', '/api/v1/namespaces/synod/pods/synod-acceptor-1/eviction?dryRun=All', eviction);
  }

  const claimOf3 = (): Promise<IPersistentVolumeClaim> =>
    plane.call('GET', `/api/v1/namespaces/synod/persistentvolumeclaims/${LOCAL_CLAIM}`);

  async function provision(): Promise<void> {
    const selected = async (): Promise<string | undefined> =>
      (await claimOf3()).metadata!.annotations?.['volume.kubernetes.io/selected-node'];
    await until('the scheduler has chosen a node', async () => (await selected()) !== undefined);
    const matchExpressions = [{ key: 'kubernetes.io/hostname', operator: 'In', values: [await selected()] }];
    await plane.call('POST', '/api/v1/persistentvolumes', {
      metadata: { name: 'volume-local' },
      spec: {
        ...{ storageClassName: 'local', capacity: { storage: '4Gi' }, accessModes: ['ReadWriteOnce'] },
        local: { path: '/unused' },
        claimRef: { namespace: 'synod', name: LOCAL_CLAIM, uid: (await claimOf3()).metadata!.uid },
        nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } },
      },
    });
  }

  beforeAll(async () => {
    await built();
    const objects = objectsOf('kind').filter(
      ({ metadata }) => !/prometheus|grafana|dashboards|synod-console/.test(metadata.name),
    );
    cluster = await PodCluster.empty(objects);
    ends.push(() => cluster.stop());
    const folder = join(cluster.world.folder, 'plane');
    mkdirSync(folder);
    plane = new ControlPlane(folder, `${cluster.prefix}.0.2`);
    ends.push(() => plane.stop());
    await plane.start(PATIENCE_MS);
    // The namespace is the first object. The claim must be there before the StatefulSet makes one.
    const applied = objects.slice(1).filter((each) => nameOf(each) !== 'Deployment/synod-ctl');
    const items = [...hardware(), objects[0], ...localClaim(), ...applied];
    await kubectl('create -f -', JSON.stringify({ apiVersion: 'v1', kind: 'List', items }));
    await provision();
    // The Job runs with the rights of its account.
    cluster.api = { host: plane.host, ca: plane.ca, token: (await kubectl('create token synod-init')).trim() };
    await cluster.startInit();
    const secrets = await plane.call<{ items: Secret[] }>('GET', '/api/v1/namespaces/synod/secrets');
    for (const each of secrets.items) cluster.secrets.stored.set(each.metadata.name, each);
    kubelet = new Kubelet(plane, cluster, { SYNOD_REPLACE_AFTER: '20s' });
    const running = kubelet.run();
    ends.push(() => (kubelet.stop(), running));
    await settled(3);
    service = await ServiceAddress.start(`${cluster.prefix}.0.3`, 7201);
    const follow = setInterval(() => {
      service.ready.clear();
      for (const { name, ip } of cluster.pods) if (name.includes('proposer')) service.ready.add(ip);
    }, 200);
    load = new Load(cluster, [service.address]);
    ends.push(() => (clearInterval(follow), service.stop(), load.stop()));
    await load.goesOn(PATIENCE_MS);
  });
  afterEach(async () => {
    if (load.isRunning) await load.goesOn(PATIENCE_MS);
    process.stderr.write(`${new Date().toISOString()} ended: ${expect.getState().currentTestName ?? ''}\n`);
  });
  afterAll(async () => {
    for (const end of ends.reverse()) await end();
  });

  test('the account of the Job can neither create nor read Secrets other than its own', async () => {
    const as = '--as=system:serviceaccount:synod:synod-init';
    const other = JSON.stringify({ apiVersion: 'v1', kind: 'Secret', metadata: { name: 'other' } });
    for (const line of ['create -f -', 'apply --server-side -f -', 'get secrets'])
      expect(await plane.kubectl(`${line} ${as}`, other)).toMatchObject({ err: expect.stringContaining('forbidden') });
    expect(await kubectl(`get secret synod-init -o name ${as}`)).toBe('secret/synod-init\n');
  });

  test('a node is deleted, and the disk of its acceptor with it: the scaler replaces that acceptor without anybody', async () => {
    const node = await nodeOf(3);
    kubelet.switchOff(node);
    await kubectl(`delete node ${node}`);
    await until('acceptor 3 has another node', async () => {
      const now = (await acceptors())[2]?.spec!.nodeName;
      return now !== undefined && now !== node;
    });
    await settled(3);
    expect((await claimOf3()).spec!.volumeName).not.toBe('volume-local');
    const { log } = cluster.pods.find(({ name }) => name.startsWith('synod-scaler'))!;
    expect(log).toMatch(/the scaler waits[^]*the scaler deletes its claim[^]*"change":"replace 3"/);
    expect(log).not.toContain('the scaler cannot replace');
    await plane.call('POST', '/api/v1/nodes', nodeNamed(node));
    kubelet.switchOn(node);
  });

  test('a pod and its claim are deleted: the cluster heals, and until then no other acceptor can be evicted', async () => {
    await loseDisk(3);
    await expect(evict()).rejects.toThrow('disruption budget');
    await settled(3);
    expect(members()).toBe('1,2,3');
    // Control.
    await until('an eviction is allowed', () => evict().then(Boolean, () => false));
  });

  test('a second disk is lost, and an update begins: the pod that Kubernetes deletes works until that disk is replaced', async () => {
    await loseDisk(1);
    const before = [1, 2, 3].map((id) => cluster.pod('acceptor', id));
    await kubectl('rollout restart statefulset/synod-acceptor');
    await before[2]!.ended();
    expect(before[0]!.log).toContain('this acceptor is complete');
    await until('all are new', () => Promise.resolve(before.every((pod) => !pod.running)));
    await settled(3);
  });

  test('a node is drained, and its acceptor moves with its disk', async () => {
    const node = await nodeOf(2);
    await kubectl(`drain ${node} --ignore-daemonsets`);
    await settled(3);
    expect(await nodeOf(2)).not.toBe(node);
    expect(cluster.pod('acceptor', 2).log).not.toContain('a new configuration');
    await kubectl(`uncordon ${node}`);
  });

  test('three acceptors are scaled to five', async () => {
    await kubectl('scale statefulset/synod-acceptor --replicas=5');
    await settled(5);
    await until('five are members', () => Promise.resolve(members() === '1,2,3,4,5'));
  });

  test('one of five finds no node: with the budget of the production overlay, another can still be evicted', async () => {
    const useBudgetOf = (overlay: 'kind' | 'production'): Promise<string> => {
      const { spec } = objectsOf(overlay).find(
        ({ kind, metadata }) => kind === 'PodDisruptionBudget' && metadata.name === 'synod-acceptor',
      ) as { spec?: object };
      return kubectl(`patch pdb synod-acceptor --type=merge -p ${JSON.stringify({ spec })}`);
    };
    await kubectl(`cordon -l ${ZONE}`);
    await kubectl('delete pod synod-acceptor-5');
    const healthy = (): Promise<string> => kubectl('get pdb synod-acceptor -o jsonpath={.status.currentHealthy}');
    await until('the budget counts four', async () => (await healthy()) === '4');
    // Negative control: the budget for three.
    await expect(evict()).rejects.toThrow('disruption budget');
    await useBudgetOf('production');
    await until('an eviction is allowed', () => evict().then(Boolean, () => false));
    expect(await healthy()).toBe('4');
    await useBudgetOf('kind');
    await kubectl(`uncordon -l ${ZONE}`);
    await settled(5);
  });

  test('a zone with two acceptors goes for good: proposals go on, and both are made anew in the other zones', async () => {
    const zones = (await acceptors()).map(({ spec }) => zoneOf(spec!.nodeName!));
    const zone = zones.find((each, at) => zones.indexOf(each) !== at)!;
    const nodes = NODES.filter((node) => zoneOf(node) === zone);
    const lost = (await podsOf('')).filter(({ spec }) => nodes.includes(spec!.nodeName!));
    for (const node of nodes) kubelet.switchOff(node);
    await load.goesOn(PATIENCE_MS);
    // Five acceptors need five nodes.
    for (const name of ['a3', 'b3', 'c3'].filter((node) => zoneOf(node) !== zone))
      await plane.call('POST', '/api/v1/nodes', nodeNamed(name));
    await kubectl(`delete node ${nodes.join(' ')}`);
    for (const { metadata, spec } of lost) {
      if (spec!.volumes?.[0]?.name === 'data') await kubectl(`delete pvc data-${metadata!.name!} --wait=false`);
      await kubectl(`delete pod ${metadata!.name!} --force --grace-period=0 --ignore-not-found`);
    }
    await settled(5);
    expect((await acceptors()).map(({ spec }) => zoneOf(spec!.nodeName!))).not.toContain(zone);
  });

  test('five are scaled to three while one of those is down: the two that go work until they are removed', async () => {
    const going = [4, 5].map((id) => cluster.pod('acceptor', id));
    const [scaler] = await podsOf('app.kubernetes.io/name=synod-scaler');
    // Nobody would move the scaler here.
    const node = [await nodeOf(1), await nodeOf(2)].find((each) => each !== scaler!.spec!.nodeName)!;
    kubelet.switchOff(node);
    await kubectl('scale statefulset/synod-acceptor --replicas=3');
    await Promise.all(going.map((pod) => pod.ended()));
    for (const { log } of going) expect(log).toMatch(/"change":"remove 4, remove 5"[^]*"msg":"stopping"/);
    await load.goesOn(PATIENCE_MS);
    kubelet.switchOn(node);
    await settled(3);
  });

  test('every pod was let go by the scaler', () => {
    expect(kubelet.hooks.length).toBeGreaterThan(1);
    expect(kubelet.hooks.filter(({ code }) => code !== 0)).toEqual([]);
  });

  test('every answered value is in its slot', async () => {
    expect(await load.faults()).toEqual([]);
  });
});
