import { describe, expect, test } from '@jest/globals';
import { Agreement } from '../../../services/learner/compare/agreement.ts';
import { Comparison } from '../../../services/learner/compare/comparison.ts';
import type { Compared, Comparisons } from '../../../services/learner/compare/comparison.ts';
import { schedulerOn } from '../../support/learner-ports.ts';
import { ungrouped } from '../../support/placement.ts';

const A = new Uint8Array(32).fill(1);
const B = new Uint8Array(32).fill(2);
const C = new Uint8Array(32).fill(3);

const verdictOf = (agreement: Agreement, log = 'x'): string => agreement.verdicts().get(log)?.kind ?? 'agreed';

describe('R11, among learners', () => {
  test('what another has with the same digest is agreed, never beyond what is held', () => {
    const agreement = new Agreement(2);
    expect(agreement.agreed('x', 900)).toBe(0);
    expect(agreement.compare(2, 'x', 512, A, A)).toBe(true);
    expect(agreement.compare(2, 'x', 256, A, A)).toBe(false);
    expect(agreement.agreed('x', 900)).toBe(512);
    expect(agreement.agreed('x', 400)).toBe(400);
    expect(verdictOf(agreement)).toBe('agreed');
  });

  test('the only learner agrees with itself, up to the last fixed slot', () => {
    expect(new Agreement(1).agreed('x', 700)).toBe(700);
  });

  test('a restored divergence has its verdict although the others are not heard yet, and ends when they agree', () => {
    const agreement = new Agreement(3);
    const theirs = new Map([2, 3].map((learner) => [learner, B]));
    agreement.restore('x', { slot: 256, mine: A, theirs });
    expect(verdictOf(agreement)).toBe('outvoted');
    for (const learner of [2, 3]) agreement.compare(learner, 'x', 512, C, C);
    expect(verdictOf(agreement)).toBe('agreed');
  });

  test('no majority is counted before the list of members is known, because DNS may name too few', () => {
    const agreement = new Agreement(3);
    agreement.setLearners(3, false);
    agreement.compare(2, 'x', 256, A, A);
    agreement.compare(3, 'x', 256, A, B);
    expect(verdictOf(agreement)).toBe('diverged');
    expect(agreement.verdicts().get('x')?.text).toContain('No acceptor has said yet which learners there are');
    agreement.setLearners(4, true);
    expect(verdictOf(agreement)).toBe('diverged');
    // The control: a third one of the four decides.
    agreement.compare(4, 'x', 256, A, A);
    expect(verdictOf(agreement)).toBe('upheld');
  });

  test('two of three learners lose their majority while a fourth is listed, and get it back afterwards', () => {
    const agreement = new Agreement(3);
    agreement.compare(2, 'x', 256, A, A);
    agreement.compare(3, 'x', 256, A, B);
    const verdictWith = (learners: number): string => {
      agreement.setLearners(learners, true);
      return verdictOf(agreement);
    };
    expect([3, 4, 3].map(verdictWith)).toEqual(['upheld', 'diverged', 'upheld']);
  });

  test('two that differ have no majority', () => {
    const agreement = new Agreement(2);
    agreement.compare(2, 'x', 256, A, B);
    expect(verdictOf(agreement)).toBe('diverged');
    expect(agreement.agreed('x', 900)).toBe(0);
  });

  test('two whose digests differ only in the last byte have no majority, and both are shown whole', () => {
    const agreement = new Agreement(2);
    const [mine, theirs] = [Buffer.alloc(32), Buffer.alloc(32).fill(1, 31)];
    agreement.compare(2, 'x', 256, mine, theirs);
    const text = expect.stringContaining(theirs.toString('hex'));
    expect(agreement.verdicts().get('x')).toEqual({ kind: 'diverged', text });
  });

  test('one that differs from a majority is outvoted, once that majority has spoken', () => {
    const agreement = new Agreement(3);
    agreement.compare(2, 'x', 256, A, B);
    expect(verdictOf(agreement)).toBe('diverged');
    agreement.compare(3, 'x', 256, A, B);
    expect(verdictOf(agreement)).toBe('outvoted');
  });

  test('one that shares its state with a majority is upheld', () => {
    const agreement = new Agreement(3);
    agreement.compare(2, 'x', 256, A, B);
    agreement.compare(3, 'x', 256, A, A);
    expect(verdictOf(agreement)).toBe('upheld');
  });

  test('a difference stops the log in which it is, from where others had the same, and no other', () => {
    const agreement = new Agreement(3);
    agreement.compare(2, 'x', 256, A, A);
    agreement.compare(2, 'x', 512, A, B);
    agreement.compare(2, 'y', 256, A, A);
    agreement.compare(2, 'z', 256, A, B);
    agreement.compare(3, 'z', 256, A, A);
    expect(agreement.stopped()).toMatchObject([{ log: 'x', slot: 256 }]);
    // Control: another that has the same as this one makes a majority, and the log goes on here.
    agreement.compare(3, 'x', 512, A, A);
    expect(agreement.stopped()).toEqual([]);
  });

  test('a difference at the end of a log that rested is judged anew at the next slot, once the log moved', () => {
    const agreement = new Agreement(3);
    agreement.compare(2, 'x', 100, A, B);
    expect([...agreement.divergences()]).toMatchObject([{ log: 'x', slot: 100, mine: A }]);
    agreement.compare(3, 'x', 256, C, B);
    expect([...agreement.divergences()]).toMatchObject([{ log: 'x', slot: 256, mine: C }]);
    agreement.compare(2, 'x', 256, C, B);
    expect(verdictOf(agreement)).toBe('outvoted');
    // The control: a fixed slot can be asked for at any time, and stays.
    agreement.compare(2, 'x', 300, C, A);
    expect([...agreement.divergences()]).toMatchObject([{ log: 'x', slot: 256, mine: C }]);
  });

  test('one that a majority outvoted differs from then on, and the log goes on at the others each time it rests', () => {
    const agreement = new Agreement(3);
    agreement.compare(3, 'x', 100, A, B);
    agreement.compare(2, 'x', 100, A, A);
    for (const slot of [101, 256, 300]) {
      agreement.compare(3, 'x', slot, A, C);
      expect(verdictOf(agreement)).toBe('upheld');
    }
    // Until it has the same state.
    agreement.compare(3, 'x', 400, C, C);
    expect(verdictOf(agreement)).toBe('agreed');
  });

  test.each([100, 256])('one that was right about slot %i, and differs later, is judged anew', (slot) => {
    const agreement = new Agreement(3);
    agreement.compare(3, 'x', slot, A, B);
    agreement.compare(2, 'x', slot, A, A);
    expect(verdictOf(agreement)).toBe('upheld');
    agreement.compare(2, 'x', 512, A, C);
    expect(verdictOf(agreement)).toBe('diverged');
  });

  test('one that had the same digest before another differs counts for the majority, however often that one differs anew', () => {
    const agreement = new Agreement(3);
    agreement.compare(2, 'x', 300, A, A);
    for (const slot of [300, 300, 256]) {
      agreement.withdraw(3, 'x');
      agreement.compare(3, 'x', slot, A, B);
      expect(verdictOf(agreement)).toBe('upheld');
    }
    // The control: its latest word counts, for this learner's state may have been damaged since.
    agreement.compare(2, 'x', 256, A, B);
    expect(verdictOf(agreement)).toBe('outvoted');
  });

  test.each<[string, (agreement: Agreement) => unknown]>([
    ['was forgotten', (agreement) => agreement.forget(2)],
    ['found damage', (agreement) => agreement.withdraw(2, 'x')],
    ['was compared with a state that is gone', (agreement) => agreement.forgetMatches('x')],
    ['differed', (agreement) => agreement.compare(2, 'x', 300, A, C)],
  ])('but not if it %s since', (_, change) => {
    const agreement = new Agreement(3);
    agreement.compare(2, 'x', 300, A, A);
    change(agreement);
    agreement.compare(3, 'x', 256, A, B);
    expect(verdictOf(agreement)).toBe('diverged');
  });

  test('nor if this learner has another digest at that slot now', () => {
    const agreement = new Agreement(3);
    agreement.compare(2, 'x', 300, A, A);
    agreement.compare(3, 'x', 300, B, A);
    expect(verdictOf(agreement)).toBe('diverged');
  });

  test('who has not said its state yet may decide, and nobody is told to remove anything before', () => {
    const agreement = new Agreement(3);
    agreement.compare(2, 'x', 256, A, B);
    const text = (): string => agreement.verdicts().get('x')?.text ?? '';
    expect(text()).toMatch(/1 of them has not said yet, and may decide/);
    agreement.compare(3, 'x', 256, A, C);
    expect(text()).toMatch(/move its data directory away/);
  });

  test('who is equal at a later slot is equal below it, so a divergence ends there too', () => {
    const agreement = new Agreement(2);
    agreement.compare(2, 'x', 256, A, B);
    agreement.compare(2, 'x', 200, A, A);
    expect(agreement.hasDiverged()).toBe(true);
    expect(agreement.compare(2, 'x', 512, C, C)).toBe(true);
    expect(agreement.hasDiverged()).toBe(false);
  });

  test('three that all differ have no majority, though each differs from two', () => {
    const agreement = new Agreement(3);
    agreement.compare(2, 'x', 256, A, B);
    agreement.compare(3, 'x', 256, A, C);
    expect(verdictOf(agreement)).toBe('diverged');
  });

  test('a majority is one of all that are known, heard or not: more of them make it larger, and a word is heard no more than once', () => {
    const agreement = new Agreement(3);
    agreement.compare(2, 'x', 256, A, B);
    agreement.compare(3, 'x', 256, A, B);
    expect(verdictOf(agreement)).toBe('outvoted');
    // Two more that nobody heard yet may share this state.
    agreement.setLearners(5, true);
    expect(verdictOf(agreement)).toBe('diverged');
    agreement.compare(4, 'x', 256, A, B);
    expect(verdictOf(agreement)).toBe('outvoted');
  });

  test('what a learner said counts no more once it is forgotten', () => {
    const agreement = new Agreement(4);
    for (const learner of [2, 3, 4]) agreement.compare(learner, 'x', 256, A, B);
    expect(verdictOf(agreement)).toBe('outvoted');
    agreement.forget(2);
    expect(verdictOf(agreement)).toBe('diverged');
    for (const learner of [3, 4]) agreement.forget(learner);
    expect(agreement.hasDiverged()).toBe(false);
  });

  test('a digest of a learner that found damage in that log counts no more, and those of other logs do', () => {
    const agreement = new Agreement(2);
    for (const log of ['x', 'y']) agreement.compare(2, log, 256, Buffer.alloc(32, 1), Buffer.alloc(32, 2));
    agreement.withdraw(2, 'x');
    expect([...agreement.verdicts().keys()]).toEqual(['y']);
  });

  test('one that knows nobody else is not the only one before the list of members is known', () => {
    const agreement = new Agreement(1);
    agreement.setLearners(1, false);
    expect(agreement.agreed('x', 700)).toBe(0);
    agreement.setLearners(1, true);
    expect(agreement.agreed('x', 700)).toBe(700);
  });
});

