/** One role as a process: starts it, asks whether it is ready, restarts it after a crash, and stops it. */
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import {
  accessSync,
  closeSync,
  constants,
  existsSync,
  fstatSync,
  mkdirSync,
  openSync,
  readSync,
  statSync,
} from 'node:fs';
import { readFile } from 'node:fs/promises';
import { get } from 'node:http';
import type { IncomingMessage } from 'node:http';
import { get as getSecurely } from 'node:https';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { z } from 'zod';
import { messageOf } from '../../shared/base/errors.ts';
import { codeInCheck, isRefusal, standbyKind } from '../../shared/membership/refusals.ts';
import { fullText, spaceIn } from '../../shared/process/disk-error.ts';
import { EXIT } from '../../shared/process/lifecycle.ts';
import type { Member, Role } from './layout.ts';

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
  readonly say: (line: string) => void;
  /** The role refused its configuration or data. It is not restarted; `refusal` says why. */
  readonly onRefused: (who: RoleProcess) => void;
  /** Asked just before a process that has ended is started again. Default: yes. */
  readonly mayRestart?: () => boolean;
  /** Whether its supervisor is about to stop it. For as long as that holds, a process that has ended is not started again. Default: no. */
  readonly isLeaving?: () => boolean;
}

/**
 * The first restart comes after this time, each further one after twice as long. The count starts again after the role has run for a
 * while.
 */
const RESTART_MS_MIN = 200;
const RESTART_MS_MAX = 5_000;
const RAN_WELL_MS = 10_000;

const BUILT: RoleCommand = (role) => ({
  command: process.execPath,
  // Compiled, this file is dist/services/local/role-process.js.
  arguments: [fileURLToPath(new URL(`../../services/${role}/main.js`, import.meta.url))],
});

/** An acceptor that runs and is no member (R17). */
export interface Spare {
  /** It stands in the place of a member, with another disk. */
  readonly isLost: boolean;
  readonly why: string;
}

export class RoleProcess {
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
  #spare: Spare | undefined;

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
  get spare(): Spare | undefined {
    return this.#spare;
  }

