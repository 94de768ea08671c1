/** Splits the bytes of one connection into HTTP/2 frames, and joins the CONTINUATION frames of a header block. */
import { CODE, ConnectionError, FLAG, FRAME, HEAD_BYTES, PAYLOAD_BYTES_MAX, PREFACE } from './frames.ts';

export interface FrameListener {
  /**
   * Called for each frame other than headers. The payload is the range [from, to) of `bytes`, which is valid only until
   * the next read.
   */
  readonly onFrame: (type: number, flags: number, stream: number, bytes: Buffer, from: number, to: number) => void;
  /** Called with a complete header block. */
  readonly onHeaders: (flags: number, stream: number, bytes: Buffer, from: number, to: number) => void;
}

const NOTHING = Buffer.alloc(0);
/**
 * The size limit of a header block across all its frames. It leaves ample room for the largest headers that a request
 * may have.
 */
const BLOCK_BYTES_MAX = 64 * 1024;
const BLOCK_FRAMES_MAX = 16;

interface Block {
  readonly stream: number;
  readonly flags: number;
  readonly pieces: Buffer[];
  bytes: number;
}

export class FrameReader {
  readonly #listener: FrameListener;
  #rest: Buffer = NOTHING;
  #hasPreface: boolean;
  /** The header block that is waiting for CONTINUATION frames, if any. */
  #block: Block | undefined;

  constructor(listener: FrameListener, way: 'from a client' | 'from a server' = 'from a client') {
    // Only clients send the connection preface, so do not expect one from a server.
    this.#hasPreface = way === 'from a server';
    this.#listener = listener;
  }

  /** Whether the HTTP/2 connection preface has been received. */
  get hasPreface(): boolean {
    return this.#hasPreface;
  }

  /**
   * Parses frames from `chunk`, and keeps no reference to it. Returns false if it stopped early because
   * `performance.now()` reached `until`; the next call continues from there. Throws a ConnectionError for invalid
   * HTTP/2.
   */
  read(chunk: Buffer, until = Infinity): boolean {
    // Reads of a large message usually end in the middle of a frame. Append only the missing part of that frame to the
    // leftover, instead of copying the whole chunk.
    const rest = this.#rest;
    const missing =
      this.#hasPreface && rest.length >= HEAD_BYTES ? HEAD_BYTES + rest.readUIntBE(0, 3) - rest.length : 0;
    if (missing <= 0 || missing >= chunk.length) return this.#readAfterRest(chunk, until);
    this.#readAfterRest(chunk.subarray(0, missing), Infinity);
    return this.#readAfterRest(chunk.subarray(missing), until);
  }

  #readAfterRest(chunk: Buffer, until: number): boolean {
    let bytes = chunk.length === 0 ? this.#rest : chunk;
    if (this.#rest.length > 0 && chunk.length > 0) bytes = Buffer.concat([this.#rest, chunk]);
    let at = 0;
    if (!this.#hasPreface) {
      const length = Math.min(bytes.length, PREFACE.length);
      if (PREFACE.compare(bytes, 0, length, 0, length) !== 0)
        throw new ConnectionError(CODE.protocol, 'what came is no HTTP/2');
      this.#hasPreface = length === PREFACE.length;
      at = this.#hasPreface ? length : 0;
    }
    for (let next = this.#readFrame(bytes, at); next > at; next = this.#readFrame(bytes, at)) {
      at = next;
      if (at === bytes.length || until === Infinity || performance.now() < until) continue;
      this.#rest = bytes === chunk ? Buffer.from(bytes.subarray(at)) : bytes.subarray(at);
      return false;
    }
    this.#rest = at === bytes.length ? NOTHING : Buffer.from(bytes.subarray(at));
    return true;
  }

  /** Returns where the next frame begins, or `at` if this one is not complete. */
  #readFrame(bytes: Buffer, at: number): number {
    if (!this.#hasPreface || bytes.length - at < HEAD_BYTES) return at;
    const length = ((bytes[at] as number) << 16) | ((bytes[at + 1] as number) << 8) | (bytes[at + 2] as number);
    if (length > PAYLOAD_BYTES_MAX)
      throw new ConnectionError(CODE.frameSize, `a frame has ${length} bytes; ${PAYLOAD_BYTES_MAX} are allowed`);
    const start = at + HEAD_BYTES;
    if (start + length > bytes.length) return at;
    const stream = bytes.readUInt32BE(at + 5) & 0x7fffffff;
    this.#frame(bytes[at + 3] as number, bytes[at + 4] as number, stream, bytes, start, start + length);
    return start + length;
  }

  #frame(type: number, flags: number, stream: number, bytes: Buffer, from: number, to: number): void {
    if (this.#block !== undefined || type === FRAME.continuation) this.#continue(type, flags, stream, bytes, from, to);
    else if (type !== FRAME.headers) this.#listener.onFrame(type, flags, stream, bytes, from, to);
    else {
      const start = contentStart(flags, from);
      const end = contentEnd(flags, bytes, from, to);
      const first = (flags & FLAG.priority) === 0 ? start : start + 5;
      if (first > end) throw new ConnectionError(CODE.protocol, 'a header frame is too short');
      if ((flags & FLAG.endHeaders) !== 0) this.#listener.onHeaders(flags, stream, bytes, first, end);
      else this.#block = { stream, flags, pieces: [Buffer.from(bytes.subarray(first, end))], bytes: end - first };
    }
  }

  #continue(type: number, flags: number, stream: number, bytes: Buffer, from: number, to: number): void {
    const block = this.#block;
    if (block === undefined || type !== FRAME.continuation || stream !== block.stream)
      throw new ConnectionError(CODE.protocol, 'a header block is interrupted, or goes on without a beginning');
    block.pieces.push(Buffer.from(bytes.subarray(from, to)));
    block.bytes += to - from;
    if (block.bytes > BLOCK_BYTES_MAX || block.pieces.length > BLOCK_FRAMES_MAX)
      throw new ConnectionError(
        CODE.calm,
        `a header block has more than ${BLOCK_BYTES_MAX} bytes or ${BLOCK_FRAMES_MAX} frames`,
        'headers.size.max',
      );
    if ((flags & FLAG.endHeaders) === 0) return;
    this.#block = undefined;
    const whole = Buffer.concat(block.pieces);
    this.#listener.onHeaders(block.flags, stream, whole, 0, whole.length);
  }
}

/** Returns the offset of a payload's content, after the pad length if there is one. */
export function contentStart(flags: number, from: number): number {
  return (flags & FLAG.padded) === 0 ? from : from + 1;
}

/** Returns the end of a payload's content, before any padding. */
export function contentEnd(flags: number, bytes: Buffer, from: number, to: number): number {
  if ((flags & FLAG.padded) === 0) return to;
  const end = to - (bytes[from] ?? 0);
  if (from + 1 > end) throw new ConnectionError(CODE.protocol, 'a frame has more padding than payload');
  return end;
}
