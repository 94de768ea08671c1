/**
 * etcd's Txn. All comparisons, those of inner transactions included, see the store as it was before; then the chosen
 * branch is checked as a whole, and only then does anything change.
 */
import { compareBytes } from '../../base/batch.ts';
import type { ReadableRows } from '../../machine/state-machine.ts';
import type { KeyValue } from '../../wire/gen-store/etcd/kv.ts';
import { Compare_CompareResult as Wanted, Compare_CompareTarget as Target } from '../../wire/gen-store/etcd/rpc.ts';
import type {
  Compare,
  DeleteRangeRequest,
  DeleteRangeResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  RequestOp,
  ResponseOp,
  TxnRequest,
  TxnResponse,
} from '../../wire/gen-store/etcd/rpc.ts';
import type { Answers } from './answers.ts';
import { countOps } from '../checks.ts';
import type { Extents } from './deletions.ts';
import { Refusal } from '../errors.ts';
import { leaseOf, reserveKeys } from './leases.ts';
import { requireStorable } from './long-keys.ts';
import { Extent } from './marks.ts';
import { range, revisionHeader } from './range.ts';
import { boundsOf, eachKey, find, PAUSE_BYTES, stateOf, withValue } from './reading.ts';
import type { AnswerRows, Found, Readable } from './reading.ts';
import type { Bounds, KeyState } from './rows.ts';
import { PAGE } from '../steps.ts';
import type { Steps } from '../steps.ts';
import type { Writing } from './writing.ts';

/** After so many operations there is a pause. */
const PAUSE_OPS = 50;
const NOTHING = new Uint8Array(0);
const ABSENT: KeyState = { revision: 0, sub: 0, create: 0, version: 0, lease: 0n, size: 0 };

/** The branch that was chosen, and those of the transactions within it, by their places. */
interface Branch {
  readonly succeeded: boolean;
  readonly ops: readonly RequestOp[];
  readonly inner: readonly (Branch | undefined)[];
}

type Past = ReadonlyMap<RangeRequest, RangeResponse>;

/** What is found out before the first change. */
interface Plan {
  readonly past?: Past | undefined;
  /** Given if the deletions leave marks. */
  readonly extents?: Extents | undefined;
  /** Answers a range. Default: `range`. */
  readonly read?: (request: RangeRequest) => Steps<RangeResponse>;
}

/** From this version of commands on, ranges that name a revision are read before their transaction changes anything. */
const PAST_FIRST_VERSION = 6;

/**
 * A transaction in which nothing writes, in whatever depth. etcd sends inner ones through its log, where a mere reader
 * could hold up all writes.
 */
export function isReadOnly({ success, failure }: TxnRequest): boolean {
  return [...success, ...failure].every(({ request }) =>
    request?.$case === 'requestTxn' ? isReadOnly(request.value) : request?.$case === 'requestRange',
  );
}

/** Throws a Refusal before anything changes. `rows` are those of `changes`. */
export function* txn(
  rows: ReadableRows,
  now: Readable,
  request: TxnRequest,
  { changes, answers }: { readonly changes: Writing; readonly answers: Answers },
): Steps<TxnResponse> {
  // It keeps the whole log waiting, at every learner.
  const looked = answers.limited(rows, countOps(request));
  const branch = yield* choose(looked, now, request);
  check(looked, now, branch, changes.version);
  const { succeeded, responses } = yield* run(
    rows,
    now,
    branch,
    changes,
    yield* prepare(looked, branch, changes, answers),
  );
  return { header: revisionHeader(changes.revision), succeeded, responses };
}

/** The same for one that `isReadOnly`. `read` answers its ranges. */
export function* readOnlyTxn(
  rows: AnswerRows,
  now: Readable,
  request: TxnRequest,
  read: NonNullable<Plan['read']>,
): Steps<TxnResponse> {
  const branch = yield* choose(rows, now, request);
  check(rows, now, branch, Infinity);
  return yield* run(rows, now, branch, undefined, { read });
}

function* prepare(looked: AnswerRows, branch: Branch, writing: Writing, answers: Answers): Steps<Plan> {
  const { rows, head, version } = writing;
  const ops = opsOf(branch);
  const extents = yield* answers.takeFor(rows, looked, head, ops);
  const past = version >= PAST_FIRST_VERSION && ops.some(namesRevision) ? yield* readPast(rows, head, ops) : undefined;
  const leased: PutRequest[] = [];
  for (const { request } of ops)
    if (request?.$case === 'requestPut' && request.value.lease !== 0n) leased.push(request.value);
  if (leased.length > 0) yield* reserveKeys(writing, leased);
  return { past, extents };
}

export function* put(writing: Writing, request: PutRequest): Steps<PutResponse> {
  checkPut(writing.rows, writing.head, request, writing.version);
  if (request.lease !== 0n) yield* reserveKeys(writing, [request]);
  return putNow(writing, request);
}

/**
 * With `extents` it leaves a mark, and the answer lacks the deleted values: the learner that was asked reads them
 * later.
 */
export function* deleteRange(
  writing: Writing,
  request: DeleteRangeRequest,
  extents: Extents | undefined,
): Steps<DeleteRangeResponse> {
  const prevKvs: KeyValue[] = [];
  const bounds = boundsOf(request.key, request.rangeEnd);
  const deleted =
    extents === undefined
      ? yield* writing.deleteRange(bounds, request.prevKv ? prevKvs : undefined)
      : yield* markRange(writing, bounds, extents.get(request));
  return { header: revisionHeader(writing.revision), deleted: BigInt(deleted), prevKvs };
}

