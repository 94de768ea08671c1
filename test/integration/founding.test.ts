/**
 * Goal: empty acceptors ask the learners before they form a cluster, and wait until enough have answered. A learner that is ahead makes them
 * pause (R17).
 * Method: real acceptors on loopback. The learner is a server that only answers `Status`.
 */
import { Server, ServerCredentials } from '@grpc/grpc-js';
import type { sendUnaryData } from '@grpc/grpc-js';
import { afterEach, expect, test } from '@jest/globals';
import type { Configuration } from '../../shared/paxos/membership/configuration.ts';
import { Hearsay } from '../../shared/platform/discovery/hearsay.ts';
import { writeConfiguration } from '../../shared/wire/codec/configuration.ts';
import { writeHeader } from '../../shared/wire/codec/header.ts';
import { Process } from '../../shared/wire/gen/synod/v1/common.ts';
import type { Header } from '../../shared/wire/gen/synod/v1/common.ts';
import { LearnerServiceService, LearnerServiceStatusResponse } from '../../shared/wire/gen/synod/v1/learner_service.ts';
import { freePorts } from '../support/ports.ts';
import { until } from '../support/until.ts';
import { firstOf, nextOf } from '../unit/configurations/support.ts';
import { cleanUp, cleanups, configOf, follow, LEARNER_DISK, proposer, start, to } from './acceptor-support.ts';
import type { Started } from './acceptor-support.ts';

afterEach(cleanUp);

/** Three empty acceptors, and one learner that answers with this status. A call for which there is none is never answered. */
async function empty(statusNow: (asker?: number) => LearnerServiceStatusResponse | undefined): Promise<Started[]> {
  const server = new Server();
  const answer = (call: { request: { header?: Header } }, done: sendUnaryData<LearnerServiceStatusResponse>): void => {
    const status = statusNow(call.request.header?.id);
    if (status !== undefined) done(null, status);
  };
  server.addService({ status: LearnerServiceService.status }, { status: answer });
  const port = await new Promise<number>((resolve) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (_error, bound) => {
      resolve(bound);
    });
  });
  cleanups.push(() => {
    server.forceShutdown();
  });
  const addresses = (await freePorts(3)).map((each) => `127.0.0.1:${each}`);
  const all = { acceptors: addresses.map((each, at) => `${at + 1}=${each}`).join(), learners: `1=127.0.0.1:${port}` };
  return Promise.all(
    addresses.map((listen, at) => start(configOf({ ...all, id: String(at + 1), listen, http: '127.0.0.1:0' }))),
  );
}

function statusWith(later?: Configuration): LearnerServiceStatusResponse {
  return {
    ...LearnerServiceStatusResponse.decode(Buffer.alloc(0)),
    header: writeHeader(proposer({ role: 'learner', id: 1 })),
    disk: Buffer.from(LEARNER_DISK, 'hex'),
    process: { ...Process.decode(Buffer.alloc(0)), configuration: later && writeConfiguration(later) },
  };
}

test('a learner that knows a later configuration keeps empty acceptors from forming a cluster', async () => {
  const [one] = await empty(() => statusWith(nextOf(firstOf(), [1, 2, 3])));
  const { configurations } = one!.acceptor;
  await until(() => configurations.silentBecause?.includes('has named') !== false);
  expect(configurations.silentBecause).toMatch(/learner 1 has named configuration 2 .*start all acceptors again/);
});

test.each([1, 2])(
  'learner %i, at the address of learner 1, keeps them from forming one if it knows the first roster',
  async (id) => {
    const header = writeHeader(proposer({ role: 'learner', id, origin: firstOf().origin }));
    const [one] = await empty(() => ({ ...statusWith(), header }));
    const { configurations } = one!.acceptor;
    await until(() => configurations.silentBecause?.includes('has learned') !== false);
    expect(configurations.silentBecause).toContain(
      `learner ${id} has learned from other disks, so no new cluster is formed`,
    );
  },
);

test('a learner that has logs but has lost its roster keeps them from forming one', async () => {
  const [one] = await empty(() => ({ ...statusWith(), logs: 1 }));
  const { configurations } = one!.acceptor;
  await until(() => configurations.silentBecause?.includes('has learned') !== false);
  expect(configurations.silentBecause).toContain('learner 1 has learned from other disks');
});

test('an objection that only the last acceptor hears keeps them from forming one', async () => {
  const header = writeHeader(proposer({ role: 'learner', id: 1, origin: firstOf().origin }));
  const [one] = await empty((asker) => (asker === 3 ? { ...statusWith(), header } : statusWith()));
  const { configurations } = one!.acceptor;
  await until(() => configurations.silentBecause?.includes('has learned') !== false);
  expect(configurations.silentBecause).toMatch(/acceptor 3: .*learner 1 has learned from other disks/);
});

