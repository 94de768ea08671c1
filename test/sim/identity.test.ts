// Goal: lost disks never become a new cluster under the old id, and an older copy of a disk does not vote (R5). Method: histories in a whole simulated cluster, with controls.
import { expect, test } from '@jest/globals';
import { drawPlan } from './plan.ts';
import type { Part, Setup } from './plan.ts';
import { runPlan } from './world.ts';
import type { SimResult } from './world.ts';

const SETUP: Setup = {
  ...drawPlan(1).setup,
  acceptors: 3,
  quorums: { kind: 'majority' },
  proposers: 2,
  learners: 3,
  clients: 1,
  delayMs: 1,
  syncMs: 1,
  drift: 1,
  isNew: true,
  faultsMs: 12_000,
  barely: false,
  store: undefined,
};

function play(parts: readonly Part[], setup: Partial<Setup> = {}): Promise<SimResult> {
  return runPlan({ seed: 1, setup: { ...SETUP, ...setup }, parts });
}

function propose(at: number, payload: string): Part {
  return { at, kind: 'propose', client: 0, log: 'a', payload };
}

/** A value is chosen. Then all members come back with empty disks, and init runs again, with or without its record. */
function allLost(record: 'kept' | 'adopted' | 'forged'): Promise<SimResult> {
  const parts: Part[] = [
    propose(1_000, 'before'),
    { at: 3_000, kind: 'lose-all', ms: 100, withLearners: true },
    { at: 4_000, kind: 'init', record },
    propose(5_000, 'after'),
  ];
  return play(parts, { changes: { spares: 0, replaceAfterMs: 1_000 } });
}

test.each(['kept', 'adopted'] as const)(
  'after the loss of all disks no acceptor takes part, also if init runs again with a record that is %s',
  async (record) => {
    const { violation, answered, coverage } = await allLost(record);
    expect(violation).toBeUndefined();
    expect([answered, coverage['all first disks are lost']]).toEqual([1, 1]);
  },
);

test('control: if the old id were given to a new record, the cluster would begin again', async () => {
  expect((await allLost('forged')).violation).toContain('the first configuration has formed a second time');
});

/**
 * Acceptor 1 comes back on a copy of its disk that lacks the last votes, which no other acceptor has heard of. The learners know of them,
 * but do not reach it for `silentMs`.
 */
function rolledBack(silentMs: number): Promise<SimResult> {
  const links = [1, 2, 3].map((id) => `learner-${id}>acceptor-1`);
  return play([
    propose(1_000, 'in the copy'),
    { at: 2_000, kind: 'yesterday', acceptor: 1, ms: 2_000, restart: false },
    propose(2_500, 'not in the copy'),
    { at: 3_900, kind: 'cut', shape: 'acceptor', links, ms: silentMs, flaps: 1, stagger: 0 },
    propose(7_000, 'meanwhile'),
  ]);
}

test.each([200, 7_000])('an older copy is refused by learners that answer after %i ms', async (silentMs) => {
  const { violation, answered, coverage } = await rolledBack(silentMs);
  expect(violation).toBeUndefined();
  const [refused, spoke] = [coverage['refused disk: yesterday'], coverage['yesterday’s disk that nobody remembers']];
  expect({ answered, refused, spoke }).toEqual({ answered: 3, refused: 1, spoke: undefined });
});
