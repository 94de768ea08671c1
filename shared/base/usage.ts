/** An invalid command line, environment variable or console request. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
}
