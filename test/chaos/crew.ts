/**
 * The processes of a run: a cluster of its own, whose members are hurt and brought back here alone. A member that ends when nobody
 * hurt it is a violation: no fault of another may end a process.
 */
import { once } from 'node:events';
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { get } from 'node:http';
import type { IncomingMessage } from 'node:http';
import { get as getSecurely } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import type { TlsFiles } from '../../shared/client/index.ts';
import { startCluster } from '../../services/local/cluster.ts';
import type { Cluster, Member, Role, Shape } from '../../services/local/cluster.ts';

export type { Member, Role, Shape } from '../../services/local/cluster.ts';

/**
 * How long a run waits for what must come, and for one answer meanwhile. They only end a run that hangs: a machine that is merely slow must
 * not make a violation.
 */
export const PATIENCE_MS = 120_000;
export const ANSWER_MS_MAX = 30_000;
/** The file with which a fault fills an acceptor's disk. */
export const BALLAST = 'ballast';
const POLL_MS = 20;
/** A member that ended so often by itself is not started again. */
const ENDS_MAX = 3;
/** A member that starts between the two files of a renewal ends with these words, as it should, and its supervisor starts it again. */
const BETWEEN_FILES = /^it ended with code 1: the key in .* does not fit the certificate/;
/** An acceptor that was killed before it had marked its stamp cannot start while its disk is full. It is started until there is space. */
const NEEDS_SPACE = 'it ended with code 1: the disk is full, and this start must write identity.json';

/** Who it is, as in `acceptor 2`. */
export const nameOf = ({ role, id }: Pick<Member, 'role' | 'id'>): string => `${role} ${id}`;

export interface CrewOptions {
  readonly shape: Shape;
  readonly tls: boolean;
  readonly roleArguments: Readonly<Partial<Record<Role, readonly string[]>>>;
  /** A member ended and nobody had hurt it; the sentence holds the end of its log. */
  readonly onUnexpectedEnd: (sentence: string) => void;
  readonly signal: AbortSignal;
}

export class Crew {
  readonly cluster: Cluster;
  readonly #folder: string;
  readonly #options: CrewOptions;
  /** Members that may end, and how often that is allowed now. */
  readonly #hurt = new Map<string, number>();
  readonly #onStop: (() => void)[] = [];
  readonly #ends = new Map<string, number>();
  #stopping = false;

  private constructor(cluster: Cluster, folder: string, options: CrewOptions) {
    this.cluster = cluster;
    this.#folder = folder;
    this.#options = options;
    for (const member of this.members) this.#watch(member);
  }

  static async start(options: CrewOptions): Promise<Crew> {
    const folder = mkdtempSync(join(tmpdir(), 'synod-chaos-'));
    try {
      const cluster = await startCluster({
        ...options.shape,
        data: join(folder, 'data'),
        portBase: 'free',
        restart: false,
        faults: true,
        tls: options.tls,
        readyMsMax: PATIENCE_MS,
        roleArguments: options.roleArguments,
        signal: options.signal,
      });
      return new Crew(cluster, folder, options);
    } catch (error) {
      rmSync(folder, { recursive: true, force: true });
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

  /** What undoes a fault that a run left behind when it was given up. */
  onStop(undo: () => void): void {
    this.#onStop.push(undo);
  }

  /** From here on a member may end, until the returned function is called. */
  mayEnd(member: Member): () => void {
    const name = nameOf(member);
    this.#hurt.set(name, (this.#hurt.get(name) ?? 0) + 1);
    return () => this.#hurt.set(name, (this.#hurt.get(name) ?? 1) - 1);
  }

  /** Ends members with a signal and waits until they are gone. Those that do not run are left as they are. */
  async end(members: readonly Member[], signal: NodeJS.Signals): Promise<void> {
    const allowed = members.map((member) => this.mayEnd(member));
    for (const { role, id } of members) this.cluster.kill(role, id, signal);
    await Promise.all(members.map(({ role, id }) => this.cluster.ended(role, id)));
    // The watch of each member is told in the same turn as this function.
    await new Promise((resolve) => setImmediate(resolve));
    for (const done of allowed) done();
  }

  /** Starts those of the members that do not run. It does not wait until they are ready. */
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

  /** All that a member has printed. */
  log({ role, id }: Member): string {
    return readFileSync(join(this.#folder, 'data', 'logs', `${role}-${id}.log`), 'utf8');
  }

  /** The last lines of a member's log, in one. */
  lastWords(member: Member, lines = 5): string {
    return this.log(member).trimEnd().split('\n').slice(-lines).join(' ⏎ ').slice(-1_500);
  }

  /** Reads a page of a member, such as `/metrics`. Rejects where it does not answer in time. */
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
    // It may still fail after its answer has begun; the reader of the body hears of that.
    request.on('error', () => undefined);
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    return { isOk: response.statusCode === 200, body: await text(response) };
  }

  /** A folder of this run, gone with it. */
  folder(name: string): string {
    return join(this.#folder, name);
  }

  /** Copies what all members printed. */
  keepLogs(to: string): void {
    cpSync(join(this.#folder, 'data', 'logs'), to, { recursive: true });
  }

  /** Stops all and leaves nothing behind. */
  async stop(): Promise<void> {
    if (this.#stopping) return;
    this.#stopping = true;
    // A process that is stopped hears nothing else.
    for (const member of this.members) this.signal(member, 'SIGCONT');
    await this.cluster.stop();
    for (const undo of this.#onStop.reverse()) undo();
    rmSync(this.#folder, { recursive: true, force: true });
  }

  #watch(member: Member): void {
    const pid = this.pid(member);
    const isFull = (): boolean => member.data !== undefined && existsSync(join(member.data, BALLAST));
    const wasFull = isFull();
    void this.cluster.ended(member.role, member.id).then(() => {
      if (this.#stopping || (this.#hurt.get(nameOf(member)) ?? 0) > 0) return;
      const end = this.cluster.lastEnd(member.role, member.id);
      if (end.startsWith(NEEDS_SPACE) && (wasFull || isFull())) return this.back([member]);
      if (!BETWEEN_FILES.test(end))
        this.#options.onUnexpectedEnd(
          `${nameOf(member)} (pid ${pid ?? 'unknown'}) ended although nothing was done to it: ${end}. Its log ends: ${this.lastWords(member)}`,
        );
      const ends = (this.#ends.get(nameOf(member)) ?? 0) + 1;
      this.#ends.set(nameOf(member), ends);
      return ends < ENDS_MAX ? this.back([member]) : undefined;
    });
  }
}

/** What the files of an operator hold now, for Node's own clients. */
export function pemOf(files: TlsFiles = {}): { ca?: Buffer; cert?: Buffer; key?: Buffer } {
  return Object.fromEntries(Object.entries(files).map(([name, file]) => [name, readFileSync(file as string)]));
}

/** Waits until a condition gives something; undefined when it does not within the time, or when the run is given up. */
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

/** Lets time pass; ends early, without an error, when the signal comes. */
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