test.each([
  ['is not confirmed by its source alone, which may be the only learner that DNS lists', 2, [2], [], false],
  ['is confirmed by all others, even if they are copies', 3, [2, 3], [3], true],
  ['is confirmed by a majority', 5, [2, 3, 4], [], true],
  ['is not confirmed by a majority that has copies in it', 5, [2, 3, 4], [4], false],
])('a copy %s', (_, learners, equal, copies, isConfirmed) => {
  const agreement = new Agreement(learners, 256, 1);
  for (const learner of [1, ...copies]) agreement.copied(learner, 'x', 2, 300);
  for (const learner of equal) agreement.compare(learner, 'x', 256, A, A);
  expect(agreement.isConfirmed('x')).toBe(false);
  for (const learner of equal) agreement.compare(learner, 'x', 300, B, B);
  expect(agreement.isConfirmed('x')).toBe(isConfirmed);
});

/** A comparison for a learner that has only the parts which a test needs. */
function comparisonOf({ send, replica, ...parts }: Record<string, unknown>): Comparison {
  const defaults = { progress: () => undefined, lastCheckpoint: () => 0, needsLoadForDigest: () => false };
  const node = {
    placement: ungrouped(),
    followed: { find: () => undefined },
    replica: { ...defaults, ...(replica as object) },
    ...parts,
  };
  return new Comparison(node as unknown as Compared, send as (learner: number, told: Comparisons) => void);
}

