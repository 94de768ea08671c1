/**
 * Goal: a learner's replica whose files are not whole, or cannot be opened, is refused with the reason. Method: LMDB itself, which would
 * end this process; each store is opened as it was first, as a control.
 */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  chownSync,
  closeSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { open } from 'lmdb';
import { messageOf } from '#shared/base/errors.ts';
import { KEY_BYTES_MAX } from '#shared/machine/state-machine.ts';
import { seal } from '#shared/replica/checksums.ts';
import { openReplica, readReplica } from '#shared/replica/lmdb/open.ts';
import { LmdbDisk } from '#shared/replica/lmdb/disk.ts';
import type { Entry } from '#shared/machine/entry.ts';
import { keys, KINDS } from '#shared/replica/keys.ts';
import { applyAll } from '../../../services/local/embedded/memory-replica.ts';
import { EVERYTHING, IDENTITY, batchesOf, clientOf, someLog, checked, copyOf, sealed, takeCopy } from './support.ts';
import { onEvent } from '../../support/replica.ts';

const root = mkdtempSync(join(tmpdir(), 'synod-damaged-'));
const whole = join(root, 'whole');

beforeAll(async () => {
  const store = await openReplica({ directory: whole, identity: IDENTITY });
  for (const batch of batchesOf('x', someLog(3_000), () => 300)) await applyAll(store, [batch]);
  await store.save();
  await store.close();
});
afterAll(() => {
  rmSync(root, { recursive: true });
});

function copy(name: string): string {
  const folder = join(root, name);
  mkdirSync(folder);
  copyFileSync(join(whole, 'data.mdb'), join(folder, 'data.mdb'));
  return folder;
}

test('a store that is opened again writes a transaction: LMDB would take the last one of a killed process for synced', async () => {
  const folder = copy('again');
  const before = readFileSync(join(folder, 'data.mdb'));
  const store = await openReplica({ directory: folder, identity: IDENTITY });
  const after = readFileSync(join(folder, 'data.mdb'));
  await store.close();
  expect(after.equals(before)).toBe(false);
});

test('a whole copy opens, and so does an empty file', async () => {
  const store = await openReplica({ directory: copy('copy'), identity: IDENTITY });
  expect(store.progress('x')?.next).toBe(3_000);
  await store.close();
  const folder = join(root, 'empty');
  mkdirSync(folder);
  writeFileSync(join(folder, 'data.mdb'), '');
  await (await openReplica({ directory: folder, identity: IDENTITY })).close();
});

test.each<[string, (file: string) => void, RegExp]>([
  [
    'cut in the middle',
    (file) => {
      truncateSync(file, 100_000);
    },
    /was cut off: it has 100000 bytes, and at least \d+ belong/,
  ],
  [
    'cut behind its first page',
    (file) => {
      truncateSync(file, 4_096);
    },
    /was cut off/,
  ],
  [
    'of another program',
    (file) => {
      writeFileSync(file, 'a text\n'.repeat(10_000));
    },
    /is no file of LMDB/,
  ],
  [
    'with a few bytes',
    (file) => {
      writeFileSync(file, 'x');
    },
    /is no file of LMDB/,
  ],
])('a file %s is refused, to be written and to be read', async (name, damage, why) => {
  const folder = copy(name);
  damage(join(folder, 'data.mdb'));
  const refused = { code: 'DATA_LOSS', message: expect.stringMatching(why) as unknown };
  await expect(openReplica({ directory: folder, identity: IDENTITY })).rejects.toMatchObject(refused);
  await expect(readReplica(folder)).rejects.toMatchObject(refused);
});

test('a page that LMDB itself refuses is named as damage of the whole store', async () => {
  const folder = copy('page');
  const file = join(folder, 'data.mdb');
  const bytes = readFileSync(file);
  // The roots of the rows, as the two heads of the file name them.
  const roots = [0, 1].map((head) => Number(bytes.readBigUInt64LE(head * 4_096 + 96 + 40)));
  for (const root of new Set(roots)) if (root > 1 && root * 4_096 < bytes.length) bytes[root * 4_096 + 18]! ^= 2;
  writeFileSync(file, bytes);
  await expect(openReplica({ directory: folder, identity: IDENTITY })).rejects.toThrow(
    /replica in .* is damaged: .*MDB_.* move the directory away/,
  );
});

