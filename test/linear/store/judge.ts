/**
 * Checks a store's history using its revisions. Every response names a revision and every revision is one write, so the
 * order of the calls is known without a search. The model must give the same responses in that order, and the order
 * must agree with real time. The changes come from watches of all keys, and each must have been requested exactly once.
 */
import type { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import type { PutRequest, RangeRequest, TxnRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { StoreHistory, StoreOperation, StoreRequest, StoreResponse, CallResult } from './history.ts';
import { LEASE_OVER, LeaseJudge } from './leases.ts';
import { StoreModel, text } from './model.ts';
import type { Change } from './model.ts';
import { pairs } from './pairs.ts';
import { Seen } from './seen.ts';
import { eventOf, nextOf, whyNot } from './watched.ts';

/** Returns descriptions of all violations in the history; empty if there are none. */
export function judgeStore(history: StoreHistory): string[] {
  const judge = new StoreJudge(history);
  judge.run();
  return judge.faults;
}

const COMPACTED = 'mvcc: required revision has been compacted';
const FUTURE = 'mvcc: required revision is a future revision';

type Answer = Extract<CallResult, { readonly kind: 'answer' }>;

class StoreJudge {
  readonly faults: string[] = [];
  readonly #history: StoreHistory;
  readonly #model = new StoreModel();
  readonly #seen = new Seen();
  readonly #seenAt = new Map<number, Seen>();
  readonly #leases: LeaseJudge;
  /** The calls whose response reports a change, by revision. */
  readonly #changing = new Map<number, StoreOperation>();
  /** The answered calls that changed no key, by the revision in their response. */
  readonly #looking = new Map<number, StoreOperation[]>();
  /** The calls that put a value, keyed by that value. */
  readonly #owners = new Map<string, StoreOperation>();
  readonly #compactions: StoreOperation[] = [];
  readonly #ofLines: readonly StoreOperation[];
  /** The revision in which each write took effect, whether or not its client got a response. */
  readonly #effects = new Map<StoreOperation, number>();
  /**
   * For each revision that only deleted keys and has no known cause: the calls with an unknown outcome that could have
   * caused it.
   */
  readonly #deletions = new Map<number, readonly StoreOperation[]>();

  constructor(history: StoreHistory) {
    this.#history = history;
    this.#ofLines = history.operations.filter(({ request: { $case } }) => $case === 'lock' || $case === 'unlock');
    this.#leases = new LeaseJudge(history.operations, this.#seen);
    for (const operation of history.operations) this.#file(operation);
    for (const { heard } of history.watches)
      for (const { learner, atMs, heard: each } of heard)
        if (each.kind !== 'compacted') this.#saw(learner, atMs, each.revision);
    for (const { request } of history.operations)
      if (request.$case === 'leaseGrant') this.#model.leases.set(request.value.ID, request.value.TTL);
  }

  run(): void {
    const last = this.#seen.before(Infinity);
    this.#look(1);
    for (let revision = 2; revision <= last; revision++) {
      this.#change(revision);
      this.#look(revision);
    }
    for (const revision of unpaired(this.#deletions))
      this.#fault(`revision ${revision} deleted keys, and every call that could have done so is spent`);
    this.#watch();
    this.#compare();
    for (const operation of this.#history.operations) this.#compact(operation);
    this.#finish();
    for (const { lock, read, replaced } of this.#history.locked)
      if (read !== replaced)
        this.#fault(
          `two had the lock ${lock}: one read a key as of revision ${read}, and replaced that of revision ${replaced}`,
        );
    this.faults.push(...this.#leases.faults());
  }

  #fault(sentence: string): void {
    this.faults.push(`store: ${sentence}`);
  }

  #saw(learner: number, atMs: number, revision: number): void {
    const here = this.#seenAt.get(learner) ?? new Seen();
    this.#seenAt.set(learner, here);
    for (const seen of [this.#seen, here]) seen.add(atMs, revision);
  }

  #file(operation: StoreOperation): void {
    const { learner, request, returnedMs, told } = operation;
    for (const { value } of putsOf(request)) this.#owners.set(text(value), operation);
    if (request.$case === 'compaction') this.#compactions.push(operation);
    if (told.kind !== 'answer') return;
    const { revision, response } = told;
    this.#saw(learner, returnedMs, revision);
    if (!hasChanged(response)) {
      const others = this.#looking.get(revision) ?? [];
      this.#looking.set(revision, others);
      others.push(operation);
      return;
    }
    if (this.#changing.has(revision)) this.#fault(`two calls were told that they made revision ${revision}`);
    this.#changing.set(revision, operation);
  }

  // ── changes ────────────────────────────────────────────────────────────────────────────────────────────────────────────

  #change(revision: number): void {
    const changes = this.#history.changes.get(revision);
    if (changes === undefined) this.#fault(`no watch of all keys was told what changed in revision ${revision}`);
    else {
      const [put] = changes.flatMap(({ kv }) => kv ?? []);
      const owner = this.#changing.get(revision) ?? (put === undefined ? undefined : this.#owners.get(text(put.value)));
      if (owner !== undefined) this.#check(revision, changes, owner);
      else if (!this.#isOfLine(revision, changes) && !this.#isEndOfLease(revision, changes))
        this.#suspect(revision, changes);
    }
    this.#model.take(changes ?? []);
  }

  /**
   * Checks a revision against the call that caused it, which was identified by its response or by the value that it
   * put.
   */
  #check(revision: number, changes: readonly Change[], operation: StoreOperation): void {
    const { request, told } = operation;
    const before = this.#effects.get(operation);
    if (before !== undefined) this.#fault(`one call took effect in revisions ${before} and ${revision}`);
    this.#effects.set(operation, revision);
    if (told.kind === 'answer' && told.revision !== revision)
      this.#fault(`a call took effect in revision ${revision}, and was told ${told.revision}`);
    if (told.kind === 'refusal' || (told.kind === 'failure' && told.outcome === 'none'))
      this.#fault(`a call took effect in revision ${revision}, and its client was told that it had no effect`);
    if (request.$case === 'range' || request.$case === 'lock' || request.$case === 'unlock') return;
    const { result, changes: expected } = this.#model.preview(request);
    if (told.kind === 'answer') this.#same(operation, told, result.response ?? result.error);
    if (listed(changes) !== listed(expected))
      this.#fault(`revision ${revision} changed ${listed(changes)}, and its call asked for ${listed(expected)}`);
    this.#inTime(operation, revision, 1);
  }

  /**
   * Handles a revision that no response or value attributes to a call. It must match a deletion or transaction with an
   * unknown outcome.
   */
  #suspect(revision: number, changes: readonly Change[]): void {
    const suspects = this.#history.operations.filter(
      ({ request, told, calledMs }) =>
        told.kind === 'failure' &&
        told.outcome === 'unknown' &&
        (request.$case === 'deleteRange' || request.$case === 'txn') &&
        this.#seen.before(calledMs) < revision &&
        calledMs < this.#seen.first(revision) &&
        listed(this.#model.preview(request).changes) === listed(changes),
    );
    if (suspects.length > 0) this.#deletions.set(revision, suspects);
    else this.#fault(`revision ${revision} changed ${listed(changes)}, which nobody asked for`);
  }

  /** Whether the revision deletes exactly the keys of one lease. If so, records that the lease has ended. */
  #isEndOfLease(revision: number, changes: readonly Change[]): boolean {
    const { keys, leases } = this.#model;
    const gone = changes.map(({ key, kv }) => (kv === undefined ? keys.get(key)?.lease : undefined));
    const [lease = 0n] = gone;
    if (lease === 0n || gone.some((each) => each !== lease) || keysOf(keys, lease).length !== gone.length) return false;
    leases.delete(lease);
    this.#leases.ended(lease, revision);
    return true;
  }

  /** Whether the revision creates or deletes a key in a lock's queue, on behalf of a lock or unlock call. */
  #isOfLine(revision: number, [change, ...others]: readonly Change[]): boolean {
    if (change === undefined || others.length > 0) return false;
    const { key, kv } = change;
    return this.#ofLines.some(({ request, told, calledMs }) => {
      if (calledMs > this.#seen.first(revision)) return false;
      if (request.$case === 'unlock') return kv === undefined && text(request.value.key) === key;
      if (request.$case !== 'lock' || placeOf(request.value) !== key) return false;
      if (kv === undefined) return told.kind !== 'answer';
      if (told.kind === 'failure' && told.outcome === 'none')
        this.#fault(`${key} took its place in revision ${revision}, and its client was told that it had no effect`);
      return kv.value.length === 0 && kv.lease === request.value.lease;
    });
  }

  // ── answers ────────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Checks the responses at this revision that changed no key. */
  #look(revision: number): void {
    const { keys } = this.#model;
    for (const operation of this.#looking.get(revision) ?? []) {
      const { request } = operation;
      const told = operation.told as Answer;
      if (request.$case === 'range') this.#same(operation, told, this.#read(request.value, revision));
      if (request.$case === 'txn' || request.$case === 'deleteRange') {
        const { response, error } = this.#model.preview(request).result;
        this.#same(operation, told, response ?? error);
      }
      if (request.$case === 'lock') {
        const line = [...keys].filter(([key]) => key.startsWith(`${text(request.value.name)}/`));
        const [first] = line.sort(([, a], [, b]) => Number(a.createRevision - b.createRevision));
        const place = placeOf(request.value);
        if (keys.has(place) && first?.[0] !== place)
          this.#fault(`${place} was told that it has the lock, and ${String(first?.[0])} came before it`);
      }
      if (request.$case === 'leaseRevoke' && keysOf(keys, request.value.ID).length > 0)
        this.#fault(`lease ${request.value.ID} was revoked, and still has keys in revision ${revision}`);
      this.#inTime(operation, revision, 0);
    }
  }

  #read(request: RangeRequest, revision: number): StoreResponse | string {
    // Compaction is checked separately in `#compact`, because it has no revision of its own.
    if (request.revision > revision) return 'a refusal';
    return { $case: 'range', value: this.#model.range(request, { revision, compacted: -1 }) };
  }

  #same({ learner, request }: StoreOperation, { revision, response }: Answer, expected: StoreResponse | string): void {
    if (shown(response) !== shown(expected))
      this.#fault(
        `learner ${learner} answers a ${request.$case} as of revision ${revision} with ${shown(response)}, not with ${shown(expected)}`,
      );
  }

  /**
   * Checks real-time order: a call's revision must be at least that of anything seen before it began, and greater for a
   * write (`later` is 1). For a serializable read, only the same learner's responses count.
   */
  #inTime({ learner, request, calledMs }: StoreOperation, revision: number, later: 0 | 1): void {
    const isLocal = isSerializable(request);
    const known = (isLocal ? this.#seenAt.get(learner) : this.#seen)?.before(calledMs) ?? 1;
    if (revision < known + later)
      this.#fault(
        `a ${request.$case} at learner ${learner} has revision ${revision}, and ${known} was known ${isLocal ? 'there ' : ''}before it began`,
      );
  }

  /**
   * Checks a call's outcome against compactions. A compaction has no revision of its own, so it may have taken effect
   * at any time between its call and its response.
   */
  #compact({ request, calledMs, returnedMs, told }: StoreOperation): void {
    const mayBe = this.#compacted((each) => each.request !== request && each.calledMs < returnedMs);
    const isSure = this.#compacted((each) => each.told.kind === 'answer' && each.returnedMs < calledMs);
    const asked = oldestIn(request);
    // Transactions are exempt, because the old revision may be in the branch that did not run.
    if (told.kind === 'answer' && asked < isSure && request.$case !== 'txn' && !isSerializable(request))
      this.#fault(`a ${request.$case} of revision ${asked} was answered after a compaction at ${isSure}`);
    if (told.kind !== 'refusal' || LEASE_OVER.has(told.reason)) return;
    const isRight =
      (told.reason === COMPACTED && asked < mayBe + (request.$case === 'compaction' ? 1 : 0)) ||
      (told.reason === FUTURE && isSerializable(request));
    if (!isRight) this.#fault(`a ${request.$case} was refused: ${told.reason}`);
  }

  /** Returns the greatest revision among the compactions that `counts` selects, or -1. */
  #compacted(counts: (operation: StoreOperation) => boolean): number {
    const revisions = this.#compactions.filter(counts).map(({ request }) => oldestIn(request));
    return Math.max(-1, ...revisions);
  }

  // ── watches and copies ─────────────────────────────────────────────────────────────────────────────────────────────────

  #watch(): void {
    this.#model.compacted = this.#compacted(() => true);
    for (const { name, key, end, heard } of this.#history.watches) {
      let next = 0;
      for (const { learner, from, heard: each } of heard) {
        const watch = { key, end, from, next: next === 0 ? from : next };
        const fault = whyNot(this.#model, watch, each);
        if (fault !== undefined) this.#fault(`${name}: learner ${learner} ${fault}`);
        next = nextOf(watch, each);
      }
    }
  }

  /** Checks that all leases expired after the clients stopped, and that their keys were deleted. */
  #finish(): void {
    const left = new Set(this.#history.leases);
    for (const lease of left) this.#fault(`lease ${lease} does not end`);
    for (const [key, { lease }] of this.#model.keys)
      if (lease !== 0n && !left.has(lease)) this.#fault(`lease ${lease} is over, and its key ${key} is still there`);
  }

  #compare(): void {
    const first = new Map<number, number>();
    for (const { learner, revision, hash } of this.#history.hashes) {
      const other = first.get(revision) ?? hash;
      first.set(revision, other);
      if (hash !== other) this.#fault(`learner ${learner} has other keys in revision ${revision} than the first one`);
    }
  }
}

