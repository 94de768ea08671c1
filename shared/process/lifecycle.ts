/**
 * How a process ends: in order when it is asked to, at once when something is wrong.
 *
 * SIGTERM and SIGINT run the stop steps one after the other, all within one grace; a second signal does not wait. An
 * error that nobody caught, or `die` (R4), ends the process at once with code 1: what it knows can no longer be
 * trusted, and the protocol is made to live with processes that die. The exception is a learner that runs a user's
 * module in a process of its own: see `MODULES`.
 */
import { isatty } from 'node:tty';
import { InvariantError } from '../base/assert.ts';
import { messageOf } from '../base/errors.ts';
import { isShortage } from '../base/disk.ts';
import type { Log } from '../base/log.ts';
import { Shortage } from '../base/shortage.ts';
import { DEFAULT_TIMING } from '../base/timing.ts';
import { realClock, within } from './clock.ts';
import { closeSync, constants, openSync, writeSync } from 'node:fs';

/** Exit codes with a meaning for whoever started the process. */
export const EXIT = {
  ok: 0,
  /** Something went wrong; another start may help. */
  failed: 1,
  /** The configuration or the data is wrong; another start will end the same way until a person did something. */
  refused: 78,
} as const;

export interface LifecycleOptions {
  readonly log: Log;
  /** Milliseconds for all stop steps together. */
  readonly graceMs: number;
  /** The process has several roles. An uncaught error may be that of an acceptor or a proposer, so no module excuses it. */
  readonly isShared?: boolean;
  /** Default `process.exit`; tests give their own. */
  readonly exit?: (code: number) => void;
  /** Told why a process ends that nobody asked to end. Default: `leaveReason`. */
  readonly leave?: (reason: string) => void;
  /** Default `process`; tests give their own. */
  readonly signals?: Pick<NodeJS.EventEmitter, 'on'>;
}

/** A signal that comes this soon after the first is its echo: a terminal and npm both pass Ctrl-C on. */
const SAME_SIGNAL_MS = 500;

/** Node's pool for small buffers, by default 64 KiB. One small buffer of a waiting call keeps a whole pool alive. */
const POOL_BYTES = 8 * 1024;

interface Step {
  readonly name: string;
  readonly run: () => void | Promise<void>;
}

/**
 * The files of modules that users bring along. If there is one, an uncaught error ends the process only if it is a
 * broken invariant. Otherwise a promise or timer that a module forgets would end every learner, at every start. A stack
 * does not show whose error it is: a module may have many files, call Synod's code, turn stacks off, or quote a
 * client's text. Applying, saving and the timers of a learner's node catch their own errors, and end the process
 * themselves.
 */
export const MODULES = new Set<string>();

export class Lifecycle {
  readonly #log: Log;
  readonly #graceMs: number;
  readonly #isShared: boolean;
  readonly #exit: (code: number) => void;
  readonly #leave: (reason: string) => void;
  readonly #signals: Pick<NodeJS.EventEmitter, 'on'>;
  readonly #descriptors: Shortage;
  readonly #steps: Step[] = [];
  #stopping = false;
  #stoppingSince = 0;

  constructor(options: LifecycleOptions) {
    this.#log = options.log;
    this.#descriptors = new Shortage('file descriptors', options.log, realClock);
    this.#graceMs = options.graceMs;
    this.#isShared = options.isShared ?? false;
    this.#exit = options.exit ?? exitProcess;
    this.#leave = options.leave ?? leaveReason;
    this.#signals = options.signals ?? process;
  }

  /** Adds a step to an orderly stop; steps run in the order in which they were added. */
  onStop(name: string, run: () => void | Promise<void>): void {
    this.#steps.push({ name, run });
  }

