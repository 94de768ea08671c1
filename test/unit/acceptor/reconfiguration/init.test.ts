// Goal: init binds an id to the first disks once, wherever it is cut off (R5). Method: its steps against shipped acceptors.
import { expect, test } from '@jest/globals';
import { initialise } from '../../../../services/acceptor/reconfiguration/founding.ts';
import { stepInit } from '#shared/reconfiguration/init.ts';
import type { InitRecord } from '#shared/reconfiguration/init.ts';
import { Cluster } from '../../../support/reconfiguring-cluster.ts';

const IDS = [1, 2, 3];
const NEW: InitRecord = { cluster: 'c' };

async function empty(): Promise<Cluster> {
  const cluster = new Cluster();
  for (const id of IDS) await cluster.start(id);
  await cluster.run(1_000);
  return cluster;
}

const speaking = (cluster: Cluster): boolean[] => IDS.map((id) => cluster.own(id).standing.speaks);
const rosters = (cluster: Cluster): boolean[] => IDS.map((id) => initialise(cluster.own(id)).hasRoster);

test('empty acceptors wait, and say for what', async () => {
  const cluster = await empty();
  await cluster.run(20_000);
  expect(rosters(cluster)).toEqual([false, false, false]);
  expect(cluster.own(1).silentBecause).toMatch(
    /all first acceptors have empty disks.*synodctl init.*volumes.*acceptor replace.*cluster restore/,
  );
  expect(cluster.warnings.filter((fields) => 'reason' in fields)).toEqual(
    IDS.map((id) => ({ reason: cluster.own(id).silentBecause })),
  );
  // Each link of every other member repeats a refusal, so that has no advice.
  expect(() => cluster.own(1).core?.membership.admit()).toThrow(/take part: all first acceptors have empty disks$/);
});

test('no acceptor hears of the disks before the record has them', async () => {
  const cluster = await empty();
  const save = (): Promise<void> => Promise.reject(new Error('the disk is full'));
  await expect(stepInit(NEW, { ...cluster.initPorts(), save })).rejects.toThrow('the disk is full');
  await cluster.run(1_000);
  expect(rosters(cluster)).toEqual([false, false, false]);
});

test('it waits for every acceptor, and names the one that is missing', async () => {
  const cluster = await empty();
  cluster.stop(3);
  expect(await stepInit(NEW, cluster.initPorts())).toEqual({ record: NEW, waitsFor: 'acceptor 3: no connection' });
});

test('a roster that reached one acceptor reaches all, and a resumed init finishes', async () => {
  const cluster = await empty();
  const { record } = await stepInit(NEW, cluster.initPorts());
  initialise(cluster.own(2), new Map(IDS.map((id) => [id, cluster.own(id).disk])));
  await cluster.until(() => speaking(cluster).every(Boolean));
  await cluster.wipe(3);
  expect((await stepInit(record, cluster.initPorts())).record).toEqual({ ...record, isFinished: true });
});

test.each([[[3]], [IDS]])('a resumed init binds no other disks in the place of %j', async (lost) => {
  const cluster = await empty();
  const { record } = await stepInit(NEW, cluster.initPorts());
  for (const id of lost) await cluster.wipe(id);
  await expect(stepInit(record, cluster.initPorts())).rejects.toThrow(/has disk \w+, and the cluster was begun with/);
  await cluster.run(1_000);
  expect(rosters(cluster)).toEqual([false, false, false]);
});

test('an acceptor takes no roster that names another disk for it, or other acceptors', async () => {
  const cluster = await empty();
  const disks = IDS.map((id): [number, string] => [id, cluster.own(id).disk]);
  initialise(cluster.own(1), new Map([...disks, [1, 'f'.repeat(32)]]));
  initialise(cluster.own(2), new Map(disks.slice(0, 2)));
  await cluster.run(1_000);
  expect(rosters(cluster)).toEqual([false, false, false]);
});

test('it binds nothing if the acceptors list other members', async () => {
  const ports = { ...(await empty()).initPorts(), acceptors: [1, 2] };
  await expect(stepInit(NEW, ports)).rejects.toThrow('has acceptors 1, 2, 3 in its settings, and init has 1, 2');
});

test('an adopted id finishes with one acceptor that has data, and waits with none', async () => {
  const adopted: InitRecord = { ...NEW, isAdopted: true };
  const cluster = await Cluster.formed();
  for (const id of [1, 2]) cluster.stop(id);
  expect((await stepInit(adopted, cluster.initPorts())).record.isFinished).toBe(true);
  expect(await stepInit(adopted, (await empty()).initPorts())).toEqual({
    record: adopted,
    waitsFor: expect.stringContaining('only for data that exists'),
  });
});
