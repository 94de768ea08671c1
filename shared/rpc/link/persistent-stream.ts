/**
 * A bidirectional stream to a peer that is reopened whenever it breaks, until it is closed.
 *
 * The stream is *up* once the peer's response headers have arrived, which shows that a handler is reading. If a healthy
 * stream breaks, it is reopened immediately, and after that with backoff. Messages written to a broken stream may or
 * may not have arrived. They are never resent here, and the protocol tolerates that.
 */
import { SynodError } from '#shared/base/errors.ts';
import type { Clock, Random } from '#shared/base/clock.ts';
import { realClock, realRandom } from '#shared/process/clock.ts';
import { Backoff } from '#shared/base/backoff.ts';
import type { Method } from '../methods.ts';
import type { Channel } from './channel.ts';
import type { Outgoing } from './outgoing.ts';
import { StreamWriter } from '#shared/wire/stream-writer.ts';
import type { StreamWriterOptions } from '#shared/wire/stream-writer.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import type { Timing } from '#shared/base/timing.ts';

export interface PersistentStreamOptions<Message, Req, Res> extends Omit<
  StreamWriterOptions<Message, Req>,
  'onOverflow'
> {
  readonly connection: Channel;
  readonly method: Method<Req, Res>;
  /** Returns the first message, which is sent each time the stream is opened. */
  readonly hello: () => Req;
  readonly onUp: () => void;
  /**
   * Called each time the stream breaks or fails to open. `refused` is true if the peer's machine refused the
   * connection, which proves that the process is gone. Any other failure may be a network problem.
   */
  readonly onDown: (reason: SynodError, refused: boolean) => void;
  /**
   * Called for each received message. Bytes in it are views of larger buffers, so copy them before keeping them for
   * long.
   */
  readonly onMessage: (message: Res) => void;
  /**
   * Called when the send queue overflows. The stream is then reopened, because a peer that is this far behind has to
   * start over.
   */
  readonly onOverflow?: (queuedBytes: number) => void;
  readonly timing?: Timing;
  readonly clock?: Clock;
  readonly random?: Random;
}

type State<Message, Req, Res> =
  | { readonly kind: 'stopped' }
  | { readonly kind: 'waiting'; readonly cancel: () => void }
  | {
      readonly kind: 'opening' | 'up';
      readonly stream: Outgoing<Req, Res>;
      readonly writer: StreamWriter<Message, Req>;
      readonly since: number;
    };

export class PersistentStream<Message, Req, Res> {
  readonly #options: PersistentStreamOptions<Message, Req, Res>;
  readonly #clock: Clock;
  readonly #timing: Timing;
  /**
   * The timeout for opening the stream. It is also the minimum time between two reconnections with a fresh DNS lookup.
   */
  readonly #renewMs: number;
  readonly #backoff: Backoff;
  #state: State<Message, Req, Res> = { kind: 'stopped' };
  #renewedAt: number;
  #cancelWait = (): void => undefined;

  constructor(options: PersistentStreamOptions<Message, Req, Res>) {
    this.#options = options;
    this.#clock = options.clock ?? realClock;
    this.#timing = options.timing ?? DEFAULT_TIMING;
    this.#renewMs = this.#timing.callMs / 2;
    const { backoffMsMin, backoffMsMax } = this.#timing;
    this.#backoff = new Backoff(2 * backoffMsMin, backoffMsMax / 2, options.random ?? realRandom);
    this.#renewedAt = this.#clock.now();
  }

  get up(): boolean {
    return this.#state.kind === 'up';
  }

  /** Bytes that are queued or not yet sent to the peer. */
  get queuedBytes(): number {
    return this.#state.kind === 'up' ? this.#state.writer.queuedBytes : 0;
  }