test('an empty learner that answers at the address of another does not count for that one', async () => {
  const [one] = await empty(() => ({ ...statusWith(), header: writeHeader(proposer({ role: 'learner', id: 2 })) }));
  const { configurations } = one!.acceptor;
  await until(() => configurations.silentBecause?.includes('when enough learners have answered') !== false);
  expect(configurations.silentBecause).toContain('when enough learners have answered');
});

test('a learner that does not answer keeps them waiting, and they form a cluster once it has', async () => {
  let answers = false;
  const started = await empty(() => (answers ? statusWith() : undefined));
  const { configurations } = started[0]!.acceptor;
  await until(() => configurations.silentBecause?.includes('when enough learners have answered') !== false);
  expect(configurations.silentBecause).toContain('when enough learners have answered');
  answers = true;
  await until(() => started.every(({ acceptor }) => acceptor.configurations.silentBecause === undefined));
  expect(started.flatMap(({ refusals }) => refusals)).toEqual([]);
});

test('a listed learner that names a later configuration makes an acceptor pause, and another one does not', async () => {
  const { acceptor } = (await empty(() => statusWith()))[0]!;
  const { configurations } = acceptor;
  await until(() => configurations.silentBecause === undefined);
  const ahead = { role: 'learner', configurationNumber: 2, origin: configurations.history[0]!.origin } as const;
  const stranger = follow(to(acceptor), { header: proposer({ ...ahead, id: 9 }) });
  await until(() => stranger.errors.length > 0);
  expect(configurations.silentBecause).toBeUndefined();
  while (configurations.silentBecause === undefined) {
    const listed = follow(to(acceptor), { header: proposer({ ...ahead, id: 1 }) });
    await until(() => listed.errors.length > 0 || configurations.silentBecause !== undefined);
  }
  expect(configurations.silentBecause).toContain('learner 1 is in configuration 2');
});

test('one acceptor alone gives no origin to a new proposer or learner: its disk may be left over', async () => {
  const addresses = (await freePorts(3)).map((each) => `127.0.0.1:${each}`);
  const acceptors = addresses.map((each, at) => `${at + 1}=${each}`).join();
  const startAt = (at: number, disk?: Started['disk']): Promise<Started> =>
    start(configOf({ acceptors, id: String(at + 1), listen: addresses[at]!, http: '127.0.0.1:0' }), disk);
  const before = await Promise.all([0, 1, 2].map((at) => startAt(at)));
  const all = before.map(({ acceptor }) => acceptor.configurations);
  await until(() => all.every(({ standing }) => standing.speaks));
  const { successor } = await all[0]!.changes.plan({ quorum: 'sizes:3,2' });
  const later = await all[0]!.changes.change(successor, 'a test');
  await until(() => all.every(({ standing }) => standing.number === 2 && standing.isComplete));
  for (const { acceptor } of before) await acceptor.stop(0);

  const { acceptor } = await startAt(0, before[0]!.disk);
  const refusal = async (origin?: string): Promise<string | undefined> => {
    const stream = follow(to(acceptor), { header: proposer({ role: 'learner', configurationNumber: 1, origin }) });
    await until(() => stream.errors.length + stream.configurations.length > 0);
    return stream.errors[0]?.message;
  };
  const isConfirmed = async (origin?: string): Promise<boolean> => {
    const named: Configuration[] = [];
    await new Hearsay(
      acceptor.host,
      new Map(),
      () => origin,
      (each) => named.push(each),
    ).check(later);
    return named.length > 0;
  };
  // On a busy machine, a question can be late.
  const untilConfirmed = async (origin?: string): Promise<void> => {
    for (let tries = 0; !(await isConfirmed(origin)); tries++) expect(tries).toBeLessThan(30);
  };
  expect(await refusal()).toContain('cannot vouch for it');
  expect(await refusal(later.origin)).toBeUndefined();
  await untilConfirmed(later.origin);
  expect(await isConfirmed()).toBe(false);

  await startAt(1, before[1]!.disk);
  await until(() => acceptor.configurations.standing.speaks);
  expect(await refusal()).toBeUndefined();
  await untilConfirmed();
}, 120_000);

test('at most four configurations are checked at once on the word of learners', async () => {
  const [one] = await empty(() => statusWith());
  const looked = new Set<number>();
  const hearsay = new Hearsay(
    one!.acceptor.host,
    new Map(),
    () => undefined,
    () => undefined,
  );
  const watched = (number: number): Configuration => ({
    ...firstOf(),
    id: String(number),
    get members(): Configuration['members'] {
      looked.add(number);
      return [];
    },
  });
  await Promise.all([1, 2, 3, 4, 5, 6].map((number) => hearsay.check(watched(number))));
  expect([...looked]).toEqual([1, 2, 3, 4]);
  await hearsay.check(watched(5));
  expect([...looked]).toEqual([1, 2, 3, 4, 5]);
});
