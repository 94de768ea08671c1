/** Goal: leases that are over do not wait for a timer, and otherwise the log stays quiet. Method: one learner, on a clock that the test moves. */
import { expect, test } from '@jest/globals';
import { nextDue } from '../../../shared/store/leases.ts';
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
