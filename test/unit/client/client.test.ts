/**
 * Goal: a program that uses the client gets one effect and one answer for each proposal, whoever fails on the way (R12, R15).
 * Method: the real client against fake members over real gRPC on loopback; faults are planted one by one.
 */
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { once } from 'node:events';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { connect } from '#shared/client/index.ts';
import type { ClientError, ClientOptions, Proposed, SynodClient } from '#shared/client/index.ts';
import { Routes } from '#shared/client/routes.ts';
import { needsKey } from '#shared/machine/client-id.ts';
import { formatBallot } from '#shared/paxos/ballot.ts';
import { realClock } from '#shared/process/clock.ts';
import { Connection } from '#shared/rpc/connection.ts';
import { until } from '../../support/until.ts';
import { BALLOT_TEXT, FakeLog, deadAddress, fakeLearner, fakeProposer } from '../../support/fake-roles.ts';
import type { FakeProposer } from '../../support/fake-roles.ts';

const UNAVAILABLE = 14;
const RESOURCE_EXHAUSTED = 8;
const FAILED_PRECONDITION = 9;
const ALREADY_EXISTS = 6;
const INVALID_ARGUMENT = 3;
const CANCELLED = 1;

const cleanups: (() => void)[] = [];
afterEach(() => {
  for (const cleanup of cleanups.splice(0).reverse()) cleanup();
});

let log: FakeLog;
let one: FakeProposer;
let two: FakeProposer;
beforeEach(async () => {
  log = new FakeLog();
  one = await fakeProposer(log);
  two = await fakeProposer(log);
  cleanups.push(one.stop, two.stop);
});

function client(options: ClientOptions = {}): SynodClient {
  // The time limit is long enough for a busy machine, so that no test here depends on timing.
  const made = connect({ proposers: [one.address, two.address], timeoutMs: 60_000, ...options });
  cleanups.push(() => {
    made.close();
  });
  return made;
}

const failure = (promise: Promise<unknown>): Promise<ClientError> =>
  promise.then(
    () => Promise.reject(new Error('it did not fail')),
    (error: unknown) => error as ClientError,
  );
const requests = () => [...one.requests, ...two.requests];

/**
 * Proposes a value that fails until both proposers have been tried. How often each is tried depends on how fast they
 * connect.
 */
async function afterFaultsAtBoth(fault: FakeProposer['faults'][number]): Promise<Proposed> {
  for (const each of [one, two]) each.faults.push(...Array.from({ length: 1_000 }, () => fault));
  const chosen = client({ attemptMs: 60_000 }).propose('a', Buffer.from('once'));
  await until(() => one.requests.length > 0 && two.requests.length > 0);
  for (const each of [one, two]) each.faults.length = 0;
  return chosen;
}

describe('a burst of calls', () => {
  test('sends 4 MiB of values at once, and a small value does not wait for them', async () => {
    const synod = client({ proposers: [one.address], attemptMs: 60_000 });
    await synod.propose('a', 'first');
    one.silent = true;
    for (let i = 0; i < 40; i++) void failure(synod.propose('a', Buffer.alloc(256 * 1024)));
    await until(() => one.requests.length > 16);
    one.silent = false;
    await synod.propose('a', 'small');
    expect(one.requests).toHaveLength(1 + 16 + 1);
  });

  test('to two logs that are refused lets a large value for another log pass', async () => {
    const synod = client({ proposers: [one.address], attemptMs: 60_000 });
    const value = Buffer.alloc(256 * 1024);
    for (const name of ['a', 'b', 'healthy']) await synod.propose(name, 'first');
    for (const name of ['a', 'b']) one.faultsOfLogs.set(name, { code: RESOURCE_EXHAUSTED, outcome: 'none' });
    const refused = Array.from({ length: 20 }, (_, i) => synod.propose(i % 2 === 0 ? 'a' : 'b', value));
    await synod.propose('healthy', value);
    one.faultsOfLogs.clear();
    await Promise.all(refused);
    expect(log.values).toHaveLength(3 + 20 + 1);
  });

  test('opens 64 sessions at once, and the others after them', async () => {
    const synod = client({ proposers: [one.address], attemptMs: 60_000 });
    await synod.propose('a', 'first');
    const held: (() => void)[] = (one.heldOpenings = []);
    const calls = Array.from({ length: 70 }, (_, i) => synod.propose(`log-${i}`, 'x'));
    await until(() => held.length >= 64);
    await synod.propose('a', 'behind them on the connection');
    expect(held).toHaveLength(64);
    one.heldOpenings = undefined;
    for (const open of held) open();
    await Promise.all(calls);
  });
});

