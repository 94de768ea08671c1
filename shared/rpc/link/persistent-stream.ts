/**
 * A bidirectional stream to a peer that is opened again whenever it breaks, for as long as it is wanted.
 *
 * A stream is *up* when the peer's headers came back: only then does somebody listen. A stream that was up and
 * breaks is tried again at once, and then with growing waits. What was written to a broken stream is lost or not, which the
 * protocol allows for; nothing is sent again here.
 */
import { SynodError } from '../../base/errors.ts';
import type { Clock, Random } from '../../base/clock.ts';
import { realClock, realRandom } from '../../process/clock.ts';
import { Backoff } from '../../base/backoff.ts';
import type { Method } from '../methods.ts';
import type { Channel } from './channel.ts';
import type { Outgoing } from './outgoing.ts';
import { StreamWriter } from '../../wire/stream-writer.ts';
import type { StreamWriterOptions } from '../../wire/stream-writer.ts';
import { DEFAULT_TIMING } from '../../base/timing.ts';
import type { Timing } from '../../base/timing.ts';

export interface PersistentStreamOptions<Message, Req, Res> extends Omit<
  StreamWriterOptions<Message, Req>,
  'onOverflow'
> {
  readonly connection: Channel;
  readonly method: Method<Req, Res>;
  /** The first frame of every opening. */
  readonly hello: () => Req;
  readonly onUp: () => void;
  /**
   * The stream broke or could not be opened; called for every failed try. `refused` says that the peer's machine answered that
   * nobody listens there, which is proof that the process is gone; anything else may be the network.
   */
  readonly onDown: (reason: SynodError, refused: boolean) => void;
  /** A message came. Copy what is kept for long: raw bytes are views of larger buffers. */
  readonly onMessage: (message: Res) => void;
  /** The queue is full: the stream is closed and opened again, because a peer that is this far behind must be told anew. */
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
  /** A peer that could not be reached is looked up and connected to anew, this often at most; a try waits no longer than that. */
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

  /** Bytes that wait or are on their way to the peer. */
  get queuedBytes(): number {
    return this.#state.kind === 'up' ? this.#state.writer.queuedBytes : 0;
  }

  start(): void {
    if (this.#state.kind === 'stopped') this.#open();
  }

  /** Sends a message. False, and nothing is sent, while the stream is not up or its queue is full. */
  send(message: Message): boolean {
    return this.#state.kind === 'up' && this.#state.writer.write(message);
  }

  /** Somebody else answers there: closes, and begins anew after a while, at whatever host the name stands for by then. */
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

  /** Sends what waits, ends the stream and opens no other. `onDown` is not called. */
  close(): void {
    this.#cancelWait();
    const state = this.#state;
    this.#state = { kind: 'stopped' };
    if (state.kind === 'waiting') state.cancel();
    if (state.kind === 'up') {
      // A peer that does not end its side is not waited for.
      this.#cancelWait = this.#clock.after(this.#timing.roundMs, state.stream.cancel);
      state.writer.end();
    }
    if (state.kind === 'opening') state.stream.cancel();
  }

  #open(): void {
    const { connection, method, onMessage } = this.#options;
    // Events of a stream that was replaced or stopped are dropped: they say nothing about the present one.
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

  /** A host that is gone, or a process that cannot go on, may take the try and never answer it. */
  #limitWait(current: () => boolean): void {
    this.#cancelWait();
    this.#cancelWait = this.#clock.after(this.#renewMs, () => {
      if (current() && this.#state.kind === 'opening') this.#giveUp(`did not answer within ${this.#renewMs} ms`);
    });
  }

  /** Ends the present stream for what its peer did. */
  #giveUp(what: string): void {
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
    // A good stream that broke is tried again at once, so that a peer that is gone is known to be gone. One that a
    // peer takes and refuses right away, because of another configuration for example, is tried ever more rarely.
    const waitMs = good ? 0 : this.#backoff.next();
    const cancel = this.#clock.after(waitMs, () => {
      this.#open();
    });
    this.#state = { kind: 'waiting', cancel };
    this.#options.onDown(reason, refused);
  }
}
