/**
 * The receiving half of a connection's calls: turns header blocks and DATA frames into complete requests, with flow
 * control and admission.
 */
import { BusyMap } from '#shared/base/busy-map.ts';
import type { Permit } from '#shared/base/budget.ts';
import { clientOf } from '#shared/base/tenant-queue.ts';
import type { Admission } from './admission.ts';
import { Call } from './call.ts';
import type { CallListener, Carrier, Route } from './call.ts';
import { contentEnd, contentStart } from './frame-reader.ts';
import { CODE, ConnectionError, FLAG, FRAME, WINDOW_BYTES } from './frames.ts';
import type { ErrorCode } from './frames.ts';
import { GZIP_BYTES, inflate, inflatedBytesMax } from './gzip.ts';
import type { RequestHeaders } from './headers.ts';
import { HeaderDecoder } from './hpack.ts';
import type { Refusal, ServerLimits } from './limits.ts';
import { MessageReader } from './message-reader.ts';
import { PREFIX_BYTES, prefixOf } from './output.ts';
import type { Output } from './output.ts';
import { RecentStreams } from './recent-streams.ts';
import { STATUS } from './response-headers.ts';
import type { CallStatus, Fields } from './response-headers.ts';
import type { Sending } from './sending.ts';

/** The state and callbacks that a server shares with all its connections. */
export interface RequestHub {
  readonly limits: ServerLimits;
  readonly routes: ReadonlyMap<string, Route>;
  /** Opens a plain (non-gRPC) HTTP/2 request. */
  readonly openHttp: (call: Call) => CallListener;
  readonly admission: Admission;
  /** The tenant under whose name this server's connections queue for memory and for the scheduler. */
  readonly tenant?: string | undefined;
  /**
   * Returns the trailers for a status that the server itself creates. `isHandled` is true if a handler has seen the
   * call.
   */
  readonly errorFields: (code: number, isHandled: boolean) => Fields;
  /** The status for a request that is refused for lack of memory. */
  readonly overloaded: CallStatus;
  /** Reports a refused call or connection. `peer` and `why` are given if the connection is being closed. */
  readonly refused: (refusal: Refusal, peer?: string, why?: string) => void;
  /** Decides from the headers of a connection's first call whether the peer is a member. */
  readonly isMember: (headers: RequestHeaders) => boolean;
  /** Schedules a call of `Connection.expire` shortly after the time `at`, in milliseconds of `performance.now()`. */
  readonly expireAt: (at: number) => void;
}

export interface RequestPorts {
  readonly carrier: Carrier;
  readonly hub: RequestHub;
  readonly output: Output;
  readonly sending: Sending<Call>;
  /** Schedules a call of `deliver` on the scheduler. */
  readonly deliverLater: (call: Call) => void;
  /** Called whenever a call has been removed. */
  readonly onGone: () => void;
}

/**
 * The memory that is charged in addition to a message's bytes: for a single request on its whole way through the
 * process, and for one message of a stream.
 */
export const CALL_BYTES = 4 * 1024;
const MESSAGE_BYTES = 256;
/**
 * Stream messages of at most `bytes`, such as lease renewals, never queue for memory behind others. While memory is
 * short, a stream may have `inWork` messages in progress.
 */
const SMALL_MESSAGES = { bytes: 32, inWork: 128 };
/** The receive window of a member's stream, as a fraction of the memory share for members. */
const MEMBER_WINDOW_PART = 1 / 12;
/**
 * Maximum characters of a client's header value that an error message quotes. Without a limit, a one-byte HPACK index
 * could trigger a long response.
 */
const QUOTED_MAX = 128;

const AUTHORITY_MAX = 300;

const GRPC = /^application\/grpc($|[+;])/;
/** The placeholder route of a call to an unknown method, which is refused immediately. */
const NO_ROUTE: Route = { kind: 'single', handle: () => undefined };

