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
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import type { LearnerConfig } from '../../../services/learner/config.ts';
import { Data } from '../../../services/learner/grpc/data.ts';
import { Batch } from '../../../shared/base/batch.ts';
import { encodeEntry } from '../../../shared/machine/entry.ts';
import type { StateMachine } from '../../../shared/machine/state-machine.ts';
import { Applier } from '../../../services/learner/apply/applier.ts';
import { Backlog } from '../../../services/learner/apply/backlog.ts';
import { schedulerOn } from '../../support/learner-ports.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { Learner } from '../../../shared/paxos/learner.ts';
import { majority } from '../../../shared/paxos/quorum/quorum.ts';
import { openReplica } from '../../../shared/replica/lmdb/open.ts';
import { LmdbRows } from '../../../shared/replica/lmdb/rows.ts';
import { inParts } from '../../../shared/replica/copies.ts';
import { KINDS } from '../../../shared/replica/rows.ts';
import type { Change } from '../../../shared/replica/rows.ts';
import type { Replica } from '../../../shared/replica/replica.ts';
import type { ChosenBatch } from '../../../shared/replica/types.ts';
import { silentLog } from '../../support/silent-log.ts';
import { until } from '../../support/until.ts';
import { applyAll, MemoryDisk, openMemoryReplica } from '../../../services/local/embedded/memory-replica.ts';
import { BALLOT, IDENTITY, batchesOf, clientOf, command, open, someLog } from './support.ts';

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

