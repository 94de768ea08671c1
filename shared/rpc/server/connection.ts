/** One connection: its socket, the frames that belong to no call, what is sent for the calls, and its end. */
import type { Socket } from 'node:net';
import { namesThisHost } from './authority.ts';
import type { Call, Carrier } from './call.ts';
import { FrameReader } from './frame-reader.ts';
import {
  CODE,
  ConnectionError,
  FLAG,
  FRAME,
  readSettings,
  requireLength,
  requireStream,
  SETTING,
  STREAM_MAX,
  WINDOW_BYTES,
  WINDOW_BYTES_MAX,
} from './frames.ts';
import type { Load } from './giving-way.ts';
import { Input } from './input.ts';
import type { Refusal } from './limits.ts';
import { linger } from './linger.ts';
import { Output, PREFIX_BYTES } from './output.ts';
import { endsOf, peerOf } from './peer.ts';
import { Pulse } from './pulse.ts';
import { Requests } from './requests.ts';
import type { RequestHub } from './requests.ts';
import { OK, ResponseHeaders, STATUS } from './response-headers.ts';
import type { CallStatus, Fields } from './response-headers.ts';
import { Sending } from './sending.ts';
import type { Work } from './turns.ts';

/** What the connections of a server share. */
export interface Hub extends RequestHub {
  /** Calls `flush` at the end of this turn. */
  readonly later: (connection: Connection) => void;
  /** Has what came on a connection read, now or later. */
  readonly inTurn: (connection: Connection, work: Work) => void;
  readonly onClosed: (connection: Connection) => void;
  /** See `GrpcServerOptions`. */
  readonly callerOf?: ((identity: unknown) => string | undefined) | undefined;
}

/** The byte of the ping that follows the first GOAWAY: its answer says that the caller has read that. */
const WARNING = 1;
/** How long a caller may have answers waiting when there is no room for those of others. */
const PATIENCE_MS = 10_000;
/** Time for the peer to read why the connection ends. */
const LINGER_MS = 500;

export class Connection implements Carrier {
  readonly peer: string;
  readonly identity: unknown;
  readonly name: string | undefined;
  readonly address: string;
  readonly #hub: Hub;
  readonly #socket: Socket;
  readonly #frames: FrameReader;
  readonly #headers = new ResponseHeaders();
  readonly #input: Input;
  readonly #output: Output;
  readonly #sending: Sending;
  readonly #requests: Requests;
  /** Frames since the last look that a correct caller sends rarely. */
  #strikes = 0;
  #isReading = false;
  /** Whether `flush` will be called at the end of this turn. */
  #isDirty = false;
  readonly #pulse: Pulse;
  readonly #began: number;
  /** When it last had a call, and the last stream by then. */
  #busyAt: number;
  #seenStream = 0;
  /** `warned`: the caller knows that it is to begin no more calls. */
  #state: 'open' | 'warned' | 'retiring' | 'ended' | 'refused' | 'closed' = 'open';
  /** What was sent by the time when the caller last took something of a whole answer. */
  #taken: { readonly bytes: number; readonly at: number };
  /** Since when whole answers have been waiting without a pause. */
  #waitingSince = Infinity;
  /** Looks since the caller was warned. */
  #looks = 0;

