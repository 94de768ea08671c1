/** Goal: a process notices that its files are gone. Method: files in a folder of its own. */
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { openData } from '../../../services/acceptor/acceptor.ts';
import type { Data } from '../../../services/acceptor/acceptor.ts';
import { removePart } from '../../../shared/journal/parts.ts';
import { writeSmallFile } from '../../../shared/journal/small-file.ts';
import type { Journal } from '../../../shared/ports/journal.ts';
import { watchFile } from '../../../shared/platform/watched.ts';
import { until } from '../../support/until.ts';
import { entry, open, positions, range, SEGMENT } from '../journal/support.ts';

let folder: string;
let file: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'synod-watched-'));
  file = join(folder, 'data.mdb');
  writeFileSync(file, 'x');
});
afterEach(() => {
  rmSync(folder, { recursive: true, force: true });
});

test.each([
  [
    'removed',
    () => {
      rmSync(file);
    },
  ],
  [
    'replaced by a copy',
    () => {
      copyFileSync(file, `${file}.old`);
      renameSync(`${file}.old`, file);
    },
  ],
])('a file that is %s', async (_, change) => {
  const gone: string[] = [];
  const unwatch = watchFile(file, (reason) => gone.push(reason));
  // The control: what is written to it is no reason.
  writeFileSync(file, 'more');
  change();
  await until(() => gone.length > 0);
  expect(gone).toEqual([expect.stringContaining('was removed or replaced while it was open')]);
  unwatch();
});

// On Linux, the roots of these two file systems have the same inode number, as a file and its copy in a snapshot have.
const TWINS = ['/proc', '/sys'];
const withTwins = TWINS.every((path) => statSync(path, { throwIfNoEntry: false })?.ino === 1) ? test : test.skip;
withTwins('a file that is replaced by one with the same inode number on another device', async () => {
  const leadTo = (target = ''): void => {
    unlinkSync(file);
    symlinkSync(target, file);
  };
  const gone: string[] = [];
  leadTo(TWINS[0]);
  const unwatch = watchFile(file, (reason) => gone.push(reason));
  leadTo(TWINS[1]);
  await until(() => gone.length > 0);
  expect(gone).toEqual([expect.stringContaining('was removed or replaced')]);
  unwatch();
});

