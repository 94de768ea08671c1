/** What ends a supervisor, and what does not. All its roles end with it, so it must outlive whatever they outlive. */
import { isatty } from 'node:tty';
import { inspect } from 'node:util';
import { DEFAULT_TIMING } from '../../shared/base/timing.ts';
import { closeStrayDebugger } from '../../shared/process/lifecycle.ts';
import { standardError } from '../../shared/process/telemetry/output.ts';

/** How long after a SIGHUP the end of the parent process is taken for the result of that. Milliseconds. */
const HANG_UP_MS = 10_000;

/** The part of `process` that reports signals and uncaught errors. */
interface Signals {
  on(event: string, listener: (error: unknown) => void): unknown;
}

/**
 * Resolves when the cluster must stop: at the first SIGINT or SIGTERM, when its terminal closes, or when npm is gone.
 * Later signals have no effect, because every wait during a stop is limited.
 */
export function stopRequest(
  abort: AbortController,
  signals: Signals = process,
  hasTerminal = [0, 1, 2].some(isatty),
): Promise<undefined> {
  return new Promise((resolve) => {
    const stop = (): void => {
      abort.abort();
      resolve(undefined);
    };
    const ignore = (): void => undefined;
    for (const signal of ['SIGINT', 'SIGTERM']) signals.on(signal, stop);
    // Without listeners, Node opens its debugger on the first and ends on the others, also under nohup.
    for (const signal of ['SIGUSR1', 'SIGUSR2']) signals.on(signal, ignore);
    closeStrayDebugger();
    let hungUpAt = -Infinity;
    signals.on('SIGHUP', hasTerminal ? stop : () => (hungUpAt = performance.now()));
    // npm signals the shell between it and this process; the shell dies without passing the signal on. The only trace
    // of that is a changed parent process.
    if (process.env['npm_lifecycle_event'] === undefined) return;
    const parent = process.ppid;
    const timer = setInterval(() => {
      if (process.ppid === parent) return;
      clearInterval(timer);
      // npm ends on SIGHUP even under nohup, and that is no request to stop. The signal may reach this process a moment
      // later.
      setTimeout(() => performance.now() - hungUpAt > HANG_UP_MS && stop(), 2 * DEFAULT_TIMING.heartbeatMs).unref();
    }, 2 * DEFAULT_TIMING.heartbeatMs).unref();
  });
}

/** Reports errors that nobody caught, and goes on. A supervisor holds no data that they could damage. */
export function outliveErrors(signals: Signals = process, write: (text: string) => unknown = writeError): void {
  for (const event of ['uncaughtException', 'unhandledRejection'])
    signals.on(event, (error: unknown) => {
      write(`The supervisor has a bug; please report it. The cluster goes on.\n${inspect(error)}\n`);
    });
}

function writeError(text: string): void {
  standardError().write(text);
}
