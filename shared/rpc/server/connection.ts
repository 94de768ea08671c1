/** One connection: its socket, the frames that belong to no call, what is sent for the calls, and its end. */
import type { Socket } from 'node:net';
import type { Call, Carrier } from './call.ts';
import { FrameReader } from './frame-reader.ts';
import {
  CODE,
  ConnectionError,
  FLAG,
  FRAME,
  requireLength,
  requireStream,
  SETTING,
  STREAM_MAX,
  WINDOW_BYTES_MAX,
} from './frames.ts';
import { Input } from './input.ts';
import type { Refusal } from './limits.ts';
import { Output } from './output.ts';
import { patienceMs, Pulse } from './pulse.ts';
import { Requests } from './requests.ts';
import type { RequestHub } from './requests.ts';
import { ResponseHeaders, STATUS } from './response-headers.ts';
import type { CallStatus, Fields } from './response-headers.ts';
import { Sending } from './sending.ts';
import { clientOf } from '../../base/tenant-queue.ts';
import { linger, namesThisHost, peerOf } from './socket.ts';
import type { Permit } from '../../base/budget.ts';

/** What the connections of a server share. */
export interface Hub extends RequestHub {
  /** Calls `flush` at the end of this tick. */
  readonly later: (connection: Connection) => void;
  readonly onClosed: (connection: Connection) => void;
}

/** The byte of the ping that follows the first GOAWAY: its answer says that the caller has read that. */
const WARNING = 1;
/** Time for the peer to read why the connection ends. */
const LINGER_MS = 500;
/** A call may come in 14 bytes, and one read may bring thousands. Other work may go first after so long. */
const STEP_MS = 1;
const NO_FIELDS: Fields = [];

export class Connection implements Carrier {
  readonly peer: string;
  readonly identity: unknown;
  readonly #hub: Hub;
  /** Its name for the scheduler. */
  readonly #client: string;
  readonly #socket: Socket;
  readonly #frames: FrameReader;
  readonly #headers = new ResponseHeaders();
  readonly #input: Input;
  readonly #output: Output;
  readonly #sending: Sending<Call>;
  readonly #requests: Requests;
  #isReading = false;
  /** Whether `flush` will be called at the end of this tick. */
  #isDirty = false;
  readonly #pulse: Pulse;
  readonly #began: number;
  /** When it last had a call, and the last stream by then. */
  #busyAt: number;
  #seenStream = 0;
  /** `warned`: the caller knows that it is to begin no more calls. */
  #state: 'open' | 'warned' | 'retiring' | 'ended' | 'refused' | 'closed' = 'open';
  /** Looks since the caller was warned. */
  #looks = 0;