  start(): void {
    this.#isKeptDown = false;
    this.#spare = undefined;
    this.#refusal = undefined;
    const { command, arguments: first } = (this.#options.command ?? BUILT)(this.member.role, this.member.id);
    const log = openLog(this.logFile);
    // Without a log, whatever the file has is of earlier runs.
    const logBegin = log === undefined ? Number.MAX_SAFE_INTEGER : fstatSync(log).size;
    const began = performance.now();
    let child: ChildProcess;
    try {
      child = spawn(command, [...first, ...this.#options.arguments], {
        // A pipe without data: when it closes, the role knows that its supervisor is gone.
        stdio: ['pipe', log ?? 'ignore', log ?? 'ignore'],
        // Not in the terminal's process group: Ctrl-C reaches only the supervisor, which stops the roles in order.
        detached: true,
        env: {
          ...process.env,
          UV_THREADPOOL_SIZE: '8',
          ...this.#options.env,
          SYNOD_SUPERVISED: '1',
        },
      });
    } catch (error) {
      // Such as a lack of memory, which may pass.
      this.#onExit(`could not be run: ${messageOf(error)}`, null, logBegin, 0);
      return;
    } finally {
      if (log !== undefined) closeSync(log);
    }
    child.stdin?.on('error', () => {
      // The role is gone. Only its exit matters.
    });
    this.#child = child;
    this.#signalled = false;
    this.#exited = new Promise((resolve) => {
      const ended = (how: string, code: number | null): void => {
        if (this.#child !== child) return;
        this.#child = undefined;
        resolve();
        this.#onExit(how, code, logBegin, performance.now() - began);
      };
      child.on('error', (error) => {
        ended(`could not be run: ${error.message}`, null);
      });
      child.on('exit', (code, signal) => {
        ended(signal === null ? `ended with code ${String(code)}` : `was ended by ${signal}`, code);
      });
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

  /** Replaces the process by a new one; `between` runs while there is none. Callers that ask at the same time share the new one. */
  restartNow(between?: () => void): Promise<void> {
    this.#replacing ??= this.#replace(between).finally(() => (this.#replacing = undefined));
    return this.#replacing;
  }

  async #replace(between?: () => void): Promise<void> {
    clearTimeout(this.#timer);
    const restart = this.#restart;
    this.#restart = false;
    this.signal('SIGKILL');
    await this.#exited;
    this.#restart = restart;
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

  stopRestarting(): void {
    this.#restart = false;
    clearTimeout(this.#timer);
  }

  /** Asks the process to stop and waits; after `msMax` it is killed. */
  async stop(msMax: number): Promise<void> {
    this.stopRestarting();
    if (!this.signal('SIGTERM')) return;
    const timer = setTimeout(() => {
      this.#options.say(`${this.name} did not stop within ${msMax} ms and is killed.`);
      this.signal('SIGKILL');
    }, msMax);
    await this.#exited;
    clearTimeout(timer);
  }

  /** Undefined if the role says that it is ready, otherwise what is missing. */
  whyNotReady(): Promise<string | undefined> {
    if (this.#child === undefined) return Promise.resolve(this.#lastEnd);
    return this.#askWhyNotReady().catch(messageOf);
  }

  /** Rejects if the authorities cannot be read. */
  async #askWhyNotReady(): Promise<string | undefined> {
    const file = this.#options.ca;
    const ca = file === undefined ? undefined : await readFile(file);
    return new Promise((resolve) => {
      const options = { agent: false, timeout: 2_000 } as const;
      const onResponse = (response: IncomingMessage): void => {
        let body = '';
        response.setEncoding('utf8');
        response.on('data', (chunk: string) => (body += chunk));
        response.on('end', () => {
          // Only an acceptor has this check. Other checks may quote what a spare has answered.
          const [, why = ''] = /^\[-\] member: (.*)$/m.exec(body) ?? [];
          const code = codeInCheck(why);
          const kind =
            isRefusal(code, 'all-disks-empty') && this.#options.hasRun?.() === true ? 'lost' : standbyKind(code);
          this.#spare = kind === undefined ? undefined : { isLost: kind === 'lost', why };
          if (response.statusCode === 200 || kind !== undefined) this.#restarts = 0;
          resolve(response.statusCode === 200 ? undefined : failedChecks(body).slice(0, 300));
        });
        response.on('error', (error) => {
          resolve(error.message);
        });
      };
      const request =
        ca === undefined
          ? get(`http://${this.member.http}/readyz`, options, onResponse)
          : getSecurely(`https://${this.member.http}/readyz`, { ...options, ca, minVersion: 'TLSv1.3' }, onResponse);
      request.on('timeout', () => request.destroy(new Error('no answer within 2000 ms')));
      request.on('error', (error: NodeJS.ErrnoException) => {
        resolve(error.code === 'ECONNREFUSED' ? 'is starting' : messageOf(error));
      });
    });
  }

  #onExit(how: string, code: number | null, logBegin: number, ranMs: number): void {
    const said = lastWords(this.logFile, logBegin, code === EXIT.refused);
    this.#lastEnd = `it ${how}${said === '' ? '' : `: ${said.slice(0, 500)}`}`;
    if (code === EXIT.refused) {
      this.#refusal = `${this.name} refused to run: ${said === '' ? `it could not say why in ${this.logFile}` : said}`;
      this.#options.onRefused(this);
      return;
    }
    if (!this.#restart || this.#isKeptDown) return;
    this.#restarts = ranMs > RAN_WELL_MS ? 0 : this.#restarts;
    const waitMs = Math.min(RESTART_MS_MAX, RESTART_MS_MIN * 2 ** this.#restarts);
    if (!this.#signalled) this.#restarts++;
    const next = this.#options.isLeaving?.() === true ? '' : `; starting it again in ${waitMs} ms`;
    this.#options.say(`${this.name} ${how}${next} (log ${this.logFile}).`);
    this.#restartAfter(waitMs);
  }

  #restartAfter(waitMs: number): void {
    this.#timer = setTimeout(() => {
      if (this.#options.isLeaving?.() === true) {
        this.#restartAfter(waitMs);
        return;
      }
      if (this.#options.mayRestart?.() === false) return;
      this.start();
      const pid = this.#child?.pid;
      if (pid !== undefined) this.#options.say(`${this.name} now has pid ${pid}.`);
    }, waitMs);
  }
}

/** `/readyz` names every failed check in a line `[-] name: why`, and ends with a line for probes. */
function failedChecks(body: string): string {
  const failed = body.split('\n').flatMap((line) => (line.startsWith('[-] ') ? [line.slice(4)] : []));
  return failed.length === 0 ? body.trim().replaceAll('\n', '; ') : failed.join('; ');
}

/**
 * Opens a log file. Returns undefined if that is impossible, as on a full disk, or if its place is taken by something else, such as a
 * pipe that no one reads. A role also runs without a log.
 */
export function openLog(file: string): number | undefined {
  try {
    const found = statSync(file, { throwIfNoEntry: false });
    if (!existsSync(dirname(file))) mkdirSync(dirname(file), { mode: 0o700 });
    if (found === undefined) return openSync(file, 'a', 0o600);
    // With O_CREAT, this would wait on a frozen file system, even for a file that is there.
    return found.isFile() ? openSync(file, constants.O_WRONLY | constants.O_APPEND) : undefined;
  } catch {
    return undefined;
  }
}

/**
 * The last output of a process: its last lines of text, or else its newest error. What came before a fatal error is left out. If there is
 * nothing, says that the disk is full if that is the case.
 */
export function lastWords(file: string, begin: number, hasRefused = false): string {
  const all = readEnd(file, begin)
    .split('\n')
    .filter((line) => line.trim() !== '');
  const fatal = all.findLastIndex((line) => parseLine(line)?.level === 'fatal');
  // A refusal has no stack. One before it is of an error that a module has printed.
  const stack = hasRefused ? all.slice(0, -1).findLastIndex((line) => /^\s+at |^}$/.test(line)) : -1;
  const lines = all.slice(Math.max(0, fatal, stack + 1));
  const plain = lines.filter((line) => !line.startsWith('{'));
  // For an uncaught exception, the line with the error; otherwise all lines. A role that refuses to run has thrown nothing.
  const thrown = hasRefused ? undefined : plain.find((line) => /^\w*Error\b/.test(line));
  if (thrown !== undefined) return thrown;
  if (plain.length > 0) return plain.slice(-20).join('\n');
  for (const line of lines.reverse()) {
    const said = parseLine(line);
    if (said?.level === 'fatal' || said?.level === 'error') return said.msg;
  }
  const folder = dirname(file);
  return (spaceIn(folder)?.free ?? Infinity) < LOG_BYTES_MIN ? fullText(folder) : '';
}

/** With less free space, the last log lines may be missing. */
const LOG_BYTES_MIN = 64 * 1024;

/** More than the last output of a process needs. */
const END_BYTES = 64 * 1024;

/** The complete lines at the end of what was written from `begin` on. */
function readEnd(file: string, begin: number): string {
  let log: number | undefined;
  try {
    log = openSync(file, 'r');
    const { size } = fstatSync(log);
    const from = Math.max(begin, size - END_BYTES);
    const bytes = Buffer.alloc(Math.max(0, size - from));
    const text = bytes.toString('utf8', 0, readSync(log, bytes, 0, bytes.length, from));
    return from > begin ? text.slice(text.indexOf('\n') + 1) : text;
  } catch {
    return '';
  } finally {
    if (log !== undefined) closeSync(log);
  }
}

const LOG_LINE = z.object({ level: z.string(), msg: z.string() });

/** The fields of a line that a role has logged. Undefined for any other line: a module writes to the same file, in any form. */
function parseLine(line: string): z.output<typeof LOG_LINE> | undefined {
  try {
    return LOG_LINE.safeParse(JSON.parse(line)).data;
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}

export function isWritable(path: string): boolean {
  try {
    accessSync(path, constants.W_OK);
    return true;
  } catch {
    return false;
  }
}
