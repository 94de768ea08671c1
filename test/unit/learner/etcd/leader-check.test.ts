/** Goal: clients that want a leader are sent away when there is none, and only then. Method: a clock and a quorum that the test plays. */
import { expect, test } from '@jest/globals';
import { LeaderCheck } from '../../../../services/learner/etcd/leader-check.ts';
import type { StoreNode } from '../../../../services/learner/etcd/node.ts';
import type { Clock } from '#shared/base/clock.ts';
import { SynodError } from '#shared/base/errors.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { MemoryCall, MemoryStream } from '../../../support/calls.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const WANTS = { metadata: { hasleader: 'true' } };

function rig() {
  const manual = new ManualClock();
  const world = { hasQuorum: true, resumesAt: 0 };
  // While the process is paused, its timers wait.
  const clock: Clock = {
    now: () => manual.now(),
    after: (ms, callback) => {
      const fire = (): void => {
        if (manual.now() >= world.resumesAt) callback();
        else cancel = manual.after(world.resumesAt - manual.now(), fire);
      };
      let cancel = manual.after(ms, fire);
      return () => cancel();
    },
  };
  const barrier = (ms: number): Promise<void> =>
    new Promise((resolve, reject) => {
      if (world.hasQuorum) resolve();
      else clock.after(ms, () => reject(new SynodError('UNAVAILABLE', 'no quorum answered')));
    });
  const node = { ports: { clock, timing: DEFAULT_TIMING }, barrier } as unknown as StoreNode;
  const check = new LeaderCheck(node, () => (world.hasQuorum ? undefined : 'it hears nobody'));
  const pass = async (ms: number): Promise<void> => {
    for (let left = ms; left > 0; left -= 100) {
      manual.advance(100);
      await new Promise(setImmediate);
    }
  };
  const pause = async (ms: number): Promise<void> => {
    world.resumesAt = manual.now() + ms;
    await pass(ms - 100);
  };
  const watch = (): MemoryStream<never> => {
    const stream = new MemoryStream<never>(WANTS);
    check.add(stream);
    return stream;
  };
  return { check, world, pass, pause, watch };
}

test('a pause during a question ends no stream', async () => {
  const { world, pass, pause, watch } = rig();
  const stream = watch();
  world.hasQuorum = false;
  await pass(1_100);
  await pause(4_000);
  world.hasQuorum = true;
  await pass(5_000);
  expect(stream.ending).toBeUndefined();
});

test('a starved learner gets as much running time as any other, and no more', async () => {
  const { world, pass, pause, watch } = rig();
  const stream = watch();
  world.hasQuorum = false;
  const starve = async (seconds: number): Promise<void> => {
    for (let second = 0; second < seconds; second++) {
      await pause(1_000);
      await pass(100);
    }
  };
  await starve(20);
  expect(stream.ending).toBeUndefined();
  await starve(20);
  expect(stream.error).toMatchObject({ text: 'no leader' });
});

test('without a quorum streams end within four seconds, and new ones are refused until it is back', async () => {
  const { world, pass, watch } = rig();
  const stream = watch();
  world.hasQuorum = false;
  await pass(4_000);
  expect(stream.error).toMatchObject({ text: 'no leader' });
  expect(watch).toThrow(expect.objectContaining({ etcdText: 'etcdserver: no leader' }));
  world.hasQuorum = true;
  expect(watch().ending).toBeUndefined();
});

test('calls are refused at once only after a question has found no quorum, and only if they want a leader', async () => {
  const { check, world, pass } = rig();
  const ask = (facts = {}) => check.require(new MemoryCall(facts));
  world.hasQuorum = false;
  expect(() => ask(WANTS)).not.toThrow();
  await pass(3_000);
  expect(() => ask(WANTS)).toThrow(expect.objectContaining({ etcdText: 'etcdserver: no leader', outcome: 'none' }));
  expect(ask).not.toThrow();
});
