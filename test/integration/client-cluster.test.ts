/**
 * Goal: a client stays with the first cluster that answers, also if another one has the same id.
 * Method: two clusters with real gRPC in one process, and clients with addresses of both.
 */
import { Metadata } from '@grpc/grpc-js';
import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import type { Io } from '../../services/cli/io.ts';
import { run } from '../../services/cli/program.ts';
import type { SynodError } from '../../shared/base/errors.ts';
import { clientHeader } from '../../shared/client/client.ts';
import { messagesOf } from '../../shared/client/errors.ts';
import { withFirstCluster } from '../../shared/client/first-cluster.ts';
import { connect } from '../../shared/client/index.ts';
import type { SynodClient } from '../../shared/client/index.ts';
import { connect as connectTo } from '../../shared/platform/grpc/connection.ts';
import { meetOrigin } from '../../shared/platform/grpc/origin.ts';
import { ORIGIN_HEADER } from '../../shared/wire/status.ts';
import { LearnerServiceService } from '../../shared/wire/gen/synod/v1/learner_service.ts';
import { freePorts } from '../support/ports.ts';
import { TestCluster } from '../support/proposer.ts';
import { untilKnown } from '../support/refusal.ts';

const REFUSED = {
  code: 'FAILED_PRECONDITION',
  outcome: 'none',
  message: expect.stringMatching(/for cluster "a", and this is "b".*connect again/),
};

let a: TestCluster;
let b: TestCluster;
let synod: SynodClient;
beforeAll(async () => {
  [a, b] = [await TestCluster.start({ id: 'a' }), await TestCluster.start({ id: 'b' })];
  await Promise.all([a.startProposer(1), b.startProposer(1)]);
});
afterEach(() => {
  (synod as SynodClient | undefined)?.close();
});
afterAll(async () => {
  await Promise.all([a.end(), b.end()]);
});

const clientOf = (proposers: TestCluster, learners: TestCluster): SynodClient =>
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
  const { header, towards } = withFirstCluster(clientHeader());
  const connection = connectTo(b.at('learners', 1), towards);
  const end = (log: string) => connection.unary(LearnerServiceService.end, { header, log }, { timeoutMs: 120_000 });
  await expect(end('')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  expect(header.cluster).toBe('');
  await end('x').finally(() => connection.close());
  expect(header.cluster).toBe('b');
});

