/** LMDB maps `lock.mdb` into memory without writing it. On a full disk, the first use of a page that has no block ends the process. */
import { closeSync, constants, existsSync, openSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { giveToOwner } from '../../process/files.ts';

const FILE = 'lock.mdb';
/** The size that LMDB gives it for 126 readers. */
const BYTES = 8_272;
const BLOCK_BYTES = 512;

/** The bytes that the file has on disk; 0 if it is missing. */
export function lockFileBytes(folder: string): number {
  const file = join(folder, FILE);
  return existsSync(file) ? statSync(file).blocks * BLOCK_BYTES : 0;
}

/** Runs `open`. LMDB makes a missing lock file also for a reader, who may be root; it then goes to the owner of `data.mdb`. */
export function keepingOwner<T>(folder: string, open: () => T): T {
  const file = join(folder, FILE);
  if (existsSync(file)) return open();
  const owner = statSync(join(folder, 'data.mdb'));
  try {
    return open();
  } finally {
    giveToOwner(file, owner);
  }
}

/** Gives the file all its blocks, if it can. Call it before the store is opened: closing a file drops the locks that a process has on it. */
export function fillLockFile(folder: string): void {
  if (lockFileBytes(folder) >= BYTES) return;
  const file = join(folder, FILE);
  try {
    const bytes = Buffer.alloc(BYTES);
    if (existsSync(file)) readFileSync(file).copy(bytes);
    const fd = openSync(file, constants.O_WRONLY | constants.O_CREAT, 0o600);
    try {
      writeFileSync(fd, bytes);
    } finally {
      closeSync(fd);
    }
  } catch {
    // A start needs no free space, and the first page has room for about 60 readers. LMDB reports whatever else is wrong with the file.
  }
}
