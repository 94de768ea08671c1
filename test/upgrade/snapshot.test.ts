/**
 * Goal: a snapshot file of 0.2.0 restores whole.
 * Method: synodctl restores it into a new cluster of real processes, which is compared with what 0.2.0 answered when it was saved (make.ts).
 */
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { Harness, built, synodctl } from '../support/cluster.ts';
import { released } from '../support/released.ts';
import { Gateway } from './gateway.ts';
import { contentsOf } from './state.ts';
import type { Contents } from './state.ts';

let harness: Harness;

beforeAll(async () => {
  await built();
  harness = await Harness.start();
});
afterAll(() => harness.stop());

test('a snapshot of 0.2.0 brings back its keys with their revisions, its leases, users and roles, and login', async () => {
  const { cluster } = harness;
  const saved = JSON.parse(readFileSync(released('0.2.0.snapshot.json'), 'utf8')) as Contents;
  // Login was on, but the file has no passwords: root gets a new one, and the restore names the users who need one.
  const args = ['snapshot', 'restore', released('0.2.0.snapshot'), '--root-password-file', '-', '--json'];
  const { code, out, err } = await synodctl(cluster.portBase, args, 'new\n');
  expect({ code, err }).toEqual({ code: 0, err: '' });
  expect(JSON.parse(out)).toMatchObject({ refused: [], users: ['ann'], isOpen: false });
  for (const learner of [1, 2])
    expect(await contentsOf(await (await Gateway.of(cluster, learner)).as('root', 'new'))).toEqual(saved);
});
