/**
 * Goal: puts go on after the leader's host has vanished, none is lost, and the benchmark would notice a lost one.
 * Method: one round of the benchmark on a real cluster. The length of the gap decides nothing.
 */
import { expect, test } from '@jest/globals';
import { Harness } from '../e2e/cluster.ts';
import { check, measureGap, synodSide } from './gaps.ts';

test('no acknowledged put is lost when the host of the leader vanishes, and a key that is missing is noticed', async () => {
  const harness = await Harness.start();
  try {
    const side = synodSide(harness.cluster, true);
    expect((await measureGap(side, 'vanished', 'gap/')).faults).toEqual([]);
    expect(await check(side.addresses[0]!, 'gap/', ['gap/never'])).toEqual([expect.stringContaining('1 of 1')]);
  } finally {
    await harness.stop();
  }
}, 300_000);
