/**
 * etcd's `Txn`. All comparisons, including those of nested transactions, see the store as it was before the
 * transaction. The chosen branch is then validated as a whole (`limits.ts`) before anything changes.
 */
import { compareBytes } from '#shared/base/batch.ts';
import { Compare_CompareResult as Wanted, Compare_CompareTarget as Target } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { Compare, RequestOp, TxnRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { keyRangeOf } from './bounds.ts';
import type { KeyState } from './events.ts';
import type { Reader } from './reader.ts';
import { PAGE, Pace } from './steps.ts';
import type { Steps } from './steps.ts';
import type { Writer } from './writer.ts';

/** The operations that the comparisons of a transaction have chosen. */
export interface Branch {
  readonly succeeded: boolean;
  readonly operations: readonly Operation[];
}

export interface Operation {
  readonly request: RequestOp['request'];
  /** The chosen branch, if the operation is a transaction. */
  readonly inner: Branch | undefined;
  /**
   * The number of events that the transaction had written before and after this operation. The response is read from
   * those places in the history.
   */
  before: number;
  after: number;
}

/**
 * Called for each key that a comparison examines, with the size of its value if that is compared, and otherwise 0. It
 * may throw a Refusal.
 */
export type Look = (valueBytes: number) => void;

const NO_VALUE = new Uint8Array(0);
const ABSENT: KeyState = { revision: 0, sub: 0, create: 0, version: 0, lease: 0n, size: 0 };

/** Whether nothing in the transaction writes, at any depth. Such a transaction needs no command. */
export function isReadOnly({ success, failure }: TxnRequest): boolean {
  return [...success, ...failure].every(({ request }) =>
    request?.$case === 'requestTxn' ? isReadOnly(request.value) : request?.$case === 'requestRange',
  );
}

export function* chooseBranch(reader: Reader, request: TxnRequest, look?: Look): Steps<Branch> {
  let succeeded = true;
  for (const compare of request.compare) succeeded &&= yield* holds(reader, compare, look);
  const operations: Operation[] = [];
  for (const { request: each } of succeeded ? request.success : request.failure) {
    const inner = each?.$case === 'requestTxn' ? yield* chooseBranch(reader, each.value, look) : undefined;
    operations.push({ request: each, inner, before: 0, after: 0 });
  }
  return { succeeded, operations };
}

/** The puts, deletions and ranges of a branch and of its inner branches, in the order in which they run. */
export function flatten({ operations }: Branch): readonly Operation[] {
  if (operations.every(({ inner }) => inner === undefined)) return operations;
  return operations.flatMap((operation) => (operation.inner === undefined ? operation : flatten(operation.inner)));
}

/**
 * Runs the puts and deletions. Ranges are skipped: they change nothing, so only the responding learner reads them,
 * afterwards.
 */
export function* runOperations(writer: Writer, operations: readonly Operation[]): Steps<void> {
  for (const operation of operations) {
    const { request } = operation;
    operation.before = writer.changes;
    if (request?.$case === 'requestPut') writer.put(request.value);
    else if (request?.$case === 'requestDeleteRange') yield* writer.deleteRange(keyRangeOf(request.value));
    operation.after = writer.changes;
  }
}

/**
 * Whether the comparison holds for every key in its range. For an absent key, numeric targets count as 0, and a value
 * comparison always fails.
 */
function* holds(reader: Reader, compare: Compare, look: Look | undefined): Steps<boolean> {
  const readsValue = compare.target === Target.VALUE;
  const pace = new Pace();
  let isEmpty = true;
  for (const page of reader.pages(keyRangeOf(compare))) {
    for (const { state } of page) {
      isEmpty = false;
      look?.(readsValue ? state.size : 0);
      if (!isAsWanted(compare, state, readsValue ? reader.lendValue(state) : NO_VALUE)) return false;
      if (pace.isPauseAfter(readsValue ? state.size : 0)) yield;
    }
    // Count work even for an empty page, because scanning deleted keys takes time too.
    if (compare.rangeEnd.length > 0 && pace.isPauseAfter(0, PAGE / 10)) yield;
  }
  return !isEmpty || (!readsValue && isAsWanted(compare, ABSENT, NO_VALUE));
}

function isAsWanted(compare: Compare, state: KeyState, value: Uint8Array): boolean {
  const order = orderOf(compare, state, value);
  switch (compare.result) {
    case Wanted.EQUAL:
      return order === 0;
    case Wanted.NOT_EQUAL:
      return order !== 0;
    case Wanted.GREATER:
      return order > 0;
    case Wanted.LESS:
      return order < 0;
    default:
      return true;
  }
}

/**
 * Compares the key's target field with the operand, and returns a negative, zero or positive number. An operand of the
 * wrong type counts as 0 or empty.
 */
function orderOf({ target, targetUnion }: Compare, state: KeyState, value: Uint8Array): number {
  const compareWith = (name: 'version' | 'createRevision' | 'modRevision' | 'lease', own: number | bigint): number => {
    const wanted = targetUnion?.$case === name ? targetUnion.value : 0n;
    return own < wanted ? -1 : own > wanted ? 1 : 0;
  };
  switch (target) {
    case Target.VALUE:
      return compareBytes(value, targetUnion?.$case === 'value' ? targetUnion.value : NO_VALUE);
    case Target.VERSION:
      return compareWith('version', state.version);
    case Target.CREATE:
      return compareWith('createRevision', state.create);
    case Target.MOD:
      return compareWith('modRevision', state.revision);
    case Target.LEASE:
      return compareWith('lease', state.lease);
    default:
      return 0;
  }
}