describe('one proposal', () => {
  test('is answered with its slot and ballot', async () => {
    const answer = await client().propose('a', Buffer.from('hello'));
    expect(answer).toMatchObject({ log: 'a', slot: 0, leader: 1 });
    expect(formatBallot(answer.ballot!)).toBe(BALLOT_TEXT);
  });

  test('of a client that is closed is refused with outcome none', async () => {
    const synod = client();
    await synod.propose('a', 'x');
    synod.close();
    const error = await failure(synod.propose('a', 'y'));
    expect([error.code, error.outcome]).toEqual(['CANCELLED', 'none']);
    expect(log.texts()).toEqual(['x']);
  });

  test('has the next number of the one session of its log, and says what was answered', async () => {
    const synod = client();
    for (const text of ['x', 'y', 'z']) await synod.propose('a', Buffer.from(text));
    expect(log.sessions).toBe(1);
    const sent = requests().sort((a, b) => a.sequence - b.sequence);
    expect(sent.map((r) => [r.sequence, r.acknowledged, r.retry])).toEqual([
      [1, 0, false],
      [2, 1, false],
      [3, 2, false],
    ]);
  });

  test('is sent again with the same number, as a retry, through another proposer when its outcome is unknown', async () => {
    expect(await afterFaultsAtBoth({ code: UNAVAILABLE, outcome: 'unknown', afterwards: true })).toMatchObject({
      slot: 0,
    });
    expect(requests().filter((r) => r.sequence !== 1)).toEqual([]);
    expect(requests().filter((r) => !r.retry)).toHaveLength(1);
    expect(log.texts()).toEqual(['once']);
  });

  test('control: members that do not look at ids let it take effect each time', async () => {
    log.deduplicates = false;
    await afterFaultsAtBoth({ code: UNAVAILABLE, outcome: 'unknown', afterwards: true });
    expect(log.texts().slice(0, 3)).toEqual(['once', 'once', 'once']);
  });

  test('that was refused with outcome none is not called a retry', async () => {
    await afterFaultsAtBoth({ code: UNAVAILABLE, outcome: 'none' });
    expect(requests().filter((r) => r.retry)).toEqual([]);
  });

  test('goes on to the next proposer when one hangs', async () => {
    one.silent = true;
    const synod = client({ attemptMs: 500, timeoutMs: 60_000 });
    for (let i = 0; i < 3; i++) await synod.propose('a', Buffer.from(String(i)));
    expect(log.texts()).toEqual(['0', '1', '2']);
  });

  test('stays with a silent leader while the others name it, and leaves it once they name a new one', async () => {
    const synod = client({ attemptMs: 60_000 });
    await synod.propose('a', 'x');
    const [before, after] = one.requests.length > 0 ? [one, two] : [two, one];
    before.silent = true;
    after.answersQuestions = true;
    after.leaderAddress = before.address;
    const chosen = [synod.propose('a', 'y'), synod.propose('a', 'z')];
    await until(() => after.questions >= 3);
    expect(after.requests).toEqual([]);
    [after.leader, after.leaderAddress] = [2, ''];
    await Promise.all(chosen);
    expect(after.requests).toMatchObject([2, 3].map((sequence) => ({ sequence, retry: true })));
    expect([log.texts(), log.sessions]).toEqual([['x', 'y', 'z'], 1]);
  });

  test('with progress leaves a silent leader too, and reports nothing that comes from there later', async () => {
    const synod = client({ attemptMs: 60_000 });
    await synod.propose('a', 'x');
    const [before, after] = one.requests.length > 0 ? [one, two] : [two, one];
    before.silent = after.answersQuestions = true;
    const calls = jest.spyOn(Connection.prototype, 'serverStream');
    cleanups.push(() => {
      calls.mockRestore();
    });
    const kinds: string[] = [];
    after.leader = 2;
    await synod.propose('a', 'y', { onProgress: ({ kind }) => kinds.push(kind) });
    await until(() => before.heldProgress.length === 1);
    before.heldProgress[0]?.();
    await once(calls.mock.results[0]?.value as NodeJS.EventEmitter, 'end');
    expect(kinds).toEqual(['promised', 'accepted', 'chosen']);
  });

  test('opens its session at the leader of the log if the proposer that was asked first is silent', async () => {
    const synod = client({ attemptMs: 60_000 });
    await synod.propose('a', 'x');
    const [before, after] = one.requests.length > 0 ? [one, two] : [two, one];
    before.heldOpenings = [];
    after.answersQuestions = true;
    await synod.propose('b', 'y');
    expect([after.requests.length, log.sessions]).toEqual([1, 2]);
  });

  test('follows the leader that a proposer names', async () => {
    one.faults.push({ code: UNAVAILABLE, outcome: 'none', leader: two.address });
    const synod = client({ proposers: [one.address, deadAddress(), two.address] });
    await synod.propose('a', Buffer.from('x'));
    expect(log.texts()).toEqual(['x']);
  });
});

