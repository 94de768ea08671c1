/** Goal: what stands in place of a file of a role's folder is named, and nothing waits for it. Method: a folder and a pipe on disk. */
import { execFileSync, spawnSync } from 'node:child_process';
import { chmodSync, mkdirSync, mkdtempSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { openFolderOf } from '../../../services/acceptor/restore.ts';
import { readSmallFile, writeSmallFile } from '../../../shared/journal/small-file.ts';
import type { ConfigurationState } from '../../../shared/paxos/membership/successor.ts';
import { folderError } from '../../../shared/platform/disk-error.ts';
import { openFolder } from '../../../shared/platform/disk.ts';
import { holdsData, makeFolder } from '../../../shared/platform/make-folder.ts';
import { isIrreplaceable, isThere } from '../../../shared/platform/whole-file.ts';
import type { Disk } from '../../../shared/ports/disk.ts';

const folder = mkdtempSync(join(tmpdir(), 'synod-disk-'));
let disk: Disk;
beforeAll(async () => {
  mkdirSync(join(folder, 'folder'));
  execFileSync('mkfifo', [join(folder, 'pipe')]);
  symlinkSync(join(folder, 'nowhere'), join(folder, 'link'));
  writeFileSync(join(folder, 'file'), 'x');
  disk = await openFolder(folder);
});
afterAll(() => {
  rmSync(folder, { recursive: true });
});

test.each(['folder', 'pipe', 'link'])(
  'a %s in place of a file is refused by its name, to be read and to be written',
  async (name) => {
    for (const mode of ['read', 'write', 'create'] as const)
      await expect(disk.open(name, mode)).rejects.toMatchObject({
        code: 'FAILED_PRECONDITION',
        message: expect.stringContaining(`${join(folder, name)} is not a file`) as unknown,
      });
  },
);

test('a broken link in place of the draft of a small file is replaced, and a folder is moved aside', async () => {
  for (const target of ['nowhere', 'small.new', 'file/x']) {
    rmSync(join(folder, 'small.new'), { force: true });
    symlinkSync(target, join(folder, 'small.new'));
    await writeSmallFile(disk, 'small', Uint8Array.of(7));
  }
  expect(await readSmallFile(disk, 'small', (record) => [...record])).toEqual([7]);
  mkdirSync(join(folder, 'other.new'));
  writeFileSync(join(folder, 'other.new', 'kept'), 'x');
  await writeSmallFile(disk, 'other', Uint8Array.of(8));
  expect(await readSmallFile(disk, 'other', (record) => [...record])).toEqual([8]);
  const moved = (await disk.list()).filter((name) => name.startsWith('other.new.moved-'));
  expect(moved.map((name) => isThere(join(folder, name, 'kept')))).toEqual([true]);
});

test('a folder with the name that a new file is to get is moved aside', async () => {
  mkdirSync(join(folder, 'next'));
  await writeSmallFile(disk, 'next', Uint8Array.of(9));
  expect(await readSmallFile(disk, 'next', (record) => [...record])).toEqual([9]);
  expect((await disk.list()).filter((name) => name.startsWith('next.moved-'))).toHaveLength(1);
});

const SIZES = { segmentBytes: 2 ** 20, bytesMax: 2 ** 24, reserveBytes: 2 ** 21 };
const OPTIONS = { cluster: 'c'.repeat(32), configuration: '0'.repeat(16), id: 1, ...SIZES, machine: {} };
const PORTS = { newId: () => 'd'.repeat(32), newKey: () => 'key', onOpened: jest.fn(), onJournalFailed: jest.fn() };

describe.each(['roster', '0000000000.seg', '0000000001.seg'])('a folder named configuration-2.%s', (name) => {
  /** Opens the journal of configuration 2 in a new data folder that has that folder, and perhaps a small file of Synod. */
  async function opened(journals: ConfigurationState['journals'], file?: string): Promise<void> {
    const path = mkdtempSync(join(folder, 'acceptor-'));
    const own = await openFolder(path);
    try {
      const acceptor = await openFolderOf(own, OPTIONS, PORTS);
      mkdirSync(join(path, `configuration-2.${name}`));
      if (file !== undefined) await writeSmallFile(own, `configuration-2.${file}`, Uint8Array.of(1));
      await acceptor.save({ ...acceptor.state, journals });
      await (await acceptor.open(2, true)).journal.close();
    } finally {
      await own.close();
    }
  }

  test('does not keep an acceptor from making that journal', async () => {
    await expect(opened([])).resolves.toBeUndefined();
  });

  if (name === '0000000000.seg')
    test('is refused if a roster shows that the journal was used, although it is not listed', async () => {
      await expect(opened([], 'roster')).rejects.toThrow(name);
    });
  else
    test('does not keep it from making a damaged reserve anew', async () => {
      await expect(opened([], '0000000000.seg')).resolves.toBeUndefined();
    });

  test('is refused if that journal is in use (negative control)', async () => {
    await expect(opened([{ number: 2, isComplete: true }])).rejects.toThrow(name);
  });
});

test('the files of a refused journal are forgotten after they were last looked at', async () => {
  const path = mkdtempSync(join(folder, 'acceptor-'));
  const own = await openFolder(path);
  const calls: string[] = [];
  const open = own.open.bind(own);
  own.open = (name, mode) => (calls.push(`open ${name}`), open(name, mode));
  const acceptor = await openFolderOf(
    Object.assign(own, { forget: (prefix: string) => void calls.push(prefix) }),
    OPTIONS,
    PORTS,
  );
  writeFileSync(join(path, 'configuration-2.roster'), 'junk!');
  await expect(acceptor.open(2, true)).rejects.toThrow('configuration-2.roster');
  await own.close();
  expect(calls.at(-1)).toBe('configuration-2.');
});

test('a name that the system cannot look up is not taken for missing', () => {
  expect([isThere(join(folder, 'file')), isThere(join(folder, 'nowhere'))]).toEqual([true, false]);
  symlinkSync('loop', join(folder, 'loop'));
  expect(() => isThere(join(folder, 'loop', 'x'))).toThrow('ELOOP');
  expect(() => holdsData(join(folder, 'loop'))).toThrow('ELOOP');
});

// Without privileges, or a file system that has attributes, only the control runs.
test.each([
  ['immutable', 'i'],
  ['append-only', 'a'],
])('a file that the system has made %s cannot be replaced, but one that is only read-only can', (what, attribute) => {
  const file = join(folder, `an ${what} file`);
  writeFileSync(file, '', { mode: 0o400 });
  expect(isIrreplaceable(file)).toBe(false);
  chmodSync(file, 0o600);
  const isMade = spawnSync('chattr', [`+${attribute}`, file]).status === 0;
  const found = isIrreplaceable(file);
  spawnSync('chattr', [`-${attribute}`, file]);
  rmSync(file);
  expect(found).toBe(isMade);
});

describe('the check whether a file can be replaced, in a process with other rights', () => {
  const code = new URL('../../../dist/shared/platform/whole-file.js', import.meta.url).href;
  const script = `import { isIrreplaceable } from ${JSON.stringify(code)}; console.log(isIrreplaceable(process.argv[1]))`;
  const file = join(folder, 'asked for');
  /** What the check says under this command; empty where the system does not allow the command. */
  const under = (command: string, ...rest: string[]): string => {
    const asking = [process.execPath, '--input-type=module', '--eval', script, file];
    const { status, stdout } = spawnSync(command, [...rest, ...asking], { encoding: 'utf8' });
    return status === 0 ? stdout.trim() : '';
  };
  const chattr = (change: string): boolean => spawnSync('chattr', [change, file]).status === 0;
  // Without this capability, modes bind root as they bind anybody.
  const boundByModes = (): string => under('setpriv', '--bounding-set=-dac_override');
  const mountedOn = (target: string): string =>
    under('unshare', '--map-root-user', '--mount', 'sh', '-c', 'mount --bind "$0" "$0" && exec "$@"', target);
  writeFileSync(file, '', { mode: 0o400 });

  const withAttributes = chattr('+a') && chattr('-a') && boundByModes() !== '' ? test : test.skip;
  withAttributes('finds a read-only file replaceable, unless it is also append-only', () => {
    const before = boundByModes();
    chattr('+a');
    const after = boundByModes();
    chattr('-a');
    expect([before, after]).toEqual(['false', 'true']);
  });

  const withMounts = mountedOn(folder) === '' ? test.skip : test;
  withMounts('finds a file irreplaceable if it is a mount point, but not if its folder is one', () => {
    expect([mountedOn(file), mountedOn(folder)]).toEqual(['true', 'false']);
  });
});

test('a file is opened', async () => {
  const file = await disk.open('file', 'write');
  expect(await file.size()).toBe(1);
  await file.close();
});

test('a folder is made with those above it, for its owner alone', () => {
  const [above, inner] = [join(folder, 'made'), join(folder, 'made', 'inner')];
  expect(makeFolder(inner)).toEqual([above, inner]);
  expect([above, inner].map((path) => statSync(path).mode & 0o777)).toEqual([0o700, 0o700]);
  expect(makeFolder(inner)).toEqual([]);
  expect(() => makeFolder(join(folder, 'file', 'x'))).toThrow(/ENOTDIR/);
});

test('a data folder where the system makes none is refused, and not tried for ever', async () => {
  await expect(openFolder('/proc/synod/data')).rejects.toMatchObject({
    code: 'FAILED_PRECONDITION',
    message: expect.stringContaining('the data folder /proc/synod/data cannot be made') as unknown,
  });
});

test('a shortage lets another start try again, and a folder that cannot be used does not', () => {
  const codeOf = (code: string): string => folderError('x', Object.assign(new Error(code), { code }), folder).code;
  expect(['ENOSPC', 'EMFILE', 'EROFS', 'EIO', 'EACCES', 'ENOTDIR'].map(codeOf)).toEqual([
    'RESOURCE_EXHAUSTED',
    'RESOURCE_EXHAUSTED',
    'UNAVAILABLE',
    'UNAVAILABLE',
    'FAILED_PRECONDITION',
    'FAILED_PRECONDITION',
  ]);
});
