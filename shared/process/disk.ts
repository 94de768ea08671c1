/** The disk of a journal as a folder of real files. Files are 0600, the folder 0700. */
import * as fs from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { SynodError } from '../base/errors.ts';
import type { Disk, DiskFile, OpenMode } from '../base/disk.ts';
import { explained, folderError } from './disk-error.ts';
import { makeFolder } from './files.ts';
import { surroundings, whyUnsafe } from './volume.ts';

/**
 * A write and its fdatasync are the hot path of an acceptor, and calls with a descriptor cost less than those of a
 * `FileHandle`.
 */
const calls = {
  open: promisify(fs.open),
  fstat: promisify(fs.fstat),
  read: promisify(fs.read),
  write: promisify(fs.write),
  fsync: promisify(fs.fsync),
  fdatasync: promisify(fs.fdatasync),
  ftruncate: promisify(fs.ftruncate),
  close: promisify(fs.close),
};

const FLAGS: Record<OpenMode, number> = {
  read: fs.constants.O_RDONLY,
  write: fs.constants.O_RDWR,
  create: fs.constants.O_RDWR | fs.constants.O_CREAT,
};

/**
 * Up to so many bytes are written at once, and synced at once while syncs take less than `QUICK_SYNC_MS` on average.
 * Handing them to a thread would cost about as much again. On a slower disk, the process must go on hearing meanwhile.
 */
const AT_ONCE_BYTES = 256 * 1024;
const QUICK_SYNC_MS = 2;

/**
 * Opens a data directory, creating it (0700) where it is missing. Rejects with FAILED_PRECONDITION for what is no folder,
 * or is open to other users (`whyUnsafe`).
 */
export async function openFolder(path: string): Promise<Disk & { close(): Promise<void> }> {
  const folder = resolve(path);
  try {
    // Every folder that was made is a name in the one above, and must survive a crash like the files in it.
    for (const made of makeFolder(folder)) await syncPath(dirname(made));
  } catch (error) {
    throw folderError(`the data directory ${folder} cannot be made`, error, dirname(folder));
  }
  await checkFolder(folder);
  return new FolderDisk(folder);
}

/** Opens an existing folder for reading alone (`synodctl journal`); nothing is created or checked. */
export function readFolder(path: string): Disk {
  return new FolderDisk(resolve(path));
}

async function checkFolder(folder: string): Promise<void> {
  const stat = await fs.promises.stat(folder);
  const fail = (what: string): never => {
    throw new SynodError('FAILED_PRECONDITION', `the data directory ${folder} ${what}`);
  };
  if (!stat.isDirectory()) fail('is not a folder');
  const above = await fs.promises.stat(dirname(await fs.promises.realpath(folder)));
  const { uid, gid, mode } = stat;
  const why = whyUnsafe(folder, { uid, gid, mode, isMountPoint: stat.dev !== above.dev }, surroundings());
  if (why !== undefined) fail(why);
}

async function syncPath(path: string): Promise<void> {
  const handle = await fs.promises.open(path, 'r');
  await handle.sync().finally(() => handle.close());
}

class FolderDisk implements Disk {
  readonly #folder: string;
  /**
   * The folder's descriptor, opened before the first file that is written, and kept until `close`: when no more files
   * can be opened, what was begun can still be given its name.
   */
  #names: Promise<number> | undefined;

  constructor(folder: string) {
    this.#folder = folder;
  }

