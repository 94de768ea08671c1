/** Small files that are there whole, or not at all, whatever happens to the power. */
import { closeSync, fsyncSync, lstatSync, openSync, renameSync, statSync, unlinkSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';

/** Whether something has this name. Throws if the system cannot tell, where `existsSync` would say no. */
export function isThere(path: string): boolean {
  return lstatSync(path, { throwIfNoEntry: false }) !== undefined;
}

/** The device and number of a file's inode; undefined if there is no file. A snapshot of a file system has the same numbers on another device. */
export function inodeOf(path: string): string | undefined {
  const found = statSync(path, { bigint: true, throwIfNoEntry: false });
  return found === undefined ? undefined : `${found.dev}:${found.ino}`;
}

/** Removes a file if it is there. In Node 20, `rmSync` reports ENOTDIR for a file that may not be removed. */
export function removeFile(path: string): void {
  try {
    unlinkSync(path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
  }
}

/** Writes a file that only its owner reads, in the place of the one that was there. It is on disk when this returns. */
export function writeWhole(file: string, text: string | Uint8Array): void {
  writeFileSync(`${file}.tmp`, text, { mode: 0o600, flush: true });
  renameSync(`${file}.tmp`, file);
  syncFolder(dirname(file));
}

/** Makes the names in a folder durable. */
export function syncFolder(path: string): void {
  const folder = openSync(path, 'r');
  try {
    fsyncSync(folder);
  } finally {
    closeSync(folder);
  }
}
