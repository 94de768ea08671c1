/**
 * The server side of one HTTP/2 connection: its socket, the connection-level frames, the output of its calls, and its
 * shutdown.
 */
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
import { patienceMs, Liveness } from './liveness.ts';
import { Requests } from './requests.ts';
import type { RequestHub } from './requests.ts';
import { ResponseHeaders, STATUS } from './response-headers.ts';
import type { CallStatus, Fields } from './response-headers.ts';
import { Sending } from './sending.ts';
import { clientOf } from '#shared/base/tenant-queue.ts';
import { linger, namesThisHost, peerOf } from './socket.ts';
import type { Permit } from '#shared/base/budget.ts';

/** The state and callbacks that a server shares with all its connections. */
export interface Hub extends RequestHub {
  /** Schedules `connection.flush` for the end of this tick. */
  readonly later: (connection: Connection) => void;
  readonly onClosed: (connection: Connection) => void;
}

/**
 * The payload byte of the ping that follows the first GOAWAY. The ping's acknowledgement proves that the client has
 * read the GOAWAY.
 */
const WARNING = 1;
/** How long a refused connection stays open so that the peer can read the GOAWAY with the reason. */
const LINGER_MS = 500;
/**
 * The longest time that a connection parses frames before it yields to other work. A call can be as small as 14 bytes,
 * so one read may contain thousands.
 */
const STEP_MS = 1;
const NO_FIELDS: Fields = [];

export class Connection implements Carrier {
  readonly peer: string;
  readonly identity: unknown;
  readonly #hub: Hub;
  /** The key by which the scheduler shares time fairly between clients. */
  readonly #client: string;
  readonly #socket: Socket;
  readonly #frames: FrameReader;
  readonly #headers = new ResponseHeaders();
  readonly #input: Input;
  readonly #output: Output;
  readonly #sending: Sending<Call>;
  readonly #requests: Requests;
  #isReading = false;
  /** Whether a call of `flush` is scheduled for the end of this tick. */
  #isDirty = false;
  readonly #liveness: Liveness;
  readonly #began: number;
  /**
   * When the connection last had a call, and the highest stream id at the last tick. Together they detect an idle
   * connection.
   */
  #busyAt: number;
  #seenStream = 0;
  /**
   * `warned` means that the first GOAWAY was sent, but new calls are still accepted. `retiring` means that the final
   * GOAWAY was sent.
   */
  #state: 'open' | 'warned' | 'retiring' | 'ended' | 'refused' | 'closed' = 'open';
  /** The number of ticks since the first GOAWAY. */
  #ticksSinceWarning = 0;
  #isServerClosing = false;

  /** `identity` becomes `ServedCall.identity` for every call on this connection. */
  constructor(socket: Socket, isPlain: boolean, hub: Hub, identity?: unknown) {
    this.#hub = hub;
    this.identity = identity;
    this.#socket = socket;
    this.peer = peerOf(socket);
    this.#client = clientOf(hub.tenant, this.peer);
    const { limits } = hub;
    const now = performance.now();
    [this.#began, this.#busyAt] = [now, now];
    this.#liveness = new Liveness(socket, limits, now);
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
      // Use a microtask, so that the delivery does not run inside the code that released the permit.
      deliverLater: (call) => queueMicrotask(() => this.#schedule(() => this.resume(call))),
      onGone: () => {
        if (this.defersGoAway) this.retireForShutdown();
        if (this.calls.size === 0 && (this.#state === 'retiring' || this.#input.hasEnded)) this.#finish();
      },
    });
    this.#input = this.#listen();
    // Send SETTINGS immediately, because some clients start no call before they have them.
    this.#output.greet(limits.connectionWindowBytes, [
      [SETTING.streams, limits.callsPerConnectionMax],
      [SETTING.window, limits.callWindowBytes],
      [SETTING.headerBytes, limits.headerBytesMax],
    ]);
    this.flush();
  }

