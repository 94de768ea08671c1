/**
 * The processes of a chaos run: a private cluster whose members are killed and restarted only through this class. A
 * member that exits without being the target of a fault is a violation, because no fault in one process may end
 * another.
 */
import { once } from 'node:events';
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { get } from 'node:http';
import type { IncomingMessage } from 'node:http';
import { get as getSecurely } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import type { TlsFiles } from '#shared/client/index.ts';
import { startCluster } from '../../services/local/cluster.ts';
import type { Cluster, Member, Role, Shape } from '../../services/local/cluster.ts';

export type { Member, Role, Shape } from '../../services/local/cluster.ts';

/**
 * The timeouts for something that must eventually happen, and for a single response. They are generous because they
 * only serve to end a run that hangs: a slow machine must not cause a violation.
 */
export const PATIENCE_MS = 120_000;
export const ANSWER_MS_MAX = 30_000;
/** The file with which a fault fills an acceptor's disk. */
export const BALLAST = 'ballast';
const POLL_MS = 20;
/** A member that has exited by itself this many times is not restarted again. */
const ENDS_MAX = 3;
/**
 * The expected exit message of a member that starts while a renewal has replaced only its certificate or only its key.
 * The member is then restarted.
 */
const BETWEEN_FILES = /^it ended with code 1: the key in .* does not fit the certificate/;
/**
 * The expected exit message of an acceptor that must rewrite its identity file after a kill, while its disk is full. It
 * is restarted until there is space.
 */
const NEEDS_SPACE = 'it ended with code 1: the disk is full, and this start must write identity.json';

/** Formats a member's name, such as `acceptor 2`. */
export const nameOf = ({ role, id }: Pick<Member, 'role' | 'id'>): string => `${role} ${id}`;

export interface CrewOptions {
  readonly shape: Shape;
  readonly tls: boolean;
  readonly roleArguments: Readonly<Partial<Record<Role, readonly string[]>>>;
  /** Called when a member exits without being the target of a fault. The message includes the end of its log. */
  readonly onUnexpectedEnd: (sentence: string) => void;
  readonly signal: AbortSignal;
}

export class Crew {
  readonly cluster: Cluster;
  readonly #directory: string;
  readonly #options: CrewOptions;
  /** By member name: the number of active faults that allow the member to exit. */
  readonly #allowedExits = new Map<string, number>();
  readonly #onStop: (() => void)[] = [];
  readonly #ends = new Map<string, number>();
  #stopping = false;

  private constructor(cluster: Cluster, directory: string, options: CrewOptions) {
    this.cluster = cluster;
    this.#directory = directory;
    this.#options = options;
    for (const member of this.members) this.#watch(member);
  }

  static async start(options: CrewOptions): Promise<Crew> {
    const directory = mkdtempSync(join(tmpdir(), 'synod-chaos-'));
    try {
      const cluster = await startCluster({
        ...options.shape,
        data: join(directory, 'data'),
        portBase: 'free',
        restart: false,
        faults: true,
        tls: options.tls,
        readyMsMax: PATIENCE_MS,
        roleArguments: options.roleArguments,
        signal: options.signal,
      });
      return new Crew(cluster, directory, options);
    } catch (error) {
      rmSync(directory, { recursive: true, force: true });
      throw error;
    }
  }

  get members(): readonly Member[] {
    return this.cluster.members;
  }

  of(role: Role): Member[] {
    return this.members.filter((member) => member.role === role);
  }

  pid({ role, id }: Member): number | undefined {
    return this.cluster.pid(role, id);
  }

  /** Registers a cleanup that runs when the cluster is stopped, also if the run is aborted. */
  onStop(undo: () => void): void {
    this.#onStop.push(undo);
  }

  /** Allows a member to exit without a violation, until the returned function is called. */
  mayEnd(member: Member): () => void {
    const name = nameOf(member);
    this.#allowedExits.set(name, (this.#allowedExits.get(name) ?? 0) + 1);
    return () => this.#allowedExits.set(name, (this.#allowedExits.get(name) ?? 1) - 1);
  }

  /** Sends members a signal and waits until they have exited. Members that are not running are skipped. */
  async end(members: readonly Member[], signal: NodeJS.Signals): Promise<void> {
    const allowed = members.map((member) => this.mayEnd(member));
    for (const { role, id } of members) this.cluster.kill(role, id, signal);
    await Promise.all(members.map(({ role, id }) => this.cluster.ended(role, id)));
    // Let `#watch` see each exit while it is still allowed; it is notified in the same event-loop turn as this
    // function.
    await new Promise((resolve) => setImmediate(resolve));
    for (const done of allowed) done();
  }

