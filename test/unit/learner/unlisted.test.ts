// Goal: a learner does not forget what those had or said that DNS no longer lists. Method: the shipped classes, with stubs around them.
import { expect, test } from '@jest/globals';
import { saveDivergences, restoreDivergences } from '../../../services/learner/grpc/divergences.ts';
import { cachedWhileBehind } from '../../../services/learner/cached-while-behind.ts';
import { Agreement } from '../../../services/learner/compare/agreement.ts';
import type { Divergence } from '../../../services/learner/compare/agreement.ts';
import type { LearnerNode } from '../../../services/learner/node.ts';
import { DISPUTED } from '#shared/process/disputed.ts';
import { PersistentList } from '#shared/process/persistent-list.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { silentLog } from '../../support/silent-log.ts';

test('a pass over the logs that are behind is repeated less often while there are many', () => {
  const [machine, clock] = [{ behind: 999 }, new ManualClock()];
  let passes = 0;
  const pass = cachedWhileBehind(() => ++passes, machine, clock);
  const twice = (behind: number, afterMs = 0): number[] => {
    machine.behind = behind;
    clock.advance(afterMs);
    return [pass(), pass()];
  };
  expect(twice(999)).toEqual([1, 2]);
  expect(twice(100_000)).toEqual([3, 3]);
  expect(twice(100_000, 9_999)).toEqual([3, 3]);
  expect(twice(100_000, 1)).toEqual([4, 4]);
  expect(twice(0)).toEqual([5, 6]);
});

test('a check that has passed is made again each time, however many logs are behind', () => {
  const answers: (true | string)[] = [true, 'copying', true];
  const check = cachedWhileBehind(() => answers.shift(), { behind: 100_000 }, new ManualClock());
  expect([check(), check(), check()]).toEqual([true, 'copying', 'copying']);
});

test.each([
  ['DNS lists three, and no list of members is known', { ids: [1, 2, 3], isComplete: false }, 'diverged'],
  ['all four are listed', { ids: [1, 2, 3, 4], isComplete: true }, 'diverged'],
  ['the silent one has left the list', { ids: [1, 2, 3], isComplete: true }, 'upheld'],
  ['the one that differed has left the list', { ids: [1, 2, 4], isComplete: true }, undefined],
])('a divergence among four learners is judged rightly after a restart at which %s', (_, learners, verdict) => {
  const [mine, theirs] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)];
  const [before, after] = [new Agreement(4), new Agreement(1)];
  after.setLearners(learners.ids.length, learners.isComplete);
  before.compare(2, 'x', 256, mine, mine);
  before.compare(3, 'x', 256, mine, theirs);
  const kept = new PersistentList(undefined, DISPUTED, silentLog);
  const stopping = { agreement: before, followed: { find: () => ({ differing: {} }) }, ended: new Set() };
  saveDivergences(stopping as unknown as LearnerNode, kept);
  kept.set((JSON.parse(JSON.stringify(kept.rows)) as unknown[]).filter(DISPUTED.isRow));
  const restore = (divergences: Map<string, Divergence>): void => {
    for (const [log, divergence] of divergences) after.restore(log, divergence);
  };
  const starting = { comparison: { restore }, replica: { progress: () => ({}) } };
  restoreDivergences(starting as unknown as LearnerNode, kept, learners);
  expect(after.verdicts().get('x')?.kind).toBe(verdict);
});
