/** The outside of a command, which tests can replace. */
import { createInterface } from 'node:readline/promises';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { SynodError } from '../../shared/base/errors.ts';
import { storeUrlAt } from '../../shared/client/addresses.ts';
import { listens } from '../../shared/rpc/listens.ts';
import type { Surroundings } from '../../shared/ops/endpoints.ts';
import { nothingDone } from './exit.ts';

export interface Io extends Surroundings {
  readonly out: (line: string) => void;
  readonly err: (line: string) => void;
  /** Takes bytes as they are, where standard output is no terminal. */
  readonly pipe?: (bytes: Uint8Array) => void;
  /** Standard input. */
  readonly input: AsyncIterable<Uint8Array | string>;
  /** False when standard input is a terminal, where nobody means it as a list of values. */
  readonly piped: boolean;
  /** Cells of a terminal's line. Default 80. */
  readonly columns?: number;
  /** Whether colours are shown. Default: not. */
  readonly color?: boolean;
  /** Comes when the user gives up (Ctrl-C). */
  readonly signal: AbortSignal;
  /** Something is in force that is to be undone: the first Ctrl-C waits for that. Call what is given once it is done. */
  readonly undoing?: () => () => void;
  /**
   * Something is being changed, step by step: that nobody reads what is said of it is no reason to leave it half done. Call it before
   * the first step. It throws if the command was interrupted by then.
   */
  readonly changing?: () => void;
  /** Runs the whole command again in a child process. Missing in that child, and where the command is not a process of its own. */
  readonly apart?: () => Promise<Ended>;
  /** In that child: tells the parent what is about to be made. */
  readonly making?: (paths: readonly string[]) => Promise<void>;
  /** Reads a line without showing it, where standard input is a terminal. */
  readonly askSecret?: (prompt: string) => Promise<string>;
  /** The terminal, where both input and output are one. */
  readonly screen?: Screen;
}

/** How a child process ended. */
export interface Ended {
  /** Its exit code, or the signal. */
  readonly end: number | NodeJS.Signals;
  /** Its standard error. */
  readonly said: string;
  /** What it last gave to `making`. */
  readonly made: readonly string[];
}

/** A terminal that is drawn on as a whole. */
export interface Screen {
  readonly columns: () => number;
  readonly rows: () => number;
  /** Begins, and tells of keys as they come; returns what ends it and leaves the terminal as it was. */
  readonly open: (onKey: (key: string) => void) => () => void;
  /** Puts these lines in place of what is there. */
  readonly draw: (lines: readonly string[]) => void;
}

/** The outside of this process. */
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
 * Ctrl-C also ends the program that writes to a pipe, so what was read may be cut off. Node can report the end of the input before the
 * signal. Wait for this before you use such input, and then check `Io.signal`.
 */
export async function signalsHeard(): Promise<void> {
  // The first tick may be the one that has read the input.
  await nextTurn();
  await nextTurn();
}

async function* wholeInput(input: Io['input']): Io['input'] {
  yield* input;
  await signalsHeard();
}

/** What a person answers: the first line of standard input, trimmed. */
export async function readLine({ input }: Pick<Io, 'input'>): Promise<string> {
  let typed = '';
  for await (const part of input) {
    typed += Buffer.from(part).toString('utf8');
    if (typed.includes('\n')) break;
  }
  return typed.split('\n')[0]?.trim() ?? '';
}

/** Asks whether to go on with what was shown. Rejects unless the answer is yes. */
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
  // Without an output, nothing is echoed. The terminal stops echoing before the prompt invites anybody to type.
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
