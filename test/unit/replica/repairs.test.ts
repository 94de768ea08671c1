/**
 * Goal: what stands in memory and what comes to disk are the same log, whatever happens between them: damage in the middle of a batch, a
 * restart while dropped entries are being removed, two saves, a log that an older version wrote. Method: stores in memory.
 */
import { describe, expect, test } from '@jest/globals';
import { KnownAcceptors } from '#shared/replica/known-acceptors.ts';
import { Rows } from '#shared/replica/rows.ts';
import { atOnce } from '#shared/kv/steps.ts';
import { Batch } from '#shared/base/batch.ts';
import { ByteReader, ByteWriter } from '#shared/machine/bytes.ts';
import { counters } from '#shared/machine/counters.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import { MACHINE_LOG_PREFIX } from '#shared/machine/machines.ts';
import type { Row, WritableRows } from '#shared/machine/state-machine.ts';
import { Changes } from '#shared/replica/changes.ts';
import { inParts } from '#shared/replica/copies.ts';
import type { CopiedRow } from '#shared/replica/copies.ts';
import { ReplicaDamage } from '#shared/replica/damage.ts';
import { KINDS, numberInKey } from '#shared/replica/keys.ts';
import type { Change, RowDisk } from '#shared/replica/disk.ts';
import { Saver } from '#shared/replica/saver.ts';
import type { Replica } from '#shared/replica/replica.ts';
import { Prng } from '../../support/prng.ts';
import { applyAll, MemoryDisk, openMemoryReplica } from '../../../services/local/embedded/memory-replica.ts';
import { BALLOT, EVERYTHING, IDENTITY, batchesOf, clientOf, open, someLog, copyOf, takeCopy } from './support.ts';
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
      store.retain('plain', { below: 0, bytes: half });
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

  test('leave nothing to save once no more can go', async () => {
    const store = await openOn(new MemoryDisk());
    await applyAll(
      store,
      batchesOf('plain', entries, () => 1_000),
    );
    store.retain('plain', { below: 0, bytes: 1 });
    await store.save();
    store.retain('plain', { below: 0, bytes: 1 });
    expect([store.progress('plain')?.first, store.unsavedBytes]).toEqual([2_000, 0]);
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
    disk.damage((key, value) => (key[0] === KINDS.progress ? asBefore(value) : value));
    store = await openOn(disk);
    expect(bytesIn(store)).toBe(bytes);
    atOnce(store.load('plain'));
    store.retain('plain', { below: 2_000 });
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
  expect(store.retain('plain', { below: 2_900 })).toBe(false);
  atOnce(store.load('plain'));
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
    await takeCopy(store, copyOf(sound, 'counters'));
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
    await takeCopy(to, copyOf(from, log));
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
  const { header, rows } = copyOf(from, 'plain');
  const parts = [...inParts(rows, 999)];
  await takeCopy(to, { header, rows: parts.flat() });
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
    const store = await openOn(new MemoryDisk());
    await applyAll(store, [adding(['a'])]);
    const { header, rows } = copyOf(store, 'counters');
    const copy = store.copyIn(header);
    copy.add([...rows.slice(0, 1), { ...piece(1, 1_900), more: false }]);
    expect(() => copy.add([{ ...piece(1, 1_901), more: false }])).toThrow('the limit');
  });

  test('are sent 10,000 at a time, however short they are', () => {
    const rows = Array.from({ length: 10_001 }, () => piece(1));
    expect([...inParts(rows, 2 ** 20)].map(({ length }) => length)).toEqual([10_000, 1]);
  });
});

test('a copy without a row of the state machine is refused also where the machine is not known', async () => {
  const store = await openOn(new MemoryDisk());
  await applyAll(store, [adding(['a', 'b', 'c'])]);
  const { header, rows } = copyOf(store, 'counters');
  const plain = await openMemoryReplica(new MemoryDisk(), { identity: IDENTITY });
  const others = rows.filter(({ kind, key }) => kind !== KINDS.machine || Buffer.from(key).toString() !== 'b');
  await expect(takeCopy(plain, { header, rows: others })).rejects.toThrow(/lacks rows of its state/);
});

