/**
 * R15: a command ends with an exit code that tells whether it may have had an effect, and with one line on standard
 * error if it failed.
 */
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { ClientError } from '#shared/client/index.ts';
import { DemoError } from '#shared/ops/demo/stage.ts';
import { showLine } from '#shared/ops/text.ts';
import { UsageError } from '#shared/base/usage.ts';

/** The exit codes of all commands. Scripts rely on them. */
export const EXIT = {
  ok: 0,
  /** The operation that the error names was refused or failed, and had no effect. */
  refused: 1,
  /** The command line is wrong. */
  usage: 2,
  /** The operation may or may not have taken effect. */
  unknown: 3,
  /** No member could be reached. */
  unreachable: 4,
  /** A journal is damaged. */
  damaged: 5,
  /** The user pressed Ctrl-C before the command had changed anything. */
  interrupted: 130,
} as const;

export const EXIT_HELP = `
Exit codes: 0 done; 1 refused or failed, without effect; 2 wrong usage;
3 outcome unknown: it may have taken effect; 4 nobody answers;
5 a journal is damaged; 130 interrupted before anything was done.`;

/** The error message for a change that was interrupted after it had been sent. */
export const INTERRUPTED = 'interrupted before there was an answer: it may have taken effect, or may still do so';

/** The command did part of its work, and did not attempt the rest. */
export class PartialError extends Error {
  override readonly name = 'PartialError';
  readonly code: 'PARTIAL' | 'ABORTED' = 'PARTIAL';
  /** The combined exit code of everything that was attempted. */
  readonly exitCode: number;
  /** Extra fields for the JSON error, from which a script can tell where to resume. */
  readonly facts: Readonly<Record<string, unknown>>;
  constructor(message: string, exitCode: number, facts: Readonly<Record<string, unknown>> = {}) {
    super(message);
    this.exitCode = exitCode;
    this.facts = facts;
  }
}

/**
 * A lock or a leadership was lost while the command held it. The exit code is 3 (unknown), because the holder's work
 * may be unfinished. The error line does not say "it may have taken effect", because no write is pending.
 */
export class LostError extends PartialError {
  override readonly code = 'ABORTED';
  constructor(message: string) {
    super(message, EXIT.unknown);
  }
}

export function nothingDone(): PartialError {
  return new PartialError('interrupted, and nothing was done', EXIT.interrupted);
}

/** Combines two exit codes. If either outcome is unknown, so is the whole. */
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

/** Formats an error as one line of text, or as one JSON object. */
export function errorLine(error: unknown, json: boolean): string {
  // Join the lines of the message, but keep line breaks between quotes: they may be part of a name, which a space would
  // turn into another name. The match runs to the last quote, because names can contain quotes too.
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
  // After a timeout, point to `status`: the member that was called may be healthy, and may only have waited for others.
  const hint = code === 'DEADLINE_EXCEEDED' && !message.includes('synodctl status') ? '; see synodctl status' : '';
  return `synodctl: ${message}${hint} [${code}, ${meaning}]`;
}
