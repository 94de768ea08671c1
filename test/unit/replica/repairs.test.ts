/**
 * Goal: what stands in memory and what comes to disk are the same log, whatever happens between them: damage in the middle of a batch, a
 * restart while dropped entries are being removed, two saves, a log that an older version wrote. Method: stores in memory.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, jest, test } from '@jest/globals';
import { Batch } from '../../../shared/base/batch.ts';
import { ByteReader, ByteWriter } from '../../../shared/machine/bytes.ts';
import { counters } from '../../../shared/machine/counters.ts';
import { encodeEntry } from '../../../shared/machine/entry.ts';
import type { Entry } from '../../../shared/machine/entry.ts';
import { MACHINE_LOG_PREFIX } from '../../../shared/machine/machines.ts';
import type { Passed, ReadableRows, Row, WritableRows } from '../../../shared/machine/state-machine.ts';
import { LmdbRows } from '../../../shared/replica/lmdb/rows.ts';
import { RowBuffer } from '../../../shared/replica/buffer.ts';
import { fnv1a } from '../../../shared/base/bytes.ts';
import { Changes } from '../../../shared/replica/changes.ts';
import { CopyIn, inParts } from '../../../shared/replica/copies.ts';
import type { CopiedRow } from '../../../shared/replica/pieces.ts';
import { ReplicaDamage } from '../../../shared/replica/damage.ts';
import { KINDS, numberInKey } from '../../../shared/replica/rows.ts';
import type { Change } from '../../../shared/replica/rows.ts';
import { Saver } from '../../../shared/replica/saver.ts';
import type { Replica } from '../../../shared/replica/replica.ts';
import { store as storeMachine, STORE_VERSION } from '../../../shared/kv/machine.ts';
import { readHead } from '../../../shared/kv/head.ts';
import { readOnlyTxn } from '../../../shared/kv/txn.ts';
import { TxnRequest } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { Command } from '../../../shared/wire/gen-store/synod/store/v1/store.ts';
import { Prng } from '../../support/prng.ts';
import { applyAll, MemoryDisk, openMemoryReplica } from '../../../services/local/embedded/memory-replica.ts';
import { BALLOT, EVERYTHING, IDENTITY, batchesOf, clientOf, command, open, someLog } from './support.ts';
import { onEvent } from '../../support/replica.ts';

const openOn = (disk: MemoryDisk): Promise<Replica> =>
  openMemoryReplica(disk, { identity: IDENTITY, machineOf: (log) => (log === 'counters' ? counters() : undefined) });

/** Commands that add one to each of these counters, or clear them, in one batch, after a session was opened. */
function adding(names: readonly string[], first = 0, field = 'add') {
  const entries = names.map((name, i) => ({
    kind: 'command' as const,
    client: clientOf(1),
    session: 0,
    sequence: first + i + 1,
    acknowledged: first + i,
    payload: Buffer.from(JSON.stringify({ [field]: name })),
  }));
  const all = first === 0 ? [open(1), ...entries] : entries;
  const slot = first === 0 ? 0 : first + 1;
  return { log: 'counters', first: slot, ballot: BALLOT, batch: Batch.of(all.map(encodeEntry)) };
}

/** The row with the progress of a log as older versions wrote it: the name and three numbers. */
function asBefore(row: Uint8Array): Uint8Array {
  const from = new ByteReader(row, 'a row');
  const name = from.raw(from.varint());
  const to = new ByteWriter().varint(name.length).raw(name);
  return to.varint(from.varint()).varint(from.varint()).varint(from.varint()).done().slice();
}

const valueOf = (store: Replica, name: string): unknown =>
  JSON.parse(Buffer.from(store.ask('counters', Buffer.from(JSON.stringify({ get: name })))).toString());

