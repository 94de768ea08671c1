/**
 * Saves and reads snapshot files of a store. A file is written atomically, and its checksum is verified before it is
 * used.
 */
import { createHash, randomBytes } from 'node:crypto';
import { createReadStream, existsSync } from 'node:fs';
import { open, readlink, realpath, stat } from 'node:fs/promises';
import type { FileHandle } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { messagesOf } from '#shared/client/errors.ts';
import { ByteWriter } from '#shared/machine/bytes.ts';
import {
  CHECKSUM_BYTES,
  isWhole,
  paddingAfter,
  SNAPSHOT_START,
  SnapshotReader,
  writeRecord,
} from '#shared/kv/snapshot.ts';
import type { Recorded } from '#shared/kv/snapshot.ts';
import { MaintenanceService } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { SnapshotResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { replaceFileWith } from '#shared/process/files.ts';
import { UsageError } from '#shared/base/usage.ts';
import { PartialError } from '../exit.ts';
import type { Io } from '../io.ts';
import type { StoreClient } from '#shared/client/store/client.ts';
import { isBbolt } from './etcd-file/bbolt.ts';
import type { Source } from './etcd-file/bbolt-reader.ts';
import { withEtcdRecords } from './etcd-file/read.ts';
import { withEtcdFile } from './etcd-file/write.ts';
import type { EtcdFacts, EtcdFileOptions } from './etcd-file/write.ts';
import { readAt } from './read-at.ts';
import { refuseWrapped } from './wrapped.ts';

const PIECE_BYTES = 1024 * 1024;
/** The number of bytes at the start of a file that are enough to recognize its format. */
const START_BYTES = 32;

type Pieces = AsyncGenerator<Buffer, undefined, undefined>;

/**
 * Downloads a snapshot from the store, and atomically replaces the file at `path` with it. Returns its size in bytes.
 */
export function saveSnapshot(client: Pick<StoreClient, 'using'>, path: string, signal: AbortSignal): Promise<number> {
  return saveFrom(client, path, signal, writeAll);
}

/**
 * Like `saveSnapshot`, but writes etcd's format. If the source is an etcd, its snapshot is saved unconverted and
 * `facts` is undefined.
 */
export async function saveEtcdSnapshot(
  client: Pick<StoreClient, 'using'>,
  path: string,
  passwords: Pick<EtcdFileOptions, 'rootPassword' | 'askPassword'>,
  signal: AbortSignal,
): Promise<{ readonly bytes: number; readonly facts?: EtcdFacts }> {
  const directory = dirname(await resolveTarget(path));
  return saveFrom(client, path, signal, async (file, rest) => {
    const { value: first = Buffer.alloc(0) } = await rest.next();
    async function* pieces(): Pieces {
      yield first;
      yield* rest;
    }
    if (isBbolt(first)) return { bytes: await writeAll(file, pieces()) };
    const options = { ...passwords, directory, unixMs: Date.now() };
    return withEtcdFile(flat(decoded(pieces())), options, async (database, facts) => ({
      bytes: await writeSummed(file, database, signal),
      facts,
    }));
  });
}

/** Atomically writes these records as a snapshot file. Returns its size in bytes. */
export function saveRecords(
  records: Iterable<Recorded>,
  path: string,
  { signal, reportPaths }: Pick<Io, 'signal' | 'reportPaths'>,
): Promise<number> {
  return saveWhole(path, (file) => writeSummed(file, encoded(records), signal), reportPaths);
}

function saveFrom<T>(
  client: Pick<StoreClient, 'using'>,
  path: string,
  signal: AbortSignal,
  write: (file: FileHandle, pieces: Pieces) => Promise<T>,
): Promise<T> {
  return saveWhole(path, (file) =>
    client.using(async (connection) => {
      // This callback is retried on another learner after a failure, so discard what an earlier attempt wrote.
      await file.truncate();
      const stream = connection.serverStream(MaintenanceService.snapshot, {});
      // The loop that reads the stream receives its errors. This listener covers the time when no loop is reading, such
      // as after a failed write, where an error would crash the process.
      stream.on('error', () => undefined);
      const cancel = (): void => {
        stream.cancel();
      };
      if (signal.aborted) cancel();
      signal.addEventListener('abort', cancel);
      return write(file, receiveVerified(messagesOf<SnapshotResponse>(stream, connection))).finally(cancel);
    }),
  );
}

function* encoded(records: Iterable<Recorded>): Generator<Uint8Array, void, undefined> {
  let size = SNAPSHOT_START.length;
  yield SNAPSHOT_START;
  for (const record of records) {
    const to = new ByteWriter();
    writeRecord(to, record);
    size += to.length;
    yield to.done();
  }
  yield paddingAfter(size);
}

/** Writes the content followed by its SHA-256 checksum. Returns the total number of bytes. */
async function writeSummed(file: FileHandle, content: Iterable<Uint8Array>, signal: AbortSignal): Promise<number> {
  const sum = createHash('sha256');
  let size = 0;
  let to = new ByteWriter();
  const flush = async (): Promise<void> => {
    signal.throwIfAborted();
    sum.update(to.done());
    size += to.length;
    await file.appendFile(to.done());
    to = new ByteWriter(2 * PIECE_BYTES);
  };
  for (const bytes of content) if (to.raw(bytes).length >= PIECE_BYTES) await flush();
  await flush();
  await file.appendFile(sum.digest());
  return size + CHECKSUM_BYTES;
}

async function saveWhole<T>(
  path: string,
  write: (file: FileHandle) => Promise<T>,
  reportPaths?: Io['reportPaths'],
): Promise<T> {
  const place = await resolveTarget(path);
  // Use a unique temporary name, so that concurrent saves to one path do not mix. The last one to finish wins.
  const part = `${place}.${randomBytes(4).toString('hex')}.part`;
  await reportPaths?.([part]);
  try {
    return await replaceFileWith(place, write, part);
  } catch (error) {
    if (error instanceof SynodError || error instanceof UsageError || error instanceof PartialError) throw error;
    const isOfDraft = ['open', 'lstat'].includes((error as NodeJS.ErrnoException).syscall ?? '');
    if (isOfDraft) throw new UsageError(`${part} cannot be written: ${messageOf(error)}`);
    throw new SynodError('FAILED_PRECONDITION', `the snapshot cannot be written to ${place}: ${messageOf(error)}`);
  }
}

/**
 * Returns the file that a snapshot saved to `path` replaces, following symbolic links. Throws UsageError for a
 * directory, device or pipe, which the final rename must not replace with a regular file.
 */
export async function resolveTarget(path: string): Promise<string> {
  if (path === '-') throw new UsageError('a snapshot is saved whole, so it needs a file, not the standard output');
  const there = await stat(path).catch((error: unknown) => (error as NodeJS.ErrnoException).code);
  if (there === 'ENOENT') {
    // The path may be a symbolic link to a file that does not exist yet.
    const target = await readlink(path).catch(() => undefined);
    return target === undefined ? path : resolveTarget(resolve(dirname(path), target));
  }
  if (typeof there !== 'object') return path;
  if (!there.isFile())
    throw new UsageError(`${path} is a directory, a device or a pipe: a snapshot is saved whole, so it needs a file`);
  return realpath(path);
}

async function writeAll(file: FileHandle, pieces: Pieces): Promise<number> {
  let size = 0;
  for await (const piece of pieces) {
    // Unlike `write`, `appendFile` continues after a short write, which can happen on a disk that is briefly full.
    await file.appendFile(piece);
    size += piece.length;
  }
  return size;
}

/**
 * Yields the bytes of a snapshot stream, including the trailing checksum. Throws DATA_LOSS at the end if the size or
 * the checksum is wrong.
 */
async function* receiveVerified(messages: AsyncIterable<SnapshotResponse>): Pieces {
  const sum = createHash('sha256');
  let size = 0;
  /**
   * The last CHECKSUM_BYTES received. They are not hashed yet, because they are the checksum if the stream ends here.
   */
  let last: Buffer = Buffer.alloc(0);
  for await (const { blob } of messages) {
    size += blob.length;
    const all = Buffer.concat([last, blob]);
    const end = Math.max(0, all.length - CHECKSUM_BYTES);
    sum.update(all.subarray(0, end));
    yield all.subarray(last.length);
    last = Buffer.from(all.subarray(end));
  }
  if (!isWhole(size) || !sum.digest().equals(last))
    throw new SynodError('DATA_LOSS', 'the snapshot did not arrive whole, and was not saved: try again');
}

/** Whether the file starts like a snapshot that this version can restore, in either Synod's or etcd's format. */
export async function isRestorable(path: string): Promise<boolean> {
  const start = await buffer(createReadStream(path, { end: START_BYTES - 1 }));
  return isBbolt(start) || start.subarray(0, SNAPSHOT_START.length).equals(SNAPSHOT_START);
}

export interface CheckOptions {
  /**
   * Accepts an etcd database that has no trailing checksum, such as the one in an etcd data directory. A checksum that
   * is present is still verified.
   */
  readonly skipHashCheck?: boolean;
}

/**
 * Verifies a snapshot file, and then passes its records to `use`. Throws INVALID_ARGUMENT unless the file is an intact
 * snapshot of Synod or etcd.
 *
 * The file is opened only once, in case another file is renamed over it meanwhile. If it is modified in place after the
 * verification, the stream of records ends with an error, possibly after `use` has consumed some.
 */
export async function withSnapshot<T>(
  path: string,
  use: (records: AsyncIterable<Recorded>) => Promise<T>,
  { skipHashCheck = false }: CheckOptions = {},
): Promise<T> {
  const file = await openToRead(path);
  try {
    const { size: fileSize } = await file.stat();
    const size = Math.max(0, fileSize - CHECKSUM_BYTES);
    const read = (at: number, length: number): Buffer => readAt(file.fd, at, length);
    const source = { name: `the snapshot ${path}`, size, read };
    const checksum = read(size, CHECKSUM_BYTES);
    const content = (): Pieces => readVerified(source, checksum);
    if (isBbolt(read(0, START_BYTES)))
      return await (skipHashCheck && !isWhole(fileSize)
        ? withEtcdRecords({ ...source, size: fileSize }, (records) => use(Readable.from(records)))
        : withEtcdSnapshot(source, content, use));
    refuseWrapped(path, read);
    // Decode in the verification pass too, so that a file of the wrong format is reported as such and not as a checksum
    // mismatch.
    for await (const _records of decoded(content()));
    return await use(flat(decoded(content())));
  } finally {
    await file.close();
  }
}

async function withEtcdSnapshot<T>(
  source: Source,
  content: () => Pieces,
  use: (records: AsyncIterable<Recorded>) => Promise<T>,
): Promise<T> {
  if (!isWhole(source.size + CHECKSUM_BYTES))
    throw new SynodError(
      'INVALID_ARGUMENT',
      `${source.name} does not end with a checksum. If it is a file of etcdctl snapshot save, it was cut off. If it is the member/snap/db of an etcd, add --skip-hash-check`,
    );
  async function* checkedAgain(records: Iterable<Recorded>): AsyncGenerator<Recorded, void, undefined> {
    for (const record of records) yield record;
    for await (const _piece of content());
  }
  for await (const _piece of content());
  return withEtcdRecords(source, (records) => use(checkedAgain(records)));
}

/**
 * Yields the bytes of a file up to its checksum. Throws INVALID_ARGUMENT at the end if the size or the checksum is
 * wrong.
 */
async function* readVerified(source: Source, checksum: Buffer): Pieces {
  const { name, size } = source;
  const sum = createHash('sha256');
  for (let at = 0; at < size; at += PIECE_BYTES) {
    // The reads are synchronous, so yield to the event loop to let Ctrl-C be handled.
    await nextTurn();
    const piece = source.read(at, Math.min(PIECE_BYTES, size - at));
    sum.update(piece);
    yield piece;
  }
  if (!isWhole(size + CHECKSUM_BYTES) || !sum.digest().equals(checksum))
    throw new SynodError(
      'INVALID_ARGUMENT',
      `${name} was cut off or changed: its checksum is not that of its content. Use another copy of it`,
    );
}

/** Decodes a Synod snapshot, and yields the records completed by each chunk. */
async function* decoded(pieces: Pieces): AsyncGenerator<Recorded[], void, undefined> {
  const reader = new SnapshotReader();
  for await (const piece of pieces) yield [...reader.read(piece)];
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
  const database = join(path, 'member/snap/db');
  if (existsSync(database))
    throw new UsageError(`${path} is a data directory of etcd: give its file ${database}, with --skip-hash-check`);
  if (!found.isFile())
    throw new UsageError(
      `${path} is a directory, a device or a pipe: a snapshot is checked before it is restored, so it must be a file`,
    );
  return open(path).catch(unreadable);
}
