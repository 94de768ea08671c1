/**
 * Goal: a snapshot is read as it was written, and nothing else is taken for one; a file holds one of them whole. Method: records in memory, in
 * pieces of all sizes, and answers that come when the test says so.
 */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { open } from 'node:fs/promises';
import type { FileHandle } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import type { StoreClient } from '#shared/client/store/client.ts';
import { errorLine, exitCodeOf } from '../../services/cli/exit.ts';
import { saveSnapshot, withSnapshot } from '../../services/cli/store/snapshot-file.ts';
import { ByteWriter } from '#shared/machine/bytes.ts';
import { isWhole, paddingAfter, SNAPSHOT_START, SnapshotReader, writeRecord } from '#shared/kv/snapshot.ts';
import type { Recorded } from '#shared/kv/snapshot.ts';
import { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { utf8 } from '../support/store.ts';

function recordsIn(path: string, afterCheck = (): unknown => undefined): Promise<unknown[]> {
  return withSnapshot(path, async (records) => {
    await afterCheck();
    return Readable.from(records).toArray();
  });
}

const RECORDS: readonly Recorded[] = [
  { $case: 'origin', value: { revision: 7n, auth: true } },
  { $case: 'lease', value: { id: 7587818290816322435n, grantedTtl: 60n, ttl: 42n } },
  { $case: 'role', value: { name: utf8('reader'), keyPermission: [] } },
  { $case: 'user', value: { name: utf8('ann'), password: new Uint8Array(0), roles: ['reader'], options: undefined } },
  ...['a', 'b', 'c'].map((key, i): Recorded => ({
    $case: 'key',
    value: KeyValue.fromPartial({ key: utf8(key), value: new Uint8Array(300 * i).fill(i), modRevision: 7n }),
  })),
];

function written(): Uint8Array {
  const to = new ByteWriter().raw(SNAPSHOT_START);
  for (const record of RECORDS) writeRecord(to, record);
  const bytes = to.done();
  return Buffer.concat([bytes, paddingAfter(bytes.length)]);
}

function read(bytes: Uint8Array, size: number): Recorded[] {
  const reader = new SnapshotReader();
  const records: Recorded[] = [];
  for (let at = 0; at < bytes.length; at += size) records.push(...reader.read(bytes.subarray(at, at + size)));
  reader.end();
  return records;
}

describe('a snapshot', () => {
  test.each([1, 2, 17, 500, 1_000_000])('is read as it was written, in pieces of %s bytes', (size) => {
    const plain = (records: readonly Recorded[]): unknown =>
      records.map(({ $case, value }) => ({
        $case,
        ...Object.fromEntries(
          Object.entries(value).map(([name, each]) => [
            name,
            each instanceof Uint8Array ? Buffer.from(each).toString('hex') : (each as unknown),
          ]),
        ),
      }));
    expect(plain(read(written(), size))).toEqual(plain(RECORDS));
  });

  test('has the size that clients of etcd check', () => {
    expect(isWhole(written().length + 32)).toBe(true);
    expect(isWhole(written().length)).toBe(false);
    expect([0, 1, 511, 512].map((size) => (size + paddingAfter(size).length) % 512)).toEqual([0, 0, 0, 0]);
  });

  test('that was cut off ends too early, wherever that was', () => {
    const bytes = written();
    const end = bytes.findLastIndex((byte) => byte !== 0) + 1;
    for (const length of [0, 5, SNAPSHOT_START.length, 100, end - 1])
      expect(() => read(bytes.subarray(0, length), 64)).toThrow('ends too early');
  });

  test('of a later version, and what is none, are refused', () => {
    const later = written();
    later[SNAPSHOT_START.length - 2] = '2'.charCodeAt(0);
    expect(() => read(later, 64)).toThrow('a later version of Synod');
    expect(() => read(new Uint8Array(1_024), 64)).toThrow('not a snapshot of Synod');
  });

  test('with a record that is too long is refused before its bytes come', () => {
    const bytes = new ByteWriter()
      .raw(SNAPSHOT_START)
      .varint(2 ** 40)
      .done();
    expect(() => read(bytes, 64)).toThrow('too long');
  });
});

describe('a file', () => {
  let folder: string;
  let file: string;
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'synod-snapshot-'));
    file = join(folder, 'store.snapshot');
  });
  afterEach(() => {
    rmSync(folder, { recursive: true });
  });

  /** A store whose snapshot has so many bytes before its end, half of them at once and the rest after `then`. */
  const storeOf = (zeros: number, then: Promise<void> = Promise.resolve()): Pick<StoreClient, 'using'> => {
    const padded = Buffer.concat([written(), Buffer.alloc(512 * zeros)]);
    const bytes = Buffer.concat([padded, createHash('sha256').update(padded).digest()]);
    async function* parts(): AsyncGenerator<{ blob: Buffer }> {
      yield { blob: bytes.subarray(0, bytes.length / 2) };
      await then;
      yield { blob: bytes.subarray(bytes.length / 2) };
    }
    const serverStream = (): Readable => Object.assign(Readable.from(parts()), { cancel: () => undefined });
    return { using: (run) => run({ serverStream } as never) };
  };
  const save = (store: Pick<StoreClient, 'using'>, path = file): Promise<number> =>
    saveSnapshot(store, path, new AbortController().signal);

  test('is restored as it was checked, although another file takes its name', async () => {
    await save(storeOf(0));
    const [records, other] = [await recordsIn(file), join(folder, 'other')];
    writeFileSync(other, 'something else');
    expect(await recordsIn(file, () => renameSync(other, file))).toEqual(records);
  });

  test('that is changed in place after its check ends the restore with an error', async () => {
    await save(storeOf(0));
    const changed = readFileSync(file);
    // Another whole snapshot of the same size, with another user.
    const content = changed.subarray(0, -32);
    content.write('bob', content.indexOf('ann'));
    createHash('sha256').update(content).digest().copy(changed, content.length);
    await expect(recordsIn(file, () => writeFileSync(file, changed))).rejects.toThrow('cut off or changed');
  });

  test('to which two save at the same time has the snapshot of one of them, whole', async () => {
    let goOn: () => void = () => undefined;
    const slow = save(storeOf(100, new Promise((resolve) => (goOn = resolve))));
    await save(storeOf(1));
    goOn();
    await slow;
    await recordsIn(file);
    expect(readdirSync(folder)).toEqual(['store.snapshot']);
  });

  test('that a link names is replaced or made, and not the link', async () => {
    symlinkSync('store.snapshot', join(folder, 'latest'));
    for (const prepare of [() => undefined, () => writeFileSync(file, 'yesterday')]) {
      prepare();
      await save(storeOf(0), join(folder, 'latest'));
      await recordsIn(file);
    }
  });

  test('is saved where folders cannot be synced, as on some shares of other machines', async () => {
    const handle = await open(folder);
    const handles = Object.getPrototypeOf(handle) as FileHandle;
    const synced = jest.spyOn(handles, 'sync').mockImplementation(async function (this: FileHandle) {
      if ((await this.stat()).isDirectory()) throw Object.assign(new Error('invalid argument'), { code: 'EINVAL' });
    });
    await save(storeOf(0)).finally(() => {
      synced.mockRestore();
    });
    await handle.close();
    await recordsIn(file);
  });

  test('is whole although a single write may take only a part', async () => {
    const handle = await open(folder);
    const short = function (this: FileHandle, buffer: Buffer, at: number, _length: number, position: number) {
      return Promise.resolve({ buffer, bytesWritten: writeSync(this.fd, buffer, at, 1, position) });
    };
    const write = jest.spyOn(Object.getPrototypeOf(handle) as FileHandle, 'write').mockImplementation(short as never);
    await save(storeOf(0)).finally(() => {
      write.mockRestore();
    });
    await handle.close();
    await recordsIn(file);
  });

  // As root, that would take /dev/null from all programs of the machine.
  test('never takes the place of a pipe or a device', async () => {
    execFileSync('mkfifo', [file]);
    await expect(save(storeOf(0))).rejects.toThrow('a device or a pipe');
    expect(statSync(file).isFIFO()).toBe(true);
  });
});

