/**
 * Goal: of two proposers or learners with one id, the one at the listed address stays, whichever began first; an acceptor serves one start
 * of a learner at a time. Method: real gRPC in one process, or scripted answers; every wait is for a condition.
 */
import { once } from 'node:events';
import { join } from 'node:path';
import { afterEach, expect, test } from '@jest/globals';
import { realClock } from '#shared/process/clock.ts';
import type { MemberStatus } from '#shared/host/discovery/arrival.ts';
import { OwnAddress } from '#shared/host/discovery/own-address.ts';
import { writeHeader } from '#shared/wire/codec/header.ts';
import type { Header } from '#shared/wire/codec/header.ts';
import { Role } from '#shared/wire/gen/synod/v1/common.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { freePorts } from '../../support/ports.ts';
import { silentLog } from '../../support/silent-log.ts';
import { LearnerCluster } from '../../support/learner.ts';
import { MemoryDisk } from '../../../services/local/embedded/memory-disk.ts';
import { MemoryDisk as LearnerDisk, openMemoryReplica } from '../../../services/local/embedded/memory-replica.ts';
import { InProcessCluster } from '../../support/proposer.ts';
import { until } from '../../support/until.ts';
import { cleanUp, cleanups, configOf, follow, proposer, start, to } from '../../support/grpc-acceptors.ts';
import { getPage } from '../../support/page.ts';

const CALL = { timeoutMs: 300_000 };

afterEach(cleanUp);

test('a proposer at another address gives way to the listed one, although it has the acceptors', async () => {
  const cluster = await InProcessCluster.start();
  cleanups.push(() => cluster.end());
  const second = await cluster.startProposer(1, { listen: '127.0.0.1:0' });
  // Control: alone it works, as behind a published port that it cannot reach itself.
  await until(() => second.links.acceptors.connected === 0b111);
  expect(cluster.fatals).toEqual([]);
  const listed = await cluster.startProposer(1);
  await until(() => cluster.fatals.length > 0);
  await second.stop(0);
  await until(() => listed.notReady().length === 0);
  await cluster.propose(1, { log: 'a' });
  expect(cluster.fatals).toEqual([expect.stringContaining(`proposer 1 runs already at ${listed.address}`)]);
});

test('a proposer that lists its own address loses its place at acceptors and peers to the one that they list', async () => {
  const cluster = await InProcessCluster.start();
  cleanups.push(() => cluster.end());
  const peer = await cluster.startProposer(2);
  const listen = `127.0.0.1:${String((await freePorts(1))[0])}`;
  const second = await cluster.startProposer(1, { listen, proposers: `1=${listen},2=${peer.address}` });
  cleanups.push(() => second.stop(0));
  const placeOf = ({ links }: typeof peer): string =>
    `${links.acceptors.connected} ${String(links.peers.links().find(({ id }) => id === 2)?.connected)}`;
  await until(() => placeOf(second) === '7 true');
  const listed = await cluster.startProposer(1);
  await until(() => placeOf(listed) === '7 true' && placeOf(second) === '0 false');
  expect(cluster.fatals).toEqual([]);
});

test('a learner takes the stream of the one at the listed address, although another one with its id came first', async () => {
  const cluster = await LearnerCluster.start(2);
  cleanups.push(() => cluster.end());
  const first = await cluster.startLearner(1);
  const stream = cluster.client(first).bidi(LearnerServiceService.compare);
  const hello = writeHeader({ ...first.host.header, id: 2 });
  const said = { hello, disk: Buffer.alloc(16, 1), digests: [], learned: [], machines: [] };
  await until(() => !first.host.notReady().some((why) => why.startsWith('acceptors: ')));
  stream.on('error', () => undefined);
  stream.write(said);
  await once(stream, 'data');
  const listed = await cluster.startLearner(2);
  const isTaken = async (): Promise<boolean> => {
    stream.write(said);
    const { links } = await cluster.client(listed).unary(LearnerServiceService.status, { header: undefined }, CALL);
    return links.some(({ role, connected }) => role === Role.ROLE_LEARNER && connected);
  };
  while (!(await isTaken()));
});

