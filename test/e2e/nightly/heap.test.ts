/** Goal: long commands whose changes need more than the heap end no learner (R14). Method: real processes, with the heap of the smallest deployment. */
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

/** Throws if learner 2 has ended, for example because its heap was full. */
function requireRunning(): void {
  if (harness.cluster.pid('learner', 2) === undefined) throw new Error(harness.cluster.lastEnd('learner', 2));
}

test('commands that do not fit together each take effect once at a learner that catches up', async () => {
  const machines = [...'abcdef'];
  for (const machine of machines) await ctl('execute', machine, '1');
  await harness.end('learner', 2);
  for (const machine of machines) await ctl('execute', machine, '250', '--timeout', '120');
  await harness.allBack();
  await harness.end('learner', 1);
  for (const machine of machines) expect(await ctl('ask', machine, '{}', '--timeout', '120')).toBe('2');
  requireRunning();
  await harness.allBack();
});

test('a command that never fits stops only its own log, which can be ended', async () => {
  const executing = synodctl(harness.cluster.portBase, ['execute', 'huge', '10000']);
  await eventually('learner 2 says what the command needs', () => {
    requireRunning();
    return JSON.stringify(harness.logLines('learner', 2, 0)).includes('higher --max-old-space-size');
  });
  expect(await ctl('counter', 'add', 'visits')).toBe('visits 1');
  await eventually('status names the log', async () =>
    /^LOGS STOPPED[^]*synod\.machine\.huge/.test((await synodctl(harness.cluster.portBase, ['status'])).out),
  );
  await ctl('log', 'end', 'synod.machine.huge');
  expect((await executing).code).not.toBe(0);
  requireRunning();
});