describe('a refusal', () => {
  test.each([
    ['an empty value', 'a', 0],
    ['an oversize value', 'a', 1.5 * 1024 * 1024 + 1],
    ['a log without a name', '', 1],
    ["one of Synod's own logs", 'synod.probe', 1],
  ])('of %s comes before anything is sent', async (_, name, bytes) => {
    const error = await failure(client().propose(name, Buffer.alloc(bytes, 1)));
    expect([error.code, error.outcome]).toEqual(['INVALID_ARGUMENT', 'none']);
    expect(log.sessions).toBe(0);
  });

  test('that no other try would change is passed on at once', async () => {
    for (const each of [one, two]) each.faults.push({ code: INVALID_ARGUMENT, outcome: 'none', message: 'no' });
    const error = await failure(client().propose('a', Buffer.from('x')));
    expect([error.code, error.outcome, error.message]).toEqual(['INVALID_ARGUMENT', 'none', 'no']);
    expect(requests()).toHaveLength(1);
  });

  test('has outcome unknown when an earlier try had it', async () => {
    one.faults.push({ code: UNAVAILABLE, outcome: 'unknown' }, { code: INVALID_ARGUMENT, outcome: 'none' });
    const error = await failure(client({ proposers: [one.address] }).propose('a', Buffer.from('x')));
    expect([error.code, error.outcome]).toEqual(['INVALID_ARGUMENT', 'unknown']);
  });

  test('of an expired session is met with a new one where nothing can have happened', async () => {
    for (const each of [one, two]) each.faults.push({ code: FAILED_PRECONDITION, outcome: 'none' });
    const synod = client({ proposers: [one.address] });
    expect(await synod.propose('a', Buffer.from('x'))).toMatchObject({ slot: 0 });
    expect(one.requests.map((r) => [r.session, r.sequence])).toEqual([
      [1, 1],
      [2, 1],
    ]);
  });

  test('of an expired session that several proposals meet loses none of them', async () => {
    const synod = client({ proposers: [one.address] });
    await synod.propose('a', Buffer.from('before'));
    for (let i = 0; i < 3; i++) one.faults.push({ code: FAILED_PRECONDITION, outcome: 'none' });
    await Promise.all(['x', 'y', 'z'].map((text) => synod.propose('a', Buffer.from(text))));
    // No value was mistaken for a retry of another one, so no sequence number was used for two values.
    expect(log.texts().sort()).toEqual(['before', 'x', 'y', 'z']);
  });

  test('of an expired session is not met under the same client id, by which a late leader may still know the old one', async () => {
    one.faults.push({ code: FAILED_PRECONDITION, outcome: 'none' });
    await client({ proposers: [one.address] }).propose('a', Buffer.from('x'));
    const [before, after] = one.requests.map((request) => Buffer.from(request.client).toString('hex'));
    expect(after).not.toBe(before);
  });

  test('of a number that another client used had no effect, though a sending before it had no answer, and goes on under a new id', async () => {
    one.faults.push({ code: UNAVAILABLE, outcome: 'unknown' }, { code: ALREADY_EXISTS, outcome: 'none' });
    expect(await client({ proposers: [one.address] }).propose('a', Buffer.from('x'))).toMatchObject({ slot: 0 });
    const ids = one.requests.map((request) => Buffer.from(request.client).toString('hex'));
    expect([ids.length, new Set(ids).size]).toEqual([3, 2]);
  });

  test('of an expired session is passed on where its outcome is unknown', async () => {
    one.faults.push({ code: FAILED_PRECONDITION, outcome: 'unknown' });
    const error = await failure(client({ proposers: [one.address] }).propose('a', Buffer.from('x')));
    expect([error.code, error.outcome, log.sessions]).toEqual(['FAILED_PRECONDITION', 'unknown', 1]);
  });

  test('by nobody at all names the addresses, has outcome none, and is quick where that is asked for', async () => {
    const proposers = [deadAddress(), deadAddress()];
    const error = await failure(client({ proposers, failFast: true }).propose('a', Buffer.from('x')));
    expect([error.code, error.outcome, error.unreachable]).toEqual(['UNAVAILABLE', 'none', true]);
    expect(error.message).toContain('nobody answers at 127.0.0.1:');
  });

  test('after the deadline says that, and what was last', async () => {
    const synod = client({ proposers: [one.address], attemptMs: 200 });
    await synod.propose('a', 'before', { timeoutMs: 60_000 });
    one.silent = true;
    const error = await failure(synod.propose('a', 'x', { timeoutMs: 600 }));
    expect([error.code, error.outcome]).toEqual(['DEADLINE_EXCEEDED', 'unknown']);
    expect(error.message).toMatch(
      /not done within \d+ ms \(timeoutMs\) and \d+ (try|tries); last: .* did not answer in time/,
    );
  });

  test('an address that is none is refused when the client is made', () => {
    expect(() => connect({ proposers: ['nowhere'] })).toThrow('"nowhere" is not HOST:PORT of a proposer');
  });
});

