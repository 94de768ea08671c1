/**
 * Goal: a row whose key changed on disk never leads to a wrong answer, also before the next check of the disk, and in a store that 0.1.0
 * began (R16). Method: bytes of data.mdb are changed so that the keys stay in order.
 */
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { applyAll } from '../../../services/local/embedded/memory-replica.ts';
import { Batch } from '../../../shared/base/batch.ts';
import { encodeEntry } from '../../../shared/machine/entry.ts';
import type { ReadableRows, StateMachine } from '../../../shared/machine/state-machine.ts';
import { openReplica } from '../../../shared/replica/lmdb/open.ts';
import { LmdbRows } from '../../../shared/replica/lmdb/rows.ts';
import { addChecksums } from '../../../shared/replica/upgrade/checksums.ts';
import { keys } from '../../../shared/replica/rows.ts';
import type { Replica } from '../../../shared/replica/replica.ts';
import { BALLOT, IDENTITY, command, open } from './support.ts';

const root = mkdtempSync(join(tmpdir(), 'synod-keys-'));
const LOGS = ['first', 'second'];
const ROWS = ['row-10', 'row-20', 'row-30'];
const bytes = (text: string): Buffer => Buffer.from(text);

/** A command makes the row that it names, unless that is there. */
const machine: StateMachine = {
  check: (payload) => payload,
  read: (question) => question,
  apply: (key, rows) => {
    if (rows.get(key) === undefined) rows.set(key, bytes('value'));
    return key;
  },
};

const openIn = (folder: string): Promise<Replica> =>
  openReplica({ folder, identity: IDENTITY, machineOf: () => machine });

function making(log: string, first: number, names: readonly string[]) {
  const commands = names.map((name, at) => ({ ...command(1, 0, Math.max(1, first) + at), payload: bytes(name) }));
  const entries = first === 0 ? [open(1), ...commands] : commands;
  return { log, first, ballot: BALLOT, batch: Batch.of(entries.map(encodeEntry)) };
}

function copyOf(name: string): string {
  const folder = mkdtempSync(join(root, 'copy-'));
  cpSync(join(root, name), folder, { recursive: true });
  return folder;
}

/** The key of a row of the log with this number becomes another one. */
function changeKey(folder: string, [log, name]: Key, [toLog, toName]: Key): void {
  const text = (number: number, row: string): string =>
    Buffer.from(keys.machine(number, bytes(row))).toString('latin1');
  const file = join(folder, 'data.mdb');
  const before = readFileSync(file, 'latin1');
  expect(before).toContain(text(log, name));
  writeFileSync(file, before.replaceAll(text(log, name), text(toLog, toName)), 'latin1');
}
type Key = readonly [log: number, name: string];

const namesIn = (rows: ReadableRows, from = '', below = 'z'): string[] =>
  [...rows.range(bytes(from), bytes(below))].map(({ key }) => Buffer.from(key).toString());

beforeAll(async () => {
  const store = await openIn(join(root, 'format 2'));
  await applyAll(
    store,
    LOGS.map((log) => making(log, 0, ROWS)),
  );
  await store.close();
  const [from, to] = [
    new LmdbRows({ folder: join(root, 'format 2') }),
    new LmdbRows({ folder: join(root, 'format 1'), isRaw: true }),
  ];
  const identity = { key: keys.identity(), value: bytes(JSON.stringify({ format: 1, ...IDENTITY })) };
  await to.commit([...from.all(), identity]);
  await Promise.all([from.close(), to.close()]);
  cpSync(join(root, 'format 1'), join(root, 'format 1, opened'), { recursive: true });
  await (await openIn(join(root, 'format 1, opened'))).close();
});
afterAll(() => {
  rmSync(root, { recursive: true });
});

const READS: [string, (rows: ReadableRows, name: string) => unknown][] = [
  ['a get', (rows, name) => rows.get(bytes(name))],
  ['a range of that row', (rows, name) => namesIn(rows, name, `${name}z`)],
  ['a range up to it', (rows, name) => namesIn(rows, '', `${name}z`)],
  ['the first row from there', (rows, name) => rows.range(bytes(name))[Symbol.iterator]().next().value as unknown],
  ['a count', (rows, name) => rows.pass?.(bytes(name), bytes(`${name}z`), 10)],
];

