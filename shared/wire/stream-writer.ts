/**
 * Sends messages in frames, through a queue whose bytes are bounded (R14).
 *
 * Messages of one tick, and those that gather while the stream is full, go out together in one frame: batches form by themselves, without
 * a timer. What does not fit into the queue is not sent, and the owner is told, who then closes the stream or drops what the protocol
 * allows to be lost.
 */
import { Fifo } from '../base/fifo.ts';
import type { Stream } from './calls.ts';

/** The writer takes over `onDrain`. */
export type FrameSink<Frame> = Pick<Stream<Frame>, 'send' | 'unsentBytes' | 'onDrain' | 'end'>;

export interface StreamWriterOptions<Message, Frame> {
  /** Makes one frame of several messages, in their order. */
  readonly frame: (messages: readonly Message[]) => Frame;
  /** Bytes of one message, roughly: what it costs to keep. */
  readonly bytesOf: (message: Message) => number;
  /** Bytes that may wait or be unsent. A single message of any size is taken when nothing else waits. */
  readonly queueBytesMax: number;
  /** Bytes that go into one frame before the next begins. Default 1 MiB; one message of any size fits. */
  readonly frameBytesMax?: number;
  /** A message did not fit. Called at most once until the queue has drained. */
  readonly onOverflow: (queuedBytes: number) => void;
  /** Nothing waits any more, and the stream has capacity. */
  readonly onDrained?: () => void;
  /** Calls back when the work at hand is done. Default: in a microtask. */
  readonly defer?: (flush: () => void) => void;
}

const inMicrotask = (flush: () => void): void => void Promise.resolve().then(flush);

export class StreamWriter<Message, Frame> {
  readonly #stream: FrameSink<Frame>;
  readonly #options: StreamWriterOptions<Message, Frame>;
  #waiting = new Fifo<Message>();
  #waitingBytes = 0;
  /** What the next frame waits for. */
  #next: 'message' | 'tick' | 'drain' = 'message';
  #hasOverflowed = false;
  #last: Frame | undefined;
  #state: 'open' | 'ending' | 'closed' = 'open';

  constructor(stream: FrameSink<Frame>, options: StreamWriterOptions<Message, Frame>) {
    this.#stream = stream;
    this.#options = options;
    stream.onDrain = this.#flush;
  }

  /** Bytes that wait or are unsent. */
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

  /** Sends what waits, and `last` if there is one, then ends the stream. */
  end(last?: Frame): void {
    if (this.#state !== 'open') return;
    this.#last = last;
    this.#state = 'ending';
    this.#flushUnlessFull();
  }

  /** Forgets what waits: the stream is gone. */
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