  /** `identity`: what calls say of their caller. */
  constructor(socket: Socket, isPlain: boolean, hub: Hub, identity?: unknown) {
    this.#hub = hub;
    this.identity = identity;
    this.#socket = socket;
    this.peer = peerOf(socket);
    this.name = hub.callerOf?.(identity);
    this.address = socket.remoteAddress ?? '';
    const { limits } = hub;
    const now = performance.now();
    [this.#began, this.#busyAt] = [now, now];
    this.#taken = { bytes: 0, at: now };
    this.#pulse = new Pulse(socket, limits, now);
    this.#frames = new FrameReader({
      onFrame: this.#onFrame.bind(this),
      onHeaders: (...block) => {
        this.#requests.onHeaders(...block);
      },
    });
    this.#output = new Output(socket, isPlain, {
      limits,
      room: hub.room,
      onEmpty: () => {
        this.#sending.pump();
        this.flush();
      },
    });
    this.#sending = new Sending(this.#output, (call, status) => {
      this.end(call, status);
    });
    this.#requests = new Requests({
      ends: endsOf(socket),
      carrier: this,
      hub,
      output: this.#output,
      sending: this.#sending,
      answerHttp: this.#answerHttp.bind(this),
      strike: this.#strike.bind(this),
      onGone: () => {
        if (this.calls.size === 0 && (this.#state === 'retiring' || this.#input.hasEnded)) this.#finish();
      },
    });
    this.#input = this.#listen();
    // At once: some clients begin no call before they have the settings.
    this.#output.settings([
      [SETTING.streams, limits.callsPerConnectionMax],
      [SETTING.window, limits.streamWindowBytes],
      [SETTING.headerBytes, limits.headerBytesMax],
    ]);
    if (limits.connectionWindowBytes > WINDOW_BYTES)
      this.#output.numbers(FRAME.window, 0, 0, limits.connectionWindowBytes - WINDOW_BYTES);
    this.flush();
  }

  #listen(): Input {
    const socket = this.#socket;
    // It is followed by `close`.
    socket.on('error', () => undefined);
    socket.on('close', () => {
      this.#state = 'closed';
      for (const call of [...this.calls.values()]) this.#requests.cancel(call);
      this.#hub.onClosed(this);
    });
    return new Input(socket, {
      inTurn: (work) => this.#hub.inTurn(this, work),
      read: this.#read.bind(this),
      // A caller that does not read its answers is not read either.
      isClogged: () => this.#isAlive && socket.writableLength > 0 && this.#output.isFull,
      onEnd: () => {
        // Requests that are not complete never will be.
        for (const call of [...this.calls.values()]) if (!call.hasEnded) this.#requests.cancel(call);
        if (this.calls.size === 0) this.#finish();
        else this.#pulse.probe(this.#output);
      },
    });
  }

  #read(chunk: Buffer, until: number): boolean {
    let isDone = true;
    this.#guarded(() => {
      this.#isReading = true;
      this.#requests.now = performance.now();
      isDone = this.#frames.read(chunk, until);
    });
    this.#isReading = false;
    if (this.#isAlive) this.#requests.giveBack();
    this.flush();
    return isDone;
  }

  /** Whatever goes wrong with one connection ends that one. */
  #guarded(run: () => void): void {
    if (!this.#isAlive) return;
    try {
      run();
    } catch (error) {
      this.refuse(error instanceof ConnectionError ? error : new ConnectionError(CODE.internal, String(error)));
    }
  }

  get calls(): Requests['calls'] {
    return this.#requests.calls;
  }

  /** Bytes of requests that are not complete. */
  get heldBytes(): number {
    return this.#requests.heldBytes;
  }

  /** Its unfinished requests and unread answers. It ends without a word, because a socket keeps what it could not send. */
  get load(): Load {
    const unsentBytes = this.#socket.writableLength + this.#requests.keptBytes;
    const bytes = this.#socket.destroyed ? 0 : this.heldBytes + unsentBytes;
    return { name: this.name, address: this.address, bytes, end: (why) => this.#giveUp('memory', why) };
  }

  /** Whether its first call showed that the caller always has a place. */
  get isTrusted(): boolean {
    return this.#requests.isTrusted;
  }

  /** Trusted connections of one address count together, or one member could fill the room of all. */
  get caller(): string {
    return this.name ?? (this.isTrusted ? this.address : this.peer);
  }

  /** Bytes of whole answers that wait, if some have done so for long, whatever the caller took meanwhile. */
  stuckBytes(now: number): number {
    return now - this.#waitingSince > PATIENCE_MS ? this.#requests.queuedBytes : 0;
  }

  /** Refuses the largest of them. */
  shed(): void {
    this.#requests.shed();
    this.#soon();
  }

  get #isAlive(): boolean {
    return this.#state !== 'ended' && this.#state !== 'refused' && this.#state !== 'closed';
  }

  /** Sends everything of this turn. */
  flush(): void {
    this.#isDirty = false;
    if (!this.#isAlive) return;
    this.#requests.serveWaiting();
    this.#requests.relieve();
    this.#output.flush();
    this.#input.steer();
  }

  // ── for the calls ────────────────────────────────────────────────────────────────────────────────────────────────────

  answer(call: Call, message: Buffer): boolean {
    const bytes = PREFIX_BYTES + message.length;
    if (!this.#sending.takes(call, bytes)) return false;
    this.start(call);
    this.#sending.whole(call, message, bytes);
    this.end(call, OK);
    this.#soon();
    return true;
  }

  queued(bytes: number, keptBytes: number): void {
    if (this.#requests.queuedBytes === 0) this.#waitingSince = performance.now();
    this.#requests.queued(bytes, keptBytes);
    if (this.#requests.queuedBytes === 0) this.#waitingSince = Infinity;
  }

  whyNoRoom(): string | undefined {
    return this.#requests.whyNoRoom();
  }

  send(call: Call): void {
    if (call.hasWaiting) this.start(call);
    this.#sending.add(call);
    if (!call.isOpen) this.#requests.linger(call);
    this.#soon();
  }

  end(call: Call, status: CallStatus): void {
    this.#sendEnd(call, status);
    this.#requests.forget(call);
    call.onEnded?.();
  }

  #sendEnd(call: Call, status: CallStatus): void {
    if (call.httpStatus !== undefined && call.hasStarted)
      this.#output.frame(FRAME.data, FLAG.endStream, call.stream, []);
    else {
      const block = this.#headers.end(status, !call.hasStarted);
      this.#output.headers(FLAG.endStream, call.stream, block);
    }
    // What still comes is not needed.
    if (!call.hasEnded) this.#requests.reset(call.stream, CODE.none);
  }

  release(): void {
    this.#requests.release();
  }

  resume(call: Call): void {
    this.#guarded(() => {
      this.#requests.resume(call);
    });
    this.#soon();
  }

  #answerHttp(call: Call, status: '405' | '415'): void {
    call.hasStarted = true;
    this.#output.frame(FRAME.headers, FLAG.endHeaders, call.stream, this.#headers.http(status));
    call.answerText(
      'This is a gRPC server: it takes POST requests with the content type application/grpc.\n' +
        'If this port has other pages, ask for them over HTTP/1.1: curl --http1.1\n',
    );
  }

  #soon(): void {
    if (this.#isReading || this.#isDirty) return;
    this.#isDirty = true;
    this.#hub.later(this);
  }

  start(call: Call, fields: Fields = []): void {
    if (call.hasStarted) return;
    call.hasStarted = true;
    this.#output.headers(0, call.stream, this.#headers.start(fields));
    this.#soon();
  }

  // ── other frames ─────────────────────────────────────────────────────────────────────────────────────────────────────

  #onFrame(type: number, flags: number, stream: number, bytes: Buffer, from: number, to: number): void {
    switch (type) {
      case FRAME.data:
        return this.#requests.onData(flags, stream, bytes, from, to);
      case FRAME.window:
        requireLength(to - from === 4);
        return this.#onWindow(stream, bytes.readUInt32BE(from) & WINDOW_BYTES_MAX);
      case FRAME.reset:
        requireLength(to - from === 4);
        if (stream === 0 || stream > this.#requests.lastStream)
          throw new ConnectionError(CODE.protocol, 'a reset of no call');
        return this.#onReset(stream);
      case FRAME.settings:
        requireStream(stream === 0);
        return this.#onSettings(flags, bytes.subarray(from, to));
      case FRAME.ping:
        requireStream(stream === 0);
        requireLength(to - from === 8);
        return this.#onPing(flags, bytes.subarray(from, to));
      case FRAME.push:
        throw new ConnectionError(CODE.protocol, 'a client cannot push');
      case FRAME.priority:
        requireStream(stream !== 0);
        if (to - from !== 5) this.#requests.reset(stream, CODE.frameSize);
        return this.#strike('priorities');
      case FRAME.goAway:
        requireStream(stream === 0);
        return;
      default:
        // Frames of other kinds are to be ignored (section 5.5).
        this.#strike('unknown frames');
    }
  }

  #onWindow(stream: number, bytes: number): void {
    if (stream === 0) {
      if (bytes === 0) throw new ConnectionError(CODE.protocol, 'a window grows by nothing');
      this.#sending.grant(bytes);
      return;
    }
    if (stream > this.#requests.lastStream) throw new ConnectionError(CODE.protocol, 'a window of no call');
    const call = this.calls.get(stream);
    if (call === undefined) return;
    if (bytes > 0 && this.#sending.grantCall(call, bytes)) return;
    this.#requests.reset(stream, bytes === 0 ? CODE.protocol : CODE.flowControl);
    this.#requests.cancel(call);
  }

  #onReset(stream: number): void {
    this.#strike('resets');
    const call = this.calls.get(stream);
    if (call !== undefined) this.#requests.cancel(call);
  }

  #onSettings(flags: number, payload: Buffer): void {
    if ((flags & FLAG.ack) !== 0) return requireLength(payload.length === 0);
    requireLength(payload.length % 6 === 0);
    this.#strike('settings');
    // Before anything that the new values let out.
    this.#output.frame(FRAME.settings, FLAG.ack, 0, []);
    const { tableBytes, window } = readSettings(payload);
    for (const bytes of tableBytes) this.#headers.limit(bytes);
    // Once, however often it was given: it concerns every call.
    if (window !== undefined) this.#sending.setCallWindow(window, this.calls.values());
  }

  #onPing(flags: number, payload: Buffer): void {
    if ((flags & FLAG.ack) === 0) {
      this.#strike('pings');
      this.#output.frame(FRAME.ping, FLAG.ack, 0, payload);
    } else if (this.#state === 'warned' && payload[0] === WARNING) this.#retire();
  }

  /** Counts frames that a correct caller sends rarely. */
  #strike(what: string): void {
    const { strikesPerSecondMax } = this.#hub.limits;
    if (++this.#strikes > strikesPerSecondMax)
      throw new ConnectionError(
        CODE.calm,
        `more than ${strikesPerSecondMax} frames without a call in a second, the last of them ${what}`,
        'connection.frames.max',
      );
  }

  // ── time, and the end ────────────────────────────────────────────────────────────────────────────────────────────────

  /** Ends the calls whose deadline is over. */
  expire(now: number): void {
    for (const call of this.calls.values()) {
      const isLate = call.deadline <= now;
      const isWhole = call.isHandled || call.isComplete;
      if (!isLate && (isWhole || now - call.began <= this.#hub.limits.requestMsMax)) continue;
      if (!isLate) this.#hub.refused('request.time');
      const over =
        call.headers.timeoutMs === Infinity
          ? 'no answer within call.deadline; a deadline of the caller replaces this one'
          : 'the deadline is over';
      const message = isLate ? over : 'the request did not come to its end in time';
      const fields = call.isHandled ? [] : this.#hub.refusalFields;
      this.#sendEnd(call, { code: STATUS.deadlineExceeded, message, fields });
      this.#requests.cancel(call);
    }
    this.flush();
  }

  /** Call it about once a second. */
  tick(now: number): void {
    const { limits } = this.#hub;
    this.#strikes = 0;
    const isMute = this.#requests.lastStream === 0 && now - this.#began > limits.firstRequestMsMax;
    if (isMute && !this.#frames.hasPreface) return this.#giveUp('first.request.time', 'it never spoke HTTP/2');
    // With a window of zero, nothing waits in the socket, and `Pulse` sees nothing wrong.
    const { sentBytes } = this.#sending;
    const { queuedBytes } = this.#requests;
    const isStuck = queuedBytes > 0 && sentBytes === this.#taken.bytes && this.#socket.writableLength === 0;
    if (!isStuck) this.#taken = { bytes: sentBytes, at: now };
    else if (now - this.#taken.at > limits.stallMsMax)
      return this.#giveUp('stall.time', 'it took nothing of its answers');
    const pulse = this.#pulse.look(now);
    if (pulse === 'stalled') return this.#giveUp('stall.time', 'it took nothing of what it was sent');
    if (pulse === 'gone') return this.#pulse.cutOff();
    if (pulse === 'ask' || this.#input.hasEnded) this.#output.ping(0);
    if (this.calls.size > 0 || this.#requests.lastStream !== this.#seenStream) this.#busyAt = now;
    this.#seenStream = this.#requests.lastStream;
    if (this.#state === 'warned') {
      // The first look may come right after the warning.
      if (++this.#looks > 1) this.#retire();
    } else if (isMute || now - this.#began > limits.ageMsMax || now - this.#busyAt > limits.idleMsMax) this.retire();
    this.flush();
  }

  /**
   * Takes no more calls, and ends after the last one. The caller is told before, and its answer awaited: what it has begun by then is still
   * served.
   */
  retire(): void {
    if (this.#state !== 'open') return;
    this.#state = 'warned';
    this.#output.numbers(FRAME.goAway, 0, 0, STREAM_MAX, CODE.none);
    this.#output.ping(WARNING);
    this.flush();
  }

  /** Retires if a new connection may lead to another server. Others are spared: clients of grpc-js with keepalive give up their streams. */
  refer(): void {
    const { authority, isTrusted } = this.#requests;
    if (!isTrusted && authority !== '' && !namesThisHost(authority, this.#socket.localAddress)) this.retire();
  }

  #retire(): void {
    this.#state = 'retiring';
    this.#requests.isTaking = false;
    this.#output.numbers(FRAME.goAway, 0, 0, this.#requests.lastStream, CODE.none);
    this.flush();
    if (this.calls.size === 0) this.#finish();
  }

  /** Sends what is left, and nothing after it. */
  #finish(): void {
    if (!this.#isAlive) return;
    this.#output.flushAll();
    this.#state = 'ended';
    // A caller that goes on sending does not keep its place.
    this.#socket.end(() => {
      linger(this.#socket, this.#hub.limits.keepaliveAnswerMsMax);
    });
  }

  #giveUp(refusal: Refusal, why: string): void {
    this.#hub.refused(refusal, this.peer, why);
    this.#pulse.cutOff();
  }

  /** Ends the connection and says why. */
  refuse({ code, message, refusal }: ConnectionError): void {
    if (!this.#isAlive) return;
    this.#hub.refused(refusal, this.peer, message);
    this.#output.numbers(FRAME.goAway, 0, 0, this.#requests.lastStream, code);
    this.#output.flushAll();
    this.#state = 'refused';
    for (const call of [...this.calls.values()]) this.#requests.cancel(call);
    this.#socket.end();
    // What still comes is thrown away: a socket that is closed with unread bytes resets, and the caller may never read why.
    linger(this.#socket, LINGER_MS);
  }

  /** Ends the connection without a word, also where the caller does not read. */
  destroy(): void {
    this.#socket.destroy();
  }
}
