/**
 * Signal and error handling for the supervisor of `npm start`. All roles exit when the supervisor does, so it must
 * survive every signal and error that they survive.
 */
import { isatty } from 'node:tty';
import { inspect } from 'node:util';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { closeStrayDebugger } from '#shared/process/lifecycle.ts';
import { standardError } from '#shared/process/telemetry/output.ts';

/** If the parent process exits within this time after a SIGHUP, the SIGHUP is assumed to be the cause. Milliseconds. */
const HANG_UP_MS = 10_000;

/** The part of `process` that reports signals and uncaught errors. */
interface Signals {
  on(event: string, listener: (error: unknown) => void): unknown;
}

/**
 * Resolves, and aborts `abort`, when the cluster should stop: on the first SIGINT or SIGTERM, when its terminal closes,
 * or when the parent npm exits. Further signals are ignored, because every step of the shutdown has its own timeout.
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
    // Without listeners, Node would open its debugger on SIGUSR1, and exit on SIGUSR2 and SIGHUP, even under nohup.
    for (const signal of ['SIGUSR1', 'SIGUSR2']) signals.on(signal, ignore);
    closeStrayDebugger();
    let hungUpAt = -Infinity;
    signals.on('SIGHUP', hasTerminal ? stop : () => (hungUpAt = performance.now()));
    // Under npm, poll for a change of the parent process. npm forwards a signal only to the shell between it and this
    // process, and that shell dies without passing it on.
    if (process.env['npm_lifecycle_event'] === undefined) return;
    const parent = process.ppid;
    const timer = setInterval(() => {
      if (process.ppid === parent) return;
      clearInterval(timer);
      // npm exits on SIGHUP even under nohup, which must not stop the cluster. Wait briefly before deciding, because
      // the same SIGHUP may reach this process a moment later.
      setTimeout(() => performance.now() - hungUpAt > HANG_UP_MS && stop(), 2 * DEFAULT_TIMING.heartbeatMs).unref();
    }, 2 * DEFAULT_TIMING.heartbeatMs).unref();
  });
}

/**
 * Prints uncaught errors instead of exiting. That is safe because the supervisor holds no data that they could corrupt.
 */
export function outliveErrors(signals: Signals = process, write: (text: string) => unknown = writeError): void {
  for (const event of ['uncaughtException', 'unhandledRejection'])
    signals.on(event, (error: unknown) => {
      write(`The supervisor has a bug; please report it. The cluster goes on.\n${inspect(error)}\n`);
    });
}

function writeError(text: string): void {
  standardError().write(text);
}
