/** Errors as etcd's clients know them: by exact texts. What ours said goes along in a trailer, for people. */
import { SynodError } from '../../../shared/base/errors.ts';
import { Refusal } from '../../../shared/kv/errors.ts';
import { codeNumber, statusOf } from '../../../shared/wire/status.ts';
import type { Status } from '../../../shared/wire/status.ts';

const CAUSE_TRAILER = 'synod-cause';

/** Clients try again elsewhere after this one, but do not repeat what may have changed something. */
const LATE = { code: codeNumber('UNAVAILABLE'), details: 'etcdserver: request timed out' };

/** This learner has done nothing for the call, and another one may. `said`: the words that clients of etcd act on. */
export class Unserved extends SynodError {
  readonly said: string;

  constructor(said: string, why: string) {
    super('UNAVAILABLE', why);
    this.said = said;
  }
}

export function noLeader(why: string): Unserved {
  return new Unserved('etcdserver: no leader', why);
}

export function storeStatusOf(error: SynodError): Status {
  const status = statusOf(error);
  const known = knownAs(error);
  if (known === undefined) return status;
  // Headers are ASCII.
  const cause = status.details.replaceAll(/[^\x20-\x7e]/g, '?');
  return { ...known, trailers: { ...status.trailers, [CAUSE_TRAILER]: cause } };
}

/** Undefined for an error that says itself what etcd would, or that no client of etcd can get. */
function knownAs(error: SynodError): Pick<Status, 'code' | 'details'> | undefined {
  if (error instanceof Refusal) return undefined;
  if (error instanceof Unserved) return { code: LATE.code, details: error.said };
  switch (error.code) {
    case 'UNAVAILABLE':
    case 'DEADLINE_EXCEEDED':
    case 'ABORTED':
    case 'FAILED_PRECONDITION':
    case 'NOT_FOUND':
      return LATE;
    case 'RESOURCE_EXHAUSTED':
      // etcd says so only of what it has not done, and clients repeat that.
      if (error.outcome !== 'none') return LATE;
      return { code: codeNumber('RESOURCE_EXHAUSTED'), details: 'etcdserver: too many requests' };
    case 'PERMISSION_DENIED':
    case 'UNAUTHENTICATED':
    case 'OUT_OF_RANGE':
      // Clients of etcd conclude from these that nothing was done. But a compaction may also end the answer to a change.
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

/** An error of a call that has changed something already: whatever became of the rest, the call had an effect (R15). */
export function afterChange(error: unknown): unknown {
  return error instanceof SynodError ? new SynodError(error.code, error.message, 'unknown', error) : error;
}
