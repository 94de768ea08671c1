/** What a handler knows of its call. The server implements this on sockets, and the simulator in memory. */
import type { Caller } from './codec/header.ts';

export interface Call {
  /** Whose rights the call has. */
  readonly caller: Caller | undefined;
  /** Whether a certificate proves `caller`. */
  readonly hasCertificate: boolean;
  /** Address and port of the client. */
  readonly peer: string;
  /** Whose work this is for the scheduler and the budget. */
  readonly source: string;
  /** Milliseconds until nobody waits for the answer any more; Infinity on a stream without a deadline. */
  readonly timeoutMs: number;
  /** Whether the client has given up, or the call has ended in another way. */
  readonly isCancelled: boolean;
  /** What the client sent beside its request under this name. */
  metadata(name: string): string | undefined;
  /** Calls back once when `isCancelled` becomes true, or at once if it is. */
  onCancelled(callback: () => void): void;
  offCancelled(callback: () => void): void;
  /**
   * For calls that wait for other clients, as for a lock. Calls back once if the server is to stop before the call has its answer. The call
   * gives its permit back, because those for which it waits may need it.
   */
  onStopping(callback: () => void): void;
}

/** A call with several answers. However it ends, it counts as cancelled afterwards. */
export interface Stream<Res> extends Call {
  /** Never drops the message. False if the window is full now: send more only after `onDrain`. */
  send(message: Res): boolean;
  /** The same for the next piece of an encoded message of `length` bytes. Nothing else may be sent until it is whole. */
  sendPiece(piece: Uint8Array, length: number): boolean;
  /** Bytes that were sent and that the other side has not taken. */
  readonly unsentBytes: number;
  /** Called when a full window has capacity again. */
  onDrain: (() => void) | undefined;
  /** Ends the stream once everything is sent. */
  end(): void;
  /** Ends it now, with the status of this error. */
  fail(error: unknown): void;
  /** No messages come until `resume`, and the other side can send no more than its window. */
  pause(): void;
  resume(): void;
}

/** Takes the messages of a stream. What it throws, now or later, fails the stream. */
export interface Listener<Req> {
  /** A client's message keeps its permit until the promise settles. Later messages do not wait for that. */
  onMessage(message: Req): void | Promise<void>;
  /** The other side sends no more. */
  onEnd(): void;
}

/** An answer that may not fit into memory: its encoded bytes, produced as the socket takes them. They must add up to `length`. */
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

/** Sends a message. Resolves with true once the stream has capacity for more, and with false if it has ended. It takes over `onDrain`. */
export function sendPaced<Res>(stream: Stream<Res>, message: Res): Promise<boolean> {
  return stream.send(message) ? Promise.resolve(!stream.isCancelled) : drained(stream);
}

function drained(stream: Stream<never>): Promise<boolean> {
  return new Promise((resolve) => {
    const goOn = (): void => {
      stream.offCancelled(goOn);
      resolve(!stream.isCancelled);
    };
    stream.onDrain = goOn;
    stream.onCancelled(goOn);
  });
}