test('damage to the list of free pages, which only a write meets, is named as damage of the whole store', () => {
  const folder = copy('free');
  const file = join(folder, 'data.mdb');
  const bytes = readFileSync(file);
  // The root of that list, as the two heads of the file name it, now lies just beyond the last page.
  for (const head of [0, 4_096]) bytes.writeBigUInt64LE(bytes.readBigUInt64LE(head + 144) + 1n, head + 88);
  writeFileSync(file, Buffer.concat([bytes, Buffer.alloc(4_096)]));
  // It runs in a process of its own, because lmdb-js prints the error too, and later than this test ends.
  const module = new URL('../../../shared/replica/lmdb/disk.ts', import.meta.url);
  const script = `const { LmdbDisk } = await import(${JSON.stringify(module)});
    await new LmdbDisk(${JSON.stringify({ directory: folder })}).flush().catch(({ message }) => console.log(message));`;
  const { stdout } = spawnSync(process.execPath, ['--input-type=module', '-e', script], { encoding: 'utf8' });
  expect(stdout).toMatch(/is damaged: MDB_PAGE_NOTFOUND/);
});

/** A store with a second log, in whose file something has changed. */
async function withSecondLog(name: string, from: string, to: string): Promise<string> {
  const folder = copy(name);
  const store = await openReplica({ directory: folder, identity: IDENTITY });
  await applyAll(
    store,
    batchesOf('second', someLog(10), () => 10),
  );
  await store.close();
  const file = join(folder, 'data.mdb');
  const bytes = readFileSync(file, 'latin1');
  writeFileSync(file, bytes.replaceAll(from, to), 'latin1');
  return folder;
}

test('a store in which a log got the number of another is refused: one would remove the rows of both', async () => {
  const folder = await withSecondLog('numbers', '\x02\x06second', '\x01\x06second');
  await expect(openReplica({ directory: folder, identity: IDENTITY })).rejects.toThrow(
    /numbers of its logs are repeated/,
  );
});

test('a log whose name cannot be read can be left out by its number, so that the others can be restored', async () => {
  const folder = await withSecondLog('unnamed', 'second', 'Second');
  await expect(readReplica(folder)).rejects.toThrow("--without '#2'");
  const store = await readReplica(folder, ['#2']);
  expect([...store.logs()]).toMatchObject([{ log: 'x', held: 3_000 }]);
  await store.close();
});

test.each([
  ['greater, which would end a search for the logs', '\x81\0'],
  ['greater than all', '\xff\xff'],
  ['smaller, and stays in order', '\0\0'],
])(
  'a restore names the first log, and finds the second, if the key of its progress becomes %s',
  async (name, begin) => {
    const key = '\x01\0\0\0\x01\x01x';
    const folder = await withSecondLog(name, key, begin + key.slice(2));
    await expect(readReplica(folder)).rejects.toThrow(/leave it out: --without '#1'$/);
    const store = await readReplica(folder, ['#1']);
    for (const _pause of store.check());
    expect([[...store.logs()], [...store.stopped()]]).toMatchObject([[{ log: 'second', held: 10 }], []]);
    await store.close();
  },
);

test('a page that would end whoever scans it is named to a restore, which can take the other logs without a scan', async () => {
  const folder = await withSecondLog('zeroed', 'second', 'second');
  const rows = new LmdbDisk({ directory: folder });
  const value = Buffer.from('in the first log');
  await rows.commit(
    sealed(
      Array.from({ length: 600 }, (_, at) => ({
        key: keys.content(KINDS.machine, 1, Buffer.from(`row-${1_000 + at}`)),
        value,
      })),
    ),
  );
  await rows.close();
  const file = join(folder, 'data.mdb');
  const bytes = readFileSync(file);
  const page = Math.floor(bytes.indexOf('row-1300in the first') / 4_096) * 4_096;
  writeFileSync(file, bytes.fill(0, page, page + 4_096));
  await expect(readReplica(folder, ['x'])).rejects.toThrow(/cannot be read as a whole: .* --without '#0'/);
  const store = await readReplica(folder, ['x', '#0']);
  expect(store.read('second', 0, EVERYTHING)).toHaveLength(10);
  await store.close();
});

