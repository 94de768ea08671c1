/** One call that this process makes, with its messages as bytes: what is sent within the windows, and what comes back. */
import { LIMITS } from '../../base/limits.ts';
import type { ReceivedStatus } from '../../wire/status.ts';
import { FAILED } from '../call-error.ts';
import { Backlog } from '../server/backlog.ts';
import type { RequestHeaders } from '../server/headers.ts';
import { MessageReader } from '../server/message-reader.ts';
import { STATUS } from '../server/response-headers.ts';
import type { Fields } from '../server/response-headers.ts';

/** Hears what comes of a call, never from within a method of that call other than `resume`. */
export interface RawListener {
  /** The other side has taken the call. */
  onHeaders(): void;
  onMessage(message: Buffer): void;
  /** Comes last, unless the call was cancelled. */
  onEnd(status: ReceivedStatus): void;
}

/** Injected faults stand between this and its caller. */
export interface RawCall {
  /** Whether it waits for a connection: then nothing of it was sent. */
  readonly isWaiting: boolean;
  /** `onSent` gets the length of the message once it has left. */
  write(message: Buffer, onSent: (bytes: number) => void): void;
  /** Nothing more will be written. */
  end(): void;
  /** Gives the call up. Its listener hears no more. */
  cancel(): void;
  /** No messages come until `resume`, and the other side can send no more than its window. */
  pause(): void;
  resume(): void;
}

export type BeginCall = (listener: RawListener) => RawCall;

/** The connection of a call. */
export interface Carrier {
  /** Sends a small message at once, if nothing holds it up. */
  sendNow(call: Call, message: Buffer): boolean;
  /** Sends what the call has, as far as the windows allow. */
  send(call: Call): void;
  /** Lets the other side send as much again as the call has taken, once that is worth a frame. */
  giveBack(call: Call): void;
  /** The call is over here. */
  forget(call: Call): void;
}

export class Call extends Backlog implements RawCall {
  readonly fields: Fields;
  /** In milliseconds of `performance.now()`. */
  readonly deadline: number;
  /** Undefined while it waits for one. */
  carrier: Carrier | undefined;
  /** Of this side. `ending`: its end waits behind its messages. */
  sending: 'open' | 'ending' | 'ended' = 'open';
  /** How the other side has ended the call. The listener hears it after all messages. */
  status: ReceivedStatus | undefined;
  /** Data that came, and that the other side has not got back in its window. */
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
    this.#reader.keep();
  }

  /** The other side has ended the call. What has come before does not depend on the connection any more. */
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
    // A listener may resume its call within a message.
    if (this.#isDelivering) return;
    this.#isDelivering = true;
    while (!this.#isPaused && this.#deliverNext());
    this.#isDelivering = false;
    if (this.#isPaused) return;
    if (this.status === undefined) this.carrier?.giveBack(this);
    else this.fail(this.#reader.isEmpty || this.status.code !== 0 ? this.status : FAILED.unreadable);
  }

  /** False if there is no further message now. */
  #deliverNext(): boolean {
    const length = this.#reader.nextLength();
    if (length === undefined || this.#listener === undefined) return false;
    // A few compressed kilobytes would become megabytes, which flow control does not see.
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
