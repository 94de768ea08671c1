/**
 * Handles Ctrl-C for a change that is a single call. The client may first have to connect, log in or open a session,
 * and it must not send the change if Ctrl-C arrives meanwhile.
 */
import { SynodError } from '#shared/base/errors.ts';
import { EXIT, INTERRUPTED, nothingDone, PartialError } from './exit.ts';
import type { Io } from './io.ts';

/**
 * Runs `change`, and closes the client on Ctrl-C. In that case it rejects with a PartialError that says whether the
 * change may have taken effect.
 */
export async function changeBy<T>(io: Io, client: { close(): void }, change: () => Promise<T>): Promise<T> {
  const isInterrupted = (): boolean => io.signal.aborted;
  // Check for an interruption here too, because `io.changing` checks only before the first change of a command.
  if (isInterrupted()) throw nothingDone();
  io.changing?.();
  const close = (): void => {
    client.close();
  };
  io.signal.addEventListener('abort', close);
  try {
    return await change();
  } catch (error) {
    if (!isInterrupted() || !(error instanceof SynodError)) throw error;
    throw error.outcome === 'none' ? nothingDone() : new PartialError(INTERRUPTED, EXIT.unknown);
  } finally {
    io.signal.removeEventListener('abort', close);
  }
}
