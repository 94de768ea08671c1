/**
 * Reassembles gRPC messages from the DATA frames of one call. Frames and messages do not align, and even a length
 * prefix may be split.
 *
 * Data is parsed in the caller's buffer, so a message that is taken immediately is copied only once. `retain` copies
 * whatever is left over.
 */
import { PREFIX_BYTES } from './output.ts';
import { STATUS } from './response-headers.ts';
import type { CallStatus } from './response-headers.ts';

const NOTHING = Buffer.alloc(0);

export class MessageReader {
  /** Whether the most recently read prefix had the compressed flag. */
  isCompressed = false;
  /** The bytes that are still missing from the message that `take` is assembling. */
  missingBytes = 0;
  readonly #bytesMax: number;
  /** The range [#at, #end) of this buffer holds received bytes that are not yet part of `#message`. */
  #data: Buffer = NOTHING;
  #at = 0;
  #end = 0;
  #isLent = false;
  /** The length of the next message, once its prefix has been read. */
  #length: number | undefined;
  /** The partly filled buffer of the next message, if `take` was called before it was complete. */
  #message: Buffer | undefined;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** The number of received bytes that are not yet part of a message. */
  get bytes(): number {
    return this.#end - this.#at;
  }

  get isEmpty(): boolean {
    return this.#at === this.#end && this.#length === undefined;
  }

  /** Adds the range [from, to) of `data`. The caller must not change these bytes until it has called `retain`. */
  push(data: Buffer, from: number, to: number): void {
    const start = this.#message === undefined ? from : from + this.#fill(this.#message, data, from, to);
    if (this.#at === this.#end) return this.#use(data, start, to, true);
    // Grow with spare room, so that data that arrives byte by byte is not copied again for each byte.
    if (this.#isLent || this.#end + to - start > this.#data.length) this.#move(to - start + (this.bytes >> 2));
    this.#end += data.copy(this.#data, this.#end, start, to);
  }

  /** Copies the unconsumed bytes, so that the caller can reuse the buffer that it passed to `push`. */
  retain(): void {
    if (this.#at === this.#end) this.#use(NOTHING, 0, 0, false);
    else if (this.#isLent) this.#move(0);
  }

  /** Drops all buffered data, for a call that has ended. */
  clear(): void {
    this.#use(NOTHING, 0, 0, false);
    this.#message = undefined;
    this.missingBytes = 0;
  }

  /**
   * Returns the length of the next message, or undefined if its prefix is incomplete. If the message is too large,
   * returns the status with which to fail the call.
   */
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

  /** Returns the next message, or undefined if it is incomplete. The first call allocates the message's full size. */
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

  /** Copies data into the incomplete message, and returns the number of bytes copied. */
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

/**
 * Small messages are cut from a shared slab, because separate allocations are slow. One message keeps its whole slab in
 * memory, so a slab is no larger than the overhead charged for a call (`CALL_BYTES`).
 */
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