test('commands before a damaged row of the same batch count once, also after a restart (R11)', async () => {
  const disk = new MemoryDisk();
  let store = await openOn(disk);
  await applyAll(store, [adding(['good', 'bad'])]);
  await store.close();
  disk.damage((key, value) => (key[0] === KINDS.machine && Buffer.from(key).includes('bad') ? Buffer.alloc(0) : value));
  store = await openOn(disk);
  await applyAll(store, [adding(['good', 'bad', 'good'], 2)]);
  expect([...store.stopped()]).toMatchObject([{ log: 'counters', isDamaged: true }]);
  await store.close();
  store = await openOn(disk);
  expect(store.progress('counters')?.next).toBe(4);
  expect(valueOf(store, 'good')).toEqual({ done: true, value: 2 });
});

describe('dropped entries', () => {
  const entries = someLog(3_000);
  const bytesIn = (store: Replica): number => store.progress('plain')?.bytes ?? 0;

  test('that were not removed before a restart do not make the next limit drop more', async () => {
    const disk = new MemoryDisk();
    let store = await openOn(disk);
    await applyAll(
      store,
      batchesOf('plain', entries, () => 10),
    );
    const half = Math.round(bytesIn(store) / 2);
    const keepHalf = (): number => {
      store.keep('plain', { below: 0, bytes: half });
      return store.progress('plain')?.first ?? 0;
    };
    const first = keepHalf();
    expect(first).toBeGreaterThan(500);
    // Only some of them are removed before the process ends.
    store.sweep(5);
    await store.close();
    store = await openOn(disk);
    expect(keepHalf()).toBe(first);
    while (store.sweep(1_000)) await store.save();
    expect(keepHalf()).toBe(first);
    expect(bytesIn(store)).toBeGreaterThan(half * 0.8);
  });

  test('of a log that an older version wrote leave it whole', async () => {
    const disk = new MemoryDisk();
    let store = await openOn(disk);
    await applyAll(
      store,
      batchesOf('plain', entries, () => 10),
    );
    const bytes = bytesIn(store);
    await store.close();
    disk.damage((key, value) => (key[0] === KINDS.state ? asBefore(value) : value));
    store = await openOn(disk);
    expect(bytesIn(store)).toBe(bytes);
    store.keep('plain', { below: 2_000 });
    while (store.sweep(1_000)) await store.save();
    await store.close();
    store = await openOn(disk);
    expect([...store.stopped()]).toEqual([]);
    expect(bytesIn(store)).toBeGreaterThan(0);
    expect(store.progress('plain')).toMatchObject({ next: 3_000, first: 2_000 });
  });
});

test('limits for a log that turns out to be damaged stop that log, and say so (R11)', async () => {
  const disk = new MemoryDisk();
  let store = await openOn(disk);
  await applyAll(
    store,
    batchesOf('plain', someLog(3_000), () => 10),
  );
  await store.close();
  disk.damage((key, value) => (key[0] === KINDS.checkpoint ? Buffer.alloc(0) : value));
  store = await openOn(disk);
  const stopped: string[] = [];
  onEvent(store, 'stopped', ({ stopped: { log } }) => stopped.push(log));
  expect(() => {
    store.keep('plain', { below: 2_900 });
  }).toThrow(/is stopped/);
  expect(stopped).toEqual(['plain']);
});

test.each([
  ['that a copy has replaced meanwhile stops nothing', true, 0],
  ['that is still there stops the log (control)', false, 1],
] as const)('a check that comes upon damage %s', async (_what, isCopied, stopped) => {
  const [disk, sound] = [new MemoryDisk(), await openOn(new MemoryDisk())];
  let store = await openOn(disk);
  // So much that the check pauses before it comes to the rows of the state machine.
  const batch = adding(Array.from({ length: 1_200 }, () => 'y'.repeat(200)));
  for (const each of [store, sound]) await applyAll(each, [batch]);
  await store.close();
  disk.damage((key, value) => (key[0] === KINDS.machine ? Buffer.alloc(0) : value));
  store = await openOn(disk);
  const check = store.check();
  expect(check.next().done).toBe(false);
  if (isCopied) {
    const { header, rows } = sound.copyOut('counters');
    const copy = store.copyIn(header);
    await copy.add([...rows]);
    await copy.finish();
  }
  while (check.next().done !== true);
  expect([...store.stopped()]).toHaveLength(stopped);
});

