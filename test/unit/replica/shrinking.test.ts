/**
 * Goal: a file shrinks while it is read and written, and a crash at any step loses nothing. Method: LMDB beside a map; a copy of the
 * folder stands for a crash.
 */
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { crc32 } from 'node:zlib';
import { DataFile } from '#shared/replica/lmdb/data-file.ts';
import { LmdbDisk } from '#shared/replica/lmdb/disk.ts';
import type { Row } from '#shared/machine/state-machine.ts';
import { Prng } from '../../support/prng.ts';
import { until } from '../../support/until.ts';
import { checked, sealed } from './support.ts';

const ALL = [Uint8Array.of(9), Uint8Array.of(10)] as const;
const atOnce = (): Promise<void> => Promise.resolve();
const keyOf = (i: number): Buffer => Buffer.from(`\x09key ${10_000 + i}`);

let root: string;
let folder: string;
let rows: LmdbDisk;
let onReplaced: () => void;
let model: Map<number, Buffer>;

function write(changes: readonly (readonly [number, Buffer | undefined])[]): Promise<void> {
  for (const [i, value] of changes)
    if (value === undefined) model.delete(i);
    else model.set(i, value);
  return rows.commit(sealed(changes.map(([i, value]) => ({ key: keyOf(i), value }))));
}

const shown = (all: Iterable<Row>): string[] =>
  Array.from(all, ({ key, value }) => `${Buffer.from(key).toString()} ${value.length} ${crc32(value)}`);
const expected = (): string[] => shown([...model].map(([i, value]) => ({ key: keyOf(i), value }))).sort();
const bytes = (): number => statSync(join(folder, 'data.mdb')).size;

/** A third of 600 values of 40 KB stay. */
beforeEach(async () => {
  root = mkdtempSync(join(tmpdir(), 'synod-shrinking-'));
  folder = join(root, 'store');
  onReplaced = () => undefined;
  model = new Map();
  rows = new LmdbDisk({ directory: folder, onReplaced: () => onReplaced() });
  await write(Array.from({ length: 600 }, (_, i) => [i, Buffer.alloc(40_000, `value ${i}.`)]));
  await write(Array.from({ length: 600 }, (_, i) => [i, undefined] as const).filter(([i]) => i % 3 > 0));
});

afterEach(async () => {
  await rows.close();
  rmSync(root, { recursive: true });
});

function someChanges(prng: Prng): Promise<void> {
  const value = (): Buffer | undefined => (prng.chance(0.3) ? undefined : Buffer.from(String(prng.below(1e9))));
  return write(Array.from({ length: 10 }, () => [prng.below(620), value()]));
}

test('a crash at any step leaves all that was committed, and the next start removes the draft', async () => {
  const prng = new Prng(1);
  const crashes: { readonly at: string; readonly rows: string[] }[] = [];
  const crash = (): void => {
    const at = join(root, `crash-${crashes.length}`);
    cpSync(folder, at, { recursive: true });
    crashes.push({ at, rows: expected() });
  };
  const before = bytes();
  // Between the renames of the two files.
  onReplaced = crash;
  await rows.shrink(async () => {
    await someChanges(prng);
    crash();
  });
  await someChanges(prng);
  crash();
  expect(bytes()).toBeLessThan(before * 0.4);
  expect(crashes.length).toBeGreaterThanOrEqual(6);
  for (const each of crashes) {
    const again = new LmdbDisk({ directory: each.at });
    expect(shown(checked(again).range(...ALL))).toEqual(each.rows);
    expect(readdirSync(each.at)).toEqual(['data.mdb', 'lock.mdb']);
    await again.close();
  }
});

test('a writer that never rests loses nothing, through several files', async () => {
  const state = { isOver: false, commits: 0 };
  const writer = (async () => {
    for (const prng = new Prng(1); !state.isOver; state.commits++) {
      await someChanges(prng);
      await rows.flush();
    }
  })();
  for (let round = 0; round < 3; round++) await rows.shrink(atOnce);
  state.isOver = true;
  await writer;
  expect(state.commits).toBeGreaterThan(6);
  expect(shown(checked(rows).range(...ALL))).toEqual(expected());
});

test('a snapshot and a range go on in the old file, whose space comes back after the last of them', async () => {
  const before = expected();
  const snapshot = rows.snapshot();
  const range = Iterator.from(checked(rows).range(...ALL));
  range.next();
  const closing = jest.spyOn(DataFile.prototype, 'closeWhenUnread');
  await rows.shrink(atOnce);
  const close = jest.spyOn((closing.mock.contexts[0] as DataFile).db, 'close');
  closing.mockRestore();
  await write([[3, undefined]]);
  expect(shown(checked(snapshot).range(...ALL))).toEqual(before);
  snapshot.close();
  expect(close).not.toHaveBeenCalled();
  expect(shown({ [Symbol.iterator]: () => range })).toEqual(before.slice(1));
  await until(() => close.mock.calls.length > 0);
  expect(shown(checked(rows).range(...ALL))).toEqual(expected());
});

test('a store that is closed meanwhile keeps its old file', async () => {
  let steps = 0;
  await expect(rows.shrink(() => (++steps === 2 ? rows.close() : atOnce()))).rejects.toMatchObject({
    code: 'CANCELLED',
  });
  expect(readdirSync(folder)).toEqual(['data.mdb', 'lock.mdb']);
  rows = new LmdbDisk({ directory: folder });
  expect(shown(checked(rows).range(...ALL))).toEqual(expected());
});

async function damage(from: string, to: string): Promise<void> {
  await rows.close();
  const file = join(folder, 'data.mdb');
  writeFileSync(file, readFileSync(file, 'latin1').replaceAll(from, to), 'latin1');
  rows = new LmdbDisk({ directory: folder });
}

test('a damaged value gets no new checksum', async () => {
  await damage('value 300.', 'VALUE 300.');
  await rows.shrink(atOnce);
  expect([300, 303].map((i) => checked(rows).get(keyOf(i))?.length)).toEqual([0, 40_000]);
});

test('a key that is out of order is reported, and not sorted into the new file', async () => {
  await damage('key 10300', 'key 10001');
  await expect(rows.shrink(atOnce)).rejects.toMatchObject({ code: 'DATA_LOSS' });
  expect(bytes()).toBeGreaterThan(24_000_000);
});
