/**
 * The interface between a gRPC handler and its transport. The server implements it on sockets, and the simulator in
 * memory.
 */
import type { Caller } from './codec/header.ts';

export interface Call {
  /** The authenticated caller, whose permissions apply to the call. */
  readonly caller: Caller | undefined;
  /** Whether `caller` was authenticated by a TLS certificate. */
  readonly hasCertificate: boolean;
  /** Address and port of the client. */
  readonly peer: string;
  /** The key under which the scheduler and the memory budget account for this call, to share fairly between callers. */
  readonly source: string;
  /** Milliseconds until the call's deadline; Infinity for a stream without one. */
  readonly timeoutMs: number;
  /** Whether the client has cancelled the call, or it has ended in another way. */
  readonly isCancelled: boolean;
  /** Returns the value of the request's metadata header with this name. */
  metadata(name: string): string | undefined;
  /** Calls back once when `isCancelled` becomes true, or immediately if it already is. */
  onCancelled(callback: () => void): void;
  offCancelled(callback: () => void): void;
  /**
   * For handlers that wait for other clients, as a lock does. Calls back once if the server begins to shut down before
   * the call is answered. It also releases the call's memory permit, which the clients that it waits for may need.
   */
  onStopping(callback: () => void): void;
}

/** A call with a stream of responses. Once it has ended, for whatever reason, `isCancelled` is true. */
export interface Stream<Res> extends Call {
  /**
   * Sends a message, and never drops it. Returns false if the send buffer is now full; wait for `onDrain` before
   * sending more.
   */
  send(message: Res): boolean;
  /**
   * Like `send`, for the next piece of an encoded message whose total size is `length`. No other message may be sent
   * until all pieces are.
   */
  sendPiece(piece: Uint8Array, length: number): boolean;
  /** Bytes passed to `send` that the peer has not accepted yet. */
  readonly unsentBytes: number;
  /** Called when the send buffer has room again after being full. */
  onDrain: (() => void) | undefined;
  /** Ends the stream once everything is sent. */
  end(): void;
  /** Ends the stream immediately, with the gRPC status for this error. */
  fail(error: unknown): void;
  /** Stops delivering messages until `resume`. Flow control then blocks the peer once its window is full. */
  pause(): void;
  resume(): void;
}

/** Receives the messages of a stream. An exception or rejected promise fails the stream. */
export interface Listener<Req> {
  /**
   * Handles one message. If it returns a promise, a client's message keeps its memory permit until that settles; later
   * messages are delivered without waiting.
   */
  onMessage(message: Req): void | Promise<void>;
  /** Called when the peer has finished sending. */
  onEnd(): void;
}

/**
 * A response that may be too large for memory. Its encoded bytes are produced lazily, as the socket accepts them, and
 * must add up to `length`.
 */
export class Pieces {
  readonly length: number;
  readonly pieces: AsyncIterable<Uint8Array>;

  constructor(length: number, pieces: AsyncIterable<Uint8Array>) {
    this.length = length;
    this.pieces = pieces;
  }
}

export type UnaryHandler<Req, Res> = (request: Req, call: Call) => Res | Pieces | Promise<Res | Pieces>;
export type ServerStreamHandler<Req, Res> = (request: Req, stream: Stream<Res>) => void | Promise<void>;
export type BidiHandler<Req, Res> = (stream: Stream<Res>) => Listener<Req>;

/**
 * Sends a message with backpressure: resolves with true once the stream has room for more, or with false if it has
 * ended. It overwrites `stream.onDrain`.
 */
export function sendPaced<Res>(stream: Stream<Res>, message: Res): Promise<boolean> {
  return stream.send(message) ? Promise.resolve(!stream.isCancelled) : drained(stream);
}

function drained(stream: Stream<never>): Promise<boolean> {
  return new Promise((resolve) => {
    const wake = (): void => {
      stream.offCancelled(wake);
      resolve(!stream.isCancelled);
    };
    stream.onDrain = wake;
    stream.onCancelled(wake);
  });
}
