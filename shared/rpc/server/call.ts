/** The server side of one call: the interface for its handler, and the state that its connection keeps. */
import type { Permit } from '#shared/base/budget.ts';
import { Backlog } from './backlog.ts';
import { deflate } from './gzip.ts';
import type { RequestHeaders } from './headers.ts';
import type { MessageReader } from './message-reader.ts';
import { framed, prefixOf } from './output.ts';
import { OK, STATUS } from './response-headers.ts';
import type { CallStatus, Fields } from './response-headers.ts';
import { PAYLOAD_BYTES_MAX } from './frames.ts';

/** Receives the messages of a call whose request is a stream. */
export interface CallListener {
  /** Handles one message. If this returns a promise, the message's memory permit is held until the promise settles. */
  readonly onMessage: (message: Buffer) => void | Promise<void>;
  /** Called when the client has sent its last message. */
  readonly onEnd: () => void;
}

/** A call as its handler sees it. */
export interface ServedCall {
  readonly headers: RequestHeaders;
  /** Address and port of the caller. */
  readonly peer: string;
  /** The value that the server's `identify` option returned for the connection. */
  readonly identity: unknown;
  /**
   * The memory permit of the request, held until the handler ends the call. On a stream, it is that of the current
   * message. Calls from members have none.
   */
  readonly permit?: Permit | undefined;
  /** Whether the server is closing, and holds back its GOAWAY until the calls on this connection have ended. */
  readonly defersGoAway?: boolean | undefined;
  /** When the call must have ended, in milliseconds of `performance.now()`. A handler may bring it forward. */
  deadline: number;
  /**
   * Called once if the response is not wanted any more, because the client disconnected or cancelled, or the deadline
   * passed. The handler must still end the call when its work is done; the permit is held until then.
   */
  onCancelled: (() => void) | undefined;
  /** Called once everything is sent, the status included. */
  onEnded: (() => void) | undefined;
  /** Sends the response headers before the first message, which tells the client that the call was accepted. */
  start(fields?: Fields): void;
  /** Sends a single response message and ends the call. */
  respond(message: Buffer, status?: CallStatus): void;
  /**
   * Sends a message. `onSent` is called once flow control has let all of it through, and never if the call is cancelled
   * first.
   */
  write(message: Buffer, onSent?: () => void): void;
  /** Sends the next piece of a message, which has `length` bytes in all. */
  writePiece(piece: Uint8Array, length: number, onSent: () => void): void;
  /** Ends the call after all queued messages have been sent. */
  end(status?: CallStatus): void;
  /** Ends the call now. Messages that were not sent are dropped. */
  fail(status: CallStatus): void;
  /** Stops delivering messages until `resume`. Flow control then stops the client after one window. */
  pause(): void;
  resume(): void;
}

/** The handler of one method, at the byte level. */
export type Route =
  /** A method with a single request. `handle` responds, now or later, with `respond` or with `write` and `end`. */
  | {
      readonly kind: 'single';
      readonly handle: (request: Buffer, call: ServedCall) => void;
      /** Called instead of `handle` if the call is refused for lack of memory. */
      readonly onRefused?: (code: number) => void;
    }
  | { readonly kind: 'stream'; readonly open: (call: ServedCall) => CallListener };

/** The operations that a call needs from its connection. */
export interface Carrier {
  readonly peer: string;
  readonly identity: unknown;
  readonly defersGoAway: boolean;
  /** Sends the response headers. */
  readonly start: (call: Call, fields: Fields) => void;
  /** Sends a small message immediately if flow control allows it. Returns whether it was sent. */
  readonly sendNow: (call: Call, message: Buffer) => boolean;
  /** Charges unsent response bytes to the memory budget. */
  readonly hold: (bytes: number) => Permit;
  /** Whether this process has so much unsent response data that a large response must be dropped. */
  readonly isOverdrawn: () => boolean;
  /** Sends the call's queued data, as far as flow control allows. */
  readonly send: (call: Call) => void;
  /** Sends the final status and removes the call. All its messages have been sent by then. */
  readonly end: (call: Call, status: CallStatus) => void;
  /** Resumes delivering messages to a call that was paused. */
  readonly resume: (call: Call) => void;
}

