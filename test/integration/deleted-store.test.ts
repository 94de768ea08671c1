/** Goal: the keys of a deleted store are removed. Method: a cluster with real gRPC in one process; every wait is for a condition. */
import { afterEach, expect, test } from '@jest/globals';
import type { Io } from '../../services/cli/io.ts';
import { run } from '../../services/cli/program.ts';
import { storeLog } from '../../shared/store/log.ts';
import { TestCluster } from '../support/proposer.ts';
import { until } from '../support/until.ts';

let cluster: TestCluster;
afterEach(() => cluster.end());

test('a learner that serves no store ends the log of a deleted one, too', async () => {
  cluster = await TestCluster.startAll();
  const io = { out: () => undefined, err: () => undefined, env: {}, signal: new AbortController().signal };
  const at = ['--timeout', '60', '--endpoints', `learner=${cluster.at('learners', 1)}`];
  const store = (command: string): Promise<number> => run(['store', command, 'two', ...at], io as unknown as Io);
  const log = storeLog(2);
  await cluster.stopLearner();
  await cluster.startLearner({ 'etcd.listen': '127.0.0.1:0' });
  expect(await store('create')).toBe(0);
  await until(() => cluster.learner.store.progress(log) !== undefined);
  await cluster.stopLearner();
  await cluster.startLearner();
  expect(await store('delete')).toBe(0);
  await until(() => cluster.learner.store.isEnded(log));
});
