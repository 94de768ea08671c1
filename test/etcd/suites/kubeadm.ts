/** An API server and a controller manager on loopback, with the certificates and the flags that kubeadm gives them. */
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { Agent, request } from 'node:https';
import { basename, join } from 'node:path';
import { json, text } from 'node:stream/consumers';
import { Daemon } from './suite.ts';

const flags = (all: Readonly<Record<string, string>>): string[] =>
  Object.entries(all).map(([name, value]) => `--${name}=${value}`);

export class Kubeadm {
  readonly #folder: string;
  readonly #port: number;
  readonly #kubeconfig: string;
  readonly #agent: Agent;
  readonly #daemons: Daemon[] = [];
  /** The API server that was started last. */
  server!: Daemon;

  /** Makes the certificates in a directory. `port`: that of the API server. */
  constructor(folder: string, port: number) {
    this.#folder = folder;
    this.#port = port;
    this.#kubeconfig = join(folder, 'super-admin.conf');
    const kubeadm = (...args: string[]): string => execFileSync('kubeadm', args, { encoding: 'utf8' });
    const apiVersion = 'kubeadm.k8s.io/v1beta4';
    const node = {
      ...{ apiVersion, kind: 'InitConfiguration' },
      // kubeadm refuses loopback here. This one only becomes a further name in certificates.
      localAPIEndpoint: { advertiseAddress: '192.0.2.1', bindPort: port },
      nodeRegistration: { name: 'node', criSocket: `unix://${folder}/unused.sock` },
    };
    const cluster = {
      ...{ apiVersion, kind: 'ClusterConfiguration', kubernetesVersion: kubeadm('version', '-o', 'short').trim() },
      ...{ controlPlaneEndpoint: `127.0.0.1:${port}`, certificatesDir: this.pki('') },
    };
    const config = join(folder, 'kubeadm.yaml');
    writeFileSync(config, [node, cluster].map((each) => JSON.stringify(each)).join('\n---\n'));
    kubeadm('init', 'phase', 'certs', 'all', '--config', config);
    kubeadm('init', 'phase', 'kubeconfig', 'super-admin', '--config', config, '--kubeconfig-dir', folder);
    this.#certifyRoot();
    const [cert, key] = ['certificate', 'key'].map((name) =>
      Buffer.from(new RegExp(`client-${name}-data: (.+)`).exec(readFileSync(this.#kubeconfig, 'utf8'))![1]!, 'base64'),
    );
    this.#agent = new Agent({ ca: readFileSync(this.pki('ca.crt')), cert, key, keepAlive: true });
  }

  /** The path of what kubeadm would put below /etc/kubernetes/pki. */
  pki(name: string): string {
    return join(this.#folder, 'pki', name);
  }

  /** Those that give a learner the certificates of etcd. */
  get learnerFlags(): string[] {
    return [
      ...['--etcd-cert', this.pki('etcd/server.crt'), '--etcd-key', this.pki('etcd/server.key')],
      ...['--etcd-ca', this.pki('etcd/ca.crt')],
    ];
  }

  /** Resolves when the API server is ready. */
  async startServer(stores: readonly string[]): Promise<void> {
    this.server = this.run('kube-apiserver', {
      'etcd-servers': stores.map((each) => `https://${each}`).join(),
      'etcd-cafile': this.pki('etcd/ca.crt'),
      'etcd-certfile': this.pki('apiserver-etcd-client.crt'),
      'etcd-keyfile': this.pki('apiserver-etcd-client.key'),
      'tls-cert-file': this.pki('apiserver.crt'),
      'tls-private-key-file': this.pki('apiserver.key'),
      'client-ca-file': this.pki('ca.crt'),
      'authorization-mode': 'Node,RBAC',
      'service-account-key-file': this.pki('sa.pub'),
      'service-account-signing-key-file': this.pki('sa.key'),
      'service-account-issuer': 'https://kubernetes.default.svc.cluster.local',
      'service-cluster-ip-range': '10.96.0.0/12',
      ...{ 'bind-address': '127.0.0.1', 'secure-port': String(this.#port) },
      ...{ 'advertise-address': '127.0.0.1', 'endpoint-reconciler-type': 'none' },
    });
    await this.server.until('it is ready', async () => (await text(await this.open('GET', '/readyz'))) === 'ok');
  }

  startControllers(): Daemon {
    return this.run('kube-controller-manager', {
      ...{ kubeconfig: this.#kubeconfig, 'secure-port': '0', 'leader-elect': 'false' },
      controllers: 'deployment,replicaset,serviceaccount,namespace',
    });
  }

  /** As a controller would: again after a failure, whose outcome is not known. */
  create(path: string, object: object): Promise<void> {
    return this.server.until(`an object is created in ${path}`, () =>
      this.call('POST', path, object).then(Boolean, (error: unknown) => {
        if (!String(error).includes('AlreadyExists')) throw error;
        return true;
      }),
    );
  }

  /** Creates a Deployment, and waits for its three pods. */
  async controllersWork(name: string): Promise<void> {
    const labels = { app: name };
    const template = { metadata: { labels }, spec: { containers: [{ name, image: 'unused' }] } };
    const spec = { replicas: 3, selector: { matchLabels: labels }, template };
    await this.create('/apis/apps/v1/namespaces/default/deployments', { metadata: { name }, spec });
    const pods = `/api/v1/namespaces/default/pods?labelSelector=app=${name}`;
    const count = async (): Promise<number> => (await this.call<{ items: unknown[] }>('GET', pods)).items.length;
    await this.server.until(`${name} has three pods`, async () => (await count()) === 3);
  }

  /** Rejects unless it succeeds. */
  async call<T>(method: string, path: string, body?: object): Promise<T> {
    return (await json(await this.open(method, path, body))) as T;
  }

  async open(method: string, path: string, body?: object): Promise<IncomingMessage> {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const headers = { 'content-type': 'application/json' };
      request({ host: '127.0.0.1', port: this.#port, method, path, headers, agent: this.#agent }, resolve)
        .on('error', reject)
        .end(body && JSON.stringify(body));
    });
    if (response.statusCode! >= 300) throw new Error(`${method} ${path}: ${await text(response)}`);
    return response;
  }

  /** Starts a program that runs until `close`. */
  run(program: string, given: Readonly<Record<string, string>>): Daemon {
    const daemon = new Daemon(program, flags(given), join(this.#folder, `${basename(program)}.log`));
    this.#daemons.push(daemon);
    return daemon;
  }

  async close(): Promise<void> {
    for (const each of this.#daemons) await each.kill();
    this.#agent.destroy();
  }

  /** A restore needs the common name `root`, which none of kubeadm's certificates has. */
  #certifyRoot(): void {
    const args =
      'req -x509 -newkey rsa:2048 -noenc -subj /CN=root -CA ca.crt -CAkey ca.key -out root.crt -keyout root.key ' +
      '-addext basicConstraints=CA:FALSE -addext extendedKeyUsage=clientAuth';
    execFileSync('openssl', args.split(' '), { cwd: this.pki('etcd'), stdio: 'pipe' });
  }
}
