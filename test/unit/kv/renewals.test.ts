/**
 * Goal: renewals in bulk keep leases exactly as long as single ones, in rows of bounded size, and a start of the learner changes
 * nothing. Method: stores in memory that get the same renewals.
 */
import { expect, test } from '@jest/globals';
import { KEEP_ALIVE } from '../../../services/learner/etcd/keep-alive.ts';
import { packIds } from '#shared/kv/leases.ts';
import { KIND } from '#shared/kv/rows.ts';
import { LeaseKeepAliveResponse, ResponseHeader } from '#shared/wire/gen-store/etcd/rpc.ts';
import { Prng } from '../../support/prng.ts';
import { requestOf, TestStore } from '../../support/store.ts';

const renew = (...ids: bigint[]) => requestOf('renew', packIds(ids));

test.each([1, 2, 3])('leases live as long as with single renewals at a learner that restarts (seed %i)', (seed) => {
  const prng = new Prng(seed);
  const [bulk, single] = [new TestStore(), new TestStore()];
  const ids = Array.from({ length: 150 }, (_, at) => BigInt(at - 10) * 0x1_0001_0001n + 1n);
  for (let step = 0; step < 300; step++) {
    const others = [1, 2].map(() => requestOf('leaseGrant', { ID: prng.pick(ids), TTL: prng.pick([2n, 5n, 90n]) }));
    if (prng.chance(0.3)) others.unshift(requestOf('leaseRevoke', { ID: prng.pick(ids) }));
    const renewed = Array.from({ length: prng.pick([0, 3, 200]) }, () => prng.pick(ids.slice(0, 1 + (step % 150))));
    const time = { clock: BigInt(bulk.head.clock), elapsedMs: BigInt(1 + prng.below(900)) };
    const [together, apart] = [
      bulk.apply({ ...time, requests: [renew(...renewed), ...others] }),
      single.apply({ ...time, requests: [...renewed.map((id) => renew(id)), ...others] }),
    ].map((results) => results.flatMap(({ ttls = [] }) => ttls));
    expect(together).toEqual(apart);
    expect(bulk.rows.saved.equals(single.rows.saved)).toBe(true);
    expect(bulk.rows.count(KIND.leases)).toBeLessThanOrEqual(3);
    single.restart();
  }
});

test('a long lease that was renewed ends at its new deadline, and leaves no row', () => {
  const store = new TestStore();
  const advanceTo = (seconds: number): void => {
    while (store.head.clock < seconds * 1_000) store.advance(seconds * 1_000 - store.head.clock);
  };
  store.grant(1, 1_000);
  advanceTo(500);
  store.apply({ clock: 500_000n, elapsedMs: 1_000n, requests: [renew(1n)] });
  advanceTo(1_500);
  expect(store.state.live.leases.has(1n)).toBe(true);
  advanceTo(1_501);
  expect([store.state.live.leases.has(1n), store.rows.count(KIND.leases)]).toEqual([false, 0]);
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
