/** R15: converts anything thrown into an error response with a code and an outcome. */
import type { ServerResponse } from 'node:http';
import { SynodError, messageOf, shortened } from '#shared/base/errors.ts';
import type { Code, Outcome } from '#shared/base/errors.ts';
import { UsageError } from '#shared/base/usage.ts';
import { Refusal } from './guard.ts';

const STATUSES: Readonly<Record<Code, number>> = {
  INVALID_ARGUMENT: 400,
  OUT_OF_RANGE: 400,
  PERMISSION_DENIED: 403,
  // This code means that a store rejected the credentials. Status 401 is reserved for the console's own login, because
  // it makes the page discard its token.
  UNAUTHENTICATED: 403,
  NOT_FOUND: 404,
  ALREADY_EXISTS: 409,
  ABORTED: 409,
  FAILED_PRECONDITION: 409,
  RESOURCE_EXHAUSTED: 429,
  DATA_LOSS: 500,
  INTERNAL: 500,
  UNKNOWN: 500,
  UNIMPLEMENTED: 501,
  CANCELLED: 503,
  UNAVAILABLE: 503,
  DEADLINE_EXCEEDED: 504,
};

/** Converts a thrown value to a SynodError. `ifUnexpected` is the outcome to report for an unexpected error. */
export function toSynodError(thrown: unknown, ifUnexpected: Outcome): SynodError {
  if (thrown instanceof SynodError) return thrown;
  if (thrown instanceof UsageError) return new SynodError('INVALID_ARGUMENT', thrown.message);
  return new SynodError('INTERNAL', `the console has a bug: ${messageOf(thrown)}`, ifUnexpected, thrown);
}

/** Sends an error as the whole response, or as the last line of a feed that has already started. */
export function sendError(response: ServerResponse, error: SynodError): void {
  if (response.destroyed || response.writableEnded) return;
  const { code, message, outcome } = error;
  const status = error instanceof Refusal ? error.status : STATUSES[code];
  if (!response.headersSent) {
    if (status === 401) response.setHeader('www-authenticate', 'Bearer');
    response.writeHead(status, { 'content-type': 'application/json' });
  }
  response.end(`${JSON.stringify({ error: { code, message: shortened(message, 4_096), outcome } })}\n`);
}
