/** Goal: a process notices that its files are gone. Method: files in a directory of its own. */
import { copyFileSync, existsSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { openData } from '../../../services/acceptor/grpc/start.ts';
import type { Data } from '../../../services/acceptor/grpc/start.ts';
import type { Journal } from '#shared/journal/port.ts';
import { backgroundClock } from '#shared/process/clock.ts';
import { watchFile } from '#shared/process/watched.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { until } from '../../support/until.ts';
import { entry, open } from '../journal/support.ts';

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

describe('the directory of an acceptor', () => {
  let data: Data;
  let journal: Journal;
  let lost: string[];
  const clock = new ManualClock();
  const path = (name = ''): string => join(folder, 'data', name);
  const replace = (name: string): void => {
    copyFileSync(path(name), path('copy'));
    renameSync(path('copy'), path(name));
  };
  const looked = (): string[] => {
    clock.advance(1_000);
    return lost;
  };
  /** Three entries fill a segment. */
  const append = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++) journal.append(entry(journal.newest + 1, 3_500));
    await until(() => journal.synced === journal.newest || lost.length > 0);
  };
  const start = async (): Promise<void> => {
    data = await openData(path(), (reason) => lost.push(reason));
    ({ journal } = await open(data.disk, { onFatal: ({ message }) => lost.push(message) }));
  };
  const stop = (): Promise<void> => journal.close().finally(data.release);

  beforeEach(async () => {
    // Only the looks at the files stand still.
    jest.spyOn(backgroundClock, 'after').mockImplementation((ms, callback) => clock.after(ms, callback));
    lost = [];
    await start();
  });
  afterEach(async () => {
    await stop();
    jest.restoreAllMocks();
  });

  test.each(['began', 'found at its start'])('is lost when a segment that it %s is replaced by a copy', async (how) => {
    if (how !== 'began') await stop().then(start);
    expect(looked()).toEqual([]);
    replace('0000000000.seg');
    expect(looked()).toEqual([expect.stringContaining('0000000000.seg was removed or replaced')]);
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
});
