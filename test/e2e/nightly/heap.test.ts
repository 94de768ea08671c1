/** Goal: long commands that need more than the heap end no learner (R14). Method: real processes, with the heap of the smallest deployment. */
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { Harness, ROOT, built, eventually, synodctl } from '../../support/cluster.ts';

let harness: Harness;
beforeAll(async () => {
  await built();
  harness = await Harness.start({
    env: { SYNOD_MACHINES: join(ROOT, 'test/e2e/greedy-machines.mjs'), NODE_OPTIONS: '--max-old-space-size=320' },
  });
});
afterAll(async () => {
  await (harness as Harness | undefined)?.stop();
});

async function ctl(...args: string[]): Promise<string> {
  const { code, out, err } = await synodctl(harness.cluster.portBase, args);
  expect({ args, code, err }).toEqual({ args, code: 0, err: '' });
  return out.trim();
}

/** How many commands learner 2 has put back. Throws if it has ended. */
function putBack(): number {
  if (harness.cluster.pid('learner', 2) === undefined) throw new Error(harness.cluster.lastEnd('learner', 2));
  return harness.logLines('learner', 2, 0).filter(({ msg }) => msg.includes('put back')).length;
}

test('commands that fit only one at a time each take effect once at a learner that catches up', async () => {
  const machines = ['a', 'b', 'c'];
  for (const machine of machines) await ctl('execute', machine, '1');
  expect(putBack()).toBe(0);
  await harness.end('learner', 2);
  for (const machine of machines) await ctl('execute', machine, '150');
  await harness.allBack();
  await eventually('they are put back', () => putBack() > 0);
  await harness.end('learner', 1);
  for (const machine of machines) expect(await ctl('ask', machine, '{}')).toBe('2');
  await harness.allBack();
});

test('a command that never fits holds up only its own log, which can be ended', async () => {
  const before = putBack();
  const executing = synodctl(harness.cluster.portBase, ['execute', 'huge', '1000']);
  await eventually('it is put back', () => putBack() > before);
  expect(await ctl('counter', 'add', 'visits')).toBe('visits 1');
  const status = await synodctl(harness.cluster.portBase, ['status', '--log', 'synod.machine.huge']);
  expect(status.out).toMatch(/put\s+back/);
  await eventually('status names the log', async () =>
    /STALLED\s+in\s+log\s+synod.machine.huge/.test((await synodctl(harness.cluster.portBase, ['status'])).out),
  );
  await ctl('log', 'end', 'synod.machine.huge');
  expect((await executing).code).not.toBe(0);
});
