/**
 * The file format of snapshots and segments: copies of logs as a learner's `CatchUp` sends them, followed by an index.
 *
 *   `synod backup 1\n`   the format and its version
 *   frames               each: 4 bytes of length, 4 of checksum, 1 for its kind, and its bytes
 *
 * Each checksum is the CRC-32 of the file's name and all frames so far. So every frame is verified before it is used,
 * and a renamed file is detected. The index is the last frame, so a truncated file is detected too.
 */
import { crc32 } from 'node:zlib';
import { SynodError } from '#shared/base/errors.ts';
import { decodeText } from '#shared/base/text.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import type { Placement } from '#shared/membership/groups.ts';
import { isWriteFailure } from '#shared/replica/disk.ts';
import type { CopyPart } from '#shared/replica/parts.ts';
import { CatchUpResponse } from '#shared/wire/gen/synod/v1/learner_service.ts';
import type { Target } from './target.ts';

/** Pairs of a log's name and a number, such as a slot or revision. */
export type ByLog = readonly (readonly [log: string, number])[];

export interface Index {
  readonly cluster: string;
  /**
   * For each log, the first slot that the backup lacks after this file. Covers all logs if `hasAllEnds`, and otherwise
   * only those in this file.
   */
  readonly ends: ByLog;
  readonly hasAllEnds: boolean;
  /** In a segment that completes a snapshot: the revisions of the stores in that snapshot. */
  readonly revisions?: ByLog | undefined;
  /**
   * The group of each store. Set in a segment that has all ends or follows a move; absent in files from releases
   * without groups.
   */
  readonly placements?: readonly Placement[] | undefined;
}

/** One frame of a file. Each log is a header frame followed by batches or rows, and the index comes last. */
export type Frame = Exclude<CopyPart, { $case: 'end' }> | { readonly $case: 'index'; readonly value: Index };

const NAME = 'synod backup ';
const START = Buffer.from(`${NAME}1\n`);
const HEAD_BYTES = 9;
const KIND = { part: 1, index: 2 } as const;
/** Maximum size of a frame. The largest is an index with the names of all logs. */
const FRAME_BYTES_MAX = 64 * 1024 * 1024;
/**
 * Frames are buffered into pieces of about this size, because a busy log yields thousands of small batches a second,
 * and each piece costs a write call.
 */
const PIECE_BYTES = 1024 * 1024;

export function writeFile(target: Target, name: string, frames: AsyncIterable<Frame> | Iterable<Frame>): Promise<void> {
  return target.put(name, encoded(name, frames));
}

async function* encoded(name: string, frames: AsyncIterable<Frame> | Iterable<Frame>): AsyncGenerator<Uint8Array> {
  let sum = crc32(name);
  const waiting: Uint8Array[] = [START];
  let size = 0;
  for await (const frame of frames) {
    const bytes = frame.$case === 'index' ? encodeJson(frame.value) : CatchUpResponse.encode({ part: frame }).finish();
    const head = Buffer.allocUnsafe(HEAD_BYTES);
    head[8] = frame.$case === 'index' ? KIND.index : KIND.part;
    sum = crc32(bytes, crc32(head.subarray(8), sum));
    head.writeUInt32BE(bytes.length, 0);
    head.writeUInt32BE(sum, 4);
    waiting.push(head, bytes);
    size += bytes.length;
    if (size < PIECE_BYTES) continue;
    yield Buffer.concat(waiting.splice(0));
    size = 0;
  }
  yield Buffer.concat(waiting);
}

/**
 * Yields the verified frames of a file. Throws DATA_LOSS if it is truncated, corrupt or from another cluster, and
 * passes on the errors of `Target.get`.
 */
export async function* readFile(
  target: Target,
  name: string,
  cluster: string | undefined,
): AsyncGenerator<Frame, void> {
  const fault = (what: string): SynodError => new SynodError('DATA_LOSS', `${name} in ${target.where} ${what}`);
  const input = new Input(target.get(name));
  const take = async (bytes: number): Promise<Buffer> => {
    const taken = await input.take(bytes);
    if (taken === undefined) throw fault('is cut off, or damaged');
    return taken;
  };
  try {
    const start = await take(START.length);
    if (!start.equals(START))
      throw fault(decodeText(start).startsWith(NAME) ? 'is damaged, or of a later version of Synod' : 'is damaged');
    for (let sum = crc32(name); ;) {
      const head = await take(HEAD_BYTES);
      if (head.readUInt32BE(0) > FRAME_BYTES_MAX) throw fault('is damaged');
      const bytes = await take(head.readUInt32BE(0));
      sum = crc32(bytes, crc32(head.subarray(8), sum));
      if (sum !== head.readUInt32BE(4)) throw fault('is damaged, or was renamed: a checksum is wrong');
      if (head[8] === KIND.part) {
        yield CatchUpResponse.decode(bytes).part as Frame;
        continue;
      }
      const value = decodeJson(bytes) as Index;
      if (cluster !== undefined && value.cluster !== cluster)
        throw fault(`is of cluster ${value.cluster}, and the backup of ${cluster}`);
      if ((await input.take(1)) !== undefined) throw fault('is damaged: it goes on after its end');
      yield { $case: 'index', value };
      return;
    }
  } finally {
    await input.close();
  }
}

/** Returns a file's index, after reading and verifying the whole file. */
export async function readIndex(target: Target, name: string, cluster: string | undefined): Promise<Index> {
  let index: Index | undefined;
  for await (const frame of readFile(target, name, cluster)) if (frame.$case === 'index') index = frame.value;
  return index as Index;
}

/**
 * Whether the error means that a backup file is missing or damaged, so that retrying is pointless. A full disk during a
 * replay is also reported as DATA_LOSS, but does not count.
 */
export function isLost(error: unknown): error is SynodError {
  if (!(error instanceof SynodError) || isWriteFailure(error)) return false;
  return error.code === 'DATA_LOSS' || error.code === 'NOT_FOUND';
}

/** Whether a write has failed for lack of space. */
export function isFull(error: unknown): boolean {
  return error instanceof SynodError && error.code === 'RESOURCE_EXHAUSTED';
}

export function unlessLost(error: unknown): undefined {
  if (!isLost(error)) throw error;
  return undefined;
}

/** Reads exact numbers of bytes from a stream of arbitrarily sized chunks. */
class Input {
  readonly #pieces: AsyncIterator<Uint8Array>;
  #rest: Buffer = Buffer.alloc(0);

  constructor(pieces: AsyncIterable<Uint8Array>) {
    this.#pieces = pieces[Symbol.asyncIterator]();
  }

  /** Returns the next `bytes` bytes, or undefined if the stream ends first. */
  async take(bytes: number): Promise<Buffer | undefined> {
    const found: Uint8Array[] = [this.#rest];
    for (let size = this.#rest.length; size < bytes;) {
      const next = await this.#pieces.next();
      if (next.done === true) return undefined;
      found.push(next.value);
      size += next.value.length;
    }
    const all = found.length === 1 ? this.#rest : Buffer.concat(found);
    this.#rest = all.subarray(bytes);
    return all.subarray(0, bytes);
  }

  async close(): Promise<void> {
    await this.#pieces.return?.();
  }
}
