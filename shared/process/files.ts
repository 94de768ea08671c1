/**
 * Files and folders by their paths. Above all, the one way to replace a file: a crash or a loss of power leaves the old
 * or the new.
 */
import {
  chmodSync,
  chownSync,
  closeSync,
  existsSync,
  fsyncSync,
  lchownSync,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  renameSync,
  statSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { open, rename, rm } from 'node:fs/promises';
import type { FileHandle } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { diskErrorCode } from '../base/disk.ts';
import { isNoMatter } from '../base/no-matter.ts';
import type { Stats } from 'node:fs';
import { SynodError } from '../base/errors.ts';
import { INCOMPLETE } from '../journal/index.ts';

/** Whether something has this name. Throws if the system cannot tell, where `existsSync` would say no. */
export function isThere(path: string): boolean {
  return lstatSync(path, { throwIfNoEntry: false }) !== undefined;
}

/**
 * The device and number of a file's inode; undefined if there is no file. A snapshot of a file system has the same
 * numbers on another device.
 */
export function inodeOf(path: string): string | undefined {
  const found = statSync(path, { bigint: true, throwIfNoEntry: false });
  return found === undefined ? undefined : `${found.dev}:${found.ino}`;
}

/** Removes a file if it is there. `rmSync` would lose the code of some errors, such as EROFS. */
export function removeFile(path: string): void {
  try {
    unlinkSync(path);
  } catch (error) {
    if (diskErrorCode(error) !== 'ENOENT') throw error;
  }
}

export interface NewFile {
  readonly path: string;
  readonly content: string | Uint8Array;
  /** Default: only its owner reads it. */
  readonly mode?: number;
  /** If it replaces a file, it gets that one's owner and mode, so that whoever could read the old one can read it. */
  readonly inherits?: boolean;
}

/** Writes a file that only its owner reads, in the place of the one that was there. It is durable when this returns. */
export function replaceFile(path: string, content: string | Uint8Array): void {
  replaceFiles([{ path, content }]);
}

/** The same for several. All drafts are complete before the first takes its place, so a full disk replaces none. */
export function replaceFiles(files: readonly NewFile[]): void {
  try {
    for (const file of files) writeDraft(file);
    for (const { path } of files) renameSync(draftOf(path), path);
  } catch (error) {
    for (const { path } of files) if (existsSync(draftOf(path))) removeFile(draftOf(path));
    throw error;
  }
  for (const folder of new Set(files.map(({ path }) => dirname(path)))) syncFolder(folder);
}

/**
 * The same without blocking the thread, for a role that serves or a file that is written in pieces. Resolves as `write`
 * does.
 */
export async function replaceFileWith<T>(
  path: string,
  write: (file: FileHandle) => Promise<T>,
  draft = draftOf(path),
): Promise<T> {
  await rm(draft, { force: true });
  // Append mode makes writes start at the beginning again after `truncate`.
  const file = await open(draft, 'ax', 0o600);
  let result: T;
  try {
    result = await write(file);
    await file.sync();
    await rename(draft, path);
  } finally {
    await file.close();
    await rm(draft, { force: true });
  }
  // Some shares and folders cannot be synced, and the file is whole: only a bad disk counts.
  const folder = await open(dirname(path)).catch(() => undefined);
  try {
    await folder?.sync();
  } catch (error) {
    if (diskErrorCode(error) === 'EIO') throw error;
  } finally {
    await folder?.close();
  }
  return result;
}

function draftOf(path: string): string {
  return `${path}.tmp`;
}

function writeDraft({ path, content, mode = 0o600, inherits = false }: NewFile): void {
  const draft = draftOf(path);
  // One that a crash has left may have another mode.
  removeFile(draft);
  writeFileSync(draft, content, { flag: 'wx', mode, flush: true });
  const old = inherits ? statSync(path, { throwIfNoEntry: false }) : undefined;
  if (old === undefined) return;
  const { uid, gid } = statSync(draft);
  if (old.uid !== uid || old.gid !== gid) chownSync(draft, old.uid, old.gid);
  chmodSync(draft, old.mode & 0o777);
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

/**
 * Makes a folder, after those above it that are missing, and returns what it made, uppermost first. Throws the error of
 * the system. Node's own `recursive` names only the uppermost, and each new folder needs a sync of its own.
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

/**
 * Whether the folder of a member is there, and holds more than a lock and what systems leave in folders. Throws the
 * errors of the system.
 */
export function holdsData(folder: string): boolean {
  return (
    statSync(folder, { throwIfNoEntry: false }) !== undefined &&
    readdirSync(folder).some((name) => !isNoMatter(name) && !name.startsWith('lock.'))
  );
}

/**
 * Gives a file that root has just made to the owner of another one, so that `sudo synodctl` does not keep a role out.
 */
export function giveToOwner(file: string, { uid, gid }: Pick<Stats, 'uid' | 'gid'>): void {
  try {
    if (process.getuid?.() === 0 && uid !== 0) lchownSync(file, uid, gid);
  } catch {
    // In a container, root may lack this right.
  }
}

/**
 * A restore marks the data directory of each member until all of them are complete. After kill -9 or a loss of power,
 * they could otherwise start as a cluster that lacks logs, or gives fencing tokens again.
 */
export function isIncomplete(folder: string): boolean {
  return existsSync(join(folder, INCOMPLETE));
}

/** Throws FAILED_PRECONDITION if the folder of a member is marked. */
export function requireComplete(folder: string): void {
  if (isIncomplete(folder))
    throw new SynodError(
      'FAILED_PRECONDITION',
      `a cluster restore has not finished ${folder}. Unless it still runs, delete all that it made in its --into, and restore again`,
    );
}
