// Goal: a crash at any moment leaves a prefix of what was applied, whole; damage stops its log, failed writes the store. Method: a
// disk in memory that forgets what was not flushed, and a real process on LMDB that is killed while it writes.
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { LogNumbers } from '#shared/replica/log-numbers.ts';
import { Rows } from '#shared/replica/rows.ts';
import { hasEarlyHead } from '#shared/replica/lmdb/files.ts';
import { LmdbDisk } from '#shared/replica/lmdb/disk.ts';
import { Replica } from '#shared/replica/replica.ts';
import { openReplica } from '#shared/replica/lmdb/open.ts';
import { Sessions } from '#shared/machine/sessions.ts';
import { keys, KINDS } from '#shared/replica/keys.ts';
import { atOnce } from '#shared/kv/steps.ts';
import { MemoryDisk, openMemoryReplica, applyAll } from '../../../services/local/embedded/memory-replica.ts';
import { EVERYTHING, IDENTITY, batchesOf, digests, seen, someLog, sealed } from './support.ts';
import { onEvent } from '../../support/replica.ts';

const STATE_KEY = 1;
const BATCH_KEY = 2;

describe('a crash of the machine', () => {
  test('loses what was not flushed and nothing that was held, and the log goes on from there', async () => {
    const entries = someLog(900);
    const disk = new MemoryDisk();
    const flushed = disk.flushes;
    let store = await openMemoryReplica(disk, { identity: IDENTITY, saveSlots: 100 });
    let lost = 0;
    for (let round = 0; round < 6; round++) {
      const at = store.progress('x')?.next ?? 0;
      const [first, second, third] = batchesOf('x', entries, () => 40, at);
      if (first === undefined || second === undefined || third === undefined) throw new Error('the log is too short');
      await applyAll(store, [first]);
      await store.save();
      disk.flushes = new Promise(() => undefined);
      void applyAll(store, [second]);
      await new Promise((resolve) => setImmediate(resolve)); // it is committed, and not flushed
      void applyAll(store, [third]);
      const { held, next } = store.progress('x') ?? { held: -1, next: -1 };
      expect(held).toBe(second.first);
      disk.crash();
      disk.flushes = flushed;
      store = await openMemoryReplica(disk, { identity: IDENTITY, saveSlots: 100 });
      expect(store.progress('x')?.next).toBe(held);
      lost += next - held;
    }
    expect(lost).toBe(6 * 80); // control: the crashes did take something
    await applyAll(
      store,
      batchesOf('x', entries, () => 30, store.progress('x')?.next),
    );
    await applyAll(
      store,
      batchesOf('whole', entries, () => 100),
    );
    expect(digests(store, 'x')).toEqual(digests(store, 'whole'));
  });

  test('a failed write or sync stops the store, and nothing after it is held', async () => {
    const disk = new MemoryDisk();
    const store = await openMemoryReplica(disk, { identity: IDENTITY });
    const failures: string[] = [];
    onEvent(store, 'failed', ({ error }) => failures.push(error.message));
    await applyAll(
      store,
      batchesOf('x', someLog(50), () => 50),
    );
    await store.save();
    disk.failure = new Error('EIO');
    await expect(
      applyAll(
        store,
        batchesOf('x', someLog(60), () => 10, 50),
      ),
    ).rejects.toThrow(/could not be written: EIO/);
    disk.failure = undefined;
    await expect(store.save()).rejects.toThrow(/EIO/);
    expect(store.progress('x')?.held).toBe(50);
    expect(failures).toEqual(["the learner's replica could not be written: EIO"]);
  });
});

