/** One call: what its caller sends, and what its handler answers. */
import type { Permit } from '../../base/budget.ts';
import { Backlog } from './backlog.ts';
import { deflate } from './gzip.ts';
import type { RequestHeaders } from './headers.ts';
import type { MessageReader } from './message-reader.ts';
import { framed, prefixOf } from './output.ts';
import { OK, STATUS } from './response-headers.ts';
import type { CallStatus, Fields } from './response-headers.ts';
import { PAYLOAD_BYTES_MAX } from './frames.ts';

/** What happens to a call that takes or gives several messages. */
export interface CallListener {
  /** The message keeps its permit until the promise settles. */
  readonly onMessage: (message: Buffer) => void | Promise<void>;
  /** The caller sends no more. */
  readonly onEnd: () => void;
}

/** What a handler knows of its call, and does with it. */
export interface ServedCall {
  readonly headers: RequestHeaders;
  /** Address and port of the caller. */
  readonly peer: string;
  /** What `identify` of the server returned for the connection. */
  readonly identity: unknown;
  /** Of the request, until the handler ends the call; on a stream, of the message at hand. A member needs none. */
  readonly permit?: Permit | undefined;
  /** When the call must have ended, in milliseconds of `performance.now()`. A handler may bring it forward. */
  deadline: number;
  /**
   * Called once, if nobody waits for the answer any more: the caller is gone or gave up, or the deadline is over. The handler still ends the
   * call when its work has ended; until then the call keeps its permit.
   */
  onCancelled: (() => void) | undefined;
  /** Called once everything is sent, the status included. */
  onEnded: (() => void) | undefined;
  /** Sends the headers of the answer before there is a message: the caller hears that the call was taken. */
  start(fields?: Fields): void;
  /** The only message of the answer, and its end. */
  respond(message: Buffer, status?: CallStatus): void;
  /** Sends a message. `onSent`: it has left, as far as the caller takes it; not called for a call that was cancelled. */
  write(message: Buffer, onSent?: () => void): void;
  /** Sends the next piece of a message, which has `length` bytes in all. */
  writePiece(piece: Uint8Array, length: number, onSent: () => void): void;
  /** Ends the call once everything before is sent. */
  end(status?: CallStatus): void;
  /** Ends the call now. Messages that were not sent are dropped. */
  fail(status: CallStatus): void;
  /** The listener gets no messages until `resume`, and the caller can send no more than its window. */
  pause(): void;
  resume(): void;
}

/** How the methods of a server are called. */
export type Route =
  /** One request. `handle` answers with `respond`, or with `write` and `end`, now or later. */
  | {
      readonly kind: 'single';
      readonly handle: (request: Buffer, call: ServedCall) => void;
      /** A call was refused for lack of memory, before `handle`. */
      readonly onRefused?: (code: number) => void;
    }
  | { readonly kind: 'stream'; readonly open: (call: ServedCall) => CallListener };

/** The connection of a call. */
export interface Carrier {
  readonly peer: string;
  readonly identity: unknown;
  /** Sends the headers of the answer. */
  readonly start: (call: Call, fields: Fields) => void;
  /** Sends a small message at once, if nothing holds it up. */
  readonly sendNow: (call: Call, message: Buffer) => boolean;
  /** Counts bytes that wait to be sent. */
  readonly hold: (bytes: number) => Permit;
  /** Whether so much is unsent in this process that a large answer cannot wait. */
  readonly isOverdrawn: () => boolean;
  /** Sends what the call has, as far as the windows allow. */
  readonly send: (call: Call) => void;
  /** The call has ended with this status, and everything before it is sent. */
  readonly end: (call: Call, status: CallStatus) => void;
  /** Messages are taken again. */
  readonly resume: (call: Call) => void;
}

/** What a message that waits to be sent costs beyond its bytes. */
const WAITING_BYTES = 256;

export class Call extends Backlog implements ServedCall {
  readonly headers: RequestHeaders;
  readonly route: Route;
  deadline: number;
  /** When it came. */
  readonly began: number;
  readonly reader: MessageReader;
  listener: CallListener | undefined;
  onCancelled: (() => void) | undefined;
  /** Bytes that the caller may send. */
  receiveWindow: number;
  permit: Permit | undefined;
  /** Of the message that comes next. `throttled`: it waits until the handler is done with an earlier one. */
  admission: 'none' | 'waiting' | 'throttled' | 'admitted' = 'none';
  /** When its last wait for a permit ended. Until then, its client could not send. */
  admittedAt = 0;
  /** Leaves the line for permits. */
  giveUp: (() => void) | undefined;
  /** Messages that the handler is at work on. */
  messagesInWork = 0;
  isDelivering = false;
  /** Whether the caller has sent everything, and whether all of it was handed on. */
  hasEnded = false;
  isComplete = false;
  /** Whether the headers of the answer were sent. */
  hasStarted = false;
  isPaused = false;
  /** The request of a call that has one, until the caller has ended. */
  request: Buffer | undefined;
  onEnded: (() => void) | undefined;
  /** It is no gRPC: its data has no prefixes, and its answer no trailers. */
  isHttp = false;
  /** Whether the handler was called. */
  isHandled = false;
  readonly #carrier: Carrier;
  /** How the answer is sent. The client of a stream may take its time. */
  form: 'unary' | 'stream' = 'unary';
  /** Of a message that is sent in pieces. */
  #missingBytes = 0;
  #status: CallStatus | undefined;
  #state: 'open' | 'done' = 'open';

