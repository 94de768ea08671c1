/** Small files that are there whole, or not at all, whatever happens to the power. */
import { closeSync, fsyncSync, openSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { SynodError } from '../base/errors.ts';

/** Throws FAILED_PRECONDITION for what is not a file: a pipe would be waited for, and the whole process with it. */
export function readWhole(file: string): Buffer {
  if (statSync(file).isFile()) return readFileSync(file);
  throw noFile(file);
}

export function noFile(path: string): SynodError {
  return new SynodError(
    'FAILED_PRECONDITION',
    `${path} is not a file: a folder, a pipe or a device has its name. Move it away, and bring the file back if there was one`,
  );
}

/** Writes a file that only its owner reads, in the place of the one that was there. It is on disk when this returns. */
export function writeWhole(file: string, text: string): void {
  // What has this name may be a pipe, or readable by others.
  rmSync(`${file}.tmp`, { force: true });
  writeFileSync(`${file}.tmp`, text, { mode: 0o600, flush: true });
  renameSync(`${file}.tmp`, file);
  const folder = openSync(dirname(file), 'r');
  try {
    fsyncSync(folder);
  } finally {
    closeSync(folder);
  }
}