describe('damage', () => {
  const plant = async (change: (value: Uint8Array, slot: number) => Uint8Array | undefined): Promise<string> => {
    const disk = new MemoryDisk();
    const store = await openMemoryReplica(disk, { identity: IDENTITY });
    await applyAll(
      store,
      batchesOf('x', someLog(100), () => 10),
    );
    await store.close();
    disk.damage((key, value) => (key[0] === BATCH_KEY ? change(value, key[12] ?? 0) : value));
    const again = await openMemoryReplica(disk, { identity: IDENTITY });
    await applyAll(
      again,
      batchesOf('other', someLog(20), () => 20),
    );
    try {
      atOnce(again.sessionsAtLeast('x', 0));
      return 'nothing was noticed';
    } catch (error) {
      expect([...again.stopped()].map(({ log }) => log)).toEqual(['x']);
      // Other logs are as they were.
      await applyAll(
        again,
        batchesOf('other', someLog(30), () => 10, 20),
      );
      expect(again.read('other', 0, EVERYTHING)).toHaveLength(30);
      return String(error);
    }
  };

  test('a missing batch is named with its log and slot', async () => {
    expect(await plant((value, slot) => (slot === 50 ? undefined : value))).toMatch(
      /log "x" .* has no batch for slot 50/,
    );
  });

  test('a batch that was cut is named with its slot', async () => {
    expect(await plant((value, slot) => (slot === 30 ? value.subarray(0, 40) : value))).toMatch(
      /damaged record at slot 30: /,
    );
  });

  test('what stands below it is read, and nothing is held, whatever was held before', async () => {
    const disk = new MemoryDisk();
    const store = await openMemoryReplica(disk, { identity: IDENTITY });
    await applyAll(
      store,
      batchesOf('x', someLog(100), () => 10),
    );
    await store.close();
    disk.damage((key, value) => (key[0] === BATCH_KEY && key[12] === 50 ? value.subarray(0, 9) : value));
    const again = await openMemoryReplica(disk, { identity: IDENTITY });
    expect(again.progress('x')).toMatchObject({ next: 100, held: 100 });
    expect(again.read('x', 0, EVERYTHING)).toHaveLength(50);
    expect(again.progress('x')).toMatchObject({ next: 50, held: 0 });
    expect([...again.stopped()]).toMatchObject([
      { log: 'x', slot: 50, reason: expect.stringContaining('damaged record at slot 50') as unknown },
    ]);
  });

  test('an outcome that is not that of the log is found when it is applied again', async () => {
    // Byte 12 of a record is the number of exceptions here; a record without them says that every entry took effect.
    const found = await plant((value) => {
      const pairs = value[12] ?? 0;
      return pairs === 0 ? value : dropExceptions(value, pairs);
    });
    expect(found).toMatch(/R11: log "x", slot \d+ was stored as/);
  });

  test.each([
    ['is cut off', (value: Uint8Array) => value.subarray(0, 3)],
    ['has a wrong checksum', () => new Uint8Array(0)],
  ])('a log is taken anew if the row that says how far it is %s', async (_, hurt) => {
    const disk = new MemoryDisk();
    const store = await openMemoryReplica(disk, { identity: IDENTITY });
    for (const log of ['xx', 'yy'])
      await applyAll(
        store,
        batchesOf(log, someLog(100), () => 10),
      );
    await store.close();
    disk.damage((key, value) => (key[0] === STATE_KEY && key[4] === 2 ? hurt(value) : value));
    const again = await openMemoryReplica(disk, { identity: IDENTITY });
    expect([...again.stopped()].map(({ log }) => log)).toEqual([]);
    await applyAll(again, [
      ...batchesOf('yy', someLog(100), () => 50),
      ...batchesOf('xx', someLog(110), () => 10, 100),
    ]);
    expect([again.progress('yy')?.next, again.progress('xx')?.next]).toEqual([100, 110]);
  });

  test('a key that changed neither gives the rows of a log to another, nor has them removed', async () => {
    const disk = new MemoryDisk();
    await applyAll(
      await openMemoryReplica(disk, { identity: IDENTITY }),
      batchesOf('x', someLog(100), () => 10),
    );
    const key = keys.content(KINDS.leftover, 1, Uint8Array.of(0));
    // The second is the mark of another log, whose number has changed.
    await disk.rows().commit(sealed([key, keys.leftover(1)].map((each) => ({ key: each, value: Uint8Array.of(1) }))));
    const store = await openMemoryReplica(disk, { identity: IDENTITY });
    store.sweep(1_000);
    expect(store.read('x', 0, EVERYTHING)).toHaveLength(100);
    disk.damage(([kind], value) => (kind === KINDS.progress || kind === KINDS.leftover ? undefined : value));
    expect(new LogNumbers(new Rows(disk.rows())).next()).toBe(2);
  });

  test('negative control: an undamaged store notices nothing', async () => {
    expect(await plant((value) => value)).toBe('nothing was noticed');
  });
});

