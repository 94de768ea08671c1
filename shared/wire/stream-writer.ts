/**
 * Writes messages to a stream through a queue that is bounded in bytes (R14).
 *
 * Messages written in one tick, or while the stream is blocked, are sent as one frame, so batching needs no timer. A
 * message that does not fit into the queue is dropped, and the owner is notified. It can then close the stream, or
 * carry on if the protocol tolerates the loss.
 */
import { Fifo } from '#shared/base/fifo.ts';
import type { Stream } from './calls.ts';

/** The part of a stream that the writer uses. The writer overwrites its `onDrain`. */
export type FrameSink<Frame> = Pick<Stream<Frame>, 'send' | 'unsentBytes' | 'onDrain' | 'end'>;

export interface StreamWriterOptions<Message, Frame> {
  /** Makes one frame of several messages, in their order. */
  readonly frame: (messages: readonly Message[]) => Frame;
  /** Estimates the memory that a queued message takes, in bytes. */
  readonly bytesOf: (message: Message) => number;
  /**
   * Maximum bytes in the queue and the stream's send buffer together. If the writer is idle, one message of any size is
   * accepted.
   */
  readonly queueBytesMax: number;
  /** Maximum bytes in one frame; default 1 MiB. A larger message gets a frame of its own. */
  readonly frameBytesMax?: number;
  /** Called when a message does not fit, but only once until the queue has drained. */
  readonly onOverflow: (queuedBytes: number) => void;
  /** Called when the queue is empty and the stream has room for more. */
  readonly onDrained?: () => void;
  /** Schedules a flush for after the current work. Default: in a microtask. */
  readonly defer?: (flush: () => void) => void;
}

const inMicrotask = (flush: () => void): void => void Promise.resolve().then(flush);

export class StreamWriter<Message, Frame> {
  readonly #stream: FrameSink<Frame>;
  readonly #options: StreamWriterOptions<Message, Frame>;
  #waiting = new Fifo<Message>();
  #waitingBytes = 0;
  /**
   * What triggers the next frame: a new message (the writer is idle), the deferred flush, or the stream's `onDrain`.
   */
  #next: 'message' | 'tick' | 'drain' = 'message';
  #hasOverflowed = false;
  #last: Frame | undefined;
  #state: 'open' | 'ending' | 'closed' = 'open';

  constructor(stream: FrameSink<Frame>, options: StreamWriterOptions<Message, Frame>) {
    this.#stream = stream;
    this.#options = options;
    stream.onDrain = this.#flush;
  }

  /** Bytes in the queue and in the stream's send buffer. */
  get queuedBytes(): number {
    return this.#state === 'closed' ? 0 : this.#waitingBytes + this.#stream.unsentBytes;
  }

  /** Queues a message. False when it was not taken: the queue is full, or the writer has ended. */
  write(message: Message): boolean {
    if (this.#state !== 'open') return false;
    const { bytesOf, queueBytesMax, onOverflow, defer = inMicrotask } = this.#options;
    const bytes = bytesOf(message);
    if (this.#next !== 'message' && this.queuedBytes + bytes > queueBytesMax) {
      const isFirst = !this.#hasOverflowed;
      this.#hasOverflowed = true;
      if (isFirst) onOverflow(this.queuedBytes);
      return false;
    }
    this.#waiting.push(message);
    this.#waitingBytes += bytes;
    if (this.#next === 'message') {
      this.#next = 'tick';
      defer(this.#flushUnlessFull);
    }
    return true;
  }

  /** Sends the queued messages, then the frame `last` if given, and ends the stream. */
  end(last?: Frame): void {
    if (this.#state !== 'open') return;
    this.#last = last;
    this.#state = 'ending';
    this.#flushUnlessFull();
  }

  /** Discards the queued messages. Call it when the stream has closed. */
  close(): void {
    this.#state = 'closed';
    this.#waiting = new Fifo();
  }

  readonly #flushUnlessFull = (): void => {
    if (this.#next !== 'drain') this.#flush();
  };

  readonly #flush = (): void => {
    while (this.#waiting.length > 0) {
      if (this.#stream.send(this.#options.frame(this.#takeFrame()))) continue;
      this.#next = 'drain';
      return;
    }
    this.#next = 'message';
    this.#hasOverflowed = false;
    if (this.#state === 'open') this.#options.onDrained?.();
    else if (this.#state === 'ending') {
      this.#state = 'closed';
      if (this.#last !== undefined) this.#stream.send(this.#last);
      this.#stream.end();
    }
  };

  #takeFrame(): Message[] {
    const { bytesOf, frameBytesMax = 1024 * 1024 } = this.#options;
    const messages: Message[] = [];
    let bytes = 0;
    while (this.#waiting.length > 0) {
      const more = bytesOf(this.#waiting.peek() as Message);
      if (messages.length > 0 && bytes + more > frameBytesMax) break;
      messages.push(this.#waiting.shift() as Message);
      bytes += more;
    }
    this.#waitingBytes -= bytes;
    return messages;
  }
}
