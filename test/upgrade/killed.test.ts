/**
 * Goal: commands that 0.2.0 chose and did not bring to a learner's disk have the same results in this build, whatever their version.
 * Method: real processes on a copy of a directory that was killed under load, against what 0.2.0 itself made of it (make.ts).
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { Cluster } from '../../services/local/cluster.ts';
import { toHex } from '#shared/machine/bytes.ts';
import { unseal } from '#shared/replica/checksums.ts';
import { CHECKPOINT_SPACING } from '#shared/replica/digest.ts';
import { keys } from '#shared/replica/keys.ts';
import { OfflineDisk } from '#shared/replica/lmdb/offline.ts';
import { LogNumbers } from '#shared/replica/log-numbers.ts';
import { Rows } from '#shared/replica/rows.ts';
import { STORE_SUM } from '#shared/machine/row-sum.ts';
import { storeLog } from '#shared/kv/log.ts';
import { built } from '../support/cluster.ts';
import { Folder } from '../support/released.ts';
import { Gateway } from './gateway.ts';
import { lostWrites, statesAt } from './state.ts';
import type { Expected, State } from './state.ts';
import { unappliedIn } from './unapplied.ts';

let folder: Folder;
let expected: Expected;

beforeAll(async () => {
  await built();
  folder = new Folder('0.2.0-killed.tgz');
  expected = JSON.parse(readFileSync(join(folder.path, 'expected.json'), 'utf8')) as Expected;
});
afterAll(() => folder.remove());

test('the journals hold chosen commands of every version beyond the learners, which stand at different slots', async () => {
  const { versions, undecided, positions } = await unappliedIn(folder.data);
  // 0.2.0 proposes no others: only `cluster restore` writes version 7, and applies it to the learners' disks itself.
  expect({ versions, undecided }).toEqual({ versions: [1, 3, 4, 5, 6, 8], undecided: 0 });
  const [first, second] = positions.map((next) => next.get(storeLog(1)));
  expect(second).toBeGreaterThan(0);
  expect(first).toBeGreaterThan(second!);
});

describe('opened by this build', () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await folder.start();
  });

  test.each([1, 2])('learner %i answers as 0.2.0 does, with every acknowledged write', async (learner) => {
    const states = await statesAt(cluster, learner);
    // The short parts first: a difference in the history takes thousands of lines to show.
    const brief = (state: State): object => ({ ...state, keys: state.keys.length, history: state.history.length });
    expect(states.map(brief)).toEqual(expected.states.map(brief));
    expect(states).toEqual(expected.states);
    expect(expected.acknowledged.length).toBeGreaterThan(300);
    expect(lostWrites(expected.acknowledged, states[0]!)).toEqual([]);
  });

  test('new writes survive a restart', async () => {
    const ann = await (await Gateway.of(cluster, 2)).as('ann', 'annpw');
    const write = { key: 'ann/new', value: 'key', revision: expected.states[0]!.revision + 1 };
    expect(await ann.put(write.key, write.value)).toBe(write.revision);
    const before = await statesAt(cluster, 1);
    expect(lostWrites([...expected.acknowledged, write], before[0]!)).toEqual([]);
    cluster = await folder.start();
    for (const learner of [1, 2]) expect(await statesAt(cluster, learner)).toEqual(before);
  });

  test('both learners change to the present fingerprint at one slot, and store the same digests (R11)', async () => {
    const ann = await (await Gateway.of(cluster, 1)).as('ann', 'annpw');
    for (let count = 0; count < CHECKPOINT_SPACING.slots; count++) await ann.put('ann/new', String(count));
    // A read at each, so that both have applied the writes.
    for (const learner of [1, 2]) await statesAt(cluster, learner);
    await cluster.stop();
    const [first, second] = [await lastDigestOf(1), await lastDigestOf(2)];
    expect(first).toEqual({ version: STORE_SUM, digest: expect.stringMatching(/^[0-9a-f]{64}$/) as unknown });
    expect(second).toEqual(first);
  });
});

/** Of the first store, on the disk of a learner that does not run. */
async function lastDigestOf(learner: number): Promise<{ version: number; digest: string }> {
  const disk = new OfflineDisk(join(folder.data, `learner-${learner}`), false);
  const logs = new LogNumbers(new Rows(disk)).readLogs(CHECKPOINT_SPACING.slots);
  const { number, checkpoint, sum } = logs.find(({ name }) => name === storeLog(1))!;
  const digest = toHex(unseal(disk.get(keys.checkpoint(number, checkpoint, CHECKPOINT_SPACING.slots))!));
  await disk.close();
  return { version: sum.version, digest };
}
