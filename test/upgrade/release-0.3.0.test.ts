/**
 * Goal: a killed folder, a backup and a snapshot of 0.3.0 open whole in this build.
 * Method: real processes on a copy, reached only through etcd's API and synodctl, against what 0.3.0 answered (released/0.3.0-killed.sh).
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { Cluster } from '../../services/local/cluster.ts';
import { built, Harness, main, runToEnd, synodctl } from '../support/cluster.ts';
import { Folder } from '../support/released.ts';
import { ALL_KEYS, base64, Gateway, plain } from './gateway.ts';
import type { Range } from './gateway.ts';
import { contentsOf } from './state.ts';

/** The output of etcdctl, which has numbers where the gateway has text. */
interface Listing {
  readonly revision: number;
  readonly kvs: readonly object[];
}

const LEARNERS = [1, 2, 3];
const [SECOND, THIRD] = [1, 2];

let folder: Folder;
let beforeLogin: Listing;

const pathOf = (name: string): string => join(folder.path, name);
const expected = (name: string): string => readFileSync(pathOf(`expected/${name}`), 'utf8');

beforeAll(async () => {
  await built();
  folder = new Folder('0.3.0-killed.tgz');
  beforeLogin = JSON.parse(expected('before-login.json')) as Listing;
});
afterAll(() => folder.remove());

async function listingOf(store: Gateway): Promise<Listing> {
  const { header, kvs = [] } = await store.call<Range>('kv/range', ALL_KEYS);
  const asNumbers = kvs.map(({ key, value, ...numbers }) => ({
    key,
    value,
    ...Object.fromEntries(Object.entries(numbers).map(([name, text]) => [name, Number(text)])),
  }));
  return { revision: Number(header.revision), kvs: asNumbers };
}

const rootAt = async (cluster: Cluster, learner: number): Promise<Gateway> =>
  (await Gateway.of(cluster, learner)).as('root', 'rootpw');

/** Runs a command that must succeed, and returns the objects that it prints. */
async function json(cluster: Cluster, ...args: string[]): Promise<unknown[]> {
  const { code, out, err } = await synodctl(cluster.portBase, [...args, '--json']);
  expect({ code, err, out }).toMatchObject({ code: 0, err: '' });
  return out
    .trim()
    .split('\n')
    .map((line): unknown => JSON.parse(line));
}

/** What the folder and a cluster from the backup have in common. */
function testContents(cluster: () => Cluster): void {
  test('the log, the decree, the counter and the list of stores are there', async () => {
    const values = ['one', 'two', 'Grüße 世界'].map((value) => ({ value }));
    expect(await json(cluster(), 'log', '--log', 'orders')).toMatchObject(values);
    expect(await json(cluster(), 'log', '--log', 'primary')).toMatchObject([{ value: 'node-1' }]);
    expect(await json(cluster(), 'counter', 'get', 'visits')).toMatchObject([{ value: 3 }]);
    expect(await json(cluster(), 'store', 'list')).toMatchObject([
      { name: 'default' },
      { name: 'second', keepRevisions: 1_000 },
      { name: 'third' },
    ]);
  });

  test('the lease, the passwords and the rights are there', async () => {
    const { leases, users } = await contentsOf(await rootAt(cluster(), 1));
    expect(Object.values(leases)).toEqual([{ grantedTTL: '315360000', keys: ['leased'] }]);
    expect(users).toEqual({ ann: ['readers'], root: ['root'] });
    const anonymous = await Gateway.of(cluster(), 2);
    await expect(anonymous.get('config/a')).rejects.toThrow('user name is empty');
    const ann = await anonymous.as('ann', 'annpw');
    expect(await ann.get('config/a')).toBe('1');
    await expect(ann.get('greeting')).rejects.toThrow('permission denied');
  });
}

