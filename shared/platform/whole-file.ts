/** Small files that are there whole, or not at all, whatever happens to the power. */
import {
  chmodSync,
  closeSync,
  constants,
  existsSync,
  fsyncSync,
  lstatSync,
  openSync,
  readFileSync,
  realpathSync,
  renameSync,
  statSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { SynodError } from '../base/errors.ts';

const MOUNTS = '/proc/self/mountinfo';

/** Errors as `requireFile`. */
export function readWhole(file: string): Buffer {
  requireFile(file);
  return readFileSync(file);
}

/**
 * Throws FAILED_PRECONDITION if something other than a file has this name; a free name passes. A pipe would be waited for, and the whole
 * process with it. A link that leads nowhere would be taken for a file that is yet to be made.
 */
export function requireFile(path: string): void {
  const found = lstatSync(path, { throwIfNoEntry: false });
  if (found === undefined || (found.isSymbolicLink() ? leadsToFile(path) : found.isFile())) return;
  throw notAFile(path);
}

function leadsToFile(link: string): boolean {
  try {
    return statSync(link).isFile();
  } catch (error) {
    if (isBrokenLink(error)) return false;
    throw error;
  }
}

/** Whether an error of following a link says that it leads nowhere. */
export function isBrokenLink(error: unknown): boolean {
  return ['ENOENT', 'ELOOP', 'ENOTDIR', 'ENAMETOOLONG'].includes((error as NodeJS.ErrnoException).code ?? '');
}

/** Whether something has this name. Throws if the system cannot tell, where `existsSync` would say no. */
export function isThere(path: string): boolean {
  return lstatSync(path, { throwIfNoEntry: false }) !== undefined;
}

/** The device and number of a file's inode; undefined if there is no file. A snapshot of a file system has the same numbers on another device. */
export function inodeOf(path: string): string | undefined {
  const found = statSync(path, { bigint: true, throwIfNoEntry: false });
  return found === undefined ? undefined : `${String(found.dev)}:${String(found.ino)}`;
}

/**
 * Whether it is known that no other file can be renamed to this name: the file is immutable or append-only, or is a mount point. A file
 * that is only read-only can be replaced.
 */
export function isIrreplaceable(path: string): boolean {
  try {
    if (mountPoints().includes(join(realpathSync(dirname(path)), basename(path)))) return true;
    requireUnprotected(path);
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}

/** Throws EPERM if the file is immutable or append-only. */
function requireUnprotected(path: string): void {
  try {
    closeSync(openSync(path, constants.O_WRONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK));
  } catch (error) {
    // The system checks the mode before it checks for append-only. Only the attributes keep an owner from setting the same mode again.
    const { uid, mode } = lstatSync(path);
    if ((error as NodeJS.ErrnoException).code !== 'EACCES' || uid !== process.geteuid?.()) throw error;
    chmodSync(path, mode);
  }
}

/** Empty where the system does not list them. Linux writes spaces and the like in octal. */
function mountPoints(): string[] {
  if (!existsSync(MOUNTS)) return [];
  const unescaped = (path = ''): string =>
    path.replace(/\\([0-7]{3})/g, (_, code: string) => String.fromCharCode(parseInt(code, 8)));
  return readFileSync(MOUNTS, 'utf8')
    .split('\n')
    .map((line) => unescaped(line.split(' ')[4]));
}

export function notAFile(path: string): SynodError {
  return new SynodError(
    'FAILED_PRECONDITION',
    `${path} is not a file: a folder, a pipe, a device or a broken link has its name. Move it away, and bring the file back if there was one`,
  );
}

/** Removes a file if it is there. In Node 20, `rmSync` reports ENOTDIR for a file that may not be removed. */
export function removeFile(path: string): void {
  try {
    unlinkSync(path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
  }
}

const DRAFTS_MAX = 100;

/** Writes a file that only its owner reads, in the place of the one that was there. It is on disk when this returns. */
export function writeWhole(file: string, text: string | Uint8Array, draftsMax = DRAFTS_MAX): void {
  // What has this name may be a pipe, or readable by others.
  if (lstatSync(`${file}.tmp`, { throwIfNoEntry: false })?.isDirectory() === true) throw notAFile(`${file}.tmp`);
  for (let tries = 1; ; tries++) {
    removeFile(`${file}.tmp`);
    writeFileSync(`${file}.tmp`, text, { mode: 0o600, flush: true });
    try {
      renameSync(`${file}.tmp`, file);
      break;
    } catch (error) {
      // A cleaner of temporary files may have removed it.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT' || tries === draftsMax) throw error;
    }
  }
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
