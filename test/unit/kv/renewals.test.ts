/**
 * Goal: renewals in bulk keep leases exactly as long as single ones, in rows of bounded size, and what a learner has in
 * memory decides nothing. Method: stores in memory that get the same commands, with and without their cache.
 */
import { expect, jest, test } from '@jest/globals';
import { KEEP_ALIVE } from '../../../services/learner/etcd/keep-alive.ts';
import { numberAt } from '../../../shared/base/bytes.ts';
import { leaseOf } from '../../../shared/kv/leases.ts';
import { store as machine } from '../../../shared/kv/machine.ts';
import { deadlines, ID_BYTES, packIds, Renewals } from '../../../shared/kv/renewals.ts';
import { KIND, rowKeys } from '../../../shared/kv/rows.ts';
import { atOnce } from '../../../shared/kv/steps.ts';
import type { Cache } from '../../../shared/machine/state-machine.ts';
import { LeaseKeepAliveResponse, ResponseHeader } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { Request } from '../../../shared/wire/gen-store/synod/store/v1/store.ts';
import type { Result } from '../../../shared/wire/gen-store/synod/store/v1/store.ts';
import { Prng } from '../../support/prng.ts';
import { MemoryRows, TestStore } from '../../support/store.ts';

const of = ($case: string, value: unknown): Request => Request.fromPartial({ request: { $case, value } } as never);

function withCache<T extends MemoryRows>(rows: T, cache: Cache = {}): T {
  return Object.assign(rows, { cache });
}

function ttlsIn({ response }: Result): number[] {
  if (response?.$case === 'leaseKeepAlive') return [Number(response.value.TTL)];
  if (response?.$case !== 'renew') return [];
  const { ttls } = response.value;
  return Array.from({ length: ttls.length / ID_BYTES }, (_, at) => numberAt(ttls, at * ID_BYTES));
}

function run(command: Uint8Array, rows: MemoryRows): void {
  atOnce(machine.apply(command, rows) as Generator<void, Uint8Array>);
}

test.each([1, 2, 3])('leases live as long as with renewals in their rows (seed %i)', (seed) => {
  const prng = new Prng(seed);
  const [bulk, single, forgetful] = [new TestStore(), new TestStore({ version: 8 }), new MemoryRows()];
  withCache(bulk.rows);
  const ids = Array.from({ length: 60 }, (_, at) => BigInt(at - 10) * 0x1_0001_0001n);
  for (let step = 0; step < 300; step++) {
    const others = [of('leaseGrant', { ID: prng.pick(ids), TTL: prng.pick([2n, 5n, 20n]) })];
    if (prng.chance(0.3)) others.unshift(of('leaseRevoke', { ID: prng.pick(ids) }));
    const renewed = Array.from({ length: prng.pick([0, 3, 200]) }, () => prng.pick(ids.slice(0, 1 + (step % 60))));
    const time = { clock: BigInt(bulk.head.clock), elapsedMs: BigInt(1 + prng.below(900)) };
    const results = [
      bulk.apply({ ...time, requests: [of('renew', packIds(renewed)), ...others] }),
      single.apply({ ...time, requests: [...renewed.map((ID) => of('leaseKeepAlive', { ID })), ...others] }),
    ];
    expect(results[0]!.flatMap(ttlsIn)).toEqual(results[1]!.flatMap(ttlsIn));
    const deadlineOf = atOnce(deadlines(bulk.rows, {}));
    const deadline = (id: bigint, lease = leaseOf(bulk.rows, id)): unknown => lease && deadlineOf(id, lease);
    expect(ids.map((id) => deadline(id))).toEqual(ids.map((id) => leaseOf(single.rows, id)?.deadline));
    const bytes = [...bulk.rows.range(...rowKeys.all(KIND.renewals))].reduce((sum, { value }) => sum + value.length, 0);
    expect(bytes).toBeLessThan(ids.length * 300);
  }
  for (const command of bulk.log) run(command, forgetful);
  expect(forgetful.equals(bulk.rows)).toBe(true);
});

