/**
 * Puts messages together from the data of one call. Frames and messages do not align, and even a prefix may come in pieces.
 *
 * Data is read where it came, so a message that is taken at once is copied once. What is left over is copied by `keep`.
 */
import { PREFIX_BYTES } from './output.ts';
import { STATUS } from './response-headers.ts';
import type { CallStatus } from './response-headers.ts';

const NOTHING = Buffer.alloc(0);

export class MessageReader {
  /** Of the message whose length is known, or that was taken last. */
  isCompressed = false;
  /** What is still to come of the message that `take` has asked for. */
  missingBytes = 0;
  readonly #bytesMax: number;
  /** Bytes [at, end) of it have come, and are no part of `#message`. */
  #data: Buffer = NOTHING;
  #at = 0;
  #end = 0;
  #isLent = false;
  /** Of the next message, once its prefix is here. */
  #length: number | undefined;
  /** That message, if `take` has asked for it before it was whole. */
  #message: Buffer | undefined;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Bytes that nobody has asked for yet. */
  get bytes(): number {
    return this.#end - this.#at;
  }

  get isEmpty(): boolean {
    return this.#at === this.#end && this.#length === undefined;
  }

  /** Bytes [from, to) of `data` have come. They must stay as they are until `keep`. */
  push(data: Buffer, from: number, to: number): void {
    const start = this.#message === undefined ? from : from + this.#fill(this.#message, data, from, to);
    if (this.#at === this.#end) return this.#use(data, start, to, true);
    // With room for more, so that data that comes byte by byte is not copied for each.
    if (this.#isLent || this.#end + to - start > this.#data.length) this.#move(to - start + (this.bytes >> 2));
    this.#end += data.copy(this.#data, this.#end, start, to);
  }

  /** Copies what was pushed and not taken. */
  keep(): void {
    if (this.#at === this.#end) this.#use(NOTHING, 0, 0, false);
    else if (this.#isLent) this.#move(0);
  }

  /** Drops what waits here, for a call that is over. */
  clear(): void {
    this.#use(NOTHING, 0, 0, false);
    this.#message = undefined;
    this.missingBytes = 0;
  }

  /** Of the next message; undefined until its prefix is here. A status ends the call. */
  nextLength(): number | CallStatus | undefined {
    if (this.#length !== undefined || this.#end - this.#at < PREFIX_BYTES) return this.#length;
    this.isCompressed = this.#data[this.#at] !== 0;
    const length = this.#data.readUInt32BE(this.#at + 1);
    this.#at += PREFIX_BYTES;
    if (length <= this.#bytesMax) return (this.#length = length);
    return {
      code: STATUS.resourceExhausted,
      message: `a message of ${length} bytes came; the limit is ${this.#bytesMax}`,
    };
  }

  /** That message; undefined until it is whole. From the first call on, it takes all its memory. */
  take(): Buffer | undefined {
    if (this.#length === undefined) return undefined;
    if (this.#message === undefined) {
      this.#message = allocate((this.missingBytes = this.#length));
      this.#at += this.#fill(this.#message, this.#data, this.#at, this.#end);
    }
    if (this.missingBytes > 0) return undefined;
    const message = this.#message;
    this.#message = this.#length = undefined;
    return message;
  }

  /** Returns how many bytes the message took. */
  #fill(message: Buffer, data: Buffer, from: number, to: number): number {
    const bytes = data.copy(message, message.length - this.missingBytes, from, to);
    this.missingBytes -= bytes;
    return bytes;
  }

  #move(spareBytes: number): void {
    const own = Buffer.allocUnsafeSlow(this.bytes + spareBytes);
    this.#use(own, 0, this.#data.copy(own, 0, this.#at, this.#end), false);
  }

  #use(data: Buffer, at: number, end: number, isLent: boolean): void {
    this.#data = data;
    this.#at = at;
    this.#end = end;
    this.#isLent = isLent;
  }
}

/** Memory of its own is slow to get for a small message. It keeps its whole slab alive, so that is no more than a call counts for. */
const SLAB_BYTES = 4_096;
let slab = NOTHING;
let slabAt = 0;

function allocate(bytes: number): Buffer {
  if (bytes > SLAB_BYTES / 4) return Buffer.allocUnsafeSlow(bytes);
  if (slabAt + bytes > slab.length) {
    slab = Buffer.allocUnsafeSlow(SLAB_BYTES);
    slabAt = 0;
  }
  return slab.subarray(slabAt, (slabAt += bytes));
}
