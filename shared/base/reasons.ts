/** The causes of errors, as programs see them. docs/reference/errors.md is generated from these tables. */
import type { Code } from './codes.ts';

/**
 * Why a request failed, such as `log-stopped`, `request-id-reused` or `no-space`. Every error has one. Messages are for
 * people and may be reworded, so code looks only at reasons. docs/reference/errors.md lists them.
 */
export type Reason = SentReason | keyof typeof CLIENT_REASONS | GeneralReason;
type SentReason = keyof typeof LOG_REASONS | keyof typeof MACHINE_REASONS | keyof typeof CALLER_REASONS | StoreReason;
type StoreReason = keyof typeof STORE_REASONS;
type GeneralReason = (typeof GENERAL_REASONS)[Code][0];

export const LOG_REASONS = {
  'no-such-log': 'A linearizable call found that the log does not exist. Its first proposal creates it.',
  'log-ended': 'An operator has ended the log. Its name cannot be used again.',
  'log-stopped': 'The log is stopped at the member that answered. It may go on at other learners.',
  'log-incomplete': 'The learner lacks values of the log. Ask another one.',
  'values-dropped': 'The slots or events that were asked for are no longer kept.',
  'value-too-large': 'The value has more than 1.5 MiB.',
  'too-many-logs': 'The cluster has as many logs as it may. Use one that exists, or end some.',
  'not-a-decree': 'A decree was proposed to a log that is a sequence.',
  'not-chosen': 'The value was not chosen in time. It may still be, if the outcome is unknown.',
  'no-quorum': 'Too few acceptors answered a read.',
  'led-elsewhere': 'Another proposer leads the log. `synod-leader` names it.',
  'shutting-down': 'The member is stopping. Ask another one.',
  'request-id-reused': 'The request id was used for other bytes. These had no effect.',
  'too-many-request-ids': 'The log has no room for another request id until older ones expire.',
  'session-unknown': 'The session was never opened in this log.',
  'session-expired': 'The session has expired. Open another one under a new key.',
  'below-window': 'The sequence number was acknowledged, so its answer is no longer kept.',
  'above-window': 'The sequence number is too far above the acknowledged one.',
  'sequence-reused': 'The sequence number was used for other bytes. These had no effect.',
  'out-of-order': 'The session is ordered, and an earlier number has not taken effect. Send both again, in order.',
} as const;

export const MACHINE_REASONS = {
  'no-such-machine': 'The learner has no state machine of this name.',
  'invalid-command': 'The state machine does not understand the command or the question.',
  'machine-failed': 'The state machine threw an error in `check` or `read`.',
  'result-too-large':
    'The command took effect in the slot that `synod-slot` names, but its result does not fit a message.',
  'result-not-kept': 'An earlier attempt took effect in the slot that `synod-slot` names, and its result is not kept.',
} as const;

export const CALLER_REASONS = {
  'other-cluster': 'The member belongs to another cluster than the request names.',
  'other-configuration': 'The member has another configuration of acceptors than the request names.',
  'other-protocol': 'The two members have builds with different protocol numbers.',
  'other-secret': "The caller lacks the cluster's secret.",
  'other-sender': 'The caller is not the member that the request names, or may not call this method.',
  'cluster-unconfirmed': 'The learner has heard no quorum since its start, so its cluster id may be mistyped.',
} as const;

/** etcd's protocol reports these errors as fixed messages, which `client/store/errors.ts` maps to reasons. */
export const STORE_REASONS = {
  compacted: 'The revision is compacted.',
  'future-revision': 'The store has not reached the revision.',
  'too-many-requests': 'The store is overloaded, or above its rate.',
  'message-too-large': 'The request or its answer does not fit a message.',
  'no-space': 'The store, a disk, or the journals of the acceptors are full.',
  'store-not-empty': 'Data can be installed only into an empty store.',
  'already-exists': 'The lease, user or role exists already.',
  'no-such-lease': 'The lease has ended, or never existed.',
  'no-election-leader': 'The election has no candidate.',
  'auth-disabled': 'Login is off in this store.',
  'auth-failed': 'The name or the password is wrong.',
  'user-required': 'Login is on in this store, and the call names no user.',
  'token-expired': 'The token is no longer valid. Log in again.',
  'permission-denied': "The store's user lacks the right.",
} as const;

/**
 * Reasons that a process determines locally. They are never sent, because the receiver would mistake them for problems
 * of its own connection.
 */
export const CLIENT_REASONS = {
  refused: 'The state machine refused the call with `tx.refuse`. Nothing has changed.',
  'connection-refused': 'Nobody listens at the address.',
  'name-not-found': "The host's name has no address, as with a pod that has not started.",
  'certificate-revoked': "The member's certificate is revoked.",
  'address-missing': 'This machine does not have the address to listen on.',
  'other-store': 'The store that answers is not the one that answered first.',
} as const;

/** The default reason for each code, used when an error has no specific reason. */
export const GENERAL_REASONS = {
  INVALID_ARGUMENT: ['invalid-request', 'The request can never succeed.'],
  OUT_OF_RANGE: ['out-of-range', 'A number lies outside what exists.'],
  NOT_FOUND: ['not-found', 'Something that the request names does not exist.'],
  ALREADY_EXISTS: ['name-taken', 'Something of this name exists already.'],
  PERMISSION_DENIED: ['not-allowed', 'The caller lacks the right.'],
  FAILED_PRECONDITION: ['wrong-state', 'Something must change before the request can succeed.'],
  RESOURCE_EXHAUSTED: ['overloaded', 'A limit or a queue is full. Send less, or try later.'],
  UNAVAILABLE: ['unavailable', 'The member cannot answer now. Ask another one.'],
  DEADLINE_EXCEEDED: ['timeout', 'The time of the call has run out.'],
  UNIMPLEMENTED: ['no-such-method', 'This port does not serve the method.'],
  ABORTED: ['interrupted', 'Something else came in between. Try again.'],
  CANCELLED: ['cancelled', 'The caller gave the call up.'],
  DATA_LOSS: ['damaged', 'Stored or sent data is damaged.'],
  INTERNAL: ['internal', 'The member or the connection has failed.'],
  UNAUTHENTICATED: ['unauthenticated', 'The caller is not known.'],
  UNKNOWN: ['other', 'The cause is only in the message.'],
} as const satisfies Record<Code, readonly [reason: string, meaning: string]>;

const GENERAL: ReadonlySet<Reason> = new Set(Object.values(GENERAL_REASONS).map(([reason]) => reason));
const SENT: ReadonlySet<string> = new Set(
  [LOG_REASONS, MACHINE_REASONS, CALLER_REASONS, STORE_REASONS].flatMap((table) => Object.keys(table)),
);

/** Whether the reason says more than the code of its error. */
export function isSpecific(reason: Reason | undefined): reason is Reason {
  return reason !== undefined && !GENERAL.has(reason);
}

/**
 * Parses a specific reason that was received from a member. Returns undefined for an unknown one, such as one from a
 * later release.
 */
export function parseReason(name: string | undefined): Reason | undefined {
  return name !== undefined && SENT.has(name) ? (name as SentReason) : undefined;
}

/**
 * Returns the reason to send to a caller: the error's own if it may be sent, and otherwise the general reason of its
 * code.
 */
export function reasonToSend({ code, reason }: { readonly code: Code; readonly reason?: Reason | undefined }): Reason {
  return parseReason(reason) ?? GENERAL_REASONS[code][0];
}
