/**
 * Limits the number of "parts" in a protobuf message: its tags, lengths and 32-bit varints, of which most fields have
 * two. A limit on bytes is not enough, because an empty two-byte field can decode into an object of hundreds of bytes.
 */
import { BinaryReader } from '@bufbuild/protobuf/wire';

export const PARTS_MAX = {
  /** The limit for a request. */
  request: 50_000,
  /**
   * The limit for a response, and for a frame between members. Senders fill a frame to about 1 MiB, and a part takes at
   * least one byte.
   */
  bulk: 1_000_000,
} as const;

/** Counters for the message being decoded. They are module variables, so that decoding allocates no closures. */
let partsLeft = 0;
let partsLimit = 0;
let characters = 0;
const plain = new BinaryReader(new Uint8Array(0));

function countPart(this: BinaryReader): number {
  if (--partsLeft < 0) throw new Error(`it has too many fields; the limit is about ${partsLimit / 2}`);
  return plain.uint32.call(this);
}

class CountingReader extends BinaryReader {
  override uint32 = countPart;

  override string(strict?: boolean): string {
    const text = super.string(strict);
    characters += text.length;
    return text;
  }
}

/**
 * Runs a generated decoder, and counts the message's parts and the characters of its strings. Throws as soon as the
 * parts exceed `partsMax`.
 */
export function decodeCounting<T>(
  decode: (bytes: Buffer) => T,
  bytes: Uint8Array,
  partsMax: number,
): { message: T; parts: number; characters: number } {
  partsLeft = partsLimit = partsMax;
  characters = 0;
  // A generated decoder also accepts a reader instead of bytes, although the type here says Buffer.
  const message = decode(new CountingReader(bytes) as unknown as Buffer);
  return { message, parts: partsMax - partsLeft, characters };
}

/**
 * Decodes a message with at most `partsMax` parts. One of up to `partsMax` bytes skips the counting, because each part
 * takes at least one byte.
 */
export function decodeLimited<B extends Uint8Array, T>(decode: (bytes: B) => T, bytes: B, partsMax: number): T {
  if (bytes.length <= partsMax) return decode(bytes);
  return decodeCounting(decode as (bytes: Uint8Array) => T, bytes, partsMax).message;
}