test('a copy of a log that 0.1.0 wrote is taken, and its entries are counted', async () => {
  const [old, store] = [await openOn(new MemoryDisk()), await openOn(new MemoryDisk())];
  await applyAll(
    old,
    batchesOf('plain', someLog(600), () => 10),
  );
  const { header, rows } = copyOf(old, 'plain');
  const before = rows.map((row) => (row.kind === KINDS.progress ? { ...row, value: asBefore(row.value) } : row));
  await takeCopy(store, { header, rows: before });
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
    const whole = await openAs(await storeWithCounters(), true);
    expect(store.digestAt(LOG, 2)).toEqual(whole.digestAt(LOG, 2));
    expect(store.missingMachine(LOG) === undefined).toBe(hasMachine);
  });

  test('that was of an older version has the rows of none of its commands, and takes the log anew', async () => {
    const disk = await storeWithCounters();
    disk.damage((key, value) => (key[0] === KINDS.progress ? asBefore(value) : value));
    const store = await openAs(disk, true);
    expect(store.progress(LOG)).toBeUndefined();
  });
});

test.each([
  ['an entry', KINDS.batch, /lacks entries before slot 20/],
  ['the last digest', KINDS.checkpoint, /lacks a digest/],
] as const)('a check notices %s that is missing', async (_, kind, why) => {
  const disk = new MemoryDisk();
  const entries = batchesOf('plain', someLog(600), () => 10);
  let store = await openOn(disk);
  await applyAll(store, entries);
  await store.close();
  for (const isMissing of [false, true]) {
    disk.damage((key, value) =>
      isMissing && key[0] === kind && numberInKey(key) === (kind === KINDS.batch ? 10 : 2) ? undefined : value,
    );
    store = await openOn(disk);
    for (const _pause of store.check());
    expect([...store.stopped()].map(({ reason }) => reason)).toEqual(
      isMissing ? [expect.stringMatching(why) as unknown] : [],
    );
    await store.close();
  }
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
    const disk = { commit, flush: commit, range: () => [], get: () => undefined } as unknown as RowDisk;
    const rows = new Rows(disk);
    const saver = new Saver(rows, disk, new KnownAcceptors(rows), () => undefined);
    const all = [saver.save(), saver.save()];
    for (let i = 0; i < wait; i++) await Promise.resolve();
    all.push(saver.save());
    await Promise.resolve();
    all.push(saver.save());
    await Promise.all(all);
    expect([wait, most]).toEqual([wait, 1]);
  }
});

test.each([0, 191, 300])('changes always have the order of their keys, which share %i bytes', (shared) => {
  const prng = new Prng(4);
  const end = (): Buffer => Buffer.from(Array.from({ length: prng.below(4) }, () => prng.pick([0, 1, 127, 128, 255])));
  const key = (): Buffer => Buffer.concat([Buffer.alloc(shared), end()]);
  const changes = new Changes();
  const expected = new Map<string, Change>();
  const sorted = (): Change[] => [...expected.values()].sort((a, b) => Buffer.compare(a.key, b.key));
  for (let i = 0; i < (shared === 0 ? 50 : 5); i++) {
    for (let left = prng.below(60); left >= 0; left--) {
      const change = { key: key(), value: prng.chance(0.3) ? undefined : Buffer.alloc(prng.below(9) + 1) };
      changes.put(change);
      expected.set(change.key.toString('hex'), change);
    }
    const [from, to] = [key(), key()];
    const written = sorted().filter((change) => change.value !== undefined && Buffer.compare(change.key, from) >= 0);
    expect([...changes.over([], from, to)]).toEqual(written.filter((change) => Buffer.compare(change.key, to) < 0));
    expect(changes.lastKey(to)).toEqual(sorted().findLast((change) => Buffer.compare(change.key, to) <= 0)?.key);
    const [copy, now] = [changes.clone(), sorted()];
    for (const { key: name } of now.slice(0, 2)) {
      const change = { key: name, value: Buffer.from('later') };
      changes.put(change);
      expected.set(Buffer.from(name).toString('hex'), change);
    }
    expect(copy.all()).toEqual(now);
  }
});

test.each([
  ['pause if they pass over many rows whose deletion is not saved (R14)', false, 7],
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
