/** Implements the journal's `Disk` with real files in one directory. Files have mode 0600, and the directory 0700. */
import * as fs from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { SynodError } from '#shared/base/errors.ts';
import type { Disk, DiskFile, OpenMode } from '#shared/base/disk.ts';
import { explained, directoryError } from './disk-error.ts';
import { makeDirectory } from './files.ts';
import { surroundings, whyUnsafe } from './volume.ts';

/**
 * These use raw file descriptors, which cost less than a `FileHandle`. Write and fdatasync are an acceptor's hot path.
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
 * Writes up to this size are done synchronously, and so are their syncs while syncs average less than `QUICK_SYNC_MS`.
 * Using the thread pool would about double their cost. On a slower disk, syncs do use the pool, so that the process can
 * keep receiving messages.
 */
const AT_ONCE_BYTES = 256 * 1024;
const QUICK_SYNC_MS = 2;

/**
 * Opens a data directory, and creates it with mode 0700 if it is missing. Rejects with FAILED_PRECONDITION if the path
 * is not a directory, or if other users can write to it (see `whyUnsafe`).
 */
export async function openDirectoryDisk(path: string): Promise<Disk & { close(): Promise<void> }> {
  const directory = resolve(path);
  try {
    // Sync the parent of each new directory, so that the directory survives a crash just as the files in it do.
    for (const made of makeDirectory(directory)) await syncPath(dirname(made));
  } catch (error) {
    throw directoryError(`the data directory ${directory} cannot be made`, error, dirname(directory));
  }
  await checkDirectory(directory);
  return new DirectoryDisk(directory);
}

/**
 * Opens an existing directory for reading, as `synodctl journal` does. Nothing is created, and permissions are not
 * checked.
 */
export function readDirectoryDisk(path: string): Disk {
  return new DirectoryDisk(resolve(path));
}

async function checkDirectory(directory: string): Promise<void> {
  const stat = await fs.promises.stat(directory);
  const fail = (what: string): never => {
    throw new SynodError('FAILED_PRECONDITION', `the data directory ${directory} ${what}`);
  };
  if (!stat.isDirectory()) fail('is not a directory');
  const above = await fs.promises.stat(dirname(await fs.promises.realpath(directory)));
  const { uid, gid, mode } = stat;
  const why = whyUnsafe(directory, { uid, gid, mode, isMountPoint: stat.dev !== above.dev }, surroundings());
  if (why !== undefined) fail(why);
}

async function syncPath(path: string): Promise<void> {
  const handle = await fs.promises.open(path, 'r');
  await handle.sync().finally(() => handle.close());
}

class DirectoryDisk implements Disk {
  readonly #directory: string;
  /**
   * The directory's descriptor, for fsync. It is opened before the first file is written and stays open until `close`,
   * so that a new file's name can still be made durable when the process has run out of descriptors.
   */
  #directoryFd: Promise<number> | undefined;

  constructor(directory: string) {
    this.#directory = directory;
  }

  readonly freeBytes = async (): Promise<number | undefined> => {
    const { bavail, blocks, bsize } = await fs.promises.statfs(this.#directory);
    return blocks === 0 ? undefined : bavail * bsize;
  };

  async list(): Promise<string[]> {
    return (await fs.promises.readdir(this.#directory)).sort();
  }

  async open(name: string, mode: OpenMode): Promise<DiskFile> {
    if (mode !== 'read') await this.#openDirectoryFd();
    const path = join(this.#directory, name);
    try {
      return new DirectoryFile(await calls.open(path, FLAGS[mode], 0o600), path);
    } catch (error) {
      throw explained(error, this.#directory);
    }
  }

  rename(from: string, to: string): Promise<void> {
    return fs.promises.rename(join(this.#directory, from), join(this.#directory, to));
  }

  remove(name: string): Promise<void> {
    return fs.promises.unlink(join(this.#directory, name));
  }

  async syncDirectory(): Promise<void> {
    try {
      await calls.fsync(await this.#openDirectoryFd());
    } catch (error) {
      throw explained(error, this.#directory);
    }
  }

  /** Closes the directory's descriptor. Callers must close the files that they opened. */
  async close(): Promise<void> {
    const names = this.#directoryFd;
    this.#directoryFd = undefined;
    await names?.then(calls.close, () => undefined);
  }

  #openDirectoryFd(): Promise<number> {
    this.#directoryFd ??= calls.open(this.#directory, 'r').catch((error: unknown) => {
      this.#directoryFd = undefined;
      throw explained(error, this.#directory);
    });
    return this.#directoryFd;
  }
}

class DirectoryFile implements DiskFile {
  /** Undefined after `close`, because the kernel reuses the number for the next file or socket. */
  #descriptor: number | undefined;
  readonly #path: string;
  #unsyncedBytes = 0;
  /**
   * The moving average of the time of small syncs, in milliseconds. It starts high, so a file counts as slow until
   * measured.
   */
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
    // Avoid Node's shared buffer pool: a reader that keeps these bytes would keep the whole pool in memory.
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
      // A write can be short, especially on a full disk. The next write then fails with the actual error.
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
