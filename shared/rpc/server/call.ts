/** One call: what its caller sends, and what its handler answers. */
import type { Holder } from './giving-way.ts';
import type { RequestHeaders } from './headers.ts';
import type { MessageReader } from './message-reader.ts';
import { framed, PREFIX_BYTES, prefixOf } from './output.ts';
import { OK, STATUS } from './response-headers.ts';
import type { CallStatus, Fields } from './response-headers.ts';

/** What happens to a call that takes or gives several messages. */
export interface CallListener {
  readonly onMessage: (message: Buffer) => void;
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
  /** Whose share of the room its waiting messages take. */
  readonly holder: Holder;
  /** When the call must have ended, in milliseconds of `performance.now()`. A handler may bring it forward. */
  deadline: number;
  /**
   * Called once, if nobody waits for the answer any more: the caller is gone or gave up, or the deadline is over. The handler still ends the
   * call when its work has ended; until then the call keeps its place.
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
  /** Sends the next piece of the only message of the answer, which has `length` bytes in all. */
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
  | { readonly kind: 'single'; readonly handle: (request: Buffer, call: ServedCall) => void }
  | { readonly kind: 'stream'; readonly open: (call: ServedCall) => CallListener };

/** The connection of a call. */
export interface Carrier extends Holder {
  readonly peer: string;
  readonly identity: unknown;
  /** Whose share of the room its answers take. */
  readonly caller: string;
  /** Sends the headers of the answer. */
  readonly start: (call: Call, fields: Fields) => void;
  /** Sends a whole answer at once, if nothing holds it up. */
  readonly answer: (call: Call, message: Buffer) => boolean;
  /** So many more bytes of whole answers wait to be sent, and are kept in memory; or fewer. */
  readonly queued: (bytes: number, keptBytes: number) => void;
  /** Why no more whole answers may wait; undefined if they may. */
  readonly whyNoRoom: () => string | undefined;
  /** Sends what the call has, as far as the windows allow. */
  readonly send: (call: Call) => void;
  /** The call has ended with this status, and everything before it is sent. */
  readonly end: (call: Call, status: CallStatus) => void;
  /** The handler of a call that was cancelled has ended. */
  readonly release: () => void;
  /** Messages are taken again. */
  readonly resume: (call: Call) => void;
}

interface Waiting {
  readonly bytes: Buffer;
  at: number;
  readonly onSent: (() => void) | undefined;
  next: Waiting | undefined;
}

export class Call implements ServedCall {
  readonly stream: number;
  readonly headers: RequestHeaders;
  readonly route: Route;
  deadline: number;
  /** When it came. */
  readonly began: number;
  readonly reader: MessageReader;
  listener: CallListener | undefined;
  onCancelled: (() => void) | undefined;
  /** Bytes that the caller takes now, and that it may send. */
  sendWindow: number;
  receiveWindow: number;
  /** Received, and not given back to the caller's window yet. */
  owedBytes = 0;
  /** Received, and counted among the requests that are not complete. */
  heldBytes = 0;
  /** Whether the caller has sent everything, and whether all of it was handed on. */
  hasEnded = false;
  isComplete = false;
  /** Whether the headers of the answer were sent. */
  hasStarted = false;
  isPaused = false;
  /** The request of a call that has one, until the caller has ended. */
  request: Buffer | undefined;
  onEnded: (() => void) | undefined;
  /** The HTTP status of an answer to what is no gRPC. */
  httpStatus: '405' | '415' | undefined;
  /** Whether the handler was called. */
  isHandled = false;
  /** Whether it is counted as a call whose end waits to be sent. */
  isLingering = false;
  readonly #carrier: Carrier;
  /** The messages that wait, as a linked list: taking the first of a long array moves all others. */
  #first: Waiting | undefined;
  #last: Waiting | undefined;
  /**
   * Bytes of a whole answer that waits. Messages of streams are counted apart (`Backlog`), because a caller may need other
   * answers before it takes more of them.
   */
  #answerBytes = 0;
  /** The whole of that answer: it keeps all its memory until its last byte has left. */
  #keptBytes = 0;
  #hasPieces = false;
  #status: CallStatus | undefined;
  #state: 'open' | 'cancelled' | 'done' = 'open';