test('a learner on a copy of the disk of a running one ends, and the first one goes on', async () => {
  const cluster = await LearnerCluster.start();
  cleanups.push(() => cluster.end());
  const identity = { cluster: 'test', learner: '1', disk: 'ab'.repeat(16) };
  const first = await cluster.startLearner(1, {}, await openMemoryReplica(new LearnerDisk(), { identity }));
  cleanups.push(() => first.stop(0));
  const data = join(cluster.folder, 'copy');
  const listen = { host: '127.0.0.1', port: 0 };
  await cluster.startLearner(1, { listen, data }, await openMemoryReplica(new LearnerDisk(), { identity }));
  await until(() => cluster.refusals.length > 0);
  expect(cluster.refusals).toEqual([expect.stringContaining(`learner 1 runs already at ${first.address}`)]);
  expect((await getPage(`http://${first.http}/status.json`)).status).toBe(200);
});

/** An acceptor whose time stands until the test moves it. */
async function acceptor() {
  const time = { now: 0 };
  const clock = { now: () => time.now, after: realClock.after.bind(realClock) };
  const running = (await start(configOf(), new MemoryDisk(), clock)).acceptor;
  /** A start of a learner, always on the same disk, once it was welcomed or refused. */
  const hello = async (digit: string, id = 1) => {
    const opened = follow(to(running), { header: proposer({ role: 'learner', id, incarnation: digit.repeat(16) }) });
    await until(() => opened.welcomes.length + opened.errors.length > 0);
    return opened;
  };
  return { time, hello };
}

test('an acceptor refuses a second start on the same disk until the first was silent for three seconds', async () => {
  const { time, hello } = await acceptor();
  const first = await hello('a');
  time.now = 10_000;
  first.send({ kind: 'tip?', log: 'x', id: 0 });
  await until(() => first.received.length > 0);
  time.now += 2_999;
  expect((await hello('b')).errors).toMatchObject([
    { code: 'FAILED_PRECONDITION', message: expect.stringMatching(/^learner 1 runs already.*same --id/) },
  ]);
  expect(first.errors).toEqual([]);
  time.now++;
  expect((await hello('b')).welcomes).toHaveLength(1);
  await until(() => first.errors.length === 1);
});

test('the same start of a learner, and another learner, do not wait (negative control)', async () => {
  const { hello } = await acceptor();
  await hello('a');
  expect((await hello('a')).welcomes).toHaveLength(1);
  expect((await hello('b', 2)).welcomes).toHaveLength(1);
});

const SELF: Header = { cluster: 'c', configuration: '', role: 'learner', id: 2, incarnation: 'aa'.repeat(8) };
const OTHER = { incarnation: 'bb'.repeat(8) };

function said(change: Partial<Header>, failedChecks: string[] = []): MemberStatus {
  return { header: writeHeader({ ...SELF, ...change }), process: { notReady: failedChecks, failedChecks }, links: [] };
}

/** Gives these answers in turn; undefined is silence. Returns the reasons to end. */
async function refusalsAfter(...answers: (MemberStatus | undefined)[]): Promise<string[]> {
  const clock = new ManualClock();
  const refusals: string[] = [];
  let answer: MemberStatus | undefined;
  const own = new OwnAddress({
    header: SELF,
    address: () => 'there:1',
    status: () => (answer === undefined ? Promise.reject(new Error('silence')) : Promise.resolve(answer)),
    refuse: (reason) => refusals.push(reason),
    clock,
    log: silentLog,
  });
  for (const [turn, next] of answers.entries()) {
    answer = next;
    if (turn === 0) own.start();
    else clock.advance(1_000);
    await new Promise((resolve) => setImmediate(resolve));
  }
  return refusals;
}

test('a process that began while the one at its address was away ends when that one is back', async () => {
  expect(await refusalsAfter(undefined, undefined, said(OTHER), said(OTHER))).toEqual([
    expect.stringMatching(/^learner 2 runs already at there:1, the address that --learners gives for it/),
  ]);
});

test.each([
  ['nobody answers', [undefined]],
  ['another id answers', [said({ ...OTHER, id: 3 })]],
  ['another role answers', [said({ ...OTHER, role: 'proposer' })]],
  ['the start before it is stopping', [said(OTHER, ['running'])]],
  ['it has once answered itself', [said({}), said(OTHER)]],
])('a process goes on if %s at its address (negative control)', async (_, answers) => {
  expect(await refusalsAfter(...answers)).toEqual([]);
});