  constructor(
    carrier: Carrier,
    options: Pick<
      Call,
      'stream' | 'headers' | 'route' | 'deadline' | 'began' | 'reader' | 'sendWindow' | 'receiveWindow'
    >,
  ) {
    super();
    this.#carrier = carrier;
    this.stream = options.stream;
    this.headers = options.headers;
    this.route = options.route;
    this.deadline = options.deadline;
    this.began = options.began;
    this.reader = options.reader;
    this.sendWindow = options.sendWindow;
    this.receiveWindow = options.receiveWindow;
  }

  get peer(): string {
    return this.#carrier.peer;
  }

  get identity(): unknown {
    return this.#carrier.identity;
  }

  /** Whether its messages are wanted: it was not given up, and its end is not decided. */
  get isOpen(): boolean {
    return this.#state === 'open' && this.#status === undefined;
  }

  /** Whether its messages may be compressed, in both directions. */
  get isGzip(): boolean {
    return this.headers.encoding === 'gzip';
  }

  start(fields: Fields = []): void {
    if (this.#state === 'open' && !this.hasStarted) this.#carrier.start(this, fields);
  }

  respond(message: Buffer, status: CallStatus = OK): void {
    if (this.isOpen && status === OK && this.#sendNow(message)) {
      this.#state = 'done';
      this.permit?.release();
      this.#carrier.end(this, OK);
      return;
    }
    // What was asked for may have been done, so this is no refusal.
    if (this.isOpen && message.length > PAYLOAD_BYTES_MAX && this.#carrier.isOverdrawn())
      return this.fail({
        code: STATUS.unavailable,
        message: 'too many answers wait here to be taken: try again later',
      });
    if (this.isOpen) this.#enqueueMessage(message, undefined);
    this.end(status);
  }

  /** Sends bytes as they are, for what is no gRPC. */
  writeBody(bytes: Buffer, onSent?: () => void): void {
    if (!this.isOpen) return;
    this.enqueue(bytes, onSent);
    this.#carrier.send(this);
  }

  #sendNow(message: Buffer): boolean {
    return !this.hasWaiting && !this.isGzip && this.#carrier.sendNow(this, message);
  }

  protected override hold(bytes: number): Permit {
    return this.#carrier.hold(WAITING_BYTES + bytes);
  }

  #enqueueMessage(message: Buffer, onSent: (() => void) | undefined): void {
    const deflated = this.isGzip ? deflate(message) : undefined;
    if (deflated === undefined) this.enqueueMessage(message, onSent);
    else this.enqueue(framed(deflated, 'compressed'), onSent);
  }

  write(message: Buffer, onSent?: () => void): void {
    if (!this.isOpen) return;
    this.form = 'stream';
    if (this.#sendNow(message)) return onSent?.();
    this.#enqueueMessage(message, onSent);
    if (this.hasWaiting) this.#carrier.send(this);
  }

  writePiece(piece: Uint8Array, length: number, onSent: () => void): void {
    if (!this.isOpen) return;
    if (this.#missingBytes === 0) this.enqueue(prefixOf((this.#missingBytes = length)), undefined);
    this.#missingBytes -= piece.length;
    this.enqueue(Buffer.from(piece.buffer, piece.byteOffset, piece.length), onSent);
    this.#carrier.send(this);
  }

  end(status: CallStatus = OK): void {
    this.permit?.release();
    if (!this.isOpen) return;
    this.#status = status;
    this.#carrier.send(this);
  }

  fail(status: CallStatus): void {
    // Not everything before the end was sent, so that end is not true any more.
    if (this.hasWaiting) this.#status = undefined;
    this.drop();
    this.end(status);
  }

  pause(): void {
    this.isPaused = true;
  }

  resume(): void {
    if (!this.isPaused) return;
    this.isPaused = false;
    this.#carrier.resume(this);
  }

  // ── for the connection ───────────────────────────────────────────────────────────────────────────────────────────────

  /** The status to end with, once nothing waits; the call has then ended. */
  finish(): CallStatus | undefined {
    if (this.#state !== 'open' || this.hasWaiting || this.#status === undefined) return undefined;
    this.#state = 'done';
    return this.#status;
  }

  /** Nobody waits for an answer. */
  cancel(): void {
    if (this.#state !== 'open') return;
    this.#state = 'done';
    this.drop();
    // A request stays in memory until its handler ends the call.
    if (!this.isHandled || this.route.kind === 'stream') this.permit?.release();
    // A handler that has ended the call still waits to hear that it is over.
    if (this.isHandled) this.onCancelled?.();
  }
}