describe('two learners whose disks were damaged', () => {
  /** A store with both logs, in which the rows that `isHit` names are damaged, and in which that was found. */
  async function damagedStore(isHit: (key: Uint8Array) => boolean): Promise<Replica> {
    const disk = new MemoryDisk();
    const store = await openOn(disk);
    const entries = batchesOf('plain', someLog(600), () => 10);
    await applyAll(store, [...entries, adding(['a', 'b', 'c'])]);
    await store.close();
    disk.damage((key, value) => (isHit(key) ? Buffer.alloc(0) : value));
    const opened = await openOn(disk);
    for (const _ of opened.check());
    return opened;
  }

  async function copy(log: string, from: Replica, to: Replica): Promise<void> {
    const { header, rows } = from.copyOut(log);
    const taken = to.copyIn(header);
    await taken.add([...rows]);
    await taken.finish();
  }

  const entry = (slot: number) => (key: Uint8Array) => key[0] === KINDS.batch && numberInKey(key) === slot;
  const counter = (name: string) => (key: Uint8Array) =>
    key[0] === KINDS.machine && Buffer.from(key).toString().endsWith(name);

  test.each([
    ['entries', 'plain', entry(50), entry(590)],
    ['rows of a state machine', 'counters', counter('a'), counter('c')],
  ])('give one another nothing, and take the log from a sound one: %s', async (_, log, one, other) => {
    const [first, second] = [await damagedStore(one), await damagedStore(other)];
    await expect(copy(log, second, first)).rejects.toMatchObject({ code: 'FAILED_PRECONDITION' });
    expect([...first.stopped()]).toMatchObject([{ log, isDamaged: true }]);
    const sound = await damagedStore(() => false);
    await copy(log, sound, first);
    const { next = 0 } = sound.progress(log) ?? {};
    expect([...first.stopped()]).toEqual([]);
    expect(first.progress(log)).toEqual(sound.progress(log));
    expect(first.digestAt(log, next)).toEqual(sound.digestAt(log, next));
  });
});

test('a row that is longer than a message is copied in pieces', async () => {
  const [from, to] = [await openOn(new MemoryDisk()), await openOn(new MemoryDisk())];
  const entry = encodeEntry({ kind: 'decree', client: clientOf(1), payload: Buffer.alloc(10_000, 7) });
  await applyAll(from, [{ log: 'plain', first: 0, ballot: BALLOT, batch: Batch.of([entry]) }]);
  const { header, rows } = from.copyOut('plain');
  const copy = to.copyIn(header);
  const parts = [...inParts(rows, 999)];
  for (const part of parts) await copy.add(part);
  await copy.finish();
  expect(Math.max(...parts.flat().map(({ value }) => value.length))).toBe(999);
  expect(to.read('plain', 0, EVERYTHING)).toEqual(from.read('plain', 0, EVERYTHING));
});

describe('the rows of a copy', () => {
  const piece = (bytes: number, keyBytes = 1): CopiedRow => ({
    kind: KINDS.machine,
    key: new Uint8Array(keyBytes),
    value: new Uint8Array(bytes),
    more: true,
  });

  test('have a limit on the bytes of a key', async () => {
    const copy = (await openOn(new MemoryDisk())).copyIn({ log: 'plain', next: 1, digest: new Uint8Array(0) });
    await copy.add([piece(1, 1_900)]);
    await expect(copy.add([piece(1, 1_901)])).rejects.toThrow('the limit');
  });

  test('that are large are written for one copy at a time, and neither a slow nor a failed copy holds up the others', async () => {
    const large: ((error?: Error) => void)[] = [];
    const commit = (changes: readonly Change[]): Promise<void> =>
      new Promise((resolve, reject) => {
        if (changes.every(({ value }) => value!.length < 2 ** 23)) resolve();
        else large.push((error) => (error === undefined ? resolve() : reject(error)));
      });
    const ports = { rows: { commit } };
    const copy = (): CopyIn => new CopyIn({ log: 'plain', next: 1, digest: new Uint8Array(0) }, 1, ports as never);
    const [slow, failing, sound] = [copy(), copy(), copy()];
    for (const each of [slow, failing, sound]) await each.add([piece(2 ** 23)]);
    const last = [{ ...piece(1), more: false }];
    const added = Promise.allSettled([failing.add(last), sound.add(last)]);
    await copy().add(last);
    await slow.add([piece(1)]);
    await new Promise(setImmediate);
    expect(large).toHaveLength(1);
    large[0]!(new Error('no space'));
    await new Promise(setImmediate);
    expect(large).toHaveLength(2);
    large[1]!();
    expect((await added).map(({ status }) => status)).toEqual(['rejected', 'fulfilled']);
  });

  test('are sent 10,000 at a time, however short they are', () => {
    const rows = Array.from({ length: 10_001 }, () => piece(1));
    expect([...inParts(rows, 2 ** 20)].map(({ length }) => length)).toEqual([10_000, 1]);
  });
});

