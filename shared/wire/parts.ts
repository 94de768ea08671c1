/**
 * Limits on the parts of a message: its tags, lengths and short numbers. Most fields have two. An empty field of two bytes may become an
 * object of hundreds, so the size of a message says little about the memory and the time that it takes.
 */
import { BinaryReader } from '@bufbuild/protobuf/wire';

export const PARTS_MAX = {
  /** Of a request. */
  request: 50_000,
  /** Of an answer, and of a frame between members. Senders fill a frame to about 1 MiB, and a part takes at least one byte. */
  bulk: 1_000_000,
} as const;

/** Of the message that is being decoded. They stand here, so that a message costs no closures. */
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

/** Decodes with generated code, and counts the parts and the characters of texts. Throws as soon as there are more than `partsMax`. */
export function decodeCounting<T>(
  decode: (bytes: Buffer) => T,
  bytes: Uint8Array,
  partsMax: number,
): { message: T; parts: number; characters: number } {
  partsLeft = partsLimit = partsMax;
  characters = 0;
  // Generated code takes a reader in the place of bytes.
  const message = decode(new CountingReader(bytes) as unknown as Buffer);
  return { message, parts: partsMax - partsLeft, characters };
}

/** Decodes under the same limit. A part takes at least one byte, so a message of up to `partsMax` bytes is not counted. */
export function decodeLimited<B extends Uint8Array, T>(decode: (bytes: B) => T, bytes: B, partsMax: number): T {
  if (bytes.length <= partsMax) return decode(bytes);
  return decodeCounting(decode as (bytes: Uint8Array) => T, bytes, partsMax).message;
}
