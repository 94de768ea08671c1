/** Which errors are worth another attempt, and errors of streams. */
import type { ClientReadableStream, ServiceError } from '@grpc/grpc-js';
import { hasReason, messageOf } from '../base/errors.ts';
import type { Code, Outcome } from '../base/errors.ts';
import { ClientError } from '../rpc/call-error.ts';
import type { Connection } from '../rpc/connection.ts';

export { ClientError, errorReader } from '../rpc/call-error.ts';

/** A watch needs changes that the store has compacted. Its code is OUT_OF_RANGE. Read the keys again, and watch from there. */
export class CompactedError extends ClientError {
  /** The first revision that can be read. */
  readonly revision: number;

  constructor(revision: number) {
    const message = `the revisions below ${revision} are compacted: what happened there cannot be read any more`;
    super('OUT_OF_RANGE', message, 'none');
    this.revision = revision;
  }
}

/** Codes after which another attempt, elsewhere or later, may succeed. Proxies cancel calls, too; callers know of their own cancellations. */
const AGAIN: ReadonlySet<Code> = new Set<Code>([
  'UNAVAILABLE',
  'RESOURCE_EXHAUSTED',
  'DEADLINE_EXCEEDED',
  'ABORTED',
  'INTERNAL',
  'CANCELLED',
]);

export function worthRetrying(error: ClientError): boolean {
  return AGAIN.has(error.code);
}

/** What answered does not have the method: the address is not that of the role. */
export function isOtherRole(error: ClientError): boolean {
  return error.code === 'UNIMPLEMENTED';
}

/** What answered is of another cluster than the request names. The text is that of `checkHeader`. */
export function isOtherCluster(error: ClientError): boolean {
  return error.code === 'FAILED_PRECONDITION' && error.reason === 'other-cluster';
}

/**
 * What answered is of another cluster, or has other settings. A learner's client also shows its configuration, and a secret or a
 * certificate, and can be refused for each. The texts are those of `checkHeader`, and of the check of the secret.
 */
export function isStranger(error: ClientError): boolean {
  if (error.code === 'PERMISSION_DENIED') return hasReason(error, 'other-secret', 'other-sender');
  return error.code === 'FAILED_PRECONDITION' && hasReason(error, 'other-cluster', 'other-configuration');
}

/** The log is stopped at the learner that answered, and may go on at others. The text is that of `stoppedError`. */
export function isStoppedThere(error: ClientError): boolean {
  return error.reason === 'log-stopped';
}

/** The learner that answered lacks values of the log, which others may have. The text is that of `lackingError`. */
export function isLackingThere(error: ClientError): boolean {
  return error.reason === 'log-incomplete';
}

export function abortedError(outcome: Outcome): ClientError {
  return new ClientError('CANCELLED', 'the call was given up by its caller', outcome);
}

export function closedError(outcome: Outcome): ClientError {
  return new ClientError('CANCELLED', 'the client is closed', outcome);
}

/** The messages of a stream. If it breaks, the iteration throws the ClientError of its status. */
export async function* messagesOf<T>(
  stream: ClientReadableStream<T>,
  connection: Connection,
): AsyncGenerator<T, void, undefined> {
  try {
    for await (const message of stream as AsyncIterable<T>) yield message;
  } catch (error) {
    const isStatus = error instanceof Error && 'code' in error && 'details' in error && 'metadata' in error;
    if (isStatus) throw connection.errorOf(error as ServiceError);
    const { address } = connection;
    throw new ClientError('UNAVAILABLE', `the stream of ${address} broke: ${messageOf(error)}`, 'none', { address });
  }
}