test('a copy without a row of the state machine is refused also where the machine is not known', async () => {
  const store = await openOn(new MemoryDisk());
  await applyAll(store, [adding(['a', 'b', 'c'])]);
  const { header, rows } = store.copyOut('counters');
  const plain = await openMemoryReplica(new MemoryDisk(), { identity: IDENTITY });
  const copy = plain.copyIn(header);
  await copy.add([...rows].filter(({ kind, key }) => kind !== KINDS.machine || Buffer.from(key).toString() !== 'b'));
  await expect(copy.finish()).rejects.toThrow(/lacks rows of the state machine/);
});

test('a copy of a log that 0.1.0 wrote is taken, and its entries are counted', async () => {
  const [old, store] = [await openOn(new MemoryDisk()), await openOn(new MemoryDisk())];
  await applyAll(
    old,
    batchesOf('plain', someLog(600), () => 10),
  );
  const { header, rows } = old.copyOut('plain');
  const copy = store.copyIn(header);
  await copy.add([...rows].map((row) => (row.kind === KINDS.state ? { ...row, value: asBefore(row.value) } : row)));
  await copy.finish();
  expect(store.progress('plain')).toEqual(old.progress('plain'));
});

describe('a learner without the state machine of a log', () => {
  const LOG = `${MACHINE_LOG_PREFIX}counters`;
  const openAs = (disk: MemoryDisk, hasMachine: boolean): Promise<Replica> =>
    openMemoryReplica(disk, { identity: IDENTITY, machineOf: () => (hasMachine ? counters() : undefined) });

  async function storeWithCounters(): Promise<MemoryDisk> {
    const disk = new MemoryDisk();
    const store = await openAs(disk, true);
    await applyAll(store, [{ ...adding(['a']), log: LOG }]);
    await store.close();
    return disk;
  }

  test.each([true, false])('says nothing against the others (control: %s)', async (hasMachine) => {
    const store = await openAs(await storeWithCounters(), hasMachine);
    expect(store.digestAt(LOG, 2) !== undefined).toBe(hasMachine);
    expect(store.missingMachine(LOG) === undefined).toBe(hasMachine);
  });

  test('that was of an older version has the rows of none of its commands, and says so', async () => {
    const disk = await storeWithCounters();
    disk.damage((key, value) => (key[0] === KINDS.state ? asBefore(value) : value));
    const store = await openAs(disk, true);
    expect([...store.stopped()]).toMatchObject([
      { log: LOG, slot: 0, isDamaged: true, reason: expect.stringContaining('did not know state machines') as unknown },
    ]);
  });
});

test.each([
  ['an entry', KINDS.batch, /lacks entries before slot 20/],
  ['a digest', KINDS.checkpoint, /lacks a digest/],
] as const)('a check notices %s that is missing', async (_, kind, why) => {
  const disk = new MemoryDisk();
  const entries = batchesOf('plain', someLog(600), () => 10);
  let store = await openOn(disk);
  await applyAll(store, entries);
  await store.close();
  for (const isMissing of [false, true]) {
    disk.damage((key, value) =>
      isMissing && key[0] === kind && numberInKey(key) === (kind === KINDS.batch ? 10 : 1) ? undefined : value,
    );
    store = await openOn(disk);
    for (const _pause of store.check());
    expect([...store.stopped()].map(({ reason }) => reason)).toEqual(
      isMissing ? [expect.stringMatching(why) as unknown] : [],
    );
    await store.close();
  }
});

