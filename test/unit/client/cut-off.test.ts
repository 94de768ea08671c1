/** Goal: the first write to a store does not get lost at a learner that has no quorum. Method: fake learners over real gRPC on loopback. */
import { Server, ServerCredentials, status } from '@grpc/grpc-js';
import type { ServerUnaryCall, sendUnaryData } from '@grpc/grpc-js';
import { afterEach, expect, jest, test } from '@jest/globals';
import { LOCAL_READ_ADVICE } from '#shared/base/errors.ts';
import { ClientError } from '#shared/client/errors.ts';
import { StoreClient } from '#shared/client/store/client.ts';
import { HeldLease } from '#shared/client/store/held.ts';
import { withHint } from '#shared/client/store/errors.ts';
import { Connection } from '#shared/rpc/connection.ts';
import {
  ClusterService,
  KVService,
  MemberListResponse,
  PutRequest,
  PutResponse,
} from '#shared/wire/gen-store/etcd/rpc.ts';
import type { MemberListRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { deadAddress } from '../../support/fake-roles.ts';

const PUT = PutRequest.fromPartial({ key: Buffer.from('a') });
const NO_QUORUM = { code: status.UNAVAILABLE, details: 'etcdserver: request timed out' };

let refusedReads = 0;
const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

/**
 * Starts a fake learner. `writes` says whether it has a quorum when a write arrives, and `refusal` is its error
 * otherwise. `hears` says whether it is in contact with a phase-2 quorum.
 */
async function learner(
  hasQuorum: boolean,
  writes = hasQuorum,
  refusal = NO_QUORUM,
  hears = hasQuorum,
): Promise<string> {
  const server = new Server();
  const header = { clusterId: 1n, revision: 2n };
  server.addService(
    { put: KVService.put, memberList: ClusterService.memberList },
    {
      put: (_call: unknown, answer: sendUnaryData<PutResponse>) =>
        answer(writes ? null : refusal, PutResponse.fromPartial({ header })),
      memberList: (
        { request, metadata }: ServerUnaryCall<MemberListRequest, unknown>,
        answer: sendUnaryData<MemberListResponse>,
      ) => {
        const isRefused = (request.linearizable && !hasQuorum) || (metadata.get('hasleader').length > 0 && !hears);
        refusedReads += Number(request.linearizable && !hasQuorum);
        answer(isRefused ? NO_QUORUM : null, MemberListResponse.fromPartial({ header }));
      },
    },
  );
  cleanups.push(() => server.forceShutdown());
  const port = await new Promise<number>((resolve) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (_error, bound) => resolve(bound));
  });
  return `127.0.0.1:${port}`;
}

/** A client that has to find its addresses, as that of a local cluster does. */
function clientOf(addresses: readonly string[]): StoreClient {
  const find = (): Promise<readonly string[]> => Promise.resolve(addresses);
  const place = { addresses: [], find, tls: undefined, user: undefined, timeoutMs: 60_000, attemptMs: 60_000 };
  const client = new StoreClient(place);
  cleanups.push(() => client.end());
  return client;
}

const WAYS: [string, (client: StoreClient) => Promise<PutResponse>][] = [
  ['call', (client) => client.call(KVService.put, PUT)],
  ['ask', (client) => client.ask(KVService.put, PUT, { effect: 'once' })],
];

test.each(WAYS)('a write by %s goes to the second learner if the first has no quorum', async (_, put) => {
  const client = clientOf([await learner(false), await learner(true)]);
  expect(await put(client)).toMatchObject({ header: { revision: 2n } });
});

test.each(WAYS)(
  'negative control: a write by %s that reaches such a learner has an unknown outcome',
  async (_, put) => {
    await expect(put(clientOf([await learner(false)]))).rejects.toMatchObject({ outcome: 'unknown' });
  },
);