  start(): void {
    if (this.#state.kind === 'stopped') this.#open();
  }

  /** Sends a message. Returns false, and sends nothing, if the stream is not up or its queue is full. */
  send(message: Message): boolean {
    return this.#state.kind === 'up' && this.#state.writer.write(message);
  }

  /**
   * Call this if the wrong process responded. It closes the stream, and after `callMs` resolves the name again and
   * reopens it.
   */
  startElsewhere(): void {
    const state = this.#state;
    if (state.kind === 'stopped' || state.kind === 'waiting') return;
    this.#cancelWait();
    const cancel = this.#clock.after(this.#timing.callMs, () => {
      this.#options.connection.renew();
      this.#open();
    });
    this.#state = { kind: 'waiting', cancel };
    state.writer.close();
    state.stream.cancel();
  }

  /** Sends the queued messages and ends the stream for good. `onDown` is not called. */
  close(): void {
    this.#cancelWait();
    const state = this.#state;
    this.#state = { kind: 'stopped' };
    if (state.kind === 'waiting') state.cancel();
    if (state.kind === 'up') {
      // Cancel the stream if the peer does not end its side within `roundMs`.
      this.#cancelWait = this.#clock.after(this.#timing.roundMs, state.stream.cancel);
      state.writer.end();
    }
    if (state.kind === 'opening') state.stream.cancel();
  }

  #open(): void {
    const { connection, method, onMessage } = this.#options;
    // Ignore the events of a stream that has been replaced or stopped.
    const current = (): boolean =>
      (this.#state.kind === 'opening' || this.#state.kind === 'up') && this.#state.stream === stream;
    const stream: Outgoing<Req, Res> = connection.bidi(method, {
      onHeaders: () => {
        if (current()) this.#onAlive(stream, writer);
      },
      onMessage: (message) => {
        if (current()) onMessage(message);
      },
      onEnd: (error = new SynodError('UNAVAILABLE', `${connection.address} ended the stream`)) => {
        writer.close();
        if (this.#state.kind === 'stopped') this.#cancelWait();
        if (current()) this.#onBroken(error, error.reason === 'connection-refused');
      },
    });
    const writer = new StreamWriter<Message, Req>(stream, {
      ...this.#options,
      onOverflow: (queued) => {
        this.#options.onOverflow?.(queued);
        stream.cancel();
      },
    });
    this.#state = { kind: 'opening', stream, writer, since: this.#clock.now() };
    stream.send(this.#options.hello());
    this.#limitWait(current);
  }

  /** Abandons the attempt if the stream is not up in time. A dead host or a frozen process would never respond. */
  #limitWait(current: () => boolean): void {
    this.#cancelWait();
    this.#cancelWait = this.#clock.after(this.#renewMs, () => {
      if (current() && this.#state.kind === 'opening') this.#abandon(`did not answer within ${this.#renewMs} ms`);
    });
  }

  /** Aborts the current stream and schedules a new one. `what` describes the peer's failure for the error message. */
  #abandon(what: string): void {
    const state = this.#state;
    if (state.kind === 'stopped' || state.kind === 'waiting') return;
    state.writer.close();
    this.#onBroken(new SynodError('UNAVAILABLE', `${this.#options.connection.address} ${what}`), false);
    state.stream.cancel();
  }

  #onAlive(stream: Outgoing<Req, Res>, writer: StreamWriter<Message, Req>): void {
    if (this.#state.kind === 'up') return;
    this.#state = { kind: 'up', stream, writer, since: this.#clock.now() };
    this.#options.onUp();
  }

  #onBroken(reason: SynodError, refused: boolean): void {
    const good = this.#state.kind === 'up' && this.#clock.now() - this.#state.since >= this.#timing.roundMs;
    if (good) this.#backoff.reset();
    else if (this.#clock.now() - this.#renewedAt >= this.#renewMs) {
      this.#renewedAt = this.#clock.now();
      this.#options.connection.renew();
    }
    // Reopen a stream that had been healthy immediately, to find out quickly whether the peer is gone. Back off if the
    // peer keeps accepting and then rejecting the stream, as it does when the configurations differ.
    const waitMs = good ? 0 : this.#backoff.next();
    const cancel = this.#clock.after(waitMs, () => {
      this.#open();
    });
    this.#state = { kind: 'waiting', cancel };
    this.#options.onDown(reason, refused);
  }
}