  constructor(
    carrier: Carrier,
    options: Pick<
      Call,
      'stream' | 'headers' | 'route' | 'deadline' | 'began' | 'reader' | 'sendWindow' | 'receiveWindow'
    >,
  ) {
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

  get holder(): Holder {
    return this.#carrier;
  }

  get identity(): unknown {
    return this.#carrier.identity;
  }

  /** Whether its messages are wanted: it was not given up, and its end is not decided. */
  get isOpen(): boolean {
    return this.#state === 'open' && this.#status === undefined;
  }

  start(fields: Fields = []): void {
    if (this.#state === 'open' && !this.hasStarted) this.#carrier.start(this, fields);
  }

  respond(message: Buffer, status: CallStatus = OK): void {
    if (this.#state === 'open' && this.#status === undefined) {
      const isWhole = status === OK && !this.hasWaiting && !this.hasStarted;
      if (isWhole && this.#carrier.answer(this, message)) {
        this.#state = 'done';
        return;
      }
      const full = this.#carrier.whyNoRoom();
      if (full !== undefined) {
        // What was asked for may have been done, so this is no refusal.
        this.end({ code: STATUS.unavailable, message: full });
        return;
      }
      this.#answerBytes += PREFIX_BYTES + message.length;
      this.#keptBytes = this.#answerBytes;
      this.#carrier.queued(this.#answerBytes, this.#keptBytes);
      this.#enqueue(framed(message), undefined);
    }
    this.end(status);
  }

  /** Ends the call with a text, as HTTP without gRPC has it. */
  answerText(text: string): void {
    this.#enqueue(Buffer.from(text), undefined);
    this.end();
  }

  #enqueue(bytes: Buffer, onSent: (() => void) | undefined): void {
    const waiting = { bytes, at: 0, onSent, next: undefined };
    if (this.#last === undefined) this.#first = waiting;
    else this.#last.next = waiting;
    this.#last = waiting;
  }

  #drop(): void {
    this.#first = undefined;
    this.#last = undefined;
    this.#settle();
  }

  /** The answer does not wait any more. */
  #settle(): void {
    if (this.#keptBytes === 0) return;
    this.#carrier.queued(-this.#answerBytes, -this.#keptBytes);
    this.#answerBytes = 0;
    this.#keptBytes = 0;
  }

  write(message: Buffer, onSent?: () => void): void {
    if (this.#state !== 'open' || this.#status !== undefined) return;
    this.#enqueue(framed(message), onSent);
    this.#carrier.send(this);
  }

  writePiece(piece: Uint8Array, length: number, onSent: () => void): void {
    if (!this.isOpen) return;
    if (!this.#hasPieces) this.#enqueue(prefixOf(length), undefined);
    this.#hasPieces = true;
    this.#enqueue(Buffer.from(piece.buffer, piece.byteOffset, piece.length), onSent);
    this.#carrier.send(this);
  }

  end(status: CallStatus = OK): void {
    if (this.#state === 'cancelled') {
      this.#state = 'done';
      this.#carrier.release();
      return;
    }
    if (this.#state !== 'open' || this.#status !== undefined) return;
    this.#status = status;
    this.#carrier.send(this);
  }

  fail(status: CallStatus): void {
    // Not everything before the end was sent, so that end is not true any more.
    if (this.hasWaiting) this.#status = undefined;
    this.#drop();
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

  /** What can be sent next, `most` bytes at most. */
  part(most: number): { readonly bytes: Buffer; readonly from: number; readonly to: number } | undefined {
    const first = this.#first;
    if (first === undefined || most <= 0) return undefined;
    const from = first.at;
    return { bytes: first.bytes, from, to: Math.min(first.bytes.length, from + most) };
  }

  /** So many bytes of it were sent. Returns the function to call if the message is complete. */
  sent(bytes: number): (() => void) | undefined {
    const first = this.#first;
    if (first === undefined) return undefined;
    first.at += bytes;
    if (this.#answerBytes > 0) {
      this.#carrier.queued(-bytes, 0);
      this.#answerBytes -= bytes;
    }
    if (first.at < first.bytes.length) return undefined;
    this.#first = first.next;
    if (first.next === undefined) this.#last = undefined;
    if (!this.hasWaiting) this.#settle();
    return first.onSent;
  }

  get hasWaiting(): boolean {
    return this.#first !== undefined;
  }

  /** The status to end with, once nothing waits; the call has then ended. */
  finish(): CallStatus | undefined {
    if (this.#state !== 'open' || this.hasWaiting || this.#status === undefined) return undefined;
    this.#state = 'done';
    return this.#status;
  }

  /** Nobody waits for an answer. Returns true if the handler is still at work. */
  cancel(): boolean {
    if (this.#state !== 'open') return false;
    const isAtWork = this.#status === undefined && this.isHandled;
    this.#state = isAtWork ? 'cancelled' : 'done';
    this.#drop();
    // A handler that has ended the call still waits to hear that it is over.
    if (this.isHandled) this.onCancelled?.();
    return isAtWork;
  }
}
