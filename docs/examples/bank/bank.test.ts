/** Run it with `node --test bank.test.ts`. It needs no cluster of yours. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import { testMachine } from 'synod/machine';
import { startTestCluster } from 'synod/testing';
import * as second from './bank-2.ts';
import * as first from './bank.ts';
import { createFront } from './front.ts';
import { payInterest } from './interest.ts';
import { project } from './projection.ts';
import type { Statement } from './projection.ts';

await test('the second version does what the first did, and a refused transfer changes nothing', async () => {
  const during = testMachine(second.bank, { previous: first.bank });
  await during.deposit({ to: 'savings', cents: 500 });
  await during.payInterest({ period: 1 });
  await during.payInterest({ period: 1 });
  assert.deepEqual(await during.withdraw({ from: 'savings', cents: 5 }), { balance: 500 });
  await assert.rejects(during.transfer({ from: 'savings', to: 'bob', cents: 1 }), /needs version 2 at all learners/);

  const after = testMachine(second.bank);
  await after.deposit({ to: 'ada', cents: 5 });
  await assert.rejects(after.transfer({ from: 'ada', to: 'bob', cents: 6 }), { reason: 'refused' });
  assert.deepEqual([await after.balance('ada'), await after.balance('bob')], [5, 0]);
});

await test('the second version is rolled out under load while members die, and each call takes effect once', async () => {
  await using cluster = await startTestCluster({ learners: 3, machines: first.machines });
  const synod = cluster.connect({ timeoutMs: 120_000 });
  await using front = createFront(synod).listen(0, '127.0.0.1');
  await once(front, 'listening');
  const post = async (path: string, body: object, headers = {}): Promise<unknown> => {
    const url = `http://127.0.0.1:${(front.address() as AddressInfo).port}/${path}`;
    const response = await fetch(url, { method: 'POST', body: JSON.stringify(body), headers });
    assert.equal(response.status, 200, await response.clone().text());
    return response.json();
  };
  const stop = new AbortController();
  const jobs = ['a', 'b'].flatMap((name) => [project(synod, stop.signal), payInterest(synod, name, 500, stop.signal)]);
  const open = (): Promise<unknown> =>
    post('deposit', { to: 'savings', cents: 1_000 }, { 'idempotency-key': 'opening' });
  await open();

  // Each customer checks every balance, so a call that is lost or counted twice shows at once.
  const calls = new Map(['ada', 'bob', 'cy', 'dee'].map((name) => [name, 0]));
  const load = new AbortController();
  const progress = new EventTarget();
  const customers = Promise.all(
    calls.keys().map(async (to) => {
      for (let count = 1; !load.signal.aborted; count++) {
        assert.deepEqual(await post('deposit', { to, cents: 2 }), { balance: count + 1 });
        assert.deepEqual(await post('withdraw', { from: to, cents: 1 }), { balance: count });
        calls.set(to, count);
        progress.dispatchEvent(new Event('call'));
      }
    }),
  );
  const serveCalls = async (): Promise<void> => {
    for (let count = 0; count < 8; count++) await Promise.race([once(progress, 'call'), customers, ...jobs]);
  };

  for (const learner of ['learner-1', 'learner-2', 'learner-3'] as const) {
    await serveCalls();
    await cluster.kill(learner);
    await serveCalls();
    await cluster.restartWith(learner, second.machines);
    await cluster.ready({ timeoutMs: 120_000 });
    await cluster.killLeader('synod.machine.bank');
    await serveCalls();
    await cluster.restart();
  }
  load.abort();
  await customers;

  assert.deepEqual(await open(), { balance: 1_000 });
  await post('transfer', { from: 'ada', to: 'eve', cents: 1 });
  // Events come in order, so the statements are complete once that of the last booking exists.
  for await (const statement of synod.latest('statements/eve')) if (statement !== undefined) break;
  for (const [name, count] of calls) {
    const transfers = Number(name === 'ada');
    const statement = JSON.parse((await synod.store.get(`statements/${name}`))?.text ?? '') as Statement;
    assert.deepEqual(statement, { balance: count - transfers, bookings: 2 * count + transfers });
  }
  for await (const savings of synod.latest('statements/savings'))
    if ((JSON.parse(savings?.text ?? '') as Statement).balance > 1_000) break;
  stop.abort();
  await Promise.all(jobs);
});
