/** The calls of one connection, as far as its caller sends: from header blocks and data to whole requests, within the windows. */
import { BusyMap } from '../../base/busy-map.ts';
import type { Answers } from './answers.ts';
import { Call } from './call.ts';
import type { Carrier, Route } from './call.ts';
import { unpadded } from './frame-reader.ts';
import { CODE, ConnectionError, FLAG, FRAME, WINDOW_BYTES } from './frames.ts';
import type { ErrorCode } from './frames.ts';
import type { RequestHeaders } from './headers.ts';
import { HeaderDecoder } from './hpack.ts';
import type { Refusal, ServerLimits } from './limits.ts';
import { MessageReader } from './message-reader.ts';
import type { Output } from './output.ts';
import { RecentStreams } from './recent-streams.ts';
import { STATUS } from './response-headers.ts';
import type { CallStatus, Fields } from './response-headers.ts';
import type { Sending } from './sending.ts';

/** What callers hold of the memory. */
export interface Held {
  /** Bytes of requests that are not complete, and of calls whose end waits to be sent. */
  unfinishedBytes: number;
  /** Whole answers that wait to be taken. */
  readonly answers: Answers;
  /** Bytes that were written to sockets, and that the system has not taken. */
  socketBytes: number;
}

/** What the requests of all connections share. */
export interface RequestHub {
  readonly limits: ServerLimits;
  readonly routes: ReadonlyMap<string, Route>;
  /** Perhaps shared with other servers. */
  readonly room: Held;
  /** What the status of a call says that no handler has seen. */
  readonly refusalFields: Fields;
  /** Something was refused. `peer` and `why`: its connection ends for that. */
  readonly refused: (refusal: Refusal, peer?: string, why?: string) => void;
  /** Unfinished requests are beyond their limit. */
  readonly relieve: () => void;
  /**
   * Whether the first call of a connection shows that its caller always has a place. If not, throws ConnectionError for a connection that was
   * taken although all places were.
   */
  readonly admit: (ends: string, headers: RequestHeaders) => boolean;
}

export interface RequestPorts {
  /** See `endsOf`. */
  readonly ends: string;
  readonly carrier: Carrier;
  readonly hub: RequestHub;
  readonly output: Output;
  readonly sending: Sending;
  /** Answers what is no gRPC. */
  readonly answerHttp: (call: Call, status: '405' | '415') => void;
  /** A frame came that a correct caller sends rarely. */
  readonly strike: (what: string) => void;
  /** A call is over. */
  readonly onGone: () => void;
}

