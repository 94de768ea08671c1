/**
 * A role's gRPC client for one address, built on the HTTP/2 code of Synod's server. A call that finds no connection
 * opens one and waits for it. The channel never retries: only the protocol can decide whether a request may be sent
 * twice (R12).
 */
import { Readable } from 'node:stream';
import { Backoff } from '#shared/base/backoff.ts';
import type { SynodError } from '#shared/base/errors.ts';
import { realRandom } from '#shared/process/clock.ts';
import type { ReceivedStatus } from '#shared/wire/status.ts';
import { errorReader, FAILED, namingPort } from '../call-error.ts';
import { portAbove } from '../loopback.ts';
import type { Method } from '../methods.ts';
import { soon } from '../server/output.ts';
import type { Fields } from '../server/response-headers.ts';
import { STUCK_MS, USUAL_TUNING } from '../tuning.ts';
import type { CallTuning, ChannelTuning } from '../tuning.ts';
import { Call } from './call.ts';
import type { BeginCall } from './call.ts';
import { dial } from './dial.ts';
import type { DialOptions } from './dial.ts';
import { Outgoing } from './outgoing.ts';
import type { Answers } from './outgoing.ts';
import { Session } from './session.ts';

export interface ChannelOptions extends ChannelTuning, DialOptions {
  /** An offset that is added to the port of the address. Default 0. */
  readonly portOffset?: number;
  /** Headers sent with every call. Default: none. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Converts a gRPC status into an error. Default: `errorReader(address)`. */
  readonly fromStatus?: (status: ReceivedStatus) => SynodError;
  /** Wraps every call, for fault injection. Default: no wrapper. */
  readonly around?: (begin: BeginCall) => BeginCall;
}

type Tuning = Pick<CallTuning, 'timeoutMs' | 'signal'>;

/**
 * The bounds of the backoff after a failed connection attempt, in milliseconds. During the backoff, calls fail
 * immediately with the same error.
 */
const PAUSE_MS = { min: 20, max: 500 };

export class Channel {
  readonly address: string;
  /** The number of `unary` calls that are waiting for a response. */
  unaryCalls = 0;
  readonly #options: ChannelOptions;
  readonly #dialled: string;
  readonly #fromStatus: (status: ReceivedStatus) => SynodError;
  readonly #fields: Fields;
  readonly #backoff = new Backoff(PAUSE_MS.min, PAUSE_MS.max, realRandom);
  /** Calls that wait for a connection, or for a free stream on it. */
  readonly #waiting = new Set<Call>();
  /** All sessions that have not ended, including retiring ones. New calls use `#session`. */
  readonly #sessions = new Set<Session>();
  #session: Session | undefined;
  #dialling: AbortController | undefined;
  #dialledAt = -Infinity;
  #failure: { readonly status: ReceivedStatus; readonly until: number } | undefined;

