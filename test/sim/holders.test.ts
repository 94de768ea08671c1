// Goal: trimmed values outlast the losses that the acceptors survive, and the absence of their holder (R10). Method: histories in a whole simulated cluster.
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

const FIVE: Setup = { ...SETUP, acceptors: 5, faultsMs: 8_000, changes: { spares: 0, replaceAfterMs: 0 } };
const down = (node: string, at: number, ms: number): Part => ({ at, kind: 'crash', node, how: 'power', ms });
const LOSS: Part = { at: 6_000, kind: 'lose-machines', machines: [1, 2], ms: 100 };

test('five machines with three learners lose nothing when the two that took the last writes are destroyed', async () => {
  const parts = [down('acceptor-3', 400, 5_700), down('learner-3', 400, 5_700), ...proposals(500, 100), LOSS];
  const { violation, coverage } = await runPlan({ seed: 1, setup: { ...FIVE, learners: 3 }, parts });
  expect(violation).toBeUndefined();
  expect(coverage).toMatchObject({ 'machines lost: 2': 1, 'a disk is lost': 2 });
});

test('two sites and a witness lose nothing when one site is destroyed while the learners of the other are paused', async () => {
  const paused = [3, 4].map((id): Part => ({ at: 2_500, kind: 'stall', node: `learner-${id}`, ms: 3_600 }));
  // What waits in the sockets of a paused learner would reach it afterwards, and hide a loss.
  const links = [1, 2, 3, 4, 5].flatMap((id) => [`acceptor-${id}>learner-3`, `acceptor-${id}>learner-4`]);
  const cut: Part = { at: 2_500, kind: 'cut', shape: 'roles', links, ms: 3_600, flaps: 1, stagger: 0 };
  const parts = [...proposals(500, 40), ...paused, cut, ...proposals(2_600, 100), LOSS];
  const { violation, coverage } = await runPlan({ seed: 1, setup: { ...FIVE, learners: 4 }, parts });
  expect(violation).toBeUndefined();
  expect(coverage).toMatchObject({ 'machines lost: 2': 1, 'a disk is lost': 2 });
  expect(coverage['trimmed']).toBeGreaterThan(0);
});

test.each([
  [1, 'is still behind', 5_700],
  [2, 'has caught up', 3_000],
])(
  'after a change from three acceptors to five, %i machines can be lost if the third learner %s',
  async (lost, _, ms) => {
    const grow: Part = {
      at: 3_500,
      kind: 'change',
      members: [1, 2, 3, 4, 5],
      quorums: SETUP.quorums,
      waitMs: 0,
      isPatient: true,
    };
    const setup = { ...FIVE, acceptors: 3, learners: 3, changes: { spares: 2, replaceAfterMs: 0 } };
    const { violation, coverage } = await runPlan({
      seed: 1,
      setup,
      parts: [down('learner-3', 400, ms), ...proposals(500, 100), grow, LOSS],
    });
    expect(violation).toBeUndefined();
    expect(coverage[`machines lost: ${lost}`]).toBe(1);
  },
);
