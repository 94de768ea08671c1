/**
 * An unnamed network namespace with no route to the outside, and the processes in it. When the test process exits, the
 * kernel kills those processes and removes the namespace, so even a killed test leaves nothing behind.
 */
import { spawn, spawnSync } from 'node:child_process';
import type { ChildProcess, SpawnOptions } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import type { Ended } from '../support/cluster.ts';
import { HANGS_MS } from '../support/until.ts';

const TRIAL = 'ip tuntap add dev trial mode tun && command -v nsenter && command -v setpriv && command -v python3';

/** Why this machine cannot run these tests; undefined if it can. */
export const namespacesMissing: string | undefined =
  spawnSync('unshare', ['--net', 'sh', '-c', TRIAL]).status === 0
    ? undefined
    : 'it takes root, network namespaces, /dev/net/tun, util-linux, iproute2 and Python';

export class Namespace {
  readonly #holder: ChildProcess;
  readonly #children = new Set<ChildProcess>();

  private constructor(holder: ChildProcess) {
    this.#holder = holder;
    this.#children.add(holder);
  }

  static async create(): Promise<Namespace> {
    const holder = spawn('unshare', ['--net', 'sh', '-c', 'ip link set lo up && echo ready && exec cat'], {
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    await waitForOutput(holder, 'a network namespace');
    return new Namespace(holder);
  }

  /** The pid of the process that holds the namespace open. `ip` accepts it in place of a namespace's name. */
  get pid(): number {
    return this.#holder.pid as number;
  }

  /** Starts a program in the namespace. The wrappers exec the program, so signals to the child reach it directly. */
  spawn(command: readonly string[], options: SpawnOptions): ChildProcess {
    const enter = ['--target', String(this.pid), '--net', 'setpriv', '--pdeathsig', 'KILL'];
    // Variables of the test's shell, such as SYNOD_ENDPOINTS, must not reach the members.
    const child = spawn('nsenter', [...enter, ...command], { ...options, env: { PATH: process.env['PATH'] } });
    this.#children.add(child);
    child.once('exit', () => this.#children.delete(child));
    return child;
  }

  async run(command: readonly string[]): Promise<Ended> {
    const child = this.spawn(command, { stdio: ['ignore', 'pipe', 'pipe'], timeout: HANGS_MS, killSignal: 'SIGKILL' });
    const [out, err] = await Promise.all([text(child.stdout!), text(child.stderr!), once(child, 'exit')]);
    return { code: child.exitCode, out, err };
  }

  /** Runs lines of shell, and throws if one fails. */
  async configure(...lines: readonly string[]): Promise<void> {
    const { code, err } = await this.run(['sh', '-ec', lines.join('\n')]);
    if (code !== 0) throw new Error(`${lines.join('; ')}: ${err}`);
  }

  async close(): Promise<void> {
    await Promise.all(this.#children.values().map((child) => end(child, 'SIGKILL')));
  }
}

/** Waits until a program reports that it has started. */
export async function waitForOutput({ stdout }: ChildProcess, what: string): Promise<void> {
  await once(stdout!, 'readable');
  if (stdout!.read() === null) throw new Error(`${what} could not be started`);
}

/** Sends a signal to a process, unless it has ended, and waits for its end. */
export async function end(child: ChildProcess, signal: NodeJS.Signals): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  child.kill(signal);
  await once(child, 'exit');
}