  /** Sets up the process: it listens to signals, to errors that nobody caught, and, under a supervisor, to its end. */
  install(hasTerminal = [0, 1, 2].some(isatty)): void {
    for (const signal of ['SIGTERM', 'SIGINT'] as const)
      this.#signals.on(signal, () => {
        if (!this.#stopping) void this.stop(signal, EXIT.ok);
        else if (performance.now() - this.#stoppingSince > SAME_SIGNAL_MS) this.#exit(EXIT.failed);
      });
    // Without a listener, Node opens its debugger on SIGUSR1, and whoever connects to it runs code in this process. The
    // other two would end it, and programs that rotate logs or renew certificates send them by habit. Only a terminal
    // that closes means its SIGHUP.
    for (const signal of ['SIGUSR1', 'SIGUSR2', ...(hasTerminal ? [] : ['SIGHUP'])])
      this.#signals.on(signal, () => {
        this.#log.info({}, `${signal} does nothing here`);
      });
    closeStrayDebugger();
    Buffer.poolSize = POOL_BYTES;
    this.#signals.on('uncaughtException', (thrown: unknown) => {
      const error = readable(thrown);
      if (isRefusedConnection(error)) this.#refusedConnection(error);
      else if (!this.#survives(error, 'an error that nobody caught, probably of a module'))
        this.die('an error that nobody caught', error);
    });
    this.#signals.on('unhandledRejection', (thrown: unknown) => {
      const error = readable(thrown);
      if (!this.#survives(error, 'a rejection that nobody caught, probably of a module'))
        this.die('a rejection that nobody caught', error);
    });
    if (process.env['SYNOD_SUPERVISED'] === '1') this.#followSupervisor();
  }

  /**
   * Runs the stop steps and exits. A step that fails or does not end within the grace is logged and does not stop the
   * rest.
   */
  async stop(reason: string, code: number): Promise<void> {
    if (this.#stopping) return;
    this.#stopping = true;
    this.#stoppingSince = performance.now();
    this.#log.info({ reason, graceMs: this.#graceMs }, 'stopping');
    const end = performance.now() + this.#graceMs;
    const unfinished: string[] = [];
    for (const step of this.#steps)
      if (!(await this.#run(step, Math.max(0, end - performance.now())))) unfinished.push(step.name);
    if (unfinished.length === 0) this.#log.info({ code }, 'stopped');
    else this.#log.warn({ code, unfinished }, 'ending before the stop is complete: the rest is left as after kill -9');
    this.#exit(code);
  }

  /** Ends the process now: nothing is flushed, answered or sent (R4). */
  die(reason: string, cause?: unknown): void {
    const stack = cause instanceof Error ? cause.stack : undefined;
    const error = cause === undefined ? undefined : messageOf(cause);
    this.#log.fatal({ reason, error, stack }, `ending now: ${reason}`);
    this.#leave(error === undefined || error === reason ? reason : `${reason}: ${error}`);
    this.#exit(EXIT.failed);
  }

  /** Ends the process because no start can succeed until a person did something, which the reason says. */
  refuse(reason: string): void {
    this.#log.fatal({ code: EXIT.refused }, reason);
    this.#leave(reason);
    this.#exit(EXIT.refused);
  }

  /** Whether the process goes on after an error that nobody caught. If so, logs it. */
  #survives(error: unknown, message: string): boolean {
    const [module] = MODULES;
    if (module === undefined || this.#isShared || error instanceof InvariantError) return false;
    const stack = error instanceof Error ? error.stack : undefined;
    this.#log.error({ module, error: messageOf(error), stack }, message);
    return true;
  }

  /**
   * Nothing is harmed: the client tries again. Nobody says when descriptors suffice again, so the shortage ends when
   * refusals do.
   */
  #refusedConnection(error: Error): void {
    this.#descriptors.begin({ error: error.message, limit: 'ulimit -n', effect: 'no connection can be taken' });
    this.#descriptors.end();
  }

  /** Whether the step has ended in time, and without an error. */
  async #run(step: Step, ms: number): Promise<boolean> {
    try {
      if (await within(realClock, ms, Promise.resolve(step.run()))) return true;
      this.#log.warn({ step: step.name }, 'a step of the stop did not end within stop.grace');
    } catch (error) {
      this.#log.error({ step: step.name, error: messageOf(error) }, 'a step of the stop failed');
    }
    return false;
  }

  /** A supervisor holds the other end of standard input: when it is gone, however it went, so are its processes. */
  #followSupervisor(): void {
    const gone = (): void => {
      void this.stop('the supervisor is gone', EXIT.ok);
    };
    process.stdin.on('end', gone).on('error', gone).resume();
  }
}

