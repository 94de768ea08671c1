/**
 * Files that a process has open can be removed or replaced by others, and nothing says so: it goes on with a file that is gone when it ends.
 */
import { join } from 'node:path';
import { messageOf } from '../base/errors.ts';
import type { Disk } from '../ports/disk.ts';
import { inodeOf, isThere, readWhole, writeWhole } from './whole-file.ts';

const LOOK_MS = 250;

type OnGone = (reason: string) => void;
type Inodes = readonly (readonly [string, string | undefined])[];

/** Calls `onGone` once, if the name leads to another file than now, or to none. Returns the function that ends this. */
export function watchFile(file: string, onGone: OnGone): () => void {
  const inodes = [[file, inodeOf(file)]] as const;
  return watch(() => inodes, onGone);
}

/**
 * The same for the files with this ending that are written through the returned disk, until they are removed through it. A file that was
 * replaced since it was opened cannot be renamed (ENOENT): the new name would not lead to what is written.
 * `small`: files that only the next start reads again. One that somebody else removes is written again, while the files with this ending show
 * that the folder is still the same. `onMissing` hears of each removal, and why the file is not back if it is not.
 */
export function watchDisk(
  disk: Disk,
  folder: string,
  ending: string,
  onGone: OnGone,
  small: { readonly names: RegExp; readonly onMissing: (file: string, failure?: string) => void },
): { readonly disk: Disk; readonly unwatch: () => void } {
  const inodes = new Map<string, string | undefined>();
  const kept = new Map<string, Kept>();
  const keptAs = (path: string, from = path): Kept | undefined => (small.names.test(path) ? keep(from) : undefined);
  const watched: Disk = {
    list: () => disk.list(),
    syncFolder: () => disk.syncFolder(),
    freeBytes: disk.freeBytes,
    forget: (prefix) => dropAll(join(folder, prefix), inodes, kept),
    async open(name, mode) {
      const file = await disk.open(name, mode);
      const path = join(folder, name);
      if (mode !== 'read') inodes.set(path, inodeOf(path));
      const copy = keptAs(path);
      if (copy !== undefined) kept.set(path, copy);
      return file;
    },
    async rename(from, to) {
      const [path, target] = [join(folder, from), join(folder, to)];
      const inode = inodeOf(path);
      if (inodes.has(path) && inodes.get(path) !== inode)
        throw Object.assign(new Error(`ENOENT: ${goneText(path)}`), { code: 'ENOENT' });
      const copy = keptAs(target, path);
      // From here on, the old content must not come back.
      kept.delete(target);
      await disk.rename(from, to).catch((error: unknown) => {
        const old = keptAs(target);
        if (old?.bytes !== undefined) kept.set(target, old);
        throw error;
      });
      inodes.delete(path);
      inodes.set(target, inode);
      if (copy !== undefined) kept.set(target, copy);
    },
    remove(name) {
      inodes.delete(join(folder, name));
      kept.delete(join(folder, name));
      return disk.remove(name);
    },
  };
  const look = (): Inodes => {
    const open = [...inodes].filter(([path]) => path.endsWith(ending));
    for (const [path, copy] of kept) {
      copy.missed = isThere(path) ? 0 : copy.missed + 1;
      // Not at the first look: whoever empties the folder may not have come to the other files yet.
      if (copy.missed !== 2) continue;
      const failure = putBack(path, copy, open);
      if (failure === undefined) copy.missed = 0;
      small.onMissing(path, failure);
    }
    return open;
  };
  return { disk: watched, unwatch: watch(look, onGone) };
}

function dropAll(prefix: string, ...maps: Map<string, unknown>[]): void {
  for (const map of maps) for (const path of map.keys()) if (path.startsWith(prefix)) map.delete(path);
}

interface Kept {
  /** Undefined if the file could not be read. */
  readonly bytes: Uint8Array | undefined;
  /** Looks in a row that did not find the file. */
  missed: number;
}

function keep(file: string): Kept {
  try {
    return { bytes: readWhole(file), missed: 0 };
  } catch {
    // Whoever needs the file meets this error, too.
    return { bytes: undefined, missed: 0 };
  }
}

/** Returns why it failed, if it did. It is synchronous, so that no other write of the file begins meanwhile. */
function putBack(file: string, { bytes }: Kept, open: Inodes): string | undefined {
  if (bytes === undefined) return 'it could not be read before';
  try {
    if (open.length === 0 || firstGone(open) !== undefined) return 'the folder may no longer be the same';
    // One draft only: if that is gone, the folder may be another one.
    writeWhole(file, bytes, 1);
    return undefined;
  } catch (error) {
    return messageOf(error);
  }
}

function firstGone(inodes: Inodes): string | undefined {
  return inodes.find(([file, inode]) => inode === undefined || inodeOf(file) !== inode)?.[0];
}

function goneText(file: string): string {
  return `${file} was removed or replaced while it was open`;
}

function watch(inodes: () => Inodes, onGone: OnGone): () => void {
  const gone = (): string | undefined => {
    try {
      return firstGone(inodes());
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
