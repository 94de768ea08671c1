/** What a command ends with: its exit code, and one line on standard error when it failed (R15). */
import { SynodError, messageOf } from '../../shared/base/errors.ts';
import { ClientError } from '../../shared/client/index.ts';
import { DemoError } from '../../shared/ops/demo/stage.ts';
import { showLine } from '../../shared/ops/text.ts';
import { UsageError } from '../../shared/ops/usage.ts';

/** Exit codes of every command; part of what scripts rely on. */
export const EXIT = {
  ok: 0,
  /** Refused or failed, and what is named in the error changed nothing (outcome none). */
  refused: 1,
  /** The command line is wrong. */
  usage: 2,
  /** It may or may not have happened (outcome unknown). */
  unknown: 3,
  /** Nobody answers. */
  unreachable: 4,
  /** A journal is damaged. */
  damaged: 5,
  /** Ctrl-C came before anything was done. */
  interrupted: 130,
} as const;

export const EXIT_HELP = `
Exit codes: 0 done; 1 refused: what was refused had no effect; 2 wrong usage;
3 outcome unknown: it may have taken effect; 4 nobody answers;
5 a journal is damaged; 130 interrupted before anything was done.`;

/** What is said of a change that Ctrl-C came into. */
export const INTERRUPTED = 'interrupted before there was an answer: it may have taken effect, or may still do so';

/** Some of what was asked for is done, and the rest was not tried. */
export class PartialError extends Error {
  override readonly name = 'PartialError';
  readonly code: 'PARTIAL' | 'ABORTED' = 'PARTIAL';
  /** Of what was tried, all together. */
  readonly exitCode: number;
  /** What a script needs to go on from there. */
  readonly facts: Readonly<Record<string, unknown>>;
  constructor(message: string, exitCode: number, facts: Readonly<Record<string, unknown>> = {}) {
    super(message);
    this.exitCode = exitCode;
    this.facts = facts;
  }
}

/** A lock or a lead was lost while it was held. Its line lacks the words for a write that may yet take effect; the exit code is the same, because the holder's work may be unfinished. */
export class LostError extends PartialError {
  override readonly code = 'ABORTED';
  constructor(message: string) {
    super(message, EXIT.unknown);
  }
}

export function nothingDone(): PartialError {
  return new PartialError('interrupted, and nothing was done', EXIT.interrupted);
}

/** The code of several outcomes together: one that is not known makes all of it unknown. */
export function worseCode(a: number, b: number): number {
  return a === EXIT.unknown || b === EXIT.unknown ? EXIT.unknown : Math.max(a, b);
}

export function exitCodeOf(error: unknown): number {
  if (error instanceof PartialError) return error.exitCode;
  if (error instanceof UsageError) return EXIT.usage;
  if (error instanceof DemoError) return EXIT.refused;
  if (error instanceof ClientError && error.unreachable && error.outcome === 'none') return EXIT.unreachable;
  return error instanceof SynodError && error.outcome === 'none' ? EXIT.refused : EXIT.unknown;
}

/** One line for a person, or one JSON object. */
export function errorLine(error: unknown, json: boolean): string {
  // A line break between quotes may be part of a name: with a space in its place, it would be another name. Names can hold quotes, too.
  const whole = messageOf(error).replaceAll(/(".*")|\s*\n\s*/gs, (_, quoted?: string) => quoted ?? ' ');
  const message = json ? whole : showLine(whole);
  if (error instanceof UsageError)
    return json ? JSON.stringify({ error: { code: 'USAGE', message, outcome: 'none' } }) : `synodctl: ${message}`;
  if (error instanceof PartialError) {
    const outcome = error.exitCode === EXIT.unknown ? 'unknown' : 'none';
    return json
      ? JSON.stringify({ error: { code: error.code, message, outcome, ...error.facts } })
      : `synodctl: ${message}${error.exitCode === EXIT.interrupted ? '' : ` [${error.code}]`}`;
  }
  const code = error instanceof SynodError ? error.code : 'INTERNAL';
  const outcome = error instanceof SynodError ? error.outcome : 'unknown';
  if (json) return JSON.stringify({ error: { code, message, outcome } });
  const meaning =
    outcome === 'none'
      ? 'outcome none: nothing was changed'
      : 'outcome unknown: it may have taken effect, or still may';
  // The member that was called may be well, and may only have waited for others.
  const hint = code === 'DEADLINE_EXCEEDED' && !message.includes('synodctl status') ? '; see synodctl status' : '';
  return `synodctl: ${message}${hint} [${code}, ${meaning}]`;
}
