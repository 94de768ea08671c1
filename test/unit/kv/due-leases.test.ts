/** Goal: leases that are over and events that were compacted do not wait for a timer, and otherwise the log stays quiet. Method: one learner, on a clock that the test moves. */
import { expect, test } from '@jest/globals';
import { isSwept } from '../../../shared/kv/compaction.ts';
import { nextDue } from '../../../shared/kv/leases.ts';
import { PutRequest } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { StoreLog } from '../../support/store-log.ts';

/** Grants leases of a second. Returns when the last has ended, in milliseconds, and how many commands that took. */
async function untilEnded(leases: number): Promise<{ ms: number; commands: number }> {
  const clock = new ManualClock();
  const log = new StoreLog(clock);
  const { node } = await log.join(1);
  node.start();
  const grants = Array.from({ length: leases }, (_, at) => ({ ID: BigInt(at + 1), TTL: 1n }));
  await Promise.all(grants.map((value) => node.submit({ request: { $case: 'leaseGrant', value } })));
  const before = log.entries.length;
  while (node.view(nextDue) !== undefined) {
    clock.advance(100);
    for (let turn = 0; turn < 20; turn++) await new Promise(setImmediate);
  }
  node.stop();
  return { ms: clock.now(), commands: log.entries.length - before };
}

test('more leases than one command ends are gone as soon as a single one is', async () => {
  const [one, many] = [await untilEnded(1), await untilEnded(2_500)];
  expect(many.ms).toBe(one.ms);
  expect(many.commands).toBe(one.commands + 2);
}, 30_000);

test('control: a lease that is not over yet causes few commands', async () => {
  const { ms, commands } = await untilEnded(1);
  expect(ms).toBeGreaterThanOrEqual(1_000);
  expect(commands).toBeLessThan(10);
});

/** Compacts 5,500 revisions up to `first`, and lets one tick pass. `second`: another compaction comes during the first sweep. Returns the number of commands. */
async function commandsInOneTick(first: bigint, second?: bigint): Promise<number> {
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
  if (second !== undefined) await compact(second);
  for (let turn = 0; turn < 50; turn++) await new Promise(setImmediate);
  node.stop();
  expect(isSwept(node.head)).toBe(true);
  return log.entries.length - before;
}

test('one sweep follows the other without waiting for a tick, a thousand events at a time', async () => {
  expect(await commandsInOneTick(5_500n)).toBe(6);
});

test('sweeps grow when a compaction leaves more to sweep than the one before', async () => {
  // The compaction, and sweeps of 1,000, 2,000, 2,000 and the rest.
  expect(await commandsInOneTick(2_500n, 5_500n)).toBe(5);
});

test('control: they stay small while they gain on the compactions', async () => {
  expect(await commandsInOneTick(5_499n, 5_500n)).toBe(7);
});
