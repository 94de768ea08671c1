// Goal: a learner does not forget what those had or said that DNS no longer lists. Method: the shipped classes, with acceptors as stubs.
import { expect, test } from '@jest/globals';
import { AbsentDisks } from '../../../services/learner/absent.ts';
import { keepDisputes, restoreDisputes } from '../../../services/learner/disputes.ts';
import { Forgetting } from '../../../services/learner/forgetting.ts';
import { sparing } from '../../../services/learner/sparing.ts';
import { Agreement } from '../../../shared/node/learner/agreement.ts';
import type { Dispute } from '../../../shared/node/learner/agreement.ts';
import type { LearnerNode } from '../../../shared/node/learner/node.ts';
import { majority } from '../../../shared/paxos/quorum/quorum.ts';
import type { MemberList } from '../../../shared/platform/config/values.ts';
import { DISPUTED } from '../../../shared/platform/disputed.ts';
import { KeptList } from '../../../shared/platform/kept-list.ts';
import type { Member } from '../../../shared/platform/member.ts';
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

/** The acceptors know that the other disk holds 100 slots. */
function absentDisks(): AbsentDisks {
  const holders = [{ learnerDisk: Buffer.from(other, 'hex'), held: 100 }];
  const acceptor = { connection: { unary: () => Promise.resolve({ logs: [{ holders }] }) } } as unknown as Member;
  return new AbsentDisks([acceptor, acceptor, acceptor], majority(3), header);
}

test('an absent disk is waited for only if it holds more than the sound slots here, also when these become fewer', async () => {
  const absent = absentDisks();
  const isAwaited = async (sound: number): Promise<boolean> => {
    await absent.look(new Map([['x', sound]]), new Set([own]));
    return absent.mayHave('x');
  };
  expect(await isAwaited(100)).toBe(false);
  expect(await isAwaited(99)).toBe(true);
});

test.each([
  ['many lost logs are asked for in few round trips', [], 20_000, 86],
  [
    'one question finds an absent disk that holds them all',
    [{ learnerDisk: Buffer.from(other, 'hex'), held: 1 }],
    0,
    1,
  ],
])('%s', async (_, holders, lost, tripsMax) => {
  let trips = 0;
  let trip: Promise<unknown> | undefined;
  // Questions that are open together are answered together.
  const unary = (): Promise<unknown> =>
    (trip ??= new Promise(setImmediate).then(() => {
      [trips, trip] = [trips + 1, undefined];
      return { logs: [{ holders }] };
    }));
  const acceptor = { connection: { unary } } as unknown as Member;
  const absent = new AbsentDisks([acceptor, acceptor, acceptor], majority(3), header);
  const logs = Array.from({ length: 20_000 }, (_, i) => `log${i}`);
  await absent.look(new Map(logs.map((log) => [log, 0])), new Set([own]));
  expect(logs.filter((log) => !absent.mayHave(log))).toHaveLength(lost);
  expect(trips).toBeLessThanOrEqual(tripsMax);
});

test('a pass over the logs that are behind is repeated less often while there are many', () => {
  const [machine, clock] = [{ behind: 999 }, new ManualClock()];
  let passes = 0;
  const pass = sparing(() => ++passes, machine, clock);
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
  const check = sparing(() => answers.shift(), { behind: 100_000 }, new ManualClock());
  expect([check(), check(), check()]).toEqual([true, 'copying', 'copying']);
});

test('a disk that may hold what a learner lacks is forgotten only by force', async () => {
  const forget = (
    sound: number,
    { force = false, knows = true, isSilent = false, known = true } = {},
  ): Promise<unknown> => {
    const holders = [{ learnerDisk: Buffer.from(other, 'hex'), held: 100 }];
    const answer = { known, lost: [], logs: [{ holders: known ? holders : [] }] };
    const unary = () => (isSilent ? Promise.reject(new Error('silent')) : Promise.resolve(answer));
    const options = {
      acceptors: [
        { id: 1, connection: { unary } },
        { id: 2, connection: { unary: () => Promise.resolve(answer) } },
      ],
      peers: { links: [] },
      header,
      disk: own,
      knowsAllLogs: () => knows,
      lacking: () => new Map([['x', sound]]),
    };
    const request = { header: undefined, learnerDisk: Buffer.from(other, 'hex'), learner: 0, force };
    return new Forgetting(options as never).forget(request);
  };
  await expect(forget(99)).rejects.toThrow('log "x" is damaged or incomplete at learner 1');
  await expect(forget(100, { isSilent: true })).rejects.toThrow('once acceptor 1 answers');
  await expect(forget(99, { known: false })).rejects.toThrow(/nothing to forget.*Keep that disk/);
  await expect(forget(100, { knows: false })).rejects.toThrow('which logs exist');
  await expect(forget(99, { force: true })).resolves.toMatchObject({ acceptors: [1, 2] });
  await expect(forget(100)).resolves.toMatchObject({ acceptors: [1, 2] });
});

test('a disk that had more of a log while it was present is waited for once it is absent', async () => {
  const absent = absentDisks();
  const logs = new Map([['x', 0]]);
  await absent.look(logs, new Set([own, other]));
  expect(absent.mayHave('x')).toBe(false);
  await absent.look(logs, new Set([own]));
  expect([absent.mayHave('x'), absent.why]).toEqual([true, expect.stringContaining(other)]);
});

test.each([
  ['DNS lists', { kind: 'dns' }, 'disputed'],
  ['a fixed list names', new Map([1, 2, 3].map((id) => [id, ''])), 'upheld'],
])('a dispute among four learners is judged rightly after a restart at which %s three', (_, learners, verdict) => {
  const [mine, theirs] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)];
  const [before, after] = [new Agreement(4), new Agreement(3)];
  before.compare(2, 'x', 256, mine, mine);
  before.compare(3, 'x', 256, mine, theirs);
  const kept = new KeptList(undefined, DISPUTED, silentLog);
  const stopping = { agreement: before, stopped: { isDisputed: () => true }, ended: new Set() };
  keepDisputes(stopping as unknown as LearnerNode, kept);
  kept.set((JSON.parse(JSON.stringify(kept.rows)) as unknown[]).filter(DISPUTED.isRow));
  const restore = (disputes: Map<string, Dispute>): void => {
    for (const [log, dispute] of disputes) after.restore(log, dispute);
  };
  const starting = { comparison: { restore }, store: { progress: () => ({}) } };
  restoreDisputes(starting as unknown as LearnerNode, kept, learners as MemberList);
  expect(after.verdicts().get('x')?.kind).toBe(verdict);
});
