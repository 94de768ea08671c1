/**
 * Ends a process: gracefully on request, and immediately on an error.
 *
 * SIGTERM and SIGINT run the stop steps in order, within one grace period; a second signal exits immediately. An
 * uncaught error, or `die` (R4), exits immediately with code 1, because the process's state cannot be trusted and the
 * protocol tolerates crashes. The exception is a learner that runs a user's module in a process of its own: see
 * `MODULES`.
 */
import { isatty } from 'node:tty';
import { InvariantError } from '#shared/base/assert.ts';
import { messageOf } from '#shared/base/errors.ts';
import { isShortage } from '#shared/base/disk.ts';
import type { Log } from '#shared/base/log.ts';
import { Shortage } from '#shared/base/shortage.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { realClock, within } from './clock.ts';
import { closeSync, constants, openSync, writeSync } from 'node:fs';

/** The exit codes, from which a supervisor can tell whether a restart is worthwhile. */
export const EXIT = {
  ok: 0,
  /** Something went wrong; another start may help. */
  failed: 1,
  /** The configuration or the data is wrong. A restart will fail in the same way until an operator fixes it. */
  refused: 78,
} as const;

export interface LifecycleOptions {
  readonly log: Log;
  /** Milliseconds for all stop steps together. */
  readonly graceMs: number;
  /**
   * True if the process runs several roles. An uncaught error is then always fatal, even with a user's module loaded,
   * because it may come from an acceptor or a proposer.
   */
  readonly isShared?: boolean;
  /** Default: `exitProcess`. Tests pass their own. */
  readonly exit?: (code: number) => void;
  /** Records the reason for an exit that was not requested. Default: `leaveReason`. */
  readonly leave?: (reason: string) => void;
  /** The emitter of signals and uncaught errors. Default: `process`. Tests pass their own. */
  readonly signals?: Pick<NodeJS.EventEmitter, 'on'>;
}

/** A second signal within this time is ignored as a duplicate, because the terminal and npm both forward Ctrl-C. */
const SAME_SIGNAL_MS = 500;

/**
 * The size of Node's pool for small buffers, reduced from 64 KiB. One small buffer held by a waiting call keeps its
 * whole pool in memory.
 */
const POOL_BYTES = 8 * 1024;

interface Step {
  readonly name: string;
  readonly run: () => void | Promise<void>;
}

/**
 * The paths of the user modules that are loaded. While there is one, an uncaught error ends the process only if it is
 * an InvariantError. Otherwise one unhandled promise or timer in a module would crash every learner, again after each
 * restart.
 *
 * The stack cannot show whether an error is the module's: a module may have many files, call Synod's code, turn stacks
 * off, or quote a client's text. The learner's own applying, saving and timers catch their errors and end the process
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

  /**
   * Installs the handlers for signals and uncaught errors. Under a supervisor, it also stops the process when the
   * supervisor exits.
   */
  install(hasTerminal = [0, 1, 2].some(isatty)): void {
    for (const signal of ['SIGTERM', 'SIGINT'] as const)
      this.#signals.on(signal, () => {
        if (!this.#stopping) void this.stop(signal, EXIT.ok);
        else if (performance.now() - this.#stoppingSince > SAME_SIGNAL_MS) this.#exit(EXIT.failed);
      });
    // Ignore these signals. By default, SIGUSR1 opens Node's debugger, which lets anyone who connects run code in this
    // process. SIGUSR2 and SIGHUP would end the process, and tools that rotate logs or renew certificates send them
    // routinely. With a terminal, SIGHUP keeps its default, because it then means that the terminal was closed.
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

  /** R4: exits immediately, without flushing data, answering calls or sending messages. */
  die(reason: string, cause?: unknown): void {
    const stack = cause instanceof Error ? cause.stack : undefined;
    const error = cause === undefined ? undefined : messageOf(cause);
    this.#log.fatal({ reason, error, stack }, `ending now: ${reason}`);
    this.#leave(error === undefined || error === reason ? reason : `${reason}: ${error}`);
    this.#exit(EXIT.failed);
  }

  /** Exits with `EXIT.refused`, because no restart can succeed until an operator does what `reason` says. */
  refuse(reason: string): void {
    this.#log.fatal({ code: EXIT.refused }, reason);
    this.#leave(reason);
    this.#exit(EXIT.refused);
  }

  /** Decides whether the process may continue after an uncaught error, and logs the error if so. */
  #survives(error: unknown, message: string): boolean {
    const [module] = MODULES;
    if (module === undefined || this.#isShared || error instanceof InvariantError) return false;
    const stack = error instanceof Error ? error.stack : undefined;
    this.#log.error({ module, error: messageOf(error), stack }, message);
    return true;
  }

  /**
   * Logs a connection that could not be accepted for lack of file descriptors. The client will retry. No event signals
   * that descriptors are available again, so the shortage counts as over when these errors stop.
   */
  #refusedConnection(error: Error): void {
    this.#descriptors.begin({ error: error.message, limit: 'ulimit -n', effect: 'no connection can be taken' });
    this.#descriptors.end();
  }

  /** Runs one stop step, and returns whether it succeeded within `ms` milliseconds. */
  async #run(step: Step, ms: number): Promise<boolean> {
    try {
      if (await within(realClock, ms, Promise.resolve(step.run()))) return true;
      this.#log.warn({ step: step.name }, 'a step of the stop did not end within stop.grace');
    } catch (error) {
      this.#log.error({ step: step.name, error: messageOf(error) }, 'a step of the stop failed');
    }
    return false;
  }

  /**
   * Stops this process when stdin closes. The supervisor holds the other end of that pipe, so this detects its exit
   * even after kill -9.
   */
  #followSupervisor(): void {
    const gone = (): void => {
      void this.stop('the supervisor is gone', EXIT.ok);
    };
    process.stdin.on('end', gone).on('error', gone).resume();
  }
}

