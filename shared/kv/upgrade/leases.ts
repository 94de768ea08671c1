/** The leases of an old store. They run on the clock that `../lease-clock.ts` describes, and each has a row that says when it is due. */
import { after } from '#shared/base/bytes.ts';
import { idKey } from '#shared/base/id-key.ts';
import type { ReadableRows, WritableRows } from '#shared/machine/state-machine.ts';
import type { PutRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { Refusal } from '../errors.ts';
import type { Advance } from '../lease-clock.ts';
import { PAGE } from '../steps.ts';
import type { Steps } from '../steps.ts';
import type { Answers } from './answers.ts';
import { STEP_MS } from './head.ts';
import type { Head } from './head.ts';
import { placesOf, weightOf } from './long-keys.ts';
import { ATOMIC_VERSION, Extent, KEYS_MAX, UNSETTLED_MAX } from './marks.ts';
import { isMarked, stateOf } from './reading.ts';
import type { Page, Readable } from './reading.ts';
import { ID_BYTES, keyAt, keyOf, RENEWALS_VERSION, viewOf } from './renewals.ts';
import type { Renewals } from './renewals.ts';
import { PRESENT, deadlineIn, idIn, KIND, readLease, rowKeys, writeLease } from './rows.ts';
import type { Lease } from './rows.ts';
import { count, usageOf } from './usage.ts';
import { Writing } from './writing.ts';

/** The maximum TTL in seconds, as in etcd. */
export const TTL_MAX = 9_000_000_000n;
/** A command stops expiring leases after this number of leases or keys, and the next command continues. */
const ENDED_MAX = 1_000;
const ENDED_KEYS_MAX = 20_000;
/** The clock may advance by the next lease's remaining time divided by this, but always by at least `STEP_MS`. */
const STEP_PART = 4;
const NOTHING = new Uint8Array(0);
/**
 * For TTLs up to this many seconds, renewing or revoking a lease leaves its old `due` row in place, which saves writes.
 * The stale rows of longer leases would pile up, so those are moved or deleted.
 */
const SHORT_TTL_MAX = 600;

/** The lease clock during one command. */
export class Clock {
  readonly #head: Head;
  /** Whether the command moved the clock. */
  readonly isMoved: boolean;

  constructor(head: Head, { clock, elapsedMs }: Advance) {
    this.#head = head;
    this.isMoved = elapsedMs > 0 && clock === head.clock;
    if (this.isMoved) head.clock += Math.min(elapsedMs, head.stepMax);
  }

  /** The deadline of a lease that gets a TTL of `ttl` seconds now. */
  deadlineIn(ttl: number): number {
    const head = this.#head;
    const ms = ttl * 1_000;
    head.stepMax = Math.min(head.stepMax, stepFor(ms));
    if (this.isMoved) return head.clock + ms;
    head.unmoved++;
    return head.clock + head.stepMax + ms;
  }

  /** Invalidates the cached `head.due`. Call this after adding or removing a `due` row. */
  forgetDue(): void {
    this.#head.due = undefined;
  }

  /** Whether any lease may have expired, so that `end` needs to be called. */
  get mayEnd(): boolean {
    return (this.#head.due ?? 0) <= this.#head.clock;
  }

  /**
   * Expires the leases whose deadline has passed, oldest first. Call this after all requests, so that a renewal in the
   * same command still saves its lease. It stops once the store has reached the revision `last`.
   */
  *end(rows: WritableRows, answers: Answers, renewals: Renewals, last: number): Steps<void> {
    const head = this.#head;
    let left = ENDED_KEYS_MAX;
    for (const { key, id } of dueUpTo(rows, head.clock)) {
      if (left <= 0 || head.marks.length >= UNSETTLED_MAX || head.revision >= last) break;
      rows.delete(key);
      const lease = storedLease(rows, id);
      if (lease === undefined) continue;
      yield* renewals.open();
      const deadline = Math.max(lease.deadline, renewals.lastOf(keyOf(id))?.deadline ?? 0);
      if (deadline > head.clock) {
        rows.set(rowKeys.due(deadline, id), PRESENT);
        if (deadline > lease.deadline && isDueExact(rows, lease))
          rows.set(rowKeys.lease(id), writeLease({ ...lease, deadline }));
        continue;
      }
      renewals.remove(keyOf(id));
      if (answers.version < ATOMIC_VERSION)
        left -= yield* removeSome(new Writing(rows, head, answers.version), id, left);
      else left -= yield* remove(rows, head, id, yield* extentOf(rows, head, id), answers);
      if (rows.isTimeToPause?.() === true) yield;
    }
    head.due = nextDue(rows) ?? Infinity;
  }

  /** Sets the limit for the next advance of the clock. Call this at the end of the command. */
  finish(version: number): void {
    const head = this.#head;
    const { due = Infinity } = head;
    if (this.isMoved) head.stepMax = due === Infinity ? STEP_MS : stepFor(due - head.clock);
    // R11: commands before version 9 did not store `due`, and must still write exactly the same head row.
    if (version < RENEWALS_VERSION) head.due = undefined;
  }
}

/**
 * Returns a lease unless it has ended. Up to version 8, an ended lease can still have a row while later commands delete
 * its keys.
 */
export function leaseOf(rows: ReadableRows, id: bigint): Lease | undefined {
  const lease = storedLease(rows, id);
  return lease?.ttl === ENDED_TTL ? undefined : lease;
}

/** The TTL stored for a lease that has ended but still has keys. */
const ENDED_TTL = 0;

function storedLease(rows: ReadableRows, id: bigint): Lease | undefined {
  const row = rows.get(rowKeys.lease(id));
  return row === undefined ? undefined : readLease(row);
}

/** Returns the deadline of the first `due` row, or undefined if there is none. */
function nextDue(rows: ReadableRows): number | undefined {
  for (const { key } of rows.range(...rowKeys.all(KIND.due))) return deadlineIn(key);
  return undefined;
}

export function grant(rows: WritableRows, clock: Clock, id: bigint, ttl: bigint): void {
  if (ttl > TTL_MAX) throw new Refusal('too large lease TTL');
  if (storedLease(rows, id) !== undefined) throw new Refusal('lease already exists');
  count(rows, 'leases', 1);
  const lease = { ttl: Math.max(1, Number(ttl)), deadline: clock.deadlineIn(Number(ttl)) };
  rows.set(rowKeys.lease(id), writeLease(lease));
  rows.set(rowKeys.due(lease.deadline, id), PRESENT);
  clock.forgetDue();
}

/** Renews the leases with these packed ids. */
export function* renew(rows: WritableRows, clock: Clock, renewals: Renewals, packed: Uint8Array): Steps<void> {
  yield* renewals.open();
  const ids = viewOf(packed);
  for (let at = 0; at + ID_BYTES <= packed.length; at += ID_BYTES) {
    const key = keyAt(ids, at);
    const last = renewals.lastOf(key);
    const lease = last ?? (renewals.hasRoom ? leaseOf(rows, ids.getBigInt64(at)) : undefined);
    if (lease !== undefined) renewals.add(key, lease.ttl, Math.max(lease.deadline, clock.deadlineIn(lease.ttl)), last);
    else if (!renewals.hasRoom) renewInRow(rows, clock, ids.getBigInt64(at));
    if (last === undefined && at % (PAGE * ID_BYTES) === 0 && at > 0) yield;
  }
}

/**
 * Renews one lease by rewriting its row instead of using the renewal queue. This is used up to version 8, and while the
 * queue is full.
 */
export function renewInRow(rows: WritableRows, clock: Clock, id: bigint): void {
  const lease = leaseOf(rows, id);
  if (lease === undefined) return;
  const deadline = Math.max(lease.deadline, clock.deadlineIn(lease.ttl));
  rows.set(rowKeys.lease(id), writeLease({ ...lease, deadline }));
  if (isDueExact(rows, lease)) {
    rows.delete(rowKeys.due(lease.deadline, id));
    rows.set(rowKeys.due(deadline, id), PRESENT);
    clock.forgetDue();
  }
}

/**
 * Revokes a lease, and deletes its keys at one revision. Unless they leave a mark, they count against the command's
 * limit on deletions.
 */
export function* revoke(rows: WritableRows, head: Head, id: bigint, answers: Answers, renewals: Renewals): Steps<void> {
  const lease = leaseOf(rows, id);
  if (lease === undefined) throw new Refusal('requested lease not found');
  const extent = answers.version >= ATOMIC_VERSION ? yield* extentOf(rows, head, id) : undefined;
  if (extent !== undefined) answers.take({ bytes: 0, deleted: extent.weight > answers.markAbove ? 0 : extent.weight });
  else if (answers.countsAll) {
    const deleted = firstKeys(answers.counted(rows), head, id, ENDED_KEYS_MAX).weight;
    if (deleted > PAGE) yield;
    answers.take({ bytes: 0, deleted });
  }
  if (isDueExact(rows, lease)) rows.delete(rowKeys.due(lease.deadline, id));
  if (extent !== undefined) yield* remove(rows, head, id, extent, answers);
  else yield* removeSome(new Writing(rows, head, answers.version), id, ENDED_KEYS_MAX);
  // The renewals change last, because the request can be deferred only until its first change.
  yield* renewals.open();
  renewals.remove(keyOf(id));
}

/**
 * Adds the keys that these puts will attach to each lease's `keysAtMost`. Throws a Refusal, before any change, if a
 * lease would have too many. That counter is never decremented, so the keys are recounted when it reaches the limit.
 */
export function* reserveKeys({ rows, head, version }: Writing, puts: readonly PutRequest[]): Steps<void> {
  if (version < ATOMIC_VERSION) return;
  const byLease = new Map<string, { readonly id: bigint; readonly keys: Uint8Array[] }>();
  for (const { key, lease: id } of puts) {
    if (id === 0n) continue;
    const { keys } = byLease.get(idKey(id)) ?? { keys: [] as Uint8Array[] };
    keys.push(key);
    byLease.set(idKey(id), { id, keys });
  }
  const counted: [bigint, Lease][] = [];
  for (const { id, keys } of byLease.values()) {
    const lease = leaseOf(rows, id) as Lease;
    let [held, added] = [lease.keysAtMost ?? Infinity, keys.length];
    if (held + added > KEYS_MAX) added = keys.filter((key) => stateOf(rows, head, key)?.lease !== id).length;
    if (added === 0) continue;
    if (held + added > KEYS_MAX) held = (yield* extentOf(rows, head, id)).count;
    if (held + added > KEYS_MAX) throw new Refusal('too many keys on the lease');
    counted.push([id, { ...lease, keysAtMost: held + added }]);
  }
  for (const [id, lease] of counted) rows.set(rowKeys.lease(id), writeLease(lease));
}

/** Whether the lease's `due` row is kept in step with its deadline. That applies to long leases, from version 2 on. */
function isDueExact(rows: ReadableRows, { ttl }: Lease): boolean {
  return ttl > SHORT_TTL_MAX && usageOf(rows) !== undefined;
}

/** Returns the keys attached to a lease, in order. */
function* keysOf(rows: ReadableRows, now: Readable, id: bigint): Steps<Uint8Array[]> {
  const keys: Uint8Array[] = [];
  yield* eachKeyOf(rows, now, id, (key) => keys.push(key));
  return keys;
}

function* extentOf(rows: ReadableRows, head: Head, id: bigint): Steps<Extent> {
  const extent = new Extent();
  yield* eachKeyOf(rows, head, id, (key) => {
    extent.add(head, key);
  });
  return extent;
}

function* eachKeyOf(rows: ReadableRows, now: Readable, id: bigint, visit: (key: Uint8Array) => void): Steps<void> {
  for (let from: Uint8Array | undefined = NOTHING; from !== undefined;) {
    const { items, next } = pageOfLease(rows, id, from);
    for (const key of items) if (!isMarked(rows, now, key)) visit(key);
    from = next;
    if (from !== undefined || rows.isTimeToPause?.() === true) yield;
  }
}

/**
 * Returns one page of the keys from `from` on that have an `attached` row for this lease. It may include keys that a
 * mark has deleted.
 */
export function pageOfLease(rows: ReadableRows, id: bigint, from: Uint8Array): Page<Uint8Array> {
  const items: Uint8Array[] = [];
  let left = PAGE;
  for (const row of rows.range(rowKeys.attached(id, from), rowKeys.attachedTo(id)[1])) {
    const key = keyIn(row.key);
    items.push(key);
    if ((left -= placesOf(key)) <= 0) return { items, next: after(key) };
  }
  return { items, next: undefined };
}

/** Returns the first key from `from` on that has an `attached` row for this lease. */
export function keyFrom(rows: ReadableRows, id: bigint, from: Uint8Array): Uint8Array | undefined {
  for (const { key } of rows.range(rowKeys.attached(id, from), rowKeys.attachedTo(id)[1])) return keyIn(key);
  return undefined;
}

/** Extracts the client's key from the key of an `attached` row. */
function keyIn(key: Uint8Array): Uint8Array {
  return key.subarray(9);
}

/** Returns a lease's first keys, up to a total weight of `most`, together with that weight. */
function firstKeys(rows: ReadableRows, head: Head, id: bigint, most: number): { keys: Uint8Array[]; weight: number } {
  let weight = 0;
  const keys: Uint8Array[] = [];
  for (const { key } of rows.range(...rowKeys.attachedTo(id))) {
    keys.push(keyIn(key));
    weight = Math.min(most, weight + weightOf(head, keyIn(key)));
    if (weight === most) break;
  }
  return { keys, weight };
}

/** Removes a lease with its keys, and returns their weight. */
function* remove(rows: WritableRows, head: Head, id: bigint, extent: Extent, answers: Answers): Steps<number> {
  const writing = new Writing(rows, head, answers.version);
  if (extent.weight > answers.markAbove) writing.mark(extent, { from: NOTHING, below: undefined }, id);
  else if (extent.count > 0) yield* writing.delete(yield* keysOf(rows, head, id));
  writing.end();
  count(rows, 'leases', -1);
  rows.delete(rowKeys.lease(id));
  return extent.weight;
}

/**
 * Removes a lease as commands up to version 8 do. Keys beyond a weight of `most` are deleted by later commands, at
 * later revisions.
 */
function* removeSome(writing: Writing, id: bigint, most: number): Steps<number> {
  const { rows, head } = writing;
  const { keys, weight } = firstKeys(rows, head, id, most);
  yield* writing.delete(keys);
  writing.end();
  if (weight < most) {
    count(rows, 'leases', -1);
    rows.delete(rowKeys.lease(id));
  } else {
    rows.set(rowKeys.lease(id), writeLease({ ttl: ENDED_TTL, deadline: head.clock }));
    // Make the lease due just after the current clock, so that a later command deletes the remaining keys.
    rows.set(rowKeys.due(head.clock + 1, id), PRESENT);
  }
  return weight;
}

function dueUpTo(rows: ReadableRows, clock: number): { readonly key: Uint8Array; readonly id: bigint }[] {
  const due = [];
  for (const { key } of rows.range(...rowKeys.all(KIND.due))) {
    if (deadlineIn(key) > clock || due.length === ENDED_MAX) break;
    due.push({ key, id: idIn(key, 9) });
  }
  return due;
}

function stepFor(leftMs: number): number {
  return Math.max(STEP_MS, Math.floor(leftMs / STEP_PART));
}
