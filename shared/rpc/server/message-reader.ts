/** Puts messages together from the data of one call. Frames and messages do not align, and even a prefix may come in pieces. */
import { PREFIX_BYTES } from './output.ts';
import { STATUS } from './response-headers.ts';
import type { CallStatus } from './response-headers.ts';

/** Pieces are joined up to this size: each buffer takes a hundred bytes, whatever is in it. */
const JOINED_BYTES = 4_096;

export class MessageReader {
  /** Of the message whose length is known, or that was taken last. */
  isCompressed = false;
  readonly #bytesMax: number;
  /** What has come and is not part of `#message`. */
  #pieces: Buffer[] = [];
  #bytes = 0;
  /** Of the next message, once its prefix is here. */
  #length: number | undefined;
  /** That message, if `take` has asked for it before it was whole. */
  #message: Buffer | undefined;
  #missingBytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Bytes that nobody has asked for yet. */
  get bytes(): number {
    return this.#bytes;
  }

  /** What is still to come of the message that `take` has asked for. */
  get missingBytes(): number {
    return this.#missingBytes;
  }

  get isEmpty(): boolean {
    return this.#bytes === 0 && this.#length === undefined;
  }

  /** Takes a copy: a view would keep everything that came with the data. */
  push(data: Buffer): void {
    const piece = this.#fill(data);
    if (piece.length === 0) return;
    const last = this.#pieces.at(-1);
    if (last !== undefined && last.length + piece.length < JOINED_BYTES)
      this.#pieces[this.#pieces.length - 1] = join([last, piece]);
    else this.#pieces.push(join([piece]));
    this.#bytes += piece.length;
  }

  /** Drops what waits here, for a call that is over. */
  clear(): void {
    this.#pieces = [];
    this.#message = undefined;
    this.#bytes = this.#missingBytes = 0;
  }

  /** Of the next message; undefined until its prefix is here. A status ends the call. */
  nextLength(): number | CallStatus | undefined {
    if (this.#length !== undefined || this.#bytes < PREFIX_BYTES) return this.#length;
    const prefix = this.#cut(PREFIX_BYTES);
    this.isCompressed = prefix[0] !== 0;
    const length = prefix.readUInt32BE(1);
    if (length <= this.#bytesMax) return (this.#length = length);
    return {
      code: STATUS.resourceExhausted,
      message: `a message of ${length} bytes came; the limit is ${this.#bytesMax}`,
    };
  }

  /** That message; undefined until it is whole. From the first call on, it takes all its memory. */
  take(): Buffer | undefined {
    const length = this.#length;
    if (length === undefined) return undefined;
    if (this.#message === undefined && this.#bytes < length) {
      this.#message = Buffer.allocUnsafeSlow(length);
      this.#missingBytes = length;
      for (const piece of this.#pieces.splice(0)) this.#fill(piece);
      this.#bytes = 0;
    }
    if (this.#missingBytes > 0) return undefined;
    const message = this.#message ?? this.#cut(length);
    this.#message = this.#length = undefined;
    return message;
  }

  /** Returns what does not belong to `#message`. */
  #fill(data: Buffer): Buffer {
    if (this.#message === undefined) return data;
    const bytes = data.copy(this.#message, this.#message.length - this.#missingBytes);
    this.#missingBytes -= bytes;
    return data.subarray(bytes);
  }

  #cut(length: number): Buffer {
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
function join(pieces: readonly Buffer[]): Buffer {
  const joined = Buffer.allocUnsafeSlow(pieces.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const piece of pieces) at += piece.copy(joined, at);
  return joined;
}
