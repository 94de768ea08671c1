/**
 * Helpers that retry a call until it ends with the member's own error, rather than with a timeout on a busy machine.
 */
import type { SynodError } from '#shared/base/errors.ts';
import { messageOf } from '#shared/base/errors.ts';

/**
 * Matches generic timeouts, raised by the client or by the server's wrapper around handlers. They do not give the
 * member's reason.
 */
const CUT_OFF = /^Deadline exceeded|did not answer in time|no answer within/;
const TRIES = 50;
const SHORT_MS = 300;

/**
 * Repeats a failing call until its error is the member's own. On a busy machine, the deadline may pass before the
 * member responds.
 */
export async function refusal(ask: () => Promise<unknown>): Promise<SynodError> {
  for (let tries = 0; tries < TRIES; tries++) {
    const error = await rejection(ask());
    if (!CUT_OFF.test(messageOf(error))) return error;
  }
  throw new Error(`no refusal of its own in ${String(TRIES)} tries`);
}

/**
 * Repeats a failing call while it times out with outcome `none`, to get a timeout with an unknown outcome. On a busy
 * machine the deadline may pass before anything is sent, and such a call is safe to repeat.
 */
export async function cutShort(ask: () => Promise<unknown>): Promise<SynodError> {
  for (let tries = 1; ; tries++) {
    const error = await rejection(ask());
    if (error.outcome !== 'none' || error.code !== 'DEADLINE_EXCEEDED' || tries === TRIES) return error;
  }
}

/**
 * Returns an error that matches `words`, for errors that a member sends only at the call's deadline and that describe
 * what it knew by then. The timeout starts short and grows, in case the machine is busy. After five minutes, the last
 * error is thrown.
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
 * Retries an idempotent call while its outcome is unknown. A learner abandons a command after a few seconds, regardless
 * of the client's timeout.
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
