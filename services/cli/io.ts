/** A command's access to its process: standard streams, terminal, environment and signals. Tests pass their own. */
import { createInterface } from 'node:readline/promises';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { SynodError } from '#shared/base/errors.ts';
import { storeUrlAt } from '#shared/client/addresses.ts';
import { listens } from '#shared/rpc/listens.ts';
import type { Surroundings } from '#shared/ops/endpoints.ts';
import { nothingDone } from './exit.ts';

export interface Io extends Surroundings {
  readonly out: (line: string) => void;
  readonly err: (line: string) => void;
  /** Writes raw bytes to standard output. Missing if standard output is a terminal. */
  readonly pipe?: (bytes: Uint8Array) => void;
  /** Standard input. */
  readonly input: AsyncIterable<Uint8Array | string>;
  /** True if standard input is a pipe or a file. Commands read values from it by default only then. */
  readonly piped: boolean;
  /** The width of the terminal in columns. Default: 80. */
  readonly columns?: number;
  /** Whether to print colours. Default: false. */
  readonly color?: boolean;
  /** Aborted when the user interrupts the command, as with Ctrl-C. */
  readonly signal: AbortSignal;
  /**
   * Declares that the command has something to clean up, such as a held lock, so that the first Ctrl-C waits instead of
   * ending the process. Call the returned function when the cleanup is done.
   */
  readonly undoing?: () => () => void;
  /**
   * Call this before the first step of a change. From then on the command continues even if its standard output is
   * closed, so that the change is not left half done. Throws if the command has already been interrupted.
   */
  readonly changing?: () => void;
  /**
   * Runs the whole command again in a child process. Missing in that child, and when synodctl runs inside another
   * program, such as a test.
   */
  readonly runInChild?: () => Promise<ChildResult>;
  /**
   * Exists only in that child. Reports the paths that it is about to create, so that the parent can delete them if the
   * child dies.
   */
  readonly reportPaths?: (paths: readonly string[]) => Promise<void>;
  /** Reads a line without echoing it. Missing if standard input is not a terminal. */
  readonly askSecret?: (prompt: string) => Promise<string>;
  /** Full-screen access to the terminal. Missing unless both standard input and standard output are a terminal. */
  readonly screen?: Screen;
}

/** How a child process ended. */
export interface ChildResult {
  /** The child's exit code, or the signal that killed it. */
  readonly end: number | NodeJS.Signals;
  /** Everything that the child wrote to standard error. */
  readonly stderr: string;
  /** The paths that the child last reported with `reportPaths`. */
  readonly made: readonly string[];
}

/** A terminal in full-screen mode. */
export interface Screen {
  readonly columns: () => number;
  readonly rows: () => number;
  /** Enters full-screen mode, and calls `onKey` for each key press. Returns a function that restores the terminal. */
  readonly open: (onKey: (key: string) => void) => () => void;
  /** Replaces the contents of the screen with these lines. */
  readonly draw: (lines: readonly string[]) => void;
}

/** Returns the `Io` of the real process. */
export function processIo(signal: AbortSignal): Io {
  const { stdin, stdout, env } = process;
  return {
    out: (line) => {
      console.log(line);
    },
    err: (line) => {
      console.error(line);
    },
    ...(stdout.isTTY
      ? {}
      : {
          pipe: (bytes: Uint8Array) => {
            stdout.write(bytes);
          },
        }),
    env,
    input: wholeInput(stdin),
    piped: !stdin.isTTY,
    ...(stdin.isTTY ? { askSecret: (prompt: string) => askSecret(prompt, signal) } : {}),
    listens,
    storeUrlAt,
    columns: stdout.isTTY && stdout.columns > 0 ? stdout.columns : 80,
    color: stdout.isTTY && (env['NO_COLOR'] ?? '') === '' && env['TERM'] !== 'dumb',
    signal,
  };
}

/**
 * Waits until Node has delivered any pending signal. Ctrl-C also ends the program that writes into our pipe, so the
 * input may be truncated, and Node can report its end before the signal. Await this before you use piped input, and
 * then check `Io.signal`.
 */
export async function pendingSignals(): Promise<void> {
  // Wait for two turns of the event loop, because the first may be the same one that read the input.
  await nextTurn();
  await nextTurn();
}

async function* wholeInput(input: Io['input']): Io['input'] {
  yield* input;
  await pendingSignals();
}

/** Returns the first line of standard input, trimmed. */
export async function readLine({ input }: Pick<Io, 'input'>): Promise<string> {
  let typed = '';
  for await (const part of input) {
    typed += Buffer.from(part).toString('utf8');
    if (typed.includes('\n')) break;
  }
  return typed.split('\n')[0]?.trim() ?? '';
}

/** Asks the user to confirm what was just printed. Rejects unless the answer is yes. */
export async function requireYes(io: Pick<Io, 'input' | 'err'>): Promise<void> {
  io.err('Go on? Type yes:');
  if (!/^y(es)?$/i.test(await readLine(io)))
    throw new SynodError('CANCELLED', 'the answer was not yes; scripts give --yes');
}

/** At a terminal, shows what is about to be deleted, and rejects unless the answer is yes. Scripts are not asked. */
export async function confirmDeletion(
  io: Io,
  yes: boolean | undefined,
  describe: () => Promise<string>,
): Promise<void> {
  if (yes === true || io.piped) return;
  io.err(await describe());
  await requireYes(io);
}

/** Reads a line at the terminal without showing it. Rejects after Ctrl-C or Ctrl-D. */
async function askSecret(prompt: string, signal: AbortSignal): Promise<string> {
  // readline echoes nothing if it has no output. Create it before writing the prompt, so that echo is already off when
  // the user starts to type.
  const lines = createInterface({ input: process.stdin, terminal: true, historySize: 0, signal });
  process.stderr.write(prompt);
  try {
    for await (const line of lines) return line;
    throw nothingDone();
  } finally {
    lines.close();
    process.stderr.write('\n');
  }
}