/** What a call counts while no handler has it, beside its headers; and how many calls with short headers a connection gets for free. */
const CALL_BYTES = 8 * 1024;
const FREE = { calls: 8, headerBytes: 1024 };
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
  /** What `admit` said. */
  isTrusted = false;
  /** Of the first call, unless it is too long to be a host and a port. */
  authority = '';
  /** Bytes of requests that are not complete. */
  heldBytes = 0;
  readonly #ports: RequestPorts;
  readonly #hub: RequestHub;
  readonly #decoder: HeaderDecoder;
  /** What the caller may send before it hears of more. */
  #window: number;
  #owedBytes = 0;
  /** Calls that ended here before their callers had sent everything: their frames may still come. */
  readonly #early: RecentStreams;
  /** Bytes of answers that wait, and the requests that wait for them to leave. */
  queuedBytes = 0;
  #waiting = new Set<Call>();
  /** The whole of those answers: each keeps all its memory until its last byte has left. */
  keptBytes = 0;
  /** Handlers that are still at work although their callers gave up. */
  #abandoned = 0;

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
    if (this.lastStream === 0) this.#admit(stream, headers);
    this.lastStream = stream;
    const isFull = this.calls.size + this.#abandoned >= this.#hub.limits.callsPerConnectionMax;
    if (isFull) this.#hub.refused('connection.calls.max');
    if (isFull || !this.isTaking) this.reset(stream, CODE.refused);
    else if (headers.fault === 'malformed' || headers.method === '' || headers.path === '' || headers.scheme === '')
      this.reset(stream, CODE.protocol);
    else this.#open(stream, headers, hasEnded);
  }

  /** The first call may show that there is a place for its connection. If there is none, the caller hears that the call was not begun. */
  #admit(stream: number, headers: RequestHeaders): void {
    if (headers.authority.length <= AUTHORITY_MAX) this.authority = headers.authority;
    try {
      this.isTrusted = this.#hub.admit(this.#ports.ends, headers);
    } catch (error) {
      this.#ports.output.reset(stream, CODE.refused);
      throw error;
    }
  }

  #open(stream: number, headers: RequestHeaders, hasEnded: boolean): void {
    const { routes, limits } = this.#hub;
    const route = routes.get(headers.path);
    const call = new Call(this.#ports.carrier, {
      stream,
      headers,
      route: route ?? NO_ROUTE,
      began: this.now,
      deadline: this.now + headers.timeoutMs,
      reader: new MessageReader(limits.messageBytesMax),
      sendWindow: this.#ports.sending.callWindow,
      receiveWindow: limits.streamWindowBytes,
    });
    call.hasEnded = hasEnded;
    this.calls.add(stream, call);
    const isGrpc = GRPC.test(headers.contentType);
    if (headers.method !== 'POST' || !isGrpc) call.httpStatus = headers.method === 'POST' ? '415' : '405';
    const refusal = call.httpStatus === undefined ? refusalOf(headers, route) : undefined;
    if (headers.fault !== undefined && headers.fault !== 'malformed') this.#hub.refused(headers.fault);
    if (refusal !== undefined) return this.#refuse(call, refusal);
    if (call.route.kind === 'stream') {
      call.isHandled = true;
      call.listener = call.route.open(call);
    } else this.#holdCall(call);
    if (hasEnded) this.#onEnd(call);
    this.#relieve(call);
  }

  onData(flags: number, stream: number, bytes: Buffer, from: number, to: number): void {
    const length = to - from;
    // Data of calls that have ended uses up the window of the connection, too.
    this.#owedBytes += length;
    this.#window -= length;
    if (this.#window < 0) throw new ConnectionError(CODE.flowControl, 'more data came than the window allows');
    const [start, end] = (flags & FLAG.padded) === 0 ? [from, to] : unpadded(flags, bytes, from, to);
    const hasEnded = (flags & FLAG.endStream) !== 0;
    if (length === 0 && !hasEnded) this.#ports.strike('empty frames');
    const call = this.calls.get(stream);
    if (call === undefined) {
      if (stream === 0 || stream > this.lastStream) throw new ConnectionError(CODE.protocol, 'data came for no call');
      return this.#afterEnd(stream, hasEnded);
    }
    call.receiveWindow -= length;
    call.owedBytes += length;
    if (call.hasEnded || call.receiveWindow < 0) {
      this.reset(stream, call.hasEnded ? CODE.streamClosed : CODE.flowControl);
      this.cancel(call);
      return;
    }
    if (hasEnded) call.hasEnded = true;
    this.#take(call, bytes.subarray(start, end));
  }

  reset(stream: number, code: ErrorCode): void {
    this.#ports.output.reset(stream, code);
    this.#early.add(stream);
  }

  /** A frame came for a call that is over. Only a caller that did not know that may send one. */
  #afterEnd(stream: number, hasEnded: boolean): void {
    if (!this.#early.has(stream))
      throw new ConnectionError(CODE.streamClosed, 'a frame came for a call that had ended');
    if (hasEnded) this.#early.delete(stream);
  }

  #take(call: Call, data: Buffer): void {
    // What is no gRPC has no messages.
    if (call.httpStatus === undefined) {
      call.reader.push(data);
      this.#hold(call, data.length);
    }
    // What is whole is handed on, however much others left unfinished.
    this.#deliver(call);
    this.#relieve(call);
  }

  #relieve(call: Call): void {
    if (call.heldBytes > 0 && this.#isOverLimit) this.#hub.relieve();
  }

  /** The same for calls that linger. Not within `linger`: the handler that ends one call does not expect others to end meanwhile. */
  relieve(): void {
    if (this.heldBytes > 0 && this.#isOverLimit) this.#hub.relieve();
  }

  get #isOverLimit(): boolean {
    return this.#hub.room.unfinishedBytes > this.#hub.limits.unfinishedBytesMax;
  }

  /** The end of a call is decided. If it waits to be sent, the call counts again: the limits of its handler no longer cover it. */
  linger(call: Call): void {
    if (call.isLingering || !this.calls.has(call.stream)) return;
    call.isLingering = true;
    this.#holdCall(call);
  }

  #holdCall(call: Call): void {
    if (this.calls.size > FREE.calls || call.headers.bytes > FREE.headerBytes)
      this.#hold(call, CALL_BYTES + call.headers.memoryBytes);
  }

  /** Refuses the largest request that waits here, and frees its memory at once. */
  shed(): void {
    let largest: Call | undefined;
    for (const call of this.calls.values()) if (call.heldBytes > (largest?.heldBytes ?? 0)) largest = call;
    if (largest === undefined) return;
    const { room, limits } = this.#hub;
    this.#hub.refused('requests.size.max');
    const message = `${room.unfinishedBytes} bytes of requests wait here; requests.size.max is ${limits.unfinishedBytesMax}`;
    // What was asked for may have been done, and then this is no refusal.
    const isServed = largest.isHandled && !largest.isOpen;
    this.#refuse(largest, { code: isServed ? STATUS.unavailable : STATUS.resourceExhausted, message });
    if (largest.heldBytes === 0) return;
    // Its caller takes no answers, so the status waits. The request must not. Clients repeat a call that is `refused` without asking.
    this.reset(largest.stream, largest.isHandled ? CODE.calm : CODE.refused);
    this.cancel(largest);
  }

  /** Ends a call for what its caller sent. If no handler has seen the call, its status also says that it had no effect. */
  #refuse(call: Call, status: CallStatus): void {
    const fields = [...(status.fields ?? []), ...(call.isHandled ? [] : this.#hub.refusalFields)];
    call.fail({ ...status, fields });
  }

  /** Counts bytes of a call that are kept here until it is complete. */
  #hold(call: Call, bytes: number): void {
    call.heldBytes += bytes;
    this.heldBytes += bytes;
    this.#hub.room.unfinishedBytes += bytes;
  }

  /** Hands on the messages that are complete, and then the end. */
  #deliver(call: Call): void {
    while (call.isOpen && !call.isPaused) {
      const message = call.reader.next();
      if (message === undefined) break;
      if (!Buffer.isBuffer(message)) return this.#refuse(call, message);
      if (call.listener !== undefined) {
        this.#hold(call, call.reader.bytes - call.heldBytes);
        call.listener.onMessage(message);
      } else if (call.request === undefined) call.request = message;
      else
        return this.#refuse(call, { code: STATUS.internal, message: 'this method takes one request, and more came' });
    }
    if (!call.isOpen || call.isPaused) return;
    if (call.hasEnded) this.#complete(call);
    else this.#grant(call);
  }

  /** Lets the caller send as much again as was taken. */
  #grant(call: Call): void {
    if (call.owedBytes <= this.#hub.limits.streamWindowBytes / 2) return;
    this.#ports.output.numbers(FRAME.window, 0, call.stream, call.owedBytes);
    call.receiveWindow += call.owedBytes;
    call.owedBytes = 0;
  }

  #onEnd(call: Call): void {
    call.hasEnded = true;
    this.#deliver(call);
  }

  #complete(call: Call): void {
    if (call.isComplete) return;
    call.isComplete = true;
    if (call.httpStatus !== undefined) return this.#ports.answerHttp(call, call.httpStatus);
    const { route, request, listener } = call;
    if (call.reader.bytes > 0)
      return this.#refuse(call, { code: STATUS.internal, message: 'the call ended within a message' });
    if (route.kind === 'stream') return listener?.onEnd();
    if (request === undefined)
      return this.#refuse(call, { code: STATUS.internal, message: 'the call ended without a request' });
    // A caller that does not take its answers gets no more of them.
    if (this.queuedBytes > this.#hub.limits.queueBytesMax) this.#waiting.add(call);
    else this.#serve(call);
  }

  #serve(call: Call): void {
    const { route, request } = call;
    if (route.kind !== 'single' || request === undefined) return;
    this.#hold(call, -call.heldBytes);
    call.request = undefined;
    call.isHandled = true;
    route.handle(request, call);
  }

  serveWaiting(): void {
    if (this.#waiting.size === 0 || this.queuedBytes > this.#hub.limits.queueBytesMax) return;
    for (const call of this.#waiting) {
      if (this.queuedBytes > this.#hub.limits.queueBytesMax) return;
      this.#waiting.delete(call);
      this.#serve(call);
    }
  }

  /** Messages of a call are taken again. */
  resume(call: Call): void {
    this.#deliver(call);
  }

  /** So many more bytes of answers wait to be sent, and are kept in memory; or fewer. */
  queued(bytes: number, keptBytes: number): void {
    this.queuedBytes += bytes;
    this.keptBytes += keptBytes;
    this.#hub.room.answers.add(this.#ports.carrier.caller, keptBytes, this.#hub.limits.unfinishedBytesMax);
  }

  whyNoRoom(): string | undefined {
    const { room, limits } = this.#hub;
    const why = room.answers.refusal(this.#ports.carrier.caller, limits.unfinishedBytesMax, this.isTrusted);
    if (why !== undefined) this.#hub.refused('requests.size.max');
    return why;
  }

  /** The handler of a call that was cancelled has ended. */
  release(): void {
    this.#abandoned--;
  }

  forget(call: Call): void {
    this.calls.delete(call.stream);
    if (this.#waiting.size > 0) this.#waiting.delete(call);
    this.#ports.sending.delete(call);
    this.#hold(call, -call.heldBytes);
    // Its handler may keep the call for a while.
    call.reader.clear();
    this.#ports.onGone();
  }

  cancel(call: Call): void {
    if (call.cancel()) this.#abandoned++;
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
  if (headers.encoding === 'identity') return undefined;
  const message = `messages compressed with ${headers.encoding.slice(0, QUOTED_MAX)} are not taken; send them with grpc-encoding identity`;
  return { code: STATUS.unimplemented, message, fields: [['grpc-accept-encoding', 'identity']] };
}
