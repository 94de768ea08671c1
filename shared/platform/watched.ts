/**
 * Files that a process has open can be removed or replaced by others, and nothing says so: it goes on with a file that is gone when it ends.
 */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import type { Disk } from '../ports/disk.ts';
import { isThere } from './whole-file.ts';

const LOOK_MS = 250;

type OnGone = (reason: string) => void;

/** Calls `onGone` once, if the name leads to another file than now, or to none. Returns the function that ends this. */
export function watchFile(file: string, onGone: OnGone): () => void {
  const inodes = [[file, inodeOf(file)]] as const;
  return watch(() => inodes, onGone);
}

/**
 * The same for the files with this ending that are written through the returned disk, until they are removed through it. A file that was
 * replaced since it was opened cannot be renamed (ENOENT): the new name would not lead to what is written.
 * `small`: files that only the next start reads again. `onMissing` hears once of each that somebody else removes.
 */
export function watchDisk(
  disk: Disk,
  folder: string,
  ending: string,
  onGone: OnGone,
  small: { readonly names: RegExp; readonly onMissing: (file: string) => void },
): { readonly disk: Disk; readonly unwatch: () => void } {
  const inodes = new Map<string, number | undefined>();
  const watched: Disk = {
    list: () => disk.list(),
    syncFolder: () => disk.syncFolder(),
    freeBytes: disk.freeBytes,
    async open(name, mode) {
      const file = await disk.open(name, mode);
      const path = join(folder, name);
      if (mode !== 'read' || small.names.test(path)) inodes.set(path, inodeOf(path));
      return file;
    },
    async rename(from, to) {
      const path = join(folder, from);
      const inode = inodeOf(path);
      if (inodes.has(path) && inodes.get(path) !== inode)
        throw Object.assign(new Error(`ENOENT: ${goneText(path)}`), { code: 'ENOENT' });
      await disk.rename(from, to);
      inodes.delete(path);
      inodes.set(join(folder, to), inode);
    },
    remove(name) {
      inodes.delete(join(folder, name));
      return disk.remove(name);
    },
  };
  const look = (): [string, number | undefined][] => {
    for (const path of inodes.keys())
      if (small.names.test(path) && !isThere(path) && inodes.delete(path)) small.onMissing(path);
    return [...inodes].filter(([path]) => path.endsWith(ending));
  };
  return { disk: watched, unwatch: watch(look, onGone) };
}

/** Undefined where the file or its folder is missing. */
function inodeOf(file: string): number | undefined {
  return statSync(file, { throwIfNoEntry: false })?.ino;
}

function goneText(file: string): string {
  return `${file} was removed or replaced while it was open`;
}

function watch(inodes: () => readonly (readonly [string, number | undefined])[], onGone: OnGone): () => void {
  const gone = (): string | undefined => {
    try {
      return inodes().find(([file, inode]) => inode === undefined || inodeOf(file) !== inode)?.[0];
    } catch {
      // Nothing can be seen now: the folder may not be searched, for example.
      return undefined;
    }
  };
  const timer = setInterval(() => {
    const file = gone();
    if (file === undefined) return;
    clearInterval(timer);
    onGone(`${goneText(file)}: what this process writes would be lost at its end`);
  }, LOOK_MS);
  timer.unref();
  return () => {
    clearInterval(timer);
  };
}
