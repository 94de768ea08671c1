/**
 * Goal: a client stays with the first cluster that answers.
 * Method: two clusters with real gRPC in one process, and clients with addresses of both.
 */
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import type { Io } from '../../../services/cli/io.ts';
import { run } from '../../../services/cli/program.ts';
import { clientHeader } from '#shared/client/client.ts';
import { messagesOf } from '#shared/client/errors.ts';
import { withFirstCluster } from '#shared/client/first-cluster.ts';
import { connect } from '#shared/client/index.ts';
import type { SynodClient } from '#shared/client/index.ts';
import { connect as connectTo } from '#shared/rpc/connection.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { InProcessCluster } from '../../support/proposer.ts';

const REFUSED = {
  code: 'FAILED_PRECONDITION',
  outcome: 'none',
  message: expect.stringMatching(/for cluster "a", and this is "b".*connect again/),
};

let a: InProcessCluster;
let b: InProcessCluster;
let synod: SynodClient;
beforeAll(async () => {
  [a, b] = [await InProcessCluster.start({ id: 'a' }), await InProcessCluster.start({ id: 'b' })];
  await Promise.all([a.startProposer(1), b.startProposer(1)]);
});
afterEach(() => {
  (synod as SynodClient | undefined)?.close();
});
afterAll(async () => {
  await Promise.all([a.end(), b.end()]);
});

const clientOf = (proposers: InProcessCluster, learners: InProcessCluster): SynodClient =>
  connect({ proposers: [proposers.addressOf(1)], learners: [learners.at('learners', 1)], timeoutMs: 120_000 });

const WRITES: [string, () => Promise<unknown>][] = [
  ['a proposal', () => synod.propose('x', 'v')],
  ['a decree with progress', () => synod.decide('d', 'v', { onProgress: () => undefined })],
  ['a stream', () => synod.proposeStream('x', { timeoutMs: 120_000 }).propose('v')],
];

test.each(WRITES)('after %s, another cluster refuses the client, and its own does not', async (_, write) => {
  synod = clientOf(a, b);
  await write();
  await expect(synod.counter('n').add(1)).rejects.toMatchObject(REFUSED);
  synod.setProposers([b.addressOf(1)]);
  await expect(write()).rejects.toMatchObject(REFUSED);
  synod.setProposers([b.addressOf(1), a.addressOf(1)]);
  await write();
});

test('the answer of a learner binds a client too, and a new client is free', async () => {
  synod = clientOf(b, a);
  await synod.end('x');
  await expect(synod.propose('x', 'v')).rejects.toMatchObject(REFUSED);
  synod.close();
  synod = clientOf(b, a);
  await synod.propose('x', 'v');
});

test('a call that only fails binds no client', async () => {
  const { header, connectOptions } = withFirstCluster(clientHeader());
  const connection = connectTo(b.at('learners', 1), connectOptions);
  const end = (log: string) => connection.unary(LearnerServiceService.end, { header, log }, { timeoutMs: 120_000 });
  await expect(end('')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  expect(header.cluster).toBe('');
  await end('x').finally(() => connection.close());
  expect(header.cluster).toBe('b');
});

/** The cluster that a new client keeps to after a subscription without a message, which ends by itself or is ended. */
async function afterIdle(cluster: InProcessCluster, ends: boolean): Promise<string> {
  const { header, connectOptions } = withFirstCluster(clientHeader());
  const connection = connectTo(cluster.at('learners', 1), connectOptions);
  const stream = connection.serverStream(LearnerServiceService.subscribe, { header, log: 'idle', from: 0, all: false });
  if (!ends) stream.on('metadata', () => stream.cancel());
  await new Promise((resolve) => stream.on('error', resolve));
  connection.close();
  return header.cluster;
}

test('a subscription to an idle log binds its client, although it gets no message', async () => {
  await b.ready();
  expect(await afterIdle(b, false)).toBe('b');
});

test('a learner with a mistyped id binds no subscriber', async () => {
  const cluster = await InProcessCluster.start({ id: 'c' });
  try {
    await cluster.stopLearner();
    await cluster.startLearner({ cluster: 'mistyped', data: join(cluster.folder, 'empty') });
    expect(await afterIdle(cluster, true)).toBe('');
  } finally {
    await cluster.end();
  }
});

test('a member serves a released client, which sends the headers of an origin', async () => {
  const connection = connectTo(a.at('learners', 1));
  for (const origin of ['?', `a/${'0'.repeat(32)}`]) {
    const call = { timeoutMs: 120_000, headers: { 'synod-origin': origin, 'synod-origin-seen': 'a/1' } };
    const end = connection.unary(LearnerServiceService.end, { header: clientHeader('a'), log: 'x' }, call);
    await expect(end).resolves.toBeDefined();
  }
  connection.close();
});

test('of calls that begin before the first answer, only those to one cluster succeed', async () => {
  const header = clientHeader();
  const { connectOptions } = withFirstCluster(header);
  const connections = [a, a, b, b].map((cluster) => connectTo(cluster.at('learners', 1), connectOptions));
  const calls = connections.map((connection) =>
    connection.unary(LearnerServiceService.end, { header, log: 'x' }, { timeoutMs: 120_000 }),
  );
  const ends = await Promise.allSettled(calls);
  for (const connection of connections) connection.close();
  if (ends[0]?.status === 'rejected') ends.reverse();
  const [own, other] = [{ status: 'fulfilled' }, { reason: { code: 'FAILED_PRECONDITION', outcome: 'unknown' } }];
  expect(ends).toMatchObject([own, own, other, other]);
});

test('a stream that began before the first answer gives nothing of another cluster', async () => {
  synod = clientOf(b, b);
  await synod.propose('x', 'v');
  const { header, connectOptions } = withFirstCluster(clientHeader());
  const connection = connectTo(b.at('learners', 1), connectOptions);
  const request = { header: clientHeader(), log: 'x', from: 0, all: false };
  const stream = connection.serverStream(LearnerServiceService.subscribe, request);
  header.cluster = 'a';
  const first = messagesOf(stream, connection).next();
  await expect(first.finally(() => connection.close())).rejects.toThrow('for cluster "a", and this is "b"');
});

test('the list of stores gives no address of a learner with another cluster id', async () => {
  for (const each of [a, b]) {
    await each.stopLearner();
    await each.startLearner({ 'etcd.listen': '127.0.0.1:0' });
  }
  const listed = async (...clusters: InProcessCluster[]): Promise<unknown> => {
    const lines: string[] = [];
    const io = { out: (line: string) => lines.push(line), err: () => 0, env: {}, signal: new AbortController().signal };
    const endpoints = clusters.map((each) => `learner=${each.at('learners', 1)}`).join();
    await run(['store', 'list', '--json', '--timeout', '60', '--endpoints', endpoints], io as unknown as Io);
    return JSON.parse(lines.join());
  };
  expect(await listed(a)).toMatchObject({ urls: [expect.any(String)] });
  expect(await listed(a, b)).toMatchObject({
    urls: [expect.any(String)],
    notServed: [expect.stringContaining('another cluster with another id')],
  });
});
