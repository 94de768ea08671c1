/**
 * Goal: an address that swallows packets costs a client one wait, not one for each call, whoever names it as the leader.
 * Method: a listener that never accepts, and counts of who was asked; no time is measured.
 */
import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import { connect, followTrace } from '../../../shared/client/index.ts';
import { ClientError } from '../../../shared/client/errors.ts';
import { withRetries } from '../../../shared/client/retry.ts';
import { Routes } from '../../../shared/client/routes.ts';
import { swallower } from '../../support/swallower.ts';
import type { Swallower } from '../../support/swallower.ts';
import { FakeLog, fakeLearner, fakeProposer } from './fakes.ts';

let gone: Swallower;
beforeAll(async () => {
  gone = await swallower();
});
afterAll(() => gone.stop());

const cleanups: (() => void)[] = [];
afterEach(() => {
  for (const cleanup of cleanups.splice(0).reverse()) cleanup();
});

/** Whom `count` calls ask, one after the other, in order, where each that answers names this leader. */
async function asked(addresses: readonly string[], leader: string, count: number): Promise<string[]> {
  const routes = new Routes('proposer', addresses, 0);
  const picked: string[] = [];
  const pick = routes.pick.bind(routes);
  routes.pick = (log) => {
    const connection = pick(log);
    picked.push(connection.address);
    return connection;
  };
  const options = { routes, log: 'a', timeoutMs: 30_000, timeoutName: 'timeoutMs', attemptMs: 2_000, failFast: false };
  for (let call = 0; call < count; call++)
    await withRetries(options, ({ connection }) => {
      routes.leads('a', connection, leader);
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
  const routes = new Routes('proposer', [one.address, two.address], 0, false, { now: () => now });
  cleanups.push(() => {
    routes.close();
  });
  const first = routes.pick('a');
  await first.connects(60_000);
  routes.failed('a', first, new ClientError('DEADLINE_EXCEEDED', 'late', 'unknown', { silent: true }));
  const other = routes.pick('a');
  expect(other.address).toBe(two.address);
  routes.leads('a', other, one.address);
  expect(routes.pick('a')).toBe(other);
  now = 60_000;
  expect(routes.pick('a')).toBe(first);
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
