/**
 * Goal: lmdb-js commits every transaction of a sound store. Method: a history in which it spoils its list of free pages, in a process of
 * its own, with the learner's options and without them.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from '@jest/globals';
import { FREE_PAGE_OPTIONS } from '#shared/replica/lmdb/data-file.ts';

const HISTORY = fileURLToPath(new URL('free-pages.mjs', import.meta.url));

function written(options: object): { status: number | null; stderr: string } {
  const folder = mkdtempSync(join(tmpdir(), 'synod-free-pages-'));
  try {
    return spawnSync(process.execPath, [HISTORY, folder, JSON.stringify(options)], { encoding: 'utf8' });
  } finally {
    rmSync(folder, { recursive: true });
  }
}

test('a store with many scattered free pages commits every transaction', () => {
  expect(written(FREE_PAGE_OPTIONS)).toMatchObject({ status: 0, stderr: '' });
});

test('negative control: with its defaults, lmdb-js lists a free page twice and fails a commit', () => {
  expect(written({}).stderr).toContain('bad/duplicate entries');
});
