/** Goal: a proposer never takes its ballots from one cluster to another with the same id (R5). Method: real gRPC in one process. */
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { messageOf } from '../../shared/base/errors.ts';
import type { Configuration } from '../../shared/paxos/membership/configuration.ts';
import { connect } from '../../shared/platform/grpc/connection.ts';
import { Acceptors } from '../../shared/view/configuration/acceptors.ts';
import { LearnerServiceService } from '../../shared/wire/gen/synod/v1/learner_service.ts';
import { getPage } from '../support/page.ts';
import { CLUSTER, TestCluster } from '../support/proposer.ts';
import { until } from '../support/until.ts';
import { follow } from './acceptor-support.ts';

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

/** Acceptors refuse a change if they do not hear one another soon enough, however patient the caller is. */
async function change(of: TestCluster, wish: Parameters<Acceptors['apply']>[0], tries = 50): Promise<Configuration> {
  const addresses = [...of.acceptors.values()].map(({ address }) => address);
  return new Acceptors({ addresses, timeoutMs: 120_000 }).apply(wish).catch((error: unknown) => {
    if (tries === 1 || !/are not ready: .*in time/.test(messageOf(error))) throw error;
    return change(of, wish, tries - 1);
  });
}

async function changeQuorums(of = cluster): Promise<void> {
  await change(of, { quorum: 'sizes:3,2' });
  await until(() =>
    [...of.acceptors.values()].every(({ sessions, followers }) => sessions.size === 2 && followers.size === 1),
  );
}

/** Unlike a change of quorums, it leads to another roster. */
async function replaceThird(): Promise<Configuration> {
  await cluster.stopAcceptor(3, true);
  await cluster.startAcceptor(3);
  await until(() => cluster.acceptors.get(3)?.configurations.history.length === 1);
  return change(cluster, { replace: [{ acceptor: 3 }] });
}

test('so do proposers that have followed a change of the acceptors before', async () => {
  await changeQuorums();
  await cluster.restartAllButProposers(true);
  await until(() => cluster.fatals.length >= 2);
  for (const said of cluster.fatals) expect(said).toMatch(/other disks.*start the proposer again/);
});

test.each([
  ['its cluster', true],
  ['this one', false],
])(
  'a learner of another cluster with the same id is told so, also if %s has changed its acceptors',
  async (_, isItsOwn) => {
    const other = await TestCluster.startAll();
    try {
      await changeQuorums(isItsOwn ? cluster : other);
      await cluster.stopLearner();
      const ids = [1, 2, 3];
      await Promise.all(ids.map((id) => cluster.stopAcceptor(id)));
      await cluster.startLearner({ acceptors: ids.map((id) => `${String(id)}=${other.at('acceptors', id)}`).join() });
      const readiness = async (): Promise<string> => (await getPage(`http://${cluster.learner.http}/readyz`)).text();
      let text = await readiness();
      while (!/other disks|has not heard/.test(text)) text = await readiness();
      expect(text).toMatch(/began with other disks.*empty data folder/);
    } finally {
      await other.end();
    }
  },
);

test('a learner in a later configuration that names its roster and no origin is welcome', async () => {
  const { id: configuration, members } = await replaceThird();
  const roster = new Map(members.map(({ acceptor, disk }) => [acceptor, disk]));
  const header = {
    cluster: CLUSTER,
    configuration,
    configurationNumber: 2,
    role: 'learner',
    id: 2,
    incarnation: undefined,
  } as const;
  await until(() => cluster.acceptors.get(1)?.sessions.size === 2);
  const connection = connect(cluster.at('acceptors', 1));
  const { welcomes, errors, stop } = follow(connection, { header, roster });
  await until(() => welcomes.length + errors.length > 0);
  expect(errors).toEqual([]);
  stop();
  connection.close();
});

test('a learner names its origin in its status, as proposers do', async () => {
  const connection = connect(cluster.at('learners', 1));
  let origin = '';
  // It has none until it has heard an acceptor.
  for (const end = performance.now() + 120_000; origin === '' && performance.now() < end;) {
    const { header } = await connection.unary(
      LearnerServiceService.status,
      { header: undefined },
      { timeoutMs: 120_000 },
    );
    origin = Buffer.from(header?.origin ?? []).toString('hex');
  }
  connection.close();
  expect(origin).toBe(cluster.acceptors.get(1)?.configurations.history[0]?.origin);
});

test('proposers go on after a change if the acceptors keep their disks (negative control)', async () => {
  await changeQuorums();
  await cluster.restartAllButProposers(false);
  await until(() => [...cluster.acceptors.values()].every(({ sessions }) => sessions.size === 2));
  expect(cluster.fatals).toEqual([]);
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
