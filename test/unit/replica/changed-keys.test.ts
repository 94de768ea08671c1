/**
 * Goal: a row whose key changed on disk is found by the next check of the disk, also in a replica that 0.1.0
 * began (R16). Method: bytes of data.mdb are changed so that the keys stay in order.
 */
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { atOnce } from '#shared/kv/steps.ts';
import { applyAll } from '../../../services/local/embedded/memory-replica.ts';
import { Batch } from '#shared/base/batch.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import type { ReadableRows, StateMachine } from '#shared/machine/state-machine.ts';
import { openReplica } from '#shared/replica/lmdb/open.ts';
import { LmdbDisk } from '#shared/replica/lmdb/disk.ts';
import { addChecksums } from '#shared/replica/upgrade/checksums.ts';
import { keys, KINDS } from '#shared/replica/keys.ts';
import type { Replica } from '#shared/replica/replica.ts';
import { BALLOT, IDENTITY, command, open, checked } from './support.ts';

const root = mkdtempSync(join(tmpdir(), 'synod-keys-'));
const LOGS = ['first', 'second'];
const END = Uint8Array.of(0xff);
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
  openReplica({ directory: folder, identity: IDENTITY, machineOf: () => machine });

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
    Buffer.from(keys.content(KINDS.machine, number, bytes(row))).toString('latin1');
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
    new LmdbDisk({ directory: join(root, 'format 2') }),
    new LmdbDisk({ directory: join(root, 'format 1') }),
  ];
  const identity = { key: keys.identity(), value: bytes(JSON.stringify({ format: 1, ...IDENTITY })) };
  await to.commit([...checked(from).range(keys.identity(), END), identity]);
  await Promise.all([from.close(), to.close()]);
  cpSync(join(root, 'format 1'), join(root, 'format 1, opened'), { recursive: true });
  await (await openIn(join(root, 'format 1, opened'))).close();
});
afterAll(() => {
  rmSync(root, { recursive: true });
});

describe.each(['format 2', 'format 1', 'format 1, opened'])('in a store of %s', (format) => {
  test.each<[string, Key, Key, string[]]>([
    ['becomes less', [1, 'row-20'], [1, 'row-15'], ['first']],
    ['becomes greater', [1, 'row-20'], [1, 'row-25'], ['first']],
    ['lies at the edge of the next log (R11)', [1, 'row-30'], [1, 'row-35'], ['first']],
    ['becomes one of the next log', [1, 'row-30'], [2, 'row-05'], LOGS],
    ['becomes one of the log before', [2, 'row-10'], [1, 'row-35'], LOGS],
  ])('a changed key that %s stops the logs that have or lack it', async (_, key, changed, logs) => {
    const folder = copyOf(format);
    changeKey(folder, key, changed);
    const store = await openIn(folder);
    atOnce(store.check());
    expect([...store.stopped()]).toMatchObject(logs.map((log) => ({ log, isDamaged: true })));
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
  const rows = new LmdbDisk({ directory: folder });
  expect([...rows.range(...keys.ofLog(KINDS.machine, 1))]).toEqual([]);
  await rows.close();
});

test.each([1, 2, 3])('adding checksums resumes after a crash before its transaction %d', async (crashAt) => {
  const folder = copyOf('format 1');
  const raw = new LmdbDisk({ directory: folder });
  // So much that the rows of the state machines come in the second transaction.
  await raw.commit([{ key: keys.acceptor(9), value: Buffer.alloc(5_000_000) }]);
  const commit = raw.commit.bind(raw);
  let count = 0;
  raw.commit = (changes) => (++count === crashAt ? Promise.reject(new Error('a crash')) : commit(changes));
  await expect(addChecksums(raw)).rejects.toThrow('a crash');
  await raw.close();
  await (await openIn(folder)).close();
  const contents = async (each: string): Promise<unknown[]> => {
    const rows = new LmdbDisk({ directory: each });
    const all = [...checked(rows).range(keys.identity(), END)].filter(({ value }) => value.length < 5_000_000);
    await rows.close();
    return all;
  };
  expect(await contents(folder)).toEqual(await contents(join(root, 'format 2')));
});
