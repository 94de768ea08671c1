/** `synodctl`. */
import { isatty } from 'node:tty';
import { closeStrayDebugger } from '../../shared/process/lifecycle.ts';
import { APART, asChild, asParent } from './child-process.ts';
import { EXIT, INTERRUPTED, worseCode } from './exit.ts';
import { processIo } from './io.ts';
import type { Io } from './io.ts';
import { run } from './program.ts';
import { terminal } from './terminal.ts';

/** How long a command that does not listen, and one that has something to undo, goes on after Ctrl-C. Milliseconds. */
const LEAVE_MS = 500;
const UNDO_MS = 20_000;

const isChild = process.argv[2] === APART;
const args = process.argv.slice(isChild ? 3 : 2);
const abort = new AbortController();
let undoing = 0;
/** Of what has interrupted the command: a signal, or the end of its reader. */
let interruptedCode: number = EXIT.interrupted;
let isChanging = false;
let isOutputLost = false;
// Only a terminal that closes means its SIGHUP; Node does not keep what nohup has set. Without a listener, SIGUSR1 would open Node's
// debugger in a process that may have an operator's key.
const hasTerminal = [0, 1, 2].some(isatty);
for (const signal of ['SIGUSR1', ...(hasTerminal ? [] : ['SIGHUP'])]) process.on(signal, () => undefined);
closeStrayDebugger();
// A child ends at once, and its parent cleans up.
if (!isChild)
  for (const [signal, exitCode] of [
    ['SIGINT', EXIT.interrupted],
    ['SIGTERM', 143],
    ...(hasTerminal ? [['SIGHUP', 129] as const] : []),
  ] as const)
    process.once(signal, () => {
      giveUp(exitCode, LEAVE_MS);
      // A second Ctrl-C ends at once.
      process.once(signal, () => leave(exitCode));
    });
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  // A reader that went away, such as head, is no error; any other error, such as a full disk, has cut off the output.
  const isGone = error.code === 'EPIPE';
  if (!isGone && !isOutputLost)
    console.error(`synodctl: standard output cannot be written, so some of it is missing: ${error.message}`);
  isOutputLost ||= !isGone;
  // A change goes on without its output, and the exit code tells how it went.
  if (!isChanging && !abort.signal.aborted) giveUp(codeOf(EXIT.ok), 0);
});
// Nor is one of the errors.
process.stderr.on('error', () => undefined);

/** Output that is missing is a failure, whatever else succeeded. Nothing says any more what a change led to. */
function codeOf(code: number): number {
  return isOutputLost ? worseCode(code, isChanging ? EXIT.unknown : EXIT.refused) : code;
}

/** Ends the command after `ms`, or once what is in force is undone. */
function giveUp(code: number, ms: number): void {
  interruptedCode = code;
  abort.abort();
  const end = performance.now() + UNDO_MS;
  const look = (): void => {
    if (undoing === 0 || performance.now() >= end) leave(code);
    setTimeout(look, 100).unref();
  };
  setTimeout(look, ms).unref();
}

/** Ends a command that was interrupted. What it was changing may go on without it. */
function leave(code: number): never {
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
// A connection that nobody accepts would keep this process alive for minutes after everything is said.
for (const stream of [process.stdout, process.stderr])
  await new Promise((resolve) => {
    // Even an empty write fails on a full device. The error of an earlier write is reported within a tick.
    if (stream.writableLength === 0) setImmediate(resolve);
    else stream.write('', resolve);
  });
process.exit(codeOf(code === EXIT.interrupted ? interruptedCode : code));