describe('the folder of an acceptor', () => {
  let data: Data;
  let journal: Journal;
  let lost: string[];
  const error = jest.fn();
  const path = (name = ''): string => join(folder, 'data', name);
  const replace = (name: string): void => {
    copyFileSync(path(name), path('copy'));
    renameSync(path('copy'), path(name));
  };
  const looked = (): string[] => {
    jest.advanceTimersByTime(250);
    return lost;
  };
  /** Three entries fill a segment. */
  const append = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++) journal.append(entry(journal.newest + 1, 3_500));
    await until(() => journal.synced === journal.newest || lost.length > 0);
  };
  const start = async (): Promise<void> => {
    data = await openData(path(), (reason) => lost.push(reason), { error });
    ({ journal } = await open(data.disk, { onFatal: ({ message }) => lost.push(message) }));
  };
  const stop = (): Promise<void> => journal.close().finally(data.release);

  beforeEach(async () => {
    // Only the looks at the files stand still.
    jest.useFakeTimers({
      doNotFake: ['setTimeout', 'clearTimeout', 'setImmediate', 'nextTick', 'performance', 'Date'],
    });
    lost = [];
    await start();
  });
  afterEach(async () => {
    await stop();
    jest.useRealTimers();
  });

  test.each(['began', 'found at its start'])('is lost when a segment that it %s is replaced by a copy', async (how) => {
    if (how !== 'began') await stop().then(start);
    expect(looked()).toEqual([]);
    replace('0000000000.seg');
    expect(looked()).toEqual([expect.stringContaining('0000000000.seg was removed or replaced')]);
  });

  describe('with a small file that somebody removes', () => {
    const write = (name: string, byte = 1): Promise<void> => writeSmallFile(data.disk, name, Uint8Array.of(byte));
    const lookedOften = (): string[] => [looked(), looked(), looked()].flat();
    const said = (): unknown[] => error.mock.calls.map(([, text]) => text);
    beforeEach(() => {
      error.mockClear();
    });

    test.each(['configurations', 'identity.json', 'identity.copy.json', 'roster', 'configuration-2.roster'])(
      'gets the latest %s back each time, and says so',
      async (name) => {
        for (const byte of [1, 2]) {
          await write(name, byte);
          const bytes = readFileSync(path(name));
          rmSync(path(name));
          expect([lookedOften(), readFileSync(path(name))]).toEqual([[], bytes]);
        }
        expect(said()).toEqual([expect.stringContaining('written again'), expect.stringContaining('written again')]);
      },
    );

    test('gets back one that it has only read', async () => {
      writeFileSync(path('configurations'), 'found');
      await (await data.disk.open('configurations', 'read')).close();
      rmSync(path('configurations'));
      expect([lookedOften(), readFileSync(path('configurations'), 'utf8')]).toEqual([[], 'found']);
    });

    test('lets the files of a journal go that it was told to forget, and no others', async () => {
      const names = ['configuration-2.roster', 'configuration-2.0000000001.seg'];
      for (const name of [...names, 'configuration-20.roster']) await write(name);
      data.disk.forget?.('configuration-2.');
      for (const name of [...names, 'configuration-20.roster']) rmSync(path(name));
      expect(lookedOften()).toEqual([]);
      expect([...names, 'configuration-20.roster'].map((name) => existsSync(path(name)))).toEqual([false, false, true]);
    });

    test('does not get back one that it has removed itself', async () => {
      await write('configurations');
      await data.disk.remove('configurations');
      expect([lookedOften(), existsSync(path('configurations')), said()]).toEqual([[], false, []]);
    });

    test('does not get back the roster of a journal that it has deleted meanwhile', async () => {
      await write('configuration-2.roster');
      rmSync(path('configuration-2.roster'));
      await removePart(data.disk, 2);
      expect([lookedOften(), existsSync(path('configuration-2.roster'))]).toEqual([[], false]);
    });

    test('does not get the old one back while a new one takes its name', async () => {
      await write('configurations');
      writeFileSync(path('draft'), 'new');
      const renaming = data.disk.rename('draft', 'configurations');
      // The rename runs in another thread, and this one has not heard of its end.
      while (existsSync(path('draft')));
      rmSync(path('configurations'));
      expect([lookedOften(), existsSync(path('configurations'))]).toEqual([[], false]);
      await renaming;
      expect([lookedOften(), readFileSync(path('configurations'), 'utf8')]).toEqual([[], 'new']);
    });

    test('still gets the old one back after a new one has failed to take its name', async () => {
      await write('configurations');
      await expect(data.disk.rename('missing', 'configurations')).rejects.toThrow('ENOENT');
      rmSync(path('configurations'));
      lookedOften();
      expect(existsSync(path('configurations'))).toBe(true);
    });

    test.each(['removed', 'replaced by a copy'])('gets nothing back if a segment is %s next', async (how) => {
      await write('configurations');
      rmSync(path('configurations'));
      expect(looked()).toEqual([]);
      if (how === 'removed') rmSync(path('0000000000.seg'));
      else replace('0000000000.seg');
      expect([lookedOften().length > 0, existsSync(path('configurations'))]).toEqual([true, false]);
    });

    test('gets nothing back if it has no segment that shows whose folder it is', async () => {
      const spare = await openData(join(folder, 'spare'), undefined, { error });
      await writeSmallFile(spare.disk, 'configurations', Uint8Array.of(1));
      const removed = join(folder, 'spare', 'configurations');
      rmSync(removed);
      lookedOften();
      await spare.release();
      expect([existsSync(removed), said()]).toEqual([false, [expect.stringContaining('Put the same file back')]]);
    });

    test('goes on if it cannot be written, and says so once', async () => {
      await write('configurations');
      mkdirSync(path('configurations.tmp'));
      rmSync(path('configurations'));
      expect([lookedOften(), said()]).toEqual([[], [expect.stringContaining('Put the same file back')]]);
    });
  });

  test('is lost when it is taken away as a whole', async () => {
    await until(() => existsSync(path('0000000001.tmp')));
    renameSync(path(), join(folder, 'elsewhere'));
    expect(looked()).toContainEqual(expect.stringContaining('0000000000.seg was removed or replaced'));
  });

  test('is not lost when the journal begins and trims segments', async () => {
    await append(10);
    expect(looked()).toEqual([]);
    await journal.trim(10);
    expect([existsSync(path('0000000000.seg')), looked()]).toEqual([false, []]);
  });

  test.each(['removed', 'replaced by a copy'])('loses nothing when the next segment is %s', async (how) => {
    const next = '0000000001.tmp';
    await until(() => statSync(path(next), { throwIfNoEntry: false })?.size === SEGMENT);
    if (how === 'removed') rmSync(path(next));
    else replace(next);
    await append(10);
    expect(looked()).toEqual([]);
    await stop().then(start);
    expect(await positions(journal)).toEqual(range(0, 10));
  });
});
