/** What an error of a disk means, in words for whoever runs it. Everything else that was thrown keeps its own text. */
import { existsSync, statfsSync } from 'node:fs';
import { constants } from 'node:os';
import { dirname } from 'node:path';
import { messageOf, SynodError } from '../base/errors.ts';
import { diskErrorCode, isShortage } from '../base/disk.ts';

const MIB = 1024 * 1024;
/** LMDB writes less than it was to write where a disk is full, and calls that an input or output error. */
const FULL_BELOW_BYTES = MIB;
/** LMDB's own number for a file that may not grow. */
const MDB_MAP_FULL = -30792;

export interface Space {
  /** Bytes. */
  readonly free: number;
  readonly total: number;
  /** How many more files there can be; Infinity where the file system has no such limit. */
  readonly files: number;
}

/** The space of the file system that holds a folder, or will hold it; undefined where the system does not tell. */
export function spaceIn(folder: string): Space | undefined {
  try {
    const { bavail, blocks, bsize, files, ffree } = statfsSync(folder);
    // A file system that does not count its blocks is not full.
    if (blocks === 0) return undefined;
    return { free: bavail * bsize, total: blocks * bsize, files: files === 0 ? Infinity : ffree };
  } catch {
    const above = dirname(folder);
    return existsSync(folder) || above === folder ? undefined : spaceIn(above);
  }
}

/** Files that a journal or a store may need at once. With fewer, a full disk lacks room for files, not for bytes. */
const FILES_MIN = 4;

/** That the disk of a folder is full, and how much of it is free. */
export function fullText(folder: string): string {
  const space = spaceIn(folder);
  if (space !== undefined && space.files < FILES_MIN && space.free >= FULL_BELOW_BYTES)
    return `the file system has no room for more files (inodes), although it has space: ${space.files} are left in ${folder}`;
  return `the disk is full: ${spaceText(folder)}`;
}

/** For example `12.0 of 64.0 MiB are free in data/learner-1`. */
export function spaceText(folder: string): string {
  const space = spaceIn(folder);
  const left = space === undefined ? '' : `${mebibytes(space.free)} of ${mebibytes(space.total)} MiB are free `;
  return `${left}in ${folder}`;
}

/**
 * Why a start cannot use its data directory. A shortage, a read-only file system or an error of the disk may pass, so
 * another start can help (RESOURCE_EXHAUSTED, UNAVAILABLE); anything else needs a person (FAILED_PRECONDITION).
 */
export function folderError(what: string, error: unknown, folder: string): SynodError {
  const passes = ['EROFS', 'EIO'].includes(diskErrorCode(error)) ? 'UNAVAILABLE' : 'FAILED_PRECONDITION';
  const code = isShortage(error) ? 'RESOURCE_EXHAUSTED' : passes;
  return new SynodError(code, `${what}: ${diskErrorText(error, folder)}`, 'none', error);
}

/** The text of an error that came up while a folder was written. */
export function diskErrorText(error: unknown, folder: string): string {
  switch (nameOf(error)) {
    case 'ENOSPC':
      return fullText(folder);
    case 'EDQUOT':
      return `the disk quota is used up in ${folder}`;
    case 'EROFS':
      return `the file system is read-only in ${folder}`;
    case 'EMFILE':
      return 'this process has as many files and connections open as it may (ulimit -n)';
    case 'ENFILE':
      return 'this machine has as many files and connections open as it may';
    case 'ENOMEM':
      return 'this process gets no more memory: check the free memory and its limits (ulimit -v)';
    case 'EIO':
      return (spaceIn(folder)?.free ?? Infinity) < FULL_BELOW_BYTES
        ? fullText(folder)
        : `the disk reports an input or output error in ${folder}`;
    case 'MDB_MAP_FULL':
      return `the store in ${folder} cannot grow: this process may not map more memory (ulimit -v)`;
    default:
      return messageOf(error);
  }
}

/**
 * The same error, with its code, and with that text. `path`: of the file, which the system does not name in calls with
 * a descriptor.
 */
export function explained(error: unknown, folder: string, path = folder): Error {
  const text = diskErrorText(error, folder);
  const message = text.includes(folder) || isShortage(error) ? text : `${text} '${path}'`;
  return Object.assign(new Error(message, { cause: error }), { code: diskErrorCode(error) });
}

/** The name of an error's code; LMDB gives the number. */
function nameOf(error: unknown): string {
  const { code } = (typeof error === 'object' && error !== null ? error : {}) as { readonly code?: unknown };
  if (typeof code === 'string') return code;
  if (code === MDB_MAP_FULL) return 'MDB_MAP_FULL';
  return Object.entries(constants.errno).find(([, number]) => number === code)?.[0] ?? '';
}

function mebibytes(bytes: number): string {
  return (bytes / MIB).toFixed(1);
}
