/** A member as a process of its own: it is asked by HTTP whether it is ready, and started again after a crash. */
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { get } from 'node:http';
import type { IncomingMessage } from 'node:http';
import { get as getSecurely } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { programFile } from '../../shared/process/package-files.ts';
import { messageOf } from '../../shared/base/errors.ts';
import { DEFAULT_TIMING } from '../../shared/base/timing.ts';
import { startChild } from './child.ts';
import type { End } from './child.ts';
import type { Member, Role } from './layout.ts';
import { standbyOf } from './ready.ts';
import type { Launched, Standby } from './ready.ts';

/** The command of a member, and its first arguments. */
export type RoleCommand = (
  role: Role,
  id: number,
) => { readonly command: string; readonly arguments: readonly string[] };

export interface RoleProcessOptions {
  readonly member: Member;
  readonly arguments: readonly string[];
  /** Added to the environment of this process; undefined removes a variable. */
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Whether the cluster was ready once. Until then, empty acceptors only wait for init. */
  readonly hasRun?: () => boolean;
  /** The authorities of its certificate; undefined without TLS. */
  readonly ca: string | undefined;
  readonly restart: boolean;
  readonly command: RoleCommand | undefined;
  readonly logFolder: string;
  /** Time limit for a stop, after which it is killed. Default 10 s. */
  readonly stopMsMax?: number | undefined;
  readonly say: (line: string) => void;
  /** The role refused its configuration or data. It is not restarted; `refusal` says why. */
  readonly onRefused: (who: RoleProcess) => void;
  /**
   * Asked when a process that has ended is due to start again. With `later`, it is asked again after the same wait.
   * Default: now.
   */
  readonly whenToRestart?: () => 'now' | 'later' | 'never';
}

/**
 * The first restart comes after this time, each further one after twice as long. The count starts again after the role
 * has run for a while.
 */
const RESTART_MS_MIN = 2 * DEFAULT_TIMING.heartbeatMs;
const RESTART_MS_MAX = DEFAULT_TIMING.callMs;
const RAN_WELL_MS = 2 * RESTART_MS_MAX;

const BUILT: RoleCommand = (role) => ({
  command: process.execPath,
  arguments: [programFile(role)],
});

export class RoleProcess implements Launched {
  readonly member: Member;
  readonly name: string;
  readonly logFile: string;
  readonly #options: RoleProcessOptions;
  #child: ChildProcess | undefined;
  #exited: Promise<void> = Promise.resolve();
  #restart: boolean;
  #restarts = 0;
  #timer: NodeJS.Timeout | undefined;
  #lastEnd = 'it does not run';
  #replacing: Promise<void> | undefined;
  #signalled = false;
  #isKeptDown = false;
  #refusal: string | undefined;
  #standby: Standby | undefined;

  constructor(options: RoleProcessOptions) {
    this.#options = options;
    this.member = options.member;
    this.name = `${options.member.role} ${options.member.id}`;
    this.logFile = join(options.logFolder, `${options.member.role}-${options.member.id}.log`);
    this.#restart = options.restart;
  }

  get pid(): number | undefined {
    return this.#child?.pid;
  }

  /** How often it ended on its own since it was last ready or ran for a while. Kills by this process do not count. */
  get restarts(): number {
    return this.#restarts;
  }

  /** How its last process ended, and its last output. */
  get lastEnd(): string {
    return this.#lastEnd;
  }

  /** Why it refuses to run, in one sentence; undefined if it does not. */
  get refusal(): string | undefined {
    return this.#refusal;
  }

  /** As its last answer to `whyNotReady` said. */
  get standby(): Standby | undefined {
    return this.#standby;
  }

  start(): void {
    this.#isKeptDown = false;
    this.#standby = undefined;
    this.#refusal = undefined;
    const { command, arguments: first } = (this.#options.command ?? BUILT)(this.member.role, this.member.id);
    const began = performance.now();
    const { process: child, ended } = startChild({
      command,
      arguments: [...first, ...this.#options.arguments],
      env: { ...process.env, UV_THREADPOOL_SIZE: '8', ...this.#options.env },
      logFile: this.logFile,
    });
    this.#child = child;
    this.#signalled = false;
    this.#exited = ended.then((end) => {
      this.#child = undefined;
      this.#onExit(end, performance.now() - began);
    });
  }

  /** Sends a signal; false when the process does not run. */
  signal(signal: NodeJS.Signals): boolean {
    this.#signalled = this.#child !== undefined;
    return this.#child?.kill(signal) ?? false;
  }

  /** Resolves when the process that runs now has ended; at once when none does. */
  ended(): Promise<void> {
    return this.#exited;
  }

  /**
   * Replaces the process by a new one; `between` runs while there is none. Callers that ask at the same time share the
   * new one.
   */
  restartNow(between?: () => void): Promise<void> {
    this.#replacing ??= this.#replace(between).finally(() => (this.#replacing = undefined));
    return this.#replacing;
  }

  async #replace(between?: () => void): Promise<void> {
    await this.keepDown();
    between?.();
    this.start();
  }

