/**
 * etcd's `Txn` for an old store. All comparisons, including those of nested transactions, see the store as it was
 * before the transaction. The chosen branch is then validated as a whole before anything changes.
 */
import { compareBytes } from '#shared/base/batch.ts';
import type { ReadableRows } from '#shared/machine/state-machine.ts';
import { Compare_CompareResult as Wanted, Compare_CompareTarget as Target } from '#shared/wire/gen-store/etcd/rpc.ts';
import type {
  Compare,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
} from '#shared/wire/gen-store/etcd/rpc.ts';
import { boundsOf } from '../bounds.ts';
import { countOps } from '../checks.ts';
import { Refusal } from '../errors.ts';
import type { KeyState } from '../events.ts';
import type { Steps } from '../steps.ts';
import type { Answers } from './answers.ts';
import type { Extents } from './deletions.ts';
import { leaseOf, reserveKeys } from './leases.ts';
import { requireStorable } from './long-keys.ts';
import { Extent } from './marks.ts';
import { range } from './range.ts';
import { eachKey, PAUSE_BYTES, readValue, stateOf } from './reading.ts';
import type { AnswerRows, Found, Readable } from './reading.ts';
import type { Writing } from './writing.ts';

/** The most operations between two pauses. */
const PAUSE_OPS = 50;
const NOTHING = new Uint8Array(0);
const ABSENT: KeyState = { revision: 0, sub: 0, create: 0, version: 0, lease: 0n, size: 0 };

/**
 * The chosen branch of a transaction. `inner` holds the chosen branch of each nested transaction, at the same index as
 * in `ops`.
 */
interface Branch {
  readonly ops: readonly RequestOp[];
  readonly inner: readonly (Branch | undefined)[];
}

/** From this version of commands on, ranges that name a revision are read before their transaction changes anything. */
const PAST_FIRST_VERSION = 6;

/** Applies a transaction. Any Refusal is thrown before the first change. */
export function* txn(writing: Writing, request: TxnRequest, answers: Answers): Steps<void> {
  const { rows, head, version } = writing;
  const looked = answers.limited(rows, countOps(request));
  const branch = yield* choose(looked, head, request);
  check(looked, head, branch, version);
  const ops = opsOf(branch);
  const extents = yield* answers.takeFor(rows, looked, head, ops);
  const leased: PutRequest[] = [];
  for (const { request: op } of ops) {
    if (op?.$case === 'requestPut' && op.value.lease !== 0n) leased.push(op.value);
    if (op?.$case === 'requestRange' && isReadFirst(op.value, version)) yield* range(rows, head, op.value);
  }
  if (leased.length > 0) yield* reserveKeys(writing, leased);
  yield* run(writing, branch, extents);
}

export function* put(writing: Writing, request: PutRequest): Steps<void> {
  checkPut(writing.rows, writing.head, request, writing.version);
  if (request.lease !== 0n) yield* reserveKeys(writing, [request]);
  putNow(writing, request);
}

/** Deletes a range. If `extents` is given, the deletion is a large one: it leaves a mark and reads no values. */
export function* deleteRange(writing: Writing, request: DeleteRangeRequest, extents: Extents | undefined): Steps<void> {
  const bounds = boundsOf(request.key, request.rangeEnd);
  if (extents === undefined) return yield* writing.deleteRange(bounds, request.prevKv);
  const { rows, head, revision } = writing;
  const extent = extents.get(request) ?? new Extent();
  if (!extents.has(request)) yield* eachKey(rows, head, bounds, revision, ({ key }) => extent.add(head, key));
  writing.mark(extent, bounds);
}

function putNow(writing: Writing, { key, value, lease, ignoreValue, ignoreLease, prevKv }: PutRequest): void {
  const before = ignoreValue || ignoreLease || prevKv ? stateOf(writing.rows, writing.head, key) : undefined;
  const previous = before === undefined ? NOTHING : readValue(writing.rows, before);
  writing.put(key, ignoreValue ? previous : value, ignoreLease ? (before?.lease ?? 0n) : lease);
}

