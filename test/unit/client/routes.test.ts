/**
 * Goal: an address that swallows packets costs a client one wait, not one for each call, whoever names it as the leader.
 * Method: a listener that never accepts, and counts of who was asked; no time is measured.
 */
import dns from 'node:dns';
import { afterAll, afterEach, beforeAll, expect, jest, test } from '@jest/globals';
import { askAny } from '#shared/ops/reach.ts';
import type { Context } from '../../../services/cli/context.ts';
import { connect } from '#shared/client/index.ts';
import { followTrace } from '#shared/client/trace.ts';
import { ClientError } from '#shared/client/errors.ts';
import { callMember } from '#shared/client/member-call.ts';
import { reach, Routes } from '#shared/client/routes.ts';
import { Connection, connect as connectTo } from '#shared/rpc/connection.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { swallower } from '../../support/swallower.ts';
import type { Swallower } from '../../support/swallower.ts';
import { until } from '../../support/until.ts';
import { FakeLog, deadAddress, fakeLearner, fakeProposer, limitsOf } from '../../support/fake-roles.ts';

let gone: Swallower;
beforeAll(async () => {
  gone = await swallower();
});
afterAll(() => gone.stop());

const cleanups: (() => void)[] = [];
afterEach(() => {
  for (const cleanup of cleanups.splice(0).reverse()) cleanup();
});

/**
 * Makes `count` calls in sequence, and returns the addresses that they tried, in order. Every proposer that answers
 * names `leader`.
 */
async function asked(addresses: readonly string[], leader: string, count: number): Promise<string[]> {
  const routes = new Routes('proposer', addresses, 0, { now: () => 0 });
  // Wait for the live addresses first, so that even on a slow machine only the dead one fails to connect in time.
  const connect: typeof reach = async (connection, ...rest) => {
    if (connection.address !== gone.address) await connection.connects(600_000);
    return reach(connection, ...rest);
  };
  const picked: string[] = [];
  const pick = routes.pick.bind(routes);
  routes.pick = (log) => {
    const connection = pick(log);
    picked.push(connection.address);
    return connection;
  };
  const options = {
    routes,
    log: 'a',
    ...limitsOf(600_000, 2_000),
    connect,
  };
  for (let call = 0; call < count; call++)
    await callMember(options, ({ connection }) => {
      routes.leads('a', connection, { leaderAddress: leader });
      return Promise.resolve();
    });
  routes.close();
  return picked;
}

test('a leader that was named, but takes no connection, is waited for once', async () => {
  const alive = await fakeProposer(new FakeLog());
  cleanups.push(alive.stop);
  const picked = await asked([gone.address, alive.address], gone.address, 20);
  expect(picked).toEqual([gone.address, ...Array<string>(20).fill(alive.address)]);
});

test('a leader that can be reached is asked directly, wherever it is in the list (negative control)', async () => {
  const [one, two] = [await fakeProposer(new FakeLog()), await fakeProposer(new FakeLog())];
  cleanups.push(one.stop, two.stop);
  expect(await asked([one.address, two.address], two.address, 3)).toEqual([one.address, two.address, two.address]);
});

test('a leader that answered nothing in time is not taken for one again until its time is over', async () => {
  const [one, two] = [await fakeProposer(new FakeLog()), await fakeProposer(new FakeLog())];
  cleanups.push(one.stop, two.stop);
  let now = 0;
  const routes = new Routes('proposer', [one.address, two.address], 0, { now: () => now });
  cleanups.push(() => {
    routes.close();
  });
  const first = routes.pick('a');
  await first.connects(60_000);
  routes.failed('a', first, new ClientError('DEADLINE_EXCEEDED', 'late', 'unknown', { silent: true }));
  const other = routes.pick('a');
  expect(other.address).toBe(two.address);
  routes.leads('a', other, { leaderAddress: one.address });
  expect(routes.pick('a')).toBe(other);
  now = 60_000;
  expect(routes.pick('a')).toBe(first);
});