  /** Restarts those of the members that are not running, without waiting until they are ready. */
  async back(members: readonly Member[]): Promise<void> {
    const down = members.filter((member) => this.pid(member) === undefined);
    await Promise.all(down.map(({ role, id }) => this.cluster.restart(role, id)));
    for (const member of down) this.#watch(member);
  }

  /** Starts a further acceptor. It is a standby until a configuration names it. */
  async addAcceptor(id: number): Promise<void> {
    this.#watch(await this.cluster.addAcceptor(id));
  }

  signal(member: Member, signal: NodeJS.Signals): void {
    this.cluster.kill(member.role, member.id, signal);
  }

  /** Returns a member's whole log. */
  log({ role, id }: Member): string {
    return readFileSync(join(this.#directory, 'data', 'logs', `${role}-${id}.log`), 'utf8');
  }

  /** Returns the last lines of a member's log, joined into one line. */
  logTail(member: Member, lines = 5): string {
    return this.log(member).trimEnd().split('\n').slice(-lines).join(' ⏎ ').slice(-1_500);
  }

  /** Requests one of a member's HTTP endpoints, such as `/metrics`. Rejects after `msMax` without an answer. */
  async page(
    { http }: Member,
    path: string,
    msMax: number,
  ): Promise<{ readonly isOk: boolean; readonly body: string }> {
    const { tls } = this.cluster;
    const options = { agent: false, signal: AbortSignal.timeout(msMax) } as const;
    const request =
      tls === undefined
        ? get(`http://${http}${path}`, options)
        : getSecurely(`https://${http}${path}`, { ...options, ...pemOf(tls) });
    // Ignore errors on the request after the response has begun: reading the body reports them.
    request.on('error', () => undefined);
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    return { isOk: response.statusCode === 200, body: await text(response) };
  }

  /** Returns a path inside the run's temporary directory, which is removed when the run ends. */
  tempPath(name: string): string {
    return join(this.#directory, name);
  }

  /** Copies the logs of all members to the directory `to`. */
  keepLogs(to: string): void {
    cpSync(join(this.#directory, 'data', 'logs'), to, { recursive: true });
  }

  /** Stops all members and removes the run's temporary directory. */
  async stop(): Promise<void> {
    if (this.#stopping) return;
    this.#stopping = true;
    // Resume paused processes first, because they cannot handle a shutdown signal while stopped.
    for (const member of this.members) this.signal(member, 'SIGCONT');
    await this.cluster.stop();
    for (const undo of this.#onStop.reverse()) undo();
    rmSync(this.#directory, { recursive: true, force: true });
  }

  #watch(member: Member): void {
    const pid = this.pid(member);
    const isFull = (): boolean => member.data !== undefined && existsSync(join(member.data, BALLAST));
    const wasFull = isFull();
    void this.cluster.ended(member.role, member.id).then(() => {
      if (this.#stopping || (this.#allowedExits.get(nameOf(member)) ?? 0) > 0) return;
      const end = this.cluster.lastEnd(member.role, member.id);
      if (end.startsWith(NEEDS_SPACE) && (wasFull || isFull())) return this.back([member]);
      if (!BETWEEN_FILES.test(end))
        this.#options.onUnexpectedEnd(
          `${nameOf(member)} (pid ${pid ?? 'unknown'}) ended although nothing was done to it: ${end}. Its log ends: ${this.logTail(member)}`,
        );
      const ends = (this.#ends.get(nameOf(member)) ?? 0) + 1;
      this.#ends.set(nameOf(member), ends);
      return ends < ENDS_MAX ? this.back([member]) : undefined;
    });
  }
}

/** Reads the current contents of the TLS files, as options for Node's own TLS and HTTPS clients. */
export function pemOf(files: TlsFiles = {}): { ca?: Buffer; cert?: Buffer; key?: Buffer } {
  return Object.fromEntries(Object.entries(files).map(([name, file]) => [name, readFileSync(file as string)]));
}

/** Polls `condition` until it returns a value. Returns undefined after `msMax`, or when the run is aborted. */
export async function within<T>(
  msMax: number,
  signal: AbortSignal,
  condition: () => Promise<T | undefined> | T | undefined,
): Promise<T | undefined> {
  for (const end = performance.now() + msMax; ;) {
    const found = await condition();
    if (found !== undefined || performance.now() > end || signal.aborted) return found;
    await pause(POLL_MS, signal);
  }
}

/** Waits for `ms`, or resolves early when the signal is aborted. */
export function pause(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      clearTimeout(timer);
      signal.removeEventListener('abort', done);
      resolve();
    };
    const timer = setTimeout(done, Math.max(0, ms));
    signal.addEventListener('abort', done, { once: true });
    if (signal.aborted) done();
  });
}