describe('the killed folder', () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await folder.start();
  });

  testContents(() => cluster);

  test.each(LEARNERS)('learner %i answers as 0.3.0 did, with every acknowledged write', async (learner) => {
    expect(await listingOf(await rootAt(cluster, learner))).toEqual(beforeLogin);
    expect(await listingOf(await Gateway.of(cluster, learner, THIRD))).toEqual(JSON.parse(expected('third.json')));
    const second = await Gateway.of(cluster, learner, SECOND);
    const { kvs = [] } = await second.call<Range>('kv/range', ALL_KEYS);
    const acknowledged = expected('acknowledged').trim().split('\n');
    expect(acknowledged).toHaveLength(80);
    expect(kvs.map(({ key, mod_revision }) => `${plain(key)} ${mod_revision}`)).toEqual(
      expect.arrayContaining(['other 2', ...acknowledged]),
    );
  });

  test('old revisions can be read and watched', async () => {
    const root = await rootAt(cluster, 3);
    const greetings = await Promise.all([2, 3, 4].map((revision) => root.get('greeting', revision)));
    expect(greetings).toEqual(['hello', 'bonjour', 'hallo']);
    expect([await root.get('many/60/100', 69), await root.get('many/60/100', 70)]).toEqual(['v', undefined]);
    const events = await root.events(2, beforeLogin.revision);
    const deletions = events.filter(({ type }) => type === 'DELETE');
    expect([events.length - deletions.length, deletions.length]).toEqual([6_008, 6_001]);
  });

  test('new writes go on at the next revision, and survive a restart', async () => {
    const root = await rootAt(cluster, 1);
    expect(await root.put('greeting', 'hej')).toBe(beforeLogin.revision + 1);
    await json(cluster, 'propose', '--log', 'orders', 'four');
    const before = await listingOf(root);
    expect(before.kvs).toContainEqual(
      expect.objectContaining({ value: base64('hej'), create_revision: 2, version: 4 }),
    );
    cluster = await folder.start();
    for (const learner of LEARNERS) expect(await listingOf(await rootAt(cluster, learner))).toEqual(before);
    expect((await json(cluster, 'log', '--log', 'orders')).slice(3)).toMatchObject([{ value: 'four' }]);
    await cluster.stop();
  });
});

describe('the backup, restored as a new cluster', () => {
  let harness: Harness;
  beforeAll(async () => {
    const restored = await runToEnd([main('cli'), 'backup', 'restore', pathOf('backup'), '--into', pathOf('restored')]);
    expect(restored).toMatchObject({ code: 0, err: '' });
    harness = await Harness.start({ data: pathOf('restored') });
  });
  afterAll(() => harness.stop());

  test('it is sound', async () => {
    const verified = await runToEnd([main('cli'), 'backup', 'verify', pathOf('backup')]);
    expect(verified).toMatchObject({ code: 0, out: expect.stringContaining('The backup is sound.') });
  });

  testContents(() => harness.cluster);

  test('all stores have their keys with their revisions, and go on above them', async () => {
    const { revision, kvs } = await listingOf(await rootAt(harness.cluster, 2));
    expect(kvs).toEqual(beforeLogin.kvs);
    expect(revision).toBeGreaterThan(beforeLogin.revision);
    expect(await (await Gateway.of(harness.cluster, 2, SECOND)).get('other')).toBe('store');
    expect((await listingOf(await Gateway.of(harness.cluster, 2, THIRD))).kvs).toEqual(beforeLogin.kvs);
  });
});

describe('restored into a running cluster', () => {
  let harness: Harness;
  beforeAll(async () => {
    harness = await Harness.start();
  });
  afterAll(() => harness.stop());

  test('the snapshot brings back its keys with their revisions, and its lease', async () => {
    await json(harness.cluster, 'snapshot', 'restore', pathOf('store.snapshot'));
    const store = await Gateway.of(harness.cluster, 2);
    expect((await listingOf(store)).kvs).toEqual(beforeLogin.kvs);
    expect(Object.values((await contentsOf(store)).leases)).toEqual([{ grantedTTL: '315360000', keys: ['leased'] }]);
  });

  test('the backup brings back an earlier revision', async () => {
    await json(harness.cluster, 'backup', 'restore', pathOf('backup'), '--revision', '3', '--into-store', 'earlier');
    expect((await listingOf(await Gateway.of(harness.cluster, 2, 1))).kvs).toEqual([
      { key: base64('greeting'), value: base64('bonjour'), create_revision: 2, mod_revision: 3, version: 2 },
    ]);
  });
});
