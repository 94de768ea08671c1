/**
 * Maps Synod's errors to the exact texts that etcd clients match on. The original message is sent in this trailer, for
 * debugging.
 */
import { SynodError } from '#shared/base/errors.ts';
import { Refusal } from '#shared/kv/errors.ts';
import { codeNumber, statusOf } from '#shared/wire/status.ts';
import type { Status } from '#shared/wire/status.ts';

const CAUSE_TRAILER = 'synod-cause';

/**
 * etcd's timeout error. Clients then try another endpoint, but do not retry a request that may have changed something.
 */
const LATE = { code: codeNumber('UNAVAILABLE'), details: 'etcdserver: request timed out' };

/**
 * This learner has done nothing for the call, and another one may be able to serve it. `etcdText` is the message that
 * etcd clients match on.
 */
export class Unserved extends SynodError {
  readonly etcdText: string;

  constructor(said: string, why: string) {
    super('UNAVAILABLE', why);
    this.etcdText = said;
  }
}

export function noLeader(why: string): Unserved {
  return new Unserved('etcdserver: no leader', why);
}

export function storeStatusOf(error: SynodError): Status {
  const status = statusOf(error);
  const known = toEtcdStatus(error);
  if (known === undefined) return status;
  // Replace other characters, because trailers must be printable ASCII.
  const cause = status.details.replaceAll(/[^\x20-\x7e]/g, '?');
  return { ...known, trailers: { ...status.trailers, [CAUSE_TRAILER]: cause } };
}

/**
 * Returns the status that etcd would give for this error. Undefined if the error already has etcd's wording, or needs
 * no translation.
 */
function toEtcdStatus(error: SynodError): Pick<Status, 'code' | 'details'> | undefined {
  if (error instanceof Refusal) return undefined;
  if (error instanceof Unserved) return { code: LATE.code, details: error.etcdText };
  switch (error.code) {
    case 'UNAVAILABLE':
    case 'DEADLINE_EXCEEDED':
    case 'ABORTED':
    case 'FAILED_PRECONDITION':
    case 'NOT_FOUND':
      return LATE;
    case 'RESOURCE_EXHAUSTED':
      // etcd reports "too many requests" only for a request without effect, and clients retry it. So any other outcome
      // becomes a timeout.
      if (error.outcome !== 'none') return LATE;
      return { code: codeNumber('RESOURCE_EXHAUSTED'), details: 'etcdserver: too many requests' };
    case 'PERMISSION_DENIED':
    case 'UNAUTHENTICATED':
    case 'OUT_OF_RANGE':
      // etcd clients take these codes to mean that nothing was done. Report a timeout if a change may have happened, as
      // when a compaction interrupts its response.
      return error.outcome === 'none' ? undefined : LATE;
    case 'DATA_LOSS':
      return { code: codeNumber('DATA_LOSS'), details: 'etcdserver: corrupt cluster' };
    default:
      return undefined;
  }
}

export function cancelled(): SynodError {
  return new SynodError('CANCELLED', 'the client has left');
}

export function logStopped(): SynodError {
  return new SynodError('UNAVAILABLE', 'the log of the store is stopped at this learner');
}

export function unsupported(what: string): SynodError {
  return new SynodError('UNIMPLEMENTED', what);
}

/** R15: gives an error the outcome `unknown`, for a call that failed after it had already changed something. */
export function afterChange(error: unknown): unknown {
  return error instanceof SynodError ? new SynodError(error.code, error.message, 'unknown', error) : error;
}
