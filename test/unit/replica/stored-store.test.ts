/**
 * Goal: saves, copies and checks of a store describe the end of a command, and a store that is damaged or too large stops its log alone.
 * Method: replicas in memory, which crash at each pause of a long command.
 */
import { describe, expect, test } from '@jest/globals';
import { applyAll, MemoryDisk } from '../../../services/local/embedded/memory-replica.ts';
import { storeLog } from '#shared/kv/log.ts';
import { KIND, kindIn } from '#shared/kv/rows.ts';
import { atOnce } from '#shared/kv/steps.ts';
import { KINDS, PREFIX_BYTES } from '#shared/replica/keys.ts';
import {
  contentsOf,
  countRows,
  deleteRange,
  logOf,
  newCommand,
  openOn,
  put,
  puts,
  replicaWith,
  restOf,
  stateOf,
  STORE,
} from './store-support.ts';
import { copyOf, takeCopy } from './support.ts';

describe.each([
  ['many puts', [newCommand(put('a')), newCommand(...puts('b', 1_200))]],
  ['a large deletion', [newCommand(...puts('b', 1_200)), newCommand(put('a'), deleteRange('b', 'c'))]],
])('in the middle of a command with %s', (_, commands) => {
  const entries = logOf(...commands);
  const before = entries.slice(0, -1);

  test('a crash leaves nothing of it, and the next start applies it again', async () => {
    const control = new MemoryDisk();
    const earlier = await replicaWith(control, before);
    const [state, contents, rows] = [stateOf(earlier), contentsOf(earlier), countRows(control, KINDS.store)];
    const end = stateOf(await replicaWith(control, entries));
    const leftBehind: number[] = [];
    for (let pauses = 1; ; pauses++) {
      const disk = new MemoryDisk();
      const replica = await replicaWith(disk, before);
      if (replica.apply(restOf(replica, entries)[0]!).take(pauses).toArray().length < pauses) break;
      await replica.save();
      disk.crash();
      leftBehind.push(countRows(disk, KINDS.store) - rows);
      const again = await openOn(disk);
      expect([stateOf(again), contentsOf(again)]).toEqual([state, contents]);
      await again.close();
      expect(countRows(disk, KINDS.store)).toBe(rows);
      expect(stateOf(await replicaWith(disk, entries))).toEqual(end);
    }
    // This shows that events had reached the disk above the head.
    expect(Math.max(...leftBehind)).toBeGreaterThan(500);
  });

  test('a check finds no damage, and a copy has the state before it', async () => {
    const replica = await replicaWith(new MemoryDisk(), before);
    const [state, contents] = [stateOf(replica), contentsOf(replica)];
    const ends: unknown[] = [];
    for (const _pause of replica.apply(restOf(replica, entries)[0]!)) {
      if (ends.length % 2 === 1) await replica.save();
      atOnce(replica.check());
      const other = await openOn(new MemoryDisk());
      await takeCopy(other, copyOf(replica, STORE));
      expect([stateOf(other), contentsOf(other)]).toEqual([state, contents]);
      await applyAll(other, restOf(other, entries));
      ends.push(stateOf(other));
    }
    expect(ends.length).toBeGreaterThan(1);
    expect(ends).toEqual(new Array<unknown>(ends.length).fill(stateOf(replica)));
  });
});

describe.each([
  ['damaged', new Uint8Array(0)],
  ['missing', undefined],
])('a row of a store that is %s', (_, value) => {
  const entries = logOf(newCommand(...puts('a', 10)), newCommand(put('b')));

  test.each(['head', 'event'] as const)('stops the log at its load, until a copy replaces it: %s', async (kind) => {
    const disk = new MemoryDisk();
    await replicaWith(disk, entries.slice(0, -1));
    let found = 0;
    const isOfKind = (key: Uint8Array): boolean =>
      key[0] === KINDS.store && kindIn(key.subarray(PREFIX_BYTES)) === KIND[kind];
    disk.damage((key, sound) => (isOfKind(key) && found++ === 0 ? value : sound));
    const rows = countRows(disk, KINDS.store);
    await (await replicaWith(disk, entries)).close();
    // The other rows may be all that is left of the store.
    expect(countRows(disk, KINDS.store)).toBe(rows);

    const replica = await replicaWith(disk, entries);
    expect([...replica.stopped()]).toMatchObject([{ log: STORE, slot: 2, isDamaged: true }]);
    expect([replica.store(STORE), replica.progress(STORE)?.held]).toEqual([undefined, 0]);
    const sound = await replicaWith(new MemoryDisk(), entries);
    await takeCopy(replica, copyOf(sound, STORE));
    expect([stateOf(replica), contentsOf(replica)]).toEqual([stateOf(sound), contentsOf(sound)]);
  });
});

describe('a store whose index exceeds the memory for indexes', () => {
  const entries = logOf(newCommand(...puts('a', 20_000)), newCommand(put('b')));
  const SMALL = storeLog(2);
  const NEEDS = /needs [2-9] MiB of memory, which is [1-9] MiB more than this learner has left/;

  test('stops alone, says how much it needs, and goes on after a start with more', async () => {
    const disk = new MemoryDisk();
    for (const when of ['after the command', 'before the load']) {
      const replica = await openOn(disk);
      replica.indexBytesMax = 1_000_000;
      await applyAll(replica, [
        ...restOf(replica, logOf(newCommand(put('a'))), SMALL),
        ...restOf(replica, entries.slice(0, 2)),
      ]);
      await applyAll(replica, restOf(replica, entries));
      atOnce(replica.loadStore(SMALL));
      expect([when, ...replica.stopped()]).toEqual([
        when,
        { log: STORE, slot: 2, isDamaged: false, reason: expect.stringMatching(NEEDS) },
      ]);
      expect([replica.store(STORE), replica.store(SMALL)?.head.revision]).toEqual([undefined, 2]);
      await replica.close();
    }
    expect(stateOf(await replicaWith(disk, entries))).toEqual(stateOf(await replicaWith(new MemoryDisk(), entries)));
  });

  test('is taken as a copy, but not loaded', async () => {
    const replica = await openOn(new MemoryDisk());
    replica.indexBytesMax = 1_000_000;
    await takeCopy(replica, copyOf(await replicaWith(new MemoryDisk(), entries), STORE));
    atOnce(replica.loadStore(STORE));
    expect([...replica.stopped()]).toMatchObject([{ reason: expect.stringMatching(NEEDS) }]);
    expect([replica.store(STORE), replica.progress(STORE)?.held]).toEqual([undefined, 3]);
  });
});
