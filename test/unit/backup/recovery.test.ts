/**
 * Goal: a backup that loses a file or runs out of space says so, and recovers by itself where it can.
 * Method: the real follower and reporter on a directory, whose capacity the test can limit.
 */
import { mkdtempSync, readdirSync, rmSync, statSync, truncateSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import type { Follower, FollowerSettings } from '../../../services/backup/follower.ts';
import { Reporter } from '../../../services/backup/reporter.ts';
import { readCatalog, snapshotName } from '#shared/backup/catalog.ts';
import { withStoreAt } from '#shared/backup/store-at.ts';
import { openTarget } from '#shared/backup/target.ts';
import type { Target } from '#shared/backup/target.ts';
import { SynodError } from '#shared/base/errors.ts';
import type { BackupReport } from '#shared/wire/gen/synod/v1/learner.ts';
import { Followed } from '../../support/followed.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { silentLog } from '../../support/silent-log.ts';

let folder: string;
let target: Target;
/** Bytes that all files together may take, with the one that is being written. */
let capacity: number;
let cluster: Followed;
let follower: Follower;
let reporter: Reporter;
let reports: BackupReport[];
let expectations: number;

const snapshots = (): string[] => readdirSync(folder).filter((name) => name.endsWith('.snapshot'));
const sizeOf = (name: string): number => statSync(join(folder, name)).size;
const used = (): number => readdirSync(folder).reduce((sum, name) => sum + sizeOf(name), 0);

function start(settings: Partial<FollowerSettings> = {}): void {
  follower = cluster.follower(target, settings);
  reporter = new Reporter({
    follower,
    where: target.where,
    send: async (report) => void reports.push(structuredClone(report)),
    expect: async () => void expectations++,
    log: silentLog,
    clock: new ManualClock(),
    unixMs: () => cluster.now,
  });
}

async function report(): Promise<BackupReport | undefined> {
  await reporter.report();
  return reports.at(-1);
}

/** One round for each key. */
async function write(...keys: string[]): Promise<void> {
  for (const key of keys) {
    cluster.put(key);
    await cluster.rounds(follower);
  }
}

async function newestRevision(): Promise<number> {
  return withStoreAt(await readCatalog(target), { point: 'newest' }, async ({ revision }) => revision);
}

/** The store is large enough that a snapshot outweighs many segments. */
beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'synod-backup-test-'));
  [capacity, reports, expectations] = [Infinity, [], 0];
  const unlimited = await openTarget(folder);
  target = {
    ...unlimited,
    async put(name, content) {
      const bytes = Buffer.concat(await Array.fromAsync(content));
      if (used() + bytes.length > capacity) throw new SynodError('RESOURCE_EXHAUSTED', 'the disk is full');
      await unlimited.put(name, [bytes]);
    },
  };
  cluster = await Followed.open();
  cluster.put(...Array.from({ length: 100 }, (_, at) => `key ${at}`));
  start();
  await cluster.rounds(follower, 2);
});
afterEach(() => {
  rmSync(folder, { recursive: true, force: true });
});

describe('a file that is deleted while the backup runs', () => {
  test('the snapshot: the next round reports that nothing can be restored, and takes a new one', async () => {
    expect(await report()).toMatchObject({ failure: '', missing: '', ageMs: 0, spans: [{}] });
    rmSync(join(folder, snapshotName(1)));
    await write('a');
    const missing = `${snapshotName(1)} is missing`;
    expect(await report()).toMatchObject({ failure: expect.stringContaining(missing), spans: [] });
    await write('b');
    const spans = [{ fromMs: cluster.now, toMs: cluster.now }];
    expect(await report()).toMatchObject({ failure: '', missing, spans });
    expect(await newestRevision()).toBe(cluster.revision);
  });

  test.each([3, 4])('segment %i of 4: the next report finds it, and a new snapshot follows', async (number) => {
    await write('a', 'b');
    const name = readdirSync(folder).find((each) => each.startsWith(`00000000000${number}-`))!;
    rmSync(join(folder, name));
    const found = await report();
    expect(found?.failure).toMatch(new RegExp(`segment 0*${number}.* is missing`));
    expect(found?.ageMs).toBeGreaterThan(0);
    await write('c', 'd');
    expect(await report()).toMatchObject({ failure: '', ageMs: 0 });
    expect(await newestRevision()).toBe(cluster.revision);
  });
});