  /** `identity`: what calls say of their caller. */
  constructor(socket: Socket, isPlain: boolean, hub: Hub, identity?: unknown) {
    this.#hub = hub;
    this.identity = identity;
    this.#socket = socket;
    this.peer = peerOf(socket);
    this.#client = clientOf(hub.tenant, this.peer);
    const { limits } = hub;
    const now = performance.now();
    [this.#began, this.#busyAt] = [now, now];
    this.#pulse = new Pulse(socket, limits, now);
    this.#frames = new FrameReader({
      onFrame: this.#onFrame.bind(this),
      onHeaders: (flags, stream, bytes, from, to) => this.#requests.onHeaders(flags, stream, bytes, from, to),
    });
    this.#output = new Output(socket, isPlain, {
      limits,
      hold: (bytes) => this.hold(bytes),
      isMemoryFull: () => this.#isMemoryFull,
      onEmpty: () => {
        this.#sending.pump();
        this.flush();
      },
    });
    this.#sending = new Sending(this.#output, this.#headers, (call) => {
      const status = call.finish();
      if (status !== undefined) this.end(call, status);
    });
    this.#requests = new Requests({
      carrier: this,
      hub,
      output: this.#output,
      sending: this.#sending,
      // Not within the work that has given its permit back.
      deliverLater: (call) => queueMicrotask(() => this.#schedule(() => this.resume(call))),
      onGone: () => {
        if (this.calls.size === 0 && (this.#state === 'retiring' || this.#input.hasEnded)) this.#finish();
      },
    });
    this.#input = this.#listen();
    // At once: some clients begin no call before they have the settings.
    this.#output.greet(limits.connectionWindowBytes, [
      [SETTING.streams, limits.callsPerConnectionMax],
      [SETTING.window, limits.callWindowBytes],
      [SETTING.headerBytes, limits.headerBytesMax],
    ]);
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
      // Members come first anyway, and beginning a slice costs more than such a message.
      schedule: (step, isShort) => (isShort && this.#requests.isMember ? step() : this.#schedule(step)),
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

  #schedule(work: () => void): void {
    this.#hub.admission.scheduler.do(this.#requests.isMember ? 'member' : 'client', this.#client, work);
  }

  #read(chunk: Buffer): boolean {
    if (!this.#isAlive) return true;
    let isDone = true;
    this.#isReading = true;
    const now = (this.#requests.now = performance.now());
    try {
      isDone = this.#frames.read(chunk, now + STEP_MS);
    } catch (error) {
      this.#onFault(error);
    }
    this.#isReading = false;
    this.#requests.giveBack();
    this.flush();
    return isDone;
  }

  /** Whatever goes wrong with one connection ends that one. */
  #onFault(error: unknown): void {
    this.refuse(error instanceof ConnectionError ? error : new ConnectionError(CODE.internal, String(error)));
  }

  get calls(): Requests['calls'] {
    return this.#requests.calls;
  }

  get #isMemoryFull(): boolean {
    return !this.#requests.isMember && this.#hub.admission.areAnswersFull;
  }

  get #isAlive(): boolean {
    return this.#state !== 'ended' && this.#state !== 'refused' && this.#state !== 'closed';
  }

  /** Sends everything of this tick. */
  flush(): void {
    this.#isDirty = false;
    if (!this.#isAlive) return;
    this.#output.flush();
    this.#input.steer();
  }

  // ── for the calls ────────────────────────────────────────────────────────────────────────────────────────────────────

  sendNow(call: Call, message: Buffer): boolean {
    if (!this.#sending.takes(call, message)) return false;
    this.start(call);
    this.#sending.whole(call, message);
    this.#soon();
    return true;
  }

  hold(bytes: number): Permit {
    const { members, answers } = this.#hub.admission.memory;
    return (this.#requests.isMember ? members : answers).force(bytes);
  }

  isOverdrawn(): boolean {
    if (this.#requests.isMember || !this.#hub.admission.areAnswersOverdrawn) return false;
    this.#hub.refused('memory');
    return true;
  }

  send(call: Call): void {
    if (call.hasWaiting) this.start(call);
    this.#sending.add(call);
    this.#soon();
  }

  end(call: Call, status: CallStatus): void {
    this.#sendEnd(call, status);
    this.#requests.forget(call);
    call.onEnded?.();
  }

  #sendEnd(call: Call, status: CallStatus): void {
    if (!call.isHttp) this.#output.headers(FLAG.endStream, call.stream, this.#headers.end(status, !call.hasStarted));
    else if (status.code === 0) this.#output.frame(FRAME.data, FLAG.endStream, call.stream, []);
    else return this.#requests.reset(call.stream, CODE.internal);
    if (call.hasEnded) return;
    // What still comes is not needed. After a reset, curl would show an error in the place of the answer.
    if (call.isHttp) this.#requests.ignore(call.stream);
    else this.#requests.reset(call.stream, CODE.none);
  }

  resume(call: Call): void {
    try {
      if (this.#isAlive) this.#requests.deliver(call);
    } catch (error) {
      this.#onFault(error);
    }
    this.#soon();
  }

  #soon(): void {
    if (this.#isReading || this.#isDirty) return;
    this.#isDirty = true;
    this.#hub.later(this);
  }

  start(call: Call, fields: Fields = NO_FIELDS): void {
    if (call.hasStarted) return;
    call.hasStarted = true;
    this.#output.headers(
      0,
      call.stream,
      call.isHttp
        ? this.#headers.literal(fields)
        : this.#headers.start(call.isGzip ? [...fields, ['grpc-encoding', 'gzip']] : fields),
    );
    this.#soon();
  }

  // ── other frames ─────────────────────────────────────────────────────────────────────────────────────────────────────

  #onFrame(type: number, flags: number, stream: number, bytes: Buffer, from: number, to: number): void {
    switch (type) {
      case FRAME.data:
        return this.#requests.onData(flags, stream, bytes, from, to);
      case FRAME.window:
        return this.#onWindow(stream, bytes.subarray(from, to));
      case FRAME.reset:
        requireLength(to - from === 4);
        if (stream === 0 || stream > this.#requests.lastStream)
          throw new ConnectionError(CODE.protocol, 'a reset of no call');
        return this.#onReset(stream);
      case FRAME.settings:
        requireStream(stream === 0);
        return this.#sending.onSettings(flags, bytes.subarray(from, to), this.calls.values());
      case FRAME.ping:
        requireStream(stream === 0);
        return this.#onPing(flags, bytes.subarray(from, to));
      case FRAME.push:
        throw new ConnectionError(CODE.protocol, 'a client cannot push');
      case FRAME.priority:
        requireStream(stream !== 0);
        if (to - from !== 5) this.#requests.reset(stream, CODE.frameSize);
        return;
      case FRAME.goAway:
        requireStream(stream === 0);
        return;
      default:
        // Frames of other kinds are to be ignored (section 5.5).
        return;
    }
  }

  #onWindow(stream: number, payload: Buffer): void {
    const call = this.calls.get(stream);
    const isRight = this.#sending.onWindow(stream, call, payload);
    if (stream > this.#requests.lastStream) throw new ConnectionError(CODE.protocol, 'a window of no call');
    if (isRight || call === undefined) return;
    this.#requests.reset(stream, call.sendWindow > WINDOW_BYTES_MAX ? CODE.flowControl : CODE.protocol);
    this.#requests.cancel(call);
  }

  #onReset(stream: number): void {
    const call = this.calls.get(stream);
    if (call !== undefined) this.#requests.cancel(call);
  }

  #onPing(flags: number, payload: Buffer): void {
    this.#output.answerPing(flags, payload);
    if ((flags & FLAG.ack) !== 0 && this.#state === 'warned' && payload[0] === WARNING) this.#retire();
  }

  // ── time, and the end ────────────────────────────────────────────────────────────────────────────────────────────────

  /** Ends the calls whose time is over. Returns when that is the case for the next one. */
  expire(now: number): number {
    let next = Infinity;
    for (const call of this.calls.values()) {
      if (call.deadline > now) next = Math.min(next, call.deadline, this.#requests.limitWait(call, now));
      else if (call.headers.timeoutMs < Infinity) this.#endLate(call, 'the deadline is over');
      else this.#endLate(call, 'no answer within call.deadline; a deadline of the caller replaces this one');
    }
    this.flush();
    return next;
  }

  #endLate(call: Call, message: string, code: number = STATUS.deadlineExceeded): void {
    this.#sendEnd(call, { code, message, fields: this.#hub.errorFields(code, call.isHandled) });
    this.#requests.cancel(call);
  }

  /** Evicts a call whose client has stalled, in sending its request or in taking its answer. */
  #evictIfStalled(call: Call, now: number, isMoving: boolean): void {
    const { limits, admission } = this.#hub;
    const isComing = call.isHttp ? !call.hasEnded : !call.isHandled && !call.isComplete;
    const isLong = isComing && now - call.began > limits.requestMsMax;
    const isQuiet = now - Math.max(this.#requests.now, call.admittedAt) > admission.timing.callMs;
    if (
      isLong ||
      (isQuiet && call.permit !== undefined && call.reader.missingBytes > 0 && admission.waitingBytes > 0)
    ) {
      this.#hub.refused('request.time');
      return this.#endLate(call, 'the request did not come to its end in time');
    }
    // A call that waits behind the other calls of a slow client has not stalled.
    if (!call.hasWaiting || (call.sendWindow > 0 && isMoving)) {
      call.stalledSince = undefined;
      return;
    }
    const stalledMs = now - (call.stalledSince ??= now);
    if (stalledMs <= this.#patienceMs(call.form === 'stream' ? Infinity : limits.stallMsMax)) return;
    this.#hub.refused('stall.time');
    this.#endLate(
      call,
      `nothing of the answer was taken for ${Math.round(stalledMs)} ms: read faster`,
      STATUS.unavailable,
    );
  }

  #patienceMs(usualMs: number): number {
    return patienceMs(usualMs, this.#isMemoryFull, this.#hub.admission.timing);
  }

  /** Call it about every `tickMs`. */
  tick(now: number): void {
    const { limits } = this.#hub;
    const isMute = this.#requests.lastStream === 0 && now - this.#began > limits.firstRequestMsMax;
    if (isMute && !this.#frames.hasPreface) return this.#giveUp('first.request.time', 'it never spoke HTTP/2');
    // A full socket is left to `Pulse`.
    const isMoving = this.#sending.hasMoved() || this.#socket.writableLength > 0;
    for (const call of this.calls.values()) this.#evictIfStalled(call, now, isMoving);
    const pulse = this.#pulse.look(now, this.#patienceMs(limits.stallMsMax));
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
    const { authority, isMember } = this.#requests;
    if (!isMember && authority !== '' && !namesThisHost(authority, this.#socket.localAddress)) this.retire();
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
    // A caller that goes on sending does not keep its connection.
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
