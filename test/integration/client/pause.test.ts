/**
 * Goal: a client keeps its connection to a proposer that stands still for a while.
 * Method: a relay that passes nothing for longer than two pings take, on timers that the test moves.
 */
import { expect, jest, test } from '@jest/globals';
import { once } from 'node:events';
import { createConnection, createServer } from 'node:net';
import type { AddressInfo, Socket } from 'node:net';
import { connect } from '#shared/client/index.ts';
import { FakeLog, fakeProposer } from '../../support/fake-roles.ts';

test('a proposer that stands still for 2.5 s gets a value once, over the same connection', async () => {
  const proposer = await fakeProposer(new FakeLog());
  const sockets: Socket[] = [];
  const relay = createServer((near) => {
    const far = createConnection(Number(proposer.address.split(':')[1]), '127.0.0.1');
    near.pipe(far).pipe(near);
    for (const each of [near, far]) sockets.push(each.on('error', () => undefined));
  });
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  const address = `127.0.0.1:${(relay.address() as AddressInfo).port}`;
  jest.useFakeTimers({ doNotFake: ['nextTick', 'queueMicrotask', 'setImmediate', 'clearImmediate'] });
  const synod = connect({ proposers: [address], timeoutMs: 60_000, attemptMs: 60_000 });
  try {
    await synod.propose('a', 'before');
    for (const each of sockets) each.pause();
    const during = synod.propose('a', 'during');
    for (let ms = 0; ms < 2_500; ms += 100) {
      await new Promise(setImmediate);
      jest.advanceTimersByTime(100);
    }
    for (const each of sockets) each.resume();
    await during;
    expect([sockets.length, proposer.requests.length]).toEqual([2, 2]);
  } finally {
    synod.close();
    jest.useRealTimers();
    relay.close();
    for (const each of sockets) each.destroy();
    proposer.stop();
  }
});