/** The memory that is charged for a queued message in addition to its bytes. */
const WAITING_BYTES = 256;

export class Call extends Backlog implements ServedCall {
  readonly headers: RequestHeaders;
  readonly route: Route;
  deadline: number;
  /** When the call's headers arrived, in milliseconds of `performance.now()`. */
  readonly began: number;
  readonly reader: MessageReader;
  listener: CallListener | undefined;
  onCancelled: (() => void) | undefined;
  /** The call's receive window: how many more bytes the client may send. */
  receiveWindow: number;
  permit: Permit | undefined;
  /**
   * The admission state of the next message. `waiting` means that it is queued for a memory permit; `throttled` that it
   * waits until the handler has finished an earlier message.
   */
  admission: 'none' | 'waiting' | 'throttled' | 'admitted' = 'none';
  /**
   * When the call last got a permit after waiting. The client could not send before then, so that time does not count
   * as a stall.
   */
  admittedAt = 0;
  /** Cancels the call's wait for a memory permit. */
  cancelWait: (() => void) | undefined;
  /** The number of messages that the handler is still processing. */
  messagesInWork = 0;
  isDelivering = false;
  /**
   * `hasEnded` is true once the client has sent END_STREAM, and `isComplete` once all its messages have been delivered
   * too.
   */
  hasEnded = false;
  isComplete = false;
  /** Whether the response headers have been sent. */
  hasStarted = false;
  isPaused = false;
  /** The message of a call with a single request. It is held here until the client sends END_STREAM. */
  request: Buffer | undefined;
  onEnded: (() => void) | undefined;
  /** True for a plain HTTP/2 request. Its body has no gRPC message prefixes, and its response no trailers. */
  isHttp = false;
  /** Whether the handler was called. */
  isHandled = false;
  readonly #carrier: Carrier;
  /** Whether the response is a single message or a stream. A client may read a stream slowly without being evicted. */
  form: 'unary' | 'stream' = 'unary';
  /** The bytes still to be written of a message that is being sent with `writePiece`. */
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

  get defersGoAway(): boolean {
    return this.#carrier.defersGoAway;
  }

  /** Whether the call is still active: it has not been cancelled, and no final status has been set. */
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
    // Drop a large response if memory is overdrawn. The request may have taken effect, so the status must not look like
    // a refusal.
    if (this.isOpen && message.length > PAYLOAD_BYTES_MAX && this.#carrier.isOverdrawn())
      return this.fail({
        code: STATUS.unavailable,
        message: 'too many answers wait here to be taken: try again later',
      });
    if (this.isOpen) this.#enqueueMessage(message, undefined);
    this.end(status);
  }

  /** Sends bytes without a gRPC message prefix, for a plain HTTP response. */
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
    // Queued messages are about to be dropped, so a status that was set earlier, such as OK, must be replaced.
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

  /** If a final status is set and no message is queued, marks the call as done and returns that status. */
  finish(): CallStatus | undefined {
    if (this.#state !== 'open' || this.hasWaiting || this.#status === undefined) return undefined;
    this.#state = 'done';
    return this.#status;
  }

  /** Marks the call as cancelled, drops its queued messages, and notifies the handler. */
  cancel(): void {
    if (this.#state !== 'open') return;
    this.#state = 'done';
    this.drop();
    // A running handler still holds its single request in memory, so that permit is released only when the handler ends
    // the call.
    if (!this.isHandled || this.route.kind === 'stream') this.permit?.release();
    // Notify the handler even if it has already called `end`, because it will not get `onEnded` now.
    if (this.isHandled) this.onCancelled?.();
  }
}
