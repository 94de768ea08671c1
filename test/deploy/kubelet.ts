/**
 * Stands in for what a control plane lacks: the kubelets of all nodes, and the cluster's DNS. It runs the pods that the scheduler has
 * placed (pod.ts), reports whether they are ready, and ends those that are deleted. Names follow the EndpointSlices.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { IStatefulSet } from 'kubernetes-models/apps/v1';
import type { IEndpointSlice } from 'kubernetes-models/discovery.k8s.io/v1';
import type { IPersistentVolumeClaim, IPod } from 'kubernetes-models/v1';
import { API_PORT } from './control-plane.ts';
import type { ControlPlane } from './control-plane.ts';
import { DOMAIN } from './pod-cluster.ts';
import type { PodCluster } from './pod-cluster.ts';
import type { Executed, Pod } from './pod.ts';

const CORE = '/api/v1/namespaces/synod';
const ROUND_MS = 1_000;
/** The API server refuses endpoints on loopback. So a pod says that it is at 10.1.0.7, and DNS makes 127.x.1.7 of that. */
const SAID = '10.1.0.';

interface Running {
  readonly pod: Pod;
  readonly node: string;
  isReady?: boolean;
  ending?: Promise<unknown>;
}

export class Kubelet {
  /** What came of each preStop command. */
  readonly hooks: Executed[] = [];
  readonly #plane: ControlPlane;
  readonly #cluster: PodCluster;
  readonly #env: Readonly<Record<string, string>>;
  /** By uid. */
  readonly #running = new Map<string, Running>();
  readonly #off = new Set<string>();
  #started = 0;
  #isStopped = false;

  /** `env`: what acceptors and the scaler get otherwise than by their manifest. */
  constructor(plane: ControlPlane, cluster: PodCluster, env: Readonly<Record<string, string>>) {
    this.#plane = plane;
    this.#cluster = cluster;
    this.#env = env;
  }

  async run(): Promise<void> {
    while (!this.#isStopped) {
      await this.#round().catch((error: unknown) => {
        if (!this.#isStopped) process.stderr.write(`kubelet: ${String(error)}\n`);
      });
      await sleep(ROUND_MS);
    }
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** The power of a node goes: its pods end at once, and nobody confirms their deletion. */
  switchOff(node: string): void {
    this.#off.add(node);
    for (const each of this.#running.values()) if (each.node === node) each.pod.signal('SIGKILL');
  }

  switchOn(node: string): void {
    this.#off.delete(node);
    for (const [uid, each] of this.#running) if (each.node === node) this.#running.delete(uid);
  }

  async #round(): Promise<void> {
    const { items } = await this.#plane.call<{ items: IPod[] }>('GET', `${CORE}/pods`);
    await Promise.all(items.map((each) => this.#sync(each)));
    await this.#tellNames();
  }

  async #sync(object: IPod): Promise<void> {
    const { uid = '', name = '', deletionTimestamp } = object.metadata!;
    const node = object.spec!.nodeName;
    if (node === undefined || this.#isStopped) return;
    const isDeleted = deletionTimestamp !== undefined;
    if (!this.#running.has(uid) && !isDeleted && !this.#off.has(node))
      this.#running.set(uid, { pod: await this.#start(object), node });
    const running = this.#running.get(uid);
    if (isDeleted && !this.#off.has(node)) {
      if (running?.pod.running !== true) {
        await this.#plane.call('DELETE', `${CORE}/pods/${name}`, { gracePeriodSeconds: 0, preconditions: { uid } });
        return;
      }
      running.ending ??= running.pod.terminate().then((hook) => hook && this.hooks.push(hook));
    }
    if (running === undefined) return;
    const { pod } = running;
    const isReady = (await pod.probe(pod.container.readinessProbe)).status === 200;
    if (isReady === running.isReady) return;
    const ip = SAID + pod.ip.split('.').at(-1)!;
    const conditions = [{ type: 'Ready', status: isReady ? 'True' : 'False', lastTransitionTime: new Date() }];
    const status = { phase: 'Running', podIP: ip, podIPs: [{ ip }, { $patch: 'replace' }], conditions };
    await this.#plane.call('PATCH', `${CORE}/pods/${name}/status`, { metadata: { uid }, status });
    running.isReady = isReady;
  }

  async #start({ metadata, spec }: IPod): Promise<Pod> {
    const plane = this.#plane;
    const { world, prefix } = this.#cluster;
    const [, name = 'synod-scaler', ordinal = '1'] = /^(synod-[a-z]+)-(\d)$/.exec(metadata!.name!) ?? [];
    const set = { metadata: { name }, spec: { template: { spec } } } as IStatefulSet;
    const common = {
      set,
      ordinal: Number(ordinal),
      ip: `${prefix}.1.${++this.#started}`,
    };
    if (name === 'synod-scaler') {
      const path = `${CORE}/serviceaccounts/${spec!.serviceAccountName!}/token`;
      const { status } = await plane.call<{ status: { token: string } }>('POST', path, { spec: {} });
      const files = { account: { token: status.token, namespace: 'synod', 'ca.crt': plane.ca } };
      const env = { ...this.#env, KUBERNETES_SERVICE_HOST: plane.host, KUBERNETES_SERVICE_PORT: String(API_PORT) };
      return this.#cluster.run({ ...common, files, env });
    }
    const claimName = spec!.volumes?.[0]?.persistentVolumeClaim?.claimName;
    if (claimName === undefined) return this.#cluster.run(common);
    const claim = await plane.call<IPersistentVolumeClaim>('GET', `${CORE}/persistentvolumeclaims/${claimName}`);
    const env = name === 'synod-acceptor' ? this.#env : {};
    return this.#cluster.run({ ...common, env, claim: join(world.folder, claim.spec!.volumeName!) });
  }

  /** As CoreDNS does it: only endpoints that count as ready have names. A Service with an address of its own has one pod here. */
  async #tellNames(): Promise<void> {
    const path = '/apis/discovery.k8s.io/v1/namespaces/synod/endpointslices';
    const { items } = await this.#plane.call<{ items: IEndpointSlice[] }>('GET', path);
    const { dns, prefix } = this.#cluster;
    dns.hosts.clear();
    dns.services.clear();
    for (const { metadata, endpoints, ports } of items) {
      const service = `${metadata!.labels!['kubernetes.io/service-name']!}.${DOMAIN}`;
      for (const { hostname, addresses, conditions } of (endpoints as typeof endpoints | null) ?? []) {
        if (conditions?.ready !== true) continue;
        const target = hostname === undefined ? service : `${hostname}.${service}`;
        dns.hosts.set(target, [addresses[0]!.replace(SAID, `${prefix}.1.`)]);
        for (const { name = '', port = 0 } of ports ?? []) {
          const key = `_${name}._tcp.${service}`;
          dns.services.set(key, [...(dns.services.get(key) ?? []), { target, port }]);
        }
      }
    }
  }
}
