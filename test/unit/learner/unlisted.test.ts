// Goal: a learner does not forget what those had or said that DNS no longer lists. Method: the shipped classes, with acceptors as stubs.
import { expect, test } from '@jest/globals';
import { keepDivergences, restoreDivergences } from '../../../services/learner/grpc/divergences.ts';
import { Forgetting } from '../../../services/learner/grpc/forgetting.ts';
import { reused } from '../../../services/learner/reused.ts';
import { Agreement } from '../../../services/learner/compare/agreement.ts';
import type { Divergence } from '../../../services/learner/compare/agreement.ts';
import type { LearnerNode } from '../../../services/learner/node.ts';
import type { MemberList } from '../../../shared/process/config/values.ts';
import { DISPUTED } from '../../../shared/process/disputed.ts';
import { KeptList } from '../../../shared/process/kept-list.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { silentLog } from '../../support/silent-log.ts';

const [own, other] = ['a'.repeat(32), 'b'.repeat(32)];
const header = {
  cluster: 'c',
  configuration: 'c'.repeat(16),
  role: 'learner' as const,
  id: 1,
  incarnation: 'd'.repeat(16),
};

test('a pass over the logs that are behind is repeated less often while there are many', () => {
  const [machine, clock] = [{ behind: 999 }, new ManualClock()];
  let passes = 0;
  const pass = reused(() => ++passes, machine, clock);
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
  const check = reused(() => answers.shift(), { behind: 100_000 }, new ManualClock());
  expect([check(), check(), check()]).toEqual([true, 'copying', 'copying']);
});

test('a disk that may hold what a learner lacks is forgotten only by force', async () => {
  const forget = (lacking: string[], { force = false, knows = true, known = true } = {}): Promise<unknown> => {
    const connection = { unary: () => Promise.resolve({ known, lost: [], learnerDisk: Buffer.alloc(0) }) };
    const options = {
      acceptors: [1, 2].map((id) => ({ id, connection })),
      peers: { links: [] },
      header,
      disk: own,
      knowsAllLogs: () => knows,
      lacking: () => lacking,
      recorded: () => [{ learner: 2, disk: other }],
    };
    const request = { header: undefined, learnerDisk: Buffer.alloc(0), learner: 2, force };
    return new Forgetting(options as never).forget(request);
  };
  const done = { acceptors: [1, 2], learnerDisk: Buffer.from(other, 'hex') };
  await expect(forget(['x'])).rejects.toThrow('log "x" is damaged or incomplete at learner 1');
  await expect(forget(['x'], { force: true, known: false })).rejects.toThrow(/nothing to forget.*Keep that disk/);
  await expect(forget([], { knows: false })).rejects.toThrow('which logs exist');
  await expect(forget(['x'], { force: true })).resolves.toMatchObject(done);
  await expect(forget([])).resolves.toMatchObject(done);
});

test.each([
  ['DNS lists', { kind: 'dns' }, 'diverged'],
  ['a fixed list names', new Map([1, 2, 3].map((id) => [id, ''])), 'upheld'],
])('a divergence among four learners is judged rightly after a restart at which %s three', (_, learners, verdict) => {
  const [mine, theirs] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)];
  const [before, after] = [new Agreement(4), new Agreement(3)];
  before.compare(2, 'x', 256, mine, mine);
  before.compare(3, 'x', 256, mine, theirs);
  const kept = new KeptList(undefined, DISPUTED, silentLog);
  const stopping = { agreement: before, followed: { find: () => ({ differing: {} }) }, ended: new Set() };
  keepDivergences(stopping as unknown as LearnerNode, kept);
  kept.set((JSON.parse(JSON.stringify(kept.rows)) as unknown[]).filter(DISPUTED.isRow));
  const restore = (divergences: Map<string, Divergence>): void => {
    for (const [log, divergence] of divergences) after.restore(log, divergence);
  };
  const starting = { comparison: { restore }, replica: { progress: () => ({}) } };
  restoreDivergences(starting as unknown as LearnerNode, kept, learners as MemberList);
  expect(after.verdicts().get('x')?.kind).toBe(verdict);
});