(canMount ? describe : describe.skip)('a store on a disk that others fill', () => {
  beforeAll(() => {
    rmSync(ballast, { force: true });
  });
  afterAll(() => {
    execFileSync('umount', ['-l', folder]);
    rmSync(folder, { recursive: true });
  });

  test('a learner warns once, with the free space and the folder, when its disk is nearly full', async () => {
    const warnings: string[] = [];
    const log = { ...silentLog, warn: (fields: object) => warnings.push((fields as { cause: string }).cause) };
    const config = { cluster: 'c', id: 1, data: join(folder, 'nearly') } as LearnerConfig;
    const data = await Data.open(config, () => undefined, { log, onFatal: () => undefined });
    data.lookAtSpace();
    expect(warnings).toEqual([]);
    fill(1_500_000);
    data.lookAtSpace();
    data.lookAtSpace();
    expect(warnings).toEqual([
      expect.stringMatching(/^the disk is nearly full: 1\.\d of 8\.0 MiB are free in .*nearly$/),
    ]);
    rmSync(ballast);
    await data.close();
    rmSync(config.data, { recursive: true });
  });

  test('does not shrink its file without space for a copy, gives up when others take that, and goes on', async () => {
    const home = join(folder, 'shrunk');
    const rows = new LmdbRows({ folder: home });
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
    expect([...rows.all()].map(({ value }) => value[0])).toEqual([3, 4]);
    await rows.close();
    rmSync(home, { recursive: true });
  });

  test('waits, tells why, and applies all in order once there is space', async () => {
    const told: (string | undefined)[] = [];
    const store = await openReplica({
      folder: join(folder, 'a'),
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

  test('removes a log that was ended before what waits, and so goes on with no byte free', async () => {
    const options = { folder: join(folder, 'ended'), identity: IDENTITY };
    let isFull = false;
    const store = await openReplica({ ...options, onFull: (why) => (isFull = why !== undefined) });
    const write = (log: string, first: number, bytes: number): Promise<void> => {
      const batch = Batch.of([encodeEntry({ kind: 'decree', client: clientOf(1), payload: new Uint8Array(bytes) })]);
      return applyAll(store, [{ log, first, batch, ballot: BALLOT }]);
    };
    for (let slot = 0; slot < 40; slot++) await write('large', slot, 100_000);
    // Pages that were used before are all that is left.
    await write('earlier', 0, 200_000);
    store.end('earlier');
    while (store.sweep(100)) await store.save();
    for (let slot = 0; slot < 3; slot++) await write('other', slot, 1);
    fill(0);
    const waiting = [write('large', 40, 1_000_000), write('other', 3, 100_000)];
    await until(() => isFull);
    store.end('large');
    await until(() => !isFull);
    await Promise.all(waiting);
    await write('other', 4, 100_000);
    await store.close();
    const again = await openReplica(options);
    for (const _pause of again.check());
    expect([[...again.logs()], [...again.stopped()]]).toMatchObject([[{ log: 'other', held: 5 }], []]);
    await again.close();
    for (const each of [ballast, options.folder]) rmSync(each, { recursive: true });
  });

  test('removes a log that was ended although others have taken the last byte, and its file has no free pages', async () => {
    let isFull = false;
    const options = { folder: join(folder, 'last'), identity: IDENTITY };
    const store = await openReplica({ ...options, onFull: (why) => (isFull = why !== undefined) });
    const write = (log: string, first: number, bytes: number): Promise<void> => {
      const batch = Batch.of([encodeEntry({ kind: 'decree', client: clientOf(1), payload: new Uint8Array(bytes) })]);
      return applyAll(store, [{ log, first, batch, ballot: BALLOT }]);
    };
    for (let slot = 0; slot < 4; slot++) await write('large', slot, 1_000_000);
    fill(0);
    const waiting = write('other', 0, 1_000);
    // At once, or the store would look again only after half a second.
    store.end('large');
    await until(() => store.progress('other')?.held === 1);
    await waiting;
    expect(isFull).toBe(false);
    await store.close();
    const again = await openReplica(options);
    for (const _pause of again.check());
    expect([[...again.logs()], [...again.stopped()]]).toMatchObject([[{ log: 'other', held: 1 }], []]);
    await again.close();
    for (const each of [ballast, options.folder]) rmSync(each, { recursive: true });
  });

  test('saves a change of more rows than the disk has pages, because no page is written twice', async () => {
    const rows = new LmdbRows({ folder: join(folder, 'many') });
    const changes = Array.from({ length: 5_000 }, (_, i) => ({
      key: Buffer.from(`row ${i}`),
      value: Buffer.from('x'),
    }));
    await rows.commit(changes.slice(0, 1));
    await rows.commit(changes);
    expect(rows.get(Buffer.from('row 4999'))).toEqual(Buffer.from('x'));
    await rows.close();
  });

  test('counts transactions that are under way, so that copies side by side do not take the same space', async () => {
    const rows = new LmdbRows({ folder: join(folder, 'together') });
    fill(3_500_000);
    const commits = ['a', 'b', 'c', 'd'].map((key) =>
      rows.commit([{ key: Buffer.from(key), value: Buffer.alloc(1_000_000) }]),
    );
    await commits[0];
    // Refused before it begins. An error of LMDB would be its cause.
    await expect(commits[3]).rejects.toThrow('the disk is full');
    await expect(commits[3]).rejects.not.toHaveProperty('cause');
    await Promise.allSettled(commits);
    await rows.close();
    for (const each of [ballast, join(folder, 'together')]) rmSync(each, { recursive: true });
  });

  test('says that the disk is full, and keeps what it has, if a transaction needs more than it seemed to (R4)', async () => {
    const data = join(folder, 'long');
    const before = new LmdbRows({ folder: data });
    await before.commit([{ key: Buffer.from('kept'), value: Buffer.from('x') }]);
    await before.close();
    // Twice their bytes would fit, but long keys that come in descending order get a page each, and as many inner ones.
    fill(2_950_000);
    // In a process of its own, as built: lmdb-js prints the error too, and later than this test ends.
    const built = new URL('../../../dist/shared/replica/lmdb/rows.js', import.meta.url);
    const script = `const { LmdbRows } = await import(${JSON.stringify(built)});
      const keys = Array.from({ length: 480 }, (_, i) => Buffer.from(String(2000 - i).padEnd(1900, 'k')));
      await new LmdbRows({ folder: process.argv[1] })
        .commit(keys.map((key) => ({ key, value: Buffer.alloc(40) })))
        .catch(({ message, cause }) => console.log(cause === undefined ? 'not begun' : message));`;
    const { stdout } = spawnSync(process.execPath, ['--input-type=module', '-e', script, data], { encoding: 'utf8' });
    expect(stdout).toContain('the disk is full');
    const after = new LmdbRows({ folder: data });
    expect([...after.all()]).toEqual([{ key: Buffer.from('kept'), value: Buffer.from('x') }]);
    await after.close();
    for (const each of [ballast, data]) rmSync(each, { recursive: true });
  });

  test('is nearly full early enough for a deletion that changes every page', async () => {
    const rows = new LmdbRows({ folder: join(folder, 'spread') });
    const keyOf = (i: number): Buffer => Buffer.from(String(10_000 + i));
    const value = Buffer.alloc(1_000);
    const spread = (count: number): Change[] =>
      Array.from({ length: count >> 1 }, (_, i) => ({ key: keyOf(2 * i), value: undefined }));
    let count = 0;
    const fillUntil = async (isFull: () => boolean): Promise<void> => {
      while (!isFull()) await rows.commit(Array.from({ length: 50 }, () => ({ key: keyOf(count++), value })));
    };
    await fillUntil(() => rows.isNearlyFull);
    await rows.commit(spread(count));
    // Control: the margin alone is too little.
    await fillUntil(() => rows.space.left < rows.space.margin);
    await expect(rows.commit(spread(count))).rejects.toThrow('the disk is full');
    await rows.close();
    rmSync(join(folder, 'spread'), { recursive: true });
  });

  test.each([100_000, 50])(
    'is nearly full in time while a snapshot keeps the pages that writes of %i bytes free, and not afterwards',
    async (bytes) => {
      const rows = new LmdbRows({ folder: join(folder, 'kept') });
      const write = (value?: Buffer): Promise<void> => rows.commit([{ key: Buffer.from('k'), value }]);
      // The file has free pages before the snapshot begins.
      await write(Buffer.alloc(2_000_000));
      await write();
      fill(2_500_000);
      const snapshot = rows.snapshot();
      while (!rows.isNearlyFull) await write(Buffer.alloc(bytes));
      const { bavail, bsize } = statfsSync(folder);
      const { left, pinned, margin } = rows.space;
      expect(left + pinned).toBeGreaterThanOrEqual(margin);
      snapshot.close();
      expect([bavail * bsize > 1_500_000, rows.isNearlyFull]).toEqual([true, false]);
      await rows.close();
      for (const each of [ballast, join(folder, 'kept')]) rmSync(each, { recursive: true });
    },
  );

  test.each([false, true])(
    'removes an abandoned copy when the next one needs its space (restart: %s)',
    async (restarts) => {
      const source = await openMemoryReplica(new MemoryDisk(), { identity: IDENTITY });
      const batch = Batch.of([encodeEntry({ kind: 'decree', client: clientOf(1), payload: new Uint8Array(100_000) })]);
      for (let first = 0; first < 40; first++) await applyAll(source, [{ log: 'x', first, batch, ballot: BALLOT }]);
      const { header, rows } = source.copyOut('x');
      const parts = [...inParts(rows, 200_000)];
      const options = { folder: join(folder, 'copy'), identity: IDENTITY, onFull: () => undefined };
      let store = await openReplica(options);
      const abandoned = store.copyIn(header);
      for (const part of parts.slice(0, -1)) await abandoned.add(part);
      abandoned.close();
      if (restarts) store = await store.close().then(() => openReplica(options));
      const copy = store.copyIn(header);
      for (const part of parts) await copy.add(part);
      await copy.finish();
      copy.close();
      for (const _pause of store.check());
      expect([[...store.logs()], [...store.stopped()]]).toMatchObject([[{ log: 'x', held: 40 }], []]);
      await store.close();
      rmSync(options.folder, { recursive: true });
    },
  );

  test.each([KINDS.machine, KINDS.session])('writes no row of kind %i between earlier ones of a copy', async (kind) => {
    const store = await openMemoryReplica(new MemoryDisk(), { identity: IDENTITY });
    const copy = store.copyIn({ log: 'x', next: 1, digest: new Uint8Array(32) });
    const row = (key: number) => ({ kind, key: Uint8Array.of(key), value: Uint8Array.of(1), more: false });
    await copy.add([row(1), row(3)]);
    await expect(copy.add([row(2)])).rejects.toThrow('out of order');
    copy.close();
  });

  test('refuses rows of a copy that do not fit, and goes on saving', async () => {
    const told: (string | undefined)[] = [];
    const options = { folder: join(folder, 'large-row'), identity: IDENTITY };
    const store = await openReplica({ ...options, onFull: (why) => told.push(why) });
    const copy = store.copyIn({ log: 'x', next: 1, digest: new Uint8Array(32) });
    const row = (bytes: number) => ({
      kind: KINDS.machine,
      key: Uint8Array.of(1),
      value: Buffer.alloc(bytes, 1),
      more: false,
    });
    await copy.add([row(100_000)]);
    await expect(copy.add([{ ...row(9_000_000), key: Uint8Array.of(2) }])).rejects.toMatchObject({
      code: 'RESOURCE_EXHAUSTED',
    });
    copy.close();
    await applyAll(
      store,
      batchesOf('y', someLog(20), () => 20),
    );
    expect([told.at(-1), store.progress('y')]).toMatchObject([undefined, { held: 20 }]);
    await store.close();
    rmSync(options.folder, { recursive: true });
  });

  test.each([false, true])(
    'a check of the disk does not fill it, and still finds a damaged row (there is one: %s)',
    async (isDamaged) => {
      const options = { folder: join(folder, 'checked'), identity: IDENTITY };
      const store = await openReplica(options);
      const write = (log: string, first: number, payload: Uint8Array): Promise<void> => {
        const batch = Batch.of([encodeEntry({ kind: 'decree', client: clientOf(1), payload })]);
        return applyAll(store, [{ log, first, batch, ballot: BALLOT }]);
      };
      for (let slot = 0; slot < 12; slot++) await write('large', slot, Buffer.alloc(300_000, `value ${slot};`));
      if (isDamaged) {
        const file = join(options.folder, 'data.mdb');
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
      rmSync(options.folder, { recursive: true });
    },
  );

  test('goes on when a log is ended whose first copy has filled the disk', async () => {
    const source = await openMemoryReplica(new MemoryDisk(), { identity: IDENTITY });
    const batch = Batch.of([encodeEntry({ kind: 'decree', client: clientOf(1), payload: new Uint8Array(100_000) })]);
    for (let first = 0; first < 90; first++) await applyAll(source, [{ log: 'x', first, batch, ballot: BALLOT }]);
    const { header, rows } = source.copyOut('x');
    const options = { folder: join(folder, 'unfit'), identity: IDENTITY };
    const store = await openReplica({ ...options, onFull: () => undefined });
    const copy = store.copyIn(header);
    const take = async (): Promise<void> => {
      for (const part of inParts(rows, 200_000)) await copy.add(part);
    };
    await expect(take()).rejects.toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
    store.end('x');
    await applyAll(store, [{ log: 'other', first: 0, batch, ballot: BALLOT }]);
    expect([...store.logs()]).toMatchObject([{ log: 'other', held: 1 }]);
    copy.close();
    await store.close();
    rmSync(options.folder, { recursive: true });
  });

  test('does not count on pages that a snapshot still reads', async () => {
    const rows = new LmdbRows({ folder: join(folder, 'read') });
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
    const rows = new LmdbRows({ folder: join(folder, 'nearly') });
    const keys: Buffer[] = [];
    expect(rows.isNearlyFull).toBe(false);
    while (!rows.isNearlyFull) {
      keys.push(Buffer.from(`row ${keys.length}`));
      await rows.commit(keys.slice(-1).map((key) => ({ key, value: Buffer.alloc(100_000) })));
    }
    await rows.commit(keys.map((key) => ({ key, value: undefined })));
    expect(rows.isNearlyFull).toBe(false);
    await rows.close();
  });

  test('does not take a file system that tells no sizes for a full one', async () => {
    const sizeless = mkdtempSync(join(tmpdir(), 'synod-sizeless-'));
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=0', 'none', sizeless]);
    try {
      expect(statfsSync(sizeless).blocks).toBe(0);
      const store = await openReplica({ folder: join(sizeless, 'a'), identity: IDENTITY });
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
      await expect(openReplica({ folder: join(small, 'a'), identity: IDENTITY })).rejects.toThrow(
        /cannot be opened: the file system has no room for more files \(inodes\), although it has space: \d are left/,
      );
    } finally {
      execFileSync('umount', ['-l', small]);
      rmSync(small, { recursive: true });
    }
  });

  test('fails with that reason where nobody waits, and is not begun without space', async () => {
    mkdirSync(join(folder, 'b'));
    const store = await openReplica({ folder: join(folder, 'b'), identity: IDENTITY });
    fill();
    await expect(
      applyAll(
        store,
        batchesOf('x', someLog(20), () => 20),
      ),
    ).rejects.toThrow(/could not be written: the disk is full/);
    await store.close();
    await expect(openReplica({ folder: join(folder, 'c'), identity: IDENTITY })).rejects.toThrow(
      /cannot be opened: the disk is full/,
    );
    // A page without a block would end the process when many readers come.
    const lock = statSync(join(folder, 'b', 'lock.mdb'));
    expect(lock.blocks * 512).toBeGreaterThanOrEqual(lock.size);
  });
});

(canMount ? describe : describe.skip)('deletions that each change many pages', () => {
  const PARTS = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9];
  const [WRITE, DELETE] = [1, 2];
  /** A command writes 1,200 rows, or deletes every second one of them. */
  const machine: StateMachine = {
    version: 1,
    check: (bytes) => bytes,
    read: (question) => question,
    apply(bytes, rows) {
      const [what, part = 0] = bytes;
      for (let i = 0; i < 1_200; i++) {
        const key = Uint8Array.of(part, i >> 8, i & 255);
        if (what === WRITE) rows.set(key, new Uint8Array(900));
        else if (i % 2 === 0) rows.delete(key);
      }
      return bytes;
    },
  };
  const batchOf = (first: number, what: number, parts: readonly number[]): ChosenBatch => {
    const entries = parts.map((part, i) => ({ ...command(1, 0, first + i), payload: Uint8Array.of(what, part) }));
    return { log: 'a', first, batch: Batch.of(entries.map(encodeEntry)), ballot: BALLOT };
  };
  const deletions = batchOf(11, DELETE, PARTS);
  let disk: string;
  let store: Replica;

  beforeEach(async () => {
    disk = mkdtempSync(join(tmpdir(), 'synod-deletions-'));
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=48m', 'none', disk]);
    const machineOf = (log: string): StateMachine | undefined => (log === 'a' ? machine : undefined);
    store = await openReplica({ folder: join(disk, 'data'), identity: IDENTITY, machineOf });
    await applyAll(store, [...batchesOf('a', [open(1)], () => 1), batchOf(1, WRITE, PARTS)]);
  });
  afterEach(async () => {
    await store.close();
    execFileSync('umount', ['-l', disk]);
    rmSync(disk, { recursive: true });
  });

  function leave(bytes: number): void {
    const { bavail, bsize } = statfsSync(disk);
    writeFileSync(join(disk, 'ballast'), Buffer.alloc(bavail * bsize - bytes));
  }

  /** Gives the deletions to an applier. `settle` applies and saves until nothing more happens. */
  function learn(): { applier: Applier; settle: () => Promise<void> } {
    const later: (() => void)[] = [];
    const nothing = (): void => undefined;
    const learner = new Learner(majority(3), 0);
    learner.restore('a', deletions.first);
    const applier = new Applier(learner, store, {
      ...{ fetch: nothing, catchUp: nothing, fillGap: nothing, note: nothing },
      ...{ onBroken: nothing, onApplied: nothing, onReplaced: nothing },
      clock: { now: () => 0, after: () => nothing },
      random: { next: () => 0.5 },
      soon: (callback) => later.push(callback),
      scheduler: schedulerOn((callback) => later.push(callback)),
      backlog: new Backlog(store, 1e9, silentLog, new ManualClock()),
      onFatal: (error) => {
        throw error;
      },
    });
    applier.post({ kind: 'chosen', ...deletions });
    const settle = async (): Promise<void> => {
      for (const _part of PARTS) {
        applier.tick();
        while (later.length > 0) later.shift()?.();
        await store.save();
      }
    };
    return { applier, settle };
  }

  test('are saved one after the other if the disk has space for only one', async () => {
    leave(10_000_000);
    await learn().settle();
    expect(store.progress('a')).toMatchObject({ next: 21, held: 21 });
  });

  test('may use the last space of the disk, because they may be what frees it', async () => {
    leave(7_400_000);
    await learn().settle();
    expect(store.progress('a')).toMatchObject({ next: 21, held: 21 });
  });

  test('would not fit into one save there', async () => {
    leave(10_000_000);
    await expect(applyAll(store, [deletions])).rejects.toThrow('the disk is full');
  });

  test('hold up only their own log if it has space for none, and go on once it has', async () => {
    leave(4_000_000);
    const { applier, settle } = learn();
    await settle();
    await applyAll(
      store,
      batchesOf('other', someLog(20), () => 20),
    );
    expect([store.progress('a'), store.progress('other')]).toMatchObject([{ next: 11 }, { held: 20 }]);
    expect(applier.waitsFor('a')).toContain('too little space');
    rmSync(join(disk, 'ballast'));
    await settle();
    expect(store.progress('a')).toMatchObject({ next: 21, held: 21 });
  });

  test('use the pages that the one before has freed, if the disk is short', async () => {
    leave(10_000_000);
    await applyAll(store, [batchOf(11, DELETE, [0])]);
    const before = statfsSync(disk).bfree;
    await applyAll(store, [batchOf(12, DELETE, [1])]);
    // It writes 400 pages.
    expect(before - statfsSync(disk).bfree).toBeLessThan(100);
  });
});