/** A learner that has one digest for everything, and whether a log was diverged after each message. */
function comparing(): { readonly comparison: Comparison; readonly divergences: boolean[] } {
  const agreement = new Agreement(2);
  const divergences: boolean[] = [];
  const comparison = comparisonOf({
    replica: {
      digestAt: () => Buffer.alloc(32, 1),
      hasMachine: () => false,
      missingMachine: () => undefined,
      progress: () => undefined,
    },
    agreement,
    onKnown: () => undefined,
    onDivergence: () => divergences.push(agreement.hasDiverged()),
  });
  return { comparison, divergences };
}

test('digests count in answers to this learner, and not in questions, which anybody may ask in the name of a learner', () => {
  const { comparison, divergences } = comparing();
  const other = { digests: [{ log: 'x', slot: 3, digest: Buffer.alloc(32, 2) }], learned: [] };
  comparison.answer(other);
  expect(divergences).toEqual([]);
  comparison.receive(2, other);
  expect(divergences).toEqual([true]);
});

test('a learner that says it has nothing of a log ends the divergence about it', () => {
  const { comparison, divergences } = comparing();
  const learned = (watermark: number) => [{ log: 'x', watermark, held: watermark, first: 0, source: 0 }];
  comparison.receive(2, { digests: [{ log: 'x', slot: 3, digest: Buffer.alloc(32, 2) }], learned: learned(3) });
  comparison.receive(2, { digests: [], learned: learned(3) });
  comparison.receive(2, { digests: [], learned: learned(0) });
  expect(divergences).toEqual([true, true, false]);
});

