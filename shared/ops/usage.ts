/** A command line, or a request of the console, that cannot be meant. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
}
