// Goal: a journal that fills can be trimmed, whatever the process that uses it went through. Method: a disk in memory; after each
// step the owner needs nothing any more below where it is told that something pins the journal.
import { describe, expect, test } from '@jest/globals';
import { Prng } from '../../support/prng.ts';
import { MemoryDisk } from '../../../services/local/embedded/memory-disk.ts';
import { appendSynced, open, positions, range, SEGMENT, settled } from './support.ts';

describe('a journal that fills', () => {
  test('is trimmed although its process always died before a segment was full', async () => {
    let disk = new MemoryDisk();
    const head = (): Uint8Array[] => [new Uint8Array(8)];
    for (let start = 0; start < 8; start++) {
      const { journal } = await open(disk, { head });
      // The room for the next segment is there before anything comes.
      await settled();
      await appendSynced(journal, 3, 2_000);
      disk = disk.crash(new Prng(start));
    }
    const { journal, heads } = await open(disk, { head });
    expect(heads).toHaveLength(0);
    expect(journal.pinnedBelow).toBeGreaterThan(0);
    await journal.trim(journal.newest + 1);
    expect(journal.first).toBeGreaterThan(12);
    expect(await positions(journal, journal.first)).toEqual(range(journal.first, 24));
    // What stands before the new beginning is in its head.
    disk = disk.crash(new Prng(9));
    expect((await open(disk, { head })).heads).toHaveLength(1);
  });

  test('gives the rest of a segment back that it left early', async () => {
    let disk = new MemoryDisk();
    const first = await open(disk);
    await settled();
    await appendSynced(first.journal, 1, 2_000);
    disk = disk.kill();
    const { journal } = await open(disk);
    await settled();
    await appendSynced(journal, 1, 2_000);
    // The last write, written again into a segment of its own, and the entry, behind a head: two short files and two whole ones.
    const sizes = [...disk.durableNames()].map((name) => disk.durableOf(name)?.length ?? 0);
    expect(sizes.filter((size) => size < SEGMENT)).toHaveLength(2);
    expect(await positions(journal)).toEqual([0, 1]);
  });

  test('says where a quarter of it ends in bytes, not in entries', async () => {
    const { journal } = await open(new MemoryDisk());
    // One segment of many small entries, then segments of a few large ones.
    for (let record = 0; record < 15; record++) await appendSynced(journal, 15, 8);
    const small = journal.newest + 1;
    for (let i = 0; i < 20; i++) await appendSynced(journal, 1, 4_000);
    expect(small).toBeGreaterThan((journal.newest + 1) / 4);
    await journal.trim(journal.pinnedBelow);
    expect(journal.first).toBeGreaterThanOrEqual(small);
  });
});

describe('a journal that is opened with smaller settings', () => {
  const small = { segmentBytes: SEGMENT, bytesMax: 4 * SEGMENT, reserveBytes: 2 * SEGMENT };

  async function written(entries: number): Promise<MemoryDisk> {
    const disk = new MemoryDisk();
    const { journal } = await open(disk, { segmentBytes: 16 * SEGMENT, reserveBytes: 16 * SEGMENT });
    await settled();
    for (let i = 0; i < entries; i++) await appendSynced(journal, 1, 2_000);
    await journal.close();
    return disk.kill();
  }

  test('counts what is in it, not what was once set aside for it', async () => {
    const { journal } = await open(await written(2), small);
    await settled();
    expect(journal.hasRoom).toBe(true);
    await appendSynced(journal, 1, 1_000);
    expect(await positions(journal)).toEqual([0, 1, 2]);
  });

  test('takes entries again after a trim, although it was above the new limit', async () => {
    const { journal } = await open(await written(60), small);
    await settled();
    expect(journal.hasRoom).toBe(false);
    // What its owner does while there is no room; no entry comes.
    journal.seekRoom();
    await settled();
    await journal.trim(journal.newest + 1);
    expect(journal.hasRoom).toBe(true);
    await appendSynced(journal, 3, 1_000);
    expect(await positions(journal, 60)).toEqual([60, 61, 62]);
  });
});
