/**
 * Goal: a database of etcd is read as the state that its history leads to, and a bad one gets a clear error, at a cost that its size
 * bounds. Method: seeded histories, and files of real etcds in which bytes are changed. `SYNOD_FUZZ_SEEDS` sets how many.
 */
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import {
  BRANCH,
  checksumOf,
  ELEMENT_BYTES,
  HEADER,
  KIND,
  LEAF,
  META,
} from '../../../services/cli/store/etcd-file/bbolt.ts';
import { BboltReader } from '../../../services/cli/store/etcd-file/bbolt-reader.ts';
import type { Source } from '../../../services/cli/store/etcd-file/bbolt-reader.ts';
import { bboltFile } from '../../../services/cli/store/etcd-file/bbolt-writer.ts';
import { withEtcdRecords } from '../../../services/cli/store/etcd-file/read.ts';
import { revisionBytes } from '../../../services/cli/store/etcd-file/schema.ts';
import { Sorter } from '../../../services/cli/store/etcd-file/sorter.ts';
import type { Pair } from '../../../services/cli/store/etcd-file/sorter.ts';
import { SynodError } from '#shared/base/errors.ts';
import type { Recorded } from '#shared/kv/snapshot.ts';
import { User } from '#shared/wire/gen-store/etcd/auth.ts';
import { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { comparable } from '../../support/etcd-peer.ts';
import { SAMPLE_VERSIONS, sampleFile } from '../../support/etcd-sample.ts';
import { Prng } from '../../support/prng.ts';

fc.configureGlobal({ seed: 20270105, numRuns: 60 });
const SEEDS = Number(process.env['SYNOD_FUZZ_SEEDS'] ?? 100);
const PAGE = 4_096;

const folder = mkdtempSync(join(tmpdir(), 'synod-etcd-file-'));
afterAll(() => rmSync(folder, { recursive: true }));

const latin1 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1');
const byKey = (a: Pair, b: Pair): number => Buffer.from(a.key, 'latin1').compare(Buffer.from(b.key, 'latin1'));
const plain = (pairs: Iterable<Pair>): string[][] => [...pairs].map(({ key, value }) => [key, latin1(value)]);
const fileOf = (buckets: Record<string, Pair[]>): Buffer =>
  Buffer.concat([...bboltFile(new Map(Object.entries(buckets)))]);

/** It fails if one read is longer than the file, or all together are many times as long. */
function sourceOf(file: Buffer): Source {
  let left = 30 * file.length + 1_000;
  const read = (at: number, length: number): Buffer => {
    if (length > Math.max(file.length, META.end) || (left -= length) < 0) throw new Error('too much is read');
    return file.subarray(at, at + length);
  };
  return { name: 'the file', size: file.length, read };
}

function recordsIn(file: Buffer): Promise<Recorded[]> {
  return withEtcdRecords(sourceOf(file), (records) => Promise.resolve([...records]));
}

const anyKey = fc
  .array(fc.constantFrom('\0', 'a', '\x80', '\xff'), { minLength: 1, maxLength: 4 })
  .map((all) => all.join(''));
const anyValue = fc
  .tuple(fc.oneof(fc.nat(40), fc.nat(3 * PAGE)), fc.nat(255))
  .map(([length, byte]) => Buffer.alloc(length, byte));
const anyPair = fc.record({ key: anyKey, value: anyValue });

describe('sorting', () => {
  test('is stable, can be repeated and leaves no file, however little memory it has', async () => {
    const anyLimits = fc.record({ runBytes: fc.nat(200_000), runs: fc.integer({ min: 2, max: 4 }) });
    await fc.assert(
      fc.property(fc.array(anyPair, { size: 'medium' }), anyLimits, (pairs, limits) => {
        const sorter = new Sorter(folder, limits);
        for (const { key, value } of pairs) sorter.add(key, value);
        const sorted = plain(pairs.toSorted(byKey));
        expect([plain(sorter), plain(sorter), readdirSync(folder)]).toEqual([sorted, sorted, []]);
        sorter.close();
      }),
    );
  });

  test('names a directory that cannot take its scratch file', () => {
    const sorter = new Sorter(join(folder, 'missing'), { runBytes: 1, runs: 2 });
    expect(() => sorter.add('a', Buffer.of(1))).toThrow(/scratch file in .*missing: .*ENOENT/);
  });
});

test('buckets are read as they were written, in trees of any depth', async () => {
  // Long keys make deep trees of few entries.
  const anyBucket = fc
    .tuple(fc.uniqueArray(anyPair, { selector: ({ key }) => key, size: 'medium' }), fc.nat(2_000))
    .map(([pairs, length]) => pairs.map(({ key, value }) => ({ key: key + '.'.repeat(length), value })).sort(byKey));
  await fc.assert(
    fc.property(fc.dictionary(fc.constantFrom('a', 'ab', 'b'), anyBucket), (buckets) => {
      const reader = new BboltReader(sourceOf(fileOf(buckets)));
      for (const [name, pairs] of Object.entries(buckets))
        expect([...reader.bucket(name)!].map(({ key, value }) => [latin1(key), latin1(value)])).toEqual(plain(pairs));
      expect(reader.bucket('other')).toBeUndefined();
    }),
  );
});

test('a history is read as the last version of each key that is not deleted, in the order of the keys', async () => {
  const anyChange = fc.record({ key: anyKey, value: fc.option(anyValue, { freq: 3 }) });
  const anyTransaction = fc.uniqueArray(anyChange, { selector: ({ key }) => key, minLength: 1, maxLength: 5 });
  await fc.assert(
    fc.property(fc.array(anyTransaction, { size: 'medium' }), async (history) => {
      const state = new Map<string, KeyValue>();
      const entries = history.flatMap((changes, at) =>
        changes.map(({ key, value }, sub): Pair => {
          const modRevision = BigInt(at + 2);
          const { createRevision = modRevision, version = 0n } = state.get(key) ?? {};
          const put = value === null ? {} : { value, createRevision, modRevision, version: version + 1n };
          const kv = KeyValue.fromPartial({ key: Buffer.from(key, 'latin1'), ...put });
          if (value === null) state.delete(key);
          else state.set(key, kv);
          const mark = value === null ? 't' : '';
          return { key: latin1(revisionBytes(modRevision, sub)) + mark, value: KeyValue.encode(kv).finish() };
        }),
      );
      const keys = [...state.values()].sort((a, b) => Buffer.compare(a.key, b.key));
      expect(comparable(await recordsIn(fileOf({ key: entries })))).toEqual(
        comparable([
          { $case: 'origin', value: { revision: BigInt(history.length + 1), auth: false } },
          ...keys.map((value) => ({ $case: 'key', value })),
        ]),
      );
    }),
  );
});

test.each([
  ['a compaction', { key: [], meta: [{ key: 'finishedCompactRev', value: revisionBytes(90n, 0) }] }],
  ['one that is under way', { key: [], meta: [{ key: 'scheduledCompactRev', value: revisionBytes(90n, 0) }] }],
  ['--bump-revision', { key: [{ key: latin1(revisionBytes(90n, 0)), value: Buffer.alloc(0) }] }],
])('the revision does not go back after %s, which leaves no key with it', async (_, buckets) => {
  expect(await recordsIn(fileOf(buckets))).toEqual([{ $case: 'origin', value: { revision: 90n, auth: false } }]);
});

test('a hash that no learner checks is left out, so that its user is named', async () => {
  const hashes = ['$2a$10$', '$2a$31$', 'scrypt.'].map((start) => start + 'a'.repeat(53));
  const authUsers = hashes.map((hash, i) => ({
    key: String(i),
    value: User.encode(User.fromPartial({ name: Buffer.of(65 + i), password: Buffer.from(hash) })).finish(),
  }));
  const [, ...users] = await recordsIn(fileOf({ key: [], authUsers }));
  expect(comparable(users)).toMatchObject([hashes[0], '', ''].map((password) => ({ value: { password } })));
});

describe('a bad file', () => {
  /** Its keys lie in the leaves at the pages 3 and 4, below the branch at page 5. */
  const sound = fileOf({
    key: [2n, 3n, 4n, 5n].map((modRevision) => ({
      key: latin1(revisionBytes(modRevision, 0)),
      value: KeyValue.encode(
        KeyValue.fromPartial({ key: Buffer.of(1), value: Buffer.alloc(1_900), modRevision }),
      ).finish(),
    })),
  });
  const [leaf, branch] = [3 * PAGE, 5 * PAGE];
  const element = (node: number, index: number): number => node + HEADER.end + index * ELEMENT_BYTES;
  const value = element(leaf, 2) + 17;

  function resealed(file: Buffer): Buffer {
    for (const meta of [file, file.subarray(PAGE)]) meta.writeBigUInt64LE(checksumOf(meta), META.checksum);
    return file;
  }

  test.each<[string, number, number, 1 | 2 | 4, string]>([
    ['a branch that leads to itself', element(branch, 0) + BRANCH.child, 5, 4, 'the same pages again'],
    ['a leaf that comes twice', element(branch, 1) + BRANCH.child, 3, 4, 'out of order'],
    ['a child beyond the end', element(branch, 0) + BRANCH.child + 4, 2 ** 31, 4, 'holds no node'],
    ['a child that is a meta page', element(branch, 0) + BRANCH.child, 1, 4, 'holds no node'],
    ['a child that is the freelist', element(branch, 0) + BRANCH.child, 2, 4, 'no node at byte 8192'],
    ['a branch without children', branch + HEADER.count, 0, 2, 'cannot have 0 entries'],
    ['an absurd count', leaf + HEADER.count, 65_535, 2, 'cannot have 65535 entries'],
    ['a node of terabytes', leaf + HEADER.overflow, 2 ** 32 - 1, 4, 'too long'],
    ['a page in the wrong place', leaf + HEADER.id, 4, 4, 'the number of another one'],
    ['a value of gigabytes', element(leaf, 1) + LEAF.valueBytes, 2 ** 32 - 1, 4, 'outside of its place'],
    ['entries that overlap', element(leaf, 1) + LEAF.offset, 16, 4, 'outside of its place'],
    ['a value that is no message', value, 0x7f, 1, 'cannot be decoded'],
    ['a key that is no revision', value - 9, 0, 1, 'no revision'],
    ['a key of another revision', value - 10, 1, 1, 'no key of revision 1'],
    ['pages of no size', META.pageBytes, 0, 4, 'said to have 0 bytes'],
    ['more pages than bytes', PAGE + META.pages + 4, 1, 4, 'too short'],
    ['a later version', META.version, 3, 4, 'version 3 of bbolt'],
  ])('with %s is refused', async (_, at, number, bytes, said) => {
    const file = Buffer.from(sound);
    file.writeUIntLE(number, at, bytes);
    await expect(recordsIn(resealed(file))).rejects.toThrow(said);
  });

  test('whose branches lead to one empty leaf a great many times is refused', async () => {
    const file = Buffer.from(sound);
    file.writeUInt16LE(0, leaf + HEADER.count);
    for (const page of [4, 5]) {
      file.writeUInt16LE(KIND.branch, page * PAGE + HEADER.kind);
      file.writeUInt16LE(255, page * PAGE + HEADER.count);
      for (let i = 0; i < 255; i++) file.writeBigUInt64LE(BigInt(page - 1), element(page * PAGE, i) + BRANCH.child);
    }
    await expect(recordsIn(file)).rejects.toThrow('the same pages again');
  });

  test('that is cut off is refused, wherever that was', async () => {
    expect(await recordsIn(sound)).toHaveLength(2);
    for (let size = 0; size < sound.length; size += 509)
      await expect(recordsIn(sound.subarray(0, size))).rejects.toThrow('the file is damaged');
  });

  test('of another program is refused', async () => {
    await expect(recordsIn(fileOf({ other: [] }))).rejects.toThrow('not one of etcd');
  });

  test.each(SAMPLE_VERSIONS)(
    'made from one of etcd %s is read whole, or refused before its first record',
    async (version) => {
      const whole = sampleFile(version).subarray(0, -32);
      const counts = { read: 0, refused: 0 };
      for (let seed = 0; seed < SEEDS; seed++) {
        const random = new Prng(seed);
        const file = Buffer.from(whole);
        const pages = file.length / PAGE;
        for (let left = 1 + random.below(4); left > 0; left--) {
          // Most of the structure is at the start of a page.
          const at = random.below(pages) * PAGE + 2 * random.below(random.pick([8, 48, PAGE / 2 - 1]));
          file.writeUInt32LE(random.pick([0, 1, random.below(pages), 65_535, 2 ** 32 - 1, random.uint32()]), at);
        }
        let hasBegun = false;
        try {
          await withEtcdRecords(sourceOf(resealed(file)), (records) => {
            hasBegun = true;
            return Promise.resolve([...records]);
          });
          counts.read++;
        } catch (error) {
          const code = error instanceof SynodError ? error.code : error;
          expect({ seed, hasBegun, code }).toEqual({ seed, hasBegun: false, code: 'INVALID_ARGUMENT' });
          counts.refused++;
        }
      }
      expect(Math.min(counts.read, counts.refused)).toBeGreaterThan(SEEDS / 20);
    },
  );
});
