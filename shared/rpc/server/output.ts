/**
 * The output of one connection. Frames are collected in a buffer, and all frames of one tick are sent with one write.
 */
import type { Socket } from 'node:net';
import { FLAG, FRAME, HEAD_BYTES, PAYLOAD_BYTES_MAX, requireLength, WINDOW_BYTES } from './frames.ts';
import type { ErrorCode } from './frames.ts';
import type { ServerLimits } from './limits.ts';
import type { Permit } from '#shared/base/budget.ts';

const BUFFER_BYTES = 64 * 1024;
/**
 * The size of the first buffer of a tick. It is small because one event may go to thousands of connections, each of
 * which then holds a buffer.
 */
const SMALL_BYTES = 1024;
/** Pools of reusable buffers. `most` is the maximum number of free buffers that a pool keeps. */
const LARGE = { bytes: BUFFER_BYTES, most: 192, free: [] as Buffer[] };
const SMALL = { bytes: SMALL_BYTES, most: 4_096, free: [] as Buffer[] };

const NOTHING = Buffer.alloc(0);

/** The size of a gRPC message's prefix: one byte for the compressed flag, and four for the length. */
export const PREFIX_BYTES = 5;

export interface OutputPorts {
  readonly limits: Pick<ServerLimits, 'queueBytesMax'>;
  /** Charges the socket's unsent bytes to a memory budget. Default: only `limits` bounds them. */
  readonly hold?: (bytes: number) => Permit;
  readonly isMemoryFull?: () => boolean;
  /** Called when the socket's write queue has drained. */
  readonly onEmpty: () => void;
}

export class Output {
  readonly #socket: Socket;
  /** True without TLS. Only then can a write complete synchronously. */
  readonly #isPlain: boolean;
  readonly #ports: OutputPorts;
  #buffer: Buffer | undefined;
  #at = 0;
  /** The memory permit for the socket's unsent bytes. */
  #permit: Permit | undefined;

  constructor(socket: Socket, isPlain: boolean, ports: OutputPorts) {
    this.#socket = socket;
    this.#isPlain = isPlain;
    this.#ports = ports;
    socket.on('close', () => {
      this.#count();
    });
  }

