/**
 * Goal: a client whose only address is that of a balancer leaves a learner at which its log is stopped.
 * Method: attempts that are refused as a learner refuses them; each connection stands for one learner.
 */
import { once } from 'node:events';
import { createServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { expect, test } from '@jest/globals';
import { lackingError } from '../../../services/learner/reads.ts';
import { SynodError } from '../../../shared/base/errors.ts';
import { ClientError } from '../../../shared/client/errors.ts';
import { withRetries } from '../../../shared/client/retry.ts';
import { Routes } from '../../../shared/client/routes.ts';
import { StoreClient } from '../../../shared/client/store/client.ts';
import type { Connection } from '../../../shared/platform/grpc/connection.ts';
import { stoppedError } from '../../../shared/replica/damage.ts';

const STOPPED = stoppedError({ log: 'a', slot: 3, reason: 'only here' });

/** How a call ends whose first `bad` connections refuse it, and how many connections it used. */
async function call(error: SynodError, bad: number, reads = true, addresses = ['127.0.0.1:1']) {
  const routes = new Routes('learner', addresses, 0);
  const used = new Set<Connection>();
  let now = 0;
  const after = (ms: number, callback: () => void): (() => void) => {
    now += ms;
    queueMicrotask(callback);
    return () => undefined;
  };
  const limits = { timeoutMs: 5_000, attemptMs: 500, timeoutName: 'timeoutMs', failFast: false };
  const end = await withRetries(
    { routes, log: 'a', ...limits, reads, isOnce: !reads, clock: { now: () => now, after }, connect: async () => {} },
    ({ connection }) => (used.add(connection).size > bad ? Promise.resolve('answered') : Promise.reject(error)),
  ).catch((thrown: unknown) => (thrown as SynodError).code);
  routes.close();
  await new Promise(setImmediate);
  expect([...used].filter(({ isClosed }) => !isClosed)).toEqual([]);
  return [end, used.size];
}

test('a read and a command are repeated over a new connection if their log is stopped at this learner', async () => {
  expect(await call(STOPPED, 2)).toEqual(['answered', 3]);
  expect(await call(new SynodError('UNAVAILABLE', STOPPED.message), 2, false)).toEqual(['answered', 3]);
});

test('so is a read of a log of which this learner lacks values', async () => {
  expect(await call(lackingError('a', { waitsFor: () => 'a copy' }), 2)).toEqual(['answered', 3]);
});

test('a read of a log that is stopped at all learners is refused after a few connections', async () => {
  expect(await call(STOPPED, Infinity)).toEqual(['FAILED_PRECONDITION', 5]);
});

test('other refusals, and clients with other addresses, keep their connections (negative control)', async () => {
  expect(await call(new SynodError('FAILED_PRECONDITION', 'another cluster'), 1)).toEqual(['FAILED_PRECONDITION', 1]);
  expect(await call(new SynodError('UNAVAILABLE', 'no quorum'), 1)).toEqual(['DEADLINE_EXCEEDED', 1]);
  expect(await call(STOPPED, 2, true, ['127.0.0.1:1', '127.0.0.1:2'])).toEqual(['FAILED_PRECONDITION', 2]);
});

test.each([
  ['connects anew if its log is stopped at this learner', STOPPED.message, false],
  ['keeps its connection after other refusals (negative control)', 'no quorum', true],
])("a store's client %s", async (_name, message, isKept) => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const address = `127.0.0.1:${String((server.address() as AddressInfo).port)}`;
  const client = new StoreClient({ addresses: [address], tls: undefined, user: undefined, timeoutMs: 600_000 });
  const connection = await client
    .persist({ effect: 'none' }, (each) => Promise.resolve({ each }))
    .then(({ each }) => each);
  client.recover(new ClientError('UNAVAILABLE', message, 'none'), address);
  expect(connection.isUp).toBe(isKept);
  await client.end();
  server.close();
});
