import type { Code } from './codes.ts';
import { GENERAL_REASONS, isSpecific } from './reasons.ts';
import type { Reason } from './reasons.ts';

export type { Code } from './codes.ts';

/** What a caller can conclude about its request. `none`: it had no effect and never will. `unknown`: it may have had one. */
export type Outcome = 'none' | 'unknown';

/** The last sentence in the error of a read that found no quorum. */
export const LOCAL_READ_ADVICE =
  '. A read that is not linearizable (--local of synodctl log and kv get) needs no quorum, but a learner serves a store or a state machine only once it has caught up with a quorum since its start';

/**
 * Refusals that mean the proposal's session is over: it expired, or another process uses the same client id. If the outcome is none, the
 * proposal can be sent in another session, under a new client id.
 */
export const SESSION_OVER: ReadonlySet<Code> = new Set<Code>(['FAILED_PRECONDITION', 'ALREADY_EXISTS']);

/**
 * An operating error, written for a person: the cause, the value, the limit and the setting. `outcome` says whether the request may have
 * taken effect; only after `none` is it safe to try again as a new request.
 */
export class SynodError extends Error {
  override readonly name: string = 'SynodError';
  /** The name of a gRPC status, such as `UNAVAILABLE`. */
  readonly code: Code;
  /** `none`: the request did not take effect. `unknown`: it may have, or still may. */
  readonly outcome: Outcome;
  /** The cause, for programs. An error that wraps another one has its reason. */
  reason: Reason;
  /** The slot in which the command took effect, if only its result cannot be given. */
  declare slot?: number;

  constructor(code: Code, message: string, outcome: Outcome = 'none', cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.code = code;
    this.outcome = outcome;
    this.reason = GENERAL_REASONS[code][0];
    if (cause instanceof SynodError) this.because(cause.reason).inSlot(cause.slot);
  }

  /** Sets the reason: `throw new SynodError(…).because('log-stopped')`. @internal */
  because(reason: Reason | undefined): this {
    if (isSpecific(reason)) this.reason = reason;
    return this;
  }

  /** @internal */
  inSlot(slot: number | undefined): this {
    if (slot !== undefined) this.slot = slot;
    return this;
  }
}

/** Whether what was thrown is a SynodError with one of these reasons. */
export function hasReason(error: unknown, ...reasons: readonly Reason[]): boolean {
  return error instanceof SynodError && reasons.includes(error.reason);
}

/**
 * Returns the message of any thrown value. It never throws itself, even if a user's module threw a value that cannot be
 * converted to a string.
 */
export function messageOf(error: unknown): string {
  try {
    const text: unknown = error instanceof Error ? error.message : error;
    return String(text);
  } catch {
    return 'something was thrown that has no text';
  }
}

/** Maximum number of characters of a message in a status or an error. */
const TEXT_MAX = 1_024;

/**
 * Truncates a text of unbounded length, such as one that quotes a caller, a module or another member. The result has no
 * lone surrogate, which gRPC cannot send.
 */
export function shortened(text: string, max = TEXT_MAX): string {
  return (text.length > max ? `${text.slice(0, max - 1)}…` : text).toWellFormed();
}
