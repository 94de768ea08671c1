/** The leases of an old store. They run on the clock that `../lease-clock.ts` describes, and each has a row that says when it is due. */
import { after } from '../../base/bytes.ts';
import { idKey } from '../../base/id-key.ts';
import type { ReadableRows, WritableRows } from '../../machine/state-machine.ts';
import type { PutRequest } from '../../wire/gen-store/etcd/rpc.ts';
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

/** Seconds. Longer ones are refused, as in etcd. */
export const TTL_MAX = 9_000_000_000n;
/** A command stops expiring leases after this number of leases or keys, and the next command continues. */
const ENDED_MAX = 1_000;
const ENDED_KEYS_MAX = 20_000;
/** An advance may count this part of what the next lease has left, if that is more than `STEP_MS`. */
const STEP_PART = 4;
const NOTHING = new Uint8Array(0);
/**
 * Seconds. A lease that is renewed or revoked leaves its `due` row where it is, which saves writes. Those of longer
 * leases would pile up, so they move and go with the lease.
 */
const SHORT_TTL_MAX = 600;

/** The clock of one command. */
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

  /** Call it when a `due` row has come or gone. */
  forgetDue(): void {
    this.#head.due = undefined;
  }

  /** Whether `end` has anything to do. */
  get mayEnd(): boolean {
    return (this.#head.due ?? 0) <= this.#head.clock;
  }

  /**
   * Ends the leases whose time is over, the oldest first. To be called after all requests, so that a renewal in the same
   * command comes first. None ends once the store has reached the revision `last`.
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

  /** To be called last. */
  finish(version: number): void {
    const head = this.#head;
    const { due = Infinity } = head;
    if (this.isMoved) head.stepMax = due === Infinity ? STEP_MS : stepFor(due - head.clock);
    // Earlier commands leave the row of the head as they always did (R11).
    if (version < RENEWALS_VERSION) head.due = undefined;
  }
}

/**
 * A lease that lives. One that a command up to version 8 has ended may still have keys, which go with the next
 * commands.
 */
export function leaseOf(rows: ReadableRows, id: bigint): Lease | undefined {
  const lease = storedLease(rows, id);
  return lease?.ttl === ENDED_TTL ? undefined : lease;
}

/** In the row of a lease that has ended, and still has keys. */
const ENDED_TTL = 0;

function storedLease(rows: ReadableRows, id: bigint): Lease | undefined {
  const row = rows.get(rowKeys.lease(id));
  return row === undefined ? undefined : readLease(row);
}

/** When the clock must be looked at next; undefined without leases. */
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

/** The same for one lease, without the queue of renewals: up to version 8, and while the queue is full. */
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
 * Ends a lease, and deletes its keys at one revision. Unless they leave a mark, they count as deletions of the command.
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
 * Notes the keys that these puts will hang on leases. Throws a Refusal, before any change, if a lease would have too
 * many. A lease is not told of keys that go, so its keys are counted anew when its number reaches the limit.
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

/** Whether its `due` row follows the deadline in its own row. Before version 2, none did. */
function isDueExact(rows: ReadableRows, { ttl }: Lease): boolean {
  return ttl > SHORT_TTL_MAX && usageOf(rows) !== undefined;
}

/** The keys that hang on a lease, in order. */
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

/** The first keys from `from` on that have an `attached` row for this lease. A mark may have deleted them. */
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

/** Only the first of them. */
export function keyFrom(rows: ReadableRows, id: bigint, from: Uint8Array): Uint8Array | undefined {
  for (const { key } of rows.range(rowKeys.attached(id, from), rowKeys.attachedTo(id)[1])) return keyIn(key);
  return undefined;
}

/** The client's key in that of an `attached` row. */
function keyIn(key: Uint8Array): Uint8Array {
  return key.subarray(9);
}

/** `weight`: how many they count as, `most` at most. */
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

/** The same up to version 8: keys beyond a weight of `most` go with later commands, at other revisions. */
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
    // Not in this command any more.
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
