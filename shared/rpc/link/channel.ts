/**
 * The calls of a role to one address: gRPC on the framing of our server. A call that finds no connection makes one, and waits for it.
 * Nothing is sent twice: whether a request may be is the business of the protocol (R12).
 */
import { Readable } from 'node:stream';
import { Backoff } from '../../base/backoff.ts';
import type { SynodError } from '../../base/errors.ts';
import { realRandom } from '../../process/clock.ts';
import type { ReceivedStatus } from '../../wire/status.ts';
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
  /** The connection goes to this many ports above that of the address. Default 0. */
  readonly portOffset?: number;
  /** Of every call. Default: none. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Makes an error from a status. Default: `errorReader` of the address. */
  readonly fromStatus?: (status: ReceivedStatus) => SynodError;
  /** What every call passes through. Default: nothing. */
  readonly around?: (begin: BeginCall) => BeginCall;
}

type Tuning = Pick<CallTuning, 'timeoutMs' | 'signal'>;

/** After an attempt to connect has failed, calls fail for the same reason for a time within these bounds. Milliseconds. */
const PAUSE_MS = { min: 20, max: 500 };

export class Channel {
  readonly address: string;
  /** How many calls of `unary` wait for their answers. */
  unaryCalls = 0;
  readonly #options: ChannelOptions;
  readonly #dialled: string;
  readonly #fromStatus: (status: ReceivedStatus) => SynodError;
  readonly #fields: Fields;
  readonly #backoff = new Backoff(PAUSE_MS.min, PAUSE_MS.max, realRandom);
  /** Calls that wait for a connection, or for room on it. */
  readonly #waiting = new Set<Call>();
  /** Those that have not ended. New calls go to `#session`. */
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

  /** A call would go out now. */
  get isUp(): boolean {
    return this.#session?.state === 'open';
  }

  get isClosed(): boolean {
    return this.#failure?.status === FAILED.closed;
  }

  /** One request, one answer. Rejects with a SynodError. */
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

  /** One request, and answers that come as fast as they are read. Reading throws a SynodError; a reader that stops cancels the call. */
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
    // The error may come while nobody reads.
    return answers.on('error', () => undefined).on('close', call.cancel);
  }

  /** A stream both ways. */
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

  /** Makes a connection, unless there is one, or one is under way, or the last attempt has just failed. */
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
   * Looks the address up again and connects anew for later calls; those in progress go on. TCP gives up a host that takes no connection only
   * after two minutes, and a process that took one may never say anything.
   */
  renew(): void {
    const session = this.#session;
    this.#dialling?.abort();
    this.#session = this.#dialling = undefined;
    session?.retire();
    if (!this.isClosed) this.#failure = undefined;
    this.#dispatch();
  }

  /** The same, unless the connection stands, or is younger than STUCK_MS. For channels without streams, after a call that was not answered. */
  renewIfStuck(): void {
    if (!this.isUp && performance.now() - this.#dialledAt >= STUCK_MS) this.renew();
  }

  /** What was sent leaves. Calls in progress, and later ones, end with UNAVAILABLE. */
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
