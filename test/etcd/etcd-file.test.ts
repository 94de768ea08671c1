/**
 * Goal: the snapshots that etcd's users own are restored whole or not at all, and one for etcd locks nobody in or out. Method: files of
 * real etcds, beside a store that got the same requests. nightly/etcdutl.test.ts has etcd read ours.
 */
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { gzipSync, zstdCompressSync } from 'node:zlib';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { saveRecords, withSnapshot } from '../../services/cli/store/snapshot-file.ts';
import type { Io } from '../../services/cli/io.ts';
import type { Recorded } from '#shared/kv/snapshot.ts';
import { User } from '#shared/wire/gen-store/etcd/auth.ts';
import { fillSample, readersAt, SAMPLE_VERSIONS, sampleFile, stateAt } from '../support/etcd-sample.ts';
import { LocalStore } from '../support/local-store.ts';
import { SECRET } from '../support/secret.ts';
import { utf8 } from '../support/store.ts';
import { synodctl } from '../support/synodctl.ts';
import type { Result } from '../support/synodctl.ts';

let sample: LocalStore;
let store: LocalStore;
let folder: string;
let file: string;
beforeAll(async () => {
  sample = await LocalStore.start();
  await fillSample(sample.address);
});
afterAll(() => sample.stop());
beforeEach(async () => {
  store = await LocalStore.withSecret(SECRET);
  folder = mkdtempSync(join(tmpdir(), 'synod-etcd-file-'));
  file = join(folder, 'snapshot');
});
afterEach(async () => {
  await store.stop();
  rmSync(folder, { recursive: true });
});

const restore = (...more: string[]): Promise<Result> =>
  synodctl(store.address, ['snapshot', 'restore', file, '--replace', '--json', ...more]);
const status = (...more: string[]): Promise<Result> => synodctl(store.address, ['snapshot', 'status', file, ...more]);
const save = (from: LocalStore, more: string[], io: Partial<Io> = {}): Promise<Result> =>
  synodctl(from.address, ['snapshot', 'save', file, '--format', 'etcd', ...more], io);
const recordsOf = (records: AsyncIterable<Recorded>): Promise<Recorded[]> => Readable.from(records).toArray();

async function expectSample(...more: string[]): Promise<void> {
  const { code, out, err } = await restore(...more);
  expect({ code, err }).toEqual({ code: 0, err: [] });
  expect(JSON.parse(out.at(-1)!)).toMatchObject({ leases: 3, ended: 0, users: [], isOpen: false });
  expect(await stateAt(store.address)).toEqual(await stateAt(sample.address));
  expect(store.node.head.compacted).toBeGreaterThan(sample.node.head.revision);
  expect(await readersAt(store.address, 'ann:secret', 'ann:wrong', '')).toEqual(['ann:secret']);
}

test.each(SAMPLE_VERSIONS)('a snapshot of etcd %s brings keys, revisions, leases, users and login', async (version) => {
  writeFileSync(file, sampleFile(version));
  await expectSample();
});

test.each<[string, (whole: Buffer) => Buffer, string]>([
  ['cut off', (whole) => whole.subarray(0, 10_000), 'does not end with a checksum'],
  ['cut off where a checksum could end', (whole) => whole.subarray(0, -4_096), 'cut off or changed'],
  ['copied from a data directory', (whole) => whole.subarray(0, -32), 'add --skip-hash-check'],
  ['compressed with gzip', (whole) => gzipSync(whole), 'unpack it with gunzip'],
  ['compressed with zstd', (whole) => zstdCompressSync(whole), 'unpack it with unzstd'],
  ['changed in a value', (whole) => whole.fill('y', whole.indexOf('xxxx'), whole.indexOf('xxxx') + 1), 'or changed'],
  ['changed in its structure', (whole) => whole.fill(0, 4_096, 8_192), 'its checksum is not that of its content'],
])('one that was %s is refused, and the store stays as it is', async (_, spoil, said) => {
  writeFileSync(file, spoil(sampleFile('3.7.5')));
  expect(await restore()).toMatchObject({ code: 1, err: [expect.stringContaining(said)] });
  expect(store.node.head.revision).toBe(1);
  expect(await status()).toMatchObject({ code: 1, out: [], err: [expect.stringContaining(said)] });
});

