/** Writes the records of an install as rows of the idle bank, for `install.ts`. */
import { LIMITS } from '#shared/base/limits.ts';
import type { WritableRows } from '#shared/machine/state-machine.ts';
import { Event_EventType, KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import type { Event } from '#shared/wire/gen-store/etcd/kv.ts';
import type { SnapshotLease } from '#shared/wire/gen-store/synod/store/v1/snapshot.ts';
import { Refusal } from '../errors.ts';
import type { KeyState } from '../events.ts';
import type { Recorded } from '../snapshot.ts';
import { PAGE } from '../steps.ts';
import type { Steps } from '../steps.ts';
import { leaseOf, TTL_MAX } from './leases.ts';
import { weightOf } from './long-keys.ts';
import { idIn, KIND, PRESENT, readKey, rowKeys, writeEvent, writeKey, writeLease } from './rows.ts';
import { stageRole, stageUser } from './staged-rights.ts';
import { count } from './usage.ts';

/** Totals of the staged state, from which the head is updated when it goes live. */
export interface Tally {
  /**
   * The `sub` for the next staged key. Keys may share a revision, but no client can watch it any more, so `sub` only
   * needs to be unique.
   */
  sub: number;
  /** The total bytes of the staged keys and values. */
  bytes: number;
  /** The highest revision of any staged key. */
  revision: number;
  hasLongKeys: boolean;
  /** The time on the lease clock from which the TTLs of the staged leases run. */
  readonly clock: number;
}

/** Writes one record of a snapshot that is being installed into rows that clients do not see yet. Throws a Refusal if it is invalid. */
export function stage(idle: WritableRows, tally: Tally, record: Recorded | undefined): void {
  switch (record?.$case) {
    case 'key':
      return stageKey(idle, tally, record.value);
    case 'lease':
      return stageLease(idle, tally, record.value);
    case 'role':
      return stageRole(idle, record.value);
    case 'user':
      return stageUser(idle, record.value);
    default:
      throw new Refusal('a record of the install is no key, lease, role or user');
  }
}

/**
 * Applies a put or deletion to the staged keys. It replaces the key's staged rows, so the bank keeps no history and
 * does not grow with the number of changes.
 */
export function stageChange(idle: WritableRows, tally: Tally, { type, kv = KeyValue.create() }: Event): void {
  const { key } = kv;
  const row = idle.get(rowKeys.key(key));
  if (row !== undefined) {
    const before = readKey(row);
    idle.delete(rowKeys.event(before));
    idle.delete(rowKeys.key(key));
    if (before.lease !== 0n) idle.delete(rowKeys.attached(before.lease, key));
    tally.bytes -= key.length + before.size;
  }
  if (type !== Event_EventType.DELETE) putKey(idle, tally, kv);
}

/**
 * Throws a Refusal if a staged key is attached to a lease that does not exist, since it would never expire. Only one
 * key of each lease is read.
 */
export function* requireLeases(idle: WritableRows): Steps<void> {
  const [first, end] = rowKeys.all(KIND.attached);
  for (let [from, seen] = [first, 1]; from[0] === KIND.attached; seen++) {
    const [row] = idle.range(from, end);
    if (row === undefined) return;
    const id = idIn(row.key);
    if (leaseOf(idle, id) === undefined) throw new Refusal('the install has a key without its lease');
    from = rowKeys.attachedTo(id)[1];
    if (seen % PAGE === 0) yield;
  }
}

function stageKey(idle: WritableRows, tally: Tally, kv: KeyValue): void {
  if (idle.get(rowKeys.key(kv.key)) !== undefined) throw new Refusal('the install has a key twice');
  if (kv.lease !== 0n && leaseOf(idle, kv.lease) === undefined) throw new Refusal('requested lease not found');
  putKey(idle, tally, kv);
}

function putKey(idle: WritableRows, tally: Tally, kv: KeyValue): void {
  const { key, value, lease, createRevision, modRevision, version } = kv;
  if (key.length === 0) throw new Refusal('key is not provided');
  const isCounted = (number: bigint): boolean => number >= 1n && number <= LIMITS.firstRevisionMax;
  if (![createRevision, modRevision, version].every(isCounted) || createRevision > modRevision)
    throw new Refusal('a revision or version of the install is out of range');
  const place = { revision: Number(modRevision), sub: tally.sub++ % 2 ** 32 };
  const state: KeyState = {
    ...place,
    create: Number(createRevision),
    version: Number(version),
    lease,
    size: value.length,
  };
  idle.set(rowKeys.event(state), writeEvent(state, key, value, { revision: 0, sub: 0 }));
  idle.set(rowKeys.key(key), writeKey(state));
  if (lease !== 0n) idle.set(rowKeys.attached(lease, key), PRESENT);
  tally.bytes += key.length + value.length;
  tally.revision = Math.max(tally.revision, state.revision);
  tally.hasLongKeys ||= weightOf({ hasLongKeys: true }, key) > 1;
}

/** Stages a lease with its full TTL instead of the remaining time, because its holder needs time to find this store. */
function stageLease(idle: WritableRows, { clock }: Tally, { id, grantedTtl }: SnapshotLease): void {
  if (grantedTtl > TTL_MAX) throw new Refusal('too large lease TTL');
  if (leaseOf(idle, id) !== undefined) throw new Refusal('lease already exists');
  count(idle, 'leases', 1);
  const ttl = Math.max(1, Number(grantedTtl));
  const deadline = clock + 1_000 * ttl;
  idle.set(rowKeys.lease(id), writeLease({ ttl, deadline }));
  idle.set(rowKeys.due(deadline, id), PRESENT);
}