test('a subscription to an idle log binds its client, although it gets no message', async () => {
  await b.ready();
  const { header, towards } = withFirstCluster(clientHeader());
  const named = withFirstCluster(clientHeader('a'));
  for (const [each, from] of [
    [towards, header],
    [named.towards, named.header],
  ] as const) {
    const connection = connectTo(b.at('learners', 1), each);
    const stream = connection.serverStream(LearnerServiceService.subscribe, {
      header: from,
      log: 'idle',
      from: 0,
      all: false,
    });
    await new Promise((resolve) => stream.on('error', resolve).on('metadata', resolve));
    stream.cancel();
    connection.close();
  }
  const origins = [towards, named.towards].map((each) => each.metadata?.().get(ORIGIN_HEADER)[0]);
  // The client of another cluster must not keep this one's origin.
  expect([header.cluster, ...origins]).toEqual(['b', expect.stringMatching(/^b\//), '?']);
});

test('of calls that begin before the first answer, only those to one cluster succeed', async () => {
  const header = clientHeader();
  const { towards } = withFirstCluster(header);
  const connections = [a, a, b, b].map((cluster) => connectTo(cluster.at('learners', 1), towards));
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
  const { header, towards } = withFirstCluster(clientHeader());
  const connection = connectTo(b.at('learners', 1), towards);
  const request = { header: clientHeader(), log: 'x', from: 0, all: false };
  const stream = connection.serverStream(LearnerServiceService.subscribe, request);
  header.cluster = 'a';
  const first = messagesOf(stream, connection).next();
  await expect(first.finally(() => connection.close())).rejects.toThrow('for cluster "a", and this is "b"');
});

const REMADE = { code: 'FAILED_PRECONDITION', message: expect.stringContaining('began with other disks') };

test.each([
  ['ends the watches and subscriptions of a running client, and refuses its calls, if it is made anew', true],
  ['serves them again if it only restarts (negative control)', false],
])('a cluster with the same id %s', async (_, wipes) => {
  const [cluster, [port]] = await Promise.all([TestCluster.start({ id: 'c' }), freePorts(1)]);
  const store = `127.0.0.1:${String(port)}`;
  const places = { proposers: [cluster.addressOf(1)], learners: [cluster.at('learners', 1)], stores: [store] };
  synod = connect({ ...places, cluster: 'c', timeoutMs: 120_000 });
  try {
    await cluster.stopLearner();
    await cluster.startLearner({ 'etcd.listen': store });
    await cluster.startProposer(1);
    await cluster.ready();
    await synod.propose('x', 'old');
    await untilKnown(() => synod.store.put('k', 'old'));
    const readers = [synod.subscribe('x', { from: 0 }), synod.watch('k', { from: 1 })].map((each) =>
      each[Symbol.asyncIterator](),
    );
    await Promise.all(readers.map((each) => each.next()));
    const nexts = Promise.allSettled(readers.map((each) => each.next()));

    await cluster.killProposer(1);
    await cluster.restartAllButProposers(wipes, { 'etcd.listen': store });
    await cluster.startProposer(1);
    const writes = await Promise.allSettled([synod.propose('x', 'new'), untilKnown(() => synod.store.put('k', 'new'))]);
    const end = wipes ? { reason: REMADE } : { status: 'fulfilled' };
    expect([...writes, ...(await nexts)]).toMatchObject([end, end, end, end]);
  } finally {
    synod.close();
    await cluster.end();
  }
});

test.each([
  ['is refused at the second if that is another cluster with the same id', 'a', { reason: REMADE }],
  ['may use both if their ids differ (negative control)', 'd', { status: 'fulfilled' }],
])('a client that uses logs and then a store, or the reverse, %s', async (_, id, end) => {
  const [other, [port]] = await Promise.all([TestCluster.start({ id }), freePorts(1)]);
  const store = `127.0.0.1:${String(port)}`;
  const places = { proposers: [a.addressOf(1)], stores: [store], timeoutMs: 120_000 };
  const [logsFirst, storeFirst] = [connect(places), connect(places)];
  try {
    await other.stopLearner();
    await other.startLearner({ 'etcd.listen': store });
    await other.startProposer(1);
    await Promise.all([a.ready(), other.ready()]);
    await logsFirst.propose('x', 'v');
    // The second call begins when the learner hears a quorum for sure.
    for (let calls = 0; calls < 2; calls++) await storeFirst.store.get('k');
    const seconds = await Promise.allSettled([logsFirst.store.get('k'), storeFirst.propose('x', 'v')]);
    expect(seconds).toMatchObject([end, end]);
  } finally {
    for (const each of [logsFirst, storeFirst]) each.close();
    await other.end();
  }
});

test('a learner that has lost its quorum tells its origin only to a subscription that stays with it', async () => {
  const cluster = await TestCluster.start({ id: 'e' });
  const untilReady = async (isReady: boolean): Promise<void> => {
    // On a busy machine, the learner may close a connection that seems idle.
    const answer = await fetch(`http://${cluster.learner.http}/readyz`).catch(() => undefined);
    await answer?.text();
    if (answer?.ok !== isReady) await untilReady(isReady);
  };
  /** The origin that a new client keeps from the headers of a subscription. */
  const kept = async (headers: Record<string, string> = {}): Promise<unknown> => {
    const { header, towards } = withFirstCluster(clientHeader());
    const connection = connectTo(cluster.at('learners', 1), towards);
    const request = { header, log: 'idle', from: 0, all: false };
    await connection.connects(120_000);
    const stream = connection.serverStream(LearnerServiceService.subscribe, request, { headers });
    await new Promise((resolve) => stream.on('error', resolve).on('metadata', resolve));
    stream.cancel();
    connection.close();
    return towards.metadata?.().get(ORIGIN_HEADER)[0];
  };
  try {
    await untilReady(true);
    await Promise.all([1, 2].map((id) => cluster.stopAcceptor(id)));
    await untilReady(false);
    // Negative controls: a subscriber that is sent on, and a learner that has had no quorum since its start.
    const origins = [await kept(), await kept({ hasleader: 'true' })];
    await cluster.stopLearner();
    await cluster.startLearner();
    expect([...origins, await kept()]).toEqual([expect.stringMatching(/^e\//), '?', '?']);
  } finally {
    await cluster.end();
  }
});

/** What a member with this origin tells a caller that asks, and how it answers one that names `c/own`. */
function meeting(known: string | undefined, isSure: boolean): unknown[] {
  const own = { cluster: 'c', known: () => known, isSure: () => isSure };
  const headers = (value: string): Metadata => Metadata.fromHttp2Headers({ [ORIGIN_HEADER]: value });
  const told = meetOrigin(headers('?'), own);
  try {
    meetOrigin(headers('c/own'), own);
    return [told, 'served'];
  } catch (error) {
    return [told, (error as SynodError).code];
  }
}

test('a member without a quorum tells no origin, and answers UNAVAILABLE to another one, because its disk may be a leftover', () => {
  expect(meeting(undefined, false)).toEqual([undefined, 'UNAVAILABLE']);
  expect(meeting('old', false)).toEqual([undefined, 'UNAVAILABLE']);
  expect(meeting('own', false)).toEqual([undefined, 'served']);
  // Control: with a quorum.
  expect(meeting('own', true)).toEqual(['c/own', 'served']);
  expect(meeting('new', true)).toEqual(['c/new', 'FAILED_PRECONDITION']);
});

test('the list of stores gives no address of a learner with another cluster id', async () => {
  for (const each of [a, b]) {
    await each.stopLearner();
    await each.startLearner({ 'etcd.listen': '127.0.0.1:0' });
  }
  const listed = async (...clusters: TestCluster[]): Promise<unknown> => {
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
