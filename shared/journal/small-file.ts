/**
 * Atomically replaces a small file beside the journal: writes a temporary file, syncs it, renames it, and syncs the
 * directory, so that a crash leaves the old or the new version. The next temporary file is allocated in advance. A full
 * disk then only refuses new slots (R4), and does not stop the acceptor from recording other acceptors' starts.
 *
 *   4 bytes  CRC-32 of the rest, big-endian
 *   rest     the record
 */
import { crc32 } from 'node:zlib';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { REPLACE_DISK } from '#shared/membership/refusals.ts';
import { isShortage } from '#shared/base/disk.ts';
import type { Disk } from '#shared/base/disk.ts';

/** Maximum bytes read from a file. Even a roster of 65,535 acceptors is smaller. */
const BYTES_MAX = 16 * 1024 * 1024;
/** Bytes allocated in advance for the next version: one block on most file systems, and enough for a typical roster. */
const DRAFT_BYTES = 4_096;

/** Reads the record; undefined if there is no such file. Rejects with DATA_LOSS if it is damaged. */
export async function readSmallFile<T>(
  disk: Disk,
  name: string,
  decode: (record: Uint8Array) => T,
): Promise<T | undefined> {
  if (!(await disk.list()).includes(name)) return undefined;
  const file = await disk.open(name, 'read');
  try {
    const bytes = await file.read(0, Math.min(await file.size(), BYTES_MAX));
    const view = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    if (view.length < 4 || view.readUInt32BE(0) !== crc32(view.subarray(4)))
      throw damaged(name, 'its checksum does not fit');
    return decode(view.subarray(4));
  } catch (error) {
    if (error instanceof SynodError && error.code === 'INVALID_ARGUMENT') throw damaged(name, messageOf(error));
    throw error;
  } finally {
    await file.close();
  }
}

/** Replaces the record. It is durable when the promise resolves. */
export async function writeSmallFile(disk: Disk, name: string, record: Uint8Array): Promise<void> {
  const temporary = `${name}.new`;
  const bytes = Buffer.alloc(4 + record.length);
  bytes.writeUInt32BE(crc32(record), 0);
  bytes.set(record, 4);
  await replaceFile(disk, temporary, name, bytes);
  await reserveDraft(disk, temporary);
}

/** Writes the bytes to the temporary file `draft`, and durably renames it to `name`. */
export async function replaceFile(disk: Disk, draft: string, name: string, bytes: Uint8Array): Promise<void> {
  await replaceBytes(disk, draft, bytes, true);
  await disk.rename(draft, name);
  await disk.syncDirectory();
}

/**
 * Allocates the temporary file for the next replacement, using the space that the last one freed. A full disk is
 * ignored, because there may be space again by then. Nothing is synced: a write suffices to claim the space, and the
 * caller is waiting.
 */
async function reserveDraft(disk: Disk, temporary: string): Promise<void> {
  try {
    await replaceBytes(disk, temporary, new Uint8Array(DRAFT_BYTES), false);
  } catch (error) {
    if (!isShortage(error)) throw error;
  }
}

async function replaceBytes(disk: Disk, temporary: string, bytes: Uint8Array, syncs: boolean): Promise<void> {
  const file = await disk.open(temporary, 'create');
  try {
    // Overwrite before truncating, to keep the space that `reserveDraft` allocated.
    await file.write(0, bytes);
    await file.truncate(bytes.length);
    if (syncs) await file.sync();
  } finally {
    await file.close();
  }
}

function damaged(name: string, why: string): SynodError {
  return new SynodError(
    'DATA_LOSS',
    `the file ${name} in the data directory is damaged (${why}). Never start this acceptor with an older copy of the directory. ${REPLACE_DISK}`,
  );
}
