/** The errors of the client. */
import type { ClientReadableStream, ServiceError } from '@grpc/grpc-js';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import type { Outcome } from '#shared/base/errors.ts';
import { ClientError } from '#shared/rpc/call-error.ts';
import type { Connection } from '#shared/rpc/connection.ts';

export { ClientError, errorReader } from '#shared/rpc/call-error.ts';

/**
 * A watch needs changes that the store has already compacted. The code is OUT_OF_RANGE. Read the keys again, and watch
 * from that revision.
 */
export class CompactedError extends ClientError {
  /** The first revision that can be read. */
  readonly revision: number;

  constructor(revision: number) {
    const message = `the revisions below ${revision} are compacted: what happened there cannot be read any more`;
    super('OUT_OF_RANGE', message, 'none');
    this.reason = 'compacted';
    this.revision = revision;
  }
}

/** Whether the server lacks the method, which means that the address belongs to another role. */
export function isOtherRole(error: ClientError): boolean {
  return error.code === 'UNIMPLEMENTED';
}

/** Whether the server belongs to a different cluster than the request names. */
export function isOtherCluster(error: ClientError): boolean {
  return error.code === 'FAILED_PRECONDITION' && error.reason === 'other-cluster';
}

/** Whether the server belongs to a different cluster, or rejects the secret that this client has for its address. */
export function isForeign(error: ClientError): boolean {
  return isOtherCluster(error) || (error.code === 'PERMISSION_DENIED' && error.reason === 'other-secret');
}

/** Converts a SynodError to a ClientError. Any other error is a bug, and is rethrown. */
export function asClientError(error: unknown, address: string): ClientError {
  if (error instanceof ClientError) return error;
  if (error instanceof SynodError)
    return new ClientError(error.code, error.message, error.outcome, { address, cause: error });
  throw error;
}

export function abortedError(outcome: Outcome): ClientError {
  return new ClientError('CANCELLED', 'the call was given up by its caller', outcome);
}

export function closedError(outcome: Outcome): ClientError {
  return new ClientError('CANCELLED', 'the client is closed', outcome);
}

/**
 * Iterates over the messages of a stream. If the stream breaks, the iteration throws the ClientError for its status.
 */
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

/**
 * Reports the end of a stream as an error, even if its status is OK. `report` may be called twice, and must ignore the
 * second call.
 */
export function onEnd<T>(
  stream: ClientReadableStream<T>,
  connection: Connection,
  report: (error: ClientError) => void,
): void {
  const { address } = connection;
  stream.on('error', (error: ServiceError) => {
    report(asClientError(connection.errorOf(error), address));
  });
  stream.on('end', () => {
    // If the status is an error, an `error` event follows in the same tick. Wait, so that it is reported first.
    setImmediate(() => {
      report(new ClientError('UNAVAILABLE', `${address} ended the stream`, 'unknown', { address }));
    });
  });
}