test('a learner that is back below the slot at which it differed ends the divergence, until it differs again', () => {
  const { comparison, divergences } = comparing();
  const learned = (watermark: number) => [{ log: 'x', watermark, held: watermark, first: 0, source: 0 }];
  const digests = [{ log: 'x', slot: 3, digest: Buffer.alloc(32, 2) }];
  comparison.receive(2, { digests, learned: learned(3) });
  // Control: it is still at that slot.
  comparison.receive(2, { digests: [], learned: learned(3) });
  comparison.receive(2, { digests: [], learned: learned(2) });
  comparison.receive(2, { digests, learned: learned(3) });
  expect(divergences).toEqual([true, true, false, true]);
});

test('a learner that agreed still counts for the majority when it is back below the diverged slot', () => {
  const agreement = new Agreement(3);
  agreement.compare(2, 'x', 256, A, B);
  agreement.compare(3, 'x', 256, A, A);
  agreement.reached(3, 'x', 255);
  expect(agreement.verdicts().get('x')?.kind).toBe('upheld');
});

test('what a learner says of a log that is not here is no answer to any question, and is not believed', () => {
  const agreement = new Agreement(3);
  const known: string[] = [];
  const comparison = comparisonOf({
    replica: { hasMachine: () => true, progress: (log: string) => (log === 'here' ? { next: 1 } : undefined) },
    agreement,
    onKnown: (log: string) => known.push(log),
  });
  const learned = ['here', 'nowhere'].map((log) => ({ log, watermark: 9, held: 9, first: 0, source: 0 }));
  comparison.receive(2, { digests: [], learned });
  expect([known, agreement.heldBy(2, 'here'), agreement.heldBy(2, 'nowhere')]).toEqual([['here'], 9, undefined]);
});

test('of many idle logs, those on which others do not agree yet are told of first', () => {
  const agreement = new Agreement(2);
  const logs = Array.from({ length: 3_000 }, (_, i) => ({ log: `log-${i}`, next: 5, held: 5, first: 0 }));
  const mine = Buffer.alloc(32, 1);
  for (const { log } of logs.slice(0, -1)) agreement.compare(2, log, 5, mine, mine);
  const told: string[] = [];
  const comparison = comparisonOf({
    replica: {
      logs: () => logs,
      names: () => logs.map(({ log }) => log),
      progress: (log: string) => logs.find((each) => each.log === log),
      digestAt: () => mine,
    },
    scheduler: { hasTime: () => true },
    agreement,
    send: (_learner: number, { digests }: Comparisons) => told.push(...digests.map(({ log }) => log)),
  });
  comparison.up(2);
  // The first three ticks tell of all logs that changed, as all have for a new stream.
  for (let tick = 0; tick < 4; tick++) {
    told.length = 0;
    comparison.tick();
  }
  expect(told).toContain('log-2999');
  expect(told.length).toBeLessThan(50);
});

test('of very many divergences, each is asked about in its turn', () => {
  const agreement = new Agreement(3);
  for (let i = 0; i < 2_100; i++) agreement.compare(3, `log-${i}`, 5, A, B);
  const told = new Set<string>();
  const comparison = comparisonOf({
    replica: { logs: () => [], names: () => [] },
    agreement,
    send: (_learner: number, { digests }: Comparisons) => digests.map(({ log }) => told.add(log)),
  });
  comparison.up(2);
  for (let tick = 0; tick < 3; tick++) comparison.tick();
  expect(told.size).toBe(2_100);
});

test('a large idle log does not wait behind many small ones, since it keeps more of the journals', () => {
  const logs = Array.from({ length: 3_000 }, (_, i) => ({ log: `log-${i}`, next: 5, held: 5, bytes: 10 }));
  logs.push({ log: 'large', next: 5, held: 5, bytes: 500_000 });
  const told: string[] = [];
  const comparison = comparisonOf({
    replica: {
      logs: () => logs,
      names: () => [],
      progress: () => logs[0],
      digestAt: () => Buffer.alloc(32, 1),
    },
    scheduler: { hasTime: () => true },
    agreement: new Agreement(2),
    send: (_learner: number, { digests }: Comparisons) => told.push(...digests.map(({ log }) => log)),
  });
  comparison.up(2);
  comparison.tick();
  expect(told).toContain('large');
  expect(told).not.toContain('log-2999');
});