describe.each(['format 2', 'format 1', 'format 1, opened'])('in a store of %s', (format) => {
  describe.each<[string, Key, Key]>([
    ['becomes less', [1, 'row-20'], [1, 'row-15']],
    ['becomes greater', [1, 'row-20'], [1, 'row-25']],
    ['becomes one of the next log', [1, 'row-30'], [2, 'row-05']],
    ['becomes one of the log before', [2, 'row-10'], [1, 'row-35']],
  ])('a key that %s stops its log', (_, key, changed) => {
    const [log, name] = [LOGS[key[0] - 1]!, key[1]];
    async function damaged(): Promise<Replica> {
      const folder = copyOf(format);
      changeKey(folder, key, changed);
      return openIn(folder);
    }

    test.each(READS)('at %s', async (_read, read) => {
      const store = await damaged();
      expect(() => store.view(log, (rows) => read(rows, name))).toThrow('is stopped');
      expect([...store.stopped()]).toMatchObject([{ log, isDamaged: true }]);
      await store.close();
    });

    test('at a read of a snapshot', async () => {
      const store = await damaged();
      const snapshot = store.snapshotOf(log);
      expect(() => snapshot.rows.get(bytes(name))).toThrow("of the learner's replica");
      snapshot.close();
      await store.close();
    });

    test('before a command that reads it', async () => {
      const store = await damaged();
      await applyAll(store, [making(log, 4, [name])]);
      expect([...store.stopped()]).toMatchObject([{ log, slot: 4, isDamaged: true }]);
      await store.close();
    });
  });

  test('a damaged key at the edge of one log does not stop the next (R11)', async () => {
    const folder = copyOf(format);
    changeKey(folder, [1, 'row-30'], [1, 'row-35']);
    const store = await openIn(folder);
    expect(store.view('second', (rows) => [rows.get(bytes('row-00')), namesIn(rows)])).toEqual([undefined, ROWS]);
    expect(() => store.view('first', (rows) => rows.get(bytes('row-30')))).toThrow('is stopped');
    await store.close();
  });

  test('control: sound rows are all there, and others are not', async () => {
    const store = await openIn(copyOf(format));
    for (const log of LOGS)
      expect(store.view(log, (rows) => [rows.get(bytes('row-15')), namesIn(rows)])).toEqual([undefined, ROWS]);
    for (const _pause of store.check());
    expect([...store.stopped()]).toEqual([]);
    await store.close();
  });
});

test('the rows of a damaged log are removed after its end', async () => {
  const folder = copyOf('format 2');
  changeKey(folder, [1, 'row-30'], [2, 'row-05']);
  const store = await openIn(folder);
  store.end('first');
  while (store.sweep(1_000)) await store.save();
  await store.close();
  const rows = new LmdbRows({ folder });
  expect([...rows.range(...keys.machines(1))]).toEqual([]);
  await rows.close();
});

test.each([1, 2, 3])('adding checksums resumes after a crash before its transaction %d', async (crashAt) => {
  const folder = copyOf('format 1');
  const raw = new LmdbRows({ folder, isRaw: true });
  // So much that the rows of the state machines come in the second transaction.
  await raw.commit([{ key: keys.acceptor(9), value: Buffer.alloc(5_000_000) }]);
  const commit = raw.commit.bind(raw);
  let count = 0;
  raw.commit = (changes) => (++count === crashAt ? Promise.reject(new Error('a crash')) : commit(changes));
  await expect(addChecksums(raw)).rejects.toThrow('a crash');
  await raw.close();
  await (await openIn(folder)).close();
  const contents = async (each: string): Promise<unknown[]> => {
    const rows = new LmdbRows({ folder: each });
    const all = [...rows.all()].filter(({ value }) => value.length < 5_000_000);
    await rows.close();
    return [rows.hasChecksums, all];
  };
  expect(await contents(folder)).toEqual(await contents(join(root, 'format 2')));
});
