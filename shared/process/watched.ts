/**
 * Detects that an open file was removed or replaced. Writes to such a file still succeed, but their data is lost, so
 * the process polls the inodes of its files and exits if one changes.
 */
import { join } from 'node:path';
import type { Disk } from '#shared/base/disk.ts';
import { everyBeat } from '#shared/base/ticker.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { backgroundClock } from './clock.ts';
import { inodeOf } from './files.ts';

type OnGone = (reason: string) => void;
type Inodes = readonly (readonly [path: string, inode: string | undefined])[];

/** Calls `onGone` once if the file is removed or replaced. Returns a function that stops watching. */
export function watchFile(file: string, onGone: OnGone): () => void {
  const inodes = [[file, inodeOf(file)]] as const;
  return watch(() => inodes, onGone);
}

/**
 * Wraps `disk` so that each file opened for writing whose name ends in `ending` is watched as with `watchFile`. Renames
 * and removals through the returned disk do not trigger `onGone`.
 */
export function watchDisk(
  disk: Disk,
  directory: string,
  ending: string,
  onGone: OnGone,
): { readonly disk: Disk; readonly unwatch: () => void } {
  const inodes = new Map<string, string | undefined>();
  const watched: Disk = {
    list: () => disk.list(),
    syncDirectory: () => disk.syncDirectory(),
    freeBytes: disk.freeBytes,
    async open(name, mode) {
      const file = await disk.open(name, mode);
      const path = join(directory, name);
      if (mode !== 'read') inodes.set(path, inodeOf(path));
      return file;
    },
    async rename(from, to) {
      const inode = inodes.get(join(directory, from));
      inodes.delete(join(directory, from));
      await disk.rename(from, to);
      inodes.set(join(directory, to), inode);
    },
    remove(name) {
      inodes.delete(join(directory, name));
      return disk.remove(name);
    },
  };
  return { disk: watched, unwatch: watch(() => [...inodes].filter(([path]) => path.endsWith(ending)), onGone) };
}

function watch(inodes: () => Inodes, onGone: OnGone): () => void {
  const gone = (): string | undefined => {
    try {
      return inodes().find(([file, inode]) => inode === undefined || inodeOf(file) !== inode)?.[0];
    } catch {
      // Ignore a failed stat. If the disk is broken, the next write reports it.
      return undefined;
    }
  };
  const stop = everyBeat(backgroundClock, DEFAULT_TIMING.tickMs, () => {
    const file = gone();
    if (file === undefined) return;
    stop();
    onGone(`${file} was removed or replaced while it was open`);
  });
  return stop;
}
