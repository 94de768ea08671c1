/** What leaves on one connection: frames gather in a buffer, and all of one tick leave with one write. */
import type { Socket } from 'node:net';
import { FLAG, FRAME, HEAD_BYTES, PAYLOAD_BYTES_MAX, requireLength, WINDOW_BYTES } from './frames.ts';
import type { ErrorCode } from './frames.ts';
import type { ServerLimits } from './limits.ts';
import type { Permit } from '../../base/budget.ts';

const BUFFER_BYTES = 64 * 1024;
/** The first buffer of a tick. One event may go to thousands of connections, each of which then holds one. */
const SMALL_BYTES = 1024;
/** Buffers that can be used again, and how many of them are kept. */
const LARGE = { bytes: BUFFER_BYTES, most: 192, free: [] as Buffer[] };
const SMALL = { bytes: SMALL_BYTES, most: 4_096, free: [] as Buffer[] };

const NOTHING = Buffer.alloc(0);

/** Bytes before a message: whether it is compressed, and its length. */
export const PREFIX_BYTES = 5;

export interface OutputPorts {
  readonly limits: Pick<ServerLimits, 'queueBytesMax'>;
  /** Counts bytes that wait in the socket. Default: only `limits` bounds them. */
  readonly hold?: (bytes: number) => Permit;
  readonly isMemoryFull?: () => boolean;
  /** Nothing waits in the socket any more. */
  readonly onEmpty: () => void;
}

export class Output {
  readonly #socket: Socket;
  /** TLS never finishes a write at once. */
  readonly #isPlain: boolean;
  readonly #ports: OutputPorts;
  #buffer: Buffer | undefined;
  #at = 0;
  /** For what waits in the socket. */
  #permit: Permit | undefined;

  constructor(socket: Socket, isPlain: boolean, ports: OutputPorts) {
    this.#socket = socket;
    this.#isPlain = isPlain;
    this.#ports = ports;
    socket.on('close', () => {
      this.#count();
    });
  }

  /** Whether the peer must take something before it gets more. While memory is short, a socket holds only one write. */
  get isFull(): boolean {
    const { writableLength } = this.#socket;
    if (writableLength + this.#at > this.#ports.limits.queueBytesMax) return true;
    return writableLength > 0 && this.#ports.isMemoryFull?.() === true;
  }

  /** A frame with a few bytes of payload. */
  frame(type: number, flags: number, stream: number, payload: readonly number[] | Buffer): void {
    const buffer = this.#begin(payload.length, type, flags, stream);
    buffer.set(payload, this.#at);
    this.#at += payload.length;
  }

  /** A header block, in as many frames as it needs. */
  headers(flags: number, stream: number, block: Buffer): void {
    if (block.length <= PAYLOAD_BYTES_MAX) return this.frame(FRAME.headers, flags | FLAG.endHeaders, stream, block);
    this.frame(FRAME.headers, flags, stream, block.subarray(0, PAYLOAD_BYTES_MAX));
    for (let at = PAYLOAD_BYTES_MAX; at < block.length; at += PAYLOAD_BYTES_MAX) {
      const part = block.subarray(at, at + PAYLOAD_BYTES_MAX);
      this.frame(FRAME.continuation, at + part.length === block.length ? FLAG.endHeaders : 0, stream, part);
    }
  }

  /** A frame of 32-bit numbers. */
  numbers(type: number, flags: number, stream: number, ...numbers: readonly number[]): void {
    this.#begin(4 * numbers.length, type, flags, stream);
    for (const each of numbers) this.#uint32(each);
  }

  /** The first frames of a connection: the settings, and what the peer may send on it. */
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

  /** For each ping that comes, answers included. */
  answerPing(flags: number, payload: Buffer): void {
    requireLength(payload.length === 8);
    if ((flags & FLAG.ack) === 0) this.frame(FRAME.ping, FLAG.ack, 0, payload);
  }

  reset(stream: number, code: ErrorCode): void {
    this.numbers(FRAME.reset, 0, stream, code);
  }

  /** A whole message in one frame. */
  message(stream: number, message: Buffer): void {
    const buffer = this.#begin(PREFIX_BYTES + message.length, FRAME.data, 0, stream);
    buffer[this.#at++] = 0;
    this.#uint32(message.length);
    buffer.set(message, this.#at);
    this.#at += message.length;
  }

  /** A part of what `framed` made. */
  part(stream: number, bytes: Buffer, from: number, to: number): void {
    const buffer = this.#begin(to - from, FRAME.data, 0, stream);
    bytes.copy(buffer, this.#at, from, to);
    this.#at += to - from;
  }

  /** Gives everything to the socket, unless an earlier write still waits: each write keeps a whole buffer, however little is in it. */
  flush(): void {
    if (this.#socket.writableLength === 0) this.flushAll();
  }

  /** Gives everything to the socket. */
  flushAll(): void {
    const buffer = this.#buffer;
    if (buffer === undefined || this.#at === 0) return;
    const socket = this.#socket;
    const bytes = buffer.subarray(0, this.#at);
    const isAwaited = !this.#isPlain || this.isFull;
    this.#at = 0;
    this.#buffer = undefined;
    // A plain socket mostly takes all at once. A callback would then cost a further pass through Node's queues.
    if (!isAwaited) socket.write(bytes);
    if (!isAwaited && socket.writableLength === 0) return giveBack(buffer);
    socket.write(isAwaited ? bytes : NOTHING, () => {
      giveBack(buffer);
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
      giveBack(before);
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

/** Calls back in a microtask. `queueMicrotask` would make an asynchronous resource for each. */
export function soon(callback: () => void): void {
  void RESOLVED.then(callback);
}

/** A message with its prefix, in memory of its own: it may wait for long, and would keep a whole pool of Node alive. */
export function framed(message: Buffer, form: 'plain' | 'compressed' = 'plain'): Buffer {
  const out = Buffer.allocUnsafeSlow(PREFIX_BYTES + message.length);
  out[0] = form === 'plain' ? 0 : 1;
  out.writeUInt32BE(message.length, 1);
  message.copy(out, PREFIX_BYTES);
  return out;
}

function giveBack(buffer: Buffer): void {
  const { free, most } = buffer.length === SMALL_BYTES ? SMALL : LARGE;
  if (free.length < most) free.push(buffer);
}

export function prefixOf(length: number): Buffer {
  const prefix = Buffer.alloc(PREFIX_BYTES);
  prefix.writeUInt32BE(length, 1);
  return prefix;
}