  /** Kills the process, and starts no other until `restartNow`. */
  keepDown(): Promise<void> {
    this.#isKeptDown = true;
    clearTimeout(this.#timer);
    this.signal('SIGKILL');
    return this.#exited;
  }

  expectStop(): void {
    this.#restart = false;
    clearTimeout(this.#timer);
  }

  /** Asks the process to stop and waits; after `stopMsMax` it is killed. */
  async stop(): Promise<void> {
    this.expectStop();
    const { stopMsMax: msMax = 2 * DEFAULT_TIMING.callMs } = this.#options;
    if (!this.signal('SIGTERM')) return;
    const timer = setTimeout(() => {
      this.#options.say(`${this.name} did not stop within ${msMax} ms and is killed.`);
      this.signal('SIGKILL');
    }, msMax);
    await this.#exited;
    clearTimeout(timer);
  }

  /** Undefined if the role says that it is ready, otherwise what is missing. */
  async whyNotReady(): Promise<string | undefined> {
    if (this.#child === undefined) return this.#lastEnd;
    try {
      const response = await this.#askReadyz();
      const body = await text(response);
      const failed = body.split('\n').flatMap((line) => (line.startsWith('[-] ') ? line.slice(4) : []));
      this.#standby = standbyOf(failed, this.#options.hasRun?.() === true);
      const isReady = response.statusCode === 200;
      if (isReady || this.#standby !== undefined) this.#restarts = 0;
      return isReady ? undefined : (failed.join('; ') || body.trim()).slice(0, 300);
    } catch (error) {
      return (error as NodeJS.ErrnoException).code === 'ECONNREFUSED' ? 'is starting' : messageOf(error);
    }
  }

  async #askReadyz(): Promise<IncomingMessage> {
    const { ca } = this.#options;
    const options = { agent: false, timeout: 2 * DEFAULT_TIMING.tickMs } as const;
    const request =
      ca === undefined
        ? get(`http://${this.member.http}/readyz`, options)
        : getSecurely(`https://${this.member.http}/readyz`, {
            ...options,
            ca: await readFile(ca),
            minVersion: 'TLSv1.3',
          });
    request.on('timeout', () => request.destroy(new Error(`no answer within ${options.timeout} ms`)));
    // An error after the head fails the response as well.
    request.on('error', () => undefined);
    return ((await once(request, 'response')) as [IncomingMessage])[0];
  }

  #onExit({ how, said, hasRefused }: End, ranMs: number): void {
    this.#lastEnd = `it ${how}${said === '' ? '' : `: ${said.slice(0, 500)}`}`;
    if (hasRefused) {
      this.#refusal = `${this.name} refused to run: ${said === '' ? `it could not say why in ${this.logFile}` : said}`;
      return this.#options.onRefused(this);
    }
    if (!this.#restart || this.#isKeptDown) return;
    this.#restarts = ranMs > RAN_WELL_MS ? 0 : this.#restarts;
    const waitMs = Math.min(RESTART_MS_MAX, RESTART_MS_MIN * 2 ** this.#restarts);
    if (!this.#signalled) this.#restarts++;
    const next = this.#options.whenToRestart?.() === 'later' ? '' : `; starting it again in ${waitMs} ms`;
    this.#options.say(`${this.name} ${how}${next} (log ${this.logFile}).`);
    this.#restartAfter(waitMs);
  }

  #restartAfter(waitMs: number): void {
    this.#timer = setTimeout(() => {
      const when = this.#options.whenToRestart?.() ?? 'now';
      if (when === 'later') this.#restartAfter(waitMs);
      if (when !== 'now') return;
      this.start();
      if (this.pid !== undefined) this.#options.say(`${this.name} now has pid ${this.pid}.`);
    }, waitMs);
  }
}