test('a restore does not take a log for whole if a wrong offset in a page hides one of its rows', async () => {
  const folder = copy('offset');
  const rows = new LmdbDisk({ directory: folder });
  const [, second] = [...rows.range(...keys.ofLog(KINDS.batch, 1))].map(({ key }) => Buffer.from(key));
  await rows.close();
  const file = join(folder, 'data.mdb');
  const bytes = readFileSync(file);
  // The offsets of the rows follow the header of a leaf. That of the second batch now leads to the row before it.
  for (let page = 2 * 4_096; page < bytes.length; page += 4_096)
    for (let at = 2; bytes.readUInt16LE(page + 18) === 2 && at < bytes.readUInt16LE(page + 20); at += 2) {
      const key = page + 24 + bytes.readUInt16LE(page + 24 + at) + 8;
      if (bytes.indexOf(second!, key) === key) bytes.copy(bytes, page + 24 + at, page + 22 + at, page + 24 + at);
    }
  writeFileSync(file, bytes);
  const store = await readReplica(folder);
  for (const _pause of store.check());
  expect([...store.stopped()]).toMatchObject([{ log: 'x', isDamaged: true }]);
  await store.close();
});

test('a restore takes a sound log although the damaged key of another has its number', async () => {
  const folder = await withSecondLog('same number', '\x02\x06second', '\x01\x06second');
  const store = await readReplica(folder, ['#2']);
  for (const _pause of store.check());
  expect([[...store.logs()], [...store.stopped()]]).toMatchObject([[{ log: 'x', held: 3_000 }], []]);
  await store.close();
});

test('negative control: the rows of a log that was ended, and are not removed yet, are no damage for a restore', async () => {
  const folder = copy('ended');
  const store = await openReplica({ directory: folder, identity: IDENTITY });
  store.end('x');
  await store.close();
  const read = await readReplica(folder);
  expect(read.logCount).toBe(0);
  await read.close();
});

test("a lock file that a reader makes belongs to the store's owner, also if the reader is root", async () => {
  const folder = copy('owned');
  const [data, lock] = [join(folder, 'data.mdb'), join(folder, 'lock.mdb')];
  rmSync(lock, { force: true });
  if (process.getuid?.() === 0) chownSync(data, 65_534, 65_534);
  await (await readReplica(folder)).close();
  expect(statSync(lock).uid).toBe(statSync(data).uid);
});

/** Whether this byte of a file lies in an inner page. */
const isInner = (bytes: Buffer, at: number): boolean => (bytes.readUInt16LE(at - (at % 4_096) + 18) & 0x07) === 1;

