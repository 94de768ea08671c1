/**
 * Builds etcd and its tools, in the version pinned by test/etcd/go/go.mod, and runs a real cluster of three members.
 */
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { join } from 'node:path';
import type { TlsFiles } from '#shared/client/index.ts';
import { eventually } from './cluster.ts';
import { runOrThrow } from './run-or-throw.ts';
import { tools } from './tools.ts';
import type { Tools } from './tools.ts';

const SOURCE = join(import.meta.dirname, '../etcd/go');
const HEALTHY_MS_MAX = 120_000;
/** The timeout of one health check. A paused member never responds. */
const ANSWER_MS_MAX = 10_000;

/** Reports whether the tools needed to build etcd are installed. */
export function etcdTools(): Tools {
  return tools('go');
}

export interface Programs {
  readonly etcd: string;
  readonly etcdctl: string;
}

/** Builds etcd and etcdctl into a directory. `source` is the directory with the go.mod. */
export function buildEtcd(directory: string, source = SOURCE): Programs {
  return {
    etcd: buildServer(directory, source),
    etcdctl: build('go.etcd.io/etcd/etcdctl/v3', join(directory, 'etcdctl'), source),
  };
}

/** Builds the server alone, and returns its path. */
export function buildServer(directory: string, source: string): string {
  return build('go.etcd.io/etcd/server/v3', join(directory, 'etcd'), source);
}

/** Builds etcdutl, which restores snapshots, and returns its path. */
export function buildEtcdutl(directory: string, source = SOURCE): string {
  return build('go.etcd.io/etcd/etcdutl/v3', join(directory, 'etcdutl'), source);
}

/** Builds etcd's load generator, and returns its path. */
export function buildBenchmark(directory: string, source: string): string {
  return build('go.etcd.io/etcd/v3/tools/benchmark', join(directory, 'benchmark'), source);
}

function build(name: string, path: string, source: string): string {
  runOrThrow('go', ['build', '-o', path, name], { cwd: source, env: { ...process.env, CGO_ENABLED: '0' } });
  return path;
}

export class Etcd {
  /** The members' client addresses, such as `127.0.0.1:2379`. */
  readonly addresses: readonly string[];
  readonly #members: ChildProcess[];
  /** The base URLs of the members' health endpoints, which never use TLS. */
  readonly #pages: readonly string[];

  private constructor(addresses: readonly string[], members: ChildProcess[], pages: readonly string[]) {
    this.#pages = pages;
    this.addresses = addresses;
    this.#members = members;
  }

  /**
   * Starts three members with empty data directories, on six free ports, or nine with TLS. If `syncs` is false, the
   * members skip fsync, which only makes them faster. `tls` has the files that all members use, for both clients and
   * peers. If the start fails, all members are stopped.
   */
  static async start(
    program: string,
    directory: string,
    ports: readonly number[],
    syncs = false,
    tls?: Required<TlsFiles>,
    flags: readonly string[] = [],
  ): Promise<Etcd> {
    const url = (at: number): string => `${tls === undefined ? 'http' : 'https'}://127.0.0.1:${ports[at]}`;
    const pages = [0, 1, 2].map((id) => `http://127.0.0.1:${ports[tls === undefined ? id : 6 + id]}`);
    const all = [0, 1, 2].map((id) => `m${id}=${url(3 + id)}`).join();
    const members = [0, 1, 2].map((id) => {
      const own = ['--name', `m${id}`, '--data-dir', join(directory, `m${id}`)];
      const clients = ['--listen-client-urls', url(id), '--advertise-client-urls', url(id)];
      const peers = ['--listen-peer-urls', url(3 + id), '--initial-advertise-peer-urls', url(3 + id)];
      const rest = ['--initial-cluster', all, '--log-level', 'fatal', ...(syncs ? [] : ['--unsafe-no-fsync'])];
      // Serve HTTP on a separate port: if one TLS port serves both gRPC and HTTP, etcd uses a slower gRPC server.
      const secured = tls === undefined ? [] : [...tlsFlags(tls), `--listen-client-http-urls=${pages[id]}`];
      return spawn(program, [...own, ...clients, ...peers, ...rest, ...secured, ...flags], { stdio: 'ignore' });
    });
    const etcd = new Etcd(
      ports.slice(0, 3).map((port) => `127.0.0.1:${port}`),
      members,
      pages,
    );
    try {
      await etcd.#healthy(0);
    } catch (error) {
      await etcd.stop();
      throw error;
    }
    return etcd;
  }

  /** The client address of the first member. */
  get address(): string {
    return this.addresses[0] ?? '';
  }

  get pids(): (number | undefined)[] {
    return this.#members.map(({ pid }) => pid);
  }

  /** Sends a signal to the member at this index of `addresses`, if it runs. */
  signal(at: number, signal: NodeJS.Signals): void {
    this.#members[at]?.kill(signal);
  }

  /** Kills a member, if it runs, and starts it again with its data. Resolves when it is healthy. Throws after 120 s, or once any member has ended. */
  async restart(at: number): Promise<void> {
    const before = this.#members[at] as ChildProcess;
    await kill(before);
    this.#members[at] = spawn(before.spawnfile, before.spawnargs.slice(1), { stdio: 'ignore' });
    await this.#healthy(at);
  }

  async #healthy(at: number): Promise<void> {
    await eventually(`etcd is healthy at ${this.addresses[at]}`, () => this.#isHealthy(at), HEALTHY_MS_MAX);
  }

  async #isHealthy(at: number): Promise<boolean> {
    if (this.#members.some(hasEnded)) throw new Error('a member of etcd has ended');
    try {
      const response = await fetch(`${this.#pages[at]}/health`, {
        signal: AbortSignal.timeout(ANSWER_MS_MAX),
      });
      return ((await response.json()) as { readonly health: string }).health === 'true';
    } catch {
      return false;
    }
  }

  async stop(): Promise<void> {
    await Promise.all(this.#members.map(kill));
  }
}

function tlsFlags({ ca, cert, key }: Required<TlsFiles>): string[] {
  const flags = [`cert-file=${cert}`, `key-file=${key}`, `trusted-ca-file=${ca}`, 'client-cert-auth'];
  return flags.flatMap((flag) => [`--${flag}`, `--peer-${flag}`]);
}

function hasEnded({ exitCode, signalCode }: ChildProcess): boolean {
  return exitCode !== null || signalCode !== null;
}

async function kill(member: ChildProcess): Promise<void> {
  if (hasEnded(member)) return;
  const ended = new Promise((resolve) => member.once('exit', resolve));
  member.kill('SIGKILL');
  await ended;
}