describe('the window of a session', () => {
  test('is never left: what has no room waits', async () => {
    log.window = 4;
    const synod = client();
    await Promise.all(Array.from({ length: 50 }, (_, i) => synod.propose('a', Buffer.from(String(i)))));
    expect(log.values).toHaveLength(50);
    expect(Math.max(...requests().map((r) => r.sequence - r.acknowledged))).toBeLessThanOrEqual(4);
  });

  test('refuses more than may wait, with outcome none', async () => {
    log.window = 1;
    const synod = client({ waitingMax: 2, timeoutMs: 60_000 });
    await synod.propose('a', 'before');
    one.silent = two.silent = true;
    const all = await Promise.all(
      Array.from({ length: 4 }, () => failure(synod.propose('a', 'x', { timeoutMs: 200 }))),
    );
    expect(all.map((error) => [error.code, error.outcome])).toContainEqual(['RESOURCE_EXHAUSTED', 'none']);
  });
});

describe('proposals that wait for one session', () => {
  function answerOpenings(): void {
    const held = one.heldOpenings ?? [];
    one.heldOpenings = undefined;
    for (const answer of held) answer();
  }

  test.each([
    ['first', 'signal'],
    ['first', 'time limit'],
    ['second', 'signal'],
    ['second', 'time limit'],
  ])('end one by one: the %s by its own %s, and the other is chosen', async (which, limit) => {
    one.heldOpenings = [];
    const synod = client({ proposers: [one.address] });
    const abort = new AbortController();
    const earlier = which === 'second' ? synod.propose('a', 'patient') : undefined;
    const hasty = failure(
      synod.propose('a', 'hasty', limit === 'signal' ? { signal: abort.signal } : { timeoutMs: 20 }),
    );
    const patient = earlier ?? synod.propose('a', 'patient');
    abort.abort();
    expect((await hasty).outcome).toBe('none');
    answerOpenings();
    await patient;
    expect([log.texts(), log.sessions]).toEqual([['patient'], 1]);
  });

  test('all hear at once that nobody is there', async () => {
    const synod = client({ proposers: [deadAddress()], failFast: true });
    const errors = await Promise.all(['x', 'y'].map((text) => failure(synod.propose('a', text))));
    for (const error of errors)
      expect(error).toMatchObject({ code: 'UNAVAILABLE', outcome: 'none', unreachable: true });
  });

  test('can be aborted while the session has no room', async () => {
    log.window = 1;
    const synod = client({ proposers: [one.address] });
    await synod.propose('a', 'before');
    one.silent = true;
    void failure(synod.propose('a', 'in flight'));
    const abort = new AbortController();
    const waiting = failure(synod.propose('a', 'x', { signal: abort.signal }));
    await until(() => one.requests.length === 2);
    abort.abort();
    expect(await waiting).toMatchObject({ code: 'CANCELLED', outcome: 'none' });
  });
});

describe('while a call connects', () => {
  test.each([
    ['without', {}],
    ['with', { onProgress: () => undefined }],
  ])('an abort ends it, and nothing is sent, %s progress', async (_, options) => {
    const abort = new AbortController();
    const error = failure(client().decide('d', 'x', { ...options, signal: abort.signal }));
    abort.abort();
    expect(await error).toMatchObject({ code: 'CANCELLED', outcome: 'none' });
    expect(log.texts()).toEqual([]);
  });

  test('closing the client ends it with a ClientError', async () => {
    const synod = client();
    const error = failure(synod.decide('d', 'x'));
    synod.close();
    expect(await error).toMatchObject({ code: 'CANCELLED', outcome: 'none' });
  });

  test('its proposer may be replaced by another', async () => {
    const synod = client({ proposers: [one.address] });
    const decided = synod.decide('d', 'x');
    synod.setProposers([two.address]);
    await decided;
    expect(two.requests).toHaveLength(1);
  });
});

describe('an address of another role', () => {
  async function learnerAddress(): Promise<string> {
    const learner = await fakeLearner(log);
    cleanups.push(learner.stop);
    return learner.address;
  }

  test('does not keep calls, streams and subscriptions from the others', async () => {
    const learner = await learnerAddress();
    // A client starts at a random address. To make it start at the wrong one, the others are added later.
    const misled = (): SynodClient => {
      const synod = client({ proposers: [learner], failFast: true });
      synod.setProposers([learner, one.address]);
      return synod;
    };
    await misled().propose('a', 'x');
    await misled().proposeStream('a').propose('y');
    expect(log.texts()).toEqual(['x', 'y']);
    for (let i = 0; i < 10; i++) {
      const synod = client({ learners: [one.address, two.address, learner] });
      const entries = synod.subscribe('a')[Symbol.asyncIterator]();
      expect(await Promise.all([synod.end('a'), entries.next()])).toMatchObject([{ end: 2 }, { value: { slot: 0 } }]);
    }
  });

  test('is reported at once if there is no other kind', async () => {
    const proposers = [await learnerAddress(), await learnerAddress()];
    const synod = client({ proposers, learners: [one.address, two.address] });
    const entries = synod.subscribe('a')[Symbol.asyncIterator]();
    const calls = [synod.propose('a', 'x'), synod.proposeStream('a').propose('x'), entries.next()];
    for (const error of await Promise.all(calls.map(failure)))
      expect(error).toMatchObject({ code: 'UNIMPLEMENTED', outcome: 'none' });
  });
});