/** The record with its exceptions left out: every number in them is below 128 here. */
function dropExceptions(value: Uint8Array, pairs: number): Uint8Array {
  let at = 13;
  for (let i = 0; i < pairs; i++) at += value[at + 1] === 4 || value[at + 1] === 2 ? 3 : 2;
  return Uint8Array.from([...value.subarray(0, 12), 0, ...value.subarray(at)]);
}

describe('a process killed while it writes', () => {
  test('comes back with entries, applied slot and sessions that belong together', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'synod-kill-'));
    const entries = someLog(60_000);
    try {
      let before = 0;
      for (let round = 0; round < 3; round++) {
        const reported = await writeUntilKilled(folder);
        const store = await openReplica({ directory: folder, identity: IDENTITY });
        const { entries: read, sessions, next } = seen(store, 'x');
        // What the process had been told to be durable is still there.
        expect(next).toBeGreaterThanOrEqual(reported);
        expect(next).toBeGreaterThan(before);
        expect(read.map((e) => e.slot)).toEqual(Array.from({ length: next }, (_, i) => i));
        const table = new Sessions();
        for (const e of read) expect(table.apply(e.slot, entries[e.slot] ?? { kind: 'no-op' })).toEqual(e.applied);
        expect(Buffer.from(atOnce(table.export())).toString('hex')).toBe(sessions);
        await applyAll(
          store,
          batchesOf('copy', entries.slice(store.progress('copy')?.next ?? 0, next), () => 200).map((b) => ({
            ...b,
            first: b.first + (store.progress('copy')?.next ?? 0),
          })),
        );
        expect(digests(store, 'x')).toEqual(digests(store, 'copy'));
        await store.close();
        before = next;
      }
    } finally {
      await rm(folder, { recursive: true });
    }
  }, 60_000);
});

/** Starts a process that applies the log as fast as it can, and kills it a few batches later. Returns what it had reported. */
async function writeUntilKilled(folder: string): Promise<number> {
  const here = (name: string): URL => new URL(name, import.meta.url);
  const flags = ['--import', here('typescript.mjs').href, fileURLToPath(here('writer.ts')), folder];
  const child = spawn(process.execPath, flags, {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const ended = once(child, 'exit');
  let reported = 0;
  let lines = 0;
  for await (const line of createInterface({ input: child.stdout })) {
    reported = Number(line);
    if (++lines === 20) child.kill('SIGKILL');
  }
  const [, signal] = (await ended) as [number | null, string | null];
  expect(signal).toBe('SIGKILL'); // control: it did not end by itself
  return reported;
}

describe('the head of a store in LMDB (R4)', () => {
  let folder: string;
  beforeEach(async () => {
    folder = await mkdtemp(join(tmpdir(), 'synod-head-'));
  });
  afterEach(() => rm(folder, { recursive: true }));

  test('is written only after its pages are synced', async () => {
    await (await openReplica({ directory: folder, identity: IDENTITY })).close();
    expect(hasEarlyHead(folder)).toBe(false);
  });

  test.each([
    ['that an earlier version wrote before a sync that failed is given up', false, 10],
    ['that an earlier version wrote and synced is kept (the control)', true, 20],
  ])('%s', async (_, isSynced, next) => {
    const file = join(folder, 'data.mdb');
    const rows = new LmdbDisk({ directory: folder, rollsBack: true });
    const earlier = await Replica.open(rows, { identity: IDENTITY, newHash: () => createHash('sha256') });
    const files: Buffer[] = [];
    for (const batch of batchesOf('x', someLog(20), () => 10).slice(0, 2)) {
      await applyAll(earlier, [batch]);
      await earlier.save();
      files.push(await readFile(file));
    }
    await earlier.close();
    const [before, after] = files as [Buffer, Buffer];
    // The second half of the first page names the last synced transaction.
    const half = after.readUInt32LE(48) / 2;
    if (!isSynced) before.copy(after, half, half, 2 * half);
    await writeFile(file, after);
    expect(hasEarlyHead(folder)).toBe(true);

    const store = await openReplica({ directory: folder, identity: IDENTITY });
    const found = store.progress('x')?.next;
    await store.close();
    expect([found, hasEarlyHead(folder)]).toEqual([next, false]);
    // After a downgrade, nothing leads back to that transaction.
    expect((await readFile(file)).readBigUInt64LE(half + 152)).toBe(0n);
  });
});