describe('a log that has come to rest', () => {
  const digest = Buffer.alloc(32, 1);

  /** A learner with logs of five slots. The turns of idle logs reach none of them. `tick` returns those whose end it asks about. */
  function resting(digestMs = 0): { readonly comparison: Comparison; readonly agreement: Agreement; tick(): string[] } {
    const agreement = new Agreement(2);
    const asked: string[] = [];
    let now = 0;
    const comparison = comparisonOf({
      scheduler: { hasTime: () => now < 50 },
      replica: {
        logs: () => [],
        names: () => [],
        progress: () => ({ next: 5, held: 5 }),
        digestAt: () => {
          now += digestMs;
          return digest;
        },
      },
      agreement,
      send: (_learner: number, { digests }: Comparisons) => asked.push(...digests.map(({ log }) => log)),
    });
    comparison.up(2);
    const tick = (): string[] => {
      now = 0;
      comparison.tick();
      return asked.splice(0);
    };
    return { comparison, agreement, tick };
  }

  test('is compared in the next tick, with thousands of others, and one that is still written is not', () => {
    const learner = resting();
    for (let i = 0; i < 3_000; i++) learner.comparison.changed(`log-${i}`);
    const counts = [1, 2, 3, 4].map(() => {
      learner.comparison.changed('busy');
      return learner.tick().length;
    });
    expect(counts).toEqual([0, 2_000, 1_000, 0]);
  });

  test('waits for a later tick while the session tables of others take long to load (R14)', () => {
    const learner = resting(30);
    learner.comparison.up(3);
    for (const log of 'abcde') learner.comparison.changed(log);
    expect([1, 2, 3, 4].map(() => learner.tick().join(''))).toEqual(['', 'abab', 'cdcd', 'ee']);
  });

  test('is compared again when a learner that was behind gets to the same end', () => {
    const learner = resting();
    learner.agreement.compare(2, 'agreed', 5, digest, digest);
    const digests = ['equal', 'agreed'].map((log) => ({ log, slot: 5, digest }));
    learner.comparison.answer({
      digests: [...digests, { log: 'differs', slot: 5, digest: Buffer.alloc(32) }],
      learned: [],
    });
    expect([learner.tick(), learner.tick()]).toEqual([['equal'], []]);
  });
});

test('idle logs on which learners agree are all told of again, in turn', () => {
  const logs = Array.from({ length: 100 }, (_, i) => ({ log: `log-${i}`, next: 5, held: 5, first: 0 }));
  const told = new Set<string>();
  const comparison = comparisonOf({
    replica: { logs: () => logs, names: () => logs.map(({ log }) => log), progress: () => logs[0] },
    scheduler: { hasTime: () => true },
    agreement: { agreed: () => 5, divergences: () => [] },
    send: (_learner: number, { learned }: Comparisons) => {
      for (const { log } of learned) told.add(log);
    },
  });
  comparison.up(2);
  comparison.tick();
  told.clear();
  for (let tick = 0; tick < 6; tick++) comparison.tick();
  expect(told.size).toBe(100);
});

test('the digest at the end of a log is told once its session table is loaded, in the background', async () => {
  const turns: (() => void)[] = [];
  let isLoaded = false;
  const comparison = comparisonOf({
    replica: {
      lastCheckpoint: () => 256,
      needsLoadForDigest: (_log: string, slot: number) => slot === 300 && !isLoaded,
      progress: () => ({ next: 300 }),
      digestAt: () => Buffer.alloc(32, 1),
      *load() {
        yield;
        yield;
        isLoaded = true;
      },
    },
    agreement: new Agreement(2),
    scheduler: schedulerOn((callback) => turns.push(callback)),
  });
  const toldFor = (slot: number): number | undefined =>
    comparison.answer({ digests: [{ log: 'x', slot, digest: Buffer.alloc(32, 1) }], learned: [] }).digests[0]?.slot;
  // The control: that of a checkpoint needs no table.
  expect([toldFor(256), turns.length]).toEqual([256, 0]);
  expect([toldFor(300), toldFor(300), turns.length]).toEqual([256, 256, 1]);
  while (turns.length > 0) turns.shift()?.();
  await Promise.resolve();
  expect(toldFor(300)).toBe(300);
});