/** Matches each deletion revision to a different call, and returns the revisions left without one. */
function unpaired(deletions: ReadonlyMap<number, readonly StoreOperation[]>): number[] {
  const found = pairs(deletions);
  return [...deletions.keys()].filter((revision) => !found.has(revision));
}

/** Returns the key that represents a lease in a lock's queue. */
function placeOf({ name, lease }: { readonly name: Uint8Array; readonly lease: bigint }): string {
  return `${text(name)}/${lease.toString(16)}`;
}

function keysOf(keys: ReadonlyMap<string, KeyValue>, lease: bigint): string[] {
  return [...keys].flatMap(([key, kv]) => (kv.lease === lease ? [key] : []));
}

function putsOf(request: StoreRequest): PutRequest[] {
  if (request.$case === 'put') return [request.value];
  if (request.$case !== 'txn') return [];
  const { success, failure } = request.value;
  return [...success, ...failure].flatMap(({ request: op }) => (op?.$case === 'requestPut' ? [op.value] : []));
}

function hasChanged(response: StoreResponse): boolean {
  if (response?.$case === 'put') return true;
  if (response?.$case === 'deleteRange') return response.value.deleted > 0n;
  if (response?.$case !== 'txn') return false;
  return response.value.responses.some(
    ({ response: op }) => op?.$case === 'responsePut' || (op?.$case === 'responseDeleteRange' && op.value.deleted > 0n),
  );
}

