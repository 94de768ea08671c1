/**
 * LMDB creates `lock.mdb` as a sparse file and maps it into memory. On a full disk, the first use of an unallocated
 * page crashes the process, so this module allocates the file in advance.
 */
import { closeSync, constants, existsSync, openSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { giveToOwner } from '#shared/process/files.ts';

const FILE = 'lock.mdb';
/** The size that LMDB gives the lock file for 126 readers. */
const BYTES = 8_272;
const BLOCK_BYTES = 512;

/** Returns the bytes allocated to the lock file on disk, or 0 if it is missing. */
export function lockFileBytes(directory: string): number {
  const file = join(directory, FILE);
  return existsSync(file) ? statSync(file).blocks * BLOCK_BYTES : 0;
}

/**
 * Runs `open`, and gives a lock file that it creates to the owner of `data.mdb`. LMDB creates the file even for a
 * reader, and a file owned by root would lock the learner out.
 */
export function keepingOwner<T>(directory: string, open: () => T): T {
  const file = join(directory, FILE);
  if (existsSync(file)) return open();
  const owner = statSync(join(directory, 'data.mdb'));
  try {
    return open();
  } finally {
    giveToOwner(file, owner);
  }
}

/**
 * Allocates all blocks of the lock file, if possible. Call this before LMDB opens it, because closing any descriptor of
 * a file drops the process's locks on that file.
 */
export function fillLockFile(directory: string): void {
  if (lockFileBytes(directory) >= BYTES) return;
  const file = join(directory, FILE);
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
    // Ignore the error: a learner must be able to start on a full disk, and the file's first page has room for about 60
    // readers. LMDB reports any other problem with the file.
  }
}