test.each(SAMPLE_VERSIONS)(
  'the database of a dead etcd %s is taken with --skip-hash-check, unless it is cut',
  async (version) => {
    file = join(folder, 'member/snap/db');
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, sampleFile(version).subarray(0, 16_384));
    expect(await restore('--skip-hash-check')).toMatchObject({ code: 1, err: [expect.stringContaining('too short')] });
    writeFileSync(file, sampleFile(version).subarray(0, -32));
    await expectSample('--skip-hash-check');
    file = folder;
    expect((await restore()).err).toEqual([expect.stringContaining('is a data directory of etcd')]);
  },
);

test('a wrong checksum is refused in spite of --skip-hash-check', async () => {
  const whole = sampleFile('3.7.5');
  whole.write('y', whole.indexOf('xxxx'));
  writeFileSync(file, whole);
  expect(await restore('--skip-hash-check')).toMatchObject({ code: 1, err: [expect.stringContaining('or changed')] });
});

test('status says the same of a snapshot in either format, and fails for a cut one', async () => {
  writeFileSync(file, sampleFile('3.7.5'));
  const said = JSON.parse((await status('--json')).out[0]!);
  const { keys } = JSON.parse((await restore()).out.at(-1)!);
  expect(said).toMatchObject({ revision: sample.node.head.revision, keys, leases: 3, isOpen: false });
  await synodctl(sample.address, ['snapshot', 'save', file, '--user', 'root:top']);
  expect(JSON.parse((await status('--json')).out[0]!)).toEqual(said);
  expect((await status()).out).toEqual([expect.stringContaining(`holds ${keys} keys, 3 leases and`)]);
  truncateSync(file, statSync(file).size - 1);
  expect((await status()).code).toBe(1);
});

test('one that is changed in place after its check ends the restore with an error', async () => {
  const whole = sampleFile('3.7.5');
  writeFileSync(file, whole);
  whole.write('y', whole.indexOf('xxxx'));
  const reading = withSnapshot(file, (records) => {
    writeFileSync(file, whole);
    return recordsOf(records);
  });
  await expect(reading).rejects.toThrow('cut off or changed');
});

test('a snapshot for etcd is private, holds the whole state, and goes on far above the store', async () => {
  const { code, out } = await save(sample, ['--user', 'root:top', '--json']);
  const { revision, ...rest } = JSON.parse(out[0]!) as { revision: number };
  expect([code, rest]).toEqual([0, { file, bytes: statSync(file).size, isOpen: false, users: [] }]);
  expect(revision).toBeGreaterThan(sample.node.head.revision + 1e9);
  expect([statSync(file).mode & 0o777, readdirSync(folder)]).toEqual([0o600, ['snapshot']]);
  expect((await withSnapshot(file, recordsOf))[0]?.value).toEqual({ revision: BigInt(revision), auth: true });
  await expectSample();
});

test('users with passwords of scrypt are named, and root gets one that etcd can check', async () => {
  const users = ['ann', 'root'].map((name): Recorded => ({
    $case: 'user',
    value: User.fromPartial({ name: utf8(name), password: utf8('scrypt.salt.hash'), roles: ['root'] }),
  }));
  const origin: Recorded = { $case: 'origin', value: { revision: 1n, auth: true } };
  await saveRecords([origin, ...users], file, { signal: new AbortController().signal });
  await restore();
  const before = readFileSync(file);
  expect(await save(store, [])).toMatchObject({ code: 2, err: [expect.stringContaining('--root-password-file')] });
  expect([readFileSync(file).equals(before), readdirSync(folder)]).toEqual([true, ['snapshot']]);
  const { code, out } = await save(store, [], { askSecret: () => Promise.resolve('typed') });
  expect([code, ...out.slice(1)]).toEqual([
    0,
    expect.stringContaining('login is on'),
    'not copied:',
    expect.stringContaining('- passwords of ann:'),
  ]);
  expect(readFileSync(file).includes('scrypt')).toBe(false);
  await restore();
  expect(await readersAt(store.address, 'root:typed', 'ann:typed', '')).toEqual(['root:typed']);
  await save(store, ['--root-password-file', '-'], { input: Readable.from(['given\n']) });
  await restore();
  expect(await readersAt(store.address, 'root:typed', 'root:given')).toEqual(['root:given']);
});

test("root's password is not ignored in silence by a snapshot of Synod", async () => {
  const { code, err } = await synodctl(store.address, ['snapshot', 'save', file, '--root-password-file', '-']);
  expect([code, err]).toEqual([2, [expect.stringContaining('needs --format etcd')]]);
});