describe('a disk without room for another snapshot', () => {
  const EVERY_3S = { snapshotMs: 3_000 };

  /** The backup has three snapshots, and the fourth is due. */
  beforeEach(async () => {
    start(EVERY_3S);
    await write(...'12345678');
    capacity = used() + sizeOf(snapshotName(1)) / 2;
    await write('e', 'f', 'g');
  });

  test('is reported, although segments go on', async () => {
    expect(await report()).toMatchObject({ failure: 'a snapshot could not be written: the disk is full', ageMs: 0 });
    expect(snapshots()).toHaveLength(3);
  });

  test.each([
    ['has room for segments', (): number => capacity],
    ['has no byte left', used],
  ])('recovers after a restart with a shorter time to keep, if it %s', async (_, limit) => {
    capacity = limit();
    start({ ...EVERY_3S, keepMs: 1_000 });
    await write('h', 'i');
    expect(await report()).toMatchObject({ failure: '', missing: '', ageMs: 0 });
    expect([follower.counts.snapshots, snapshots().includes(snapshotName(1))]).toEqual([1, false]);
    expect(await newestRevision()).toBe(cluster.revision);
  });

  test('never gives up the last snapshot to make room', async () => {
    start({ keepMs: 0 });
    await write('h');
    const [last = ''] = snapshots();
    capacity = used() + sizeOf(last) / 2;
    start({ ...EVERY_3S, keepMs: 0 });
    await write('i', 'j');
    expect([snapshots(), (await report())?.failure]).toEqual([[last], expect.stringContaining('the disk is full')]);
    expect(await newestRevision()).toBe(cluster.revision);
  });

  test('keeps an expired snapshot if the later one is damaged', async () => {
    const [, older = '', later = ''] = snapshots();
    truncateSync(join(folder, later), sizeOf(later) - 1);
    start({ keepMs: 0 });
    await write('h');
    expect(snapshots()).toContain(older);
    expect((await report())?.failure).toContain(later);
  });
});

test('a snapshot that no segment completes does not take the room of the next one', async () => {
  start({ snapshotMs: 1_000 });
  await write('a');
  expect(snapshots()).toHaveLength(2);
  capacity = used();
  start({ snapshotMs: 1_000 });
  capacity += sizeOf(snapshotName(1)) / 2;
  await write('b', 'c');
  expect([follower.counts.snapshots, follower.failure]).toEqual([1, undefined]);
});

test('segments that cannot be written are reported until one can', async () => {
  capacity = used();
  await write('a', 'b');
  expect(await report()).toMatchObject({ failure: 'a segment could not be written: the disk is full', ageMs: 2_000 });
  capacity = Infinity;
  await write('c');
  expect(await report()).toMatchObject({ failure: '', ageMs: 0 });
});

describe('a follower that has not taken its target', () => {
  test('has the cluster expect a backup, and leaves the last report as it is', async () => {
    start();
    expect([await report(), expectations]).toEqual([undefined, 1]);
  });

  test('reports why it ends', async () => {
    const denied = new SynodError('FAILED_PRECONDITION', 'access is denied');
    target = { ...target, put: () => Promise.reject(denied) };
    start();
    await expect(reporter.runWith(follower.run(new AbortController().signal))).rejects.toBe(denied);
    expect(reports).toMatchObject([{ failure: 'synod backup has ended: access is denied', spans: [] }]);
  });
});
