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
  await until(() => cluster.fatals.length >= 2);
  for (const said of cluster.fatals) expect(said).toMatch(/^acceptor \d belongs to a cluster with other disks/);
});

test('one acceptor of another cluster does not count, and ends no proposer', async () => {
  const other = await TestCluster.start();
  try {
    const acceptors = [cluster, cluster, other].map(
      (of, at) => `${String(at + 1)}=${of.acceptors.get(at + 1)?.address ?? ''}`,
    );
    await Promise.all([other.stopAcceptor(3), cluster.killProposer(1), cluster.killProposer(2)]);
    const { links } = await cluster.startProposer(1, { acceptors: acceptors.join() });
    await until(() => links.acceptors.troubles().length === 1);
    await other.startAcceptor(3);
    await until(() => links.acceptors.troubles().join().includes('with other disks'));
    expect([links.acceptors.troubles().length, cluster.fatals]).toEqual([1, []]);
  } finally {
    await other.end();
  }
});

test('the control: they go on with acceptors that come back with their disks', async () => {
  await cluster.restartAllButProposers(false);
  await until(() => [...cluster.acceptors.values()].every(({ sessions }) => sessions.size === 2));
  await cluster.ready();
  expect(cluster.fatals).toEqual([]);
});
