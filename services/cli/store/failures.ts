/** What a failed request to a store means for a copy into it. */
import { ClientError } from '../../../shared/client/index.ts';

/** Whether the request or its answer was refused for its size. */
export function isTooLarge(error: unknown): boolean {
  return error instanceof ClientError && /too large|larger than max/.test(error.message);
}

/** Whether the same request may succeed later. */
export function mayPass(error: unknown): boolean {
  if (!(error instanceof ClientError)) return false;
  const isBusy = error.code === 'RESOURCE_EXHAUSTED' && error.message.startsWith('too many requests');
  return isBusy || error.code === 'UNAVAILABLE' || error.code === 'DEADLINE_EXCEEDED';
}
