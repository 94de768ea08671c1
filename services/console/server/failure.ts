/** How anything that was thrown is told to the page (R15). */
import type { ServerResponse } from 'node:http';
import { SynodError, messageOf, shortened } from '../../../shared/base/errors.ts';
import type { Code, Outcome } from '../../../shared/base/errors.ts';
import { UsageError } from '../../../shared/ops/usage.ts';
import { Refusal } from './guard.ts';

const STATUSES: Readonly<Record<Code, number>> = {
  INVALID_ARGUMENT: 400,
  OUT_OF_RANGE: 400,
  PERMISSION_DENIED: 403,
  // A store that refuses the console. 401 is kept for the console's own login: the page then drops its token.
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

/** `ifUnexpected`: the outcome of an error that does not state one. */
export function errorOf(thrown: unknown, ifUnexpected: Outcome): SynodError {
  if (thrown instanceof SynodError) return thrown;
  if (thrown instanceof UsageError) return new SynodError('INVALID_ARGUMENT', thrown.message);
  return new SynodError('INTERNAL', `the console has a bug: ${messageOf(thrown)}`, ifUnexpected, thrown);
}

/** As the whole answer, or as the last line of a feed. */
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
