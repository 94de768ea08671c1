/** Goal: a learner's commands take effect once through the loss of each proposer (R12). Method: a cluster with real gRPC in one process. */
import { afterEach, expect, test } from '@jest/globals';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import { machineLog } from '#shared/machine/machines.ts';
import { InProcessCluster } from '../../support/proposer.ts';

let cluster: InProcessCluster;
afterEach(() => cluster.end());

test('commands go on when the proposers are killed one after the other, and each takes effect once', async () => {
  cluster = await InProcessCluster.startAll();
  const log = cluster.learner.node.logs.of(machineLog('counters'));
  const values: number[] = [];
  const add = async (): Promise<void> => {
    const { result } = await log.execute(encodeJson({ add: 'x', by: 1 }), { timeoutMs: 30_000 });
    values.push((decodeJson(result as Uint8Array) as { value: number }).value);
  };
  await add();
  const ids = [...cluster.proposers.keys()];
  expect(ids.length).toBeGreaterThan(1);
  for (const id of ids) {
    await Promise.all([add(), add(), cluster.killProposer(id).then(add)]);
    await cluster.startProposer(id);
  }
  expect(values.sort((a, b) => a - b)).toEqual(Array.from({ length: 1 + 3 * ids.length }, (_, at) => at + 1));
});
