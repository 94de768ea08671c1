// Goal: values are learned although the proposers miss one acceptor and the learners another (R9). Method: histories in a whole simulated cluster.
import { expect, test } from '@jest/globals';
import { drawPlan } from './plan.ts';
import type { Part, Setup } from './plan.ts';
import { runPlan } from './world.ts';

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
  isNew: false,
  faultsMs: 8_000,
  barely: false,
  losesFinishing: false,
  store: undefined,
};

/** Cuts both ways between an acceptor and these members, until the faults end or for `ms`. */
function cut(at: number, acceptor: number, members: readonly string[], ms = 60_000): Part {
  const name = `acceptor-${acceptor}`;
  const links = members.flatMap((member) => [`${member}>${name}`, `${name}>${member}`]);
  return { at, kind: 'cut', shape: 'crossed', links, ms, flaps: 1, stagger: 0 };
}

const PROPOSERS = ['proposer-1', 'proposer-2'];
const LEARNERS = ['learner-1', 'learner-2', 'learner-3'];

function propose(at: number, kind: 'propose' | 'decree' | 'fast-propose' | 'fast-decree' = 'propose'): Part {
  return { at, kind, client: 0, log: 'a', payload: `v${at}` };
}

/** For each learner: how many slots of the log it had learned before the links were mended, and when it learned the last. */
async function play(parts: readonly Part[], setup: Partial<Setup> = {}): Promise<{ slots: number; at: number }[]> {
  const learned = new Map(LEARNERS.map((name) => [name, { slots: 0, at: 0 }]));
  const trace = (line: string): void => {
    const [, at = '', who = '', first, count] =
      /([\d.]+) (\S+) +\{"kind":"learned","log":"a","first":(\d+),"count":(\d+)/.exec(line) ?? [];
    if (learned.has(who) && Number(at) < SETUP.faultsMs)
      learned.set(who, { slots: Number(first) + Number(count), at: Number(at) });
  };
  const crossed = [cut(500, 1, PROPOSERS), cut(500, 3, LEARNERS)];
  const plan = { seed: 2, setup: { ...SETUP, ...setup }, parts: [...crossed, ...parts] };
  expect((await runPlan(plan, { trace })).violation).toBeUndefined();
  return [...learned.values()];
}

test('every learner has a value of a leader before it would ask a proposer', async () => {
  // Not at a full second, when simulated learners open their streams anew, and votes that had gathered are lost.
  for (const { slots, at } of await play([propose(1_000), propose(4_300)])) {
    // The first slot opens the session.
    expect(slots).toBe(3);
    expect(at).toBeLessThan(4_500);
  }
});

test('learners keep up with a leader that is never at rest', async () => {
  // Several values are in flight at any time, until the links are mended. The learners may lack those of the last half second.
  const stream = Array.from({ length: 200 }, (_, n) => propose(6_000 + 10 * n));
  for (const { slots } of await play([propose(1_000), ...stream], { delayMs: 5, segments: 1_000 }))
    expect(slots).toBeGreaterThan(150);
});

test.each([
  ['a decree', 'decree', 1],
  ['a fast decree', 'fast-decree', 1],
  ['a fast proposal', 'fast-propose', 2],
] as const)('every learner learns %s', async (_, kind, slots) => {
  for (const learner of await play([propose(1_000, kind)])) expect(learner.slots).toBeGreaterThanOrEqual(slots);
});

test('every learner learns a value of a fast quorum, of which it hears less than a classic one', async () => {
  const parts = [cut(500, 4, LEARNERS), propose(1_000, 'fast-decree')];
  expect((await play(parts, { acceptors: 5 })).map(({ slots }) => slots)).toEqual([1, 1, 1]);
});

test.each([
  ['its leader still leads', []],
  ['its leader is gone', PROPOSERS],
])('a value is learned from an acceptor that has restarted since it voted, if %s', async (_, restarted) => {
  const crashes = ['acceptor-2', ...restarted].map((node): Part => ({
    at: 3_500,
    kind: 'crash',
    node,
    how: 'kill',
    ms: 50,
  }));
  const parts = [propose(1_000), cut(2_900, 2, LEARNERS, 1_500), propose(3_000), ...crashes];
  expect((await play(parts)).map(({ slots }) => slots)).toEqual([3, 3, 3]);
});

test('a value from before the present leader is learned', async () => {
  const move: Part = { at: 3_500, kind: 'move', log: 'a', to: 2 };
  const back: Part = { at: 4_000, kind: 'move', log: 'a', to: 1 };
  const restart: Part = { at: 4_500, kind: 'crash', node: 'acceptor-2', how: 'kill', ms: 50 };
  const parts = [propose(1_000), cut(2_900, 2, LEARNERS, 2_000), propose(3_000), move, back, restart];
  expect((await play(parts)).map(({ slots }) => slots)).toEqual([3, 3, 3]);
});
