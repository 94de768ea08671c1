/**
 * A process of `npm start`: it writes to a log file, ends with its supervisor, and its last words are found in that
 * file.
 */
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { closeSync, constants, existsSync, fstatSync, mkdirSync, openSync, readSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import * as z from 'zod';
import { messageOf } from '../../shared/base/errors.ts';
import { fullText, spaceIn } from '../../shared/process/disk-error.ts';
import { EXIT } from '../../shared/process/lifecycle.ts';

export interface ChildOptions {
  readonly command: string;
  readonly arguments: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly logFile: string;
  /** Whether it gets a channel for messages. */
  readonly hasChannel?: boolean;
}

export interface End {
  /** `ended with code 1` */
  readonly how: string;
  /** It refused its configuration or its data. */
  readonly hasRefused: boolean;
  /** Its last output. */
  readonly said: string;
}

export interface Child {
  /** Undefined if it could not be run. */
  readonly process: ChildProcess | undefined;
  readonly ended: Promise<End>;
}

/** Never throws: a process that cannot be run has ended. */
export function startChild({ command, arguments: given, env, logFile, hasChannel = false }: ChildOptions): Child {
  const log = openLog(logFile);
  // Without a log, whatever the file has is of earlier runs.
  const logBegin = log === undefined ? Number.MAX_SAFE_INTEGER : fstatSync(log).size;
  const endOf = (how: string, hasRefused = false): End => ({
    how,
    hasRefused,
    said: lastWords(logFile, logBegin, hasRefused),
  });
  try {
    const child = spawn(command, given, {
      // A pipe without data: when it closes, the child knows that its supervisor is gone.
      stdio: ['pipe', log ?? 'ignore', log ?? 'ignore', ...(hasChannel ? ['ipc' as const] : [])],
      // Not in the terminal's process group: Ctrl-C reaches only the supervisor, which stops its children in order.
      detached: true,
      env: { ...env, SYNOD_SUPERVISED: '1' },
    });
    // Of a child that is gone, only the exit matters.
    child.stdin?.on('error', () => undefined);
    const ended = new Promise<End>((resolve) => {
      child.on('error', (error) => resolve(endOf(`could not be run: ${error.message}`)));
      child.on('exit', (code, signal) => {
        resolve(
          endOf(signal === null ? `ended with code ${String(code)}` : `was ended by ${signal}`, code === EXIT.refused),
        );
      });
    });
    return { process: child, ended };
  } catch (error) {
    // Such as a lack of memory, which may pass.
    return { process: undefined, ended: Promise.resolve(endOf(`could not be run: ${messageOf(error)}`)) };
  } finally {
    if (log !== undefined) closeSync(log);
  }
}

/**
 * Opens a log file. Returns undefined if that is impossible, as on a full disk, or if its place is taken by something
 * else, such as a pipe that no one reads. A role also runs without a log.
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
 * The last output of a process: its last lines of text, or else its newest error. What came before a fatal error is
 * left out. If there is nothing, says that the disk is full if that is the case.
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
  // For an uncaught exception, the line with the error; otherwise all lines. A role that refuses to run has thrown
  // nothing.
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

/**
 * The fields of a line that a role has logged. Undefined for any other line: a module writes to the same file, in any
 * form.
 */
function parseLine(line: string): z.output<typeof LOG_LINE> | undefined {
  try {
    return LOG_LINE.safeParse(JSON.parse(line)).data;
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}
