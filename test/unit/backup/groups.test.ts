/**
 * Goal: a backup has every store, whichever group holds it (R19), or says which one it lacks. Method: the real follower, and learners
 * in memory that show only the logs of their groups.
 */
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import type { Follower } from '../../../services/backup/follower.ts';
import { readCatalog } from '#shared/backup/catalog.ts';
import { rebuild } from '#shared/backup/restore.ts';
import { routeTo } from '#shared/backup/route.ts';
import type { Point } from '#shared/backup/route.ts';
import { withStoreAt } from '#shared/backup/store-at.ts';
import { openTarget } from '#shared/backup/target.ts';
import type { Target } from '#shared/backup/target.ts';
import { storeLog } from '#shared/kv/log.ts';
import type { Placement } from '#shared/membership/groups.ts';
import { Followed, putOf, STORE } from '../../support/followed.ts';

const ORDERS = storeLog(2);
const IN_LARGE: readonly Placement[] = [{ log: ORDERS, groups: ['large'] }];

let root: string;
let target: Target;
let cluster: Followed;
let follower: Follower;

beforeEach(async () => {
  root = mkdtempSync(join(tmpdir(), 'synod-backup-test-'));
  target = await openTarget(join(root, 'backup'));
  cluster = await Followed.open();
  cluster.learners = ['default', 'default', 'large', 'large'].map((group) => ({ group }));
  cluster.execute('stores', { create: 'orders' });
  cluster.placements = IN_LARGE;
  follower = cluster.follower(target);
  await write('a', 2);
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

async function write(key: string, rounds = 1): Promise<void> {
  for (const log of [STORE, ORDERS]) cluster.command({ requests: [putOf(key)] }, log);
  await cluster.rounds(follower, rounds);
}

async function keysOf(store: string): Promise<string> {
  return withStoreAt(await readCatalog(target), { point: 'newest', store, scratch: root }, async (found) =>
    [...found.keys()].map(({ key }) => Buffer.from(key).toString()).join(' '),
  );
}

async function placementsAt(point: Point): Promise<readonly Placement[]> {
  const catalog = await readCatalog(target);
  const route = await routeTo(catalog, point, STORE);
  return rebuild(catalog, { route, scratch: root }, ({ replay }) => replay.placements);
}

function setDown(group: string, isDown: boolean): void {
  for (const learner of cluster.learners) if (learner.group === group) learner.isDown = isDown;
}

test('each store is taken from a learner of its group, also when one of them fails', async () => {
  await write('b');
  cluster.learners[2]!.isDown = true;
  await write('c', 2);
  expect([await keysOf('default'), await keysOf('orders')]).toEqual(['a b c', 'a b c']);
  expect(follower.failure).toBeUndefined();
});

test('a move needs no new snapshot, and each point has the placements of its time', async () => {
  cluster.placements = [{ log: ORDERS, groups: ['large', 'default'] }];
  await write('b');
  const during = cluster.now;
  cluster.placements = [];
  await cluster.rounds(follower);
  expect([await placementsAt({ time: during }), await placementsAt('newest')]).toEqual([IN_LARGE, []]);
  await write('c');
  expect(await keysOf('orders')).toBe('a b c');
  expect(follower.counts).toMatchObject({ snapshots: 1, gaps: 0, failures: 0 });
});

test('no point is written while each of two groups takes a store to be in the other', async () => {
  const { restorableAt } = follower;
  cluster.placements = [...IN_LARGE, { log: STORE, groups: ['large'] }];
  for (const learner of cluster.learners.slice(2)) learner.oldPlacements = IN_LARGE;
  await write('b', 6);
  expect(follower.restorableAt).toBe(restorableAt);
  for (const learner of cluster.learners) learner.oldPlacements = undefined;
  await cluster.rounds(follower);
  expect(await keysOf('default')).toBe('a b');
});

test('while a whole group is down, no file is written or removed, and the failure names its stores', async () => {
  follower = cluster.follower(target, { keepMs: 1, snapshotMs: 3_000 });
  await write('b');
  const [files, { restorableAt }] = [readdirSync(join(root, 'backup')), follower];
  setDown('large', true);
  await write('c', 12);
  expect(follower.failure).toMatch(/store orders is not covered: no learner of group large/);
  expect([readdirSync(join(root, 'backup')), follower.restorableAt]).toEqual([files, restorableAt]);
  setDown('large', false);
  await cluster.rounds(follower);
  expect([follower.failure, follower.counts.gaps, await keysOf('orders')]).toEqual([undefined, 0, 'a b c']);
});

test('a group is not waited for once its last store is deleted', async () => {
  cluster.execute('stores', { delete: 'orders' });
  setDown('large', true);
  cluster.put('b');
  await cluster.rounds(follower);
  expect([follower.counts.failures, await keysOf('default')]).toEqual([0, 'a b']);
});
