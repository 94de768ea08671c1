/** Callers may allow days for a call, and leave long before. Without a quorum, such calls would keep all places (R14). */
import { SynodError } from '../../../shared/base/errors.ts';
import type { Call } from '../../../shared/wire/calls.ts';

/** A read with more time begins again after so long, if its caller is still there. Milliseconds. */
export const ATTEMPT_MS = 30_000;

/** Runs a read, which must change nothing, with the time that is left or a part of it. Rejects with the error of the last attempt. */
export async function whileCallerWaits<T>(
  call: Pick<Call, 'timeoutMs' | 'isCancelled'>,
  read: (timeoutMs: number) => Promise<T>,
): Promise<T> {
  for (let leftMs = call.timeoutMs; leftMs > ATTEMPT_MS; leftMs = call.timeoutMs) {
    try {
      return await read(ATTEMPT_MS);
    } catch (error) {
      const isLate = error instanceof SynodError && ['UNAVAILABLE', 'DEADLINE_EXCEEDED'].includes(error.code);
      // The same codes also refuse a read at once, as while the learner stops.
      const hasWaited = leftMs - call.timeoutMs >= ATTEMPT_MS / 2;
      if (!isLate || !hasWaited || call.isCancelled) throw error;
    }
  }
  return read(call.timeoutMs);
}
