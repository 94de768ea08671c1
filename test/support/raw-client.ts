/** An HTTP/2 client that sends raw frames, including invalid ones that no library would send. */
import { connect } from 'node:net';
import type { Socket } from 'node:net';
import { FLAG, FRAME, PREFACE } from '#shared/rpc/server/frames.ts';
import { until } from './until.ts';

export interface Received {
  readonly type: number;
  readonly flags: number;
  readonly stream: number;
  readonly payload: Buffer;
}

export function frame(type: number, flags: number, stream: number, payload: Uint8Array = new Uint8Array(0)): Buffer {
  const head = Buffer.alloc(9);
  head.writeUIntBE(payload.length, 0, 3);
  head[3] = type;
  head[4] = flags;
  head.writeUInt32BE(stream, 5);
  return Buffer.concat([head, payload]);
}

export const uint32 = (...values: readonly number[]): Buffer => {
  const out = Buffer.alloc(4 * values.length);
  values.forEach((value, i) => out.writeUInt32BE(value, 4 * i));
  return out;
};

/**
 * Encodes a literal header field without indexing or Huffman coding. Name and value can each have up to 126 characters.
 */
export const field = (name: string, value: string): Buffer =>
  Buffer.concat([Buffer.from([0, name.length]), Buffer.from(name), Buffer.from([value.length]), Buffer.from(value)]);

/** Encodes the header block of a gRPC call: method POST, scheme http, the path and the content type. */
export const headers = (path: string, ...more: readonly Buffer[]): Buffer =>
  Buffer.concat([Buffer.from([0x83, 0x86]), field(':path', path), field('content-type', 'application/grpc'), ...more]);

export const call = (stream: number, path: string, ...more: readonly Buffer[]): Buffer =>
  frame(FRAME.headers, FLAG.endHeaders, stream, headers(path, ...more));

/** Encodes a gRPC message as one DATA frame that ends the request. */
export const request = (stream: number, message: Uint8Array): Buffer =>
  frame(FRAME.data, FLAG.endStream, stream, Buffer.concat([Buffer.from([0]), uint32(message.length), message]));

/** Splits bytes from a server into complete frames and an incomplete remainder. */
export function splitFrames(bytes: Buffer): { readonly frames: Received[]; readonly rest: Buffer } {
  const frames: Received[] = [];
  let at = 0;
  while (bytes.length - at >= 9) {
    const end = at + 9 + bytes.readUIntBE(at, 3);
    if (end > bytes.length) break;
    const [type = 0, flags = 0] = bytes.subarray(at + 3, at + 5);
    frames.push({ type, flags, stream: bytes.readUInt32BE(at + 5), payload: Buffer.from(bytes.subarray(at + 9, end)) });
    at = end;
  }
  return { frames, rest: bytes.subarray(at) };
}

export class RawClient {
  readonly frames: Received[] = [];
  isClosed = false;
  readonly socket: Socket;
  #rest: Buffer = Buffer.alloc(0);

  /** `to` is a port on 127.0.0.1, or an existing socket. */
  constructor(to: number | Socket) {
    this.socket = typeof to === 'number' ? connect(to, '127.0.0.1') : to;
    this.socket.on('data', (bytes: Buffer) => {
      this.#read(bytes);
    });
    this.socket.on('error', () => undefined);
    this.socket.on('close', () => (this.isClosed = true));
    this.send(PREFACE, frame(FRAME.settings, 0, 0));
  }

  send(...frames: readonly Uint8Array[]): void {
    if (!this.socket.destroyed) this.socket.write(Buffer.concat(frames));
  }

  /** Waits for a frame of this type that satisfies `fits`. Frames received earlier count too. */
  async next(type: number, fits: (frame: Received) => boolean = () => true): Promise<Received> {
    await until(() => this.frames.some((each) => each.type === type && fits(each)));
    return this.frames.find((each) => each.type === type && fits(each)) as Received;
  }

  /** Waits for a GOAWAY frame and returns its error code. */
  async refusal(): Promise<number> {
    return (await this.next(FRAME.goAway)).payload.readUInt32BE(4);
  }

  #read(bytes: Buffer): void {
    const { frames, rest } = splitFrames(Buffer.concat([this.#rest, bytes]));
    this.frames.push(...frames);
    this.#rest = rest;
  }
}
