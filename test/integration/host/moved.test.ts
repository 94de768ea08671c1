/**
 * Goal: a member that comes back at another address while names are cached is not ready before the others have found it, so that a
 * rolling restart never takes the next one too early. Method: real gRPC in one process; the cache is emptied by the test.
 */
import { connect, createServer } from 'node:net';
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { Member } from '#shared/host/member.ts';
import { CachedNames } from '../../support/cached-names.ts';
import { InProcessCluster } from '../../support/proposer.ts';
import { until } from '../../support/until.ts';
import { getPage } from '../../support/page.ts';

const nameOf = (role: string, id: number): string => `${role}-${id}.test`;

let names: CachedNames;
let cluster: InProcessCluster;
beforeEach(async () => {
  names = new CachedNames();
  for (const role of ['acceptors', 'proposers', 'learners'])
    for (const id of [1, 2, 3]) names.set(nameOf(role, id), '127.0.0.1');
  cluster = await InProcessCluster.startAll({ hostOf: nameOf });
});
afterEach(async () => {
  jest.restoreAllMocks();
  await cluster.end();
  names.restore();
  expect(cluster.fatals).toEqual([]);
});

/** What `/readyz` says of acceptor 3. */
async function readiness(): Promise<string> {
  const { http = '' } = cluster.acceptors.get(3) ?? {};
  return (await getPage(`http://${http}/readyz?verbose`)).text();
}

async function untilReadiness(holds: (text: string) => boolean): Promise<void> {
  for (let text = await readiness(); !holds(text); text = await readiness())
    await new Promise((resolve) => setTimeout(resolve, 20));
}

test('an acceptor that moved is ready once another acceptor, and every proposer and learner, has found it', async () => {
  await untilReadiness((text) => text.endsWith('\nok\n'));
  await cluster.stopAcceptor(3);
  names.set(nameOf('acceptors', 3), '127.0.0.3');
  await cluster.startAcceptor(3, '127.0.0.3');
  await untilReadiness((text) => text.includes('has stored start 2') && /\[-\] found: acceptor \d reaches/.test(text));
  // All others still dial where it was: without this check it would be ready now.
  const { sessions, followers } = cluster.acceptors.get(3)!;
  expect([sessions.size, followers.size]).toEqual([0, 0]);
  names.expire();
  await untilReadiness((text) => text.endsWith('\nok\n'));
  expect([sessions.size, followers.size]).toEqual([2, 1]);
});

test('acceptors that find one another at the wrong addresses take part once the names are right', async () => {
  const ids = [1, 2, 3];
  const ports = ids.map((id) => Number(cluster.acceptors.get(id)!.address.split(':')[1]));
  for (const id of ids) await cluster.stopAcceptor(id);
  // Pods have one port and swap their hosts. Here the ports differ, so each one at a stale host leads to the next acceptor.
  const stale = ports.map((port, at) =>
    createServer((caller) => {
      const next = connect(ports[(at + 1) % 3]!, '127.0.0.1');
      caller.on('error', () => next.destroy()).pipe(next);
      next.on('error', () => caller.destroy()).pipe(caller);
    }).listen(port, '127.0.0.9'),
  );
  try {
    for (const id of ids) names.set(nameOf('acceptors', id), '127.0.0.9');
    names.expire();
    await Promise.all(ids.map((id) => cluster.startAcceptor(id)));
    await untilReadiness((text) => /acceptor \d answers at .* \(by --acceptors, or for a change\)/.test(text));
    for (const id of ids) names.set(nameOf('acceptors', id), '127.0.0.1');
    names.expire();
    await untilReadiness((text) => text.includes('[+] member'));
  } finally {
    for (const server of stale) server.close();
  }
});

/**
 * A proposer that starts does not wait for one that answers late or is not ready. On a busy machine, the first of a role can be either for a moment. So
 * while it runs, a question to it is repeated until it answers that it is ready.
 */
function waitForAnswersOfFirst(role: 'proposer' | 'learner'): void {
  const { statusSource } = Member.prototype as { statusSource: (this: Member) => ReturnType<Member['statusSource']> };
  jest.spyOn(Member.prototype, 'statusSource').mockImplementation(function (this: Member) {
    const real = statusSource.call(this);
    if (real.role !== role || real.id !== 1) return real;
    const status: typeof real.status = async (timeoutMs) => {
      while (cluster.proposers.has(1) && !this.connection.isClosed) {
        const said = await real.status(timeoutMs).catch(() => undefined);
        if (said?.process?.notReady.length === 0) return said;
        await new Promise((resolve) => setTimeout(resolve, 20));
      }
      return real.status(timeoutMs);
    };
    return { ...real, status };
  });
}

test('a proposer that moved is ready once the other one has found it, and at once where the other one is gone', async () => {
  waitForAnswersOfFirst('proposer');
  const first = cluster.proposers.get(1)!;
  const reaches = (): boolean | undefined => first.links.peers.links().find(({ id }) => id === 2)?.connected;
  await cluster.killProposer(2);
  await until(() => reaches() === false);
  names.set(nameOf('proposers', 2), '127.0.0.3');
  const second = await cluster.startProposer(2, {}, '127.0.0.3');
  await until(
    () =>
      second.notReady().join() ===
      'found: proposer 1 does not reach this start yet, maybe because its old address is cached',
  );
  expect(reaches()).toBe(false);
  names.expire();
  await until(() => second.notReady().length === 0);
  await until(() => reaches() === true);

  await cluster.killProposer(2);
  await until(() => reaches() === false);
  names.set(nameOf('proposers', 2), '127.0.0.4');
  const third = await cluster.startProposer(2, {}, '127.0.0.4');
  await until(() => third.notReady().join().startsWith('found: proposer 1'));
  await cluster.killProposer(1);
  await until(() => third.notReady().length === 0);
});

test('a proposer that moved is ready only once a learner with another cache has found it, too', async () => {
  const ownName = 'as-the-learner-has-it.test';
  names.set(ownName, '127.0.0.1');
  await cluster.stopLearner();
  await cluster.startLearner({
    proposers: `1=${cluster.addressOf(1)},2=${ownName}:${cluster.addressOf(2).split(':')[1]}`,
  });
  await until(() => cluster.learner.host.notReady().length === 0);
  waitForAnswersOfFirst('learner');
  await cluster.killProposer(2);
  names.set(nameOf('proposers', 2), '127.0.0.3');
  names.expire();
  const second = await cluster.startProposer(2, {}, '127.0.0.3');
  await until(() => /^$|^found: learner/.test(second.notReady().join()));
  // If proposer 1 went next, the learner would have nobody to write to.
  expect(second.notReady()).toEqual([expect.stringContaining('learner 1 does not reach this start yet')]);
  names.set(ownName, '127.0.0.3');
  names.expire();
  await until(() => second.notReady().length === 0);
});
