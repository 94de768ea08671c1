/** Goal: subscribers take little memory however slowly they read, and none waits in vain. Method: streams by hand. */
import { setImmediate } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import type { LearnerNode } from '../../../services/learner/node.ts';
import { Subscriptions } from '../../../services/learner/serve/subscriptions.ts';
import { Scheduler } from '#shared/base/scheduler.ts';
import type { ClusterFacts } from '#shared/machine/cluster-facts.ts';
import { BALLOT_ZERO } from '#shared/paxos/ballot.ts';
import type { SubscribeResponse } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { MemoryStream } from '../../support/calls.ts';
import type { StreamFacts } from '../../support/calls.ts';
import { resourcesOn } from '../../support/learner-ports.ts';
import { ManualClock } from '../../support/manual-clock.ts';

/** What a quorum says. Without `end`, none answers. */
interface Cluster {
  end: number | undefined;
  readonly facts: ClusterFacts;
}

/** The log `long` has three slots, each a page of its own. All others are unknown. */
function learner(gaps: Record<string, number | undefined> = {}, cluster: Cluster = { end: 3, facts: {} }) {
  const read = (_log: string, slot: number) => [{ slot, ballot: BALLOT_ZERO, entry: { kind: 'no-op' }, applied: {} }];
  const node = {
    waiting: { listen: () => () => undefined, attend: () => () => undefined },
    followed: { stopOf: () => undefined, requireUnstopped: () => undefined },
    replica: {
      progress: (log: string) => (log === 'long' ? { first: 0, next: 3 } : undefined),
      read,
      view: () => cluster.facts,
    },
    barrier: {
      end: () => (cluster.end === undefined ? Promise.reject(new Error('no quorum')) : Promise.resolve(cluster.end)),
      linearizable: () => Promise.resolve(),
    },
    missing: { gapOf: (log: string) => gaps[log], isLost: () => false, has: () => false },
    waitsFor: () => 'no other learner is connected',
  } as unknown as LearnerNode;
  const clock = new ManualClock();
  const scheduler = new Scheduler({ now: () => 0, nextTick: (tick) => clock.after(0, tick) });
  const resources = { ...resourcesOn(clock), scheduler };
  const subscriptions = new Subscriptions(node, resources);
  const subscribe = (
    log: string,
    facts: StreamFacts<SubscribeResponse> = {},
    from = 0,
  ): MemoryStream<SubscribeResponse> => {
    const stream = new MemoryStream<SubscribeResponse>(facts);
    void subscriptions.serve({ header: undefined, log, from, all: true }, stream);
    return stream;
  };
  return { subscriptions, subscribe, resources, clock };
}

test('a subscriber gets the next page when it has taken the last, and holds up no other', () => {
  const { subscribe, subscriptions } = learner();
  const [slow, quick] = [subscribe('long', { isReading: false }), subscribe('long')];
  expect([slow.unsent, quick.received]).toMatchObject([[{ next: 1 }], [{ next: 1 }, { next: 2 }, { next: 3 }]]);
  slow.read();
  expect(slow.unsent).toMatchObject([{ next: 2 }]);
  slow.cancel();
  expect(subscriptions.length).toBe(1);
});

test('nothing is read while the memory for answers is used up (R14)', () => {
  const { subscribe, resources, clock } = learner();
  const permit = resources.memory.answers.force(resources.memory.answers.max);
  const stream = subscribe('long');
  clock.advance(1_000);
  expect(stream.received).toEqual([]);
  permit.release();
  clock.advance(1_000);
  expect(stream.received).toHaveLength(3);
});

test('a subscriber is sent to another learner if this one goes on lacking dropped values of its log', () => {
  const gaps: Record<string, number | undefined> = { lacking: 0, copied: 0, whole: undefined };
  const { subscribe, subscriptions } = learner(gaps);
  const streams = Object.keys(gaps).map((log) => subscribe(log));
  subscriptions.checkWaiting(undefined);
  gaps['copied'] = undefined;
  subscriptions.checkWaiting(undefined);
  expect(streams.map(({ error }) => error)).toMatchObject([{ reason: 'log-incomplete' }, undefined, undefined]);
});

test('without a quorum, only a subscriber that has asked for one is sent away', () => {
  const { subscribe, subscriptions } = learner();
  const streams = [subscribe('a', { metadata: { hasleader: 'true' } }), subscribe('a')];
  subscriptions.checkWaiting('1 of 3 acceptors respond');
  expect(streams.map(({ error }) => error)).toMatchObject([{ code: 'UNAVAILABLE' }, undefined]);
});

test.each([
  ['beyond the end in a restored cluster is refused', { restoredAs: 'new' }, 6, 'OUT_OF_RANGE'],
  ['at the end waits, although this learner is behind', { restoredAs: 'new' }, 5, undefined],
  ['beyond the end in any other cluster waits', {}, 6, undefined],
])('a subscriber %s', async (_, facts, from, code) => {
  const stream = learner({}, { end: 5, facts }).subscribe('long', {}, from);
  await setImmediate();
  expect(stream.error).toEqual(code && expect.objectContaining({ code }));
});

test('a subscriber that came while no quorum answered is checked later', async () => {
  const cluster: Cluster = { end: undefined, facts: { restoredAs: 'new' } };
  const { subscribe, subscriptions } = learner({}, cluster);
  const stream = subscribe('long', {}, 9);
  await setImmediate();
  expect(stream.error).toBeUndefined();
  cluster.end = 3;
  subscriptions.checkWaiting(undefined);
  await setImmediate();
  expect(stream.error).toMatchObject({ code: 'OUT_OF_RANGE' });
});
