/** A snapshot of a store in a file: saved whole or not at all, and read only if nothing in it was changed. */
import { createHash, randomBytes } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { open, readlink, realpath, stat } from 'node:fs/promises';
import type { FileHandle } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { messageOf, SynodError } from '../../../shared/base/errors.ts';
import { messagesOf } from '../../../shared/client/errors.ts';
import { ByteWriter } from '../../../shared/machine/bytes.ts';
import {
  CHECKSUM_BYTES,
  isWhole,
  paddingAfter,
  SNAPSHOT_START,
  SnapshotReader,
  writeRecord,
} from '../../../shared/kv/snapshot.ts';
import type { Recorded } from '../../../shared/kv/snapshot.ts';
import { MaintenanceService } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { SnapshotResponse } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { replaceFileWith } from '../../../shared/process/files.ts';
import { UsageError } from '../../../shared/ops/usage.ts';
import type { Io } from '../io.ts';
import type { StoreClient } from '../../../shared/client/store/client.ts';

const PIECE_BYTES = 1024 * 1024;

/** Has the store write a snapshot, and puts it in the place of the file once it is whole. Returns its bytes. */
export function saveSnapshot(client: Pick<StoreClient, 'using'>, path: string, signal: AbortSignal): Promise<number> {
  return saveWhole(path, (file) =>
    client.using(async (connection) => {
      // Another learner may have sent a part of a snapshot.
      await file.truncate();
      const stream = connection.serverStream(MaintenanceService.snapshot, {});
      // Errors reach the loop that reads the stream. Without a loop, as after a failed write, they would end the process.
      stream.on('error', () => undefined);
      const cancel = (): void => {
        stream.cancel();
      };
      if (signal.aborted) cancel();
      signal.addEventListener('abort', cancel);
      return writeAll(file, messagesOf<SnapshotResponse>(stream, connection));
    }),
  );
}

/** The same for records that are at hand. */
export function saveRecords(
  records: Iterable<Recorded>,
  path: string,
  { signal, making }: Pick<Io, 'signal' | 'making'>,
): Promise<number> {
  const write = async (file: FileHandle): Promise<number> => {
    const sum = createHash('sha256');
    let size = 0;
    const add = (bytes: Uint8Array): Promise<void> => {
      signal.throwIfAborted();
      sum.update(bytes);
      size += bytes.length;
      return file.appendFile(bytes);
    };
    let to = new ByteWriter().raw(SNAPSHOT_START);
    for (const record of records) {
      writeRecord(to, record);
      if (to.length < PIECE_BYTES) continue;
      await add(to.done());
      to = new ByteWriter();
    }
    await add(to.done());
    await add(paddingAfter(size));
    await file.appendFile(sum.digest());
    return size + CHECKSUM_BYTES;
  };
  return saveWhole(path, write, making);
}

async function saveWhole(
  path: string,
  write: (file: FileHandle) => Promise<number>,
  making?: Io['making'],
): Promise<number> {
  const place = await placeOf(path);
  // Two may save to one file at the same time: the last one that is whole stays.
  const part = `${place}.${randomBytes(4).toString('hex')}.part`;
  await making?.([part]);
  try {
    return await replaceFileWith(place, write, part);
  } catch (error) {
    if (error instanceof SynodError) throw error;
    const isOfDraft = ['open', 'lstat'].includes((error as NodeJS.ErrnoException).syscall ?? '');
    if (isOfDraft) throw new UsageError(`${part} cannot be written: ${messageOf(error)}`);
    throw new SynodError('FAILED_PRECONDITION', `the snapshot cannot be written to ${place}: ${messageOf(error)}`);
  }
}

/** The file that a name leads to. Throws UsageError for a device or a pipe: a file would take its place, and nobody would find it again. */
export async function placeOf(path: string): Promise<string> {
  if (path === '-') throw new UsageError('a snapshot is saved whole, so it needs a file, not the standard output');
  const there = await stat(path).catch((error: unknown) => (error as NodeJS.ErrnoException).code);
  if (there === 'ENOENT') {
    // Perhaps a link to a file that is yet to come.
    const target = await readlink(path).catch(() => undefined);
    return target === undefined ? path : placeOf(resolve(dirname(path), target));
  }
  if (typeof there !== 'object') return path;
  if (!there.isFile())
    throw new UsageError(`${path} is a folder, a device or a pipe: a snapshot is saved whole, so it needs a file`);
  return realpath(path);
}

