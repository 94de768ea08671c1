/**
 * Goal: puts go on after the leader's host has vanished, none is lost, and the benchmark would notice a lost one.
 * Method: one round of the benchmark on a real cluster. The length of the gap decides nothing.
 */
import { expect, test } from '@jest/globals';
import { Harness } from '../../support/cluster.ts';
import { measureGap } from '../gaps.ts';
import { synodSide } from '../sides.ts';
import { checkVersions } from '../versions.ts';

test('no acknowledged put is lost when the host of the leader vanishes, and a key that is missing is noticed', async () => {
  const harness = await Harness.start();
  try {
    const side = synodSide(harness.cluster);
    const round = {
      death: 'vanished',
      isWholeHost: true,
      prefix: 'gap/',
      signal: new AbortController().signal,
    } as const;
    expect((await measureGap(side, round)).faults).toEqual([]);
    const store = await side.store();
    expect(await checkVersions(store, ['gap/never'], [1])).toEqual(
      store.addresses.map((address) => `1 acknowledged puts are missing at ${address}`),
    );
  } finally {
    await harness.stop();
  }
}, 600_000);
