/** Goal: a learner that is ahead makes acceptors pause (R17). Method: real acceptors on loopback. */
import { afterEach, expect, test } from '@jest/globals';
import type { Configuration } from '#shared/membership/configuration.ts';
import { ConfigurationFinder } from '#shared/host/discovery/configuration-finder.ts';
import { freePorts } from '../../support/ports.ts';
import { until } from '../../support/until.ts';
import { firstOf } from '../../support/configurations.ts';
import { cleanUp, configOf, create, follow, proposer, start, to } from '../../support/grpc-acceptors.ts';
import type { Started } from '../../support/grpc-acceptors.ts';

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
  const ahead = { role: 'learner', configurationNumber: 2 } as const;
  const stranger = follow(to(acceptor), { header: proposer({ ...ahead, id: 9 }) });
  await until(() => stranger.errors.length > 0);
  expect(configurations.silentBecause).toBeUndefined();
  while (configurations.silentBecause === undefined) {
    const listed = follow(to(acceptor), { header: proposer({ ...ahead, id: 1 }) });
    await until(() => listed.errors.length > 0 || configurations.silentBecause !== undefined);
  }
  expect(configurations.silentBecause).toContain('learner 1 is in configuration 2');
});

test('at most four configurations are checked at once on the word of learners', async () => {
  const [one] = await formed();
  const looked = new Set<number>();
  const finder = new ConfigurationFinder(one!.acceptor.host, new Map(), () => undefined);
  const watched = (number: number): Configuration => ({
    ...firstOf(),
    id: String(number),
    get members(): Configuration['members'] {
      looked.add(number);
      return [];
    },
  });
  await Promise.all([1, 2, 3, 4, 5, 6].map((number) => finder.check(watched(number))));
  expect([...looked]).toEqual([1, 2, 3, 4]);
  await finder.check(watched(5));
  expect([...looked]).toEqual([1, 2, 3, 4, 5]);
});
