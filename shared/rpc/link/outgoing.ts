/**
 * The typed layer of an outgoing call: encodes and decodes messages, enforces the deadline, and reports the end exactly
 * once.
 */
import { messageOf } from '#shared/base/errors.ts';
import type { SynodError } from '#shared/base/errors.ts';
import { realClock } from '#shared/process/clock.ts';
import { answerDecoder } from '#shared/wire/raw.ts';
import type { ReceivedStatus } from '#shared/wire/status.ts';
import type { FrameSink } from '#shared/wire/stream-writer.ts';
import { FAILED } from '../call-error.ts';
import type { Method } from '../methods.ts';
import { soon } from '../server/output.ts';
import { STATUS } from '../server/response-headers.ts';
import type { CallTuning } from '../tuning.ts';
import type { BeginCall, RawCall, RawListener } from './call.ts';

export interface Answers<Res> {
  /** Called when the server has sent its response headers, and so has accepted the call. */
  readonly onHeaders?: () => void;
  /** Called for each response. Bytes in it are views of larger buffers, so copy them before keeping them for long. */
  readonly onMessage: (message: Res) => void;
  /** Called exactly once, even after `cancel`, and always asynchronously. `error` is undefined if the status was OK. */
  readonly onEnd: (error: SynodError | undefined) => void;
}

export interface OutgoingOptions extends Partial<Pick<CallTuning, 'timeoutMs' | 'signal'>> {
  readonly begin: BeginCall;
  readonly fromStatus: (status: ReceivedStatus) => SynodError;
}

/** With this many unsent bytes, a stream counts as full, and `send` returns false. */
const WINDOW_BYTES = 64 * 1024;

export class Outgoing<Req, Res> implements FrameSink<Req>, RawListener {
  unsentBytes = 0;
  onDrain: (() => void) | undefined;
  readonly #encode: (message: Req) => Buffer;
  readonly #decode: (bytes: Buffer) => Res;
  readonly #answers: Answers<Res>;
  readonly #options: OutgoingOptions;
  readonly #call: RawCall;
  readonly #cancelDeadline: (() => void) | undefined;
  #isFull = false;
  #isOver = false;

  constructor(method: Method<Req, Res>, answers: Answers<Res>, options: OutgoingOptions) {
    const { begin, timeoutMs, signal } = options;
    this.#encode = method.requestSerialize;
    this.#decode = answerDecoder(method);
    this.#answers = answers;
    this.#options = options;
    this.#call = begin(this);
    if (timeoutMs !== undefined)
      this.#cancelDeadline = realClock.after(timeoutMs, () => {
        this.onEnd(this.#call.isWaiting ? FAILED.lateConnection : FAILED.late);
      });
    if (signal?.aborted === true) this.cancel();
    else signal?.addEventListener('abort', this.cancel);
  }

  /**
   * Queues a message, even if the stream is full. Returns false if it is full now; the caller should then wait for
   * `onDrain`.
   */
  send(message: Req): boolean {
    let bytes: Buffer;
    try {
      bytes = this.#encode(message);
    } catch (error) {
      this.onEnd(FAILED.unwritable(messageOf(error)));
      return false;
    }
    this.unsentBytes += bytes.length;
    this.#call.write(bytes, this.#onSent);
    this.#isFull ||= this.unsentBytes >= WINDOW_BYTES;
    return !this.#isFull;
  }

  /** Half-closes the call: no more messages will be sent. */
  end(): void {
    this.#call.end();
  }

  /** Ends the call with CANCELLED. */
  readonly cancel = (): void => {
    this.onEnd(FAILED.cancelled);
  };

  /** Stops delivering messages until `resume`. Flow control then stops the server after one window. */
  pause(): void {
    this.#call.pause();
  }

  resume(): void {
    this.#call.resume();
  }

  readonly #onSent = (bytes: number): void => {
    this.unsentBytes -= bytes;
    if (!this.#isFull || this.unsentBytes > WINDOW_BYTES / 2) return;
    this.#isFull = false;
    this.onDrain?.();
  };

  // ── events of the underlying call
  // ────────────────────────────────────────────────────────────────────────────────────

  onHeaders(): void {
    this.#answers.onHeaders?.();
  }

  onMessage(bytes: Buffer): void {
    let message: Res;
    try {
      message = this.#decode(bytes);
    } catch (error) {
      return this.onEnd(FAILED.other(STATUS.internal, `an answer cannot be read: ${messageOf(error)}`));
    }
    this.#answers.onMessage(message);
  }

  onEnd(status: ReceivedStatus): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#call.cancel();
    this.#cancelDeadline?.();
    const { signal, fromStatus } = this.#options;
    signal?.removeEventListener('abort', this.cancel);
    soon(() => this.#answers.onEnd(status.code === 0 ? undefined : fromStatus(status)));
  }
}
