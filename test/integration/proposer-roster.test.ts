/** Goal: a proposer never takes its ballots from one cluster to another with the same id (R5). Method: real gRPC in one process. */
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { TestCluster } from '../support/proposer.ts';
import { until } from '../support/until.ts';

let cluster: TestCluster;
beforeEach(async () => {
  cluster = await TestCluster.startAll();
});
afterEach(() => cluster.end());

test('proposers that outlive a wipe of all disks end, and say why', async () => {
  await cluster.restartAllButProposers(true);
  await until(() => cluster.fatals.length === 2);
  for (const said of cluster.fatals) expect(said).toMatch(/^acceptor \d belongs to a cluster with other disks/);
});

test('the control: they go on with acceptors that come back with their disks', async () => {
  await cluster.restartAllButProposers(false);
  await until(() => [...cluster.acceptors.values()].every(({ sessions }) => sessions.size === 2));
  await cluster.ready();
  expect(cluster.fatals).toEqual([]);
});
