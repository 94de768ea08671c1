/** Acceptors on real processes lose their disks and are replaced, under load (R17). */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { clientHeader } from '#shared/client/client.ts';
import { connect } from '#shared/client/index.ts';
import { ConfigurationServiceService as Service } from '#shared/wire/gen/synod/v1/configuration_service.ts';
import type { GetResponse } from '#shared/wire/gen/synod/v1/configuration_service.ts';
import { built, eventually, Harness, synodctl } from '../../support/cluster.ts';
import { audit, Load } from '../../support/load.ts';

const TEST_MS = 600_000;
let harness: Harness;

beforeAll(async () => {
  await built();
  harness = await Harness.start({ faults: true, roleArguments: { acceptor: ['--replace-after', '1s'] } });
}, TEST_MS);
afterAll(() => harness.stop(), TEST_MS);

function get(acceptor: number): Promise<GetResponse | undefined> {
  const at = harness.at(harness.member('acceptor', acceptor).grpc);
  return at.unary(Service.get, { header: clientHeader() }, { timeoutMs: 5_000 }).catch(() => undefined);
}

async function loseDisk(acceptor: number): Promise<void> {
  await harness.end('acceptor', acceptor);
  rmSync(harness.member('acceptor', acceptor).data!, { recursive: true });
  await harness.cluster.restart('acceptor', acceptor);
}

function allComplete(number: number): Promise<unknown> {
  return eventually(`all acceptors are complete in configuration ${number}`, async () => {
    const all = await Promise.all([1, 2, 3].map(get));
    return all.every((each) => each?.standing?.number === number && each.standing.complete && each.standing.speaks);
  });
}

test(
  'all three disks are lost one after the other, nobody acts, and nothing that was acknowledged is lost',
  async () => {
    const { cluster } = harness;
    const client = connect({ proposers: cluster.addresses('proposer'), timeoutMs: 120_000 });
    harness.onStop(() => client.close());
    await client.decide('idle', Buffer.from('first'));
    const load = new Load(harness, 'busy');
    for (const acceptor of [3, 1, 2]) {
      await load.grows(100);
      const { number } = (await get(acceptor))!.standing!;
      await loseDisk(acceptor);
      await allComplete(number + 1);
    }
    await load.grows(100);
    expect(await audit(harness, load, 400)).toEqual([]);
    const { value } = await client.decide('idle', Buffer.from('second'));
    expect(Buffer.from(value).toString()).toBe('first');
    expect((await get(1))?.history.map(({ change }) => change)).toEqual(['', 'replace 3', 'replace 1', 'replace 2']);
  },
  TEST_MS,
);

test(
  'after that, every role starts again with the settings of the first configuration (history 14)',
  async () => {
    const load = new Load(harness, 'again');
    for (const { role, id } of harness.cluster.members) {
      await harness.end(role, id);
      await harness.back(role, id);
      await load.grows(20);
    }
    expect(await audit(harness, load, 100)).toEqual([]);
  },
  TEST_MS,
);

test.each(['proposer', 'learner'] as const)(
  'a spare waits while a %s does not reach it, and not while that one is down',
  async (role) => {
    let { number } = (await get(1))!.standing!;
    const cut = await synodctl(harness.cluster.portBase, ['fault', 'partition', `${role}-2`, 'from', 'acceptor-3']);
    expect(cut.code).toBe(0);
    const log = join(harness.folder, 'logs', 'acceptor-1.log');
    const isChanged = async (): Promise<boolean> => ((await get(1))?.standing?.number ?? 0) > number;
    const saysWhy = (from: number): boolean => readFileSync(log).includes(`${role} 2 does not reach acceptor 3`, from);
    // If the machine stalls, that member answers too late, and counts as down.
    for (let tries = 1; ; tries++) {
      const from = readFileSync(log).length;
      await loseDisk(3);
      await eventually('acceptor 1 says why it waits', async () => saysWhy(from) || (await isChanged()));
      if (!(await isChanged())) break;
      expect(tries).toBeLessThan(5);
      await allComplete(++number);
    }
    await harness.end(role, 2);
    await allComplete(number + 1);
    await harness.back(role, 2);
  },
  TEST_MS,
);

test(
  'a learner that reaches no acceptor at all does not keep a spare waiting',
  async () => {
    const { number } = (await get(1))!.standing!;
    const { portBase } = harness.cluster;
    expect((await synodctl(portBase, ['fault', 'partition', 'learner-2', 'from', 'acceptors'])).code).toBe(0);
    await loseDisk(3);
    await allComplete(number + 1);
    expect((await synodctl(portBase, ['fault', 'heal'])).code).toBe(0);
  },
  TEST_MS,
);

test(
  'if all members then lose their disks at once, they form no empty cluster under the same id',
  async () => {
    const { cluster } = harness;
    for (const { role, id } of cluster.members) await harness.end(role, id);
    for (const { data } of cluster.members) if (data !== undefined) rmSync(data, { recursive: true });
    // They know it without a word from the learners.
    for (const acceptor of [1, 2, 3]) await cluster.restart('acceptor', acceptor);
    await expect(cluster.ready()).rejects.toThrow('all first acceptors have empty disks');
  },
  TEST_MS,
);