describe('a key that changed on disk, so that lookups miss other rows (R16)', () => {
  const keyOf = (name: string): Uint8Array => keys.content(KINDS.machine, 9, Buffer.from(name));
  const names = Array.from({ length: 2_500 }, (_, at) => `key-${String(at).padStart(4, '0')}`);

  /** A store with many rows beside its log. */
  async function withRows(name: string): Promise<string> {
    const folder = copy(name);
    const rows = new LmdbDisk({ directory: folder });
    await rows.commit(sealed(names.map((each) => ({ key: keyOf(each), value: Buffer.from('value') }))));
    await rows.close();
    return folder;
  }

  /** Makes keys greater in the file: the one with this name in the leaves, or else the lowest ones in the inner pages. */
  function misplace(folder: string, name?: string): void {
    const file = join(folder, 'data.mdb');
    const bytes = readFileSync(file);
    const text = name ?? 'key-0';
    // In place: a store that is open has mapped this file.
    const handle = openSync(file, 'r+');
    for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text, at + 1))
      if (isInner(bytes, at) === (name === undefined)) writeSync(handle, '9', at + 'key-'.length);
    closeSync(handle);
  }

  test('in a leaf: the store is refused, but its sound logs can be read for a restore', async () => {
    const folder = await withRows('leaf');
    misplace(folder, 'key-0003');
    await expect(openReplica({ directory: folder, identity: IDENTITY })).rejects.toThrow(
      /is damaged: a key .* out of order/,
    );
    const store = await readReplica(folder, ['#9']);
    expect(store.read('x', 2_999, EVERYTHING)).toHaveLength(1);
    await store.close();
  });

  test.each([
    ['an inner page, where a scan would find all rows in order', undefined],
    ['the last rows', 'key-2490'],
  ])('in %s: the store that runs fails at its next check', async (where, name) => {
    const folder = await withRows(where);
    const store = await openReplica({ directory: folder, identity: IDENTITY });
    const failures: string[] = [];
    onEvent(store, 'failed', ({ error: { message } }) => failures.push(message));
    for (const _pause of store.checkKeys());
    expect(failures).toEqual([]);
    misplace(folder, name);
    for (const _pause of store.checkKeys());
    expect(failures).toEqual([expect.stringContaining('out of order')]);
    await store.close();
  });

  test('beyond what a start has time for: once it was found, no start succeeds until the file is sound', async () => {
    const folder = await withRows('far');
    const file = join(folder, 'data.mdb');
    const sound = readFileSync(file);
    misplace(folder, 'key-2490');
    let now = 0;
    const clock = jest.spyOn(performance, 'now').mockImplementation(() => (now += 60_000));
    try {
      const store = await openReplica({ directory: folder, identity: IDENTITY });
      for (const _pause of store.checkKeys());
      await store.close();
      for (const _start of [1, 2])
        await expect(openReplica({ directory: folder, identity: IDENTITY })).rejects.toThrow('out of order');
      writeFileSync(file, sound);
      await (await openReplica({ directory: folder, identity: IDENTITY })).close();
      expect(existsSync(join(folder, 'misplaced-key'))).toBe(false);
    } finally {
      clock.mockRestore();
    }
  });

  test('the check pauses between large values', async () => {
    const rows = new LmdbDisk({ directory: join(root, 'large values') });
    await rows.commit(names.slice(0, 6).map((name) => ({ key: keyOf(name), value: Buffer.alloc(1_100_000) })));
    expect([...rows.checkKeys()]).toHaveLength(5);
    await rows.close();
  });

  test.each([true, false])('a copy replaces a damaged log only if all keys are in order (%s)', async (isInOrder) => {
    const folder = await withRows(`replaced-${isInOrder}`);
    const rows = new LmdbDisk({ directory: folder });
    await rows.commit([{ key: keys.batch(1, 2_700), value: undefined }]);
    await rows.close();
    const store = await openReplica({ directory: folder, identity: IDENTITY });
    for (const _pause of store.check());
    expect([...store.stopped()]).toMatchObject([{ log: 'x', isDamaged: true }]);
    if (!isInOrder) misplace(folder, 'key-1234');
    const other = await openReplica({ directory: copy(`other-${isInOrder}`), identity: IDENTITY });
    const outcome = await takeCopy(store, copyOf(other, 'x')).then(() => 'replaced', messageOf);
    expect(outcome).toContain(isInOrder ? 'replaced' : 'out of order');
    await Promise.all([store.close(), other.close()]);
  });

  test('the removal of a key that is too long to have been written is damage', async () => {
    const rows = new LmdbDisk({ directory: copy('long key') });
    await expect(rows.commit([{ key: Buffer.alloc(2_060, 1), value: undefined }])).rejects.toThrow('is damaged: a key');
    await rows.close();
  });

  test('negative control: keys of any bytes and lengths are in order, also if commits come between the steps', async () => {
    const rows = new LmdbDisk({ directory: copy('sound keys') });
    const stored = Array.from({ length: 4_000 }, (_, at) => {
      const hash = createHash('sha256').update(String(at)).digest();
      const length = at % 10 === 0 ? KEY_BYTES_MAX : at % 9;
      return keys.content(
        KINDS.machine,
        9,
        Buffer.alloc(length, at % 2 === 0 ? hash : hash.map((byte) => (byte % 3) - 1)),
      );
    });
    await rows.commit(stored.map((key, at) => ({ key, value: Buffer.alloc(at % 500 === 0 ? 1_000_000 : 1) })));
    let steps = 0;
    for (const _pause of rows.checkKeys())
      await rows.commit(stored.slice(steps * 300, ++steps * 300).map((key) => ({ key, value: undefined })));
    expect(steps).toBeGreaterThan(0);
    await rows.close();
  });
});

