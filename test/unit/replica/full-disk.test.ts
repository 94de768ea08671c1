/**
 * Goal: a learner's replica waits for space and goes on, and says that the disk is full where nobody waits. Method: a small file system of
 * its own, which takes root.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import {
  closeSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statfsSync,
  statSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { LearnerConfig } from '../../../services/learner/config.ts';
import { Data } from '../../../services/learner/grpc/data.ts';
import { Batch } from '#shared/base/batch.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import { openReplica } from '#shared/replica/lmdb/open.ts';
import { LmdbDisk } from '#shared/replica/lmdb/disk.ts';
import type { Change } from '#shared/replica/disk.ts';
import { silentLog } from '../../support/silent-log.ts';
import { until } from '../../support/until.ts';
import { applyAll } from '../../../services/local/embedded/memory-replica.ts';
import { BALLOT, IDENTITY, batchesOf, clientOf, someLog } from './support.ts';

const folder = mkdtempSync(join(tmpdir(), 'synod-full-'));
const ballast = join(folder, 'ballast');
const canMount = spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=8m', 'none', folder], { stdio: 'ignore' }).status === 0;
if (!canMount) {
  rmSync(folder, { recursive: true });
  process.stderr.write('skipped: a full disk takes root, to mount a small file system\n');
}

/** Leaves less than a transaction needs, and more than the files that are open. */
function fill(left = 256 * 1024): void {
  const { bavail, bsize } = statfsSync(folder);
  writeFileSync(ballast, Buffer.alloc(bavail * bsize - left));
}

const isNearlyFull = ({ space }: LmdbDisk): boolean => space.left < space.reserve;

