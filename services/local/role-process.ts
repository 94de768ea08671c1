/** Runs a member as a child process, polls its `/readyz` for readiness, and restarts it after a crash. */
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { get } from 'node:http';
import type { IncomingMessage } from 'node:http';
import { get as getSecurely } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { programFile } from '#shared/process/package-files.ts';
import { messageOf } from '#shared/base/errors.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { startChild } from './child.ts';
import type { End } from './child.ts';
import type { Member, Role } from './layout.ts';
import { detectStandby } from './ready.ts';
import type { Launched, Standby } from './ready.ts';

/** Returns the program that runs a member, and the arguments to put before the member's flags. */
export type RoleCommand = (
  role: Role,
  id: number,
) => { readonly command: string; readonly arguments: readonly string[] };

export interface RoleProcessOptions {
  readonly member: Member;
  readonly arguments: readonly string[];
  /** Variables to add to the environment that the child inherits. An undefined value removes the variable. */
  readonly env: Readonly<Record<string, string | undefined>>;
  /**
   * Whether the cluster has ever been ready. Until then, an empty acceptor is waiting for init and has not lost any
   * data.
   */
  readonly hasRun?: () => boolean;
  /** The path of the `ca.crt` with which to verify the member's certificate; undefined without TLS. */
  readonly ca: string | undefined;
  readonly restart: boolean;
  readonly command: RoleCommand | undefined;
  readonly logDirectory: string;
  /** How long the process may take to exit after SIGTERM before it is killed. Default 10 s. */
  readonly stopMsMax?: number | undefined;
  readonly say: (line: string) => void;
  /**
   * Called if the role exits because it rejects its settings or data. It is not restarted, and `refusal` has the
   * reason.
   */
  readonly onRefused: (who: RoleProcess) => void;
  /**
   * Called when a process that has ended is due to be restarted. `later` asks again after the same delay. Default:
   * always `now`.
   */
  readonly whenToRestart?: () => 'now' | 'later' | 'never';
}

/**
 * The delay before the first restart. It doubles with each crash up to RESTART_MS_MAX, and is reset once the role is
 * ready or has run for RAN_WELL_MS.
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
    this.logFile = join(options.logDirectory, `${options.member.role}-${options.member.id}.log`);
    this.#restart = options.restart;
  }

  get pid(): number | undefined {
    return this.#child?.pid;
  }

  /**
   * The number of crashes since the member was last ready or ran for RAN_WELL_MS. Exits caused by `signal` do not
   * count.
   */
  get restarts(): number {
    return this.#restarts;
  }

  /** A description of how the member's last process ended, with its last output. */
  get lastEnd(): string {
    return this.#lastEnd;
  }

  /** The message that explains why the member refuses to run, or undefined if it does not refuse. */
  get refusal(): string | undefined {
    return this.#refusal;
  }

  /** Set if the last call of `whyNotReady` found that this acceptor is a standby. */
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
   * Kills the process and starts a new one, calling `between` while neither is running. Concurrent calls share a single
   * restart.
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

  /** Sends SIGTERM and waits for the process to exit. Sends SIGKILL after `stopMsMax`. */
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

  /** Requests `/readyz`. Resolves with undefined if the role is ready, and otherwise with the reason. */
  async whyNotReady(): Promise<string | undefined> {
    if (this.#child === undefined) return this.#lastEnd;
    try {
      const response = await this.#askReadyz();
      const body = await text(response);
      const failed = body.split('\n').flatMap((line) => (line.startsWith('[-] ') ? line.slice(4) : []));
      this.#standby = detectStandby(failed, this.#options.hasRun?.() === true);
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
    // Ignore an error on the request after the headers have arrived: reading the response body fails with it too.
    request.on('error', () => undefined);
    return ((await once(request, 'response')) as [IncomingMessage])[0];
  }

  #onExit({ how, output, hasRefused }: End, ranMs: number): void {
    this.#lastEnd = `it ${how}${output === '' ? '' : `: ${output.slice(0, 500)}`}`;
    if (hasRefused) {
      this.#refusal = `${this.name} refused to run: ${output === '' ? `it could not say why in ${this.logFile}` : output}`;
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