describe('a decree', () => {
  test('is answered with what was chosen, and needs no session', async () => {
    const decided = await client().decide('d', Buffer.from('me'));
    expect(Buffer.from(decided.value).toString()).toBe('me');
    expect([decided.own, decided.slot, log.sessions]).toEqual([true, 0, 0]);
  });
});

describe('a stream of proposals', () => {
  test('has all of them chosen, once each, in the order of writing', async () => {
    const stream = client().proposeStream('a');
    const values = Array.from({ length: 3_000 }, (_, i) => Buffer.from(String(i)));
    await stream.write(values);
    await stream.finish();
    expect(log.texts()).toEqual(values.map(String));
  });

  test('has at most 4 MiB under way', async () => {
    const stream = client({ attemptMs: 60_000 }).proposeStream('a');
    await stream.opened();
    one.silent = two.silent = true;
    const errors = Array.from({ length: 12 }, () => failure(stream.propose(Buffer.alloc(1024 * 1024))));
    await nextTurn();
    stream.close();
    expect((await Promise.all(errors)).filter(({ outcome }) => outcome === 'unknown')).toHaveLength(4);
  });

  test('whose large values waited has them chosen in order, also in a new session', async () => {
    stopClock();
    const synod = client();
    const values = Array.from({ length: 12 }, (_, i) => Buffer.alloc(i % 3 === 0 ? 1 : 1024 * 1024, i));
    for (const session of [1, 2]) {
      const closed = synod.proposeStream('a');
      await closed.opened();
      log.expired.add(session);
      await closed.write(values);
      await nextTurn();
      closed.close();
    }
    const stream = synod.proposeStream('a');
    await stream.opened();
    log.expired.add(3);
    await stream.write(values);
    await stream.finish();
    expect(log.values.map(([first]) => first)).toEqual(values.map((_, i) => i));
  });

  test('that breaks goes on at another proposer, in its session, and nothing is chosen twice', async () => {
    one.breakStreamAfter = two.breakStreamAfter = 100;
    const slots: number[] = [];
    const stream = client().proposeStream('a', {
      onAnswer: (answer) => {
        if (answer.kind === 'chosen') for (let i = 0; i < answer.count; i++) slots.push(answer.firstSlot + i);
      },
    });
    const values = Array.from({ length: 2_000 }, (_, i) => Buffer.from(String(i)));
    await stream.write(values);
    await stream.finish();
    expect(log.texts().sort()).toEqual(values.map(String).sort());
    expect([...slots].sort((a, b) => a - b)).toEqual(values.map((_, i) => i));
    const sent = [...one.streamed, ...two.streamed];
    expect(new Set(sent.flatMap(({ hello }) => hello?.session ?? []))).toEqual(new Set([1]));
    expect(sent.flatMap(({ proposals }) => proposals).some(({ retry }) => retry)).toBe(true);
  });

  test.each([
    ['session expired', 9],
    ['client id another process uses as well', ALREADY_EXISTS],
  ])('whose %s goes on in a new one, and nothing is lost, chosen twice or out of order', async (_, code) => {
    log.refusalCode = code;
    const stream = client().proposeStream('a');
    const texts = Array.from({ length: 3_000 }, (_, i) => String(i));
    await stream.write(texts.slice(0, 1_500));
    log.expired.add(1);
    await stream.write(texts.slice(1_500));
    expect(await stream.propose('last')).toMatchObject({ slot: 3_000, id: { session: 2 } });
    await stream.finish();
    expect(log.texts()).toEqual([...texts, 'last']);
    const ids = [...one.streamed, ...two.streamed].flatMap(({ hello }) => (hello === undefined ? [] : [hello.client]));
    expect(new Set(ids.map((id) => Buffer.from(id).toString('hex'))).size).toBe(2);
  });

  test('whose session expired does not say of what may have been chosen there that it was not', async () => {
    one.breakStreamAfter = two.breakStreamAfter = 5;
    const answers: string[] = [];
    const stream = client().proposeStream('a', {
      onAnswer: (answer) => answers.push(answer.kind === 'refused' ? answer.error.outcome : answer.kind),
    });
    await stream.opened();
    log.expireOnBreak = true;
    await stream.write(['0', '1', '2', '3', '4']);
    await expect(stream.finish()).rejects.toMatchObject({ code: 'FAILED_PRECONDITION', outcome: 'unknown' });
    expect([log.texts().length, answers]).toEqual([5, ['unknown']]);
  });

  test('sends again only what it has proposed, however many proposals a refusal names', async () => {
    Object.assign(log, { refusesStreams: true, refusalCode: 14, refusedOnce: 2 ** 32 - 1 });
    const stream = client().proposeStream('a');
    await stream.propose('x');
    expect([log.refusesStreams, log.texts()]).toEqual([false, ['x']]);
  });

  test('goes on one at a time if a proposer names a window of 0', async () => {
    log.window = 0;
    const synod = client();
    const stream = synod.proposeStream('a');
    for (const value of ['x', 'y']) await stream.propose(value);
    await synod.propose('a', 'z');
    expect(log.texts()).toEqual(['x', 'y', 'z']);
  });

  test('never says that what was refused is done: neither does writing go on, nor does it finish', async () => {
    log.refusesStreams = true;
    const stream = client().proposeStream('a');
    await stream.write(['x', 'y']);
    const refusal = /^2 values from number 1 on were refused: the session expired$/;
    await expect(stream.finish()).rejects.toMatchObject({ outcome: 'none', message: expect.stringMatching(refusal) });
    await expect(stream.write(['z'])).rejects.toThrow(refusal);
    expect(log.texts()).toEqual([]);
  });

  test('does not say that a write had no effect if one of its values was chosen', async () => {
    const stream = client().proposeStream('a', { inFlightMax: 1, onAnswer: () => stream.close() });
    const error = await failure(stream.write(['x', 'y']));
    expect([error.outcome, log.texts()]).toEqual(['unknown', ['x']]);
    expect(error.message).toContain('1 of the 2 values');
  });

  test('that has ended refuses further values with outcome none, whatever ended it', async () => {
    const stream = client({ proposers: [one.address] }).proposeStream('a');
    await stream.propose('x');
    one.breakStreams({ code: INVALID_ARGUMENT, outcome: 'unknown' });
    await until(() => stream.isClosed);
    for (const error of await Promise.all([stream.write(['y']), stream.propose('y')].map(failure)))
      expect(error).toMatchObject({ code: 'INVALID_ARGUMENT', outcome: 'none' });
  });

  test('that a proxy cancels is opened again', async () => {
    const stream = client({ proposers: [one.address] }).proposeStream('a');
    await stream.propose('x');
    one.breakStreams({ code: CANCELLED, outcome: 'unknown' });
    await stream.propose('y');
    expect(log.texts()).toEqual(['x', 'y']);
  });

  test('keeps to the window and acknowledges what it has', async () => {
    log.window = 8;
    const stream = client().proposeStream('a');
    await stream.write(Array.from({ length: 200 }, (_, i) => Buffer.from(String(i))));
    await stream.finish();
    const proposals = [...one.streamed, ...two.streamed].flatMap((message) => message.proposals);
    const reach = proposals.map((p) => p.firstSequence + p.payloads.length - 1 - p.acknowledged);
    expect(Math.max(...reach)).toBeLessThanOrEqual(8);
  });

  /**
   * Stops the client's clock. The client leaves a proposer that is silent for a second, which a stalled machine could
   * cause.
   */
  function stopClock(): void {
    const stopped = jest.spyOn(realClock, 'now').mockReturnValue(realClock.now());
    cleanups.push(() => {
      stopped.mockRestore();
    });
  }

  test('goes to the leader, and stays there also if that one names another', async () => {
    stopClock();
    one.leaderAddress = two.address;
    two.leaderAddress = one.address;
    const stream = client().proposeStream('a');
    await stream.propose('x');
    await stream.propose('y');
    const [first, second] = one.streamed.length === 1 ? [one, two] : [two, one];
    expect([first, second].map(({ streamed }) => streamed.flatMap(({ proposals }) => proposals).length)).toEqual([
      0, 2,
    ]);
  });

  test('follows a leader that changes', async () => {
    stopClock();
    const stream = client().proposeStream('a');
    await stream.propose('x');
    const [before, after] = one.streamed.length > 0 ? [one, two] : [two, one];
    before.leaderAddress = after.address;
    before.leader = after.leader = 2;
    await stream.propose('y');
    await stream.propose('z');
    expect(after.streamed.flatMap(({ proposals }) => proposals.flatMap((some) => some.payloads.map(String)))).toEqual([
      'z',
    ]);
    expect(log.texts()).toEqual(['x', 'y', 'z']);
  });

  test('stays with a silent leader while the others name it, and leaves it once they name a new one', async () => {
    const stream = client({ attemptMs: 60_000 }).proposeStream('a');
    await stream.propose('x');
    const [before, after] = one.streamed.length > 0 ? [one, two] : [two, one];
    before.silent = true;
    after.answersQuestions = true;
    after.leaderAddress = before.address;
    const chosen = stream.propose('y');
    await until(() => after.questions >= 3);
    expect(after.streamed.flatMap(({ proposals }) => proposals)).toEqual([]);
    [after.leader, after.leaderAddress] = [2, ''];
    expect(await chosen).toMatchObject({ slot: 1, leader: 2 });
    expect(after.streamed.flatMap(({ proposals }) => proposals)).toMatchObject([{ firstSequence: 2, retry: true }]);
    expect([log.texts(), log.sessions]).toEqual([['x', 'y'], 1]);
  });

  test('leaves a silent proposer at which it has had no value chosen, or no session yet', async () => {
    const synod = client({ attemptMs: 60_000 });
    const stream = synod.proposeStream('a');
    await stream.opened();
    const [before, after] = one.streamed.length > 0 ? [one, two] : [two, one];
    before.silent = after.answersQuestions = true;
    after.leader = 2;
    await Promise.all([stream.propose('x'), synod.proposeStream('b').propose('y')]);
    expect([log.texts().sort(), log.sessions]).toEqual([['x', 'y'], 2]);
  });

  test('finds the new leader while other proposers are silent too', async () => {
    // Remove the time limit from the leader search, so that it would hang if it waited for a silent proposer.
    const { bidi } = Connection.prototype as unknown as { bidi: (this: Connection, method: unknown) => never };
    const endless = jest.spyOn(Connection.prototype, 'bidi').mockImplementation(function (this: Connection, method) {
      return bidi.call(this, method);
    });
    cleanups.push(() => endless.mockRestore());
    const all = [one, two, await fakeProposer(log), await fakeProposer(log)];
    cleanups.push(...all.slice(2).map(({ stop }) => stop));
    const stream = client({ proposers: all.map(({ address }) => address), attemptMs: 60_000 }).proposeStream('a');
    await stream.propose('x');
    const [, , after] = all.filter(({ streamed }) => streamed.length === 0);
    for (const each of all) each.silent = each !== after;
    after!.answersQuestions = true;
    const chosen = stream.propose('y');
    await until(() => after!.questions >= 3);
    after!.leader = 2;
    expect(await chosen).toMatchObject({ leader: 2 });
  });

  test('goes on, and throws nothing, when its proposers are taken away while it asks who leads', async () => {
    const synod = client({ attemptMs: 60_000 });
    const stream = synod.proposeStream('a');
    await stream.propose('x');
    const [before, after] = one.streamed.length > 0 ? [one, two] : [two, one];
    before.silent = after.answersQuestions = true;
    after.leader = 2;
    let isAsked = false;
    const onQuestion = (): void => {
      isAsked = true;
      synod.setProposers([]);
    };
    Object.defineProperty(after, 'questions', { get: () => 0, set: onQuestion });
    const failed = failure(stream.propose('y'));
    await until(() => isAsked);
    // Wait for the welcome message in flight: a later call to the same proposer is answered after it.
    await client({ proposers: [after.address] }).propose('b', 'z');
    stream.close();
    expect(await failed).toMatchObject({ outcome: 'unknown' });
  });

  test('is not opened once more at the only proposer that is left, when that one has taken over', async () => {
    const stream = client().proposeStream('a');
    await stream.propose('x');
    const [before, after] = one.streamed.length > 0 ? [one, two] : [two, one];
    before.stop();
    after.leader = 2;
    await stream.propose('y');
    await stream.propose('z');
    expect(after.streamed.filter(({ hello }) => hello !== undefined)).toHaveLength(1);
  });

  test('says after a time limit whether a value may still be chosen, and sends none that may not', async () => {
    one.silent = two.silent = true;
    const stream = client({ attemptMs: 250 }).proposeStream('a', { inFlightMax: 1 });
    expect(await failure(stream.propose('never', 20))).toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'none' });
    one.silent = two.silent = false;
    await stream.propose('x');
    one.silent = two.silent = true;
    expect(await failure(stream.propose('later', 20))).toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'unknown' });
    const noRoom = failure(stream.propose('behind it', 20));
    expect(await noRoom).toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'none' });
    one.silent = two.silent = false;
    await stream.finish();
    expect(log.texts()).toEqual(['x', 'later']);
  });

  test('ends when its leader changes and no proposer is known any more, or its client is closed', async () => {
    const synod = client();
    const stream = synod.proposeStream('a');
    await stream.propose('x');
    synod.setProposers([]);
    one.leader = two.leader = 2;
    await stream.propose('y');
    expect(() => stream.tryWrite('z')).toThrow('no proposer is known');
    synod.setProposers([one.address]);
    synod.close();
    expect(() => synod.proposeStream('a')).toThrow('the client is closed');
  });

  test('that is closed refuses what has no answer, with outcome unknown', async () => {
    const stream = client().proposeStream('a');
    await stream.opened();
    one.breakStreamAfter = two.breakStreamAfter = 1;
    const answer = failure(stream.propose(Buffer.from('x')));
    await new Promise((resolve) => setImmediate(resolve));
    stream.close();
    expect(await answer).toMatchObject({ code: 'CANCELLED', outcome: 'unknown' });
    expect(() => stream.tryWrite(Buffer.from('y'))).toThrow('closed by its owner');
  });
});

