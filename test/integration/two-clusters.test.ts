/**
 * Goal: members of two clusters with one id do not work for one another, even where their addresses are crossed (R5).
 * Method: two clusters with real gRPC in one process; every wait is for a condition.
 */
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { framesOf } from '../../services/proposer/peers.ts';
import type { Io } from '../../services/cli/io.ts';
import { run } from '../../services/cli/program.ts';
import { connect } from '../../shared/platform/grpc/connection.ts';
import { writeHeader } from '../../shared/wire/codec/header.ts';
import type { Header } from '../../shared/wire/codec/header.ts';
import { decodePeerFrame } from '../../shared/wire/codec/peers.ts';
import { LearnerServiceService } from '../../shared/wire/gen/synod/v1/learner_service.ts';
import { PeerServiceService } from '../../shared/wire/gen/synod/v1/peer_service.ts';
import { raw } from '../../shared/wire/raw.ts';
import { errorOf } from '../../shared/wire/status.ts';
import { TestCluster } from '../support/proposer.ts';
import { until } from '../support/until.ts';

const FOREIGN = 'belongs to another cluster with the same id';
const TRIES = 10;
const CALL = { timeoutMs: 60_000 };

let a: TestCluster;
let b: TestCluster;
beforeEach(async () => {
  a = await TestCluster.start();
  b = await TestCluster.start();
});
afterEach(async () => {
  await Promise.all([a.end(), b.end()]);
});

/** The header of a proposer, once it has heard an acceptor and a learner. */
async function headerOf(cluster: TestCluster, id: number): Promise<Header> {
  const { links, host } = await cluster.startProposer(id);
  await until(() => host.header.origin !== undefined && links.learners.reachable === 1);
  return host.header;
}

test('a learner answers proposers of its cluster and those that name no origin, and no others', async () => {
  const [own, foreign] = await Promise.all([headerOf(a, 1), headerOf(b, 1)]);
  const learner = connect(a.at('learners', 1), { fromStatus: (status) => errorOf(status).error });
  const read = (header: Header): Promise<unknown> => {
    const request = { log: 'x', from: 0, to: 1, limit: 1, linearizable: true, all: true };
    return learner.unary(LearnerServiceService.read, { ...request, header: writeHeader(header) }, CALL);
  };
  try {
    await a.openSession(1, 'x');
    await read(own);
    await read({ ...own, origin: undefined });
    await expect(read(foreign)).rejects.toThrow(FOREIGN);
  } finally {
    learner.close();
  }
});

test('a proposer ends the stream of a peer that names another origin, also if that learns it after its hello', async () => {
  const [, foreign] = await Promise.all([headerOf(a, 1), headerOf(b, 2)]);
  const header: Header & { origin: string | undefined } = { ...foreign, origin: undefined };
  const { hello, frame } = framesOf(header);
  const stream = a.client(1).bidi(raw(PeerServiceService.forwarding));
  const ended = new Promise<Error>((resolve) => stream.on('error', resolve));
  stream.write(hello());
  await new Promise((resolve) => stream.once('data', resolve));
  header.origin = foreign.origin;
  stream.write(frame([{ kind: 'led?' }]));
  expect((await ended).message).toContain(FOREIGN);
  expect(decodePeerFrame(frame([{ kind: 'led?' }])).hello).toBeUndefined();
});

test('a proposer takes no commands from a learner of the other cluster', async () => {
  await Promise.all([headerOf(a, 1), headerOf(b, 1)]);
  const said: string[] = [];
  const note = (line: string): unknown => said.push(line);
  const io = { out: note, err: note, env: {}, signal: new AbortController().signal } as unknown as Io;
  const add = (): Promise<number> =>
    run(['counter', 'add', 'n', '--timeout', '10', '--endpoints', `learner=${a.at('learners', 1)}`], io);
  // A learner gives a command only a few seconds, which a busy machine can use up.
  let code = await add();
  for (let left = TRIES; left > 0 && code !== 0; left--) code = await add();
  expect(code).toBe(0);
  await a.stopLearner();
  await a.startLearner({ proposers: `1=${b.addressOf(1)}` });
  for (let left = TRIES; left > 0 && !said.join().includes(FOREIGN); left--) expect(await add()).not.toBe(0);
  expect(said.join()).toContain(FOREIGN);
});
