/** Turns the records of a state into the rows of the idle bank, for `install.ts`. */
import { LIMITS } from '../base/limits.ts';
import type { WritableRows } from '../machine/state-machine.ts';
import type { KeyValue } from '../wire/gen-store/etcd/kv.ts';
import type { SnapshotLease } from '../wire/gen-store/synod/store/v1/snapshot.ts';
import { Refusal } from './errors.ts';
import { leaseOf, TTL_MAX } from './leases.ts';
import { weightOf } from './long-keys.ts';
import { PRESENT, rowKeys, writeEvent, writeKey, writeLease } from './rows.ts';
import type { KeyState } from './rows.ts';
import type { Recorded } from './snapshot.ts';
import { stageRole, stageUser } from './staged-rights.ts';
import { count } from './usage.ts';

/** What the head must know of the staged state. */
export interface Tally {
  keys: number;
  /** Of keys and values. */
  bytes: number;
  /** The greatest one of a key. */
  revision: number;
  hasLongKeys: boolean;
  /** When the leases begin, on the clock of the store. */
  readonly clock: number;
}

/** Throws a Refusal for a record that no store can have. */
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

function stageKey(idle: WritableRows, tally: Tally, kv: KeyValue): void {
  const { key, value, lease, createRevision, modRevision, version } = kv;
  if (key.length === 0) throw new Refusal('key is not provided');
  const isCounted = (number: bigint): boolean => number >= 1n && number <= LIMITS.firstRevisionMax;
  if (![createRevision, modRevision, version].every(isCounted) || createRevision > modRevision)
    throw new Refusal('a revision or version of the install is out of range');
  if (idle.get(rowKeys.key(key)) !== undefined) throw new Refusal('the install has a key twice');
  if (lease !== 0n && leaseOf(idle, lease) === undefined) throw new Refusal('requested lease not found');
  // Keys may share a revision. Nobody can watch it any more, so their order in it does not matter.
  const place = { revision: Number(modRevision), sub: tally.keys++ };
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

/** It gets its whole time, not what was left of it: its holder needs time to find this store. */
function stageLease(idle: WritableRows, { clock }: Tally, { id, grantedTtl }: SnapshotLease): void {
  if (grantedTtl > TTL_MAX) throw new Refusal('too large lease TTL');
  if (leaseOf(idle, id) !== undefined) throw new Refusal('lease already exists');
  count(idle, 'leases', 1);
  const ttl = Math.max(1, Number(grantedTtl));
  const deadline = clock + 1_000 * ttl;
  idle.set(rowKeys.lease(id), writeLease({ ttl, deadline }));
  idle.set(rowKeys.due(deadline, id), PRESENT);
}
