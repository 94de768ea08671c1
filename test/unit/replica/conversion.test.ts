/**
 * Goal: the first command of the present version converts an old store in the same way at every learner, whatever interrupts it. Method:
 * replicas in memory, with commands of version 9.
 */
import { beforeAll, expect, jest, test } from '@jest/globals';
import { atOnce } from '#shared/kv/steps.ts';
import { storeLog } from '#shared/kv/log.ts';
import { skipRevisions, UNSAVED_BYTES } from '../../../services/cli/restore/revisions.ts';
import { applyAll, MemoryDisk, openMemoryReplica } from '../../../services/local/embedded/memory-replica.ts';
import { KINDS } from '#shared/replica/keys.ts';
import { LeaseGrantRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import {
  contentsOf,
  countRows,
  deleteRange,
  logOf,
  newCommand,
  oldCommand,
  openOn,
  put,
  puts,
  replicaWith,
  restOf,
  stateOf,
  STORE,
} from './store-support.ts';
import { copyOf, HOMES, IDENTITY, sweepAll, takeCopy } from './support.ts';

/** The deletion has more than 1,000 keys, so the old store has only a mark for it. */
const COMMANDS = [
  oldCommand(...puts('gone', 1_100), put('a', 'first'), put('b')),
  oldCommand({ $case: 'leaseGrant', value: LeaseGrantRequest.create({ ID: 7n, TTL: 60n }) }),
  oldCommand(put('a', 'second'), deleteRange('gone', 'gonf')),
  newCommand(put('c')),
];
const ENTRIES = logOf(...COMMANDS);
const OLD = ENTRIES.slice(0, -1);
const CONTENTS = ['a=second', 'b=b', 'c=c'];

let before: unknown;
let after: unknown;

beforeAll(async () => {
  before = stateOf(await replicaWith(new MemoryDisk(), OLD));
  after = stateOf(await replicaWith(new MemoryDisk(), ENTRIES));
});

test('keys, leases and the revision stay, also after a restart', async () => {
  const disk = new MemoryDisk();
  expect((await replicaWith(disk, OLD)).hasOldStore(STORE)).toBe(true);
  for (const _start of [1, 2]) {
    const replica = await replicaWith(disk, ENTRIES);
    expect([contentsOf(replica), replica.hasOldStore(STORE)]).toEqual([CONTENTS, false]);
    expect(replica.store(STORE)?.live.leases.has(7n)).toBe(true);
  }
  expect([before, after]).toMatchObject([{ revision: 1_105 }, { revision: 1_106 }]);
});

test('in LMDB, whose values are only lent, restarts before and after it give the same store', async () => {
  const home = await HOMES[0]!.make();
  let replica = await home.open();
  await applyAll(replica, restOf(replica, OLD));
  await replica.close();
  replica = await home.open();
  await applyAll(replica, restOf(replica, ENTRIES));
  await replica.close();
  replica = await home.open();
  expect([stateOf(replica), contentsOf(replica)]).toEqual([after, CONTENTS]);
  await replica.close();
  await home.remove();
});

test('a crash at any pause loses nothing, and leads to the same digest', async () => {
  const written: number[] = [];
  for (let pauses = 1; ; pauses++) {
    const disk = new MemoryDisk();
    const replica = await replicaWith(disk, OLD);
    if (replica.apply(restOf(replica, ENTRIES)[0]!).take(pauses).toArray().length < pauses) break;
    await sweepAll(replica);
    await replica.save();
    disk.crash();
    written.push(countRows(disk, KINDS.store));
    expect(stateOf(await openOn(disk))).toEqual(before);
    await replicaWith(disk, ENTRIES);
    const again = await openOn(disk);
    expect([stateOf(again), contentsOf(again)]).toEqual([after, CONTENTS]);
  }
  // This shows that crashes came before the first new row, and after many.
  expect([written[0], Math.max(...written) > 1_100]).toEqual([0, true]);
}, 120_000);

test('a copy that is given in the middle of it is one of the old store', async () => {
  const replica = await replicaWith(new MemoryDisk(), OLD);
  const copies = Array.from(replica.apply(restOf(replica, ENTRIES)[0]!), () => copyOf(replica, STORE));
  const other = await openOn(new MemoryDisk());
  await takeCopy(other, copies.at(-1)!);
  expect(stateOf(other)).toEqual(before);
  await applyAll(other, restOf(other, ENTRIES));
  expect([stateOf(other), stateOf(replica)]).toEqual([after, after]);
});

test.each([true, false])('an old command after it has no effect (restart in between: %s)', async (restarts) => {
  const entries = logOf(...COMMANDS, oldCommand(put('late'), deleteRange('a', 'b')));
  const disk = new MemoryDisk();
  const first = await replicaWith(disk, ENTRIES);
  const replica = restarts ? await openOn(disk) : first;
  await applyAll(replica, restOf(replica, entries));
  expect([stateOf(replica), contentsOf(replica)]).toMatchObject([{ next: entries.length, revision: 1_106 }, CONTENTS]);
});

test.each([
  ['memory', /the index of the store needs 1 MiB of memory/],
  ['space', /needs 1 MiB more on the disk/],
])('too little %s stops it before anything is written', async (lack, reason) => {
  const disk = new MemoryDisk();
  const replica = await replicaWith(disk, OLD);
  const { space } = disk;
  if (lack === 'memory') replica.indexBytesMax = 10_000;
  else disk.space = { left: 10_000, reserve: 0 };
  await applyAll(replica, restOf(replica, ENTRIES));
  expect([...replica.stopped()]).toEqual([
    { log: STORE, slot: OLD.length, isDamaged: false, reason: expect.stringMatching(reason) },
  ]);
  expect(countRows(disk, KINDS.store)).toBe(0);
  disk.space = space;
  expect(stateOf(await replicaWith(disk, ENTRIES))).toEqual(after);
});

test('an old store that lacks a row is not converted', async () => {
  const disk = new MemoryDisk();
  await replicaWith(disk, OLD);
  disk.damage((key, value) => (key[0] === KINDS.machine && Buffer.from(value).includes('first') ? undefined : value));
  expect([...(await replicaWith(disk, ENTRIES)).stopped()]).toMatchObject([{ slot: OLD.length, isDamaged: true }]);
});

test.each([true, false])('the old rows are swept afterwards (restart in between: %s)', async (restarts) => {
  const disk = new MemoryDisk();
  await sweepAll(await replicaWith(disk, OLD));
  expect(countRows(disk, KINDS.machine)).toBeGreaterThan(1_100);
  const first = await openOn(disk);
  await sweepAll(first);
  await applyAll(first, restOf(first, ENTRIES));
  await sweepAll(restarts ? await openOn(disk) : first);
  expect(countRows(disk, KINDS.machine)).toBe(0);
  const again = await openOn(disk);
  expect([stateOf(again), contentsOf(again)]).toEqual([after, CONTENTS]);
});

test.each(['memory', 'space'])(
  'of two stores that convert at once with %s for one, the second writes nothing',
  async (lack) => {
    const [disk, second] = [new MemoryDisk(), storeLog(2)];
    const replica = await replicaWith(disk, OLD);
    await applyAll(replica, restOf(replica, OLD, second));
    if (lack === 'memory') replica.indexBytesMax = 150_000;
    else disk.space = { left: 170_000, reserve: 0 };
    const both = [STORE, second].map((log) => replica.apply(restOf(replica, ENTRIES, log)[0]!));
    while (both.map((steps) => steps.next().done).includes(false));
    expect([...replica.stopped()]).toMatchObject([{ log: second, slot: OLD.length, isDamaged: false }]);
    expect(contentsOf(replica)).toEqual(CONTENTS);
  },
);

test('after a crash, it needs no space for what it has already written', async () => {
  const disk = new MemoryDisk();
  const pauses = [
    ...(await replicaWith(new MemoryDisk(), OLD)).apply(restOf(await replicaWith(disk, OLD), ENTRIES)[0]!),
  ];
  const replica = await openOn(disk);
  replica.apply(restOf(replica, ENTRIES)[0]!).take(pauses.length).toArray();
  await replica.save();
  disk.crash();
  disk.space = { left: 80_000, reserve: 0 };
  expect(stateOf(await replicaWith(disk, ENTRIES))).toEqual(after);
});

test('a restore that has reached its revision converts nothing', async () => {
  const disk = new MemoryDisk();
  const replica = await openMemoryReplica(disk, { identity: IDENTITY, upTo: { log: STORE, revision: 1_105 } });
  await applyAll(replica, restOf(replica, ENTRIES));
  expect(contentsOf(await openOn(disk))).toEqual(['a=second', 'b=b']);
});

test('a restore saves a large conversion in parts', async () => {
  const disk = new MemoryDisk();
  const large = Array.from({ length: 40 }, (_, at) => oldCommand(put(`large/${at}`, 'x'.repeat(1_000_000))));
  const replica = await replicaWith(disk, logOf(...large));
  const save = replica.save.bind(replica);
  const sizes: number[] = [];
  jest.spyOn(replica, 'save').mockImplementation(() => {
    sizes.push(replica.unsavedBytes);
    return save();
  });
  await skipRevisions(replica, new Map([[STORE, replica.progress(STORE)!.next]]));
  await replica.save();
  expect([replica.hasOldStore(STORE), contentsOf(replica).length]).toEqual([false, 40]);
  expect(Math.max(...sizes)).toBeLessThan(1.5 * UNSAVED_BYTES);
});

test('only the first check trusts what a load has read', async () => {
  const disk = new MemoryDisk();
  await replicaWith(disk, ENTRIES);
  const replica = await openOn(disk);
  atOnce(replica.check());
  atOnce(replica.loadStore(STORE));
  disk.damage((key, value) => (key[0] === KINDS.store && Buffer.from(value).includes('first') ? undefined : value));
  atOnce(replica.check());
  expect([...replica.stopped()]).toMatchObject([{ isDamaged: true }]);
});