(canMount ? describe : describe.skip)('a store on a disk that others fill', () => {
  beforeAll(() => {
    rmSync(ballast, { force: true });
  });
  afterAll(() => {
    execFileSync('umount', ['-l', folder]);
    rmSync(folder, { recursive: true });
  });

  test('a learner warns once, with the free space and the directory, when its disk is nearly full', async () => {
    const warnings: string[] = [];
    const log = { ...silentLog, warn: (fields: object) => warnings.push((fields as { cause: string }).cause) };
    const config = { cluster: 'c', id: 1, data: join(folder, 'nearly') } as LearnerConfig;
    const data = await Data.open(config, () => undefined, { log, onFatal: () => undefined });
    data.checkSpace();
    expect(warnings).toEqual([]);
    fill(1_500_000);
    data.checkSpace();
    data.checkSpace();
    expect(warnings).toEqual([
      expect.stringMatching(/^the disk is nearly full: 1\.\d of 8\.0 MiB are free in .*nearly$/),
    ]);
    rmSync(ballast);
    await data.close();
    rmSync(config.data, { recursive: true });
  });

  test('does not shrink its file without space for a copy, gives up when others take that, and goes on', async () => {
    const home = join(folder, 'shrunk');
    const rows = new LmdbDisk({ directory: home });
    const row = (i: number, value?: Uint8Array): Change => ({ key: Uint8Array.of(9, i), value });
    await rows.commit([1, 2, 3].map((i) => row(i, Buffer.alloc(300_000, i))));
    await rows.commit([row(1), row(2)]);
    const full = { code: 'RESOURCE_EXHAUSTED' };
    await expect(rows.shrink(() => Promise.resolve(fill(2_000_000)))).rejects.toMatchObject(full);
    await expect(rows.shrink(() => Promise.resolve())).rejects.toMatchObject(full);
    expect(readdirSync(home)).toEqual(['data.mdb', 'lock.mdb']);
    await rows.commit([row(4, Uint8Array.of(4))]);
    rmSync(ballast);
    const before = statfsSync(folder).bavail;
    await rows.shrink(() => Promise.resolve());
    expect(statfsSync(folder).bavail - before).toBeGreaterThan(100);
    expect(Array.from(rows.all(), ({ value }) => value[0])).toEqual([3, 4]);
    await rows.close();
    rmSync(home, { recursive: true });
  });

  test('waits, tells why, and applies all in order once there is space', async () => {
    const told: (string | undefined)[] = [];
    const store = await openReplica({
      directory: join(folder, 'a'),
      identity: IDENTITY,
      onFull: (why) => told.push(why),
    });
    const [first, ...rest] = batchesOf('x', someLog(100), () => 20);
    await applyAll(store, first === undefined ? [] : [first]);
    fill();
    let saved = 0;
    const all = rest.map((batch) => applyAll(store, [batch]).then(() => saved++));
    await until(() => told.length > 0);
    expect(told).toEqual([expect.stringMatching(/^the disk is full: 0\.\d of 8\.0 MiB are free in .*a$/)]);
    // It can be read, and is not durable.
    expect([saved, store.progress('x')]).toMatchObject([0, { next: 100, held: 20 }]);
    rmSync(ballast);
    await Promise.all(all);
    await store.save();
    expect(store.progress('x')).toMatchObject({ next: 100, held: 100 });
    expect(told.at(-1)).toBeUndefined();
    await store.close();
  });

  test('saves a change of more rows than the disk has pages, because no page is written twice', async () => {
    const rows = new LmdbDisk({ directory: join(folder, 'many') });
    const changes = Array.from({ length: 5_000 }, (_, i) => ({
      key: Buffer.from(`row ${i}`),
      value: Buffer.from('x'),
    }));
    await rows.commit(changes.slice(0, 1));
    await rows.commit(changes);
    expect(rows.get(Buffer.from('row 4999'))?.[0]).toBe('x'.charCodeAt(0));
    await rows.close();
  });

  test('says that the disk is full, and keeps what it has, if a transaction needs more than it seemed to (R4)', async () => {
    const data = join(folder, 'long');
    const before = new LmdbDisk({ directory: data });
    await before.commit([{ key: Buffer.from('kept'), value: Buffer.from('x') }]);
    await before.close();
    // Twice their bytes would fit, but long keys that come in descending order get a page each, and as many inner ones.
    fill(2_950_000);
    // It runs in a process of its own, because lmdb-js prints the error too, and later than this test ends.
    const module = new URL('../../../shared/replica/lmdb/disk.ts', import.meta.url);
    const script = `const { LmdbDisk } = await import(${JSON.stringify(module)});
      const keys = Array.from({ length: 480 }, (_, i) => Buffer.from(String(2000 - i).padEnd(1900, 'k')));
      await new LmdbDisk({ directory: process.argv[1] })
        .commit(keys.map((key) => ({ key, value: Buffer.alloc(40) })))
        .catch(({ message, cause }) => console.log(cause === undefined ? 'not begun' : message));`;
    const { stdout } = spawnSync(process.execPath, ['--input-type=module', '-e', script, data], { encoding: 'utf8' });
    expect(stdout).toContain('the disk is full');
    const after = new LmdbDisk({ directory: data });
    expect(Array.from(after.all(), ({ key, value }) => [Buffer.from(key).toString(), value.length])).toEqual([
      ['kept', 1],
    ]);
    await after.close();
    for (const each of [ballast, data]) rmSync(each, { recursive: true });
  });

  test.each([100_000, 50])(
    'is nearly full in time while a snapshot keeps the pages that writes of %i bytes free, and not afterwards',
    async (bytes) => {
      const rows = new LmdbDisk({ directory: join(folder, 'kept') });
      const write = (value?: Buffer): Promise<void> => rows.commit([{ key: Buffer.from('k'), value }]);
      // The file has free pages before the snapshot begins.
      await write(Buffer.alloc(2_000_000));
      await write();
      fill(2_500_000);
      const snapshot = rows.snapshot();
      while (!isNearlyFull(rows)) await write(Buffer.alloc(bytes));
      const { bavail, bsize } = statfsSync(folder);
      snapshot.close();
      expect([bavail * bsize > 1_500_000, isNearlyFull(rows)]).toEqual([true, false]);
      await rows.close();
      for (const each of [ballast, join(folder, 'kept')]) rmSync(each, { recursive: true });
    },
  );

  test.each([false, true])(
    'a check of the disk does not fill it, and still finds a damaged row (there is one: %s)',
    async (isDamaged) => {
      const options = { directory: join(folder, 'checked'), identity: IDENTITY };
      const store = await openReplica(options);
      const write = (log: string, first: number, payload: Uint8Array): Promise<void> => {
        const batch = Batch.of([encodeEntry({ kind: 'decree', client: clientOf(1), payload })]);
        return applyAll(store, [{ log, first, batch, ballot: BALLOT }]);
      };
      for (let slot = 0; slot < 12; slot++) await write('large', slot, Buffer.alloc(300_000, `value ${slot};`));
      if (isDamaged) {
        const file = join(options.directory, 'data.mdb');
        const fd = openSync(file, 'r+');
        writeSync(fd, '!', readFileSync(file).indexOf('value 11;'));
        closeSync(fd);
      }
      // Under one snapshot, these small writes would need more than is free.
      let slot = 0;
      for (const _pause of store.check('large'))
        for (let i = 0; i < 25 && slot < 600; i++) await write('small', slot++, new Uint8Array(1));
      expect([store.isNearlyFull, [...store.stopped()].map(({ log }) => log)]).toEqual([
        false,
        isDamaged ? ['large'] : [],
      ]);
      await store.close();
      rmSync(options.directory, { recursive: true });
    },
  );

  test('does not count on pages that a snapshot still reads', async () => {
    const rows = new LmdbDisk({ directory: join(folder, 'read') });
    const keys = Array.from({ length: 30 }, (_, i) => Buffer.from(`row ${i}`));
    await rows.commit(keys.map((key) => ({ key, value: Buffer.alloc(100_000) })));
    const snapshot = rows.snapshot();
    await rows.commit(keys.map((key) => ({ key, value: undefined })));
    fill(0);
    // It is refused before it begins. An error of LMDB would be its cause.
    await expect(rows.commit([{ key: Buffer.from('k'), value: Buffer.from('x') }])).rejects.not.toHaveProperty('cause');
    snapshot.close();
    await rows.close();
    for (const each of [ballast, join(folder, 'read')]) rmSync(each, { recursive: true });
  });

  test('says that the disk is nearly full while there is still room to delete something, and not after that', async () => {
    const rows = new LmdbDisk({ directory: join(folder, 'nearly') });
    const keys: Buffer[] = [];
    expect(isNearlyFull(rows)).toBe(false);
    while (!isNearlyFull(rows)) {
      keys.push(Buffer.from(`row ${keys.length}`));
      await rows.commit(keys.slice(-1).map((key) => ({ key, value: Buffer.alloc(100_000) })));
    }
    await rows.commit(keys.map((key) => ({ key, value: undefined })));
    expect(isNearlyFull(rows)).toBe(false);
    await rows.close();
  });

  test('does not take a file system that tells no sizes for a full one', async () => {
    const sizeless = mkdtempSync(join(tmpdir(), 'synod-sizeless-'));
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=0', 'none', sizeless]);
    try {
      expect(statfsSync(sizeless).blocks).toBe(0);
      const store = await openReplica({ directory: join(sizeless, 'a'), identity: IDENTITY });
      await applyAll(
        store,
        batchesOf('x', someLog(20), () => 20),
      );
      expect([store.isNearlyFull, store.progress('x')?.held]).toEqual([false, 20]);
      await store.close();
    } finally {
      execFileSync('umount', ['-l', sizeless]);
      rmSync(sizeless, { recursive: true });
    }
  });

  test('is not begun where there is no room for its files, which LMDB does not survive', async () => {
    const small = mkdtempSync(join(tmpdir(), 'synod-files-'));
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=64m,nr_inodes=3', 'none', small]);
    try {
      await expect(openReplica({ directory: join(small, 'a'), identity: IDENTITY })).rejects.toThrow(
        /cannot be opened: the file system has no room for more files \(inodes\), although it has space: \d are left/,
      );
    } finally {
      execFileSync('umount', ['-l', small]);
      rmSync(small, { recursive: true });
    }
  });

  test('fails with that reason where nobody waits, and is not begun without space', async () => {
    mkdirSync(join(folder, 'b'));
    const store = await openReplica({ directory: join(folder, 'b'), identity: IDENTITY });
    fill();
    await expect(
      applyAll(
        store,
        batchesOf('x', someLog(20), () => 20),
      ),
    ).rejects.toThrow(/could not be written: the disk is full/);
    await store.close();
    await expect(openReplica({ directory: join(folder, 'c'), identity: IDENTITY })).rejects.toThrow(
      /cannot be opened: the disk is full/,
    );
    // A page without a block would end the process when many readers come.
    const lock = statSync(join(folder, 'b', 'lock.mdb'));
    expect(lock.blocks * 512).toBeGreaterThanOrEqual(lock.size);
  });
});
