/**
 * The content of a snapshot or a segment: copies of logs as a learner gives them (`CatchUp`), and then an index.
 *
 *   `synod backup 1\n`   the format and its version
 *   frames               each: 4 bytes of length, 4 of checksum, 1 for its kind, and its bytes
 *
 * A checksum is the CRC-32 of the file's name and all frames so far. So nothing is used before it is checked, and a file
 * under another name is noticed. The index is the last frame, so a file that was cut off is noticed, too.
 */
import { crc32 } from 'node:zlib';
import { SynodError } from '../base/errors.ts';
import { decodeText } from '../base/text.ts';
import { decodeJson, encodeJson } from '../machine/json.ts';
import type { Placement } from '../membership/groups.ts';
import { isWriteFailure } from '../replica/disk.ts';
import type { CopyPart } from '../replica/parts.ts';
import { CatchUpResponse } from '../wire/gen/synod/v1/learner_service.ts';
import type { Target } from './target.ts';

/** Numbers by the names of logs. */
export type ByLog = readonly (readonly [log: string, number])[];

export interface Index {
  readonly cluster: string;
  /** The backup has the slots below these: of the logs in this file, or of all logs. */
  readonly ends: ByLog;
  readonly hasAllEnds: boolean;
  /** In a segment that completes a snapshot: the revisions of the stores in that snapshot. */
  readonly revisions?: ByLog | undefined;
  /** The groups of the stores, in a segment that has all ends or follows a move. Releases without groups wrote none. */
  readonly placements?: readonly Placement[] | undefined;
}

/** A copy is a header, and then its batches or its rows. */
export type Frame = Exclude<CopyPart, { $case: 'end' }> | { readonly $case: 'index'; readonly value: Index };

const NAME = 'synod backup ';
const START = Buffer.from(`${NAME}1\n`);
const HEAD_BYTES = 9;
const KIND = { part: 1, index: 2 } as const;
/** The longest frame is an index with the names of all logs. */
const FRAME_BYTES_MAX = 64 * 1024 * 1024;
/** A busy log comes in thousands of short batches a second, and each piece of a file costs a call. */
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

/** Throws DATA_LOSS for a file that was cut off or changed, or is not of `cluster`; otherwise as `Target.get`. */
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

/** Reads and checks the whole file. */
export async function readIndex(target: Target, name: string, cluster: string | undefined): Promise<Index> {
  let index: Index | undefined;
  for await (const frame of readFile(target, name, cluster)) if (frame.$case === 'index') index = frame.value;
  return index as Index;
}

/**
 * Whether the error is about the file itself, so that to read it again would not help. A full disk during a replay is also reported as
 * DATA_LOSS, but says nothing about the file.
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

/** Cuts pieces of any size to the sizes that are asked for. */
class Input {
  readonly #pieces: AsyncIterator<Uint8Array>;
  #rest: Buffer = Buffer.alloc(0);

  constructor(pieces: AsyncIterable<Uint8Array>) {
    this.#pieces = pieces[Symbol.asyncIterator]();
  }

  /** Undefined if fewer are left. */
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
