/** One outgoing call at the byte level: sends its messages under HTTP/2 flow control, and reassembles the responses. */
import { LIMITS } from '#shared/base/limits.ts';
import type { ReceivedStatus } from '#shared/wire/status.ts';
import { FAILED } from '../call-error.ts';
import { Backlog } from '../server/backlog.ts';
import type { RequestHeaders } from '../server/headers.ts';
import { MessageReader } from '../server/message-reader.ts';
import { STATUS } from '../server/response-headers.ts';
import type { Fields } from '../server/response-headers.ts';

/**
 * Receives the events of a call. They are never delivered synchronously from one of the call's methods, except
 * `resume`.
 */
export interface RawListener {
  /** The server has sent its response headers, so it has accepted the call. */
  onHeaders(): void;
  onMessage(message: Buffer): void;
  /** The last event of a call. It is not delivered after `cancel`. */
  onEnd(status: ReceivedStatus): void;
}

/** The interface of an outgoing call. Fault injection wraps it. */
export interface RawCall {
  /** Whether the call is still waiting for a connection, in which case nothing has been sent. */
  readonly isWaiting: boolean;
  /** Sends a message. `onSent` is called with its length once it has been passed to the connection's output. */
  write(message: Buffer, onSent: (bytes: number) => void): void;
  /** Half-closes the call: no more messages will be written. */
  end(): void;
  /** Cancels the call. Its listener gets no further events. */
  cancel(): void;
  /** Stops delivering messages until `resume`. Flow control then stops the server after one window. */
  pause(): void;
  resume(): void;
}

export type BeginCall = (listener: RawListener) => RawCall;

/** The operations that a call needs from its connection. */
export interface Carrier {
  /** Sends a small message immediately if flow control allows it. Returns whether it was sent. */
  sendNow(call: Call, message: Buffer): boolean;
  /** Sends the call's queued data, as far as flow control allows. */
  send(call: Call): void;
  /** Sends a WINDOW_UPDATE for the data that the call has consumed, once that is half a window. */
  replenishWindow(call: Call): void;
  /** Removes a call that has ended or was cancelled. */
  forget(call: Call): void;
}

export class Call extends Backlog implements RawCall {
  readonly fields: Fields;
  /** The deadline, in milliseconds of `performance.now()`. */
  readonly deadline: number;
  /** The call's connection. Undefined while the call waits for one, and after it has ended. */
  carrier: Carrier | undefined;
  /** The state of the sending half. `ending` means that END_STREAM is queued behind unsent messages. */
  sending: 'open' | 'ending' | 'ended' = 'open';
  /** The status with which the server ended the call. The listener gets it after all messages. */
  status: ReceivedStatus | undefined;
  /** Bytes received on this call for which no WINDOW_UPDATE has been sent yet. */
  owedBytes = 0;
  readonly #reader = new MessageReader(LIMITS.messageBytesMax);
  readonly #onGone: (call: Call) => void;
  /** Undefined once the call is over. */
  #listener: RawListener | undefined;
  #isPaused = false;
  #isDelivering = false;

  constructor(fields: Fields, deadline: number, listener: RawListener, onGone: (call: Call) => void) {
    super();
    this.fields = fields;
    this.deadline = deadline;
    this.#listener = listener;
    this.#onGone = onGone;
  }

  get isWaiting(): boolean {
    return this.stream === 0;
  }

  write(message: Buffer, onSent: (bytes: number) => void): void {
    if (this.#listener === undefined || this.sending !== 'open') return;
    if (!this.hasWaiting && this.carrier?.sendNow(this, message) === true) return onSent(message.length);
    this.enqueueMessage(message, () => onSent(message.length));
    this.carrier?.send(this);
  }

  end(): void {
    if (this.#listener === undefined || this.sending !== 'open') return;
    this.sending = 'ending';
    this.carrier?.send(this);
  }

  cancel(): void {
    if (this.#listener === undefined) return;
    this.#listener = undefined;
    this.#reader.clear();
    this.#leave();
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    this.#deliver();
  }

  // ── for the connection ───────────────────────────────────────────────────────────────────────────────────────────────

  onHeaders(headers: RequestHeaders, hasEnded: boolean): void {
    const code = headers.get('grpc-status');
    if (code === undefined && headers.status !== '' && headers.status !== '200')
      return this.fail(FAILED.other(STATUS.unavailable, `what answers there says ${headers.status} in HTTP`));
    if (!hasEnded) return this.#listener?.onHeaders();
    const details = decoded(headers.get('grpc-message') ?? '');
    this.onEnd({ code: Number(code ?? STATUS.internal), details, get: (name) => headers.get(name) });
  }

  onData(bytes: Buffer, from: number, to: number): void {
    this.#reader.push(bytes, from, to);
    this.#deliver();
    this.#reader.retain();
  }

  /**
   * Records that the server has ended the call. Messages already received are still delivered, even if the connection
   * closes.
   */
  onEnd(status: ReceivedStatus): void {
    if (this.#listener === undefined) return;
    this.status = status;
    this.#leave();
    this.#deliver();
  }

  /** Ends the call now. Messages that the listener has not taken are dropped. */
  fail(status: ReceivedStatus): void {
    const listener = this.#listener;
    this.cancel();
    listener?.onEnd(status);
  }

  #leave(): void {
    const { carrier } = this;
    this.carrier = undefined;
    this.drop();
    carrier?.forget(this);
    this.#onGone(this);
  }

  #deliver(): void {
    // Guard against reentry, because a listener may call `resume` from `onMessage`.
    if (this.#isDelivering) return;
    this.#isDelivering = true;
    while (!this.#isPaused && this.#deliverNext());
    this.#isDelivering = false;
    if (this.#isPaused) return;
    if (this.status === undefined) this.carrier?.replenishWindow(this);
    else this.fail(this.#reader.isEmpty || this.status.code !== 0 ? this.status : FAILED.unreadable);
  }

  /** Delivers one message. Returns false if no complete message is available. */
  #deliverNext(): boolean {
    const length = this.#reader.nextLength();
    if (length === undefined || this.#listener === undefined) return false;
    // Refuse compressed messages: a few kilobytes could inflate to megabytes, which flow control does not account for.
    if (typeof length !== 'number' || this.#reader.isCompressed) {
      this.fail(typeof length === 'number' ? FAILED.unreadable : FAILED.other(length.code, length.message));
      return false;
    }
    const message = this.#reader.take();
    if (message !== undefined) this.#listener.onMessage(message);
    return message !== undefined;
  }
}

function decoded(percentEncoded: string): string {
  try {
    return decodeURIComponent(percentEncoded);
  } catch {
    return percentEncoded;
  }
}
