/**
 * Why a request failed, where the gRPC code is too coarse for a program that must decide what to do next. Messages are
 * for people and may be reworded; code looks only at reasons, such as `log-stopped`, `other-cluster`, `compacted`,
 * `no-space` or `too-many-requests`.
 */
export type Reason = (typeof SENT)[number] | LocalReason;

/** These travel from a member to its caller. */
const SENT = [
  // The caller and the member do not belong together (R7).
  'other-cluster',
  'other-configuration',
  'other-protocol',
  'other-secret',
  'other-sender',

  // Of logs.
  'no-such-log',
  /** The log is stopped at the learner that answered, and may go on at others (R11). */
  'log-stopped',
  /** The learner that answered lacks values of the log, which others may have. */
  'log-incomplete',
  /** The learner has heard no quorum since its start, so its cluster id may be mistyped. */
  'cluster-unconfirmed',

  // Of stores. etcd's protocol has these as fixed sentences, which `client/store/errors.ts` translates.
  'compacted',
  'future-revision',
  'too-many-requests',
  'message-too-large',
  'no-space',
  'store-not-empty',
  /** A lease, a user or a role. */
  'already-exists',
  'no-such-lease',
  'no-election-leader',
  'auth-disabled',
  'auth-failed',
  'user-required',
  'token-expired',
  'permission-denied',
] as const;

/** What a process finds out by itself. From a member, these would be about that member's own connections. */
type LocalReason =
  /** Nobody listens at the address, which proves that the process is gone. */
  | 'connection-refused'
  /** The host's name has no address, as that of a pod which has not started. */
  | 'name-not-found'
  | 'certificate-revoked'
  /** This machine does not have the address to listen on, or not yet. */
  | 'address-missing'
  /** The store that answers is not the one that answered first. */
  | 'other-store';

/** A reason as it came over the wire. One that only a later release knows is no reason here. */
export function reasonOf(name: string | undefined): Reason | undefined {
  return SENT.find((reason) => reason === name);
}
