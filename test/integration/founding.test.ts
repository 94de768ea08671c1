/** Goal: a learner that is ahead makes acceptors pause (R17). Method: real acceptors on loopback. */
import { afterEach, expect, test } from '@jest/globals';
import type { Configuration } from '../../shared/paxos/membership/configuration.ts';
import { Hearsay } from '../../shared/platform/discovery/hearsay.ts';
import { freePorts } from '../support/ports.ts';
import { until } from '../support/until.ts';
import { firstOf } from '../unit/configurations/support.ts';
import { cleanUp, cleanups, configOf, create, follow, proposer, start, to } from './acceptor-support.ts';
import type { Started } from './acceptor-support.ts';

afterEach(cleanUp);

/** Three acceptors that speak, and list learner 1. */
async function formed(): Promise<Started[]> {
  const addresses = (await freePorts(3)).map((each) => `127.0.0.1:${each}`);
  const all = { acceptors: addresses.map((each, at) => `${at + 1}=${each}`).join(), learners: '1=127.0.0.1:1' };
  const started = await Promise.all(
    addresses.map((listen, at) => start(configOf({ ...all, id: String(at + 1), listen, http: '127.0.0.1:0' }))),
  );
  await create(started);
  return started;
}

test('a listed learner that names a later configuration makes an acceptor pause, and another one does not', async () => {
  const { acceptor } = (await formed())[0]!;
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
  await create(before);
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
  const [one] = await formed();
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
