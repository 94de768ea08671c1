/**
 * A sparse copy of `data.mdb` has holes where its values have zeros. On a tmpfs, reading a hole of a mapped file takes a page; if there is
 * none, the process ends by SIGBUS. Holes alone are no reason to refuse a store, because those in free pages are never read. So another
 * process reads it first, which also fills the holes that matter.
 */
import { statfsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { SynodError } from '../../base/errors.ts';
import { fullText } from '../disk-error.ts';
import { hasSpace } from './rows.ts';

/** The type that `statfs` gives for a tmpfs. */
const TMPFS = 0x01021994;
/** The unit of `blocks` in the status of a file. */
const BLOCK_BYTES = 512;

/** Whether reading the store may take more space than there is. */
export function lacksSpaceForHoles(folder: string): boolean {
  const holes = holesIn(folder);
  return holes > 0 && !hasSpace(folder, holes) && statfsSync(folder).type === TMPFS;
}

/** Throws RESOURCE_EXHAUSTED if a process that read the store has ended for want of space. `how`: its signal, or a text that ends with it. */
export function requireSpaceToRead(folder: string, how: string | null | undefined): void {
  if (how?.endsWith('SIGBUS') !== true || hasSpace(folder, 0)) return;
  const holes = holesIn(folder) > 0 ? 'data.mdb has holes, which take space when they are read, and ' : '';
  throw new SynodError('RESOURCE_EXHAUSTED', `the learner's store cannot be read: ${holes}${fullText(folder)}`);
}

/** Bytes of the store's file that have no blocks. */
function holesIn(folder: string): number {
  try {
    const { size, blocks } = statSync(join(folder, 'data.mdb'));
    return size - blocks * BLOCK_BYTES;
  } catch {
    // There is no store yet, or opening it will say what is wrong.
    return 0;
  }
}