test.each(['at its end', 'in a pause'])(
  'a command that is given up %s and begun again comes to the same rows',
  (when) => {
    const store = new TestStore();
    const ids = Array.from({ length: 1_500 }, (_, at) => BigInt(at + 1));
    store.apply({ requests: ids.map((ID) => of('leaseGrant', { ID, TTL: 10n })) });
    store.apply({ requests: [of('renew', packIds([1n]))] });
    store.apply({ requests: [of('leaseRevoke', { ID: 1n }), of('renew', packIds(ids))] });
    const cache = {};
    const [rows, draft] = [withCache(new MemoryRows(), cache), new MemoryRows()];
    for (const each of [rows, draft]) for (const command of store.log.slice(0, 2)) run(command, each);
    const givenUp = machine.apply(store.log[2]!, withCache(draft, cache)) as Generator<void, Uint8Array>;
    if (when === 'at its end') atOnce(givenUp);
    else expect(givenUp.next().done).toBe(false);
    run(store.log[2]!, rows);
    expect(rows.equals(store.rows)).toBe(true);
  },
);

/** A store whose queue has one row, with a renewal of lease 1. */
function withRenewal(ttl: number): TestStore {
  const store = new TestStore();
  store.grant(1, ttl);
  store.apply({ requests: [of('renew', packIds([1n]))] });
  return store;
}

test('a command does not go by what a reader has found in a snapshot from before a copy', () => {
  const [replaced, copied, other] = [withRenewal(500), withRenewal(5), withRenewal(5)];
  const cache = {};
  atOnce(deadlines(replaced.rows, cache));
  withCache(copied.rows, cache);
  for (const store of [copied, other]) store.apply({ requests: [of('renew', packIds([1n]))] });
  expect(copied.rows.equals(other.rows)).toBe(true);
});

test('a reader does not go by the renewals of a state that an install has replaced', () => {
  const [replaced, installed] = [new TestStore(), new TestStore()];
  const cache = {};
  withCache(replaced.rows, cache);
  replaced.grant(1, 500);
  replaced.apply({ requests: [of('renew', packIds([1n]))] });
  installed.grant(1, 5);
  const lease = leaseOf(installed.rows, 1n)!;
  expect(atOnce(deadlines(installed.rows, cache))(1n, lease)).toBe(lease.deadline);
});

test('while the queue is full, other leases are renewed in their rows', () => {
  const store = new TestStore();
  store.grant(1, 5);
  store.advance(1_000);
  const hasRoom = jest.spyOn(Renewals.prototype, 'hasRoom', 'get').mockReturnValue(false);
  const before = leaseOf(store.rows, 1n)!.deadline;
  store.advance(1_000);
  const results = store.apply({ requests: [of('renew', packIds([1n, 2n]))] });
  hasRoom.mockRestore();
  expect([results.flatMap(ttlsIn), store.rows.count(KIND.renewals)]).toEqual([[5, 0], 0]);
  expect(leaseOf(store.rows, 1n)!.deadline).toBeGreaterThan(before);
});

test('the queue has no entries once its leases have ended', () => {
  const store = new TestStore();
  store.grant(1, 1);
  store.apply({ requests: [of('renew', packIds([1n, 1n]))] });
  for (let second = 0; second < 3; second++) store.advance(1_000);
  expect([store.rows.count(KIND.lease), store.rows.count(KIND.renewals)]).toEqual([0, 1]);
});

test.each([1n, 127n, 128n, 2n ** 32n - 1n, 2n ** 32n, 7587818290816322435n, -1n, -(2n ** 63n)])(
  'the answer for lease %s is encoded as protobuf does it',
  (ID) => {
    const answer = { header: ResponseHeader.fromPartial({ revision: 7n }), ID, TTL: 9_000_000_000n };
    expect([...KEEP_ALIVE.responseSerialize(answer)]).toEqual([...LeaseKeepAliveResponse.encode(answer).finish()]);
  },
);

// Patroni takes any `TTL` in the JSON of the answer, even "0", for a lease that lives.
test.each([5n, 0n])('the answer for lease %s, which is not there, has no field that is 0', (ID) => {
  const answer = { header: ResponseHeader.fromPartial({ revision: 7n }), ID, TTL: 0n };
  expect([...KEEP_ALIVE.responseSerialize(answer)]).toEqual([...LeaseKeepAliveResponse.encode(answer).finish()]);
});
