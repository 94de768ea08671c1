/**
 * Goal: whatever a careless state machine does with its rows, the learner goes on, and never with other rows than its peers. Method: LMDB
 * itself, which has places for 126 readers.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test } from '@jest/globals';
import { Batch } from '#shared/base/batch.ts';
import { briefBytes } from '#shared/base/bytes.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import { ROW_VALUE_BYTES_MAX } from '#shared/machine/state-machine.ts';
import type { ReadableRows, StateMachine, WritableRows } from '#shared/machine/state-machine.ts';
import { openReplica } from '#shared/replica/lmdb/open.ts';
import { KINDS } from '#shared/replica/keys.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { ChosenBatch } from '#shared/replica/types.ts';
import { applyAll, MemoryDisk, openMemoryReplica } from '../../../services/local/embedded/memory-replica.ts';
import { BALLOT, IDENTITY, clientOf, open } from './support.ts';

const TIMES = 140;
const A = Buffer.from('a');
const firstOf = (rows: ReadableRows): unknown => rows.range(A)[Symbol.iterator]().next();

const ends: (() => unknown)[] = [];
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

function commandAt(slot: number, log = 'own'): ChosenBatch {
  const sent = {
    client: clientOf(1),
    session: 0,
    sequence: slot,
    acknowledged: slot - 1,
    payload: Uint8Array.of(slot),
  };
  const entry = slot === 0 ? open(1) : { kind: 'command' as const, ...sent };
  return { log, first: slot, ballot: BALLOT, batch: Batch.of([encodeEntry(entry)]) };
}

/** Its first command writes the rows a, b and c. */
function machineWith({ apply = () => A, read = () => A }: Partial<StateMachine>) {
  const machine: StateMachine = {
    check: (command) => command,
    apply(command, rows) {
      if (command[0] !== 1) return apply(command, rows);
      for (const key of 'abc') rows.set(Buffer.from(key), A);
      return A;
    },
    read,
  };
  return { identity: IDENTITY, machineOf: (log: string) => (log === 'own' ? machine : undefined) };
}

async function storeWith(methods: Partial<StateMachine>, commandBytesMax = Infinity): Promise<Replica> {
  const folder = mkdtempSync(join(tmpdir(), 'synod-careless-'));
  const store = await openReplica({ directory: folder, commandBytesMax, ...machineWith(methods) });
  ends.push(
    () => {
      rmSync(folder, { recursive: true });
    },
    () => store.close(),
  );
  await applyAll(store, [commandAt(0), commandAt(1)]);
  return store;
}

test('ranges that commands and questions leave unfinished keep no readers', async () => {
  const look = (_: Uint8Array, rows: ReadableRows): Uint8Array => {
    firstOf(rows);
    return A;
  };
  const store = await storeWith({ apply: look, read: look });
  for (let slot = 2; slot < TIMES; slot++) {
    await applyAll(store, [commandAt(slot)]);
    store.ask('own', A);
  }
  expect([[...store.stopped()], store.progress('own')?.held]).toEqual([[], TIMES]);
});

test('a long command keeps no readers while it pauses, and its ranges go on where they were', async () => {
  const seen: string[] = [];
  const store = await storeWith({
    *apply(_command, rows) {
      for (const { key } of rows.range(A)) {
        seen.push(Buffer.from(key).toString());
        rows.delete(Buffer.from('c'));
        for (let i = 0; i < TIMES / 3; i++) {
          firstOf(rows);
          yield;
        }
      }
      return A;
    },
  });
  let slot = 0;
  for (const _ of store.apply(commandAt(2))) await applyAll(store, [commandAt(slot++, 'other')]);
  expect([[...store.stopped()], seen]).toEqual([[], ['a', 'b', 'c']]);
});

test('a row that no learner could copy is refused where it is written', async () => {
  const value = Buffer.alloc(ROW_VALUE_BYTES_MAX + 1);
  const store = await storeWith({
    apply(command, rows) {
      // The control: the command in slot 2 writes the largest row.
      try {
        rows.set(A, command[0] === 2 ? value.subarray(1) : value);
      } catch {
        // The log stops all the same.
      }
      rows.delete(A);
      return A;
    },
  });
  await applyAll(store, [commandAt(2), commandAt(3)]);
  expect([...store.stopped()]).toMatchObject([{ slot: 3, reason: expect.stringMatching(/67108865 bytes.*67108864/) }]);
});

