/** Puts messages together from the data of one call. Frames and messages do not align, and even a prefix may come in pieces. */
import { PREFIX_BYTES } from './output.ts';

/** Pieces are joined up to this size: each buffer takes a hundred bytes, whatever is in it. Bytes. */
const JOINED_BYTES = 4_096;
/** A large message waits in blocks of about this size. Its frames would leave gaps in the memory that are too small for the next read. */
const BLOCK_BYTES = 256 * 1024;

/** A message that cannot be taken: the call ends with this status. */
export interface MessageFault {
  readonly code: number;
  readonly message: string;
}

export class MessageReader {
  readonly #bytesMax: number;
  #pieces: Buffer[] = [];
  #bytes = 0;
  /** Bytes of the next message, once its prefix is here. Memory grows with what arrives, never with what is claimed. */
  #length: number | undefined;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Bytes that wait here. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Takes a copy: a view would keep everything that came with the piece, and no limit counts that. */
  push(piece: Buffer): void {
    if (piece.length === 0) return;
    const last = this.#pieces.at(-1);
    if (last !== undefined && last.length + piece.length < JOINED_BYTES)
      this.#pieces[this.#pieces.length - 1] = join([last, piece]);
    else this.#pieces.push(join([piece]));
    this.#bytes += piece.length;
    // Only within one message: a small one that is a view of a block would keep all of it.
    if (this.#bytes < (this.#length ?? 0) && this.#bytes % BLOCK_BYTES < piece.length) this.#makeBlock();
  }

  #makeBlock(): void {
    const loose = this.#pieces.splice(this.#pieces.findLastIndex(({ length }) => length > BLOCK_BYTES / 2) + 1);
    if (loose.length > 0) this.#pieces.push(join(loose));
  }

  /** Drops what waits here, for a call that is over. */
  clear(): void {
    this.#pieces = [];
    this.#bytes = 0;
  }

  /** The next whole message; undefined until it is there. */
  next(): Buffer | MessageFault | undefined {
    const message = this.#next();
    const [first] = this.#pieces;
    // What is left of a piece must not keep the messages that were taken from it.
    if (message === undefined && first !== undefined && 2 * first.length < first.buffer.byteLength)
      this.#pieces[0] = join([first]);
    return message;
  }

  #next(): Buffer | MessageFault | undefined {
    if (this.#length === undefined) {
      if (this.#bytes < PREFIX_BYTES) return undefined;
      const prefix = this.#take(PREFIX_BYTES);
      if (prefix[0] !== 0) return { code: 12, message: 'a compressed message came; send messages uncompressed' };
      const length = prefix.readUInt32BE(1);
      if (length > this.#bytesMax)
        return { code: 8, message: `a message of ${length} bytes came; the limit is ${this.#bytesMax}` };
      this.#length = length;
    }
    if (this.#bytes < this.#length) return undefined;
    const length = this.#length;
    this.#length = undefined;
    return this.#take(length);
  }

  #take(length: number): Buffer {
    this.#bytes -= length;
    const [first] = this.#pieces;
    if (first !== undefined && first.length > length) {
      this.#pieces[0] = first.subarray(length);
      return first.subarray(0, length);
    }
    const taken: Buffer[] = [];
    let at = 0;
    for (let left = length; left > 0; at++) {
      const piece = this.#pieces[at] as Buffer;
      taken.push(piece.subarray(0, left));
      if (piece.length > left) {
        this.#pieces[at] = piece.subarray(left);
        break;
      }
      left -= piece.length;
    }
    this.#pieces.splice(0, at);
    return taken.length === 1 ? (taken[0] as Buffer) : join(taken);
  }
}

/** In memory of its own: a small buffer from Node's pool keeps the whole pool alive. */
export function join(pieces: readonly Buffer[]): Buffer {
  const joined = Buffer.allocUnsafeSlow(pieces.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const piece of pieces) at += piece.copy(joined, at);
  return joined;
}
