/** A backup target in a local or mounted directory. Only the owner can read its files. */
import { createReadStream } from 'node:fs';
import { readdir, rm, stat, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { diskErrorCode } from '#shared/base/disk.ts';
import { SynodError } from '#shared/base/errors.ts';
import { isSystemFile } from '#shared/base/system-files.ts';
import { directoryError } from '#shared/process/disk-error.ts';
import { makeDirectory, replaceFileWith, syncDirectory } from '#shared/process/files.ts';
import type { Content, StoredFile, Target } from './port.ts';

const DRAFT = '.synod-draft.';
const READ_BYTES = 1024 * 1024;
/**
 * Number of concurrent `stat` calls. A backup can have hundreds of thousands of files, and a network disk takes a round
 * trip for each.
 */
const STATS_AT_ONCE = 64;

export function directoryTarget(path: string): Target {
  const directory = resolve(path);
  let prepared: Promise<void> | undefined;

  /**
   * Converts an operating system error into a readable SynodError. Other errors, such as those thrown by a file's
   * content, pass through.
   */
  const failure = (what: string, error: unknown): unknown =>
    typeof error === 'object' && error !== null && 'syscall' in error
      ? directoryError(`cannot ${what}`, error, directory)
      : error;

  /** Creates the directory, and removes the temporary files that a crash has left. */
  async function prepare(): Promise<void> {
    for (const made of makeDirectory(directory)) syncDirectory(dirname(made));
    for (const name of await readdir(directory))
      if (name.startsWith(DRAFT)) await rm(join(directory, name), { force: true });
  }

  async function statFile(name: string): Promise<StoredFile[]> {
    // Tolerate a missing file, because retention may delete it while another process is listing.
    const found = await unlessMissing(stat(join(directory, name)));
    return found?.isFile() === true ? [{ name, bytes: found.size }] : [];
  }

  return {
    where: directory,

    async put(name: string, content: Content): Promise<void> {
      try {
        await (prepared ??= prepare().catch((error: unknown) => {
          prepared = undefined;
          throw error;
        }));
        await replaceFileWith(join(directory, name), (file) => writeFile(file, content), join(directory, DRAFT + name));
      } catch (error) {
        throw failure(`write ${join(directory, name)}`, error);
      }
    },

    async *get(name: string): AsyncIterable<Uint8Array> {
      const file = join(directory, name);
      try {
        yield* createReadStream(file, { highWaterMark: READ_BYTES }) as AsyncIterable<Uint8Array>;
      } catch (error) {
        throw isMissing(error) ? new SynodError('NOT_FOUND', `${file} is missing`) : failure(`read ${file}`, error);
      }
    },

    async has(name: string): Promise<boolean> {
      try {
        return (await statFile(name)).length > 0;
      } catch (error) {
        throw failure(`look for ${join(directory, name)}`, error);
      }
    },

    async list(): Promise<StoredFile[]> {
      try {
        const all = (await unlessMissing(readdir(directory))) ?? [];
        const names = all.filter((name) => !name.startsWith('.') && !isSystemFile(name)).sort();
        const files: StoredFile[] = [];
        for (let at = 0; at < names.length; at += STATS_AT_ONCE)
          files.push(...(await Promise.all(names.slice(at, at + STATS_AT_ONCE).map(statFile))).flat());
        return files;
      } catch (error) {
        throw failure(`list ${directory}`, error);
      }
    },

    async remove(name: string): Promise<void> {
      try {
        await rm(join(directory, name), { force: true });
      } catch (error) {
        throw failure(`remove ${join(directory, name)}`, error);
      }
    },

    close: (): void => undefined,
  };
}

function isMissing(error: unknown): boolean {
  return diskErrorCode(error) === 'ENOENT';
}

async function unlessMissing<T>(asked: Promise<T>): Promise<T | undefined> {
  try {
    return await asked;
  } catch (error) {
    if (isMissing(error)) return undefined;
    throw error;
  }
}
