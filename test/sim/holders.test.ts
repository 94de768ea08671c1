// Goal: trimmed values are not given up while their holder is away (R10). Method: histories in a whole simulated cluster.
import { expect, test } from '@jest/globals';
import { drawPlan } from './plan.ts';
import type { Part, Setup } from './plan.ts';
import { runPlan } from './world.ts';

const SETUP: Setup = {
  ...drawPlan(1).setup,
  acceptors: 3,
  quorums: { kind: 'majority' },
  proposers: 1,
  learners: 2,
  clients: 1,
  delayMs: 1,
  syncMs: 1,
  drift: 1,
  isNew: false,
  faultsMs: 14_000,
  barely: false,
  losesFinishing: false,
  store: undefined,
};

function proposals(from: number, count: number): Part[] {
  return Array.from({ length: count }, (_, n) => ({
    at: from + 20 * n,
    kind: 'propose',
    client: 0,
    log: 'a',
    payload: `v${from}.${n}`,
  }));
}

const RESTARTS: Part[] = [1, 2, 3].map((id) => ({
  at: 5_000,
  kind: 'crash',
  node: `acceptor-${id}`,
  how: 'power',
  ms: 100,
}));

test('an empty learner waits for the only holder of trimmed values, which DNS does not list, after all acceptors have restarted', async () => {
  const parts: Part[] = [
    ...proposals(500, 40),
    { at: 4_500, kind: 'crash', node: 'learner-2', how: 'kill', ms: 8_000 },
    ...RESTARTS,
    { at: 5_500, kind: 'excuse', learner: 2 },
    { at: 6_000, kind: 'wipe-learner', learner: 1 },
  ];
  const { violation, coverage } = await runPlan({ seed: 1, setup: { ...SETUP, hasDns: true }, parts });
  expect(violation).toBeUndefined();
  expect(coverage['learner-1 waits for learner 2']).toBeGreaterThan(0);
  expect(coverage['catch-up below the floor']).toBeGreaterThan(0);
});
