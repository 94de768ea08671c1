/** `synodctl kv undo --from`: a backup in a folder gives the keys that a store on a log in memory has lost. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { isoTime } from '#shared/backup/catalog.ts';
import { openTarget } from '#shared/backup/target.ts';
import { storeIdOf } from '#shared/host/store-ids.ts';
import { Followed, STORE } from '../support/followed.ts';
import { LocalStore } from '../support/local-store.ts';
import { synodctl } from '../support/synodctl.ts';
import type { Result } from '../support/synodctl.ts';

let folder: string;
let store: LocalStore;
let followed: Followed;
/** Before `a/3` was put. */
let time: string;

const kv = (...args: string[]): Promise<Result> => synodctl(store.address, ['kv', ...args]);
const undo = (...args: string[]): Promise<Result> =>
  kv('undo', '--yes', '--from', join(folder, 'backup'), '--scratch', join(folder, 'scratch'), ...args);
const listed = async (): Promise<string[]> => (await kv('get', '', '--prefix')).out;

beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'synod-undo-'));
  mkdirSync(join(folder, 'scratch'));
  [store, followed] = [await LocalStore.start(), await Followed.open()];
  store.served.identity = { ...store.served.identity, cluster: storeIdOf(followed.cluster, STORE) };
  const follower = followed.follower(await openTarget(join(folder, 'backup'), {}));
  followed.put('a', 'a/1', 'a/2', 'a0');
  await followed.rounds(follower, 3);
  time = isoTime(followed.now);
  followed.put('a/3');
  await followed.rounds(follower, 2);
  for (const key of ['a/2', 'a/4']) await kv('put', key, 'bad');
});
afterEach(async () => {
  await store.stop();
  rmSync(folder, { recursive: true });
});

test('brings a prefix back as of a time or a revision, and leaves no copy behind', async () => {
  expect((await undo('--prefix', 'a/', '--to', time)).out.slice(0, -1)).toEqual([
    expect.stringMatching(/^from the backup: revision 5, as of 2027-01-05T09:00:0[123]/),
    ...['create\ta/1', 'change\ta/2', 'delete\ta/4', '1 to create, 1 to change, 1 to delete'],
  ]);
  expect(await listed()).toEqual(['a/1\tof a/1', 'a/2\tof a/2']);
  await undo('--all', '--to', '6');
  expect(await listed()).toEqual(['a', 'a/1', 'a/2', 'a/3', 'a0'].map((key) => `${key}\tof ${key}`));
  expect(readdirSync(join(folder, 'scratch'))).toEqual([]);
});

test('names the nearest time if the backup lacks the one that is asked for', async () => {
  expect(await undo('--all', '--to', '2020-01-01T00:00Z')).toEqual({
    code: 1,
    out: [],
    err: [expect.stringMatching(/the backup begins later.*--to 2027/)],
  });
});

test('writes into another store only on request', async () => {
  store.served.identity = { ...store.served.identity, cluster: storeIdOf('another', STORE) };
  expect(await undo('--all', '--to', time)).toEqual({
    code: 1,
    out: [],
    err: [expect.stringContaining('--other-store')],
  });
  expect(await listed()).toEqual(['a/2\tbad', 'a/4\tbad']);
  expect(await undo('--all', '--to', time, '--other-store')).toMatchObject({ code: 0 });
  expect(await listed()).toHaveLength(4);
});
