/** All pods of an overlay, on a part of loopback of their own, with the names that a cluster's DNS would give them. */
import { once } from 'node:events';
import { mkdtempSync, readFileSync, readdirSync, readlinkSync, rmSync, writeFileSync } from 'node:fs';
import { createServer as createHttpsServer } from 'node:https';
import { createServer } from 'node:net';
import type { Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import type { IStatefulSet } from 'kubernetes-models/apps/v1';
import type { IConfigMap } from 'kubernetes-models/v1';
import { issue, makeAuthority } from '../../shared/ops/cert/authority.ts';
import { eventually } from '../support/cluster.ts';
import { DnsServer } from '../support/dns-server.ts';
import { ROLES } from './edges.ts';
import type { Role } from './edges.ts';
import { assembleImage } from './image.ts';
import { nameOf, objectsOf } from './kustomize.ts';
import type { Applied, KubeObject } from './kustomize.ts';
import { Pod, makeWorld } from './pod.ts';
import type { Executed, PodOptions, World } from './pod.ts';
import { SecretsApi } from './secrets-api.ts';

export function statefulSet(objects: readonly KubeObject[], role: Role): IStatefulSet {
  return objects.find(
    ({ kind, metadata }) => kind === 'StatefulSet' && metadata.labels?.['app.kubernetes.io/component'] === role,
  ) as IStatefulSet;
}

/** The ConfigMap that pods take their settings from. */
export function settingsOf(objects: readonly KubeObject[]): IConfigMap {
  const from = statefulSet(objects, 'acceptor').spec!.template.spec!.containers[0]!.envFrom!.at(-1);
  const name = from!.configMapRef!.name;
  return objects.find(({ kind, metadata }) => kind === 'ConfigMap' && metadata.name === name) as IConfigMap;
}

/** Where pods of the namespace have their names. */
export const DOMAIN = 'synod.svc.cluster.local';

/** A state of TCP in /proc/net/tcp. */
const ESTABLISHED = '01';

interface Network {
  /** `127.93` */
  readonly prefix: string;
  readonly guard: Server;
}

/** A part of loopback that no other test on this machine has, as long as its guard listens. */
async function claimNetwork(): Promise<Network> {
  for (let tries = 0; tries < 100; tries++) {
    const prefix = `127.${20 + Math.floor(Math.random() * 200)}`;
    const guard = createServer().unref();
    const isOurs = await new Promise<boolean>((resolve) => {
      guard.once('error', () => resolve(false));
      guard.listen({ host: `${prefix}.0.1`, port: 7000 }, () => resolve(true));
    });
    if (isOurs) return { prefix, guard };
  }
  throw new Error('no part of loopback is free');
}

export interface StartOptions extends Partial<Pick<PodOptions, 'claim' | 'env' | 'files'>> {
  /** The last part of its address; default: its ordinal. */
  readonly host?: number;
  /** Leave the names as they are: others go on to reach who had them. */
  readonly unnamed?: boolean;
}

/** `socket:[4711]` for each that a process has open. */
function socketsOf(pid: number): string[] {
  const folder = `/proc/${pid}/fd`;
  return readdirSync(folder).flatMap((fd) => {
    try {
      return [readlinkSync(join(folder, fd))];
    } catch {
      // Closed meanwhile.
      return [];
    }
  });
}

export interface ApiServer {
  /** Its port is 6443. */
  readonly host: string;
  readonly token: string;
  readonly ca: string;
}

export class PodCluster {
  readonly objects: readonly KubeObject[];
  readonly world: World & { remove(): void };
  readonly #network: Network;
  readonly #image: string;
  readonly dns: DnsServer;
  readonly secrets: SecretsApi;
  /** The API server that the Job calls. */
  api: ApiServer | undefined;
  #served: Server | undefined;
  #ctl: Pod | undefined;
  readonly #pods = new Set<Pod>();
  /** At the addresses of pods that were replaced. */
  readonly #gone: Server[] = [];
  readonly #addresses = new Map<string, { readonly role: Role; readonly ip: string }>();

  private constructor(objects: readonly KubeObject[], image: string, network: Network, dns: DnsServer) {
    this.objects = objects;
    this.#image = image;
    this.#network = network;
    this.dns = dns;
    this.secrets = new SecretsApi(objects);
    // As the kubelet writes it.
    const conf = `search ${DOMAIN} svc.cluster.local cluster.local\nnameserver ${dns.at.host}\noptions ndots:5\n`;
    this.world = makeWorld(assembleImage(image, { built: true }), conf);
  }

  /** Starts the Job, and every pod that the replicas ask for. */
  static async start(overlay: Applied): Promise<PodCluster> {
    const cluster = await PodCluster.empty(objectsOf(overlay));
    await cluster.startInit();
    cluster.startMembers();
    return cluster;
  }

  static async empty(objects: readonly KubeObject[]): Promise<PodCluster> {
    const network = await claimNetwork();
    const dns = await DnsServer.start(`${network.prefix}.0.53`, 53);
    return new PodCluster(objects, mkdtempSync(join(tmpdir(), 'synod-image-')), network, dns);
  }

  /** The first two parts of its addresses. */
  get prefix(): string {
    return this.#network.prefix;
  }

  /** Starts a pod that gets no name in DNS. */
  run({ set, ...options }: Omit<PodOptions, 'world' | 'objects'> & { readonly set: IStatefulSet }): Pod {
    const configMap = (name: string): Record<string, string> =>
      (this.named(`ConfigMap/${name}`) as KubeObject as IConfigMap).data!;
    const objects = { set, configMap, secret: (name: string) => this.secrets.files(name) };
    const pod = new Pod({ world: this.world, objects, ...options });
    this.#pods.add(pod);
    return pod;
  }

  /** `Deployment/synod-ctl`. Every workload has its pods where a StatefulSet has them. */
  named(name: string): IStatefulSet & KubeObject {
    return this.objects.find((each) => nameOf(each) === name) as IStatefulSet & KubeObject;
  }

  startMembers(): void {
    for (const role of ROLES)
      for (let i = 1; i <= statefulSet(this.objects, role).spec!.replicas!; i++) this.start(role, i);
  }

  /** Starts the pod of the Job. Resolves when the Secrets are there, which the other pods wait for. */
  async startInit(env: Readonly<Record<string, string>> = {}): Promise<Pod> {
    const { host, token, ca } = (this.api ??= await this.#serveSecrets());
    const pod = this.run({
      ...{ set: this.named('Job/synod-init'), ordinal: 1, ip: `${this.prefix}.0.6` },
      files: { account: { token, namespace: 'synod', 'ca.crt': ca } },
      env: { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: '6443', ...env },
    });
    await eventually('the Secrets are made', () => pod.log.includes('Members can start') || !pod.running);
    if (!pod.running && (await pod.ended()) !== 0) throw new Error(pod.log);
    return pod;
  }

  async #serveSecrets(): Promise<ApiServer> {
    const host = `${this.prefix}.0.5`;
    const authority = await makeAuthority({ cluster: 'api' });
    const { certificate: cert, key } = await issue(authority, { cluster: 'api', name: 'learner', hosts: [host] });
    this.#served = createHttpsServer({ cert, key }, (request, response) => {
      void text(request).then((sent) => {
        const { status, body } = this.secrets.answer(request.method!, request.url!, JSON.parse(sent || '{}') as object);
        response.writeHead(status!).end(JSON.stringify(body));
      });
    });
    await once(this.#served.listen(6443, host), 'listening');
    return { host, token: 'of-init', ca: authority.certificate };
  }

  /** The pod for people, with the certificate of an operator. */
  get ctlPod(): Pod {
    return (this.#ctl ??= this.run({ set: this.named('Deployment/synod-ctl'), ordinal: 1, ip: `${this.prefix}.0.7` }));
  }

  ctl(...args: string[]): Promise<Executed> {
    return this.ctlPod.exec(['/node', '/synod/bin/synod.mjs', 'ctl', ...args]);
  }

  /** The variables of a client outside of the pods. */
  clientEnv(): Record<string, string> {
    const at = (file: string): string => {
      const path = join(this.world.folder, `client-${file}`);
      writeFileSync(path, this.secrets.files('synod-client-tls')[file]!);
      return path;
    };
    return { SYNOD_TLS_CA: at('ca.crt'), SYNOD_TLS_CERT: at('tls.crt'), SYNOD_TLS_KEY: at('tls.key') };
  }

  /** All that run, but for those of the Job and of synodctl. */
  get pods(): Pod[] {
    return [...this.#pods].filter((pod) => pod.running && !/^synod-(init|ctl)-/.test(pod.name));
  }

  pod(role: Role, ordinal: number): Pod {
    const found = this.pods.find(({ name }) => name === `synod-${role}-${ordinal}`);
    if (found === undefined) throw new Error(`synod-${role}-${ordinal} does not run`);
    return found;
  }

  /** `proposer → acceptor` for each connection between pods, by the sockets of who dialled. */
  edges(): Set<string> {
    const inodes = new Map<string, Role>();
    for (const line of readFileSync('/proc/net/tcp', 'utf8').split('\n').slice(1)) {
      const [, , remote = '', state, , , , , , inode = ''] = line.trim().split(/\s+/);
      const [address = '', port = ''] = remote.split(':');
      const bytes = Buffer.from(address, 'hex').reverse();
      const role = ROLES[(bytes[2] ?? 0) - 1];
      const isOurs = `${String(bytes[0])}.${String(bytes[1])}` === this.#network.prefix;
      if (isOurs && state === ESTABLISHED && role !== undefined && parseInt(port, 16) === this.#membersPort(role))
        inodes.set(`socket:[${inode}]`, role);
    }
    const found = this.pods.flatMap((pod) => {
      const from = ROLES.find((role) => pod.name.startsWith(`synod-${role}-`))!;
      return socketsOf(pod.pid).flatMap((socket) => {
        const to = inodes.get(socket);
        return to === undefined ? [] : [`${from} → ${to}`];
      });
    });
    return new Set(found);
  }

  #membersPort(role: Role): number | undefined {
    const { ports = [] } = statefulSet(this.objects, role).spec!.template.spec!.containers[0]!;
    return ports.find(({ name }) => name === 'members')?.containerPort;
  }

  start(role: Role, ordinal: number, { host = ordinal, unnamed = false, ...more }: StartOptions = {}): Pod {
    const ip = `${this.#network.prefix}.${ROLES.indexOf(role) + 1}.${host}`;
    const pod = this.run({ set: statefulSet(this.objects, role), ordinal, ip, ...more });
    if (!unnamed) this.#addresses.set(pod.name, { role, ip });
    this.#tellNames(role);
    return pod;
  }

  async ready(pod: Pod, msMax?: number): Promise<void> {
    const condition = async (): Promise<boolean> => {
      if (!pod.running) throw new Error(`${pod.name} ended: ${pod.log}`);
      return (await pod.probe(pod.container.readinessProbe)).status === 200;
    };
    await eventually(`${pod.name} is ready`, condition, msMax);
  }

  async stop(): Promise<void> {
    for (const pod of this.#pods) pod.signal('SIGKILL');
    await Promise.all([...this.#pods].map((pod) => pod.ended()));
    await this.dns.stop();
    for (const gone of this.#gone) gone.close();
    this.#served?.close();
    this.#network.guard.close();
    this.world.remove();
    rmSync(this.#image, { recursive: true, force: true });
  }

  /** Deletes a pod for good, as a StatefulSet does that is scaled down. */
  async remove(pod: Pod): Promise<void> {
    pod.signal('SIGTERM');
    await pod.ended();
    const { role } = this.#addresses.get(pod.name)!;
    this.#addresses.delete(pod.name);
    this.#tellNames(role);
  }

  /**
   * Deletes a pod and makes it anew, as a StatefulSet does that is updated: its address is another one, and whoever dials the old
   * one gets no answer, not even that nobody is there.
   */
  async replace(role: Role, ordinal: number): Promise<Pod> {
    const before = this.pod(role, ordinal);
    await this.remove(before);
    const gone = createServer({ pauseOnConnect: true }).unref();
    this.#gone.push(gone);
    await new Promise<void>((resolve, reject) => {
      gone.once('error', reject).listen({ host: before.ip, port: this.#membersPort(role) }, resolve);
    });
    return this.start(role, ordinal, { host: 100 + this.#gone.length });
  }

  /** A headless Service, as the DNS of a cluster has it: the SRV records of its named ports, and a name for each pod. */
  #tellNames(role: Role): void {
    const { serviceName = '', template } = statefulSet(this.objects, role).spec!;
    const pods = [...this.#addresses].filter(([, each]) => each.role === role);
    for (const name of this.dns.hosts.keys())
      if (name.endsWith(`.${serviceName}.${DOMAIN}`)) this.dns.hosts.delete(name);
    for (const [name, { ip }] of pods) this.dns.hosts.set(`${name}.${serviceName}.${DOMAIN}`, [ip]);
    for (const { name: port = '', containerPort } of template.spec!.containers[0]!.ports ?? []) {
      const records = pods.map(([name]) => ({ target: `${name}.${serviceName}.${DOMAIN}`, port: containerPort }));
      this.dns.services.set(`_${port}._tcp.${serviceName}.${DOMAIN}`, records);
    }
  }
}
