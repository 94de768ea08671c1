/**
 * Goal: a learner that lacks slots is ready only if no other learner can have them: "ready" is the sign that another disk may be replaced.
 * Method: real gRPC and DNS in one process; a clock that is moved by hand.
 */
import { afterEach, expect, jest, test } from '@jest/globals';
import type { RunningLearner } from '../../../services/learner/grpc/start.ts';
import { Comparison } from '../../../services/learner/compare/comparison.ts';
import { writeHeader } from '#shared/wire/codec/header.ts';
import { LearnerServiceService as service } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { DnsServer } from '../../support/dns-server.ts';
import { LearnerCluster, noOp, open } from '../../support/learner.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { until } from '../../support/until.ts';

const CALL = { timeoutMs: 300_000 };

let cluster: LearnerCluster;
let clock: ManualClock;
let dns: DnsServer | undefined;
afterEach(async () => {
  jest.restoreAllMocks();
  await cluster.end();
  await dns?.stop();
  dns = undefined;
});

async function startCluster(): Promise<void> {
  cluster = await LearnerCluster.start(2);
  clock = new ManualClock();
  cluster.clock = clock;
}

/** Lets time pass, in steps between which messages arrive. */
const passUntil = (condition: () => boolean): Promise<void> =>
  until(() => {
    clock.advance(100);
    return condition();
  });

/** Asks a learner which logs it takes for lost, and what one check of its readiness says. */
function asking(learner: RunningLearner, check: string): () => Promise<{ lost: string[]; why: string }> {
  const client = cluster.client(learner);
  return async () => {
    const { lost, process } = await client.unary(service.status, { header: undefined }, CALL);
    return { lost, why: process?.notReady.find((reason) => reason.startsWith(`${check}: `)) ?? '' };
  };
}

test('a learner that DNS has not listed yet is told so, and not to check its settings', async () => {
  await startCluster();
  dns = await DnsServer.start();
  dns.set('_grpc._tcp.learners.test', new Map([['learner-1', '127.0.0.1:1']]));
  const learners = { kind: 'dns', host: 'learners.test', service: 'grpc', port: undefined } as const;
  const learner = await cluster.startLearner(1, { learners, 'discovery.server': dns.at });
  const client = cluster.client(learner);
  const refusal = (id = 2): Promise<string> =>
    new Promise((resolve) => {
      const hello = writeHeader({ ...learner.host.header, id });
      const stream = client.bidi(service.compare).on('error', ({ message }) => resolve(message));
      stream.resume().write({ hello, disk: Buffer.alloc(16, 1), digests: [], learned: [], machines: [] });
    });
  expect(await refusal()).toContain('UNAVAILABLE: learner 2 is not known here yet');
  // It may have got the address that another one had.
  expect(await refusal(1)).toContain('DNS may be late');
});

test('a learner whose peer is away waits for the logs that it lacks, but not for those of probes', async () => {
  await startCluster();
  const logs = ['synod.probe.1', 'x'];
  const learner = await cluster.startLearner(1);
  for (const acceptor of cluster.acceptors) for (const log of logs) acceptor.floorFor(log, 2);
  for (const log of logs) cluster.vote(log, 2, [noOp()]);
  const client = cluster.client(learner);
  while ((await client.unary(service.status, { header: undefined }, CALL)).lacking.length < 2) clock.advance(100);
  const ask = asking(learner, 'copies');
  while (!(await ask()).why.includes('to go')) clock.advance(100);
  expect((await ask()).why).toContain('1 to go, such as log "x"');
});

test('an empty learner is not ready while a listed learner is missing from DNS, until that one leaves the list', async () => {
  await startCluster();
  for (const acceptor of cluster.acceptors) acceptor.listLearners([1, 2]);
  const { disk } = (await cluster.startLearner(2)).replica.identity;
  cluster.vote('x', 0, [open(), noOp()]);
  await passUntil(() => cluster.acceptors.every(({ held }) => held.get(disk)?.get('x')?.held === 2));
  await cluster.stopLearner(2);
  for (const acceptor of cluster.acceptors) acceptor.floorFor('x', 2);
  dns = await DnsServer.start();
  dns.set('_grpc._tcp.learners.test', new Map([['learner-1', '127.0.0.1:1']]));
  const empty = await cluster.startLearner(1, {
    learners: { kind: 'dns', host: 'learners.test', service: 'grpc', port: undefined },
    'discovery.server': dns.at,
    'discovery.forget': 100,
  });
  const ask = asking(empty, 'copies');
  const saidOnce = async (isSo: (said: Awaited<ReturnType<typeof ask>>) => boolean): Promise<unknown> => {
    for (;;) {
      const said = await ask();
      if (isSo(said)) return said;
      clock.advance(500);
    }
  };
  expect(await saidOnce(({ lost, why }) => lost.length > 0 || why.includes('forget'))).toEqual({
    lost: [],
    why: expect.stringMatching('1 to go.*log "x".*learner 2 is not connected.*synodctl learner forget 2 --force'),
  });
  for (const acceptor of cluster.acceptors) acceptor.listLearners([1]);
  expect(await saidOnce(({ why }) => why === '')).toEqual({ lost: ['x'], why: '' });
  // The clock stands still, so a read that waited would never end.
  const read = { header: undefined, log: 'x', from: 0, to: 1, limit: 1, linearizable: true, all: true };
  await expect(cluster.client(empty).unary(service.read, read, CALL)).rejects.toThrow('that no learner has');
  const page = { header: undefined, log: 'x', after: '', limit: 0, all: false };
  expect((await cluster.client(empty).unary(service.logs, page, CALL)).logs).toMatchObject([
    { log: 'x', waitsFor: expect.stringContaining('slot 0 is below the floor 2') },
  ]);
});

test('a log that goes on at no learner stops counting as lag once the other one has said so', async () => {
  await startCluster();
  const learners = [await cluster.startLearner(1), await cluster.startLearner(2)];
  const asks = learners.map((learner) => asking(learner, 'lag'));
  await passUntil(() => cluster.acceptors.every(({ followers }) => followers === 2));
  for (const acceptor of cluster.acceptors) acceptor.vote('x', 200_000, [noOp()], 200_000);
  for (const ask of asks) while ((await ask()).why !== 'lag: catching up: 200001 slots are missing');
  const hearing = jest.spyOn(Comparison.prototype, 'receive');
  const hasHeard = (from: number): boolean =>
    hearing.mock.calls.some(([learner, { learned }]) => learner === from && learned.some(({ log }) => log === 'x'));
  await passUntil(() => hasHeard(2));
  expect((await asks[0]!()).why).toBe('');
});

test('an error in a timer of the node is fatal, and is not left to a handler that a module has made lenient', async () => {
  await startCluster();
  const learner = await cluster.startLearner(1, { 'check.interval': 1_000 });
  jest.spyOn(learner.replica, 'check').mockImplementationOnce(() => {
    throw new TypeError('a bug');
  });
  await passUntil(() => cluster.fatals.length > 0);
  expect(cluster.fatals.splice(0)).toEqual(['a bug']);
});
