/** Goal: leases that are over and events that were compacted do not wait for a timer, and otherwise the log stays quiet. Method: one learner, on a clock that the test moves. */
import { expect, test } from '@jest/globals';
import { isSwept } from '#shared/kv/compaction.ts';
import { PutRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { StoreLog } from '../../support/store-log.ts';
import { requestOf, TestStore, utf8 } from '../../support/store.ts';

/** Grants leases of a second. Returns when the last has ended, in milliseconds, and how many commands that took. */
async function untilEnded(leases: number): Promise<{ ms: number; commands: number }> {
  const clock = new ManualClock();
  const log = new StoreLog(clock);
  const { node } = await log.join(1);
  node.start();
  const grants = Array.from({ length: leases }, (_, at) => ({ ID: BigInt(at + 1), TTL: 1n }));
  await Promise.all(grants.map((value) => node.submit({ request: { $case: 'leaseGrant', value } })));
  const before = log.entries.length;
  while (node.state.live.leases.nextDeadline < Infinity) {
    clock.advance(100);
    for (let turn = 0; turn < 20; turn++) await new Promise(setImmediate);
  }
  node.stop();
  return { ms: clock.now(), commands: log.entries.length - before };
}

test('20,000 leases end as soon as a single one, and with no more commands', async () => {
  const [one, many] = [await untilEnded(1), await untilEnded(20_000)];
  expect(many.ms).toBe(one.ms);
  expect(many.commands).toBe(one.commands);
}, 30_000);

test('control: a lease that is not over yet causes few commands', async () => {
  const { ms, commands } = await untilEnded(1);
  expect(ms).toBeGreaterThanOrEqual(1_000);
  expect(commands).toBeLessThan(10);
});

/** Compacts 5,500 revisions up to `first`, and lets one tick pass. Returns the number of commands. */
async function commandsInOneTick(first: bigint): Promise<number> {
  const clock = new ManualClock();
  const log = new StoreLog(clock);
  const { node } = await log.join(1);
  node.start();
  const value = PutRequest.fromPartial({ key: Uint8Array.of(1) });
  await Promise.all(Array.from({ length: 5_500 }, () => node.submit({ request: { $case: 'put', value } })));
  const compact = (revision: bigint) =>
    node.submit({ request: { $case: 'compaction', value: { revision, physical: false } } });
  await compact(first);
  const before = log.entries.length;
  clock.advance(100);
  for (let turn = 0; turn < 50; turn++) await new Promise(setImmediate);
  node.stop();
  expect(isSwept(node.head)).toBe(true);
  return log.entries.length - before;
}

test('one sweep follows the other without waiting for a tick, two thousand events at a time', async () => {
  expect(await commandsInOneTick(5_500n)).toBe(3);
});

test('20,000 leases with keys end in one command, each at a revision of its own, and with pauses', () => {
  const store = new TestStore();
  const ids = Array.from({ length: 20_000 }, (_, at) => BigInt(at + 1));
  store.apply({ elapsedMs: 1n, requests: ids.map((ID) => requestOf('leaseGrant', { ID, TTL: 1n })) });
  store.apply({ requests: ids.map((lease) => requestOf('put', { key: utf8(`k${lease}`), lease })) });
  store.advance(999);
  expect(store.head.revision).toBe(20_001);
  expect(store.countPauses({ clock: 1_000n, elapsedMs: 1n })).toBeGreaterThan(40);
  expect([store.head.revision, store.all(), [...store.state.live.leases.all()]]).toEqual([40_001, [], []]);
});
