/** Goal: a restart of all members cannot deadlock on a learner that stays away (R5). Method: real gRPC in one process, and synodctl. */
import { afterEach, expect, test } from '@jest/globals';
import type { Io } from '../../../services/cli/io.ts';
import { run } from '../../../services/cli/program.ts';
import { listedIds } from '#shared/membership/member-list.ts';
import { cleanUp, follow, to } from '../../support/grpc-acceptors.ts';
import { InProcessCluster } from '../../support/proposer.ts';
import { until } from '../../support/until.ts';

const IDS = [1, 2, 3];
const DISK = 'dd'.repeat(16);

let cluster: InProcessCluster;
afterEach(async () => {
  await cleanUp();
  await cluster.end();
});

test.each([
  ['number', '2'],
  ['disk', DISK],
])('acceptors wait for the second of two learners, until learner forget names its %s', async (_, name) => {
  cluster = await InProcessCluster.start();
  const learners = `1=${cluster.at('learners', 1)},2=127.0.0.1:1`;
  const acceptors = () => [...cluster.acceptors.values()];
  const restart = async (listed = learners): Promise<void> => {
    await Promise.all(IDS.map((id) => cluster.stopAcceptor(id)));
    await Promise.all(IDS.map((id) => cluster.startAcceptor(id, undefined, { learners: listed })));
  };
  const followed = (): boolean => acceptors().every(({ followers }) => followers.size === 1);
  await restart();
  await until(followed);
  const header = { ...cluster.learner.host.header, id: 2 };
  const streams = acceptors().map((each) => follow(to(each), { header, learnerDisk: DISK, acceptor: each.core.id }));
  await until(() => streams.every(({ welcomes }) => welcomes.length > 0));
  await until(() =>
    acceptors().every(({ configurations: { members } }) => listedIds(members.chosen, 'learner').includes(2)),
  );
  await cleanUp();
  await restart();
  await until(() => acceptors().every(({ configurations }) => configurations.silentBecause?.includes('Missing: 2.')));

  const lines: string[] = [];
  const io = { out: (line: string) => lines.push(line), err: () => 0, env: {}, signal: new AbortController().signal };
  const endpoints = `learner=${cluster.at('learners', 1)}`;
  expect(await run(['learner', 'forget', name, '--timeout', '60', '--endpoints', endpoints], io as unknown as Io)).toBe(
    0,
  );
  expect(lines[0]).toMatch(new RegExp(`^acceptors 1, 2, 3 no longer wait for .*${DISK}`));
  await until(followed);
  // One that is taken off the list is not waited for.
  await restart(`1=${cluster.at('learners', 1)}`);
  await until(followed);
});
