/**
 * Goal: what a proposer asks of learners is answered by one that has it, or that gets it.
 * Method: a real learner on acceptors with faults to plant, real gRPC in one process; every wait is for a condition.
 */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { LearnerLinks } from '../../../services/proposer/grpc/learners.ts';
import { decodeEntry } from '#shared/machine/entry.ts';
import { SynodError } from '#shared/base/errors.ts';
import { Budget } from '#shared/base/budget.ts';
import { Scheduler } from '#shared/base/scheduler.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { Sessions } from '#shared/machine/sessions.ts';
import type { ProposerEvent } from '#shared/paxos/proposer/proposer.ts';
import { realClock } from '#shared/process/clock.ts';
import { configurationId } from '#shared/host/configuration.ts';
import { Channel } from '#shared/rpc/link/channel.ts';
import { MembershipSecret } from '#shared/rpc/membership-secret.ts';
import { Faults } from '#shared/rpc/faults/faults.ts';
import type { Header } from '#shared/wire/codec/header.ts';
import { silentLog } from '../../support/silent-log.ts';
import { LearnerCluster, open } from '../../support/learner.ts';
import { until } from '../../support/until.ts';
import { SECRET } from '../../support/secret.ts';

let cluster: LearnerCluster;
let links: LearnerLinks;
let posted: ProposerEvent[];

beforeEach(async () => {
  cluster = await LearnerCluster.start();
  const learner = await cluster.startLearner();
  await until(() => cluster.acceptors.every((a) => a.followers === 1));
  posted = [];
  const configuration = configurationId('test', [1, 2, 3], 'majority');
  const incarnation = '00000000000000aa';
  const header: Header = { cluster: 'test', configuration, role: 'proposer', id: 1, incarnation };
  const post = (event: ProposerEvent): void => void posted.push(event);
  const secret = new MembershipSecret(SECRET);
  const faults = new Faults({ on: false, self: header, log: silentLog });
  links = new LearnerLinks(new Map([[1, learner.address]]), {
    header,
    post,
    timing: DEFAULT_TIMING,
    scheduler: new Scheduler({ now: () => 0, nextTick: setImmediate }),
    memory: new Budget('tables', 64 << 20, silentLog, realClock),
    log: silentLog,
    clock: realClock,
    faults,
    membership: secret,
  });
});
afterEach(async () => {
  links.close();
  await cluster.end();
});

test('the entry of a slot that is chosen, and that the learner did not hear of yet, is waited for', async () => {
  for (const acceptor of cluster.acceptors) acceptor.losesVotes = true;
  cluster.vote('x', 0, [open()]);
  const asking = jest.spyOn(Channel.prototype, 'unary');
  let event: ProposerEvent | undefined;
  // A learner has two seconds for its answer. Only a read that ran out of time is repeated.
  for (let isLate = true; isLate;) {
    asking.mockClear();
    links.readSlot('x', 0);
    await until(() => (event = posted.pop()) !== undefined);
    const reads = asking.mock.results.filter((_, at) => asking.mock.calls[at]?.[0].path.endsWith('/Read'));
    const ends = await Promise.allSettled(reads.map(({ value }) => value));
    isLate = ends.some((end) => end.status === 'rejected' && (end.reason as SynodError).code === 'DEADLINE_EXCEEDED');
  }
  asking.mockRestore();
  if (event?.kind !== 'slot') throw new Error('no slot was posted');
  expect(event).toMatchObject({ log: 'x', slot: 0 });
  expect(decodeEntry(event.entry ?? new Uint8Array(0))).toMatchObject({ kind: 'open-session' });
});

test('the entry of a slot that nobody voted for is not there', async () => {
  links.readSlot('x', 0);
  await until(() => posted.length === 1);
  expect(posted[0]).toEqual({ kind: 'slot', log: 'x', slot: 0, entry: undefined });
});

test('a session table that did not come in time gets twice as long: every attempt costs the learner the same work', async () => {
  const asking = jest.spyOn(Channel.prototype, 'serverStream');
  const timeouts = (): unknown[] => asking.mock.calls.map(([, , call]) => call?.timeoutMs);
  // The learner waits for this slot as long as it may.
  await until(() => {
    links.loadSessions('x', 1);
    return timeouts().length === 2;
  });
  expect(timeouts()).toEqual([2_000, 4_000]);
  asking.mockRestore();
});

test('a session table that was refused for want of space is not asked for again at once', async () => {
  const asking = jest.spyOn(Channel.prototype, 'serverStream').mockImplementation(() => {
    throw new SynodError('RESOURCE_EXHAUSTED', 'the disk is nearly full');
  });
  const now = jest.spyOn(realClock, 'now').mockReturnValue(0);
  for (const ms of [0, 200, 1_900, 2_000]) {
    now.mockReturnValue(ms);
    links.loadSessions('x', 1);
    await new Promise(setImmediate);
  }
  const calls = asking.mock.calls.length;
  for (const spy of [asking, now]) spy.mockRestore();
  expect(calls).toBe(2);
});

test('a session table that is not at the slot that its learner names is not used: the next value would end the proposer', async () => {
  const steps = new Sessions().export();
  let step = steps.next();
  while (step.done !== true) step = steps.next();
  const ofSlotZero = Sessions.importInSteps(step.value);
  const importing = jest.spyOn(Sessions, 'importInSteps').mockReturnValueOnce(ofSlotZero);
  cluster.vote('x', 0, [open()]);
  await until(() => {
    if (posted.length === 0) links.loadSessions('x', 1);
    return posted.length > 0;
  });
  expect(importing).toHaveBeenCalledTimes(2);
  importing.mockRestore();
});

test('a slot is read once for all who ask, and only so many at a time as fit into the memory', async () => {
  const asking = jest.spyOn(Channel.prototype, 'unary');
  const asked = (): unknown[] => asking.mock.calls.flatMap(([, request]) => (request as { log?: string }).log ?? []);
  for (let i = 0; i < 100; i++) links.readSlot(`a${i % 25}`, 0);
  expect(asked()).toHaveLength(20);
  await until(() => posted.length === 25);
  expect(asked()).toHaveLength(25);
  asking.mockRestore();
});
