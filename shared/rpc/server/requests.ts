/** The calls of one connection, as far as its caller sends: from header blocks and data to whole requests, within the windows. */
import { BusyMap } from '../../base/busy-map.ts';
import type { Permit } from '../../base/budget.ts';
import { clientOf } from '../../base/tenant-queue.ts';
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

/** What the connections of a server share. */
export interface RequestHub {
  readonly limits: ServerLimits;
  readonly routes: ReadonlyMap<string, Route>;
  /** Takes what is no gRPC. */
  readonly openHttp: (call: Call) => CallListener;
  readonly admission: Admission;
  /** The tenant for which its connections wait, for memory and for the thread. */
  readonly tenant?: string | undefined;
  /** The trailers of a status that the transport makes. `isHandled` is true if a handler has seen the call. */
  readonly errorFields: (code: number, isHandled: boolean) => Fields;
  /** The status of a request for which there is no memory. */
  readonly overloaded: CallStatus;
  /** Something was refused. `peer` and `why`: its connection ends for that. */
  readonly refused: (refusal: Refusal, peer?: string, why?: string) => void;
  /** Whether the first call of a connection shows that a member has made it. */
  readonly isMember: (headers: RequestHeaders) => boolean;
  /** Has `expire` called soon after this moment of `performance.now()`. */
  readonly expireAt: (at: number) => void;
}

export interface RequestPorts {
  readonly carrier: Carrier;
  readonly hub: RequestHub;
  readonly output: Output;
  readonly sending: Sending<Call>;
  /** Calls `deliver` soon, from the scheduler. */
  readonly deliverLater: (call: Call) => void;
  /** A call is over. */
  readonly onGone: () => void;
}

/** What a request costs beyond its bytes, on its whole way through the process; and a message of a stream. */
export const CALL_BYTES = 4 * 1024;
const MESSAGE_BYTES = 256;
/** Such messages of a stream, as the renewals of leases, never wait behind others. While memory is short, so many are in work at a time. */
const SMALL_MESSAGES = { bytes: 32, inWork: 128 };
/** A member's stream gets this part of the share for members as its window. */
const MEMBER_WINDOW_PART = 1 / 12;
/** Characters of a caller's text that a refusal repeats: a field from the table costs the caller one byte, however long it is. */
const QUOTED_MAX = 128;

const AUTHORITY_MAX = 300;

const GRPC = /^application\/grpc($|[+;])/;
/** Of a call that is refused at once. */
const NO_ROUTE: Route = { kind: 'single', handle: () => undefined };

export class Requests {
  readonly calls = new BusyMap<Call>();
  /** The greatest stream that the caller has used. */
  lastStream = 0;
  /** Milliseconds of `performance.now()` when the last bytes came. */
  now = 0;
  /** False once no more calls are taken. */
  isTaking = true;
  /** Known from the first call on. */
  isMember = false;
  /** Of the first call, unless it is too long to be a host and a port. */
  authority = '';
  readonly #ports: RequestPorts;
  readonly #hub: RequestHub;
  readonly #decoder: HeaderDecoder;
  /** What the caller may send before it hears of more. */
  #window: number;
  #owedBytes = 0;
  /** Calls that ended here before their callers had sent everything: their frames may still come. */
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
    // Every block is read, whatever becomes of its call.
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
    // Data of calls that have ended uses up the window of the connection, too.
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
      // What is no gRPC has no messages, so each piece of its body passes for one.
      if (call.isHttp) call.reader.push(prefixOf(end - start), 0, PREFIX_BYTES);
      call.reader.push(bytes, start, end);
    }
    this.deliver(call);
    call.reader.keep();
  }

  reset(stream: number, code: ErrorCode): void {
    this.#ports.output.reset(stream, code);
    this.ignore(stream);
  }

  /** Frames that still come for this call are dropped. */
  ignore(stream: number): void {
    this.#early.add(stream);
  }

  /** A frame came for a call that is over. Only a caller that did not know that may send one. */
  #afterEnd(stream: number, hasEnded: boolean): void {
    if (!this.#early.has(stream))
      throw new ConnectionError(CODE.streamClosed, 'a frame came for a call that had ended');
    if (hasEnded) this.#early.delete(stream);
  }

  /** Ends a call for what its caller sent. If no handler has seen the call, its status also says that it had no effect. */
  #refuse(call: Call, status: CallStatus): void {
    const fields = [...(status.fields ?? []), ...this.#hub.errorFields(status.code, call.isHandled)];
    call.fail({ ...status, fields });
  }

  /** Hands on the messages that are admitted and complete, and then the end. */
  deliver(call: Call): void {
    // A handler may resume its stream within a message.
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

  /** False if there is no further message now. */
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

  /** The message that is admitted, once it is whole. */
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

  /** A compressed message counts as all that it may become, until it is inflated. */
  #bytesOf({ reader }: Call, length: number): number {
    return length + (reader.isCompressed ? inflatedBytesMax(length, this.#hub.limits.messageBytesMax) : 0);
  }

  #admit(call: Call, length: number): void {
    call.admission = 'admitted';
    // A body is admitted as a whole, by its exchange.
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
    // A stream is never refused for a message: earlier ones have had their effects, and its window holds it back.
    const client = clientOf(this.#hub.tenant, call.peer);
    if (!isStream && !admission.mayWait(client, heldBytes)) return this.#refuseForMemory(call);
    call.admission = 'waiting';
    call.giveUp = admission.wait(client, bytes, heldBytes, (permit) => this.#onAdmitted(call, permit));
    this.#hub.expireAt(this.#waitsUntil(call));
  }

  #onAdmitted(call: Call, permit: Permit): void {
    if (!call.isOpen) return permit.release();
    call.permit = permit;
    call.admission = 'admitted';
    call.admittedAt = performance.now();
    this.#ports.deliverLater(call);
  }

  /** The deadline says how patient the client is. Half of it leaves time for the work, or to hear that there was no effect. */
  #waitsUntil(call: Call): number {
    if (call.admission !== 'waiting' || call.route.kind === 'stream') return Infinity;
    return call.began + Math.min(this.#hub.admission.timing.stallMs, call.headers.timeoutMs / 2);
  }

  /** Refuses a request that has waited for a permit long enough. Otherwise returns when that will be. */
  limitWait(call: Call, now: number): number {
    const until = this.#waitsUntil(call);
    if (until > now) return until;
    this.#refuseForMemory(call);
    return Infinity;
  }

  #refuseForMemory(call: Call): void {
    call.giveUp?.();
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

  /** Lets the other side send the rest of the message that is admitted, and one window beyond it. */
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
    // The handler may have set one.
    this.#hub.expireAt(call.deadline);
  }

  forget(call: Call): void {
    this.calls.delete(call.stream);
    if (call.admission === 'waiting') call.giveUp?.();
    this.#ports.sending.delete(call);
    // Its handler may keep the call for a while.
    call.reader.clear();
    this.#ports.onGone();
  }

  cancel(call: Call): void {
    call.cancel();
    this.forget(call);
  }

  /** Lets the caller send as much again on the connection as came. */
  giveBack(): void {
    if (this.#owedBytes <= this.#hub.limits.connectionWindowBytes / 2) return;
    this.#ports.output.numbers(FRAME.window, 0, 0, this.#owedBytes);
    this.#window += this.#owedBytes;
    this.#owedBytes = 0;
  }
}

/** Why a call cannot be served. */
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
