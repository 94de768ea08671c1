/** Turns disk errors into messages for operators. Other errors keep their own message. */
import { existsSync, statfsSync } from 'node:fs';
import { constants } from 'node:os';
import { dirname } from 'node:path';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { diskErrorCode, isShortage } from '#shared/base/disk.ts';

const MIB = 1024 * 1024;
/**
 * With less free space than this, EIO is reported as a full disk. LMDB returns EIO for the short write that a full disk
 * causes.
 */
const FULL_BELOW_BYTES = MIB;
/** LMDB's error code for a file that has reached the size of its memory map. */
const MDB_MAP_FULL = -30792;

export interface Space {
  /** Free and total space, in bytes. */
  readonly free: number;
  readonly total: number;
  /** The number of free inodes. Infinity if the file system has no such limit. */
  readonly files: number;
}

/**
 * Returns the space of the file system that holds a directory, or will hold it once it is created. Returns undefined if
 * that cannot be determined.
 */
export function spaceIn(directory: string): Space | undefined {
  try {
    const { bavail, blocks, bsize, files, ffree } = statfsSync(directory);
    // Some file systems report zero blocks. That means "unknown", not "full".
    if (blocks === 0) return undefined;
    return { free: bavail * bsize, total: blocks * bsize, files: files === 0 ? Infinity : ffree };
  } catch {
    const above = dirname(directory);
    return existsSync(directory) || above === directory ? undefined : spaceIn(above);
  }
}

/**
 * The number of new files that a journal or store may need at once. With fewer free inodes, ENOSPC is blamed on inodes
 * instead of bytes.
 */
const FILES_MIN = 4;

/** Returns the message for a full disk, including how much space or how many inodes are left. */
export function fullText(directory: string): string {
  const space = spaceIn(directory);
  if (space !== undefined && space.files < FILES_MIN && space.free >= FULL_BELOW_BYTES)
    return `the file system has no room for more files (inodes), although it has space: ${space.files} are left in ${directory}`;
  return `the disk is full: ${spaceText(directory)}`;
}

/** For example `12.0 of 64.0 MiB are free in data/learner-1`. */
export function spaceText(directory: string): string {
  const space = spaceIn(directory);
  const left = space === undefined ? '' : `${mebibytes(space.free)} of ${mebibytes(space.total)} MiB are free `;
  return `${left}in ${directory}`;
}

/**
 * Returns the error for a data directory that cannot be used at startup. A resource shortage (RESOURCE_EXHAUSTED), a
 * read-only file system or an I/O error (UNAVAILABLE) may be transient, so a restart can help. Anything else needs an
 * operator (FAILED_PRECONDITION).
 */
export function directoryError(what: string, error: unknown, directory: string): SynodError {
  const passes = ['EROFS', 'EIO'].includes(diskErrorCode(error)) ? 'UNAVAILABLE' : 'FAILED_PRECONDITION';
  const code = isShortage(error) ? 'RESOURCE_EXHAUSTED' : passes;
  return new SynodError(code, `${what}: ${diskErrorText(error, directory)}`, 'none', error);
}

/** Returns the message for an error that occurred while writing to a directory. */
export function diskErrorText(error: unknown, directory: string): string {
  switch (nameOf(error)) {
    case 'ENOSPC':
      return fullText(directory);
    case 'EDQUOT':
      return `the disk quota is used up in ${directory}`;
    case 'EROFS':
      return `the file system is read-only in ${directory}`;
    case 'EMFILE':
      return 'this process has as many files and connections open as it may (ulimit -n)';
    case 'ENFILE':
      return 'this machine has as many files and connections open as it may';
    case 'ENOMEM':
      return 'this process gets no more memory: check the free memory and its limits (ulimit -v)';
    case 'EIO':
      return (spaceIn(directory)?.free ?? Infinity) < FULL_BELOW_BYTES
        ? fullText(directory)
        : `the disk reports an input or output error in ${directory}`;
    case 'MDB_MAP_FULL':
      return `the store in ${directory} cannot grow: this process may not map more memory (ulimit -v)`;
    default:
      return messageOf(error);
  }
}

/**
 * Wraps an error in one with the same code and the message from `diskErrorText`. `path` is added to the message,
 * because errors from calls on a file descriptor do not name the file.
 */
export function explained(error: unknown, directory: string, path = directory): Error {
  const text = diskErrorText(error, directory);
  const message = text.includes(directory) || isShortage(error) ? text : `${text} '${path}'`;
  return Object.assign(new Error(message, { cause: error }), { code: diskErrorCode(error) });
}

/** Returns an error's code as a name such as `ENOSPC`. LMDB's errors have numeric codes. */
function nameOf(error: unknown): string {
  const { code } = (typeof error === 'object' && error !== null ? error : {}) as { readonly code?: unknown };
  if (typeof code === 'string') return code;
  if (code === MDB_MAP_FULL) return 'MDB_MAP_FULL';
  return Object.entries(constants.errno).find(([, number]) => number === code)?.[0] ?? '';
}

function mebibytes(bytes: number): string {
  return (bytes / MIB).toFixed(1);
}