  /** Whether writers must wait for the peer to read. While memory is short, a single pending write counts as full. */
  get isFull(): boolean {
    const { writableLength } = this.#socket;
    if (writableLength + this.#at > this.#ports.limits.queueBytesMax) return true;
    return writableLength > 0 && this.#ports.isMemoryFull?.() === true;
  }

  /** Appends a frame with the given payload. */
  frame(type: number, flags: number, stream: number, payload: readonly number[] | Buffer): void {
    const buffer = this.#begin(payload.length, type, flags, stream);
    buffer.set(payload, this.#at);
    this.#at += payload.length;
  }

  /** Appends a header block, split into CONTINUATION frames if necessary. */
  headers(flags: number, stream: number, block: Buffer): void {
    if (block.length <= PAYLOAD_BYTES_MAX) return this.frame(FRAME.headers, flags | FLAG.endHeaders, stream, block);
    this.frame(FRAME.headers, flags, stream, block.subarray(0, PAYLOAD_BYTES_MAX));
    for (let at = PAYLOAD_BYTES_MAX; at < block.length; at += PAYLOAD_BYTES_MAX) {
      const part = block.subarray(at, at + PAYLOAD_BYTES_MAX);
      this.frame(FRAME.continuation, at + part.length === block.length ? FLAG.endHeaders : 0, stream, part);
    }
  }

  /** Appends a frame whose payload consists of 32-bit numbers. */
  numbers(type: number, flags: number, stream: number, ...numbers: readonly number[]): void {
    this.#begin(4 * numbers.length, type, flags, stream);
    for (const each of numbers) this.#uint32(each);
  }

  /**
   * Appends a connection's first frames: SETTINGS, and a WINDOW_UPDATE that raises the connection's window to
   * `windowBytes`.
   */
  greet(windowBytes: number, settings: readonly (readonly [key: number, value: number])[]): void {
    const buffer = this.#begin(6 * settings.length, FRAME.settings, 0, 0);
    for (const [key, value] of settings) {
      buffer[this.#at++] = 0;
      buffer[this.#at++] = key;
      this.#uint32(value);
    }
    if (windowBytes > WINDOW_BYTES) this.numbers(FRAME.window, 0, 0, windowBytes - WINDOW_BYTES);
  }

  ping(byte: number): void {
    this.frame(FRAME.ping, 0, 0, new Array<number>(8).fill(byte));
  }

  /** Handles a received PING frame: acknowledges it, unless it is itself an acknowledgement. */
  answerPing(flags: number, payload: Buffer): void {
    requireLength(payload.length === 8);
    if ((flags & FLAG.ack) === 0) this.frame(FRAME.ping, FLAG.ack, 0, payload);
  }

  reset(stream: number, code: ErrorCode): void {
    this.numbers(FRAME.reset, 0, stream, code);
  }

  /** Appends a whole gRPC message, with its prefix, as one DATA frame. */
  message(stream: number, message: Buffer): void {
    const buffer = this.#begin(PREFIX_BYTES + message.length, FRAME.data, 0, stream);
    buffer[this.#at++] = 0;
    this.#uint32(message.length);
    buffer.set(message, this.#at);
    this.#at += message.length;
  }

  /** Appends the range [from, to) of `bytes` as a DATA frame, without adding a prefix. */
  part(stream: number, bytes: Buffer, from: number, to: number): void {
    const buffer = this.#begin(to - from, FRAME.data, 0, stream);
    bytes.copy(buffer, this.#at, from, to);
    this.#at += to - from;
  }

  /**
   * Writes the buffered frames, unless an earlier write is still pending. Each pending write holds a whole buffer,
   * however little is in it.
   */
  flush(): void {
    if (this.#socket.writableLength === 0) this.flushAll();
  }

  /** Writes the buffered frames, even if an earlier write is still pending. */
  flushAll(): void {
    const buffer = this.#buffer;
    if (buffer === undefined || this.#at === 0) return;
    const socket = this.#socket;
    const bytes = buffer.subarray(0, this.#at);
    const isAwaited = !this.#isPlain || this.isFull;
    this.#at = 0;
    this.#buffer = undefined;
    // A socket without TLS usually completes the write synchronously. Omit the callback then, because it would cost
    // another pass through Node's queues.
    if (!isAwaited) socket.write(bytes);
    if (!isAwaited && socket.writableLength === 0) return recycle(buffer);
    socket.write(isAwaited ? bytes : NOTHING, () => {
      recycle(buffer);
      this.#count();
      if (socket.writableLength === 0 && !socket.destroyed) this.#ports.onEmpty();
    });
    this.#count();
  }

  #count(): void {
    const bytes = this.#socket.destroyed ? 0 : this.#socket.writableLength;
    const before = this.#permit;
    this.#permit = bytes === 0 ? undefined : this.#ports.hold?.(bytes);
    before?.release();
  }

  #begin(length: number, type: number, flags: number, stream: number): Buffer {
    if (this.#at + HEAD_BYTES + length > BUFFER_BYTES) this.flushAll();
    const buffer = this.#bufferFor(this.#at + HEAD_BYTES + length);
    let at = this.#at;
    buffer[at++] = length >>> 16;
    buffer[at++] = length >>> 8;
    buffer[at++] = length;
    buffer[at++] = type;
    buffer[at++] = flags;
    this.#at = at;
    this.#uint32(stream);
    return buffer;
  }

  #bufferFor(bytes: number): Buffer {
    const before = this.#buffer;
    if (before !== undefined && bytes <= before.length) return before;
    const pool = bytes <= SMALL_BYTES ? SMALL : LARGE;
    this.#buffer = pool.free.pop() ?? Buffer.allocUnsafeSlow(pool.bytes);
    if (before !== undefined) {
      this.#buffer.set(before);
      recycle(before);
    }
    return this.#buffer;
  }

  #uint32(value: number): void {
    const buffer = this.#buffer as Buffer;
    let at = this.#at;
    buffer[at++] = value >>> 24;
    buffer[at++] = value >>> 16;
    buffer[at++] = value >>> 8;
    buffer[at++] = value;
    this.#at = at;
  }
}

const RESOLVED = Promise.resolve();

/** Runs `callback` in a microtask. This is cheaper than `queueMicrotask`, which creates an async resource each time. */
export function soon(callback: () => void): void {
  void RESOLVED.then(callback);
}

/**
 * Returns a copy of a message with its gRPC prefix. The copy is not from Node's buffer pool, because it may be queued
 * for long and would keep the whole pool in memory.
 */
export function framed(message: Buffer, form: 'plain' | 'compressed' = 'plain'): Buffer {
  const out = Buffer.allocUnsafeSlow(PREFIX_BYTES + message.length);
  out[0] = form === 'plain' ? 0 : 1;
  out.writeUInt32BE(message.length, 1);
  message.copy(out, PREFIX_BYTES);
  return out;
}

function recycle(buffer: Buffer): void {
  const { free, most } = buffer.length === SMALL_BYTES ? SMALL : LARGE;
  if (free.length < most) free.push(buffer);
}

export function prefixOf(length: number): Buffer {
  const prefix = Buffer.alloc(PREFIX_BYTES);
  prefix.writeUInt32BE(length, 1);
  return prefix;
}
