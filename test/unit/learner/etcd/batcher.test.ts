/** Goal: requests share commands, and renewals never wait behind bulk writes. Method: a log that the test stands in for. */
import { setImmediate as nextTick } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { Batcher } from '../../../../services/learner/etcd/batcher.ts';
import { Timekeeper } from '../../../../services/learner/etcd/timekeeper.ts';
import { SynodError } from '../../../../shared/base/errors.ts';
import { STORE_VERSION } from '../../../../shared/kv/machine.ts';
import { Command, Outcome, Request } from '../../../../shared/wire/gen-store/synod/store/v1/store.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const of = (request: object): Request => Request.fromPartial({ request } as never);
const putOf = (bytes: number): Request => of({ $case: 'put', value: { value: new Uint8Array(bytes) } });

function txnOf(ops: number, key = Uint8Array.of(1)): Request {
  const success = Array.from({ length: ops - 1 }, () => ({ request: { $case: 'requestRange', value: { key } } }));
  return of({ $case: 'txn', value: { success: [{ request: { $case: 'requestTxn', value: { success } } }] } });
}

interface Sent {
  readonly requests: Request[];
  readonly apply: () => void;
  readonly fail: (error: Error) => void;
}

function setUp(clock = new ManualClock()): { readonly batcher: Batcher; readonly sent: Sent[] } {
  const sent: Sent[] = [];
  const batcher = new Batcher({
    clock,
    soon: queueMicrotask,
    execute: (command) =>
      new Promise((resolve, fail) => {
        const { requests } = Command.decode(command);
        const outcome = Outcome.fromPartial({ results: requests.map(() => ({})) });
        sent.push({ requests, fail, apply: () => resolve(Outcome.encode(outcome).finish()) });
      }),
    time: new Timekeeper(),
    version: () => STORE_VERSION,
    round: () => 0,
  });
  return { batcher, sent };
}

test.each([
  ['small requests share a command', 100, putOf(10), [100]],
  ['a command has a limited number of operations', 20, txnOf(128), [8, 8, 4]],
  ['a transaction may have the most operations and nearly the most bytes', 1, txnOf(1_024, new Uint8Array(1_520)), [1]],
])('%s', async (_, count, request, sizes) => {
  const { batcher, sent } = setUp();
  for (let i = 0; i < count; i++) void batcher.submit(request);
  await nextTick();
  expect(sent.map(({ requests }) => requests.length)).toEqual(sizes);
});

test.each(['is applied', 'takes long'])(
  'a lone request leaves at once, and later ones together once it %s',
  async (how) => {
    const clock = new ManualClock();
    const { batcher, sent } = setUp(clock);
    const sizes = (): number[] => sent.map(({ requests }) => requests.length);
    for (let i = 0; i < 4; i++) {
      void batcher.submit(putOf(1));
      await nextTick();
    }
    expect(sizes()).toEqual([1]);
    if (how === 'is applied') sent[0]!.apply();
    else clock.advance(20);
    await nextTick();
    expect(sizes()).toEqual([1, 3]);
  },
);

test('64 writers of 1 MiB wait and are all done, while a renewal passes them', async () => {
  const { batcher, sent } = setUp();
  const puts = Promise.all(Array.from({ length: 64 }, () => batcher.submit(putOf(2 ** 20))));
  await nextTick();
  expect(sent).toHaveLength(8);
  void batcher.submit(of({ $case: 'leaseKeepAlive', value: { ID: 1n } }));
  await nextTick();
  expect(sent[8]?.requests.map(({ request }) => request?.$case)).toEqual(['leaseKeepAlive']);
  for (const { apply } of sent) {
    apply();
    await nextTick();
  }
  expect(await puts).toHaveLength(64);
});

test('a request whose client has left is not proposed', async () => {
  const { batcher, sent } = setUp();
  const sender = { source: 'a', isCancelled: false };
  const answer = batcher.submit(putOf(1), sender);
  sender.isCancelled = true;
  await expect(answer).rejects.toMatchObject({ code: 'CANCELLED', outcome: 'none' });
  expect(sent).toEqual([]);
});

const deletion = { $case: 'requestDeleteRange', value: {} };
test.each([
  ['Unlock', { $case: 'deleteRange', value: {} }],
  ['Resign', { $case: 'txn', value: { success: [{ request: deletion }] } }],
  ['LeaseRevoke', { $case: 'leaseRevoke', value: {} }],
])('%s is proposed although its client has left', async (_, request) => {
  const { batcher, sent } = setUp();
  batcher.submit(of(request), { source: 'a', isCancelled: true }).catch(() => undefined);
  await nextTick();
  expect(sent).toHaveLength(1);
});

test('a small put goes into the next command, however many bulk writes of another client wait', async () => {
  const { batcher, sent } = setUp();
  for (let i = 0; i < 64; i++) void batcher.submit(putOf(600_000), { source: 'bulk', isCancelled: false });
  await nextTick();
  void batcher.submit(putOf(1), { source: 'small', isCancelled: false });
  sent[0]!.apply();
  await nextTick();
  expect(sent[8]?.requests.map(({ request }) => request?.$case === 'put' && request.value.value.length)).toContain(1);
});

test('the requests of a command whose outcome is unknown are not sent again (R12)', async () => {
  const { batcher, sent } = setUp();
  const answers = Promise.allSettled([batcher.submit(putOf(1)), batcher.submit(putOf(1))]);
  await nextTick();
  sent[0]!.fail(new SynodError('DEADLINE_EXCEEDED', 'late', 'unknown'));
  expect(await answers).toMatchObject(Array(2).fill({ reason: { outcome: 'unknown' } }));
  await nextTick();
  expect(sent).toHaveLength(1);
});
