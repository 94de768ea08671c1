/**
 * Goal: tokens are random, end five minutes after their last use at a learner, and cannot be made from the log. Method: the handlers
 * of two learners on a log in memory, with a clock that the test moves.
 */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { authService } from '../../../../services/learner/etcd/auth.ts';
import { hashToken } from '../../../../services/learner/etcd/logins.ts';
import type { ServedStore } from '../../../../services/learner/etcd/served-store.ts';
import { watchService } from '../../../../services/learner/etcd/watch.ts';
import type { Call } from '#shared/wire/calls.ts';
import { WatchRequest, WatchResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { MemoryCall, MemoryStream } from '../../../support/calls.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { servedStore, StoreLog } from '../../../support/store-log.ts';
import { requestOf, utf8 } from '../../../support/store.ts';
import { until } from '../../../support/until.ts';

const INVALID = 'invalid auth token';

let clock: ManualClock;
let log: StoreLog;
let first: ServedStore;
let second: ServedStore;

function auth(method: string, request: object, call: Call = new MemoryCall()): Promise<{ token: string }> {
  const handler = authService(first).handlers[method] as (request: object, call: Call) => Promise<{ token: string }>;
  return handler(request, call);
}

const logIn = async (): Promise<string> => (await auth('authenticate', { name: 'root', password: 'secret' })).token;
const put = (store: ServedStore, token: string): Promise<unknown> =>
  store.change(new MemoryCall({ metadata: { token } }), requestOf('put', { key: utf8('k') }).request);

beforeEach(async () => {
  clock = new ManualClock();
  log = new StoreLog(clock);
  [first, second] = [servedStore((await log.join(1)).node), servedStore((await log.join(2)).node)];
  for (const { node } of log.learners) node.start();
  await auth('userAdd', { name: 'root', password: 'secret', hashedPassword: '' });
  await auth('userGrantRole', { user: 'root', role: 'root' });
  await auth('authEnable', {});
});
afterEach(() => {
  for (const { node } of log.learners) node.stop();
});

test('two logins give different tokens, and both work at every learner', async () => {
  const tokens = [await logIn(), await logIn()];
  expect(tokens[0]).not.toBe(tokens[1]);
  for (const token of tokens) for (const store of [first, second]) await put(store, token);
});

test('a token ends at a learner 300 seconds after its last use there', async () => {
  const token = await logIn();
  clock.advance(299_999);
  await put(first, token);
  clock.advance(1);
  await expect(put(second, token)).rejects.toThrow(INVALID);
  clock.advance(299_998);
  await put(first, token);
  clock.advance(300_000);
  await expect(put(first, token)).rejects.toThrow(INVALID);
});

test('an open watch goes on after its token has ended, also when users change', async () => {
  const token = await logIn();
  const heard: WatchResponse[] = [];
  const stream = new MemoryStream<Buffer | WatchResponse, WatchRequest>({
    metadata: { token },
    onReceived: (answer) => heard.push(Buffer.isBuffer(answer) ? WatchResponse.decode(answer) : answer),
  }).open(watchService(first).handlers['watch'] as never);
  stream.write(WatchRequest.fromPartial({ requestUnion: { $case: 'createRequest', value: { key: utf8('k') } } }));
  await until(() => heard.length === 1);
  clock.advance(300_000);
  await expect(put(first, token)).rejects.toThrow(INVALID);
  const fresh = await logIn();
  await auth('roleAdd', { name: 'other' }, new MemoryCall({ metadata: { token: fresh } }));
  await put(first, fresh);
  expect(heard).toMatchObject([{ created: true, canceled: false }, { events: { length: 1 } }]);
  stream.cancel();
});

test('the log holds the hash of a token, and not the token; the hash does not serve as one', async () => {
  const token = await logIn();
  const [random = '', revision] = token.split('.');
  const logged = Buffer.concat(log.entries);
  const hash = Buffer.from(hashToken(token));
  expect([hash, random, Buffer.from(random, 'base64url')].map((each) => logged.includes(each))).toEqual([
    true,
    false,
    false,
  ]);
  for (const made of [hash.toString('base64'), `${hash.toString('base64url')}.${revision}`])
    await expect(put(first, made)).rejects.toThrow(INVALID);
});

test('a learner that catches up does not accept the tokens of logins that are long past', async () => {
  const token = await logIn();
  await put(servedStore((await log.join(3)).node), token);
  const later = jest.spyOn(Date, 'now').mockReturnValue(Date.now() + 300_000);
  const late = servedStore((await log.join(4).finally(() => later.mockRestore())).node);
  await expect(put(late, token)).rejects.toThrow(INVALID);
});
