/**
 * Zeros behind the last page of a store's file. To remove rows, LMDB must write pages first, and other programs can take every free byte
 * of the disk. They cannot take these. LMDB never reads behind its last page, and writes its next pages there.
 */
import { closeSync, constants, openSync, statSync, writeSync } from 'node:fs';
import { join } from 'node:path';

/** The least that is kept. The tail grows by as much, so that not every transaction has to write to it. */
export const TAIL_BYTES = 256 * 1024;
/** The unit of `blocks` in the status of a file. */
const BLOCK_BYTES = 512;

/** Bytes behind `end` that the store's file has on the disk. A copy of the file may have a hole there, which does not count. */
export function tailOf(folder: string, end: number): number {
  const { size = 0, blocks = 0 } = statSync(join(folder, 'data.mdb'), { throwIfNoEntry: false }) ?? {};
  return Math.max(0, Math.min(size, blocks * BLOCK_BYTES) - end);
}

/** Makes the tail longer if it is short. `end`: of the last page, in bytes. Throws the errors of the system. */
export function keepTail(folder: string, end: number): void {
  const file = join(folder, 'data.mdb');
  const { size } = statSync(file);
  if (size >= end + TAIL_BYTES) return;
  // The system appends in one step, so this cannot hit a page that LMDB writes meanwhile.
  const fd = openSync(file, constants.O_WRONLY | constants.O_APPEND | constants.O_NONBLOCK);
  try {
    writeSync(fd, Buffer.alloc(end + 2 * TAIL_BYTES - size));
  } finally {
    closeSync(fd);
  }
}