test('a first write goes on without the phase-1 quorum that reads need, but late, and not at a learner that hears no quorum', async () => {
  const [deaf, hearing] = [await learner(false), await learner(false, true, NO_QUORUM, true)];
  const now = jest.spyOn(performance, 'now').mockImplementation(() => 3_000 * refusedReads);
  cleanups.push(() => now.mockRestore());
  refusedReads = 0;
  const calls = jest.spyOn(Connection.prototype, 'unary');
  cleanups.push(() => calls.mockRestore());
  const answer = await clientOf([hearing, deaf]).ask(KVService.put, PUT, { effect: 'once' });
  expect([answer.header?.revision, refusedReads]).toEqual([2n, 4]);
  // A read that begins late still has time to be answered.
  expect(calls.mock.calls.at(-3)?.slice(1)).toMatchObject([{ linearizable: true }, { timeoutMs: 25_500 }]);
  // The last probe gets all the remaining time, so that it also works for a distant learner.
  expect(calls.mock.calls.at(-2)?.slice(1)).toMatchObject([{ linearizable: false }, { timeoutMs: 48_000 }]);
  refusedReads = 0;
  await clientOf([deaf, hearing]).ask(KVService.put, PUT, { effect: 'once' });
});

test("the read before a first write gets half of the call's time, and is not made again if the write fails", async () => {
  const client = clientOf([await learner(true, false), await learner(true, false)]);
  const calls = jest.spyOn(Connection.prototype, 'unary');
  const now = jest.spyOn(performance, 'now').mockReturnValue(0);
  cleanups.push(
    () => calls.mockRestore(),
    () => now.mockRestore(),
  );
  for (let writes = 0; writes < 4; writes++)
    await expect(client.ask(KVService.put, PUT, { effect: 'once' })).rejects.toMatchObject({ outcome: 'unknown' });
  const reads = calls.mock.calls.filter(([, request]) => (request as MemberListRequest).linearizable);
  expect(reads.map(([, , { timeoutMs }]) => timeoutMs)).toEqual([30_000, 30_000]);
});

test.each([
  ['goes to another one', { knowsStore: true, user: undefined }, 1],
  ['stays there if no store is known yet', { knowsStore: false, user: undefined }, 0],
  ['stays there if a new login may help', { knowsStore: true, user: { name: 'a', password: 'b' } }, 0],
])('after an address has refused the check of its store, the next call %s', async (_, { knowsStore, user }, next) => {
  const addresses = [await learner(true), await learner(true)];
  const client = new StoreClient({ addresses, tls: undefined, user, timeoutMs: 60_000 });
  const refusal = new ClientError('INVALID_ARGUMENT', 'user name is empty', 'none').because('user-required');
  const answer = { header: { clusterId: 1n }, token: 't' };
  const calls = jest.spyOn(Connection.prototype, 'unary').mockRejectedValueOnce(refusal).mockResolvedValue(answer);
  cleanups.push(
    () => calls.mockRestore(),
    () => client.end(),
  );
  if (knowsStore) client.checkStore(new Connection(addresses[0]!, {}), answer);
  await expect(client.connection()).rejects.toBe(refusal);
  expect((await client.connection()).address).toBe(addresses[next]);
});

test.each([
  ['is lost at once if its renewal ends at another store', 'another store answers', true],
  ['is kept after another refusal (negative control)', 'permission denied', false],
])('a lease %s', async (_, refusal, isLost) => {
  const client = clientOf([]);
  const persist = jest.spyOn(client, 'persist').mockResolvedValueOnce({ ID: 1n, TTL: 60n }).mockResolvedValue([60]);
  persist.mockRejectedValueOnce(
    new ClientError('FAILED_PRECONDITION', refusal, 'none').because(isLost ? 'other-store' : 'permission-denied'),
  );
  jest.spyOn(client, 'cleanUp').mockResolvedValue(true);
  jest.useFakeTimers({ now: 0 });
  cleanups.push(() => jest.useRealTimers());
  const lease = await HeldLease.take(client, 60);
  await jest.advanceTimersByTimeAsync(21_000);
  expect([lease.isLost, String(lease.lost.reason).includes(refusal)]).toEqual([isLost, isLost]);
  await lease.release();
});