  #listen(): Input {
    const socket = this.#socket;
    // Errors can be ignored here, because each is followed by `close`.
    socket.on('error', () => undefined);
    socket.on('close', () => {
      this.#state = 'closed';
      for (const call of [...this.calls.values()]) this.#requests.cancel(call);
      this.#hub.onClosed(this);
    });
    return new Input(socket, {
      // Handle a member's short message without the scheduler. Members have priority anyway, and starting a time slice
      // would cost more than the message.
      schedule: (step, isShort) => (isShort && this.#requests.isMember ? step() : this.#schedule(step)),
      read: this.#read.bind(this),
      // Stop reading from a client that is not reading its responses.
      isClogged: () => this.#isAlive && socket.writableLength > 0 && this.#output.isFull,
      onEnd: () => {
        // The client has closed its side, so cancel the calls whose requests are incomplete.
        for (const call of [...this.calls.values()]) if (!call.hasEnded) this.#requests.cancel(call);
        if (this.calls.size === 0) this.#finish();
        else this.#liveness.probe(this.#output);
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
    this.#requests.replenishWindow();
    this.flush();
    return isDone;
  }

  /** Closes this connection after an error in handling its data, so that the error affects no other connection. */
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

  /** Writes the frames that were buffered during this tick, and pauses or resumes reading. */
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
    this.#scheduleFlush();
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
    this.#scheduleFlush();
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
    // The client is still sending, but the rest is not needed. Reset a gRPC call. For plain HTTP, just ignore the data,
    // because curl would show a reset as an error instead of the response.
    if (call.isHttp) this.#requests.ignore(call.stream);
    else this.#requests.reset(call.stream, CODE.none);
  }

  resume(call: Call): void {
    try {
      if (this.#isAlive) this.#requests.deliver(call);
    } catch (error) {
      this.#onFault(error);
    }
    this.#scheduleFlush();
  }

  #scheduleFlush(): void {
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
    this.#scheduleFlush();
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
        // Unknown frame types must be ignored (RFC 9113, section 5.5).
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

  // ── timeouts and shutdown
  // ────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Ends the calls that have passed their deadline or waited too long for a permit. Returns the time at which the next
   * one expires.
   */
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

  /** Ends a call whose client has stalled in sending its request or in reading its response. */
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
    // A call is not stalled if its own window is open and the connection is moving: it is only queued behind other
    // calls.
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

  /** Checks the connection for stalls, silence, idleness and age. Call this about every `tickMs`. */
  tick(now: number): void {
    const { limits } = this.#hub;
    const isMute = this.#requests.lastStream === 0 && now - this.#began > limits.firstRequestMsMax;
    if (isMute && !this.#frames.hasPreface) return this.#evict('first.request.time', 'it never spoke HTTP/2');
    // A full socket counts as moving here, because `Liveness` detects that stall for the whole connection.
    const isMoving = this.#sending.hasMoved() || this.#socket.writableLength > 0;
    for (const call of this.calls.values()) this.#evictIfStalled(call, now, isMoving);
    const verdict = this.#liveness.check(now, this.#patienceMs(limits.stallMsMax));
    if (verdict === 'stalled') return this.#evict('stall.time', 'it took nothing of what it was sent');
    if (verdict === 'gone') return this.#liveness.cutOff();
    if (verdict === 'ask' || this.#input.hasEnded) this.#output.ping(0);
    if (this.calls.size > 0 || this.#requests.lastStream !== this.#seenStream) this.#busyAt = now;
    this.#seenStream = this.#requests.lastStream;
    if (this.#state === 'warned') {
      // If the ping is not acknowledged, continue at the second tick, because the first may come right after the
      // GOAWAY.
      if (++this.#ticksSinceWarning > 1) this.#retire();
    } else if (isMute || now - this.#began > limits.ageMsMax || now - this.#busyAt > limits.idleMsMax) this.retire();
    this.flush();
  }

  /**
   * Shuts the connection down gracefully. It sends GOAWAY and a ping, and still serves calls that the client starts
   * before it acknowledges the ping. The connection closes after the last call.
   */
  retire(): void {
    if (this.#state !== 'open') return;
    this.#state = 'warned';
    this.#output.numbers(FRAME.goAway, 0, 0, STREAM_MAX, CODE.none);
    this.#output.ping(WARNING);
    this.flush();
  }

  /**
   * Retires the connection now or, if a grpc-js client has calls on it, when the last of them ends. That client's next
   * ping after GOAWAY would abort them (grpc-node issue 3068). Health and reflection calls do not count, since a health
   * watch never ends.
   */
  retireForShutdown(): void {
    this.#isServerClosing = true;
    const hasCallsOfGrpcJs = [...this.calls.values()].some(
      ({ headers }) => !headers.path.startsWith('/grpc.') && headers.isOfGrpcJs,
    );
    if (!hasCallsOfGrpcJs) this.retire();
  }

  get defersGoAway(): boolean {
    return this.#isServerClosing && this.#state === 'open';
  }

  /**
   * Retires the connection if the client may have dialled a load balancer, so that reconnecting can lead to another
   * server. Other connections are left alone, because grpc-js clients with keepalive abort their streams after GOAWAY.
   */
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

  /** Flushes the remaining frames and half-closes the socket. */
  #finish(): void {
    if (!this.#isAlive) return;
    this.#output.flushAll();
    this.#state = 'ended';
    // Destroy the socket after a while, so that a client cannot hold it open by continuing to send.
    this.#socket.end(() => {
      linger(this.#socket, this.#hub.limits.keepaliveAnswerMsMax);
    });
  }

  #evict(refusal: Refusal, why: string): void {
    this.#hub.refused(refusal, this.peer, why);
    this.#liveness.cutOff();
  }

  /** Closes the connection with a GOAWAY that carries the error's code. */
  refuse({ code, message, refusal }: ConnectionError): void {
    if (!this.#isAlive) return;
    this.#hub.refused(refusal, this.peer, message);
    this.#output.numbers(FRAME.goAway, 0, 0, this.#requests.lastStream, code);
    this.#output.flushAll();
    this.#state = 'refused';
    for (const call of [...this.calls.values()]) this.#requests.cancel(call);
    this.#socket.end();
    // Keep reading and discarding data for a moment. Closing a socket with unread data sends a TCP reset, and the
    // client could lose the GOAWAY.
    linger(this.#socket, LINGER_MS);
  }

  /** Closes the connection immediately, without GOAWAY and without waiting for the client to read. */
  destroy(): void {
    this.#socket.destroy();
  }
}