test('large entries are removed a few megabytes at a time', async () => {
  const store = await openOn(new MemoryDisk());
  const large = Buffer.alloc(1024 * 1024, 1);
  const entry = encodeEntry({ kind: 'decree', client: clientOf(1), payload: large });
  for (let first = 0; first < 300; first++)
    await applyAll(store, [
      { log: 'plain', first, ballot: BALLOT, batch: Batch.of([first < 20 ? entry : encodeEntry(open(1))]) },
    ]);
  store.keep('plain', { below: 20 });
  const sizes: number[] = [];
  for (let isMore = true; isMore;) {
    const before = store.progress('plain')?.bytes ?? 0;
    isMore = store.sweep(1_000);
    sizes.push(before - (store.progress('plain')?.bytes ?? 0));
    await store.save();
  }
  expect(Math.max(...sizes)).toBeLessThan(5 * large.length);
  expect(store.progress('plain')?.bytes).toBeLessThan(large.length);
});

test('damage that is not of one log ends the store, and its owner is told once', async () => {
  const disk = new MemoryDisk();
  const store = await openOn(disk);
  await applyAll(store, [...batchesOf('plain', someLog(20), () => 10), adding(['a'])]);
  const failures: Error[] = [];
  onEvent(store, 'failed', ({ error }) => failures.push(error));
  disk.unreadable = new ReplicaDamage('/data', 'a page is gone');
  for (const log of ['plain', 'counters']) expect(() => store.read(log, 0, EVERYTHING)).toThrow();
  expect(failures).toEqual([disk.unreadable]);
  await expect(store.save()).rejects.toThrow('a page is gone');
});

test('one save follows the other, whenever the next one is asked for', async () => {
  for (let wait = 0; wait < 20; wait++) {
    let running = 0;
    let most = 0;
    const commit = async (): Promise<void> => {
      most = Math.max(most, ++running);
      await Promise.resolve();
      running--;
    };
    const buffer = { commit, flush: commit } as unknown as RowBuffer;
    const saver = new Saver({ buffer, onHeld: () => undefined, onFailed: () => undefined });
    const all = [saver.save(), saver.save()];
    for (let i = 0; i < wait; i++) await Promise.resolve();
    all.push(saver.save());
    await Promise.resolve();
    all.push(saver.save());
    await Promise.all(all);
    expect([wait, most]).toEqual([wait, 1]);
  }
});

test('keys with the same hash are different changes', () => {
  const changes = new Changes();
  const [one, other] = [Buffer.from('costarring'), Buffer.from('liquid')];
  expect(fnv1a(one)).toBe(fnv1a(other));
  for (const key of [one, other, one]) changes.put(key, key);
  expect([changes.size, changes.get(one)?.value, changes.get(other)?.value]).toEqual([2, one, other]);
});

