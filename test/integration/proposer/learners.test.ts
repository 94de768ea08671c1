/**
 * Goal: what a proposer asks of learners is answered by one that has it, or that gets it.
 * Method: a real learner on acceptors with faults to plant, real gRPC in one process; every wait is for a condition.
 */
import { PassThrough } from 'node:stream';
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { LearnerLinks } from '../../../services/proposer/grpc/learners.ts';
import { decodeEntry } from '../../../shared/machine/entry.ts';
import { SynodError } from '../../../shared/base/errors.ts';
import { Sessions } from '../../../shared/machine/sessions.ts';
import type { ProposerEvent } from '../../../shared/paxos/proposer/proposer.ts';
import { realClock } from '../../../shared/process/clock.ts';
import { configurationId } from '../../../shared/host/configuration.ts';
import { Connection } from '../../../shared/rpc/connection.ts';
import { MembershipSecret } from '../../../shared/rpc/membership-secret.ts';
import { Faults } from '../../../shared/rpc/faults/faults.ts';
import type { Header } from '../../../shared/wire/codec/header.ts';
import { silentLog } from '../../support/silent-log.ts';
import { TestCluster, open } from '../../support/learner.ts';
import { until } from '../../support/until.ts';
import { SECRET } from '../../support/secret.ts';

let cluster: TestCluster;
let links: LearnerLinks;
let posted: ProposerEvent[];
let readers: { log: string; caller: string }[];

beforeEach(async () => {
  cluster = await TestCluster.start();
  const learner = await cluster.startLearner();
  await until(() => cluster.acceptors.every((a) => a.followers === 1));
  [posted, readers] = [[], []];
  const configuration = configurationId('test', [1, 2, 3], 'majority');
  const incarnation = '00000000000000aa';
  const header: Header = { cluster: 'test', configuration, role: 'proposer', id: 1, incarnation };
  const post = (event: ProposerEvent): void => void posted.push(event);
  const secret = new MembershipSecret(SECRET);
  const faults = new Faults({ on: false, self: header, log: silentLog });
  links = new LearnerLinks(new Map([[1, learner.address]]), {
    header,
    post,
    slotReaders: () => readers,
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
  const asking = jest.spyOn(Connection.prototype, 'unary');
  let event: ProposerEvent | undefined;
  // A learner has two seconds for its answer. Only a read that ran out of time is repeated.
  for (let isLate = true; isLate;) {
    asking.mockClear();
    links.readSlot('x', 0, 60_000);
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
  links.readSlot('x', 0, 60_000);
  await until(() => posted.length === 1);
  expect(posted[0]).toEqual({ kind: 'slot', log: 'x', slot: 0, entry: undefined });
});

test('a session table that did not come in time gets twice as long: every attempt costs the learner the same work', async () => {
  const asking = jest.spyOn(Connection.prototype, 'serverStream');
  const timeouts = (): unknown[] => asking.mock.calls.map(([, , call]) => call?.timeoutMs);
  // The learner waits for this slot as long as it may.
  await until(() => {
    links.loadSessions('x', 1);
    return timeouts().length === 2;
  });
  expect(timeouts()).toEqual([2_000, 4_000]);
  asking.mockRestore();
});

test('logs whose session tables never come leave places for other logs', async () => {
  const { serverStream } = Connection.prototype;
  const asking = jest.spyOn(Connection.prototype, 'serverStream');
  // Second attempts never end, so that no timing decides.
  asking.mockImplementation(function (this: Connection, method, request, call) {
    if (call?.timeoutMs === 2_000) return serverStream.call(this, method, request, call);
    return Object.assign(new PassThrough(), { cancel: () => undefined }) as never;
  });
  const timeouts = (): unknown[] => asking.mock.calls.map(([, , call]) => call?.timeoutMs);
  const hopeless = Array.from({ length: 64 }, (_, i) => `hopeless${i}`);
  for (const log of hopeless) links.loadSessions(log, 1);
  await until(() => {
    for (const log of hopeless) links.loadSessions(log, 1);
    return timeouts().length >= 64 + 32;
  });
  await until(() => {
    for (const log of [...hopeless, 'x']) links.loadSessions(log, 1);
    return asking.mock.calls.some(([, request]) => (request as { log: string }).log === 'x');
  });
  expect(timeouts().filter((ms) => ms !== 2_000).length).toBe(32);
  asking.mockRestore();
});

test('a session table that was refused for want of space is not asked for again at once', async () => {
  const asking = jest.spyOn(Connection.prototype, 'serverStream').mockImplementation(() => {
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

test('a slot is read once for all who ask, a few for one caller, and not when nobody waits any more', async () => {
  const asking = jest.spyOn(Connection.prototype, 'unary');
  // The links also ask for the status of learners now and then, which names no log.
  const asked = (): unknown[] => asking.mock.calls.flatMap(([, request]) => (request as { log?: string }).log ?? []);
  for (let i = 0; i < 100; i++) links.readSlot(`a${i % 4}`, 0, 60_000, 'greedy');
  for (let i = 0; i < 100; i++) links.readSlot(`over${i}`, 0, -1, 'greedy');
  links.readSlot('last', 0, 60_000, 'greedy');
  expect(asked()).toEqual(['a0', 'a1', 'a2', 'a3']);
  // The control: another caller does not wait, even for a slot that stands in the line of the first.
  links.readSlot('over99', 0, 60_000, 'modest');
  expect(asked().slice(4)).toEqual(['over99']);
  await until(() => posted.length === 6);
  expect(asked().slice(5)).toEqual(['last']);
  asking.mockRestore();
});

test('reads leave their line when their callers have gone, and those of others stay (R14)', async () => {
  const fail: ((error: Error) => void)[] = [];
  const asking = jest.spyOn(Connection.prototype, 'unary');
  asking.mockImplementation(() => new Promise((_, reject) => fail.push(reject)));
  const asked = (): unknown[] => asking.mock.calls.flatMap(([, request]) => (request as { log?: string }).log ?? []);
  for (const caller of ['ann', 'bob'])
    for (const log of ['1', '2', '3', '4', 'left', 'shared'])
      links.readSlot(log === 'shared' ? log : caller + log, 0, 60_000, caller);
  readers = [{ log: 'shared', caller: 'bob' }];
  const after = jest.spyOn(realClock, 'after').mockReturnValue(() => undefined);
  links.start();
  after.mock.calls.at(-1)![1]();
  after.mockRestore();
  // It can be asked for again.
  links.readSlot('annleft', 0, 60_000, 'ann');
  asking.mockRejectedValue(new SynodError('NOT_FOUND', 'not here'));
  for (const each of fail) each(new SynodError('NOT_FOUND', 'not here'));
  await until(() => posted.length === 10);
  expect(asked().slice(8).sort()).toEqual(['annleft', 'shared']);
  asking.mockRestore();
});
