/**
 * The errors with which a store refuses a request. etcd's clients recognize them by their text, so texts and gRPC codes
 * match etcd's exactly.
 */
import { SynodError } from '#shared/base/errors.ts';
import type { Code } from '#shared/base/errors.ts';

/** Maps each error text, without the prefix `etcdserver: `, to its gRPC code. */
export const REFUSALS = {
  'key is not provided': 'INVALID_ARGUMENT',
  'key not found': 'INVALID_ARGUMENT',
  'value is provided': 'INVALID_ARGUMENT',
  'lease is provided': 'INVALID_ARGUMENT',
  'too many operations in txn request': 'INVALID_ARGUMENT',
  'duplicate key given in txn request': 'INVALID_ARGUMENT',
  'invalid sort option': 'INVALID_ARGUMENT',
  'request is too large': 'INVALID_ARGUMENT',
  'mvcc: required revision has been compacted': 'OUT_OF_RANGE',
  'mvcc: required revision is a future revision': 'OUT_OF_RANGE',
  'mvcc: database space exceeded': 'RESOURCE_EXHAUSTED',
  'too many requests': 'RESOURCE_EXHAUSTED',
  'no leader': 'UNAVAILABLE',
  'not leader': 'FAILED_PRECONDITION',
  'bad leader transferee': 'FAILED_PRECONDITION',
  'member not found': 'NOT_FOUND',
  'given member URLs are invalid': 'INVALID_ARGUMENT',
  'member ID already exist': 'FAILED_PRECONDITION',
  'Peer URLs already exists': 'FAILED_PRECONDITION',
  're-configuration failed due to not enough started members': 'FAILED_PRECONDITION',
  'can only promote a learner member': 'FAILED_PRECONDITION',
  'can only promote a learner member which is in sync with leader': 'FAILED_PRECONDITION',
  'requested lease not found': 'NOT_FOUND',
  'lease already exists': 'FAILED_PRECONDITION',
  'too large lease TTL': 'OUT_OF_RANGE',
  'root user does not exist': 'FAILED_PRECONDITION',
  'root user does not have root role': 'FAILED_PRECONDITION',
  'user name already exists': 'FAILED_PRECONDITION',
  'user name is empty': 'INVALID_ARGUMENT',
  'user name not found': 'FAILED_PRECONDITION',
  'role name already exists': 'FAILED_PRECONDITION',
  'role name not found': 'FAILED_PRECONDITION',
  'role name is empty': 'INVALID_ARGUMENT',
  'authentication failed, invalid user ID or password': 'INVALID_ARGUMENT',
  'permission not given': 'INVALID_ARGUMENT',
  'permission denied': 'PERMISSION_DENIED',
  'role is not granted to the user': 'FAILED_PRECONDITION',
  'permission is not granted to the role': 'FAILED_PRECONDITION',
  'authentication is not enabled': 'FAILED_PRECONDITION',
  'invalid auth token': 'UNAUTHENTICATED',
  'invalid auth management': 'INVALID_ARGUMENT',
  'revision of auth store is old': 'INVALID_ARGUMENT',
  // Limits that etcd does not have.
  'too many keys on the lease': 'RESOURCE_EXHAUSTED',
  'too many leases': 'RESOURCE_EXHAUSTED',
  'too many users, roles and permissions': 'RESOURCE_EXHAUSTED',
  // Errors of the Install service, which etcd does not have either.
  'only root or an operator may install a state': 'PERMISSION_DENIED',
  'the store has keys': 'FAILED_PRECONDITION',
  'this install has ended, or another one has taken its place': 'FAILED_PRECONDITION',
  'the install exceeds the quota of the store, or the disk or memory of a learner': 'RESOURCE_EXHAUSTED',
  'the install names no step': 'INVALID_ARGUMENT',
  'a part of the install is missing': 'INVALID_ARGUMENT',
  'the install has a key twice': 'INVALID_ARGUMENT',
  'the install has a key without its lease': 'INVALID_ARGUMENT',
  'a record of the install is no key, lease, role or user': 'INVALID_ARGUMENT',
  'a revision or version of the install is out of range': 'INVALID_ARGUMENT',
} as const satisfies Readonly<Record<string, Code>>;

export type Reason = keyof typeof REFUSALS;

/** The error for a refused request. Such a request has changed nothing. */
export class Refusal extends SynodError {
  readonly text: Reason;

  constructor(reason: Reason) {
    super(REFUSALS[reason], `etcdserver: ${reason}`);
    this.text = reason;
  }
}