async function writeAll(file: FileHandle, messages: AsyncIterable<SnapshotResponse>): Promise<number> {
  const sum = createHash('sha256');
  let size = 0;
  /** The last bytes so far, which may be the checksum. */
  let last: Buffer = Buffer.alloc(0);
  for await (const { blob } of messages) {
    // Unlike `write`, it goes on where a disk that is full for a moment has taken only a part.
    await file.appendFile(blob);
    size += blob.length;
    const all = Buffer.concat([last, blob]);
    const end = Math.max(0, all.length - CHECKSUM_BYTES);
    sum.update(all.subarray(0, end));
    last = Buffer.from(all.subarray(end));
  }
  if (!isWhole(size) || !sum.digest().equals(last))
    throw new SynodError('DATA_LOSS', 'the snapshot did not arrive whole, and was not saved: try again');
  return size;
}

/** Whether the file begins as the snapshots do that this version restores. */
export async function isRestorable(path: string): Promise<boolean> {
  const start = await buffer(createReadStream(path, { end: SNAPSHOT_START.length - 1 }));
  return start.equals(SNAPSHOT_START);
}

/**
 * Checks a snapshot, and then hands its records to `use`. Throws INVALID_ARGUMENT unless the file is a whole snapshot of Synod. The file is opened
 * once, because another one may take its name meanwhile. If it is changed in place after the check, the records end with an error, after some may have been used.
 */
export async function withSnapshot<T>(path: string, use: (records: AsyncIterable<Recorded>) => Promise<T>): Promise<T> {
  const file = await openToRead(path);
  try {
    const { size } = await file.stat();
    const checksum = await readAt(file, Math.max(0, size - CHECKSUM_BYTES), CHECKSUM_BYTES);
    const read = (): AsyncIterable<Recorded[]> => recordsByPiece(file, { path, size, checksum });
    for await (const _records of read());
    return await use(flat(read()));
  } finally {
    await file.close();
  }
}

async function* recordsByPiece(
  file: FileHandle,
  { path, size, checksum }: { readonly path: string; readonly size: number; readonly checksum: Buffer },
): AsyncGenerator<Recorded[], void, undefined> {
  const sum = createHash('sha256');
  const reader = new SnapshotReader();
  const end = Math.max(0, size - CHECKSUM_BYTES);
  // What the file is comes before whether it is whole.
  for (let at = 0; at < end; at += PIECE_BYTES) {
    const piece = await readAt(file, at, Math.min(PIECE_BYTES, end - at));
    sum.update(piece);
    yield [...reader.read(piece)];
  }
  if (!isWhole(size) || !sum.digest().equals(checksum))
    throw new SynodError(
      'INVALID_ARGUMENT',
      `the snapshot ${path} was cut off or changed: its checksum is not that of its content. Use another copy of it`,
    );
  reader.end();
}

async function* flat<T>(lists: AsyncIterable<T[]>): AsyncGenerator<T, void, undefined> {
  for await (const list of lists) yield* list;
}

async function openToRead(path: string): Promise<FileHandle> {
  const unreadable = (error: unknown): never => {
    throw new UsageError(`the snapshot ${path} cannot be read: ${messageOf(error)}`);
  };
  const found = await stat(path).catch(unreadable);
  if (!found.isFile())
    throw new UsageError(
      `${path} is a folder, a device or a pipe: a snapshot is checked before it is restored, so it must be a file`,
    );
  return open(path).catch(unreadable);
}

/** Fewer bytes only if the file ends before. */
async function readAt(file: FileHandle, position: number, length: number): Promise<Buffer> {
  const bytes = Buffer.allocUnsafe(length);
  let filled = 0;
  while (filled < length) {
    const { bytesRead } = await file.read(bytes, filled, length - filled, position + filled);
    if (bytesRead === 0) break;
    filled += bytesRead;
  }
  return bytes.subarray(0, filled);
}