function* markRange(writing: Writing, bounds: Bounds, counted: Extent | undefined): Steps<number> {
  const { rows, head, revision } = writing;
  const extent = counted ?? new Extent();
  if (counted === undefined)
    yield* eachKey(rows, head, bounds, revision, ({ key }) => {
      extent.add(head, key);
    });
  writing.mark(extent, bounds);
  return extent.count;
}

function putNow(writing: Writing, request: PutRequest): PutResponse {
  const { key, ignoreValue, ignoreLease } = request;
  const before = ignoreValue || ignoreLease || request.prevKv ? find(writing.rows, writing.head, key) : undefined;
  const value = ignoreValue ? (before?.value ?? NOTHING) : request.value;
  writing.put(key, value, ignoreLease ? (before?.lease ?? 0n) : request.lease);
  return { header: revisionHeader(writing.revision), prevKv: request.prevKv ? before : undefined };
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
  return { succeeded, ops, inner };
}

/** All operations that will be done, in whatever depth. */
function opsOf({ ops, inner }: Branch): readonly RequestOp[] {
  let all = ops;
  for (const within of inner) if (within !== undefined) all = all.concat(opsOf(within));
  return all;
}

function namesRevision({ request }: RequestOp): boolean {
  return request?.$case === 'requestRange' && request.value.revision > 0n;
}

function check(rows: ReadableRows, now: Readable, { ops, inner }: Branch, version: number): void {
  for (const [at, { request }] of ops.entries()) {
    if (request?.$case === 'requestPut') checkPut(rows, now, request.value, version);
    if (request?.$case === 'requestRange' && request.value.revision !== 0n) {
      const { revision: wanted } = request.value;
      if (wanted > now.revision) throw new Refusal('mvcc: required revision is a future revision');
      // A negative one, which means the present elsewhere, is below the first compaction here.
      if (wanted < now.compacted) throw new Refusal('mvcc: required revision has been compacted');
    }
    const within = inner[at];
    if (within !== undefined) check(rows, now, within, version);
  }
}

/**
 * The answers to the ranges that name a revision, which the transaction's changes cannot alter. After the changes, each
 * range would read the events of all changed keys, with their values, and no limit has counted those.
 */
function* readPast(rows: ReadableRows, now: Readable, ops: readonly RequestOp[]): Steps<Past> {
  const past = new Map<RangeRequest, RangeResponse>();
  for (const { request } of ops) {
    if (request?.$case !== 'requestRange' || request.value.revision <= 0n) continue;
    past.set(request.value, yield* range(rows, now, request.value));
    yield;
  }
  return past;
}

/** `since`: the work since the last pause, of all levels together; 1 is enough for the next. */
function* run(
  rows: ReadableRows,
  now: Readable,
  { succeeded, ops, inner }: Branch,
  writing: Writing | undefined,
  plan: Plan,
  since = { read: 0 },
): Steps<TxnResponse> {
  const responses: ResponseOp[] = [];
  for (const [at, { request }] of ops.entries()) {
    if (at % PAUSE_OPS === PAUSE_OPS - 1 || rows.isTimeToPause?.() === true) yield;
    const within = inner[at];
    if (within !== undefined) {
      const value = yield* run(rows, now, within, writing, plan, since);
      responses.push({ response: { $case: 'responseTxn', value } });
    } else if (request?.$case === 'requestRange') {
      const present = writing?.now ?? now;
      const early = plan.past?.get(request.value);
      const value =
        early === undefined
          ? yield* plan.read?.(request.value) ?? range(rows, present, request.value)
          : { ...early, header: revisionHeader(present.revision) };
      responses.push({ response: { $case: 'responseRange', value } });
      // Each range may be too short for a pause of its own.
      since.read += value.kvs.reduce((sum, kv) => sum + kv.value.length / PAUSE_BYTES, Number(value.count) / PAGE);
      if (since.read < 1) continue;
      since.read = 0;
      yield;
    } else if (request?.$case === 'requestPut' && writing !== undefined)
      responses.push({ response: { $case: 'responsePut', value: putNow(writing, request.value) } });
    else if (request?.$case === 'requestDeleteRange' && writing !== undefined)
      responses.push({
        response: { $case: 'responseDeleteRange', value: yield* deleteRange(writing, request.value, plan.extents) },
      });
  }
  // Only the outermost answer says the revision.
  return { header: revisionHeader(0), succeeded, responses };
}

/** Whether every key of the range is as wanted. One that is absent compares as 0; its value never compares. */
function* holds(rows: AnswerRows, now: Readable, compare: Compare): Steps<boolean> {
  const { target } = compare;
  const found: Found[] = [];
  yield* eachKey(rows, now, boundsOf(compare.key, compare.rangeEnd), now.revision, (each) => {
    rows.hold?.(each.key.length);
    found.push(each);
  });
  if (found.length === 0) return target !== Target.VALUE && isAsWanted(compare, ABSENT, NOTHING);
  let bytes = 0;
  for (const each of found) {
    if (target === Target.VALUE) rows.expectValue?.(each.state.size);
    const value = target === Target.VALUE ? withValue(rows, each).value : NOTHING;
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

/** How the key's value compares with the given one, which counts as 0 or empty if it belongs to another target. */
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
