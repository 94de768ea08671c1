/**
 * A machine for Compose and systemd to run their commands on: a network of its own with the addresses 10.0.0.N, and an /etc and a /var
 * that begin empty. It takes root.
 */
import { spawn, spawnSync } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';

export interface Executed {
  readonly code: number | null;
  readonly out: string;
  readonly err: string;
}

/** Why there can be none here; undefined where there can. */
export const machineMissing =
  spawnSync('unshare', ['--mount', '--net', 'sh', '-c', 'ip link set lo up && command -v nsenter']).status === 0
    ? undefined
    : 'it takes root, namespaces, nsenter and ip (Linux: util-linux, iproute2)';

/** $1: lines for /etc/hosts. It lasts until its input ends. */
const SETUP = `
set -eu
ip link set lo up
ip route add local 10.0.0.0/24 dev lo
mount -t tmpfs -o mode=755 var /var
mount -t tmpfs -o mode=755 etc /etc
mkdir -p /etc/systemd/system
echo root:x:0:0::/:/bin/sh >/etc/passwd
echo root:x:0: >/etc/group
printf '127.0.0.1 localhost\\n%s\\n' "$1" >/etc/hosts
echo ready
exec cat
`;

export interface Command {
  readonly args: readonly string[];
  readonly cwd?: string;
  readonly env?: Readonly<Record<string, string>>;
}

export interface Started {
  readonly child: ChildProcess;
  readonly ended: Promise<Executed>;
}

export class Machine {
  readonly #holder: ChildProcess;
  readonly #started: Started[] = [];

  private constructor(holder: ChildProcess) {
    this.#holder = holder;
  }

  /** `names`: of 10.0.0.1, 10.0.0.2, … */
  static async start(names: readonly string[] = []): Promise<Machine> {
    const hosts = names.map((name, at) => `10.0.0.${at + 1} ${name}`).join('\n');
    const holder = spawn('unshare', ['--mount', '--net', '--propagation=private', 'sh', '-c', SETUP, 'sh', hosts], {
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    await once(holder.stdout, 'readable');
    if (holder.stdout.read() === null) throw new Error('the namespaces could not be set up');
    return new Machine(holder);
  }

  /** One of its files, for this process. */
  path(file: string): string {
    return `/proc/${this.#holder.pid!}/root${file}`;
  }

  start({ args, cwd = '/', env = {} }: Command): Started {
    const enter = ['--target', String(this.#holder.pid), '--mount', '--net', 'env', `--chdir=${cwd}`];
    const child = spawn('nsenter', [...enter, ...args], {
      env: { PATH: process.env['PATH'], ...env },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    const ended = Promise.all([text(child.stdout), text(child.stderr), once(child, 'exit')]);
    const started = { child, ended: ended.then(([out, err]) => ({ code: child.exitCode, out, err })) };
    this.#started.push(started);
    return started;
  }

  run(command: Command): Promise<Executed> {
    return this.start(command).ended;
  }

  async killAll(): Promise<void> {
    for (const { child } of this.#started) child.kill('SIGKILL');
    await Promise.all(this.#started.splice(0).map(({ ended }) => ended));
  }

  async stop(): Promise<void> {
    await this.killAll();
    this.#holder.stdin?.end();
  }
}
