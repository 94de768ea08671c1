/**
 * Goal: a client whose only address is that of a balancer leaves a learner that is silent, cannot serve, or has stopped its log.
 * Method: attempts that are refused as a learner refuses them; each connection stands for one learner.
 */
import { once } from 'node:events';
import { createServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { lackingError } from '../../../services/learner/serve/reads.ts';
import { SynodError } from '#shared/base/errors.ts';
import { ClientError } from '#shared/client/errors.ts';
import { Link, SWITCH_EVERY_MS } from '#shared/client/link.ts';
import { callMember } from '#shared/client/member-call.ts';
import { Routes } from '#shared/client/routes.ts';
import { StoreClient } from '#shared/client/store/client.ts';
import { Silence } from '#shared/client/store/silence.ts';
import { connect, Connection } from '#shared/rpc/connection.ts';
import { stoppedError } from '#shared/replica/damage.ts';
import { ClusterService } from '#shared/wire/gen-store/etcd/rpc.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { deadAddress, limitsOf } from '../../support/fake-roles.ts';

const STOPPED = stoppedError({ log: 'a', slot: 3, reason: 'only here' });
const SILENCE = new ClientError('DEADLINE_EXCEEDED', 'no answer', 'unknown', { silent: true });

/**
 * Makes a call whose first `bad` connections refuse it. Returns how the call ended, and how many connections it used.
 */
async function call(error: SynodError, bad: number, reads = true, addresses = ['127.0.0.1:1']) {
  const routes = new Routes('learner', addresses, 0);
  const used = new Set<Connection>();
  let now = 0;
  const after = (ms: number, callback: () => void): (() => void) => {
    now += ms;
    queueMicrotask(callback);
    return () => undefined;
  };
  const limits = limitsOf(5_000, 500);
  const end = await callMember(
    {
      routes,
      log: 'a',
      ...limits,
      effect: reads ? 'none' : 'once',
      clock: { now: () => now, after },
      connect: async () => {},
    },
    ({ connection }) => (used.add(connection).size > bad ? Promise.resolve('answered') : Promise.reject(error)),
  ).catch((thrown: unknown) => (thrown as SynodError).code);
  routes.close();
  await new Promise(setImmediate);
  expect([...used].filter(({ isClosed }) => !isClosed)).toEqual([]);
  return [end, used.size];
}

test('a read and a command are repeated over a new connection if their log is stopped at this learner', async () => {
  expect(await call(STOPPED, 2)).toEqual(['answered', 3]);
  expect(await call(new SynodError('UNAVAILABLE', STOPPED.message).because('log-stopped'), 2, false)).toEqual([
    'answered',
    3,
  ]);
});

test('so is a read of a log of which this learner lacks values', async () => {
  expect(
    await call(lackingError('a', { missing: { isLost: () => false }, waitsFor: () => 'a copy' } as never), 2),
  ).toEqual(['answered', 3]);
});

test('a read of a log that is stopped at all learners is refused after a few connections', async () => {
  expect(await call(STOPPED, Infinity)).toEqual(['FAILED_PRECONDITION', 5]);
});

test('other refusals, and clients with other addresses, keep their connections (negative control)', async () => {
  expect(await call(new SynodError('FAILED_PRECONDITION', 'another cluster'), 1)).toEqual(['FAILED_PRECONDITION', 1]);
  expect(await call(new SynodError('UNAVAILABLE', 'no quorum'), 1)).toEqual(['DEADLINE_EXCEEDED', 1]);
  expect(await call(STOPPED, 2, true, ['127.0.0.1:1', '127.0.0.1:2'])).toEqual(['FAILED_PRECONDITION', 2]);
});

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

/** An address that takes connections, and answers no call. */
async function silentAddress(): Promise<string> {
  const server = createServer().listen(0, '127.0.0.1');
  server.on('stream', (stream) => stream.on('error', () => undefined));
  cleanups.push(() => server.close());
  await once(server, 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function storeClient(): Promise<{ client: StoreClient; connection: Connection; address: string }> {
  const address = await silentAddress();
  const client = new StoreClient({ addresses: [address], tls: undefined, user: undefined, timeoutMs: 600_000 });
  cleanups.push(() => client.end());
  return { client, connection: await standing(client), address };
}

async function standing(client: StoreClient): Promise<Connection> {
  const { each } = await client.persist({ effect: 'none' }, (each) => Promise.resolve({ each }));
  return each;
}

test.each([
  ['over another connection after silence', 1, SILENCE, true],
  [
    'over another connection if its learner has no quorum',
    1,
    new ClientError('UNAVAILABLE', 'no quorum', 'none'),
    true,
  ],
  ['over the same one after a limit', 1, new ClientError('RESOURCE_EXHAUSTED', 'too many', 'none'), false],
  ['over the same one if it has other addresses', 2, SILENCE, false],
])('a client of logs calls an address %s, and leaves the old one open', async (_, count, error, isOther) => {
  const routes = new Routes('learner', await Promise.all(Array.from({ length: count }, silentAddress)), 0);
  cleanups.push(() => routes.close());
  const first = routes.pick('a');
  await first.connects(600_000);
  routes.callFailed('a', first, error);
  await new Promise(setImmediate);
  const now = [routes.pick('a'), ...routes.others(routes.pick('a'))];
  expect([!now.includes(first), first.isUp]).toEqual([isOther, true]);
  routes.close();
  expect([first, ...now].filter(({ isClosed }) => !isClosed)).toEqual([]);
});

test.each(['they end', 'the client closes'])(
  'a connection that is left for a stopped log stays open for its other calls until %s',
  async (until) => {
    const routes = new Routes('learner', [await silentAddress()], 0);
    cleanups.push(() => routes.close());
    const [first, abort] = [routes.pick('a'), new AbortController()];
    const tuning = { timeoutMs: 600_000, signal: abort.signal };
    const other = first.unary(ClusterService.memberList, { linearizable: true }, tuning).catch(() => undefined);
    cleanups.push(() => abort.abort());
    routes.callFailed('a', first, new ClientError('UNAVAILABLE', STOPPED.message, 'none').because('log-stopped'));
    await new Promise(setImmediate);
    expect([routes.pick('a') === first, first.isClosed]).toEqual([false, false]);
    if (until === 'they end') {
      abort.abort();
      await other;
    } else routes.close();
    expect(first.isClosed).toBe(true);
  },
);

test.each(['learner', 'proposer'])(
  'after a %s of another cluster, the next call goes over a new connection',
  async (role) => {
    const routes = new Routes(role, [await silentAddress()], 0);
    cleanups.push(() => routes.close());
    const first = routes.pick('a');
    await first.connects(600_000);
    const limits = limitsOf(600_000, 500);
    const refusal = new ClientError('FAILED_PRECONDITION', 'the message is for cluster "a"', 'none').because(
      'other-cluster',
    );
    await expect(callMember({ routes, log: 'a', ...limits }, () => Promise.reject(refusal))).rejects.toBe(refusal);
    expect(routes.pick('a')).not.toBe(first);
  },
);

test('after a command with outcome unknown, the next one goes to another learner', async () => {
  const routes = new Routes('learner', ['127.0.0.1:1', '127.0.0.1:2'], 0);
  cleanups.push(() => routes.close());
  const limits = limitsOf(600_000, 500);
  const once = jest.fn(() => Promise.reject(SILENCE));
  const command = callMember({ routes, log: 'a', ...limits, effect: 'once' as const, connect: async () => {} }, once);
  await expect(command).rejects.toMatchObject({ outcome: 'unknown' });
  expect([once.mock.calls.length, routes.pick('a').address]).toEqual([1, '127.0.0.1:2']);
});

describe("a store's client with one address", () => {
  test('connects anew if its log is stopped at this learner', async () => {
    const { client, connection, address } = await storeClient();
    client.failed(new ClientError('UNAVAILABLE', STOPPED.message, 'none', { address }).because('log-stopped'));
    expect(connection.isUp).toBe(false);
  });

  test('makes new calls over another connection if this one leads to another store', async () => {
    const { client, connection, address } = await storeClient();
    client.failed(
      new ClientError('FAILED_PRECONDITION', 'another', 'none', { address }).because('other-store'),
      connection,
    );
    expect(await standing(client)).not.toBe(connection);
  });

  test('goes on after one connection to another store, however many calls meet it there, but not for ever', async () => {
    const { client, connection, address } = await storeClient();
    jest.spyOn(connection, 'unary').mockResolvedValue({ header: { clusterId: 2n } });
    client.checkStore(connection, { header: { clusterId: 1n } });
    const meet = (): Promise<unknown> => client.connection().catch((error: unknown) => error);
    const errors = (await Promise.all([meet(), meet()])) as ClientError[];
    for (const error of errors) client.failed(error);
    expect(errors.map((error) => client.recover(error, address))).toEqual([true, true]);
    // No retry: the request may have taken effect at the other store.
    expect(
      client.recover(new ClientError('FAILED_PRECONDITION', 'another', 'unknown').because('other-store'), address),
    ).toBe(false);
    const now = jest.spyOn(performance, 'now').mockReturnValue(performance.now() + client.timeoutMs);
    cleanups.push(() => now.mockRestore());
    expect(client.recover(errors[0]!, address)).toBe(false);
    // Any answer from the client's own store restarts the time for which it tolerates another store.
    client.failed(new ClientError('UNAVAILABLE', 'no quorum', 'none'), connection);
    client.failed(errors[0]!, connection);
    expect(client.recover(errors[0]!, address)).toBe(true);
  });

  test('keeps the connection in use if that word comes late, on the one that it has left', async () => {
    const { client, connection } = await storeClient();
    client.failed(SILENCE, connection);
    const used = await standing(client);
    client.failed(
      new ClientError('UNAVAILABLE', STOPPED.message, 'none', { address: used.address }).because('log-stopped'),
      connection,
    );
    expect([used.isUp, (await standing(client)) === used]).toEqual([true, true]);
  });

  test('leaves a write its connection if that word comes for another call', async () => {
    const { client, connection, address } = await storeClient();
    const tuning = { timeoutMs: 600_000, signal: client.closed };
    connection.unary(ClusterService.memberList, { linearizable: true }, tuning).catch(() => undefined);
    client.failed(new ClientError('UNAVAILABLE', STOPPED.message, 'none', { address }).because('log-stopped'));
    expect([connection.isUp, (await standing(client)) === connection]).toEqual([true, false]);
  });

  test('checks the store behind a new connection, although a late answer of the first store has come meanwhile', async () => {
    const { client, connection } = await storeClient();
    const asked = jest.spyOn(Connection.prototype, 'unary').mockResolvedValue({ header: { clusterId: 2n } });
    cleanups.push(() => asked.mockRestore());
    client.checkStore(connection, { header: { clusterId: 1n } });
    connection.renew();
    const next = client.connection();
    client.checkStore(connection, { header: { clusterId: 1n } });
    await expect(next).rejects.toThrow('another store answers');
    asked.mockResolvedValue({ header: { clusterId: 1n } });
    await Promise.all([client.connection(), client.connection()]);
    await client.connection();
    expect(asked).toHaveBeenCalledTimes(2);
  });

  test('checks it also if somebody else has made the new connection', async () => {
    const { client, connection } = await storeClient();
    const asked = jest.spyOn(connection, 'unary').mockResolvedValue({ header: { clusterId: 1n } });
    client.checkStore(connection, { header: { clusterId: 1n } });
    await client.connection();
    connection.renew();
    await connection.connects(600_000);
    asked.mockResolvedValue({ header: { clusterId: 2n } });
    await expect(client.connection()).rejects.toThrow('another store answers');
  });

  test.each([true, false])('moves a watch to another connection if its learner is silent: %s', async (isSilent) => {
    const { client, connection } = await storeClient();
    const check = jest.spyOn(Silence.prototype, 'check').mockResolvedValue(isSilent);
    cleanups.push(() => check.mockRestore());
    expect(await client.shouldLeave(connection)).toBe(isSilent);
    expect((await standing(client)) !== connection).toBe(isSilent);
  });

  test.each([
    ['silence', 'DEADLINE_EXCEEDED', true],
    ['the word that the learner cannot serve', 'UNAVAILABLE', false],
  ] as const)(
    'makes new calls over another connection after %s, and leaves the old one open',
    async (_, code, silent) => {
      const { client, connection, address } = await storeClient();
      const error = new ClientError(code, 'no answer', 'unknown', { address, silent });
      await expect(client.persist({ effect: 'once' }, () => Promise.reject(error))).rejects.toThrow('no answer');
      expect(await standing(client)).not.toBe(connection);
      expect(connection.isUp).toBe(true);
      await client.end();
      expect(connection.isClosed).toBe(true);
    },
  );

  test('does so after a call that is tried only once, too', async () => {
    const { client, connection, address } = await storeClient();
    const late = new ClientError('DEADLINE_EXCEEDED', 'no answer', 'unknown', { address, silent: true });
    await expect(client.using(() => Promise.reject(late))).rejects.toThrow('no answer');
    expect(await standing(client)).not.toBe(connection);
  });

  test('asks to renew a connection that does not connect, also after a call that is tried only once', async () => {
    const { client, connection, address } = await storeClient();
    connection.renew();
    const renewal = jest.spyOn(connection, 'renewIfStuck');
    jest.spyOn(connection, 'connectsOnceFound').mockResolvedValue(false);
    await expect(client.using(() => Promise.resolve())).rejects.toThrow(`nobody answers at ${address}`);
    expect(renewal).toHaveBeenCalled();
  });

  test('keeps its connection after other refusals (negative control)', async () => {
    const { client, connection, address } = await storeClient();
    const error = new ClientError('RESOURCE_EXHAUSTED', 'too many requests', 'none', { address }).because(
      'too-many-requests',
    );
    await expect(client.using(() => Promise.reject(error))).rejects.toThrow('too many requests');
    expect(await standing(client)).toBe(connection);
  });
});

test('the two connections of an address alternate neither too often nor at the cost of a call that waits', async () => {
  const [address, clock] = [await silentAddress(), new ManualClock()];
  const link = new Link(() => connect(address), clock);
  cleanups.push(() => link.close());
  const afterSwitch = async (ms: number): Promise<Connection> => {
    await link.connection.connects(600_000);
    clock.advance(ms);
    link.switchFrom(link.connection);
    return link.connection;
  };
  const first = link.connection;
  const second = await afterSwitch(0);
  expect(second).not.toBe(first);
  expect(await afterSwitch(SWITCH_EVERY_MS - 1)).toBe(second);

  const abort = new AbortController();
  const waiting = first.unary(
    ClusterService.memberList,
    { linearizable: true },
    { timeoutMs: 600_000, signal: abort.signal },
  );
  expect(await afterSwitch(1)).toBe(second);
  abort.abort();
  await expect(waiting).rejects.toMatchObject({ code: 'CANCELLED' });

  // A late failure on the old connection says nothing about the new one.
  link.switchFrom(first);
  expect(link.connection).toBe(second);

  expect(await afterSwitch(0)).toBe(first);
  // The old connection reconnects, so that the load balancer chooses again.
  expect([first.isUp, second.isUp]).toEqual([false, true]);
  // Calls that fail while it is still connecting do not cause another switch.
  link.switchFrom(first);
  expect(link.connection).toBe(first);
});

test('calls go back to the connection that stands if the balancer refuses a new one', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const targets = [address, deadAddress()];
  const open = (): Connection => Object.assign(connect(targets.shift()!), { address });
  const link = new Link(open, new ManualClock());
  cleanups.push(
    () => server.close(),
    () => link.close(),
  );
  const first = link.connection;
  await first.connects(600_000);
  link.switchFrom(first);
  const second = link.connection;
  await second.connects(600_000);
  link.switchFrom(second);
  expect([second === first, link.connection === first, first.isUp]).toEqual([false, true, true]);
});