export class Requests {
  readonly calls = new BusyMap<Call>();
  /** The highest stream id that the client has used. */
  lastStream = 0;
  /** When data was last received, in milliseconds of `performance.now()`. */
  now = 0;
  /** False once the connection refuses new calls. */
  isTaking = true;
  /** Whether the peer is a member. This is decided by the first call. */
  isMember = false;
  /** The `:authority` of the first call. Empty if it is too long to be a host and port. */
  authority = '';
  readonly #ports: RequestPorts;
  readonly #hub: RequestHub;
  readonly #decoder: HeaderDecoder;
  /** The connection's receive window: how many more bytes the client may send. */
  #window: number;
  #owedBytes = 0;
  /**
   * Streams that the server ended before the client had finished sending. Their frames may still be in flight, and are
   * ignored.
   */
  readonly #early: RecentStreams;
  readonly #httpRoute: Route = {
    kind: 'stream',
    open: (call) => {
      if (!(call instanceof Call)) throw new TypeError('this route was given a call of another server');
      return this.#hub.openHttp(call);
    },
  };

  constructor(ports: RequestPorts) {
    this.#ports = ports;
    this.#hub = ports.hub;
    const { headerBytesMax, headersMax, connectionWindowBytes, callsPerConnectionMax } = ports.hub.limits;
    this.#early = new RecentStreams(2 * callsPerConnectionMax);
    this.#decoder = new HeaderDecoder({ bytesMax: headerBytesMax, fieldsMax: headersMax });
    this.#window = Math.max(WINDOW_BYTES, connectionWindowBytes);
  }

  onHeaders(flags: number, stream: number, bytes: Buffer, from: number, to: number): void {
    // Decode the block even if its call will be refused, because every block updates the HPACK table.
    const headers = this.#decoder.decode(bytes, from, to);
    const hasEnded = (flags & FLAG.endStream) !== 0;
    const known = this.calls.get(stream);
    if (known !== undefined) {
      if (known.hasEnded || !hasEnded || headers.path !== '' || headers.method !== '')
        throw new ConnectionError(CODE.protocol, 'a call has two header blocks');
      this.#onEnd(known);
      return;
    }
    if (stream % 2 === 0) throw new ConnectionError(CODE.protocol, `a client has no stream ${stream}`);
    if (stream <= this.lastStream) return this.#afterEnd(stream, hasEnded);
    if (this.lastStream === 0) this.#identify(headers);
    this.lastStream = stream;
    const isFull = this.calls.size >= this.#hub.limits.callsPerConnectionMax;
    if (isFull) this.#hub.refused('connection.calls.max');
    if (isFull || !this.isTaking) this.reset(stream, CODE.refused);
    else if (headers.fault === 'malformed' || headers.method === '' || headers.path === '' || headers.scheme === '')
      this.reset(stream, CODE.protocol);
    else this.#open(stream, headers, hasEnded);
  }

  #identify(headers: RequestHeaders): void {
    if (headers.authority.length <= AUTHORITY_MAX) this.authority = headers.authority;
    this.isMember = this.#hub.isMember(headers);
  }

  #open(stream: number, headers: RequestHeaders, hasEnded: boolean): void {
    const { routes, limits } = this.#hub;
    const isHttp =
      headers.method !== 'POST' || (headers.contentType !== 'application/grpc' && !GRPC.test(headers.contentType));
    const route = isHttp ? this.#httpRoute : routes.get(headers.path);
    const call = new Call(this.#ports.carrier, {
      stream,
      headers,
      route: route ?? NO_ROUTE,
      began: this.now,
      deadline: isHttp ? Infinity : this.now + headers.timeoutMs,
      reader: new MessageReader(limits.messageBytesMax),
      sendWindow: this.#ports.sending.callWindow,
      receiveWindow: limits.callWindowBytes,
    });
    call.hasEnded = hasEnded;
    call.isHttp = isHttp;
    this.calls.add(stream, call);
    const refusal = isHttp && headers.fault === undefined ? undefined : refusalOf(headers, route);
    if (headers.fault !== undefined && headers.fault !== 'malformed') this.#hub.refused(headers.fault);
    if (refusal !== undefined) return this.#refuse(call, refusal);
    if (call.route.kind === 'stream') {
      call.isHandled = true;
      call.listener = call.route.open(call);
    }
    this.#hub.expireAt(call.deadline);
    if (hasEnded) this.#onEnd(call);
  }

  onData(flags: number, stream: number, bytes: Buffer, from: number, to: number): void {
    const length = to - from;
    // Data counts against the connection's window even if its call has ended.
    this.#owedBytes += length;
    this.#window -= length;
    if (this.#window < 0) throw new ConnectionError(CODE.flowControl, 'more data came than the window allows');
    const start = contentStart(flags, from);
    const end = contentEnd(flags, bytes, from, to);
    const hasEnded = (flags & FLAG.endStream) !== 0;
    const call = this.calls.get(stream);
    if (call === undefined) {
      if (stream === 0 || stream > this.lastStream) throw new ConnectionError(CODE.protocol, 'data came for no call');
      return this.#afterEnd(stream, hasEnded);
    }
    call.receiveWindow -= length;
    if (call.hasEnded || call.receiveWindow < 0) {
      this.reset(stream, call.hasEnded ? CODE.streamClosed : CODE.flowControl);
      this.cancel(call);
      return;
    }
    if (hasEnded) call.hasEnded = true;
    if (call.isOpen && end > start) {
      // A plain HTTP body has no gRPC prefixes, so add one to pass each chunk on as a message.
      if (call.isHttp) call.reader.push(prefixOf(end - start), 0, PREFIX_BYTES);
      call.reader.push(bytes, start, end);
    }
    this.deliver(call);
    call.reader.retain();
  }

  reset(stream: number, code: ErrorCode): void {
    this.#ports.output.reset(stream, code);
    this.ignore(stream);
  }

  /** Ignores frames that still arrive for this stream. */
  ignore(stream: number): void {
    this.#early.add(stream);
  }

  /**
   * Handles a frame for a call that has ended. This is a protocol error, unless the server ended the call early and the
   * client could not know yet.
   */
  #afterEnd(stream: number, hasEnded: boolean): void {
    if (!this.#early.has(stream))
      throw new ConnectionError(CODE.streamClosed, 'a frame came for a call that had ended');
    if (hasEnded) this.#early.delete(stream);
  }

  /**
   * Fails a call because of an invalid request. If no handler has seen the call, the trailers say that it had no
   * effect.
   */
  #refuse(call: Call, status: CallStatus): void {
    const fields = [...(status.fields ?? []), ...this.#hub.errorFields(status.code, call.isHandled)];
    call.fail({ ...status, fields });
  }

  /** Delivers the call's admitted and complete messages to its handler, followed by the end of the request. */
  deliver(call: Call): void {
    // Guard against reentry, because a handler may call `resume` from `onMessage`.
    if (call.isDelivering) return;
    call.isDelivering = true;
    try {
      while (call.isOpen && !call.isPaused && this.#deliverNext(call));
    } finally {
      call.isDelivering = false;
    }
    if (!call.isOpen || call.isPaused || call.admission === 'waiting' || call.admission === 'throttled') return;
    if (call.hasEnded) this.#complete(call);
    else this.#openWindow(call);
  }

  /** Delivers one message. Returns false if none is admitted and complete. */
  #deliverNext(call: Call): boolean {
    const length = call.reader.nextLength();
    if (length === undefined) return false;
    if (typeof length !== 'number') this.#refuse(call, length);
    else if (call.request !== undefined)
      this.#refuse(call, { code: STATUS.internal, message: 'this method takes one request, and more came' });
    else if (call.reader.isCompressed && !call.isGzip)
      this.#refuse(call, { code: STATUS.internal, message: 'a compressed message came without grpc-encoding' });
    else if (call.admission === 'none') this.#admit(call, length);
    const message = call.isOpen && call.admission === 'admitted' ? this.#take(call) : undefined;
    if (message === undefined) return false;
    if (call.listener === undefined) call.request = message;
    else this.#handOver(call, call.listener, message);
    return true;
  }

  /** Returns the admitted message, decompressed, or undefined if it is incomplete or invalid. */
  #take(call: Call): Buffer | undefined {
    const sent = call.reader.take();
    if (sent === undefined || !call.reader.isCompressed) return sent;
    const message = inflate(sent, this.#hub.limits.messageBytesMax);
    if (!Buffer.isBuffer(message)) {
      this.#refuse(call, message);
      return undefined;
    }
    call.permit?.shrink(this.#bytesOf(call, sent.length) - message.length);
    return message;
  }

  /**
   * Returns the memory to reserve for a message. A compressed one is charged for its largest possible inflated size
   * until it has been inflated.
   */
  #bytesOf({ reader }: Call, length: number): number {
    return length + (reader.isCompressed ? inflatedBytesMax(length, this.#hub.limits.messageBytesMax) : 0);
  }

  #admit(call: Call, length: number): void {
    call.admission = 'admitted';
    // Members need no permits, and a plain HTTP body gets one permit for all of it in `Exchange.body`.
    if (this.isMember || call.isHttp) return;
    const { admission } = this.#hub;
    const isStream = call.route.kind === 'stream';
    const overhead = isStream ? MESSAGE_BYTES : CALL_BYTES;
    const bytes = overhead + this.#bytesOf(call, length);
    call.permit = admission.tryAdmit(bytes);
    if (call.permit !== undefined) return;
    if (isStream && length <= SMALL_MESSAGES.bytes + (call.reader.isCompressed ? GZIP_BYTES : 0)) {
      if (call.messagesInWork >= SMALL_MESSAGES.inWork) call.admission = 'throttled';
      else call.permit = admission.memory.requests.force(bytes);
      return;
    }
    const heldBytes = overhead + Math.min(length, call.reader.bytes + call.receiveWindow);
    // A stream always waits instead of being refused: its earlier messages have taken effect, and its window limits how
    // much it can send.
    const client = clientOf(this.#hub.tenant, call.peer);
    if (!isStream && !admission.mayWait(client, heldBytes)) return this.#refuseForMemory(call);
    call.admission = 'waiting';
    call.cancelWait = admission.wait(client, bytes, heldBytes, (permit) => this.#onAdmitted(call, permit));
    this.#hub.expireAt(this.#waitsUntil(call));
  }

  #onAdmitted(call: Call, permit: Permit): void {
    if (!call.isOpen) return permit.release();
    call.permit = permit;
    call.admission = 'admitted';
    call.admittedAt = performance.now();
    this.#ports.deliverLater(call);
  }

  /**
   * Returns how long a request may wait for a permit: until half of its timeout has passed, and at most `stallMs`. The
   * other half leaves time to do the work, or to tell the client that the call had no effect.
   */
  #waitsUntil(call: Call): number {
    if (call.admission !== 'waiting' || call.route.kind === 'stream') return Infinity;
    return call.began + Math.min(this.#hub.admission.timing.stallMs, call.headers.timeoutMs / 2);
  }

  /**
   * Refuses a request that has waited too long for a permit. Returns the time at which its wait expires, or Infinity if
   * it is not waiting.
   */
  limitWait(call: Call, now: number): number {
    const until = this.#waitsUntil(call);
    if (until > now) return until;
    this.#refuseForMemory(call);
    return Infinity;
  }

  #refuseForMemory(call: Call): void {
    call.cancelWait?.();
    call.admission = 'none';
    this.#hub.refused('memory');
    if (call.route.kind === 'single') call.route.onRefused?.(this.#hub.overloaded.code);
    call.fail(this.#hub.overloaded);
  }

  #handOver(call: Call, listener: CallListener, message: Buffer): void {
    const { permit } = call;
    call.admission = 'none';
    const work = listener.onMessage(message);
    call.permit = undefined;
    if (permit === undefined || !(work instanceof Promise)) return permit?.release();
    call.messagesInWork++;
    const done = (): void => {
      permit.release();
      call.messagesInWork--;
      if (call.admission !== 'throttled') return;
      call.admission = 'none';
      this.#ports.deliverLater(call);
    };
    work.then(done, done);
  }

  /** Sends a WINDOW_UPDATE that lets the client send the rest of the admitted message plus one more window. */
  #openWindow(call: Call): void {
    const { missingBytes, bytes } = call.reader;
    const window = this.#windowOf(call);
    const more = missingBytes + window - bytes - call.receiveWindow;
    if (more <= window / 2 && call.receiveWindow >= missingBytes) return;
    this.#ports.output.numbers(FRAME.window, 0, call.stream, more);
    call.receiveWindow += more;
  }

  #windowOf({ route, isHttp }: Call): number {
    const { limits, admission } = this.#hub;
    if (route.kind === 'single' || isHttp) return limits.callWindowBytes;
    if (!this.isMember) return limits.streamWindowBytes;
    const bytes = Math.floor(MEMBER_WINDOW_PART * admission.memory.members.max);
    return Math.min(limits.connectionWindowBytes, Math.max(limits.streamWindowBytes, bytes));
  }

  #onEnd(call: Call): void {
    call.hasEnded = true;
    this.deliver(call);
  }

  #complete(call: Call): void {
    if (call.isComplete) return;
    call.isComplete = true;
    const { route, request, listener } = call;
    if (!call.reader.isEmpty)
      return this.#refuse(call, { code: STATUS.internal, message: 'the call ended within a message' });
    if (route.kind === 'stream') return listener?.onEnd();
    if (request === undefined)
      return this.#refuse(call, { code: STATUS.internal, message: 'the call ended without a request' });
    call.request = undefined;
    call.isHandled = true;
    route.handle(request, call);
    // The handler may have set or shortened the deadline.
    this.#hub.expireAt(call.deadline);
  }

  forget(call: Call): void {
    this.calls.delete(call.stream);
    if (call.admission === 'waiting') call.cancelWait?.();
    this.#ports.sending.delete(call);
    // Free the buffered data now, because the handler may hold on to the call for a while.
    call.reader.clear();
    this.#ports.onGone();
  }

  cancel(call: Call): void {
    call.cancel();
    this.forget(call);
  }

  /** Sends a WINDOW_UPDATE for the connection once half of its window is used. */
  replenishWindow(): void {
    if (this.#owedBytes <= this.#hub.limits.connectionWindowBytes / 2) return;
    this.#ports.output.numbers(FRAME.window, 0, 0, this.#owedBytes);
    this.#window += this.#owedBytes;
    this.#owedBytes = 0;
  }
}

/** Returns the status with which to refuse a call because of its headers, or undefined if it can be served. */
function refusalOf(headers: RequestHeaders, route: Route | undefined): CallStatus | undefined {
  if (headers.fault !== undefined)
    return {
      code: STATUS.resourceExhausted,
      message: 'the request has more header fields than headers.max allows, or larger ones than headers.size.max',
    };
  if (Number.isNaN(headers.timeoutMs)) return { code: STATUS.internal, message: 'grpc-timeout is no time' };
  if (route === undefined)
    return { code: STATUS.unimplemented, message: `there is no method ${headers.path.slice(0, QUOTED_MAX)}` };
  if (headers.encoding === 'identity' || headers.encoding === 'gzip') return undefined;
  const message = `messages compressed with ${headers.encoding.slice(0, QUOTED_MAX)} are not taken; send them with grpc-encoding identity or gzip`;
  return { code: STATUS.unimplemented, message, fields: [['grpc-accept-encoding', 'identity,gzip']] };
}
