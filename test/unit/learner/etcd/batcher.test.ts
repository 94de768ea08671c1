/** Goal: requests share commands, and renewals never wait behind bulk writes. Method: a log that the test stands in for. */
import { setImmediate as nextTick } from 'node:timers/promises';
import { expect, jest, test } from '@jest/globals';
import { decodeChange, decodeCommand, encodeCommand } from '#shared/kv/command.ts';
import type { Change, Request } from '#shared/kv/command.ts';
import type { Outcome } from '#shared/kv/apply.ts';
import type { Sender } from '../../../../services/learner/etcd/batcher.ts';
import { Refusal } from '#shared/kv/errors.ts';
import { packIds } from '#shared/kv/leases.ts';
import { Batcher } from '../../../../services/learner/etcd/batcher.ts';
import { SynodError } from '#shared/base/errors.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { StoreLog } from '../../../support/store-log.ts';
import { requestOf } from '../../../support/store.ts';

const of = ({ $case, value }: { $case: string; value: unknown }): Request => requestOf($case as Change['$case'], value);
const putOf = (bytes: number): Request => of({ $case: 'put', value: { value: new Uint8Array(bytes) } });

function txnOf(ops: number, key = Uint8Array.of(1)): Request {
  const success = Array.from({ length: ops - 1 }, () => ({ request: { $case: 'requestRange', value: { key } } }));
  return of({ $case: 'txn', value: { success: [{ request: { $case: 'requestTxn', value: { success } } }] } });
}

interface Sent {
  readonly requests: Change[];
  readonly apply: () => void;
  readonly fail: (error: Error) => void;
}

function setUp(clock = new ManualClock()) {
  const sent: Sent[] = [];
  const batcher = new Batcher({
    ports: { clock, soon: queueMicrotask },
    propose: (encoded, _operations, onApplied) =>
      new Promise((resolve, fail) => {
        const requests = decodeCommand(encodeCommand({}, encoded))!.requests.map(decodeChange);
        const outcome = { results: requests.map(() => ({ revision: 1 })) } as unknown as Outcome;
        sent.push({ requests, fail, apply: () => resolve(onApplied(outcome)) });
      }),
  });
  const submit = (request: Request, sender: Sender = { source: '', isCancelled: false }): Promise<unknown> =>
    batcher.submit(request, sender, (result) => result);
  return { submit, sent };
}

test.each([
  ['small requests share a command', 100, putOf(10), [100]],
  ['a command has a limited number of operations', 20, txnOf(128), [8, 8, 4]],
  ['a transaction may have the most operations and nearly the most bytes', 1, txnOf(1_024, new Uint8Array(1_520)), [1]],
])('%s', async (_, count, request, sizes) => {
  const { submit, sent } = setUp();
  for (let i = 0; i < count; i++) void submit(request);
  await nextTick();
  expect(sent.map(({ requests }) => requests.length)).toEqual(sizes);
});

test.each(['is applied', 'takes long'])(
  'a lone request leaves at once, and later ones together once it %s',
  async (how) => {
    const clock = new ManualClock();
    const { submit, sent } = setUp(clock);
    const sizes = (): number[] => sent.map(({ requests }) => requests.length);
    for (let i = 0; i < 4; i++) {
      void submit(putOf(1));
      await nextTick();
    }
    expect(sizes()).toEqual([1]);
    if (how === 'is applied') sent[0]!.apply();
    else clock.advance(20);
    await nextTick();
    expect(sizes()).toEqual([1, 3]);
  },
);

