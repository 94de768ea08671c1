/**
 * Runs a single-node Kubernetes in separate Linux namespaces (see node/node.sh). It needs root, but no container engine
 * or registry.
 */
import { spawn } from 'node:child_process';
import { existsSync, mkdirSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../support/until.ts';
import type { Platform, PlatformOptions } from './platform.ts';
import { ROOT, run } from './run.ts';

const SCRIPTS = join(ROOT, 'test/kubernetes/node');
const START_MS_MAX = 900_000;

export class Local implements Platform {
  readonly name = 'one node in namespaces';
  readonly needs = [
    ...['kube-apiserver', 'kube-controller-manager', 'kube-scheduler', 'kube-proxy', 'kubelet', 'kubeadm'],
    ...['etcd', 'coredns', 'weed', 'prometheus', 'containerd', 'runc', '/usr/lib/cni/bridge', 'buildah', 'debootstrap'],
    ...['ip', 'iptables', 'conntrack', 'unshare'],
  ];
  readonly images = { prometheus: 'localhost/prometheus:test', s3: 'localhost/s3:test' };
  readonly #options: PlatformOptions;

  constructor(options: PlatformOptions) {
    this.#options = options;
  }

  async start(): Promise<void> {
    if (this.#pid() !== undefined) return;
    const { directory, state, build, keep } = this.#options;
    const images = join(directory, 'images');
    const names = ['pause', 'prometheus', 's3', ...(build ? ['synod'] : [])];
    await run(['unshare', '--mount', join(SCRIPTS, 'images.sh'), images, ...names]);
    rmSync(state, { recursive: true, force: true });
    mkdirSync(state);
    const log = join(state, 'node.log');
    const output = openSync(log, 'w');
    const namespaces = ['--net', '--mount', '--pid', '--uts', '--ipc', '--fork', '--kill-child', '--mount-proc'];
    const command = ['unshare', ...namespaces, join(SCRIPTS, 'node.sh'), state, images];
    const child = spawn('setpriv', ['--pdeathsig', keep ? 'clear' : 'KILL', ...command], {
      detached: true,
      stdio: ['ignore', output, output],
    });
    child.unref();
    writeFileSync(join(state, 'pid'), String(child.pid));
    const isReady = (): boolean => {
      if (child.exitCode !== null) throw new Error(`the node has ended:\n${readFileSync(log, 'utf8')}`);
      return existsSync(join(state, 'ready'));
    };
    await eventually(`the node is ready; its logs are in ${state}`, isReady, START_MS_MAX, 500);
  }

  /** Kills the node. Its logs remain until the next start. */
  async stop(): Promise<void> {
    const pid = this.#pid();
    if (pid !== undefined) process.kill(pid, 'SIGKILL');
    await eventually('the node has ended', () => this.#pid() === undefined);
  }

  towardsApi(command: readonly string[]): string[] {
    return this.#enter('--net', command);
  }

  onNode(_node: string, command: readonly string[]): string[] {
    return this.#enter('--mount', command);
  }

  #enter(namespace: string, command: readonly string[]): string[] {
    const pid = this.#pid();
    if (pid === undefined) throw new Error(`the node does not run; its logs are in ${this.#options.state}`);
    return ['nsenter', '--target', String(pid), namespace, ...command];
  }

  /**
   * Returns the pid of the node's `unshare` process, if that is running. It checks the command line, because the pid
   * may have been reused.
   */
  #pid(): number | undefined {
    const { state } = this.#options;
    try {
      const pid = Number(readFileSync(join(state, 'pid'), 'utf8'));
      return readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes(`node.sh\0${state}\0`) ? pid : undefined;
    } catch {
      return undefined;
    }
  }
}
