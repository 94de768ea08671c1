/** Goal: nobody takes a cluster for whole that has lost its learners' folders. Method: the script behind `npm start`, as a process. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, jest, test } from '@jest/globals';
import { eventually, synodctl } from '../../support/cluster.ts';
import { data, portBase, ready, start } from '../../support/started.ts';

jest.setTimeout(240_000);

describe('npm start', () => {
  test('says that values are missing if the directories of all learners are gone, and so does a read', async () => {
    const first = start('--no-console');
    await ready(first);
    for (const args of [
      ['propose', '--log', 'ended', 'x'],
      ['log', 'end', 'ended'],
    ])
      expect(await synodctl(portBase, args)).toMatchObject({ code: 0 });
    expect(await synodctl(portBase, ['kv', 'put', 'colour', 'blue'])).toMatchObject({ code: 0 });
    await eventually('acceptors have dropped the log that was ended', async () => {
      const { out } = await synodctl(portBase, ['status', '--json', '--log', 'ended']);
      return out.includes('"logs":[]');
    });
    await eventually('acceptors have dropped the put', async () => {
      const { out } = await synodctl(portBase, ['status', '--json', '--all', '--log', 'synod.machine.store.1']);
      return /"end":([1-9]\d*),.*"floor":\1,/.test(out);
    });
    first.child.kill('SIGINT');
    await first.ended;
    for (const name of ['learner-1', 'learner-2', 'learner-3']) rmSync(join(data, name), { recursive: true });
    const run = start('--no-console');
    await ready(run);
    await eventually('the warning', () => run.out().includes('VALUES ARE MISSING'));
    expect(run.out()).toMatch(/VALUES ARE MISSING: no learner .* was moved away, keep it/);
    await eventually('a read says why it fails', async () =>
      (await synodctl(portBase, ['kv', 'get', 'colour'])).err.includes('No learner has it'),
    );
    const local = await synodctl(portBase, ['log', '--local', '--log', 'synod.machine.store.1']);
    expect(local.err).toContain('that no learner has');
    const subscriber = await synodctl(portBase, ['subscribe', '--log', 'ended', '--from', '0']);
    expect(subscriber.err).toContain('was ended');
    run.child.kill('SIGINT');
    expect((await run.ended).code).toBe(0);
    const fewer = start('--no-console', '--learners', '1');
    await eventually('the warning', () => fewer.out().includes('VALUES ARE MISSING'));
    expect(fewer.out()).toMatch(/VALUES ARE MISSING: .* \S+learner-3 is not in use.* --learners 3/);
    fewer.child.kill('SIGINT');
    await fewer.ended;
  });
});