test.each([0, 191, 300])('changes always have the order of their keys, which share %i bytes', (shared) => {
  const prng = new Prng(4);
  const end = (): Buffer => Buffer.from(Array.from({ length: prng.below(4) }, () => prng.pick([0, 1, 127, 128, 255])));
  const key = (): Buffer => Buffer.concat([Buffer.alloc(shared), end()]);
  const changes = new Changes();
  const expected = new Map<string, Change>();
  const sorted = (): Change[] => [...expected.values()].sort((a, b) => Buffer.compare(a.key, b.key));
  const plain = (all: readonly Change[]): Change[] => all.map(({ key: name, value }) => ({ key: name, value }));
  for (let i = 0; i < (shared === 0 ? 50 : 5); i++) {
    for (let left = prng.below(60); left >= 0; left--) {
      const change = { key: key(), value: prng.chance(0.3) ? undefined : Buffer.alloc(prng.below(9) + 1) };
      changes.put(change.key, change.value);
      expected.set(change.key.toString('hex'), change);
    }
    const [from, to] = [key(), key()];
    const isWithin = (change: Change): boolean => Buffer.compare(change.key, from) >= 0;
    expect(plain(changes.within(from, to))).toEqual(
      sorted().filter((change) => isWithin(change) && Buffer.compare(change.key, to) < 0),
    );
    expect(plain(changes.descending(from, to))).toEqual(
      sorted()
        .filter((change) => isWithin(change) && Buffer.compare(change.key, to) <= 0)
        .reverse(),
    );
    const [copy, now] = [changes.copy(), sorted()];
    for (const { key: name } of now.slice(0, 2)) {
      const change = { key: name, value: Buffer.from('later') };
      changes.put(change.key, change.value);
      expected.set(Buffer.from(name).toString('hex'), change);
    }
    expect(plain(copy.within(Buffer.alloc(0)))).toEqual(now);
  }
});

test('changes that are put and read by turns are not all put in order each time, and whoever reads has the earlier ones', () => {
  const changes = new Changes();
  const key = (i: number): Buffer => Buffer.from(String((i * 7_919) % 4_000).padStart(5, '0'));
  const sort = jest.spyOn(Array.prototype, 'sort');
  let found = 0;
  for (let i = 0; i < 4_000; i++) {
    changes.put(key(i), Buffer.from('first'));
    found += changes.within(key(i), Buffer.concat([key(i), Buffer.of(0)])).length;
  }
  const sorted = sort.mock.contexts.reduce((sum: number, list) => sum + (list as unknown[]).length, 0);
  sort.mockRestore();
  expect(found).toBe(4_000);
  // If each time all of them were put in order, it would be 2,000 for each change.
  expect(sorted / found).toBeGreaterThanOrEqual(1);
  expect(sorted / found).toBeLessThan(50);
  const values = [];
  for (const { key: name, value } of changes.over([], key(0), Buffer.from('00003'))) {
    values.push(`${name.toString()} ${value.toString()}`);
    changes.put(Buffer.from('00002'), Buffer.from('later'));
  }
  expect(values).toEqual(['00000 first', '00001 first', '00002 first']);
  expect(changes.get(Buffer.from('00002'))!.value!.toString()).toBe('later');
});

test('rows that clients read are read from disk once, and are never older than the latest change', async () => {
  const prng = new Prng(5);
  const rows = new MemoryDisk().rows();
  const buffer = new RowBuffer(rows);
  const key = (): Buffer => Buffer.of(prng.below(8));
  let committing = Promise.resolve();
  for (let i = 0; i < 500; i++) {
    if (prng.chance(0.3)) buffer.put(key(), prng.chance(0.3) ? undefined : Buffer.from(String(i)));
    if (prng.chance(0.2)) {
      await committing;
      committing = buffer.commit();
    }
    const read = key();
    expect(buffer.cached.get(read)).toEqual(buffer.get(read));
  }
  const [small, large, absent] = [Buffer.of(10), Buffer.of(11), Buffer.of(12)];
  buffer.put(small, Buffer.of(1));
  buffer.put(large, Buffer.alloc(2_000));
  await committing;
  await buffer.commit();
  const get = rows.get.bind(rows);
  const looked: Uint8Array[] = [];
  rows.get = (each) => (looked.push(each), get(each));
  for (const each of [small, large, absent, small, large, absent]) buffer.cached.get(each);
  expect(looked).toEqual([small, large, absent, large]);
  // R14: so many other rows make it forget the first.
  for (let i = 0; i < 8_192; i++) buffer.cached.get(Buffer.from(`other ${i}`));
  buffer.cached.get(small);
  expect(looked.at(-1)).toBe(small);
});

