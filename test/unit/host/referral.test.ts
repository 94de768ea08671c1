/**
 * Goal: clients of a balancer leave a member that stays not ready, once, and only if that can help them; nobody else is disturbed. Method: a
 * clock in the test's hand, and callers without a network. `host.test.ts` has the whole way.
 */
import { expect, test } from '@jest/globals';
import { namesThisHost } from '#shared/rpc/server/socket.ts';
import { FLAG, FRAME } from '#shared/rpc/server/frames.ts';
import type { StatusSource } from '#shared/host/discovery/arrival.ts';
import { Referral } from '#shared/host/discovery/referral.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { FakeCaller, makeHub } from '../../support/fake-caller.ts';
import { field, frame, headers } from '../../support/raw-client.ts';
import { ECHO } from '../rpc/server/routes.ts';

const saying = (...notReady: string[]): StatusSource => ({
  role: 'learner',
  id: 2,
  status: () => Promise.resolve({ process: { notReady }, links: [] }),
});
const READY = saying();
const NOT_READY = saying('no quorum');
const SILENT: StatusSource = { ...READY, status: () => Promise.reject(new Error('no answer')) };

/** Lets seconds pass at a learner, and says how often it has referred its clients so far. */
function learner(others: readonly StatusSource[]): (seconds: number, isReady: boolean) => Promise<number> {
  const clock = new ManualClock();
  let count = 0;
  const referral = new Referral({ role: 'learner', others: () => others, clock, refer: () => count++ });
  return async (seconds, isReady) => {
    for (let i = 0; i < seconds; i++) {
      clock.advance(1_000);
      await referral.update(isReady);
    }
    return count;
  };
}

test('clients are referred once for each time that a member was ready and then is not for 10 s', async () => {
  const pass = learner([READY]);
  expect(await pass(60, false)).toBe(0);
  for (const before of [0, 1]) {
    await pass(1, true);
    await pass(9, false);
    await pass(1, true);
    expect(await pass(9, false)).toBe(before);
    expect(await pass(1, false)).toBe(before + 1);
    expect(await pass(60, false)).toBe(before + 1);
  }
});

test.each([
  ['go if another one is ready', [NOT_READY, READY], 1],
  ['go if it reaches no other one', [SILENT, SILENT], 1],
  ['stay if those that answer are not ready either', [NOT_READY, SILENT], 0],
  ['stay if it is the only one of its role', [{ ...READY, role: 'proposer' } as const], 0],
])('the clients of a member that is not ready %s', async (_, others, count) => {
  const pass = learner(others);
  await pass(1, true);
  expect(await pass(60, false)).toBe(count);
});

test('clients that had to stay go when another member becomes ready', async () => {
  const others = [NOT_READY];
  const pass = learner(others);
  await pass(1, true);
  expect(await pass(60, false)).toBe(0);
  others.push(READY);
  expect(await pass(10, false)).toBe(1);
});

test('clients stay if the member becomes ready while it asks the others', async () => {
  const status: StatusSource['status'] = async (ms) => {
    await pass(1, true);
    return READY.status(ms);
  };
  const pass = learner([{ ...READY, status }]);
  await pass(1, true);
  expect(await pass(10, false)).toBe(0);
});

test.each([
  ['synod-learner-1.synod-learner.synod:7301', true],
  ['10.0.0.7:7301', true],
  ['127.0.0.1:7301', true],
  ['[::1]:7301', true],
  ['localhost', true],
  ['synod-read.synod:7301', false],
  ['synod-learner-10.synod-learner.synod:7301', false],
  ['10.96.0.12:7301', false],
])('whether %s names the pod synod-learner-1 at 10.0.0.7 is %s', (authority, isOwn) => {
  expect(namesThisHost(authority, '::ffff:10.0.0.7', 'synod-learner-1')).toBe(isOwn);
});

test.each([
  ['a client of a balancer is', 'synod-read.synod:7301', false, 1],
  ['a client of this very member is not', 'localhost:7301', false, 0],
  ['a member is not', 'an-alias.example.com:7301', true, 0],
])('%s told to connect again', (_, authority, isMember, goAways) => {
  const caller = FakeCaller.greeted({ ...makeHub(new Map([['/t/Echo', ECHO]])), isMember: () => isMember });
  caller.send(
    frame(FRAME.headers, FLAG.endHeaders, 1, Buffer.concat([field(':authority', authority), headers('/t/Echo')])),
  );
  caller.connection.refer();
  expect(caller.received(FRAME.goAway)).toHaveLength(goAways);
  expect(caller.connection.calls.size).toBe(1);
});