test.each(['before', 'after'])(
  'a write still goes to the only learner that runs, %s a dead one, if that has no quorum yet',
  async (where) => {
    const addresses = [await learner(false, true), deadAddress()];
    const client = clientOf(where === 'before' ? addresses : addresses.reverse());
    expect(await client.call(KVService.put, PUT)).toMatchObject({ header: { revision: 2n } });
  },
);

test.each([
  [false, /did not answer in time; just before, a read failed: request timed out$/],
  [true, /did not answer in time$/],
])(
  'a write that is not answered says why the read before it failed, if it did; with a quorum: %s',
  async (has, message) => {
    // The client cannot distinguish this status from its own timeout.
    const late = { code: status.DEADLINE_EXCEEDED, details: '' };
    const client = clientOf([await learner(has, false, late), await learner(has, false, late)]);
    await expect(client.call(KVService.put, PUT)).rejects.toThrow(message);
  },
);

test('a write that is not answered gives no advice for reads', () => {
  const late = new ClientError('DEADLINE_EXCEEDED', 'no answer', 'unknown', { silent: true });
  const read = new ClientError('UNAVAILABLE', `no quorum${LOCAL_READ_ADVICE}`, 'none');
  expect(withHint(late, read).message).toBe('no answer; just before, a read failed: no quorum');
});

test.each(['before', 'after'])('the answer of a learner is the cause, %s a dead one', async (where) => {
  const addresses = [await learner(false), deadAddress()];
  const client = clientOf(where === 'before' ? addresses : addresses.reverse());
  const read = client.call(ClusterService.memberList, { linearizable: true }, { repeatable: true });
  await expect(read).rejects.toMatchObject({ message: 'request timed out', unreachable: false });
});

test('a repeatable write that one learner may have taken has an unknown outcome, although the next is down', async () => {
  const late = { code: status.DEADLINE_EXCEEDED, details: '' };
  const client = clientOf([await learner(true, false, late), deadAddress()]);
  await expect(client.call(KVService.put, PUT, { repeatable: true })).rejects.toMatchObject({ outcome: 'unknown' });
});

test.each([
  ['once', 'none'],
  ['repeatable', 'unknown'],
] as const)(
  'a write with the effect %s that is refused slowly tells the reason, and has the outcome %s',
  async (effect, outcome) => {
    const client = clientOf([await learner(true)]);
    await client.connection();
    let now = 0;
    const clock = jest.spyOn(performance, 'now').mockImplementation(() => now);
    cleanups.push(() => clock.mockRestore());
    const write = client.persist({ effect, timeoutMs: 60_000 }, (_, { timeoutMs }) => {
      now += Math.min(timeoutMs, 29_500);
      // This is the learner's error for an attempt whose time limit was too short.
      const late = new ClientError('UNAVAILABLE', 'not done in time', 'unknown');
      return Promise.reject(timeoutMs < 29_500 ? late : new ClientError('UNAVAILABLE', 'no proposer', 'none'));
    });
    await expect(write).rejects.toMatchObject({ outcome, message: expect.stringMatching(/^no proposer; /) });
  },
);

test.each(WAYS)('a write by %s has no effect if the login before it fails with an unknown outcome', async (_, put) => {
  const user = { name: 'a', password: 'b' };
  const client = new StoreClient({ addresses: [await learner(true)], tls: undefined, user, timeoutMs: 60_000 });
  // `call` probes for a quorum only before its first write, so let that one pass.
  const calls = jest.spyOn(Connection.prototype, 'unary').mockResolvedValue({ token: 't' });
  cleanups.push(
    () => calls.mockRestore(),
    () => client.end(),
  );
  await put(client);
  client.recover(new ClientError('UNAUTHENTICATED', 'invalid auth token', 'none').because('token-expired'), undefined);
  calls.mockRejectedValue(new ClientError('UNKNOWN', 'the login broke off', 'unknown'));
  await expect(put(client)).rejects.toMatchObject({ message: 'the login broke off', outcome: 'none' });
});