test('rows are counted with what is not on disk yet, a few changes at a time', async () => {
  const rows = new MemoryDisk().rows();
  const buffer = new RowBuffer(rows);
  const key = (i: number): Buffer => Buffer.from(String(i).padStart(5, '0'));
  for (let i = 0; i < 3_000; i++) buffer.put(key(i), Buffer.of(1));
  await buffer.commit();
  for (let i = 0; i < 4_500; i++) if (i % 3 > 0) buffer.put(key(i), i % 3 === 1 ? undefined : Buffer.of(2));
  const get = rows.get.bind(rows);
  let looked = 0;
  rows.get = (each) => (looked++, get(each));
  let count = 0;
  for (let next: Uint8Array | undefined = key(0); next !== undefined;) {
    looked = 0;
    const passed: Passed = buffer.pass(next, key(9_999), 20_000);
    count += passed.count;
    next = passed.next;
    expect(looked).toBeLessThan(1_001);
  }
  expect(count).toBe([...buffer.range(key(0), key(9_999))].length);
});

test.each([
  ['pause if they pass over many rows whose deletion is not saved (R14)', false, 4],
  ['need no pause once it is saved (control)', true, 0],
])('commands that find nothing %s', async (_, isSaved, pauses) => {
  const store = await openOn(new MemoryDisk());
  await applyAll(store, [adding(Array.from({ length: 2_000 }, (_, i) => `a${i}`))]);
  await store.save();
  Array.from(store.apply(adding(['a'], 2_000, 'clear')));
  if (isSaved) await store.save();
  expect([...store.apply(adding(new Array<string>(22).fill('a'), 2_001, 'clear'))]).toHaveLength(pauses);
  await store.close();
});

test.each([
  ['pauses if it passes over many rows whose deletion is not saved (R14)', false, 4],
  ['needs no pause once it is saved (control)', true, 0],
])('a transaction that finds nothing, in a command or as a read, %s', async (_, isSaved, pauses) => {
  const store = await openMemoryReplica(new MemoryDisk(), { identity: IDENTITY, machineOf: () => storeMachine });
  await applyAll(
    store,
    batchesOf('s', [open(1)], () => 1),
  );
  const pausesOf = (...requests: [string, object][]): number => {
    const first = store.progress('s')!.next;
    const all = requests.map(([$case, value]) => ({ request: { $case, value } as never }));
    const payload = Command.encode(
      Command.fromPartial({ version: STORE_VERSION, requests: all, markAbove: 2_000 }),
    ).finish();
    const batch = Batch.of([encodeEntry({ ...command(1, 0, first), payload } as Entry)]);
    return [...store.apply({ log: 's', first, ballot: BALLOT, batch })].length;
  };
  const range = { key: Buffer.from('a'), rangeEnd: Buffer.from('b') };
  pausesOf(...Array.from({ length: 2_000 }, (_, i): [string, object] => ['put', { key: Buffer.from(`a${i}`) }]));
  await store.save();
  pausesOf(['deleteRange', range]);
  if (isSaved) await store.save();
  const request = TxnRequest.fromPartial({ compare: new Array<object>(20).fill(range) });
  const read = (rows: ReadableRows): number =>
    [
      ...readOnlyTxn(rows, readHead(rows), request, () => {
        throw new Error('it has no range');
      }),
    ].length;
  expect([pausesOf(['txn', request]), store.view('s', read), read(store.snapshotOf('s').rows)]).toEqual([
    pauses,
    pauses,
    pauses,
  ]);
  await store.close();
});

test('clearing counters looks at each of them about once', () => {
  const names = Array.from({ length: 5_000 }, (_, i) => Buffer.from(`x${String(i).padStart(4, '0')}`));
  const removed = new Set<string>();
  let looked = 0;
  const rows: WritableRows = {
    get: () => undefined,
    *range(from): Iterable<Row> {
      for (const key of names) {
        if (Buffer.compare(key, from) < 0) continue;
        looked++;
        if (!removed.has(key.toString())) yield { key, value: Buffer.from('[1]') };
      }
    },
    set: () => undefined,
    delete: (key) => removed.add(Buffer.from(key).toString()),
  };
  const run = counters().apply(Buffer.from('{"clear":"x"}'), rows) as Generator<void, Uint8Array>;
  let step = run.next();
  while (step.done !== true) step = run.next();
  expect(Buffer.from(step.value).toString()).toBe('{"done":true,"value":5000}');
  expect(looked).toBeLessThan(2 * names.length);
});

