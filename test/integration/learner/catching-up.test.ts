/** Goal: a learner that is catching up sends the clients of a store on, if there is another learner. Method: fake acceptors hold slots back. */
import { afterEach, expect, jest, test } from '@jest/globals';
import { CatchingUp } from '../../../services/learner/etcd/catching-up.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { storeLog } from '#shared/kv/log.ts';
import { noOp, LearnerCluster } from '../../support/learner.ts';
import { until } from '../../support/until.ts';

let cluster: LearnerCluster;
afterEach(() => cluster.end());

test('calls wait while it is alone, are sent on while another one is there, and are served once it has caught up', async () => {
  cluster = await LearnerCluster.start(2);
  // Slot 0 is missing.
  cluster.vote(storeLog(1), 1, [noOp()]);
  const { stores, replica } = await cluster.startLearner(1, {
    'etcd.listen': [{ scheme: undefined, host: '127.0.0.1', port: 0 }],
  });
  const get = async (headers = {}): Promise<unknown> => {
    const request = { method: 'POST', body: '{"key":"YQ=="}', headers: { connection: 'close', ...headers } };
    return (await fetch(`${stores.url}/v3/kv/range`, request)).json();
  };
  const sentOn = { code: 14, message: 'there is no connection available' };
  expect(await get({ 'grpc-timeout': '1S' })).not.toMatchObject(sentOn);

  await cluster.startLearner(2);
  expect(await get()).toMatchObject(sentOn);

  cluster.vote(storeLog(1), 0, [noOp()]);
  await until(() => replica.progress(storeLog(1))?.next === 2);
  expect(await get()).toHaveProperty('header.revision');
});

test("a store's port answers only once its learner lets clients in", async () => {
  const { promise, resolve: letIn } = Promise.withResolvers();
  const spy = jest.spyOn(CatchingUp.prototype, 'untilUseful').mockReturnValueOnce(promise).mockResolvedValueOnce();
  cluster = await LearnerCluster.start(2);
  const answered = [];
  const ask = async (id) => {
    const { stores } = await cluster.startLearner(id, { 'etcd.listen': [{ host: '127.0.0.1', port: 0 }] });
    return { done: fetch(`${stores.url}/version`, { headers: { connection: 'close' } }).then(() => answered.push(id)) };
  };
  const [first, second] = [await ask(1), await ask(2)];
  spy.mockRestore();
  await second.done;
  letIn();
  await first.done;
  expect(answered).toEqual([2, 1]);
});

test.each([
  ['once it has caught up', [false, false, true], [true, true]],
  ['once no other learner can serve', [false, false], [true, false]],
  ['after 20 s at the latest', Array(10).fill(false), Array(9).fill(true)],
])('a learner lets clients in %s', async (_, catchesUp, isBehindOthers) => {
  let now = 0;
  const clock = { now: () => now, after: (ms, run) => ((now += ms), queueMicrotask(run), () => undefined) };
  const ready = () => (catchesUp.shift() ? Promise.resolve() : Promise.reject(new Error('late')));
  const node = { ports: { clock, timing: DEFAULT_TIMING }, ready, isStopped: false };
  await new CatchingUp(node, () => isBehindOthers.shift()).untilUseful();
  expect([catchesUp, isBehindOthers]).toEqual([[], []]);
});
