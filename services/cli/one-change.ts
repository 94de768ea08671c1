/** A change that is one call. Its client may first connect, log in or open a session, and must not send the change after Ctrl-C. */
import { SynodError } from '../../shared/base/errors.ts';
import { EXIT, INTERRUPTED, nothingDone, PartialError } from './exit.ts';
import type { Io } from './io.ts';

/** Ctrl-C closes the client. It then rejects with a PartialError that says whether the change may have taken effect. */
export async function changeBy<T>(io: Io, client: { close(): void }, change: () => Promise<T>): Promise<T> {
  const isInterrupted = (): boolean => io.signal.aborted;
  // `changing` refuses only the first change of a command.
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