/** Exits with this code, even if a DNS lookup hangs or a user's module has an `exit` listener that interferes. */
export function exitProcess(code: number): never {
  // This listener is added last, so it runs after the one that flushes the log.
  process.once('exit', () => {
    process.exitCode = code;
    killIfLookupHangs(code);
  });
  try {
    return process.exit(code);
  } catch {
    // An `exit` listener of a user's module threw. A second call of `process.exit` skips the listeners.
    killIfLookupHangs(code);
    return process.exit(code);
  }
}

/**
 * Kills this process with a signal if a DNS lookup hangs, because a normal exit waits for libuv's threads. This applies
 * only to `EXIT.failed`. The other exit codes carry information that a signal would lose, so they wait for the lookup
 * to time out.
 */
function killIfLookupHangs(code: number): void {
  if (code !== EXIT.failed || !hasLookupOlderThan(DEFAULT_TIMING.tickMs)) return;
  // The kernel ignores a SIGKILL that process 1 of a container sends to itself.
  if (process.pid === 1) process.abort();
  process.kill(process.pid, 'SIGKILL');
}

/**
 * Returns a copy of a thrown value that is safe to inspect. Any value can be thrown, including an object whose getters
 * throw, and an error inside our handler would end the process without a log line.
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
 * Whether a server failed to accept a connection for lack of file descriptors. This arrives as an uncaught `error`
 * event, but the server keeps working.
 */
function isRefusedConnection(error: unknown): error is Error {
  return error instanceof Error && isShortage(error) && 'syscall' in error && error.syscall === 'accept';
}

/**
 * Closes Node's debugger unless an `--inspect` flag asked for it. Node opens it if SIGUSR1 arrives while the program is
 * still loading.
 */
export function closeStrayDebugger(): void {
  const flags = [...process.execArgv, process.env['NODE_OPTIONS']].join(' ');
  if (!process.features.inspector || /--inspect(?!-p)/.test(flags)) return;
  const inspector = process.getBuiltinModule('node:inspector');
  if (inspector.url() !== undefined) inspector.close();
}

/**
 * Kubernetes shows the content of this file as a container's termination message (`terminationMessagePath`). The file
 * does not exist outside Kubernetes.
 */
const TERMINATION_LOG = '/dev/termination-log';
/** Kubernetes truncates a termination message at this size. */
const REASON_BYTES_MAX = 4_096;

/** Writes the reason for this process's exit to Kubernetes' termination log. Never blocks or throws. */
export function leaveReason(reason: string, file = TERMINATION_LOG): void {
  try {
    const fd = openSync(file, constants.O_WRONLY | constants.O_TRUNC | constants.O_NONBLOCK);
    writeSync(fd, Buffer.from(reason).subarray(0, REASON_BYTES_MAX));
    closeSync(fd);
  } catch {
    // The file exists only in Kubernetes, and the reason is in the log anyway.
  }
}

/** The DNS lookups in progress. They cannot be cancelled, and Node waits for them before it exits. */
const lookups = new Set<{ readonly since: number }>();

export function tracked<T>(lookup: Promise<T>): Promise<T> {
  const entry = { since: performance.now() };
  lookups.add(entry);
  return lookup.finally(() => lookups.delete(entry));
}

function hasLookupOlderThan(ms: number): boolean {
  return [...lookups].some(({ since }) => performance.now() - since >= ms);
}