  /** Nothing is sent before the first call. */
  constructor(address: string, options: ChannelOptions = {}) {
    const { portOffset, secure, headers = {}, fromStatus = errorReader(address) } = options;
    this.address = address;
    this.#options = options;
    this.#dialled = portAbove(address, portOffset ?? 0);
    this.#fromStatus = portOffset === undefined ? fromStatus : namingPort(fromStatus, this.#dialled);
    this.#fields = Object.entries({
      ':method': 'POST',
      ':scheme': secure === undefined ? 'http' : 'https',
      ':authority': this.#dialled,
      'content-type': 'application/grpc',
      te: 'trailers',
      ...headers,
    });
  }

  /** Whether the connection is established, so that a call would be sent immediately. */
  get isUp(): boolean {
    return this.#session?.state === 'open';
  }

  get isClosed(): boolean {
    return this.#failure?.status === FAILED.closed;
  }

  /** Makes a unary call. Rejects with a SynodError. */
  unary<Req, Res>(method: Method<Req, Res>, request: Req, tuning: Tuning): Promise<Res> {
    return new Promise((resolve, reject) => {
      const answers: Res[] = [];
      const onMessage = (answer: Res): void => {
        if (answers.push(answer) > 1) call.onEnd(FAILED.unreadable);
      };
      const onEnd = (error: SynodError | undefined): void => {
        this.unaryCalls--;
        if (error === undefined && answers.length === 1) resolve(answers[0] as Res);
        else reject(error ?? this.#fromStatus(FAILED.unreadable));
      };
      this.unaryCalls++;
      const call = this.bidi(method, { onMessage, onEnd }, tuning);
      call.send(request);
      call.end();
    });
  }

  /**
   * Makes a server-streaming call, with backpressure. Iterating throws a SynodError on failure, and leaving the loop
   * cancels the call.
   */
  serverStream<Req, Res>(method: Method<Req, Res>, request: Req, tuning: Partial<Tuning> = {}): AsyncIterable<Res> {
    const answers = new Readable({ objectMode: true, highWaterMark: 1, read: () => call.resume() });
    const onMessage = (answer: Res): void => {
      if (!answers.push(answer)) call.pause();
    };
    const onEnd = (error: SynodError | undefined): void => {
      if (error === undefined) answers.push(null);
      else answers.destroy(error);
    };
    const call: Outgoing<Req, Res> = this.bidi(method, { onMessage, onEnd }, tuning);
    call.send(request);
    call.end();
    // Add an error listener, because the error may arrive while nobody is iterating.
    return answers.on('error', () => undefined).on('close', call.cancel);
  }

  /** Makes a bidirectional streaming call. */
  bidi<Req, Res>(method: Method<Req, Res>, answers: Answers<Res>, tuning: Partial<Tuning> = {}): Outgoing<Req, Res> {
    const deadline = performance.now() + (tuning.timeoutMs ?? Infinity);
    const plain: BeginCall = (listener) => {
      const call = new Call([[':path', method.path], ...this.#fields], deadline, listener, this.#onGone);
      this.#waiting.add(call);
      soon(this.#dispatch);
      return call;
    };
    const begin = this.#options.around?.(plain) ?? plain;
    return new Outgoing(method, answers, { ...tuning, begin, fromStatus: this.#fromStatus });
  }

  /** Starts connecting, unless the channel is connected, is already connecting, or is in its backoff. */
  connect(): void {
    if (this.#session !== undefined || this.#dialling !== undefined || this.#recentFailure !== undefined) return;
    const dialling = (this.#dialling = new AbortController());
    this.#dialledAt = performance.now();
    void dial(this.#dialled, this.#options, dialling.signal).then((dialled) => {
      if (dialling.signal.aborted) return;
      this.#dialling = undefined;
      if ('code' in dialled) return this.#fail(dialled);
      const onChange = (why?: ReceivedStatus): void => this.#onChange(session, why);
      const session: Session = new Session(dialled, this.#options.secure === undefined, {
        ...USUAL_TUNING,
        ...this.#options,
        onChange,
      });
      this.#sessions.add((this.#session = session));
    });
  }

  /**
   * Resolves the address again and opens a new connection for later calls. Calls in progress continue on the old one.
   * This abandons a stuck attempt: an unreachable host takes two minutes to time out in TCP, and a process that accepts
   * may never respond.
   */
  renew(): void {
    const session = this.#session;
    this.#dialling?.abort();
    this.#session = this.#dialling = undefined;
    session?.retire();
    if (!this.isClosed) this.#failure = undefined;
    this.#dispatch();
  }

  /**
   * Calls `renew` if the connection is not up and was dialled at least `STUCK_MS` ago. Use this after a call got no
   * response, on channels without streams.
   */
  renewIfStuck(): void {
    if (!this.isUp && performance.now() - this.#dialledAt >= STUCK_MS) this.renew();
  }

  /** Flushes buffered data and closes the channel. Calls in progress, and later ones, fail with UNAVAILABLE. */
  close(): void {
    this.#failure = { status: FAILED.closed, until: Infinity };
    this.renew();
    for (const session of this.#sessions) session.end(FAILED.dropped);
  }

  get #recentFailure(): ReceivedStatus | undefined {
    return performance.now() < (this.#failure?.until ?? 0) ? this.#failure?.status : undefined;
  }

  readonly #dispatch = (): void => {
    if (this.#waiting.size === 0) return;
    const failure = this.#recentFailure;
    if (failure !== undefined) return this.#failWaiting(failure);
    for (const call of this.#waiting) {
      if (this.#session?.hasRoom !== true) return this.connect();
      this.#waiting.delete(call);
      this.#session.begin(call);
    }
  };

  readonly #onGone = (call: Call): void => {
    if (!this.#waiting.delete(call) && this.#waiting.size > 0) soon(this.#dispatch);
  };

  #onChange(session: Session, why: ReceivedStatus | undefined): void {
    if (session.state === 'ended') this.#sessions.delete(session);
    if (session !== this.#session) return;
    if (session.state === 'open') this.#backoff.reset();
    else this.#session = undefined;
    if (why === undefined) this.#dispatch();
    else this.#fail(why);
  }

  #fail(status: ReceivedStatus): void {
    this.#failure = { status, until: performance.now() + this.#backoff.next() };
    this.#failWaiting(status);
  }

  #failWaiting(status: ReceivedStatus): void {
    for (const call of [...this.#waiting]) call.fail(status);
  }
}
