/**
 * Goal: a learner whose streams to the acceptors stand, while nothing gets through, is not ready and says so in its status. Nor is one
 * that has not heard yet which logs exist.
 * Method: real gRPC in one process; acceptors that drop questions; a clock that is moved by hand.
 */
import { afterEach, expect, test } from '@jest/globals';
import { encodeEntry } from '#shared/machine/entry.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { LearnerCluster } from '../../support/learner.ts';
import { ManualClock } from '../../support/manual-clock.ts';

const NOT_NAMED = 'copies: no phase-1 quorum of acceptors has named its logs since this start';

let cluster: LearnerCluster;
afterEach(() => cluster.end());

test('a learner is not ready, and takes no command, while a quorum of acceptors leaves its probes unanswered', async () => {
  cluster = await LearnerCluster.start();
  const clock = new ManualClock();
  cluster.clock = clock;
  const client = cluster.client(await cluster.startLearner());
  /** Lets seconds pass until the status shows these acceptors as connected. Returns why the learner is not ready then. */
  const reasonsWith = async (ids: string): Promise<string[] | undefined> => {
    for (;;) {
      const { links, process } = await client.unary(
        LearnerServiceService.status,
        { header: undefined },
        { timeoutMs: 300_000 },
      );
      if (links.flatMap(({ id, connected }) => (connected ? [id] : [])).join() === ids)
        return process?.notReady.filter((reason) => reason.startsWith('acceptors: '));
      clock.advance(1_000);
    }
  };
  const [, second, third] = cluster.acceptors;
  await reasonsWith('1,2,3');
  third!.losesQuestions = true;
  // Control: a minority is not missed.
  expect(await reasonsWith('1,2')).toEqual([]);
  second!.losesQuestions = true;
  expect(await reasonsWith('1')).toEqual([
    expect.stringMatching(
      /1 of 3 acceptors respond.*acceptor 3: it is connected, but has not answered the last \d+ probes/,
    ),
  ]);
  // It would not learn the result of a command, so another learner should take it.
  clock.advance(10_000);
  const request = { header: undefined, machine: 'counters', command: Buffer.from('{"add":"x"}') };
  await expect(client.unary(LearnerServiceService.execute, request, { timeoutMs: 300_000 })).rejects.toMatchObject({
    code: 'UNAVAILABLE',
    outcome: 'none',
    message: expect.stringMatching(/^this learner hears too few acceptors/),
  });
  second!.losesQuestions = false;
  expect(await reasonsWith('1,2')).toEqual([]);
});

test('votes keep a learner ready while answers are late, but not once acceptors say that they do not hear it', async () => {
  cluster = await LearnerCluster.start();
  const clock = new ManualClock();
  cluster.clock = clock;
  const learner = await cluster.startLearner();
  const client = cluster.client(learner);
  const status = () => client.unary(LearnerServiceService.status, { header: undefined }, { timeoutMs: 300_000 });
  let slot = 0;
  /** In each of so many seconds, the learner gets the heartbeat, if any, and a vote behind it, from every acceptor. */
  const isDeafAfter = async (seconds: number, pulse?: number): Promise<boolean> => {
    for (const end = slot + seconds; slot < end; slot++) {
      clock.advance(1_000);
      for (const acceptor of cluster.acceptors) {
        if (pulse !== undefined) acceptor.pulse(pulse);
        acceptor.vote('x', slot, [encodeEntry({ kind: 'no-op' })]);
      }
      while ((learner.replica.progress('x')?.next ?? 0) <= slot) await status();
    }
    return (await status()).process?.notReady.some((reason) => reason.startsWith('acceptors: ')) === true;
  };
  while ((await status()).process?.notReady.includes(NOT_NAMED) === true);
  for (const acceptor of cluster.acceptors) acceptor.losesQuestions = true;
  expect(await isDeafAfter(8, 1)).toBe(false);
  // One heartbeat 0 comes after any short pause.
  expect([await isDeafAfter(1, 0), await isDeafAfter(8), await isDeafAfter(1, 1)]).toEqual([false, false, false]);
  expect(await isDeafAfter(3, 0)).toBe(false);
  expect(await isDeafAfter(5, 0)).toBe(true);
  expect(await isDeafAfter(1, 1)).toBe(false);
});

test('a learner is not ready before a quorum of acceptors has named its logs, however early they welcome it', async () => {
  cluster = await LearnerCluster.start();
  const clock = new ManualClock();
  cluster.clock = clock;
  // An answer comes behind the names, so this is how an acceptor looks whose sync takes long.
  for (const acceptor of cluster.acceptors.slice(1)) acceptor.losesQuestions = true;
  const client = cluster.client(await cluster.startLearner());
  const status = () => client.unary(LearnerServiceService.status, { header: undefined }, { timeoutMs: 300_000 });
  const waits = async (): Promise<boolean> => (await status()).process?.notReady.includes(NOT_NAMED) === true;
  while ((await status()).links.filter(({ connected }) => connected).length < 3);
  expect(await waits()).toBe(true);
  cluster.acceptors[1]!.losesQuestions = false;
  while (await waits()) clock.advance(1_000);
});

test('a phase-2 quorum does not know all logs: a learner that has heard no more is not ready', async () => {
  cluster = await LearnerCluster.start();
  const clock = new ManualClock();
  cluster.clock = clock;
  cluster.acceptors[2]!.losesQuestions = true;
  const client = cluster.client(await cluster.startLearner(1, { quorum: 'sizes:3,1' }));
  const status = () => client.unary(LearnerServiceService.status, { header: undefined }, { timeoutMs: 300_000 });
  const connected = async (): Promise<string> =>
    (await status()).links.flatMap((link) => (link.connected ? [link.id] : [])).join();
  const waits = async (): Promise<boolean> => (await status()).process?.notReady.includes(NOT_NAMED) === true;
  while ((await connected()) !== '1,2,3');
  while ((await connected()) !== '1,2') clock.advance(1_000);
  expect(await waits()).toBe(true);
  cluster.acceptors[2]!.losesQuestions = false;
  while (await waits()) clock.advance(1_000);
});
