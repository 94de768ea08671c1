/**
 * Goal: a lease that is renewed lives, one that is not ends, and neither hangs on which learner is asked, or on when they start, stop or are cut
 * off; old revisions go when they may. Method: learners on one log with delays, on a clock that the test moves.
 */
import { describe, expect, test } from '@jest/globals';
import { packIds } from '#shared/kv/leases.ts';
import { Compactor } from '../../../../services/learner/etcd/compactor.ts';
import type { HistoryLimits, RevisionSample } from '../../../../services/learner/etcd/compactor.ts';
import { PutRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { Prng } from '../../../support/prng.ts';
import { utf8 } from '../../../support/store.ts';
import { StoreLog } from '../../../support/store-log.ts';
import type { StoreLearner } from '../../../support/store-log.ts';

const STEP_MS = 20;
const ID = 7n;

class World {
  readonly clock = new ManualClock();
  /** While it is true, nothing is chosen. */
  isCut = false;
  readonly prng: Prng;
  readonly log: StoreLog;
  readonly learners: StoreLearner[] = [];

  constructor(seed: number) {
    this.prng = new Prng(seed);
    this.log = new StoreLog(this.clock, () => (this.isCut ? 30_000 : 1 + this.prng.below(40)));
  }

  async start(id: number): Promise<StoreLearner> {
    const learner = await this.log.join(id);
    learner.node.start();
    this.learners.push(learner);
    return learner;
  }

  /** Lets time pass, and everything that it causes happen. */
  async pass(ms: number, meanwhile: () => void = () => undefined): Promise<void> {
    for (const end = this.clock.now() + ms; this.clock.now() < end;) {
      this.clock.advance(STEP_MS);
      meanwhile();
      await new Promise((resolve) => setImmediate(resolve));
    }
  }

  grant(learner: StoreLearner, ttl: number): Promise<unknown> {
    return learner.node.submit({ request: { $case: 'leaseGrant', value: { ID, TTL: BigInt(ttl) } } });
  }

  renew(learner: StoreLearner): void {
    void learner.node.submit({ request: { $case: 'renew', value: packIds([ID]) } }).catch(() => undefined);
  }

  isAlive(): boolean {
    return this.learners.some(({ node }) => node.state.live.leases.has(ID));
  }

  /** How long the lease lives from now on. Milliseconds. */
  async lifetime(atMost: number): Promise<number> {
    const began = this.clock.now();
    while (this.isAlive() && this.clock.now() - began < atMost) await this.pass(STEP_MS);
    return this.clock.now() - began;
  }
}

describe.each([1, 2, 3, 4, 5])('with delays of seed %i', (seed) => {
  test('a lease lives its whole time, and little more, whichever learner grants it', async () => {
    const world = new World(seed);
    const learners = [await world.start(1), await world.start(2), await world.start(3)];
    await world.pass(500);
    for (const learner of learners) {
      const granted = world.grant(learner, 10);
      await world.pass(200);
      await granted;
      // 200 ms are over.
      const lived = 200 + (await world.lifetime(60_000));
      expect(lived).toBeGreaterThanOrEqual(10_000);
      expect(lived).toBeLessThan(14_000);
    }
  });

  test('a lease that is renewed through changing learners never ends, also after an outage of 30 seconds', async () => {
    const world = new World(seed);
    const learners = [await world.start(1), await world.start(2)];
    await world.pass(500);
    void world.grant(learners[0]!, 10);
    let renewedAt = 0;
    const renew = (): void => {
      if (world.clock.now() - renewedAt < 3_000) return;
      renewedAt = world.clock.now();
      world.renew(world.prng.pick(learners));
    };
    await world.pass(20_000, renew);
    world.isCut = true;
    await world.pass(30_000, renew);
    world.isCut = false;
    await world.pass(60_000, renew);
    expect(world.isAlive()).toBe(true);
    // The control: it hangs on the renewals alone.
    expect(await world.lifetime(60_000)).toBeLessThan(20_000);
  });

  test('a short lease ends in time beside one of a day', async () => {
    const world = new World(seed);
    const learners = [await world.start(1), await world.start(2)];
    await world.pass(500);
    void learners[0]!.node.submit({ request: { $case: 'leaseGrant', value: { ID: 99n, TTL: 86_400n } } });
    await world.pass(2_000);
    // Both at once: one of them finds the clock moved.
    void learners[0]!.node.submit({ request: { $case: 'renew', value: packIds([99n]) } });
    void world.grant(learners[1]!, 10);
    await world.pass(200);
    const lived = 200 + (await world.lifetime(120_000));
    expect(lived).toBeGreaterThanOrEqual(10_000);
    expect(lived).toBeLessThan(16_000);
  });

  test('a lease ends in time while others are renewed without a pause', async () => {
    const world = new World(seed);
    const learners = [await world.start(1), await world.start(2)];
    await world.pass(500);
    void learners[0]!.node.submit({ request: { $case: 'leaseGrant', value: { ID: 99n, TTL: 10n } } });
    await world.pass(200);
    const renew = (): void => {
      for (const { node } of learners)
        void node.submit({ request: { $case: 'renew', value: packIds([99n]) } }).catch(() => undefined);
    };
    const granted = world.grant(learners[1]!, 5);
    await world.pass(200, renew);
    await granted;
    let lived = 200;
    for (; world.isAlive() && lived < 60_000; lived += STEP_MS) await world.pass(STEP_MS, renew);
    expect(lived).toBeGreaterThanOrEqual(5_000);
    expect(lived).toBeLessThan(7_500);
  });

  test('a learner that has just started grants leases that live as long', async () => {
    const world = new World(seed);
    await world.start(1);
    // The clock stands still while there are no leases.
    await world.pass(120_000);
    const late = await world.start(2);
    const granted = world.grant(late, 10);
    await world.pass(200);
    await granted;
    expect(200 + (await world.lifetime(60_000))).toBeGreaterThanOrEqual(10_000);
  });
});

test('all learners end a lease at the same place of the log, and have the same rows', async () => {
  const world = new World(9);
  const learners = [await world.start(1), await world.start(2)];
  await world.pass(500);
  void world.grant(learners[0]!, 5);
  await world.pass(30_000);
  expect(world.isAlive()).toBe(false);
  const [first, second] = learners.map(({ replica, node, end }) => replica.digestAt(node.log, end));
  expect(first).toEqual(second);
  expect(first).toBeDefined();
});

test.each([0, 50])(
  'a lease ends in time at learners 51 and 52, beside %i that do no work for the store',
  async (length) => {
    const world = new World(1);
    world.log.idle = Array.from({ length }, (_, i) => i + 1);
    const learners = [await world.start(51), await world.start(52)];
    await world.pass(500);
    void world.grant(learners[1]!, 5);
    await world.pass(200);
    const lived = 200 + (await world.lifetime(60_000));
    expect(lived).toBeGreaterThanOrEqual(5_000);
    expect(lived).toBeLessThan(7_500);
  },
);

test('what was compacted is swept while others write without a pause, also by learners that are not the first', async () => {
  const world = new World(1);
  world.log.idle = [1];
  const learners = [await world.start(2), await world.start(3)];
  await world.pass(500);
  const put = (): void => {
    const value = PutRequest.fromPartial({ key: utf8('a'), value: utf8('x'.repeat(100)) });
    for (const { node } of learners) void node.submit({ request: { $case: 'put', value } });
  };
  void learners[0]!.node.submit({ request: { $case: 'leaseGrant', value: { ID, TTL: 1_000n } } });
  await world.pass(2_000, put);
  const { revision } = learners[0]!.node.head;
  void learners[0]!.node.submit({
    request: { $case: 'compaction', value: { revision: BigInt(revision), physical: false } },
  });
  await world.pass(2_000, put);
  expect(learners.map(({ node }) => node.head.swept)).toEqual([revision, revision]);
});

describe('old revisions', () => {
  const compacted = async (kept: HistoryLimits): Promise<number[]> => {
    const world = new World(1);
    const learner = await world.start(1);
    await world.pass(500);
    const stop = new Compactor(learner.node, world.clock, kept, []).start();
    const after: number[] = [];
    for (let i = 0; i < 5; i++) {
      for (let put = 0; put < 10; put++) {
        const value = PutRequest.fromPartial({ key: utf8('a') });
        void learner.node.submit({ request: { $case: 'put', value } });
      }
      await world.pass(10_000);
      after.push(learner.node.head.compacted);
    }
    stop();
    expect(learner.node.head.revision).toBe(51);
    return after;
  };

  test('are compacted once they are old enough', async () => {
    // -1: never. 11 was written 20 seconds before 31.
    expect(await compacted({ ms: 15_000, revisions: undefined })).toEqual([-1, 11, 21, 31, 41]);
  });

  /** Writes once a minute. Each minute has a new compactor, as after a change of the store's limits. */
  const afterChanges = async (ms: number, seen: () => RevisionSample[], writes = 4): Promise<number> => {
    const world = new World(1);
    const { node } = await world.start(1);
    await world.pass(500);
    for (let minute = 0; minute < 4; minute++) {
      const stop = new Compactor(node, world.clock, { ms, revisions: undefined }, seen()).start();
      if (minute < writes)
        void node.submit({ request: { $case: 'put', value: PutRequest.fromPartial({ key: utf8('a') }) } });
      await world.pass(61_000);
      stop();
    }
    return node.head.compacted;
  };

  test('keep their age if the next compactor gets the notes of the last one', async () => {
    const seen: RevisionSample[] = [];
    // Revision 4 was written two minutes before the end, and 5 only one.
    expect([await afterChanges(100_000, () => seen), await afterChanges(100_000, () => [])]).toEqual([4, -1]);
  });

  test('are noted less often if they are kept for long, and not at all while the store is idle', async () => {
    const [hour, year, idle]: [RevisionSample[], RevisionSample[], RevisionSample[]] = [[], [], []];
    await afterChanges(3_600_000, () => hour);
    await afterChanges(3_600_000, () => idle, 1);
    await afterChanges(365 * 24 * 3_600_000, () => year);
    expect([hour.length, year.length, idle.length]).toEqual([4, 1, 1]);
  });

  test('stay where the limits have changed meanwhile', async () => {
    const kept = { ms: 15_000, revisions: undefined, isCurrent: () => Promise.resolve(false) };
    expect(await compacted(kept)).toEqual([-1, -1, -1, -1, -1]);
  });

  test('stay as long as one of two limits wants them, and for ever without a limit', async () => {
    expect(await compacted({ ms: 15_000, revisions: 25 })).toEqual([-1, -1, 6, 16, 26]);
    expect(await compacted({ ms: undefined, revisions: undefined })).toEqual([-1, -1, -1, -1, -1]);
  });
});