/** Ends the process with this code, although a lookup hangs, or a module listens for the exit. */
export function exitProcess(code: number): never {
  // Last among the listeners, so that the log is written.
  process.once('exit', () => {
    process.exitCode = code;
    killIfHeldUp(code);
  });
  try {
    return process.exit(code);
  } catch {
    // A listener of a module has thrown. A second exit calls none.
    killIfHeldUp(code);
    return process.exit(code);
  }
}

/**
 * Node's exit waits for libuv's threads, and so for a lookup that hangs. A signal does not. A lookup ends by itself, so
 * it is waited for where the exit code says more than a signal would.
 */
function killIfHeldUp(code: number): void {
  if (code !== EXIT.failed || !hasLookupOlderThan(DEFAULT_TIMING.tickMs)) return;
  // The kernel ignores a SIGKILL that process 1 of a container sends to itself.
  if (process.pid === 1) process.abort();
  process.kill(process.pid, 'SIGKILL');
}

/**
 * Anything can be thrown, also an object that throws when it is looked at, perhaps only the second time. A handler that
 * throws ends the process without a line. So the handlers get a copy.
 */
function readable(thrown: unknown): unknown {
  try {
    if (thrown instanceof InvariantError) return thrown;
    if (!(thrown instanceof Error)) return messageOf(thrown);
    const { stack, code, syscall } = thrown as NodeJS.ErrnoException;
    return Object.assign(new Error(messageOf(thrown)), { stack: String(stack), code, syscall });
  } catch {
    return messageOf(thrown);
  }
}

/**
 * A server that has no descriptor left for a connection says so as an error of its own, to which nobody listens, and
 * goes on.
 */
function isRefusedConnection(error: unknown): error is Error {
  return error instanceof Error && isShortage(error) && 'syscall' in error && error.syscall === 'accept';
}

/**
 * Node opens its debugger on a SIGUSR1 that comes while it still loads the program. Closes it, unless a flag of Node
 * asked for it.
 */
export function closeStrayDebugger(): void {
  const flags = [...process.execArgv, process.env['NODE_OPTIONS']].join(' ');
  if (!process.features.inspector || /--inspect(?!-p)/.test(flags)) return;
  const inspector = process.getBuiltinModule('node:inspector');
  if (inspector.url() !== undefined) inspector.close();
}

/**
 * Kubernetes shows what a container leaves here as the message of its end. The file is there in each of its containers,
 * and nowhere else (`terminationMessagePath`).
 */
const TERMINATION_LOG = '/dev/termination-log';
/** Kubernetes shows no more. */
const REASON_BYTES_MAX = 4_096;

/** Leaves the reason for the end of this process. Never waits, never fails. */
export function leaveReason(reason: string, file = TERMINATION_LOG): void {
  try {
    const fd = openSync(file, constants.O_WRONLY | constants.O_TRUNC | constants.O_NONBLOCK);
    writeSync(fd, Buffer.from(reason).subarray(0, REASON_BYTES_MAX));
    closeSync(fd);
  } catch {
    // Nobody asks there; the log says it, too.
  }
}

/** Lookups of host names that are under way. They cannot be cancelled, and Node's exit waits for them. */
const lookups = new Set<{ readonly since: number }>();

export function tracked<T>(lookup: Promise<T>): Promise<T> {
  const entry = { since: performance.now() };
  lookups.add(entry);
  return lookup.finally(() => lookups.delete(entry));
}

function hasLookupOlderThan(ms: number): boolean {
  return [...lookups].some(({ since }) => performance.now() - since >= ms);
}