test('a member that answered during the silence of another is asked in place of a leader that has failed lately', () => {
  const [silent, failed, answering] = [deadAddress(), deadAddress(), deadAddress()];
  const routes = new Routes('proposer', [silent, failed, answering], 0);
  cleanups.push(() => {
    routes.close();
  });
  const [leader, other] = routes.others(routes.pick('a')) as [Connection, Connection];
  routes.failed('a', leader, new ClientError('DEADLINE_EXCEEDED', 'late', 'unknown', { silent: true }));
  routes.prefer(other);
  routes.leads('a', other, { leader: 2, leaderAddress: failed });
  expect(routes.pick('a')).toBe(other);
});

test('a proposal, a stream of them, a subscription and a trace go past an address that takes no connection', async () => {
  const log = new FakeLog();
  const [proposer, learner] = [await fakeProposer(log), await fakeLearner(log)];
  const synod = connect({
    proposers: [gone.address, proposer.address],
    learners: [gone.address, learner.address],
    timeoutMs: 30_000,
  });
  cleanups.push(proposer.stop, learner.stop, () => {
    synod.close();
  });
  const stream = synod.proposeStream('a');
  await Promise.all([synod.propose('a', 'one'), stream.propose('two')]);
  expect(log.texts().sort()).toEqual(['one', 'two']);
  for await (const entry of synod.subscribe('a')) {
    expect(entry.slot).toBe(0);
    break;
  }
  await expect(followTrace(gone.address).ready).rejects.toMatchObject({ code: 'UNAVAILABLE', unreachable: true });
});

test('the only address gets a new connection after silence, because another proposer may be behind it', async () => {
  const one = await fakeProposer(new FakeLog());
  const routes = new Routes('proposer', [one.address], 0);
  cleanups.push(one.stop, () => {
    routes.close();
  });
  const first = routes.pick('a');
  await first.connects(60_000);
  routes.failed('a', first, new ClientError('DEADLINE_EXCEEDED', 'no quorum', 'unknown'));
  expect(routes.pick('a')).toBe(first);
  routes.failed('a', first, new ClientError('DEADLINE_EXCEEDED', 'late', 'unknown', { silent: true }));
  expect(routes.pick('a')).not.toBe(first);
});

/**
 * Intercepts the lookups of the system's resolver, and returns their list. Each lookup ends only when the test ends it.
 */
function heldLookups(): { readonly name: string; readonly end: (ip?: string) => void }[] {
  const held: ReturnType<typeof heldLookups> = [];
  const lookup = (name: string): Promise<unknown> =>
    new Promise((resolve, reject) => {
      held.push({
        name,
        end: (ip) => (ip === undefined ? reject(new Error('ENOTFOUND')) : resolve([{ address: ip }])),
      });
    });
  const spy = jest.spyOn(dns.promises, 'lookup').mockImplementation(lookup as typeof dns.promises.lookup);
  cleanups.push(() => spy.mockRestore());
  return held;
}

function connecting(address: string): Connection {
  const connection = connectTo(address);
  cleanups.push(() => connection.close());
  void connection.connects(0);
  return connection;
}

test('a lookup that outlasts renewals is the only one of its name, and serves the channels that come after it', async () => {
  const alive = await fakeProposer(new FakeLog());
  cleanups.push(alive.stop);
  const held = heldLookups();
  const connection = connecting(alive.address.replace(/.*:/, 'slow.test:'));
  for (let renewals = 0; renewals < 3; renewals++) {
    connection.renew();
    await connection.connects(0);
  }
  expect(held.map(({ name }) => name)).toEqual(['slow.test']);
  expect(connection.whyNotConnected(1)).toContain('the lookup of its name is slow');
  const patient = connection.connectsOnceFound(0, 60_000);
  const now = jest.spyOn(performance, 'now').mockReturnValue(performance.now() + 4_000);
  cleanups.push(() => now.mockRestore());
  await connection.connects(0);
  held[0]!.end('127.0.0.1');
  expect([await patient, connection.isUp]).toEqual([true, true]);

  connection.renew();
  await connection.connects(60_000);
  expect([connection.isUp, held.length]).toEqual([true, 1]);
  // Later the name may stand for another host.
  now.mockReturnValue(performance.now() + 5_000);
  connection.renew();
  await connection.connects(0);
  expect(held).toHaveLength(2);
});

