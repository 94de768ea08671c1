/** Folders that people name. */
import { existsSync, mkdirSync, readdirSync, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { isNoMatter } from '../base/no-matter.ts';

/**
 * Makes a folder, after those above it that are missing, and returns what it made, uppermost first. Throws the error of the system. Node's
 * own `recursive` never ends where the system refuses a folder with ENOENT, as in /proc.
 */
export function makeFolder(path: string, mode = 0o700): readonly string[] {
  const folder = resolve(path);
  if (isFolder(folder)) return [];
  const above = dirname(folder);
  const made = existsSync(above) ? [] : makeFolder(above, mode);
  try {
    mkdirSync(folder, { mode });
  } catch (error) {
    // Another process may have made it meanwhile.
    if (!isFolder(folder)) throw error;
    return made;
  }
  return [...made, folder];
}

function isFolder(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;
}

/** Whether the folder of a member is there, and holds more than a lock and what systems leave in folders. Throws the errors of the system. */
export function holdsData(folder: string): boolean {
  return (
    statSync(folder, { throwIfNoEntry: false }) !== undefined &&
    readdirSync(folder).some((name) => !isNoMatter(name) && !name.startsWith('lock.'))
  );
}