describe('one byte of a value that changed on disk', () => {
  const WORD = 'order-000777';
  const orders = Array.from({ length: 1_000 }, (_, slot): Entry => ({
    kind: 'decree',
    client: clientOf(1),
    payload: Buffer.from(`order-${String(slot).padStart(6, '0')}`),
  }));
  const folder = join(root, 'orders');

  /** Changes the word in the file; returns whether it stood there. */
  function change(from: string, to: string): boolean {
    const file = join(folder, 'data.mdb');
    const bytes = readFileSync(file);
    const found = bytes.includes(from);
    for (let at = bytes.indexOf(from); at >= 0; at = bytes.indexOf(from, at + 1)) bytes.write(to, at, 'latin1');
    writeFileSync(file, bytes);
    return found;
  }

  beforeAll(async () => {
    const store = await openReplica({ directory: folder, identity: IDENTITY });
    for (const log of ['x', 'y'])
      for (const batch of batchesOf(log, log === 'x' ? orders : orders.slice(0, 10), () => 100))
        await applyAll(store, [batch]);
    await store.close();
    expect(change(WORD, 'ORDER-000777')).toBe(true);
  });

  test('stops that log below the batch that holds it, and no other', async () => {
    const store = await openReplica({ directory: folder, identity: IDENTITY });
    expect(store.read('x', 0, EVERYTHING)).toHaveLength(700);
    expect([...store.stopped()]).toMatchObject([
      { log: 'x', slot: 700, reason: expect.stringContaining('holds a damaged record at slot 700') as unknown },
    ]);
    expect(store.read('y', 0, EVERYTHING)).toHaveLength(10);
    await store.close();
  });

  test('negative control: the byte put right, everything is read', async () => {
    expect(change('ORDER-000777', WORD)).toBe(true);
    const store = await openReplica({ directory: folder, identity: IDENTITY });
    expect(store.read('x', 0, EVERYTHING)).toHaveLength(1_000);
    await store.close();
  });
});

test('a row whose key changed on disk is damaged', async () => {
  const folder = join(root, 'key');
  const [key, changed] = [
    keys.content(KINDS.machine, 1, Buffer.from('a')),
    keys.content(KINDS.machine, 1, Buffer.from('c')),
  ];
  const identity = { key: keys.identity(), value: Buffer.from(JSON.stringify({ format: 2, ...IDENTITY })) };
  for (const row of [identity, { key, value: Buffer.from('value') }]) {
    const rows = new LmdbDisk({ directory: folder });
    await rows.commit(sealed([row]));
    await rows.close();
  }
  const db = open<Uint8Array | undefined, Uint8Array>({ path: folder, encoding: 'binary', keyEncoding: 'binary' });
  await db.put(changed, db.get(key));
  await db.close();
  const rows = new LmdbDisk({ directory: folder });
  const values = [...checked(rows).range(...keys.ofLog(KINDS.machine, 1))].map(({ value }) =>
    Buffer.from(value).toString(),
  );
  await rows.close();
  expect(values).toEqual(['value', '']);
  await (await openReplica({ directory: folder, identity: IDENTITY })).close();
});

test('checksums never change, because files hold them (R16)', () => {
  expect(Buffer.from(seal(Buffer.from('key'), Buffer.from('value')).subarray(-4)).toString('hex')).toBe('458584a5');
});

test('a file of format 1 gets checksums when its learner starts', async () => {
  const folder = join(root, 'format 1');
  const db = open<Uint8Array, Uint8Array>({ path: folder, encoding: 'binary', keyEncoding: 'binary' });
  await db.put(keys.identity(), Buffer.from(JSON.stringify({ format: 1, ...IDENTITY })));
  await db.close();
  const store = await openReplica({ directory: folder, identity: IDENTITY });
  await applyAll(
    store,
    batchesOf('x', someLog(10), () => 10),
  );
  await store.close();
  const rows = new LmdbDisk({ directory: folder });
  expect(checked(rows).get(keys.identity())).not.toHaveLength(0);
  await rows.close();
  const again = await openReplica({ directory: folder, identity: IDENTITY });
  expect(again.read('x', 0, EVERYTHING)).toHaveLength(10);
  await again.close();
});
