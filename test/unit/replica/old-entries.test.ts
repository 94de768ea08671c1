/**
 * Goal: a state machine whose rows are sound goes on although an old entry is damaged, whoever finds that first. Method: stores in
 * memory, with a digest every 16 slots.
 */
import { describe, expect, test } from '@jest/globals';
import { counters } from '#shared/machine/counters.ts';
import type { Entry } from '#shared/machine/entry.ts';
import { KINDS, numberInKey } from '#shared/replica/keys.ts';
import type { Replica } from '#shared/replica/replica.ts';
import { applyAll, MemoryDisk, openMemoryReplica } from '../../../services/local/embedded/memory-replica.ts';
import { EVERYTHING, IDENTITY, batchesOf, clientOf, open, copyOf, takeCopy } from './support.ts';
import { onEvent } from '../../support/replica.ts';

const LOG = 'counters';
const SLOTS = 120;
const entries = Array.from({ length: SLOTS + 10 }, (_, slot): Entry => {
  const payload = Buffer.from('{"add":"a"}');
  return slot === 0
    ? open(1)
    : { kind: 'command', client: clientOf(1), session: 0, sequence: slot, acknowledged: slot - 1, payload };
});

type Hit = (key: Uint8Array) => boolean;
const row =
  (kind: number, ...numbers: number[]): Hit =>
  (key) =>
    key[0] === kind && numbers.includes(numberInKey(key));

const openOn = (disk: MemoryDisk): Promise<Replica> =>
  openMemoryReplica(disk, {
    identity: IDENTITY,
    machineOf: (log) => (log === LOG ? counters() : undefined),
    checkpoints: { slots: 16 },
    saveSlots: 50,
  });

/** A store that was started again after these rows were hit. Its session rows are as of slot 100. */
async function damaged(isHit: Hit, { log = LOG, below = 0, isGone = false } = {}): Promise<Replica> {
  const disk = new MemoryDisk();
  const store = await openOn(disk);
  await applyAll(
    store,
    batchesOf(log, entries.slice(0, SLOTS), () => 10),
  );
  store.retain(log, { below });
  await store.close();
  disk.damage((key, value) => (isHit(key) ? (isGone ? undefined : Buffer.alloc(0)) : value));
  return openOn(disk);
}

async function copied(from: Replica, log = LOG): Promise<Replica> {
  const to = await openOn(new MemoryDisk());
  await takeCopy(to, copyOf(from, log));
  return to;
}

/** The store and a copy of it have the entries from `first` on, take more, and count all commands. */
async function expectSound(store: Replica, first: number): Promise<void> {
  for (const each of [store, await copied(store)]) {
    await applyAll(
      each,
      batchesOf(LOG, entries, () => 10, SLOTS),
    );
    for (const _ of each.check());
    expect([...each.stopped()]).toEqual([]);
    expect(each.progress(LOG)).toMatchObject({ first, next: entries.length });
    expect(each.read(LOG, first, EVERYTHING)).toHaveLength(entries.length - first);
    const answer = Buffer.from(each.ask(LOG, Buffer.from('{"get":"a"}'))).toString();
    expect(JSON.parse(answer)).toMatchObject({ value: entries.length - 1 });
  }
}

describe('the old entries of a state machine', () => {
  test.each([
    ['a damaged entry', row(KINDS.batch, 30), false, 40],
    ['two damaged entries', row(KINDS.batch, 0, 70), false, 80],
    ['a missing entry', row(KINDS.batch, 30), true, 40],
    ['a missing first entry', row(KINDS.batch, 0), true, 10],
  ])('are dropped up to %s that the check finds, and that is said once', async (_, isHit, isGone, first) => {
    const store = await damaged(isHit, { isGone });
    const told: unknown[] = [];
    onEvent(store, 'dropped', ({ log, below }) => told.push([log, below]));
    for (const _pause of store.check());
    await expectSound(store, first);
    expect(told).toEqual([[LOG, first]]);
  });

  test.each<[string, Hit, (store: Replica) => unknown, number]>([
    ['a read', row(KINDS.batch, 30), (store) => store.read(LOG, 0, EVERYTHING), 40],
    ['a copy of entries', row(KINDS.batch, 30), (store) => store.readBatches(LOG, 0, SLOTS, Infinity), 40],
    ['a copy of rows', row(KINDS.batch, 30), (store) => copyOf(store, LOG), 40],
  ])('are dropped up to the damage that %s finds, whose caller can try again', async (_, isHit, find, first) => {
    const store = await damaged(isHit);
    expect(() => find(store)).toThrow(expect.objectContaining({ code: 'UNAVAILABLE' }));
    await expectSound(store, first);
  });

  test('all stay if only an earlier digest is damaged, which is then unknown', async () => {
    const store = await damaged(row(KINDS.checkpoint, 2));
    expect(store.digestAt(LOG, 32)).toBeUndefined();
    await expectSound(store, 0);
  });

  test.each<[string, string, Hit]>([
    ['the session table needs the entry', LOG, row(KINDS.batch, 100)],
    ['it is the last entry', LOG, row(KINDS.batch, 110)],
    ['it is the last digest', LOG, row(KINDS.checkpoint, 7)],
    ['a row is damaged, too', LOG, (key) => key[0] === KINDS.machine || row(KINDS.batch, 30)(key)],
    ['the log has nothing but its entries', 'plain', row(KINDS.batch, 30)],
  ])('all stay, and the log stops, if %s', async (_, log, isHit) => {
    const store = await damaged(isHit, { log });
    for (const _pause of store.check());
    expect([...store.stopped()]).toMatchObject([{ log, isDamaged: true }]);
    expect(store.progress(log)?.first).toBe(0);
  });
});

test('damaged old probes are dropped, too', async () => {
  const store = await damaged(row(KINDS.batch, 30), { log: 'synod.probe.1' });
  for (const _pause of store.check());
  expect([[...store.stopped()], store.progress('synod.probe.1')?.first]).toEqual([[], 40]);
});

test('damage to entries that were dropped, and are not removed yet, neither stops a log nor spoils its copy', async () => {
  const isHit: Hit = (key) => row(KINDS.batch, 30)(key) || row(KINDS.checkpoint, 1)(key);
  const store = await damaged(isHit, { log: 'plain', below: 55 });
  for (const _ of store.check());
  expect([...store.stopped()]).toEqual([]);
  expect((await copied(store, 'plain')).read('plain', 55, EVERYTHING)).toHaveLength(SLOTS - 55);
});
