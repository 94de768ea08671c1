/**
 * Starts a child process of `npm start`. The child writes to a log file and exits when its supervisor does. After it
 * ends, its last output is read from that file to explain why.
 */
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { closeSync, constants, existsSync, fstatSync, mkdirSync, openSync, readSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import * as z from 'zod';
import { messageOf } from '#shared/base/errors.ts';
import { fullText, spaceIn } from '#shared/process/disk-error.ts';
import { EXIT } from '#shared/process/lifecycle.ts';

export interface ChildOptions {
  readonly command: string;
  readonly arguments: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly logFile: string;
  /** Whether the child gets an IPC channel. */
  readonly hasChannel?: boolean;
}

export interface End {
  /** How the process ended, such as `ended with code 1`. */
  readonly how: string;
  /** True if the process exited because it rejected its settings or its data. */
  readonly hasRefused: boolean;
  /** The process's last output, from its log file. */
  readonly output: string;
}

export interface Child {
  /** Undefined if `spawn` threw. */
  readonly process: ChildProcess | undefined;
  readonly ended: Promise<End>;
}

/** Spawns a child process. Never throws: a failure to spawn is reported through `ended`. */
export function startChild({ command, arguments: given, env, logFile, hasChannel = false }: ChildOptions): Child {
  const log = openLog(logFile);
  // The file offset at which this run's output begins. If the log could not be opened, all of its content is from
  // earlier runs.
  const logBegin = log === undefined ? Number.MAX_SAFE_INTEGER : fstatSync(log).size;
  const endOf = (how: string, hasRefused = false): End => ({
    how,
    hasRefused,
    output: readLastOutput(logFile, logBegin, hasRefused),
  });
  try {
    const child = spawn(command, given, {
      // Nothing is written to stdin. The child watches for it to close, which means that the supervisor is gone.
      stdio: ['pipe', log ?? 'ignore', log ?? 'ignore', ...(hasChannel ? ['ipc' as const] : [])],
      // Keep the child out of the terminal's process group, so that Ctrl-C reaches only the supervisor, which then
      // stops its children in order.
      detached: true,
      env: { ...env, SYNOD_SUPERVISED: '1' },
    });
    // Ignore pipe errors: they mean that the child is gone, which the `exit` event reports.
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
    // `spawn` can throw for a temporary cause, such as a lack of memory. Treat that like a crash.
    return { process: undefined, ended: Promise.resolve(endOf(`could not be run: ${messageOf(error)}`)) };
  } finally {
    if (log !== undefined) closeSync(log);
  }
}

/**
 * Opens a log file for appending. Returns undefined if that fails, as on a full disk, or if the path is not a regular
 * file, such as a pipe that nobody reads. The role then runs without a log.
 */
export function openLog(file: string): number | undefined {
  try {
    const found = statSync(file, { throwIfNoEntry: false });
    if (!existsSync(dirname(file))) mkdirSync(dirname(file), { mode: 0o700 });
    if (found === undefined) return openSync(file, 'a', 0o600);
    // Open an existing file without O_CREAT, which would block on a frozen file system even though the file exists.
    return found.isFile() ? openSync(file, constants.O_WRONLY | constants.O_APPEND) : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Extracts from a log file, starting at offset `begin`, the output that best explains why a process ended: its last
 * plain-text lines, or else its newest logged error. Output before a fatal error is ignored. If there is none and the
 * disk is full, returns a message saying so.
 */
export function readLastOutput(file: string, begin: number, hasRefused = false): string {
  const all = readEnd(file, begin)
    .split('\n')
    .filter((line) => line.trim() !== '');
  const fatal = all.findLastIndex((line) => parseLine(line)?.level === 'fatal');
  // A role that refuses to run prints no stack trace. Any stack trace before its message was printed by a user's
  // module, so skip it.
  const stack = hasRefused ? all.slice(0, -1).findLastIndex((line) => /^\s+at |^}$/.test(line)) : -1;
  const lines = all.slice(Math.max(0, fatal, stack + 1));
  const plain = lines.filter((line) => !line.startsWith('{'));
  // After an uncaught exception, return only the line with the error. This does not apply to a role that refused to
  // run, which has not thrown.
  const thrown = hasRefused ? undefined : plain.find((line) => /^\w*Error\b/.test(line));
  if (thrown !== undefined) return thrown;
  if (plain.length > 0) return plain.slice(-20).join('\n');
  for (const line of lines.reverse()) {
    const logged = parseLine(line);
    if (logged?.level === 'fatal' || logged?.level === 'error') return logged.msg;
  }
  const directory = dirname(file);
  return (spaceIn(directory)?.free ?? Infinity) < LOG_BYTES_MIN ? fullText(directory) : '';
}

/** With less free disk space than this, missing output is attributed to a full disk. */
const LOG_BYTES_MIN = 64 * 1024;

/** The number of bytes read from the end of a log file, which is ample for a process's last output. */
const END_BYTES = 64 * 1024;

/** Returns up to END_BYTES from the end of a file, starting at a line boundary and not before offset `begin`. */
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
 * Parses a JSON log line of a role. Returns undefined for any other line, since a user's module can write arbitrary
 * text to the same file.
 */
function parseLine(line: string): z.output<typeof LOG_LINE> | undefined {
  try {
    return LOG_LINE.safeParse(JSON.parse(line)).data;
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}
