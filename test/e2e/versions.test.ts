/**
 * Goal: what docs/operations.md promises of an upgrade. Method: real processes of an earlier version and of this one, replaced one by one under
 * load. Each test goes on where the one before ended.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import type { Role } from '../../deploy/local/cluster.ts';
import { messageOf } from '../../shared/base/errors.ts';
import { clientHeader } from '../../shared/client/client.ts';
import { ConfigurationServiceService as Service } from '../../shared/wire/gen/synod/v1/configuration_service.ts';
import type { PlanResponse } from '../../shared/wire/gen/synod/v1/configuration_service.ts';
import { describeWith } from '../examples/support.ts';
import { built, eventually, Harness, main, scratch } from './cluster.ts';
import { buildEarlier, earlierSources } from './earlier.ts';
import { audit, Load } from './load.ts';

jest.setTimeout(900_000);

type Version = 'earlier' | 'present';
const CALL = { timeoutMs: 60_000 };
const base64 = (text: string): string => Buffer.from(text).toString('base64');

const { path: earlier, remove } = scratch();
/** The members that run the present version. */
const upgraded = new Set<string>();
/** Keys of the store that were acknowledged. */
const keys: string[] = [];
let harness: Harness;
let load: Load;

async function startAs(version: Version, role: Role, id: number): Promise<void> {
  if (harness.cluster.pid(role, id) !== undefined) await harness.end(role, id, 'SIGTERM');
  upgraded[version === 'present' ? 'add' : 'delete'](`${role} ${id}`);
  await harness.cluster.restart(role, id);
}

/** Afterwards, proposals and writes at each learner succeed. */
async function update(version: Version, role: Role, id: number): Promise<void> {
  await startAs(version, role, id);
  await harness.cluster.ready();
  await load.grows(30);
  for (const learner of [1, 2]) {
    const key = base64(`key ${keys.length}`);
    await eventually('a key is put', async () => 'header' in (await post(learner, 'kv/put', { key, value: key })));
    keys.push(key);
  }
}

async function updateAll(version: Version, roles: readonly Role[]): Promise<void> {
  for (const role of roles)
    for (const { id } of harness.cluster.members.filter((each) => each.role === role)) await update(version, role, id);
}

async function post(learner: number, path: string, body: object): Promise<Record<string, unknown>> {
  const url = `http://${harness.member('learner', learner).etcd}/v3/${path}`;
  const response = await fetch(url, { method: 'POST', body: JSON.stringify(body) }).catch(() => undefined);
  return ((await response?.json()) ?? {}) as Record<string, unknown>;
}

async function expectNothingLost(next: string): Promise<void> {
  expect(await audit(harness, load, 30)).toEqual([]);
  for (const learner of [1, 2]) {
    const { kvs } = await post(learner, 'kv/range', { key: base64('key'), range_end: base64('kez') });
    expect((kvs as { value: string }[]).map(({ value }) => value).sort()).toEqual([...keys].sort());
  }
  load = new Load(harness, next);
}

const acceptor1 = (): ReturnType<Harness['at']> => harness.at(harness.member('acceptor', 1).grpc);

function plan(): Promise<PlanResponse> {
  const request = { header: clientHeader(), replace: [], add: [], remove: [], quorum: 'sizes:3,2,3' };
  return acceptor1().unary(Service.plan, request, CALL);
}

function change({ successor }: PlanResponse): Promise<unknown> {
  return acceptor1().unary(Service.change, { header: clientHeader(), successor, ifReached: false }, CALL);
}

/** A member that is ready may not have reached acceptor 1 yet. */
async function refusesPlansFor(members: string): Promise<void> {
  const words = `runs as ${members}: upgrade all members first`;
  const ask = (): Promise<string> => plan().then(() => 'it is planned', messageOf);
  let said = await ask();
  for (let tries = 0; tries < 60 && !said.includes(words); tries++) said = await setTimeout(500).then(ask);
  expect(said).toContain(words);
}

describeWith(earlierSources(), 'two versions', () => {
  beforeAll(async () => {
    await built();
    buildEarlier(earlier);
    harness = await Harness.start({
      roleCommand: (role, id) => ({
        command: process.execPath,
        arguments: [upgraded.has(`${role} ${id}`) ? main(role) : join(earlier, 'dist', 'services', role, 'main.js')],
      }),
    });
    load = new Load(harness, 'forwards');
  });
  afterAll(async () => {
    await (harness as Harness | undefined)?.stop();
    remove();
  });

  let planned: PlanResponse;

  test('a rolling update loses nothing, and no change is planned until its end', async () => {
    await load.grows(30);
    await update('present', 'acceptor', 1);
    await refusesPlansFor('acceptor 2, acceptor 3, learner 1, learner 2, proposer 1, proposer 2');
    for (const id of [2, 3]) await update('present', 'acceptor', id);
    await update('present', 'learner', 1);
    expect(await post(1, 'cluster/member/add', { peerURLs: ['http://new:2380'] })).toMatchObject({
      message: 'etcdserver: not all learners are known to be upgraded',
    });
    await update('present', 'learner', 2);
    await update('present', 'proposer', 1);
    await refusesPlansFor('proposer 2');
    await update('present', 'proposer', 2);
    planned = await plan();
    await expectNothingLost('back');
  });

  test('a change that was planned is refused once a member has gone back', async () => {
    for (const role of ['acceptor', 'learner'] as const) {
      await update('earlier', role, 2);
      await refusesPlansFor(`${role} 2`);
      await expect(change(planned)).rejects.toThrow(`runs as ${role} 2: upgrade all members first`);
      await update('present', role, 2);
    }
  });

  test('all go back, acceptors first, and forwards again, proposers first', async () => {
    await updateAll('earlier', ['acceptor', 'learner', 'proposer']);
    await expectNothingLost('again');
    await updateAll('present', ['proposer', 'learner', 'acceptor']);
    await expectNothingLost('changed');
  });

  test('after a change, a member of the earlier version is refused, hears why, and harms nothing', async () => {
    // So that it can run alone.
    for (const { role, id } of harness.cluster.members)
      if (!upgraded.has(`${role} ${id}`)) await update('present', role, id);
    await change(await plan());
    await load.grows(30);
    for (const role of ['proposer', 'learner'] as const) {
      const from = harness.logLength(role, 2);
      await startAs('earlier', role, 2);
      const words = `${role} 2 runs an earlier version of Synod`;
      await eventually(words, () => JSON.stringify(harness.logLines(role, 2, from)).includes(words));
      await update('present', role, 2);
    }
    const folder = harness.member('acceptor', 3).data!;
    const names = (): string[] => readdirSync(folder).filter((name) => !name.startsWith('lock.'));
    const files = (): unknown => [names().sort(), readFileSync(join(folder, 'identity.json'), 'utf8')];
    await harness.end('acceptor', 3, 'SIGTERM');
    const before = files();
    await startAs('earlier', 'acceptor', 3);
    await harness.cluster.ended('acceptor', 3);
    expect(harness.cluster.lastEnd('acceptor', 3)).toContain('the data folder has format 2');
    expect(files()).toEqual(before);
    await update('present', 'acceptor', 3);
    await expectNothingLost('last');
  });
});
