/**
 * Helpers for files and directories. The main one is atomic replacement: after a crash or power loss, a replaced file
 * has either its old or its new content.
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
import { diskErrorCode } from '#shared/base/disk.ts';
import { isSystemFile } from '#shared/base/system-files.ts';
import type { Stats } from 'node:fs';
import { SynodError } from '#shared/base/errors.ts';
import { INCOMPLETE } from '#shared/journal/index.ts';

/** Whether the path exists. Unlike `existsSync`, this throws if the check fails, for example for lack of permission. */
export function isThere(path: string): boolean {
  return lstatSync(path, { throwIfNoEntry: false }) !== undefined;
}

/**
 * Returns a file's device and inode number, or undefined if there is no such file. The device is included because a
 * file system snapshot has the same inode numbers.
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
  /** The file's permissions. Default 0600. */
  readonly mode?: number;
  /** If true and the file already exists, the new file gets its owner and mode, so that the same users can read it. */
  readonly inherits?: boolean;
}

/** Atomically creates or replaces a file with mode 0600. The file is durable when this returns. */
export function replaceFile(path: string, content: string | Uint8Array): void {
  replaceFiles([{ path, content }]);
}

/**
 * Like `replaceFile`, for several files. All temporary files are written before the first rename, so a full disk
 * replaces none.
 */
export function replaceFiles(files: readonly NewFile[]): void {
  try {
    for (const file of files) writeDraft(file);
    for (const { path } of files) renameSync(draftOf(path), path);
  } catch (error) {
    for (const { path } of files) if (existsSync(draftOf(path))) removeFile(draftOf(path));
    throw error;
  }
  for (const directory of new Set(files.map(({ path }) => dirname(path)))) syncDirectory(directory);
}

/**
 * An asynchronous `replaceFile`, for a role that is serving or a file that is written in pieces. Resolves to the result
 * of `write`.
 */
export async function replaceFileWith<T>(
  path: string,
  write: (file: FileHandle) => Promise<T>,
  draft = draftOf(path),
): Promise<T> {
  await rm(draft, { force: true });
  // Use append mode, so that writes start at the beginning again if `write` truncates the file.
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
  // Some directories, such as network shares, cannot be synced. The file itself is complete, so fail only on a real I/O
  // error.
  const directory = await open(dirname(path)).catch(() => undefined);
  try {
    await directory?.sync();
  } catch (error) {
    if (diskErrorCode(error) === 'EIO') throw error;
  } finally {
    await directory?.close();
  }
  return result;
}

function draftOf(path: string): string {
  return `${path}.tmp`;
}

function writeDraft({ path, content, mode = 0o600, inherits = false }: NewFile): void {
  const draft = draftOf(path);
  // Remove a temporary file left by a crash, because it may have a different mode.
  removeFile(draft);
  writeFileSync(draft, content, { flag: 'wx', mode, flush: true });
  const old = inherits ? statSync(path, { throwIfNoEntry: false }) : undefined;
  if (old === undefined) return;
  const { uid, gid } = statSync(draft);
  if (old.uid !== uid || old.gid !== gid) chownSync(draft, old.uid, old.gid);
  chmodSync(draft, old.mode & 0o777);
}

/** Syncs a directory, which makes the creation, renaming and removal of its files durable. */
export function syncDirectory(path: string): void {
  const directory = openSync(path, 'r');
  try {
    fsyncSync(directory);
  } finally {
    closeSync(directory);
  }
}

/**
 * Creates a directory and its missing parents, and returns the created paths, outermost first. The caller needs them
 * all to sync each one; Node's `recursive` option returns only the outermost. Throws the system's errors.
 */
export function makeDirectory(path: string, mode = 0o700): readonly string[] {
  const directory = resolve(path);
  if (isDirectory(directory)) return [];
  const above = dirname(directory);
  const made = existsSync(above) ? [] : makeDirectory(above, mode);
  try {
    mkdirSync(directory, { mode });
  } catch (error) {
    // Another process may have created the directory in the meantime.
    if (!isDirectory(directory)) throw error;
    return made;
  }
  return [...made, directory];
}

function isDirectory(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;
}

/**
 * Whether a member's data directory exists and contains anything besides lock sockets and system entries such as
 * `lost+found`. Throws the system's errors.
 */
export function holdsData(directory: string): boolean {
  return (
    statSync(directory, { throwIfNoEntry: false }) !== undefined &&
    readdirSync(directory).some((name) => !isSystemFile(name) && !name.startsWith('lock.'))
  );
}

/**
 * If this process runs as root, changes the owner of a new file to `uid` and `gid`. Otherwise `sudo synodctl` would
 * leave files that the role cannot open.
 */
export function giveToOwner(file: string, { uid, gid }: Pick<Stats, 'uid' | 'gid'>): void {
  try {
    if (process.getuid?.() === 0 && uid !== 0) lchownSync(file, uid, gid);
  } catch {
    // In a container, even root may lack the capability to change owners.
  }
}

/**
 * Whether a data directory has the marker of an unfinished restore. A restore marks every member's directory until all
 * are complete. Otherwise, after kill -9 or a power loss, the members could start as a cluster that lacks logs or
 * reissues fencing tokens.
 */
export function isIncomplete(directory: string): boolean {
  return existsSync(join(directory, INCOMPLETE));
}

/** Throws FAILED_PRECONDITION if a member's data directory belongs to an unfinished restore. */
export function requireComplete(directory: string): void {
  if (isIncomplete(directory))
    throw new SynodError(
      'FAILED_PRECONDITION',
      `a cluster restore has not finished ${directory}. Unless it still runs, delete all that it made in its --into, and restore again`,
    );
}