test.each([
  ['after a few requests, the next leaves at once', { answered: 7, back: 0, ms: 0 }, [7, 1]],
  ['after many, it waits for their clients', { answered: 8, back: 7, ms: 2 }, [8]],
  ['it leaves when they are all back', { answered: 8, back: 8, ms: 0 }, [8, 9]],
  ['it waits no longer than the last command took', { answered: 8, back: 2, ms: 3 }, [8, 3]],
])('%s', async (_, { answered, back, ms }, sizes) => {
  const clock = new ManualClock();
  const { submit, sent } = setUp(clock);
  for (let i = 0; i < answered; i++) void submit(putOf(1));
  await nextTick();
  void submit(putOf(1));
  clock.advance(3);
  sent[0]!.apply();
  await nextTick();
  for (let i = 0; i < back; i++) void submit(putOf(1));
  clock.advance(ms);
  await nextTick();
  expect(sent.map(({ requests }) => requests.length)).toEqual(sizes);
});

test('64 writers of 1 MiB wait and are all done, while a renewal passes them', async () => {
  const { node } = await new StoreLog(new ManualClock()).join(1);
  node.start();
  const { replicated } = node.ports;
  const execute = replicated.execute.bind(replicated);
  const sent: { readonly kinds: unknown[]; readonly apply: () => void }[] = [];
  jest.spyOn(replicated, 'execute').mockImplementation(
    (command, ...rest) =>
      new Promise((resolve) => {
        const kinds = decodeCommand(command)!.requests.map(({ request }) => request?.$case);
        sent.push({ kinds, apply: () => resolve(execute(command, ...rest)) });
      }),
  );
  const puts = Promise.all(Array.from({ length: 64 }, () => node.submit(putOf(2 ** 20))));
  await nextTick();
  expect(sent).toHaveLength(8);
  void node.submit(requestOf('renew', packIds([1n])));
  await nextTick();
  expect(sent[8]?.kinds).toEqual(['renew']);
  for (const { apply } of sent) {
    apply();
    for (let turn = 0; turn < 2; turn++) await nextTick();
  }
  expect(await puts).toHaveLength(64);
  node.stop();
});

test('an answer that fails while its command still waits is not an unhandled rejection', async () => {
  const confirmed = Promise.withResolvers<undefined>();
  const batcher = new Batcher({
    ports: { clock: new ManualClock(), soon: queueMicrotask },
    propose: (_requests, _operations, onApplied) => {
      onApplied({ results: [{ revision: 1 }] } as unknown as Outcome);
      return confirmed.promise;
    },
  });
  const failed = Promise.withResolvers<never>();
  const handlers = jest.spyOn(failed.promise, 'then');
  const answer = batcher.submit(putOf(1), { source: '', isCancelled: false }, () => failed.promise);
  await nextTick();
  expect(handlers).toHaveBeenCalled();
  failed.reject(new Refusal('too many requests'));
  confirmed.resolve(undefined);
  await expect(answer).rejects.toThrow('too many requests');
});

test('a request whose client has left is not proposed', async () => {
  const { submit, sent } = setUp();
  const sender = { source: 'a', isCancelled: false };
  const answer = submit(putOf(1), sender);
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
  const { submit, sent } = setUp();
  submit(of(request), { source: 'a', isCancelled: true }).catch(() => undefined);
  await nextTick();
  expect(sent).toHaveLength(1);
});

test('a small put goes into the next command, however many bulk writes of another client wait', async () => {
  const { submit, sent } = setUp();
  for (let i = 0; i < 64; i++) void submit(putOf(600_000), { source: 'bulk', isCancelled: false });
  await nextTick();
  void submit(putOf(1), { source: 'small', isCancelled: false });
  sent[0]!.apply();
  await nextTick();
  expect(sent[8]?.requests.map((request) => request.$case === 'put' && request.value.value.length)).toContain(1);
});

test('the requests of a command whose outcome is unknown are not sent again (R12)', async () => {
  const { submit, sent } = setUp();
  const answers = Promise.allSettled([submit(putOf(1)), submit(putOf(1))]);
  await nextTick();
  sent[0]!.fail(new SynodError('DEADLINE_EXCEEDED', 'late', 'unknown'));
  expect(await answers).toMatchObject(Array(2).fill({ reason: { outcome: 'unknown' } }));
  await nextTick();
  expect(sent).toHaveLength(1);
});
