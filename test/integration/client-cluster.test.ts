/**
 * Goal: a client that is given no cluster id stays with the first cluster that answers.
 * Method: two clusters with real gRPC in one process, and clients with addresses of both.
 */
import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import { connect } from '../../shared/client/index.ts';
import type { SynodClient } from '../../shared/client/index.ts';
import { TestCluster } from '../support/proposer.ts';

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
  synod.close();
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