test.each<[string, (rows: WritableRows) => unknown]>([
  ['the start of a range', (rows) => [...rows.range(0 as never)]],
  ['the end of a range', (rows) => [...rows.range(A, new ArrayBuffer(1) as never)]],
  ['a lookup', (rows) => rows.get('a' as never)],
  ['a deletion', (rows) => rows.delete(7 as never)],
])('something else than bytes as the key for %s stops its log, and no other', async (_, use) => {
  const store = await storeWith({ apply: (_command, rows) => (use(rows), A) });
  await applyAll(store, [commandAt(2), commandAt(0, 'other'), commandAt(1, 'other')]);
  expect([...store.stopped()]).toMatchObject([{ log: 'own', reason: expect.stringContaining('not a Uint8Array') }]);
  expect(store.progress('other')?.next).toBe(2);
});

test('a length that is no number spoils no later array', () => {
  briefBytes(undefined as never);
  expect(briefBytes(3)).toHaveLength(3);
});

test.each(['set', 'delete'] as const)(
  'a command that would %s more rows than fit into memory stops its log',
  async (change) => {
    const apply: StateMachine['apply'] = (command, rows) => {
      try {
        // The control: the command in slot 2 changes few.
        for (let i = 0; i < (command[0] === 2 ? 900 : Infinity); i++) rows[change](Buffer.from(String(i)), A);
      } catch {
        // The log stops all the same.
      }
      return A;
    };
    const store = await storeWith({ apply }, 1_000_000);
    await applyAll(store, [commandAt(2), commandAt(3)]);
    expect([...store.stopped()]).toMatchObject([{ slot: 3, reason: expect.stringMatching(/--max-old-space-size$/) }]);
  },
);

test('the rows that a command has read count as its memory', async () => {
  const store = await storeWith({
    *apply(_, rows) {
      while (firstOf(rows) !== undefined) yield;
      return A;
    },
  });
  const run = store.apply(commandAt(2));
  for (let i = 0; i < 10; i++) run.next();
  expect(store.commandBytes('own')).toBe(10 * A.length);
});

test('rows that a machine has kept open no reader after its call', async () => {
  const kept: ReadableRows[] = [];
  const store = await storeWith({
    read(_question, rows) {
      kept.push(rows);
      return A;
    },
  });
  store.ask('own', A);
  expect(() => firstOf(kept[0]!)).toThrow(/after the call/);
});

test.each<[string, (rows: ReadableRows) => unknown]>([
  ['get', (rows) => rows.get(A)],
  ['range', firstOf],
])('a machine that catches every error of %s does not go on past a damaged row (R11)', async (_, look) => {
  const swallow = (_bytes: Uint8Array, rows: ReadableRows): Uint8Array => {
    try {
      look(rows);
    } catch {
      // It takes the row for missing.
    }
    return A;
  };
  const [disk, options] = [new MemoryDisk(), machineWith({ apply: swallow, read: swallow })];
  await applyAll(await openMemoryReplica(disk, options), [commandAt(0), commandAt(1)]);
  disk.damage((key, value) => (key[0] === KINDS.machine ? Buffer.alloc(0) : value));
  const asked = await openMemoryReplica(disk, options);
  expect(() => asked.ask('own', A)).toThrow(/damaged row: machine "a"/);
  const store = await openMemoryReplica(disk, options);
  await applyAll(store, [commandAt(2)]);
  expect([...store.stopped()]).toMatchObject([{ log: 'own', slot: 2, isDamaged: true }]);
});

test('a read of an entry that changed on disk names the checksum', async () => {
  const disk = new MemoryDisk();
  const store = await openMemoryReplica(disk, { identity: IDENTITY });
  await applyAll(store, [{ log: 'x', first: 0, batch: Batch.of([encodeEntry(open(1))]), ballot: BALLOT }]);
  disk.damage((key, value) => (key[0] === KINDS.batch ? new Uint8Array(0) : value));
  expect(() => store.readBatches('x', 0, 1, 1_000)).toThrow('the record of slot 0 has a wrong checksum');
});
