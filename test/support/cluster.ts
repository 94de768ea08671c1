/**
 * Clusters of real processes for end-to-end tests. Each runs the built roles on free ports, in a temporary directory.
 */
import { spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { startCluster } from '../../services/local/cluster.ts';
import type { Cluster, ClusterOptions, Member, Role } from '../../services/local/cluster.ts';
import { messageOf } from '#shared/base/errors.ts';
import { clientHeader } from '#shared/client/client.ts';
import { errorReader } from '#shared/client/errors.ts';
import { standbyKind } from '#shared/membership/refusals.ts';
import { connect } from '#shared/rpc/connection.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import { MembershipSecret } from '#shared/rpc/membership-secret.ts';
import { AcceptorServiceService } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import { Leading } from '#shared/wire/gen/synod/v1/proposer.ts';
import { ProposerServiceService } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { eventually, HANGS_MS } from './until.ts';

export { eventually };

export const ROOT = fileURLToPath(new URL('../../', import.meta.url));
export const main = (role: Role | 'cli'): string => join(ROOT, 'dist', 'services', role, 'main.js');

/** A multiplier for the number of random or repeated cases, from SYNOD_SIM_FACTOR. Raise it for longer runs. */
export const FACTOR = Math.max(1, Number(process.env['SYNOD_SIM_FACTOR'] ?? '1'));

/** Creates a temporary directory. Returns its path and a function that removes it. */
export function scratch(): { readonly path: string; readonly remove: () => void } {
  const path = mkdtempSync(join(tmpdir(), 'synod-e2e-'));
  return { path, remove: () => rmSync(path, { recursive: true, force: true }) };
}

/** A running cluster, with helpers to kill and restart its members and to query their state. */
export class Harness {
  readonly cluster: Cluster;
  readonly folder: string;
  readonly #remove: () => void;
  readonly #connections = new Map<string, Connection>();
  readonly #onStop: (() => void)[] = [];

  private constructor(cluster: Cluster, directory: string, remove: () => void) {
    this.cluster = cluster;
    this.folder = directory;
    this.#remove = remove;
  }

  /** Starts a cluster. Members that exit are not restarted unless the `restart` option is set. */
  static async start(options: Partial<ClusterOptions> = {}): Promise<Harness> {
    const { path, remove } = scratch();
    const directory = join(path, 'data');
    try {
      const cluster = await startCluster({
        data: directory,
        portBase: 'free',
        restart: false,
        readyMsMax: HANGS_MS,
        roleCommand: (role) => ({ command: process.execPath, arguments: [main(role)] }),
        ...options,
      });
      return new Harness(cluster, directory, remove);
    } catch (error) {
      remove();
      throw error;
    }
  }

  /** Registers a cleanup that runs when the cluster stops, so that a failed test leaves nothing running. */
  onStop(end: () => void): void {
    this.#onStop.push(end);
  }

  async stop(): Promise<void> {
    for (const end of this.#onStop) end();
    for (const connection of this.#connections.values()) connection.close();
    // Resume any paused process first, because it would not react to SIGTERM.
    for (const { role, id } of this.cluster.members) this.cluster.kill(role, id, 'SIGCONT');
    await this.cluster.stop();
    this.#remove();
  }

  at(address: string): Connection {
    // Connect with the cluster's secret, so that tests can call methods that are reserved for members.
    const { headers } = new MembershipSecret(this.cluster.secret).towards();
    const known = this.#connections.get(address) ?? connect(address, { fromStatus: errorReader(address), headers });
    this.#connections.set(address, known);
    return known;
  }

  member(role: Role, id: number): Member {
    const found = this.cluster.members.find((each) => each.role === role && each.id === id);
    if (found === undefined) throw new Error(`there is no ${role} ${id}`);
    return found;
  }

  /** Sends a signal to a member and waits until its process exits. */
  async end(role: Role, id: number, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    if (!this.cluster.kill(role, id, signal)) throw new Error(`${role} ${id} does not run`);
    await this.cluster.ended(role, id);
  }

  /** Restarts all members that are down, so that one failed test does not fail the next. */
  async allBack(): Promise<void> {
    const { cluster } = this;
    const down = cluster.members.filter(({ role, id }) => cluster.pid(role, id) === undefined);
    await Promise.all(down.map(({ role, id }) => cluster.restart(role, id)));
    await cluster.ready();
  }

  /** Starts a member again and waits until it is ready. */
  async back(role: Role, id: number): Promise<void> {
    await this.cluster.restart(role, id);
    await this.cluster.ready([{ role, id }]);
  }

  /**
   * Starts a stopped acceptor, waits until it reports being a standby, kills it, and returns the reason that it gave.
   */
  async spareSays(id: number): Promise<string> {
    await this.cluster.restart('acceptor', id);
    const at = this.at(this.member('acceptor', id).grpc);
    const why = await eventually(`acceptor ${id} is a spare`, async () => {
      if (this.cluster.pid('acceptor', id) === undefined) throw new Error(this.cluster.lastEnd('acceptor', id));
      const asked = at.unary(AcceptorServiceService.status, { header: clientHeader() }, { timeoutMs: 5_000 });
      const { silentBecause = '', refusal } = (await asked.catch(() => undefined)) ?? {};
      return standbyKind(refusal) !== undefined && silentBecause;
    });
    await this.end('acceptor', id);
    return why;
  }

  /** Returns the id of a proposer that reports leading the log, or undefined if none does. */
  async leader(log: string): Promise<number | undefined> {
    const reports = await this.#leading(log);
    return reports.find(({ leads }) => leads === true)?.id;
  }

  /** Waits until a proposer leads a log. */
  async leads(log: string): Promise<number> {
    let reports: unknown;
    const leader = eventually(`a proposer leads ${log}`, async () => {
      const all = await this.#leading(log);
      reports = all;
      return all.find(({ leads }) => leads === true)?.id;
    });
    return leader.catch((error: unknown) => {
      throw new Error(`${messageOf(error)}; they say ${JSON.stringify(reports)}`);
    });
  }

  /** Asks each running proposer whether it leads the log. If a call fails, `leads` is the error's message. */
  #leading(log: string): Promise<{ readonly id: number; readonly leads: boolean | string }[]> {
    const running = this.cluster.members.filter(
      ({ role, id }) => role === 'proposer' && this.cluster.pid(role, id) !== undefined,
    );
    const request = { header: clientHeader(), log, after: '', limit: 1, all: false, led: true };
    return Promise.all(
      running.map(async ({ id, grpc }) => {
        try {
          const answer = await this.at(grpc).unary(ProposerServiceService.logs, request, { timeoutMs: 1_000 });
          return { id, leads: answer.logs.some((each) => each.log === log && each.leading === Leading.LEADING_LEADS) };
        } catch (error) {
          return { id, leads: messageOf(error) };
        }
      }),
    );
  }

  /** Returns the current size of a member's log file, as an offset for `logLines`. */
  logLength(role: Role, id: number): number {
    return statSync(this.#logFile(role, id)).size;
  }

  /** Parses the JSON lines of a member's log file, starting at the byte offset `from`. */
  logLines(
    role: Role,
    id: number,
    from: number,
  ): { readonly level: string; readonly msg: string; readonly code?: number; readonly reason?: string }[] {
    return readFileSync(this.#logFile(role, id))
      .subarray(from)
      .toString('utf8')
      .split('\n')
      .filter((line) => line.startsWith('{'))
      .map((line) => JSON.parse(line) as { level: string; msg: string });
  }

  /** Runs a member outside the supervisor and waits until it exits. `at` overrides its addresses. */
  run(role: Role, id: number, at: Partial<Pick<Member, 'grpc' | 'http'>> = {}): Promise<Ended> {
    const { grpc, http, data } = { ...this.member(role, id), ...at };
    return runToEnd([
      main(role),
      ...['--id', String(id), '--cluster', this.cluster.id, '--listen', grpc, '--http', http],
      ...(['acceptor', 'proposer', 'learner'] as const).flatMap((each) => [`--${each}s`, this.cluster.endpoints(each)]),
      ...(data === undefined ? [] : ['--data', data]),
      ...['--secret', this.cluster.secret],
    ]);
  }

  #logFile(role: Role, id: number): string {
    return join(this.folder, 'logs', `${role}-${id}.log`);
  }
}

export interface Ended {
  readonly code: number | null;
  readonly out: string;
  readonly err: string;
}

/** Runs a Node program and waits until it exits. After `msMax` the program is killed, and its exit code is null. */
export function runToEnd(
  args: readonly string[],
  options: { readonly env?: NodeJS.ProcessEnv; readonly input?: string; readonly msMax?: number } = {},
): Promise<Ended> {
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, args, { cwd: ROOT, env: { ...process.env, ...options.env } });
    let out = '';
    let err = '';
    child.stdout.setEncoding('utf8').on('data', (text: string) => (out += text));
    child.stderr.setEncoding('utf8').on('data', (text: string) => (err += text));
    child.stdin.on('error', () => undefined);
    child.stdin.end(options.input ?? '');
    const timer = setTimeout(() => child.kill('SIGKILL'), options.msMax ?? HANGS_MS);
    child.on('error', reject);
    child.on('close', (code) => {
      clearTimeout(timer);
      resolve({ code, out, err });
    });
  });
}

/** Runs `synodctl` against the cluster at a port base, with a generous timeout unless `args` sets one. */
export function synodctl(portBase: number, args: readonly string[], input?: string): Promise<Ended> {
  const env = { SYNOD_PORT_BASE: String(portBase) };
  const isBounded = args.includes('--timeout') || args[0] === 'journal';
  const all = [main('cli'), ...args, ...(isBounded ? [] : ['--timeout', '120'])];
  return runToEnd(all, input === undefined ? { env } : { env, input });
}

/**
 * Updates the build if it is missing or stale, as `npm test` does. The processes that these tests start run from the
 * build.
 */
export async function built(): Promise<void> {
  const script = "const { prepare } = await import('./scripts/prepare.mjs'); await prepare();";
  const { code, out, err } = await runToEnd(['--input-type=module', '-e', script]);
  if (code !== 0) throw new Error(`the build failed:\n${out}${err}`);
}

/** Whether a process is running. A zombie counts as exited, because in a container PID 1 may never reap it. */
export function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return process.platform !== 'linux' || !/^State:\s+Z/m.test(readFileSync(`/proc/${pid}/status`, 'utf8'));
  } catch (error) {
    if (!['ESRCH', 'ENOENT'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
    return false;
  }
}
