/** Goal: the keys of a deleted store are removed, and the stores of a learner keep apart: one that cannot be served, or whose callers are greedy, harms no other. Method: a cluster with real gRPC in one process; every wait is for a condition. */
import { afterEach, expect, jest, test } from '@jest/globals';
import type { Io } from '../../../services/cli/io.ts';
import { run } from '../../../services/cli/program.ts';
import { ReplicatedLogs } from '../../../services/learner/replicated-log.ts';
import { StoreServer } from '../../../services/learner/etcd/grpc/server.ts';
import { RETENTION_LOG, STORES_LOG } from '#shared/machine/machines.ts';
import { MissingLogs } from '../../../services/learner/copy/missing.ts';
import { FollowedLogs } from '../../../services/learner/followed-logs.ts';
import { storeLog } from '#shared/kv/log.ts';
import { PutRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { InProcessCluster } from '../../support/proposer.ts';
import { silentLog } from '../../support/silent-log.ts';
import { until } from '../../support/until.ts';

let cluster: InProcessCluster;
afterEach(async () => {
  jest.restoreAllMocks();
  await cluster.end();
});

const SERVING = { 'etcd.listen': '127.0.0.1:0' };

function synodctl(args: readonly string[], out: (line: string) => unknown = () => undefined): Promise<number> {
  const io = { out, err: () => undefined, env: {}, piped: true, signal: new AbortController().signal };
  const at = ['--timeout', '60', '--endpoints', `learner=${cluster.at('learners', 1)}`];
  return run([...args, ...at], io as unknown as Io);
}

function store(command: string, name = 'two', ...flags: string[]): Promise<number> {
  return synodctl(['store', command, name, ...flags]);
}

test('the list of stores shows a time to keep as it was given', async () => {
  cluster = await InProcessCluster.startAll();
  expect(await store('create', 'two', '--keep-time', '1900ms')).toBe(0);
  const lines: string[] = [];
  expect(await synodctl(['store', 'list'], (line) => lines.push(line))).toBe(0);
  expect(lines.join()).toContain('revisions of 1900ms');
});

/** Starts a cluster whose learner serves the default store and `two`. */
async function twoStores(): Promise<{ readonly urls: string[] }> {
  cluster = await InProcessCluster.startAll();
  await cluster.stopLearner();
  await cluster.startLearner(SERVING);
  expect(await store('create')).toBe(0);
  const urls = (): string[] => cluster.learner.stores.places.map(({ url }) => url).filter((url) => url !== '');
  await until(() => urls().length === 2);
  return { urls: urls() };
}

/** The first line of the answer; a stream is then ended. */
async function post(url: string, body: object, token?: string): Promise<string> {
  const headers = { connection: 'close', ...(token !== undefined && { authorization: token }) };
  const response = await fetch(url, { method: 'POST', body: JSON.stringify(body), headers });
  let text = '';
  for await (const part of response.body!) {
    text += Buffer.from(part as Uint8Array).toString();
    if (text.includes('\n')) break;
  }
  return text;
}

test('a learner logs who asks to change the users or roles of a store, and which store, but no password', async () => {
  const { urls } = await twoStores();
  const info = jest.spyOn(silentLog, 'info');
  const ask = (path: string, body: object, token?: string): Promise<string> =>
    post(`${urls[1]}/v3/${path}`, body, token);
  await ask('auth/user/add', { name: 'root', password: 'secret' });
  await ask('auth/user/grant', { user: 'root', role: 'root' });
  await ask('auth/enable', {});
  const { token } = JSON.parse(await ask('auth/authenticate', { name: 'root', password: 'secret' })) as {
    token: string;
  };
  await ask('kv/put', { key: 'YQ==' }, token);
  await ask('auth/role/add', { name: 'reader' }, token);
  const lines = info.mock.calls.filter(([, message]) => message.startsWith('a caller asks to change the members'));
  const where = { store: 'two', by: 'a client without a credential', peer: expect.stringContaining('127.0.0.1') };
  expect(lines.map(([fields]) => fields)).toEqual([
    { ...where, change: 'userAdd', user: '' },
    { ...where, change: 'userGrantRole', user: '' },
    { ...where, change: 'authEnable', user: '' },
    { ...where, change: 'roleAdd', user: 'root' },
  ]);
});

test('a learner that serves no store ends the log of a deleted one, too', async () => {
  cluster = await InProcessCluster.startAll();
  const log = storeLog(2);
  await cluster.stopLearner();
  await cluster.startLearner(SERVING);
  expect(await store('create')).toBe(0);
  await until(() => cluster.learner.replica.progress(log) !== undefined);
  await cluster.stopLearner();
  await cluster.startLearner();
  expect(await store('delete')).toBe(0);
  await until(() => cluster.learner.replica.isEnded(log));
});

test('the log of a deleted store is ended also if the learner only lacks it', async () => {
  cluster = await InProcessCluster.startAll();
  // Nobody serves the store, so nothing is written to its log.
  expect([await store('create'), await store('delete')]).toEqual([0, 0]);
  jest.spyOn(MissingLogs.prototype, 'all').mockReturnValue([storeLog(2)]);
  await until(() => cluster.learner.replica.isEnded(storeLog(2)));
});

test('stores open and close while the log of a deleted one cannot be ended', async () => {
  cluster = await InProcessCluster.startAll();
  await cluster.stopLearner();
  const { of } = ReplicatedLogs.prototype;
  let ends = 0;
  jest.spyOn(ReplicatedLogs.prototype, 'of').mockImplementation(function (this: ReplicatedLogs, log) {
    return { ...of.call(this, log), ...(log === RETENTION_LOG && { execute: () => new Promise<never>(() => ends++) }) };
  });
  await cluster.startLearner(SERVING);
  const served = (): string =>
    cluster.learner.stores.places.flatMap(({ number, url }) => (url === '' ? [] : number)).join();
  expect(await store('create')).toBe(0);
  await until(() => served() === '1,2' && cluster.learner.replica.progress(storeLog(2)) !== undefined);
  expect(await store('delete')).toBe(0);
  await until(() => ends > 0);
  expect(await store('create', 'next')).toBe(0);
  await until(() => served() === '1,3');
  expect(await store('delete', 'next')).toBe(0);
  await until(() => served() === '1');
});

test('a store that is half full is compacted by its known limits, but only if no learner has the list of stores', async () => {
  cluster = await InProcessCluster.startAll();
  await cluster.stopLearner();
  const limited = jest.spyOn(StoreServer.prototype, 'limit');
  await cluster.startLearner(SERVING);
  expect(await store('create', 'two', '--keep-time', '1s')).toBe(0);
  await until(() => cluster.learner.stores.places[1]?.url !== undefined && cluster.learner.stores.places[1].url !== '');
  const { node } = (limited.mock.contexts as StoreServer[]).find(({ entry }) => entry.name === 'two')!;
  const { stopOf } = FollowedLogs.prototype;
  jest.spyOn(FollowedLogs.prototype, 'stopOf').mockImplementation(function (this: FollowedLogs, log) {
    return log === STORES_LOG ? { log, slot: 0, reason: 'damaged' } : stopOf.call(this, log);
  });
  const quota = jest.spyOn(StoreServer.prototype, 'quotaBytes', 'get').mockReturnValue(2_000);
  const value = PutRequest.fromPartial({ key: Buffer.from('k'), value: Buffer.alloc(400) });
  for (let i = 0; i < 5; i++) await node.submit({ request: { $case: 'put', value } });
  /** Each round of the compactor asks for the quota, a second after the one before. */
  const isSpared = async (): Promise<boolean> => {
    quota.mockClear();
    await until(() => quota.mock.calls.length >= 2 || node.head.compacted > 0);
    return node.head.compacted <= 0;
  };
  expect(await isSpared()).toBe(true);
  quota.mockReturnValue(1_000_000);
  jest.spyOn(MissingLogs.prototype, 'isLost').mockImplementation((log) => log === STORES_LOG);
  expect(await isSpared()).toBe(true);
  quota.mockReturnValue(2_000);
  await until(() => node.head.compacted >= 3);
});

test('a store that never begins holds up neither the start nor the next store', async () => {
  cluster = await InProcessCluster.startAll();
  for (const name of ['lost', 'sound']) expect(await store('create', name)).toBe(0);
  await cluster.stopLearner();
  jest.spyOn(StoreServer.prototype, 'begin').mockReturnValue(new Promise(() => undefined));
  jest.spyOn(StoreServer.prototype, 'hasBegun', 'get').mockImplementation(function (this: StoreServer) {
    return this.entry.name !== 'lost';
  });
  await cluster.startLearner(SERVING);
  expect(cluster.learner.stores.places.map(({ url }) => url !== '')).toEqual([true, false, true]);
});

test('a store that another learner has begun is served, whatever becomes of the attempt here', async () => {
  cluster = await InProcessCluster.startAll();
  expect(await store('create')).toBe(0);
  await cluster.stopLearner();
  let fail: (error: Error) => void = () => undefined;
  jest.spyOn(StoreServer.prototype, 'begin').mockReturnValue(new Promise((_, reject) => (fail = reject)));
  const hasBegun = jest.spyOn(StoreServer.prototype, 'hasBegun', 'get').mockReturnValue(false);
  await cluster.startLearner(SERVING);
  hasBegun.mockRestore();
  await until(() => cluster.learner.stores.places.every(({ url }) => url !== ''));
  fail(new Error('not chosen in time'));
  await new Promise(setImmediate);
  expect(cluster.learner.stores.places.map(({ failure }) => failure)).toEqual(['', '']);
});

test('a store whose published address would lie beyond the last port is not served, and the others are', async () => {
  cluster = await InProcessCluster.startAll();
  for (const name of ['fits', 'beyond']) expect(await store('create', name)).toBe(0);
  await cluster.stopLearner();
  await cluster.startLearner({ ...SERVING, 'etcd.url': 'gateway.example:65520' });
  await until(() => cluster.learner.stores.places.length === 3);
  const of = (number: number) => cluster.learner.stores.places.find((place) => place.number === number);
  await until(() => of(2)?.url === 'http://gateway.example:65530' && of(3)?.failure !== '');
  expect(of(3)).toMatchObject({ url: '', failure: expect.stringContaining('choose a lower port in etcd.url') });
});

test('a learner does not start with an address for stores that its host lacks', async () => {
  cluster = await InProcessCluster.start();
  await cluster.stopLearner();
  await expect(cluster.startLearner({ 'etcd.listen': '[fe80::1]:0', 'etcd.insecure': 'true' })).rejects.toThrow(
    '(--etcd-listen)',
  );
});