test('a caller that tries only once still connects after a pause of its process', async () => {
  const alive = await fakeProposer(new FakeLog());
  cleanups.push(alive.stop);
  const [once, again] = [connectTo(alive.address), connectTo(alive.address)];
  cleanups.push(() => once.close());
  cleanups.push(() => again.close());
  jest.useFakeTimers({ doNotFake: ['nextTick', 'setImmediate', 'queueMicrotask'] });
  try {
    const [patient, control] = [once.connectsOnceFound(1_000, 1_000), again.connects(1_000)];
    jest.advanceTimersByTime(5_000);
    expect([await patient, await control]).toEqual([true, false]);
  } finally {
    jest.useRealTimers();
  }
});

test('a trace that waits for a slow lookup ends when its signal is aborted', async () => {
  const held = heldLookups();
  const abort = new AbortController();
  const follower = followTrace('traced.test:1', { signal: abort.signal });
  await until(() => held.length === 1);
  abort.abort();
  await expect(follower.ready).rejects.toMatchObject({ code: 'CANCELLED' });
  expect(await follower[Symbol.asyncIterator]().next()).toMatchObject({ done: true });
  held[0]!.end();
});

test('synodctl waits for a slow lookup at an address that is not the last one, too', async () => {
  const alive = await fakeLearner(new FakeLog());
  cleanups.push(alive.stop);
  const held = heldLookups();
  // Make the time limit for connecting expire at once, and keep only the longer limit for the lookup.
  const wait = Reflect.get(Connection.prototype, 'connects');
  const isLong = (ms: number): boolean => ms > 100_000;
  const connects = jest.spyOn(Connection.prototype, 'connects').mockImplementation(function (this: Connection, ms) {
    return wait.call(this, isLong(ms) ? ms : 0);
  });
  cleanups.push(() => connects.mockRestore());
  const slow = alive.address.replace(/.*:/, 'first.test:');
  const context = { timeoutMs: 300_000, endpoints: { reachable: () => [slow, 'second.test:1'] } } as unknown as Context;
  const answer = askAny(context, 'learner', LearnerServiceService.end, { header: undefined, log: 'x' });
  await until(() => connects.mock.calls.some(([ms]) => isLong(ms)));
  held[0]!.end('127.0.0.1');
  await answer;
  expect(held.map(({ name }) => name)).toEqual(['first.test']);
});

test('names that were not found take turns, and other names do not wait for them', async () => {
  const held = heldLookups();
  const absent = Array.from({ length: 8 }, (_, at) => connecting(`absent-${at}.test:1`));
  for (const { end } of held.splice(0)) end();
  for (const connection of absent) {
    await connection.connects(60_000);
    connection.renew();
    void connection.connects(0);
  }
  connecting('other.test:1');
  // libuv gives lookups half of its threads.
  expect(held.length).toBeLessThanOrEqual(Number(process.env['UV_THREADPOOL_SIZE'] ?? 4) / 2);
  expect(held.at(-1)?.name).toBe('other.test');
  await until(() => {
    for (const { end } of held) end();
    return held.length > absent.length;
  });
  held.at(-1)?.end();
});

test('a new client does not inherit the failure of another one that found nobody at its address', async () => {
  const address = deadAddress();
  const options = { learners: [address], failFast: true, timeoutMs: 60_000 };
  const [earlier, later] = [connect(options), connect(options)];
  cleanups.push(earlier.close.bind(earlier), later.close.bind(later));
  await expect(earlier.end('a')).rejects.toThrow('the connection is refused');
  // A shared connection would be waiting for its next try, and would not know why the last one failed.
  await expect(later.end('a')).rejects.toThrow('the connection is refused');
});