  readonly freeBytes = async (): Promise<number | undefined> => {
    const { bavail, blocks, bsize } = await fs.promises.statfs(this.#folder);
    return blocks === 0 ? undefined : bavail * bsize;
  };

  async list(): Promise<string[]> {
    return (await fs.promises.readdir(this.#folder)).sort();
  }

  async open(name: string, mode: OpenMode): Promise<DiskFile> {
    if (mode !== 'read') await this.#openNames();
    const path = join(this.#folder, name);
    try {
      return new FolderFile(await calls.open(path, FLAGS[mode], 0o600), path);
    } catch (error) {
      throw explained(error, this.#folder);
    }
  }

  rename(from: string, to: string): Promise<void> {
    return fs.promises.rename(join(this.#folder, from), join(this.#folder, to));
  }

  remove(name: string): Promise<void> {
    return fs.promises.unlink(join(this.#folder, name));
  }

  async syncFolder(): Promise<void> {
    try {
      await calls.fsync(await this.#openNames());
    } catch (error) {
      throw explained(error, this.#folder);
    }
  }

  /** Gives the folder's descriptor back. Files are closed by those who opened them. */
  async close(): Promise<void> {
    const names = this.#names;
    this.#names = undefined;
    await names?.then(calls.close, () => undefined);
  }

  #openNames(): Promise<number> {
    this.#names ??= calls.open(this.#folder, 'r').catch((error: unknown) => {
      this.#names = undefined;
      throw explained(error, this.#folder);
    });
    return this.#names;
  }
}

class FolderFile implements DiskFile {
  /** Undefined once it is closed: the system gives the number to the next file or socket. */
  #descriptor: number | undefined;
  readonly #path: string;
  #unsyncedBytes = 0;
  /** The mean time of recent small syncs. A file counts as slow until it has shown otherwise. Milliseconds. */
  #syncMs = 2 * QUICK_SYNC_MS;

  constructor(fd: number, path: string) {
    this.#descriptor = fd;
    this.#path = path;
  }

  readonly #fail = (error: unknown): never => {
    throw explained(error, dirname(this.#path), this.#path);
  };

  get #fd(): number {
    if (this.#descriptor === undefined) throw Object.assign(new Error('EBADF: the file is closed'), { code: 'EBADF' });
    return this.#descriptor;
  }

  async size(): Promise<number> {
    const { size } = await calls.fstat(this.#fd).catch(this.#fail);
    return size;
  }

  async read(offset: number, length: number): Promise<Uint8Array> {
    // Not from Node's shared pool: what a reader keeps must pin nothing else.
    const bytes = new Uint8Array(Buffer.allocUnsafeSlow(length).buffer);
    let filled = 0;
    while (filled < length) {
      const { bytesRead } = await calls
        .read(this.#fd, bytes, filled, length - filled, offset + filled)
        .catch(this.#fail);
      if (bytesRead === 0) break;
      filled += bytesRead;
    }
    return filled === length ? bytes : bytes.subarray(0, filled);
  }

  async write(offset: number, bytes: Uint8Array): Promise<void> {
    this.#unsyncedBytes += bytes.length;
    try {
      // A write may be short, on a full disk above all; the call behind a short one says why.
      for (let written = 0; written < bytes.length;) {
        const rest = bytes.length - written;
        const n =
          rest <= AT_ONCE_BYTES
            ? fs.writeSync(this.#fd, bytes, written, rest, offset + written)
            : (await calls.write(this.#fd, bytes, written, rest, offset + written)).bytesWritten;
        if (n === 0) throw Object.assign(new Error('EIO: a write wrote nothing'), { code: 'EIO' });
        written += n;
      }
    } catch (error) {
      this.#fail(error);
    }
  }

  async sync(): Promise<void> {
    const isSmall = this.#unsyncedBytes <= AT_ONCE_BYTES;
    this.#unsyncedBytes = 0;
    const began = performance.now();
    try {
      if (isSmall && this.#syncMs < QUICK_SYNC_MS) fs.fdatasyncSync(this.#fd);
      else await calls.fdatasync(this.#fd);
    } catch (error) {
      this.#fail(error);
    }
    if (isSmall) this.#syncMs += (performance.now() - began - this.#syncMs) / 16;
  }

  async truncate(size: number): Promise<void> {
    await calls.ftruncate(this.#fd, size).catch(this.#fail);
  }

  async close(): Promise<void> {
    const fd = this.#descriptor;
    this.#descriptor = undefined;
    if (fd !== undefined) await calls.close(fd);
  }
}
