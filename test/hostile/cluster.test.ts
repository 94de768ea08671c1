/**
 * Goal: no message harms a cluster, whoever sends it. Method: the worst caller there can be, which knows the secret, calls every method of
 * every member with wrong messages. Meanwhile, others use other logs. Left out is only what members rightly believe (lies.ts).
 * harm.ts says how to make other calls, or more.
 */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { clientHeader } from '#shared/client/client.ts';
import { connect } from '#shared/client/index.ts';
import { ConfigurationServiceService } from '#shared/wire/gen/synod/v1/configuration_service.ts';
import { built, eventually, Harness } from '../support/cluster.ts';
import { attackAll, deafMethods } from './campaign.ts';
import { budget, FROM, harmed, isWhole, startBystander, TEST_MS } from './harm.ts';
import { learn } from './known.ts';

let harness: Harness;
beforeAll(async () => {
  await built();
  // Where faults may be made, their messages are read, too. The others run as in production.
  // Acceptors without a list of learners also count the invented ones, so their reports are read to the end.
  harness = await Harness.start({ roleArguments: { learner: ['--faults'] }, believesLearners: true });
  await changeOnce(harness);
});
afterAll(() => harness.stop());

/** Acceptors hand over logs only after a change. This one gives the same quorums another name. */
async function changeOnce(harness: Harness): Promise<void> {
  const { plan, change, get } = ConfigurationServiceService;
  const at = harness.at(harness.member('acceptor', 1).grpc);
  const [header, patience] = [clientHeader(), { timeoutMs: 60_000 }];
  const wish = { header, replace: [], add: [], remove: [], quorum: 'sets:1+2,1+3,2+3/1+2,1+3,2+3/1+2+3' };
  const { successor } = await at.unary(plan, wish, patience);
  await at.unary(change, { header, successor, ifReached: false }, patience);
  await eventually('all acceptors are complete in configuration 2', async () => {
    const { standing, others } = await at.unary(get, { header }, patience);
    return [standing, ...others].filter((each) => each?.number === 2 && each.complete).length === 3;
  });
  await harness.cluster.ready();
}

test(
  `hostile members and clients harm only their own logs, from call ${FROM} on`,
  async () => {
    const known = await learn(harness);
    const bystanderFaults = await startBystander(harness);
    const hasMore = budget(1_500);
    const { calls, faults } = await attackAll({
      known,
      from: FROM,
      goesOn: (sofar) => isWhole(harness) && hasMore(sofar),
    });
    expect({ from: FROM, calls, faults, harmed: harmed(harness) }).toEqual({
      from: FROM,
      calls,
      faults: [],
      harmed: [],
    });

    expect(await bystanderFaults()).toEqual([]);
  },
  TEST_MS,
);

test('every method takes requests without mistakes (control)', async () => {
  expect(await deafMethods(() => learn(harness), 1)).toEqual([]);
});

test('afterwards, every proposer takes proposals for new logs, and every learner shows them', async () => {
  const { cluster } = harness;
  await cluster.ready();
  for (const [i, proposer] of cluster.addresses('proposer').entries()) {
    const log = `after-${i}`;
    for (const learner of cluster.addresses('learner')) {
      const client = connect({ proposers: [proposer], learners: [learner], timeoutMs: 120_000 });
      const { slot } = await client.propose(log, learner);
      const { entries } = await client.read(log, { from: slot, to: slot + 1 });
      client.close();
      expect(entries.map(({ value }) => Buffer.from(value).toString())).toEqual([learner]);
    }
  }
});

test('a member that ends is noticed (control)', async () => {
  expect(harmed(harness)).toEqual([]);
  await harness.end('learner', 2);
  expect(harmed(harness)).toEqual([expect.stringMatching(/^learner 2 ended: it was ended by SIGKILL/)]);
});