test.each(['LMDB', 'memory'])(
  'rows that are passed over are counted as they are now, saved or not, in %s',
  async (home) => {
    const folder = mkdtempSync(join(tmpdir(), 'synod-rows-'));
    const rows = home === 'LMDB' ? new LmdbRows({ folder }) : new MemoryDisk().rows();
    try {
      const buffer = new RowBuffer(rows);
      const prng = new Prng(6);
      const [from, below] = [Buffer.from('a'), Buffer.from('b')];
      for (let round = 0; round < 30; round++) {
        for (let left = prng.below(40); left > 0; left--)
          buffer.put(Buffer.from(`${prng.pick(['a', 'b'])}${prng.below(100)}`), prng.chance(0.4) ? undefined : from);
        const saved = prng.chance(0.7) ? buffer.commit() : undefined;
        const expected = [...buffer.range(from, below)].length;
        const snapshot = buffer.snapshot();
        for (const each of [buffer, snapshot]) {
          let count = 0;
          for (let next: Uint8Array | undefined = from; next !== undefined;) {
            const passed: Passed = each.pass(next, below, 1 + prng.below(60));
            count += passed.count;
            ({ next } = passed);
          }
          expect(count).toBe(expected);
        }
        snapshot.close();
        await saved;
      }
    } finally {
      await rows.close();
      rmSync(folder, { recursive: true });
    }
  },
);

describe('a transaction of many short lists pauses by the size of what it reads (R14)', () => {
  const keyOf = (at: number, length: number): Buffer => Buffer.from(String(at).padStart(length, 'a'));
  const many = <T>(count: number, make: (at: number) => T): T[] => Array.from({ length: count }, (_, at) => make(at));
  const op = ($case: string, value: object): object => ({ request: { $case, value } });

  async function pausesOf(puts: readonly object[], ops: readonly object[]): Promise<number> {
    const store = await openMemoryReplica(new MemoryDisk(), { identity: IDENTITY, machineOf: () => storeMachine });
    const apply = (first: number, requests: readonly object[]): number => {
      const payload = Command.encode(Command.fromPartial({ version: STORE_VERSION, requests } as never)).finish();
      const entry = first === 0 ? open(1) : ({ ...command(1, 0, first), payload } as Entry);
      return [...store.apply({ log: 's', first, ballot: BALLOT, batch: Batch.of([encodeEntry(entry)]) })].length;
    };
    apply(0, []);
    for (const [at, put] of puts.entries()) apply(1 + at, [op('put', put)]);
    await store.save();
    // What was read so far must not count.
    store.view('s', (rows) => rows.isTimeToPause?.());
    apply(1 + puts.length, []);
    const pauses = apply(2 + puts.length, [op('txn', { success: [op('requestTxn', { success: ops })] })]);
    await store.close();
    return pauses;
  }

  test('of keys', async () => {
    const count = op('requestRange', { key: Buffer.from('a'), rangeEnd: Buffer.from('b'), maxModRevision: 1n });
    const withKeysOf = (length: number): Promise<number> =>
      pausesOf(
        many(100, (at) => ({ key: keyOf(at, length) })),
        many(20, () => count),
      );
    expect(await withKeysOf(1_800)).toBeGreaterThan((await withKeysOf(10)) + 3);
  });

  test('of the values that puts replace', async () => {
    const puts = many(40, (at) => op('requestPut', { key: keyOf(at, 3), ignoreLease: true }));
    const withValuesOf = (bytes: number): Promise<number> =>
      pausesOf(
        many(40, (at) => ({ key: keyOf(at, 3), value: Buffer.alloc(bytes) })),
        puts,
      );
    // One more pause follows the request in any case.
    expect([(await withValuesOf(1_500_000)) > 1, await withValuesOf(10)]).toEqual([true, 0]);
  });
});
