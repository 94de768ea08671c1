/** The real control plane of Kubernetes on loopback: etcd, API server, controllers and scheduler. It has no kubelet, and so no pods run. */
import { execFile, spawn, spawnSync } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { existsSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { eventually } from '../support/cluster.ts';
import type { Executed } from './pod.ts';

const PROGRAMS = ['etcd', 'kube-apiserver', 'kube-controller-manager', 'kube-scheduler', 'kubectl'];
const absent = PROGRAMS.filter((name) => spawnSync('sh', ['-c', `command -v ${name}`]).status !== 0);
/** Why it cannot run here; undefined where it can. */
export const planeMissing = absent.length === 0 ? undefined : `not on the PATH: ${absent.join(', ')}`;

/** Not the one that watches nodes: these send no heartbeats. */
const CONTROLLERS = [
  ...['statefulset', 'deployment', 'replicaset', 'disruption', 'endpointslice', 'serviceaccount'],
  ...['persistentvolume-binder', 'pvc-protection', 'podgc'],
];
export const API_PORT = 6443;

export class ControlPlane {
  readonly host: string;
  readonly #folder: string;
  readonly #token = randomUUID();
  readonly #children: ChildProcess[] = [];

  /** `host`: an address of loopback whose ports are free. */
  constructor(folder: string, host: string) {
    this.#folder = folder;
    this.host = host;
  }

  /** The authority of the API server. */
  get ca(): string {
    return readFileSync(this.#at('apiserver.crt'), 'utf8');
  }

  async start(msMax: number): Promise<void> {
    const [key, tokens, config] = [this.#at('accounts.key'), this.#at('tokens.csv'), this.#at('kubeconfig')];
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    writeFileSync(key, privateKey.export({ type: 'sec1', format: 'pem' }));
    writeFileSync(tokens, `${this.#token},admin,admin,system:masters\n`);
    const server = `https://${this.host}:${API_PORT}`;
    const own = {
      clusters: [{ name: 'c', cluster: { server, 'certificate-authority': this.#at('apiserver.crt') } }],
      users: [{ name: 'u', user: { token: this.#token } }],
      contexts: [{ name: 'c', context: { cluster: 'c', user: 'u', namespace: 'synod' } }],
    };
    writeFileSync(config, JSON.stringify({ apiVersion: 'v1', kind: 'Config', 'current-context': 'c', ...own }));
    const [clients, peers] = [`http://${this.host}:2379`, `http://${this.host}:2380`];
    this.#run('etcd', {
      ...{ 'data-dir': this.#at('etcd'), 'unsafe-no-fsync': 'true', 'listen-peer-urls': peers },
      ...{ 'listen-client-urls': clients, 'advertise-client-urls': clients },
    });
    this.#run('kube-apiserver', {
      ...{ 'etcd-servers': clients, 'cert-dir': this.#folder, 'bind-address': this.host },
      ...{ 'advertise-address': this.host, 'endpoint-reconciler-type': 'none' },
      ...{ 'token-auth-file': tokens, 'authorization-mode': 'RBAC', 'service-cluster-ip-range': '10.96.0.0/24' },
      ...{ 'service-account-key-file': key, 'service-account-signing-key-file': key },
      ...{ 'service-account-issuer': server, 'disable-admission-plugins': 'TaintNodesByCondition' },
    });
    const isReady = (): Promise<boolean> =>
      this.#send('GET', '/readyz').then(
        () => true,
        () => false,
      );
    await eventually('the API server is ready', () => existsSync(this.#at('apiserver.crt')) && isReady(), msMax);
    const common = { kubeconfig: config, 'leader-elect': 'false', 'secure-port': '0' };
    this.#run('kube-controller-manager', { ...common, controllers: CONTROLLERS.join() });
    this.#run('kube-scheduler', common);
  }

  async stop(): Promise<void> {
    const running = this.#children.filter(({ exitCode, signalCode }) => exitCode === null && signalCode === null);
    const ended = running.map((child) => new Promise((resolve) => child.once('exit', resolve)));
    for (const child of running) child.kill('SIGKILL');
    await Promise.all(ended);
  }

  /** As a person would run it. `line`: its arguments, with spaces between them. */
  kubectl(line: string, input = ''): Promise<Executed> {
    const args = ['--kubeconfig', this.#at('kubeconfig'), '--cache-dir', this.#at('cache'), ...line.split(' ')];
    return new Promise((resolve) => {
      const child = execFile('kubectl', args, (_, out, err) => resolve({ code: child.exitCode, out, err }));
      child.stdin?.end(input);
    });
  }

  /** Rejects unless it succeeds. */
  async call<T>(method: string, path: string, body?: object): Promise<T> {
    return JSON.parse(await this.#send(method, path, body)) as T;
  }

  async #send(method: string, path: string, body?: object): Promise<string> {
    const json = body === undefined ? '' : JSON.stringify(body);
    const headers = {
      authorization: `Bearer ${this.#token}`,
      'content-type': method === 'PATCH' ? 'application/strategic-merge-patch+json' : 'application/json',
      'content-length': Buffer.byteLength(json),
    };
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const options = { host: this.host, port: API_PORT, method, path, headers, ca: this.ca };
      request(options, resolve).on('error', reject).end(json);
    });
    const said = await text(response);
    if ((response.statusCode ?? 500) >= 300) throw new Error(`${method} ${path}: ${said}`);
    return said;
  }

  #run(program: string, flags: Readonly<Record<string, string>>): void {
    const log = openSync(this.#at(`${program}.log`), 'w');
    const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
    this.#children.push(spawn(program, args, { stdio: ['ignore', log, log] }));
  }

  #at(name: string): string {
    return join(this.#folder, name);
  }
}
