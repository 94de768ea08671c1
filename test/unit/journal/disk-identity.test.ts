import { crc32 } from 'node:zlib';
import { describe, expect, test } from '@jest/globals';
import { markBegun, openDiskIdentity, readDiskIdentity } from '#shared/journal/index.ts';
import { Prng } from '../../support/prng.ts';
import { MemoryDisk } from '../../../services/local/embedded/memory-disk.ts';
import { settled } from './support.ts';

const owner = { cluster: 'test', configuration: 'c1', role: 'acceptor', id: 1 };
const draw = (): string => 'a'.repeat(32);
const never = (): string => {
  throw new Error('a second disk id was drawn');
};
const NAMES = ['identity.json', 'identity.copy.json'];

describe('the disk identity of a data directory', () => {
  test('a disk id is drawn once, in the empty directory, and kept (R5)', async () => {
    const disk = new MemoryDisk();
    const identity = await openDiskIdentity(disk, owner, draw);
    expect(identity).toMatchObject({ ...owner, disk: 'a'.repeat(32), begun: false });
    expect(await openDiskIdentity(disk, owner, never)).toEqual(identity);
    await markBegun(disk, identity);
    expect(await openDiskIdentity(disk, owner, never)).toMatchObject({ begun: true });
    expect(await readDiskIdentity(disk)).toMatchObject({ begun: true, id: 1 });
  });

  test.each([
    [{ cluster: 'other' }, /belongs to cluster test, and this process is of cluster other/],
    [{ configuration: 'c2' }, /belongs to configuration c1.*c2/],
    [{ role: 'learner' }, /belongs to role acceptor.*learner/],
    [{ id: 2 }, /belongs to id 1.*id 2/],
  ])('the directory of another %j is refused and not changed', async (change, message) => {
    const disk = new MemoryDisk();
    await openDiskIdentity(disk, owner, draw);
    const before = NAMES.map((name) => [...disk.bytesOf(name)]);
    await expect(openDiskIdentity(disk, { ...owner, ...change }, never)).rejects.toMatchObject({
      code: 'FAILED_PRECONDITION',
      message: expect.stringMatching(message),
    });
    expect(NAMES.map((name) => [...disk.bytesOf(name)])).toEqual(before);
  });

  test('a folder with other files is refused by their name, one with a lock alone is not', async () => {
    const disk = new MemoryDisk();
    disk.put('lock.0123.sock', new Uint8Array(0));
    disk.put('photos.zip', new Uint8Array(3));
    await expect(openDiskIdentity(disk, owner, draw)).rejects.toThrow(/photos\.zip/);
    expect(await disk.list()).toEqual(['lock.0123.sock', 'photos.zip']);
    disk.drop('photos.zip');
    await openDiskIdentity(disk, owner, draw);
  });

  test('one damaged copy is written again from the other; two are refused', async () => {
    for (const name of NAMES) {
      const disk = new MemoryDisk();
      const identity = await openDiskIdentity(disk, owner, draw);
      const bytes = disk.bytesOf(name);
      const good = bytes.slice();
      for (let at = 0; at < bytes.length - 1; at++) {
        const damaged = disk.clone();
        damaged.bytesOf(name)[at] = (bytes[at] ?? 0) ^ 4;
        expect(await openDiskIdentity(damaged, owner, never)).toEqual(identity);
        expect(damaged.bytesOf(name)).toEqual(good);
      }
      for (const each of NAMES) disk.bytesOf(each).fill(0);
      await expect(openDiskIdentity(disk, owner, never)).rejects.toMatchObject({ code: 'DATA_LOSS' });
    }
  });

  test('a journal without a disk identity is not called foreign, and its acceptor is not sent to an empty directory', async () => {
    const refusal = (name: string): Promise<unknown> => {
      const disk = new MemoryDisk();
      disk.put(name, new Uint8Array(1));
      return openDiskIdentity(disk, owner, never);
    };
    await expect(refusal('0000000000.seg')).rejects.toThrow(/holds a journal.*keep the directory/);
    await expect(refusal('letter.txt')).rejects.toThrow(/holds letter.txt.*a directory of its own.*put them back/);
  });

  /** A disk with an identity, on which these files cannot be opened. */
  async function failing(code: string, ...names: string[]): Promise<MemoryDisk> {
    const disk = new MemoryDisk();
    await openDiskIdentity(disk, owner, draw);
    const open = disk.open.bind(disk);
    const bad = new Set(names);
    disk.open = (name, mode) =>
      bad.has(name) ? Promise.reject(Object.assign(new Error(code), { code })) : open(name, mode);
    return disk;
  }

  test('one copy that the disk cannot read does not stop a start; two do', async () => {
    const code = 'EIO';
    for (const name of NAMES)
      expect(await openDiskIdentity(await failing(code, name), owner, never)).toMatchObject(owner);
    await expect(openDiskIdentity(await failing(code, ...NAMES), owner, never)).rejects.toMatchObject({ code });
  });

  test('a damaged copy stays so while the disk is full, and the start says so and goes on', async () => {
    const disk = await failing('ENOSPC', 'identity.new');
    disk.put('identity.copy.json', new Uint8Array(3));
    let told = 0;
    const identity = await openDiskIdentity(disk, owner, never, () => told++);
    expect(identity).toMatchObject(owner);
    expect(told).toBe(1);
    // The control: what is new must be durable.
    await expect(markBegun(disk, identity)).rejects.toMatchObject({ code: 'ENOSPC' });
  });

  test.each([
    ['EDQUOT', 'goes on'],
    ['EIO', 'EIO'],
  ])('a start that cannot replace a damaged copy because of %s: %s', async (code, outcome) => {
    const disk = new MemoryDisk();
    await openDiskIdentity(disk, owner, draw);
    disk.put('identity.copy.json', new Uint8Array(3));
    disk.rename = () => Promise.reject(Object.assign(new Error(code), { code }));
    const said = await openDiskIdentity(disk, owner, never).then(
      () => 'goes on',
      (error: unknown) => (error as Error).message,
    );
    expect(said).toBe(outcome);
  });

  test('two copies that name different disks are refused', async () => {
    const disk = new MemoryDisk();
    await openDiskIdentity(disk, owner, draw);
    const other = new MemoryDisk();
    await openDiskIdentity(other, owner, () => 'b'.repeat(32));
    disk.put('identity.json', other.bytesOf('identity.json'));
    await expect(openDiskIdentity(disk, owner, never)).rejects.toThrow(/different disks/);
  });

  test('a newer format is refused with the way out', async () => {
    const disk = new MemoryDisk();
    await openDiskIdentity(disk, owner, draw);
    for (const name of NAMES) {
      const fields = JSON.parse(Buffer.from(disk.bytesOf(name)).toString()) as Record<string, unknown>;
      delete fields['check'];
      fields['format'] = 3;
      const check = crc32(JSON.stringify(fields)).toString(16).padStart(8, '0');
      disk.put(name, Buffer.from(JSON.stringify({ ...fields, check })));
    }
    await expect(openDiskIdentity(disk, owner, never)).rejects.toThrow(/format 3.*up to 2; start a newer one/);
  });

  test('a loss of power at any moment leaves the old disk identity or the new one', async () => {
    for (let dies = 0; dies < 30; dies++) {
      for (let seed = 0; seed < 8; seed++) {
        const disk = new MemoryDisk();
        disk.diesAt = dies;
        const told = { begun: false };
        void openDiskIdentity(disk, owner, draw)
          .then((identity) => markBegun(disk, identity))
          .then(() => (told.begun = true));
        await settled();
        const identity = await openDiskIdentity(disk.crash(new Prng(seed)), owner, draw);
        if (told.begun) expect(identity.begun).toBe(true);
        expect(identity.disk).toBe('a'.repeat(32));
      }
    }
  });
});