test('a snapshot that breaks off and is asked for again is in the file once', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'synod-snapshot-'));
  const path = join(folder, 'backup');
  const whole = Buffer.concat([written(), createHash('sha256').update(written()).digest()]);
  const sending = (blob: Buffer): never =>
    ({ serverStream: () => Object.assign(Readable.from([{ blob }]), { cancel: () => undefined }) }) as never;
  const using: StoreClient['using'] = (run) => run(sending(whole.subarray(0, 100))).catch(() => run(sending(whole)));
  try {
    await saveSnapshot({ using }, path, new AbortController().signal);
    expect(statSync(path).size).toBe(whole.length);
    await recordsIn(path);
  } finally {
    rmSync(folder, { recursive: true });
  }
});

test('a snapshot that cannot be written names its file, and has changed nothing', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'synod-snapshot-'));
  const path = join(folder, 'backup');
  const full = new Error('ENOSPC');
  const saving = saveSnapshot({ using: () => Promise.reject(full) }, path, new AbortController().signal);
  const error: unknown = await saving.catch((thrown: unknown) => thrown);
  rmSync(folder, { recursive: true });
  expect([errorLine(error, false), exitCodeOf(error)]).toEqual([expect.stringContaining(`${path}: ENOSPC`), 1]);
  // The control: an error that nobody foresaw has an unknown outcome, in its text and in its exit code.
  expect([errorLine(full, false), exitCodeOf(full)]).toEqual([expect.stringContaining('outcome unknown'), 3]);
});