describe('reading', () => {
  test('a page, the end, and a subscription that lasts through the loss of its learner without a duplicate', async () => {
    for (let i = 0; i < 10; i++) log.apply(Buffer.alloc(16), 1, i, Buffer.from(String(i)));
    const a = await fakeLearner(log);
    const b = await fakeLearner(log);
    cleanups.push(a.stop, b.stop);
    a.breakAfter = b.breakAfter = 4;
    const synod = client({ learners: [a.address, b.address] });
    expect(await synod.read('a', { from: 8 })).toMatchObject({ next: 10, applied: 10, first: 0 });
    expect(await synod.end('a')).toEqual({ end: 10, applied: 10 });
    const seen: number[] = [];
    for await (const entry of synod.subscribe('a')) {
      seen.push(entry.slot);
      if (seen.length === 10) break;
    }
    expect(seen).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
    expect([...a.subscribed, ...b.subscribed].map(({ from }) => from).sort()).toEqual([0, 4, 8]);
  });

  test.each([
    ['goes on in the cluster that it began in', 'old', { slot: 1 }],
    [
      'ends at another cluster, whose slots may hold other values',
      'new',
      {
        code: 'FAILED_PRECONDITION',
        message: expect.stringMatching(/cluster "old", and this is "new".*Slots below 1 /),
      },
    ],
  ])('a subscription %s', async (_, later, expected) => {
    for (let i = 0; i < 2; i++) log.apply(Buffer.alloc(16), 1, i, Buffer.from(String(i)));
    const learner = await fakeLearner(log);
    cleanups.push(learner.stop);
    Object.assign(learner, { cluster: 'old', breakAfter: 1 });
    const synod = client({ learners: [learner.address] });
    const entries = synod.subscribe('a')[Symbol.asyncIterator]();
    await entries.next();
    learner.cluster = later;
    expect(
      await entries.next().then(
        ({ value }): unknown => value,
        (error: unknown) => error,
      ),
    ).toMatchObject(expected);
  });

  test('a subscription that is aborted while it connects returns nothing', async () => {
    const learner = await fakeLearner(log);
    cleanups.push(learner.stop);
    log.apply(Buffer.alloc(16), 1, 1, Buffer.from('x'));
    const abort = new AbortController();
    const entries = client({ learners: [learner.address] }).subscribe('a', { signal: abort.signal });
    const first = entries[Symbol.asyncIterator]().next();
    abort.abort();
    expect(await first).toMatchObject({ done: true });
  });

  test('subscriptions fail when their client is closed, before or after they began', async () => {
    const learner = await fakeLearner(log);
    cleanups.push(learner.stop);
    const synod = client({ learners: [learner.address] });
    const subscribe = (): Promise<ClientError> => failure(synod.subscribe('a')[Symbol.asyncIterator]().next());
    const idle = subscribe();
    await until(() => learner.subscribed.length === 1);
    synod.close();
    for (const error of await Promise.all([idle, subscribe()]))
      expect(error).toMatchObject({ code: 'CANCELLED', message: 'the client is closed' });
  });

  test('a subscription that was idle for long still waits for its learner to come back', async () => {
    const learner = await fakeLearner(log);
    log.apply(Buffer.alloc(16), 1, 1, Buffer.from('x'));
    const abort = new AbortController();
    const synod = client({ learners: [learner.address], failFast: true });
    const entries = synod.subscribe('a', { signal: abort.signal })[Symbol.asyncIterator]();
    await entries.next();
    const now = realClock.now.bind(realClock);
    const later = jest.spyOn(realClock, 'now').mockImplementation(() => now() + 3_600_000);
    const failed = jest.spyOn(Routes.prototype, 'failed').mockImplementation((_log, _connection, { refused }) => {
      if (refused) abort.abort();
    });
    cleanups.push(() => {
      for (const spy of [later, failed]) spy.mockRestore();
    });
    learner.stop();
    expect(await entries.next()).toMatchObject({ done: true });
  });

  test('a subscription of a client that has never reached a learner says why', async () => {
    const entries = client({ learners: [deadAddress()], timeoutMs: 1 }).subscribe('a');
    await expect(entries.next()).rejects.toThrow('the connection is refused');
  });

  test('a key that is given in place of its file is not shown', () => {
    const pem = '-----BEGIN PRIVATE KEY-----\nsecret';
    expect(() => client({ tls: { cert: pem, key: pem } })).toThrow(/^tls\.\w+ holds PEM text: [^\n]*$/);
  });

  test('a subscription ends when it is told to', async () => {
    const learner = await fakeLearner(log);
    cleanups.push(learner.stop);
    log.apply(Buffer.alloc(16), 1, 1, Buffer.from('x'));
    const abort = new AbortController();
    for await (const entry of client({ learners: [learner.address] }).subscribe('a', { signal: abort.signal })) {
      expect(entry.slot).toBe(0);
      abort.abort();
    }
  });
});

test('single proposals and streams use sessions that need a key (R12)', async () => {
  const synod = client({ proposers: [one.address] });
  const answers = [await synod.propose('a', 'x'), await synod.proposeStream('a').propose('y')];
  expect(answers.map(({ id }) => needsKey(id.client))).toEqual([true, true]);
});
