/** Goal: a start that takes long says so in one short line. Method: members that are not ready, on a fake clock. */
import { afterEach, expect, jest, test } from '@jest/globals';
import { decidersOf, describeRefusal, waitReady } from '../../../services/local/ready.ts';
import type { Launched } from '../../../services/local/ready.ts';

const ofThree = (all: readonly Launched[]) => ({ deciders: decidersOf([1, 2, 3], 'majority'), members: all });

afterEach(() => {
  jest.useRealTimers();
});

test.each([
  [1, 'learner 1'],
  [5, '5 members'],
])('a start that waits long for %i members says so once', async (count, who) => {
  jest.useFakeTimers();
  let why: string | undefined = 'is starting';
  const members = Array.from({ length: count }, (_, at) => ({
    name: `learner ${at + 1}`,
    member: { role: 'learner', id: at + 1 },
    logFile: 'data/logs/learner.log',
    whyNotReady: async () => why,
  })) as unknown as Launched[];
  const said: string[] = [];
  const patience = { readyMsMax: 60_000, say: said.push.bind(said) };
  const waiting = waitReady(ofThree(members), members, patience);
  await jest.advanceTimersByTimeAsync(9_000);
  expect(said).toEqual([]);
  await jest.advanceTimersByTimeAsync(13_000);
  why = undefined;
  await jest.advanceTimersByTimeAsync(100);
  await waiting;
  expect(said).toEqual([`Still waiting for ${who}; see the logs in data/logs`]);
});

test('a start that waits long says why a member refuses to run', async () => {
  jest.useFakeTimers();
  const roles = ['acceptor', 'acceptor', 'acceptor', 'proposer', 'learner'];
  const all = roles.map((role, at) => ({
    member: { role, id: at + 1 },
    refusal: at === 2 ? 'acceptor 3: another disk' : undefined,
    whyNotReady: async () => 'roster pending',
  })) as unknown as Launched[];
  const said: string[] = [];
  const patience = { readyMsMax: 12_000, say: said.push.bind(said) };
  const waiting = waitReady(ofThree(all), undefined, patience).catch(String);
  await jest.advanceTimersByTimeAsync(13_000);
  await waiting;
  expect(said).toEqual([expect.stringContaining('Still waiting'), 'acceptor 3: another disk']);
});

test.each([
  [['learner'], 60_000, 'goes on'],
  [['learner'], Infinity, 'UNAVAILABLE'],
  [['learner', 'proposer'], 60_000, 'waits'],
])('a start in which no %j is ready, with %d ms for learners: %s', async (unready, learnersMsMax, end) => {
  jest.useFakeTimers();
  const all = ['acceptor', 'acceptor', 'acceptor', 'proposer', 'learner'].map((role, at) => ({
    name: role,
    member: { role, id: at + 1 },
    whyNotReady: async () => (unready.includes(role) ? 'log "bad" is damaged' : undefined),
  })) as unknown as Launched[];
  const said: string[] = [];
  const waitsOn = learnersMsMax < Infinity ? { onLate: said.push.bind(said) } : {};
  const limits = { readyMsMax: 70_000, laggardsMsMax: 5_000, learnersMsMax, ...waitsOn };
  const patience = { ...limits, onLaggards: (missing: readonly string[]) => said.push(...missing) };
  const waiting = waitReady(ofThree(all), undefined, patience).then(
    () => 'goes on',
    (error: unknown) => (error as { code: string }).code,
  );
  await jest.advanceTimersByTimeAsync(59_000);
  expect(await Promise.race([waiting, Promise.resolve('waits')])).toBe('waits');
  await jest.advanceTimersByTimeAsync(12_000);
  expect(await Promise.race([waiting, Promise.resolve('waits')])).toBe(end);
  expect(said.filter((line) => line.includes('learner: log "bad"'))).toHaveLength(end === 'UNAVAILABLE' ? 0 : 1);
});

test.each([
  ['no standby', [1, 2, 4], 0, 'The other 2 of 3 acceptors go on'],
  ['no member whose disk is lost', [1, 2, 3, 4, 5], 5, 'The other 3 of 5 acceptors go on'],
  ['only the members if a standby refuses', [2, 3, 4], 0, 'It is no member, and 3 of 3 acceptors go on'],
])('the line about an acceptor that refuses to run counts %s', (_, ids, lost, text) => {
  const all = [1, 2, 3, 4, 5].map((id) => ({
    member: { role: 'acceptor', id },
    refusal: id === 1 ? 'refused' : undefined,
    standby: id === lost ? { isLost: true } : undefined,
  })) as unknown as Launched[];
  expect(describeRefusal(all[0]!, decidersOf(ids, 'majority'), all)).toContain(text);
});
