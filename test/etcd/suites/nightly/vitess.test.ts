/** Goal: Vitess can keep its topology in a store. Method: its own suite for topology servers, on a real cluster. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, expect, test } from '@jest/globals';
import { built, Harness } from '../../../support/cluster.ts';
import { describeSuite } from '../suite.ts';

describeSuite('Vitess', () => {
  let harness: Harness | undefined;
  afterAll(() => harness?.stop());

  test('passes its suite for topology servers', async () => {
    await built();
    harness = await Harness.start();
    const env = { ...process.env, CGO_ENABLED: '0', STORE_ADDRESS: harness.member('learner', 1).etcd };
    const cwd = join(import.meta.dirname, '../vitess');
    const { stdout } = await promisify(execFile)('go', ['test', '-v', '-count=1'], { cwd, env }).catch(
      (error) => error,
    );
    expect(stdout).toContain('--- PASS: TestTopo');
  });
});
