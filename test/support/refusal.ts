/** What a member itself says when it refuses. */
import type { SynodError } from '../../shared/base/errors.ts';
import { messageOf } from '../../shared/base/errors.ts';

/** The end of a call that was made at its caller's side, or by the wrapper around handlers: of the member it says nothing. */
const CUT_OFF = /^Deadline exceeded|did not answer in time|no answer within/;
const TRIES = 50;
const SHORT_MS = 300;

/** Asks until the member's own refusal comes: on a busy machine a deadline may be over before that is on its way. */
export async function refusal(ask: () => Promise<unknown>): Promise<SynodError> {
  for (let tries = 0; tries < TRIES; tries++) {
    const error = await rejection(ask());
    if (!CUT_OFF.test(messageOf(error))) return error;
  }
  throw new Error(`no refusal of its own in ${String(TRIES)} tries`);
}

/**
 * Asks until a call is cut short by its deadline with its outcome unknown: on a busy machine the deadline may be over before anything
 * is sent, which has outcome none and may be asked again as new.
 */
export async function cutShort(ask: () => Promise<unknown>): Promise<SynodError> {
  for (let tries = 1; ; tries++) {
    const error = await rejection(ask());
    if (error.outcome !== 'none' || error.code !== 'DEADLINE_EXCEEDED' || tries === TRIES) return error;
  }
}

/**
 * For a refusal that comes only as the time of the call runs out, and says what was known by then. A short time is enough unless the
 * machine is busy, so it grows until the refusal has these words. After five minutes, the last refusal is thrown.
 */
export async function refusalSaying(words: RegExp, ask: (timeoutMs: number) => Promise<unknown>): Promise<SynodError> {
  const end = performance.now() + 300_000;
  for (let timeoutMs = SHORT_MS; ;) {
    const began = performance.now();
    const error = await rejection(ask(timeoutMs));
    if (words.test(messageOf(error))) return error;
    if (performance.now() > end) throw error;
    timeoutMs = Math.max(SHORT_MS, Math.ceil(1.5 * (performance.now() - began)));
  }
}

/**
 * Repeats a call that may take effect twice, while its outcome is unknown: a learner gives a command up after some seconds, however
 * patient its client is.
 */
export async function untilKnown<T>(ask: () => Promise<T>): Promise<T> {
  for (let tries = 1; ; tries++)
    try {
      return await ask();
    } catch (error) {
      if ((error as Partial<SynodError>).outcome !== 'unknown' || tries === TRIES) throw error;
    }
}

function rejection(call: Promise<unknown>): Promise<SynodError> {
  return call.then(
    (value) => {
      throw new Error(`it succeeded: ${JSON.stringify(value)}`);
    },
    (reason: unknown) => reason as SynodError,
  );
}