/** Whether the response may carry a stale revision, because a learner can answer from its local state. */
function isSerializable(request: StoreRequest): boolean {
  if (request.$case === 'range') return request.value.serializable;
  // The response to a renewal carries the revision from before the renewal.
  if (request.$case === 'leaseKeepAlive') return true;
  if (request.$case !== 'txn') return false;
  const reads = readsOf(request.value);
  return reads.length > 0 && reads.every((each) => each?.serializable === true);
}

/** Returns the oldest revision that a request refers to, or Infinity if it uses only the current one. */
function oldestIn(request: StoreRequest): number {
  if (request.$case === 'compaction') return Number(request.value.revision);
  const reads = request.$case === 'range' ? [request.value] : request.$case === 'txn' ? readsOf(request.value) : [];
  return Math.min(
    ...reads.map((each) => (each === undefined || each.revision === 0n ? Infinity : Number(each.revision))),
  );
}

/** Returns the range requests in both branches of a transaction, with undefined for each other operation. */
function readsOf({ success, failure }: TxnRequest): (RangeRequest | undefined)[] {
  return [...success, ...failure].map(({ request }) => (request?.$case === 'requestRange' ? request.value : undefined));
}

const listed = (changes: readonly Change[]): string => changes.map(eventOf).join(', ') || 'nothing';

/** Header fields that `plain` leaves out, because they depend on the member and the cluster. */
const OWN: ReadonlySet<string> = new Set(['clusterId', 'memberId', 'raftTerm']);

const shown = (value: unknown): string => JSON.stringify(plain(value));

/** Converts a message for JSON output: bigints become numbers and bytes become strings. */
export function plain(value: unknown): unknown {
  if (typeof value === 'bigint') return Number(value);
  if (value instanceof Uint8Array) return text(value);
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).flatMap(([name, each]) => (OWN.has(name) ? [] : [[name, plain(each)]])),
  );
}
