/** Goal: a learner that can call no proposer says so. Method: the test makes the looks that a timer would, with real connections on loopback. */
import { Server, ServerCredentials, status } from '@grpc/grpc-js';
import type { sendUnaryData } from '@grpc/grpc-js';
import { afterEach, expect, jest, test } from '@jest/globals';
import { ProposerLinks } from '../../../services/learner/grpc/proposers.ts';
import { ClientError } from '#shared/client/errors.ts';
import type { MemberStatus } from '#shared/host/discovery/arrival.ts';
import type { Directory, Watcher } from '#shared/host/discovery/directory.ts';
import { Member } from '#shared/host/member.ts';
import type { MemberPorts } from '#shared/host/member.ts';
import { ProposerServiceService, ProposerServiceStatusResponse } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { silentLog } from '../../support/silent-log.ts';
import { until } from '../../support/until.ts';
import { deadAddress } from '../../support/fake-roles.ts';

const toClose: (() => void)[] = [];
afterEach(() => {
  for (const close of toClose.splice(0)) close();
});

/** A learner that knows one proposer, which is down. */
function learner() {
  const lines: string[] = [];
  const write = (_fields: unknown, message: string): number => lines.push(message);
  const plain = { towards: () => ({}) };
  const log = { ...silentLog, warn: write, info: write };
  const header = {
    cluster: 'ab'.repeat(16),
    configuration: 'cd'.repeat(8),
    role: 'learner',
    id: 1,
    incarnation: 'ef'.repeat(8),
  };
  const clock = new ManualClock();
  const ports = { header, clock, log, membership: plain, faults: plain } as unknown as MemberPorts;
  let watcher: Watcher | undefined;
  const directory = {
    members: new Map([[1, deadAddress()]]),
    watch: (given: Watcher) => (watcher = given),
    stop: () => undefined,
  } as unknown as Directory;
  const links = new ProposerLinks(directory, ports);
  links.start();
  toClose.push(() => links.close());
  const look = (times: number): void => {
    for (let done = 0; done < times; done++) links.maintain();
  };
  return { links, lines, clock, look, find: (address: string, id = 2) => watcher!.onMember(id, address) };
}

/** Takes connections. Its `Status` fails with `code`, unless that is OK. */
async function listening(code: status): Promise<{ address: string; code: status; asked: number }> {
  const server = new Server();
  const fake = { address: '', code, asked: 0 };
  server.addService(
    { status: ProposerServiceService.status },
    {
      status: (_call: unknown, answer: sendUnaryData<ProposerServiceStatusResponse>) => {
        fake.asked++;
        if (fake.code === status.OK) answer(null, ProposerServiceStatusResponse.decode(new Uint8Array(0)));
        else answer({ code: fake.code, details: 'no' });
      },
    },
  );
  const port = await new Promise<number>((resolve) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (_error, bound) => resolve(bound));
  });
  toClose.push(() => server.forceShutdown());
  fake.address = `127.0.0.1:${port}`;
  return fake;
}

test('a learner is partitioned after ten looks without a proposer, and warns once', () => {
  const { links, lines, look } = learner();
  look(9);
  expect([links.isPartitioned, lines]).toEqual([false, []]);
  look(21);
  expect([links.isPartitioned, lines]).toEqual([true, [expect.stringMatching(/^no proposer can be reached/)]]);
});

test('one proposer that answers ends that, without any write', async () => {
  const proposer = await listening(status.OK);
  const { links, lines, look, find } = learner();
  look(10);
  find(proposer.address);
  look(1);
  await until(() => !links.isPartitioned);
  look(30);
  expect([links.isPartitioned, lines.slice(1)]).toEqual([false, ['a proposer can be reached again']]);
});

test.each([
  ['a member of another role does not', status.UNIMPLEMENTED, true],
  ['one behind a cut does not', status.DEADLINE_EXCEEDED, true],
  ['a proposer that is busy does', status.RESOURCE_EXHAUSTED, false],
])('a connection counts only if a proposer answers on it: %s', async (_, code, isPartitioned) => {
  const other = await listening(code);
  const { links, lines, look, find } = learner();
  find(other.address);
  const lookUntil = (condition: () => boolean): Promise<void> => until(() => (look(1), condition()));
  await lookUntil(() => other.asked >= 40);
  expect(links.isPartitioned).toBe(isPartitioned);
  if (isPartitioned) expect(lines.at(-1)).toMatch(/^no proposer can be reached/);
  other.code = status.OK;
  await lookUntil(() => !links.isPartitioned);
});

/** A learner whose connected proposers answer its questions with these codes. */
async function askingAt(...codes: status[]) {
  const made = learner();
  const proposers = await Promise.all(codes.map(listening));
  for (const [at, { address }] of proposers.entries()) made.find(address, at + 2);
  const lookUntil = (condition: () => boolean): Promise<void> => until(() => (made.look(1), condition()));
  await lookUntil(() => proposers.every(({ asked }) => asked >= 15));
  return { ...made, proposers, lookUntil, said: () => made.lines.filter((line) => line.includes('refuse')) };
}

test.each([
  ['its settings', status.FAILED_PRECONDITION],
  ['its secret', status.PERMISSION_DENIED],
])('a learner warns once if all proposers that it reaches refuse %s, and says when that ends', async (_, code) => {
  const { links, proposers, lookUntil, said } = await askingAt(code, code);
  // Its commands are still sent, so that their errors name the reason.
  expect([links.isPartitioned, said()]).toEqual([false, [expect.stringMatching(/^all proposers that answer refuse/)]]);
  proposers[0]!.code = status.OK;
  await lookUntil(() => said().length > 1);
  expect(said().slice(1)).toEqual(['a proposer no longer refuses this learner']);
});

test('a learner does not warn of refusals while one proposer takes its calls', async () => {
  const { said } = await askingAt(status.OK, status.FAILED_PRECONDITION);
  expect(said()).toEqual([]);
});

test.each([
  ['says nothing if a later one was answered', true, false],
  ['counts otherwise (negative control)', false, true],
])('a question to a proposer that fails late %s', async (_, isAnswered, isPartitioned) => {
  const { links, clock, look, find } = learner();
  const questions: { resolve: (said: MemberStatus) => void; reject: (error: Error) => void }[] = [];
  const asked = jest.spyOn(Member.prototype, 'statusSource').mockReturnValue({
    role: 'proposer',
    id: 2,
    status: () => new Promise((resolve, reject) => questions.push({ resolve, reject })),
  });
  toClose.push(() => asked.mockRestore());
  find((await listening(status.OK)).address);
  await until(() => (look(1), questions.length >= 2));
  clock.advance(1_000);
  if (isAnswered) questions[1]!.resolve({} as MemberStatus);
  await new Promise(setImmediate);
  questions[0]!.reject(new ClientError('DEADLINE_EXCEEDED', 'late', 'none'));
  await new Promise(setImmediate);
  look(10);
  expect(links.isPartitioned).toBe(isPartitioned);
});
