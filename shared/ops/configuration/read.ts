/** Reads the configuration history for a display, where it is optional. */
import { SynodError } from '#shared/base/errors.ts';
import { answering } from '../member.ts';
import type { Member } from '../member.ts';
import type { Reach } from '../reach.ts';
import { Acceptors } from './acceptors.ts';
import { guessedAmong } from '../endpoints.ts';
import type { View } from './progress.ts';

/** Asks the acceptors among `members` that have responded. Returns undefined if none of them reports a configuration. */
export function readConfigurations(
  members: readonly Member[],
  { endpoints, tls, timeoutMs }: Reach,
  signal?: AbortSignal,
): Promise<View | undefined> {
  const addresses = answering('acceptor', members).map(({ place }) => place.address);
  const guessed = guessedAmong(endpoints.places);
  return new Acceptors({ addresses, guessed, tls, timeoutMs, signal }).look().catch((error: unknown) => {
    if (error instanceof SynodError) return undefined;
    throw error;
  });
}