function checkPut(rows: ReadableRows, now: Readable, request: PutRequest, version: number): void {
  const { key, lease, ignoreValue, ignoreLease } = request;
  requireStorable(version, key);
  if (lease !== 0n && leaseOf(rows, lease) === undefined) throw new Refusal('requested lease not found');
  if ((ignoreValue || ignoreLease) && stateOf(rows, now, key) === undefined) throw new Refusal('key not found');
}

function* choose(rows: ReadableRows, now: Readable, request: TxnRequest): Steps<Branch> {
  let succeeded = true;
  for (const compare of request.compare) succeeded &&= yield* holds(rows, now, compare);
  const ops = succeeded ? request.success : request.failure;
  const inner: (Branch | undefined)[] = [];
  for (const { request: op } of ops)
    inner.push(op?.$case === 'requestTxn' ? yield* choose(rows, now, op.value) : undefined);
  return { ops, inner };
}

/** Returns all operations of the chosen branch, including those of nested transactions. */
function opsOf({ ops, inner }: Branch): readonly RequestOp[] {
  let all = ops;
  for (const within of inner) if (within !== undefined) all = all.concat(opsOf(within));
  return all;
}

function isReadFirst({ revision }: RangeRequest, version: number): boolean {
  return version >= PAST_FIRST_VERSION && revision > 0n;
}

function check(rows: ReadableRows, now: Readable, { ops, inner }: Branch, version: number): void {
  for (const [at, { request }] of ops.entries()) {
    if (request?.$case === 'requestPut') checkPut(rows, now, request.value, version);
    if (request?.$case === 'requestRange' && request.value.revision !== 0n) {
      const { revision: wanted } = request.value;
      if (wanted > now.revision) throw new Refusal('mvcc: required revision is a future revision');
      // As in etcd, a negative revision counts as compacted here, although it means the current revision in a
      // standalone range.
      if (wanted < now.compacted) throw new Refusal('mvcc: required revision has been compacted');
    }
    const within = inner[at];
    if (within !== undefined) check(rows, now, within, version);
  }
}

function* run(writing: Writing, { ops, inner }: Branch, extents: Extents | undefined): Steps<void> {
  const { rows, version } = writing;
  for (const [at, { request }] of ops.entries()) {
    if (at % PAUSE_OPS === PAUSE_OPS - 1 || rows.isTimeToPause?.() === true) yield;
    const within = inner[at];
    if (within !== undefined) yield* run(writing, within, extents);
    else if (request?.$case === 'requestPut') putNow(writing, request.value);
    else if (request?.$case === 'requestDeleteRange') yield* deleteRange(writing, request.value, extents);
    else if (request?.$case === 'requestRange' && !isReadFirst(request.value, version))
      yield* range(rows, writing.now, request.value);
  }
}

/**
 * Whether the comparison holds for every key in its range. For an absent key, numeric targets count as 0, and a value
 * comparison always fails.
 */
function* holds(rows: AnswerRows, now: Readable, compare: Compare): Steps<boolean> {
  const { target } = compare;
  const found: Found[] = [];
  yield* eachKey(rows, now, boundsOf(compare.key, compare.rangeEnd), now.revision, (each) => {
    rows.hold?.();
    found.push(each);
  });
  if (found.length === 0) return target !== Target.VALUE && isAsWanted(compare, ABSENT, NOTHING);
  let bytes = 0;
  for (const each of found) {
    if (target === Target.VALUE) rows.expectValue?.(each.state.size);
    const value = target === Target.VALUE ? readValue(rows, each.state) : NOTHING;
    if (!isAsWanted(compare, each.state, value)) return false;
    bytes += value.length;
    if (bytes < PAUSE_BYTES) continue;
    bytes = 0;
    yield;
  }
  return true;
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
  const number = (name: 'version' | 'createRevision' | 'modRevision' | 'lease', own: number | bigint): number => {
    const wanted = targetUnion?.$case === name ? targetUnion.value : 0n;
    return own < wanted ? -1 : own > wanted ? 1 : 0;
  };
  switch (target) {
    case Target.VALUE:
      return compareBytes(value, targetUnion?.$case === 'value' ? targetUnion.value : NOTHING);
    case Target.VERSION:
      return number('version', state.version);
    case Target.CREATE:
      return number('createRevision', state.create);
    case Target.MOD:
      return number('modRevision', state.revision);
    case Target.LEASE:
      return number('lease', state.lease);
    default:
      return 0;
  }
}
