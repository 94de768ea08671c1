/**
 * The entry point of `synodctl`. It handles signals and closed output streams, runs the command, and exits with its
 * code.
 */
import { isatty } from 'node:tty';
import { closeStrayDebugger } from '#shared/process/lifecycle.ts';
import { CHILD_FLAG, asChild, asParent } from './child-process.ts';
import { EXIT, INTERRUPTED, worseCode } from './exit.ts';
import { processIo } from './io.ts';
import type { Io } from './io.ts';
import { run } from './program.ts';
import { terminal } from './terminal.ts';

/** How long the process may continue after Ctrl-C, in milliseconds: normally, and while a cleanup is pending. */
const EXIT_MS = 500;
const CLEANUP_MS = 20_000;

const isChild = process.argv[2] === CHILD_FLAG;
const args = process.argv.slice(isChild ? 3 : 2);
const abort = new AbortController();
let undoing = 0;
/**
 * The exit code for an interrupted command. It depends on the cause: which signal arrived, or that standard output was
 * closed.
 */
let interruptedCode: number = EXIT.interrupted;
let isChanging = false;
let isOutputLost = false;
// Ignore SIGHUP unless there is a terminal, because Node does not inherit nohup's setting to ignore it. Always ignore
// SIGUSR1: without a listener, it would open Node's debugger in a process that may hold an operator's key.
const hasTerminal = [0, 1, 2].some(isatty);
for (const signal of ['SIGUSR1', ...(hasTerminal ? [] : ['SIGHUP'])]) process.on(signal, () => undefined);
closeStrayDebugger();
// The child process installs no handlers, so a signal ends it at once. Its parent cleans up after it.
if (!isChild)
  for (const [signal, exitCode] of [
    ['SIGINT', EXIT.interrupted],
    ['SIGTERM', 143],
    ...(hasTerminal ? [['SIGHUP', 129] as const] : []),
  ] as const)
    process.once(signal, () => {
      interrupt(exitCode, EXIT_MS);
      // A second Ctrl-C ends the process without waiting for cleanups.
      process.once(signal, () => exitInterrupted(exitCode));
    });
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  // EPIPE means that the reader has quit, as `head` does, which is not a failure. Any other error, such as a full disk,
  // means that output was lost.
  const isGone = error.code === 'EPIPE';
  if (!isGone && !isOutputLost)
    console.error(`synodctl: standard output cannot be written, so some of it is missing: ${error.message}`);
  isOutputLost ||= !isGone;
  // Stop the command, unless it is changing something. A change runs to its end without output, and the exit code
  // reports its result.
  if (!isChanging && !abort.signal.aborted) interrupt(withLostOutput(EXIT.ok), 0);
});
// Ignore a closed stderr: there is nowhere left to report it.
process.stderr.on('error', () => undefined);

/**
 * Turns the exit code into a failure if output was lost. If the command was changing something, the report of its
 * result is lost, so the outcome is unknown.
 */
function withLostOutput(code: number): number {
  return isOutputLost ? worseCode(code, isChanging ? EXIT.unknown : EXIT.refused) : code;
}

/** Aborts the command, and exits after `ms`. If a cleanup is pending, waits for it, up to `CLEANUP_MS`. */
function interrupt(code: number, ms: number): void {
  interruptedCode = code;
  abort.abort();
  const end = performance.now() + CLEANUP_MS;
  const poll = (): void => {
    if (undoing === 0 || performance.now() >= end) exitInterrupted(code);
    setTimeout(poll, 100).unref();
  };
  setTimeout(poll, ms).unref();
}

/** Exits after an interruption. If a change has begun, the cluster may still complete it, so the outcome is unknown. */
function exitInterrupted(code: number): never {
  if (isChanging) console.error(`synodctl: ${INTERRUPTED}`);
  process.exit(isChanging ? EXIT.unknown : code);
}

const io: Io = {
  ...processIo(abort.signal),
  ...(isChild ? asChild() : asParent(import.meta.filename, args, abort.signal)),
  undoing: () => {
    undoing++;
    return () => undoing--;
  },
  changing: () => {
    isChanging = true;
  },
  ...(process.stdin.isTTY && process.stdout.isTTY ? { screen: terminal(process.stdin, process.stdout) } : {}),
};

const code = await run(args, io);
// Flush the output and exit explicitly: a connection attempt that is never answered would keep the process alive for
// minutes.
for (const stream of [process.stdout, process.stderr])
  await new Promise((resolve) => {
    // Do not write if nothing is buffered, because even an empty write fails on a full device. Waiting one tick is
    // enough to receive the error of an earlier write.
    if (stream.writableLength === 0) setImmediate(resolve);
    else stream.write('', resolve);
  });
process.exit(withLostOutput(code === EXIT.interrupted ? interruptedCode : code));
