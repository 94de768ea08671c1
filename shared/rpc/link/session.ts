/** The client side of one HTTP/2 connection: its socket, its calls, the connection-level frames, and its shutdown. */
import type { Socket } from 'node:net';
import { BusyMap } from '#shared/base/busy-map.ts';
import { everyBeat } from '#shared/base/ticker.ts';
import { backgroundClock } from '#shared/process/clock.ts';
import type { ReceivedStatus } from '#shared/wire/status.ts';
import { FAILED } from '../call-error.ts';
import { contentEnd, contentStart, FrameReader } from '../server/frame-reader.ts';
import { CODE, ConnectionError, FLAG, FRAME, PREFACE, requireLength, SETTING, STREAM_MAX } from '../server/frames.ts';
import { HeaderDecoder } from '../server/hpack.ts';
import { SERVER_LIMITS } from '../server/limits.ts';
import { Output, soon } from '../server/output.ts';
import { Liveness } from '../server/liveness.ts';
import { ResponseHeaders } from '../server/response-headers.ts';
import { Sending } from '../server/sending.ts';
import { linger, readInto } from '../server/socket.ts';
import type { ChannelTuning } from '../tuning.ts';
import type { Call, Carrier } from './call.ts';

export interface SessionPorts extends Required<ChannelTuning> {
  /**
   * Called when the session's state or its capacity for calls changes. `why` is set if it ended before it was ever
   * open.
   */
  readonly onChange: (why?: ReceivedStatus) => void;
}

/**
 * The interval of liveness checks, in milliseconds. A connection that has received nothing since the last check is
 * pinged.
 */
export const LIVENESS_CHECK_MS = 1_000;
/** The largest value of the `grpc-timeout` header, which allows eight digits. */
const TIMEOUT_MAX = 99_999_999;

/** All live sessions of this process. One shared timer checks their liveness. */
const sessions = new Set<Session>();
let stopChecks: (() => void) | undefined;

export class Session implements Carrier {
  /**
   * `greeting` means that the server's SETTINGS have not arrived yet. `retiring` means that the session takes no new
   * calls and ends after the last one.
   */
  state: 'greeting' | 'open' | 'retiring' | 'ended' = 'greeting';
  readonly #socket: Socket;
  readonly #ports: SessionPorts;
  readonly #frames: FrameReader;
  readonly #decoder = new HeaderDecoder({ bytesMax: 64 * 1024, fieldsMax: 1_000 });
  readonly #headers = new ResponseHeaders();
  readonly #output: Output;
  readonly #sending: Sending<Call>;
  readonly #liveness: Liveness;
  readonly #calls = new BusyMap<Call>();
  #nextStream = 1;
  #owedBytes = 0;
  /**
   * The number of liveness checks so far. It is used instead of the clock, so that a pause of this process is not
   * mistaken for a silent peer.
   */
  #checks = 0;
  /** Whether a call of `#flush` is scheduled. */
  #isDirty = false;

  constructor(socket: Socket, isPlain: boolean, ports: SessionPorts) {
    this.#socket = socket;
    this.#ports = ports;
    this.#frames = new FrameReader({ onFrame: this.#onFrame, onHeaders: this.#onHeaders }, 'from a server');
    this.#output = new Output(socket, isPlain, {
      limits: SERVER_LIMITS,
      onEmpty: () => {
        this.#sending.pump();
        this.#flush();
      },
    });
    this.#sending = new Sending(this.#output, this.#headers, (call) => {
      if (call.sending !== 'ending') return;
      call.sending = 'ended';
      this.#output.frame(FRAME.data, FLAG.endStream, call.stream, []);
    });
    this.#liveness = new Liveness(socket, { keepaliveMs: 0, keepaliveAnswerMsMax: ports.silenceMsMax - 1 }, 0);
    const onLost = (): void => this.end(this.state === 'greeting' ? FAILED.cut : FAILED.dropped);
    socket.on('error', onLost).on('end', onLost).on('close', onLost).unref();
    socket.write(PREFACE);
    this.#output.greet(ports.receiveWindowBytes, [
      [SETTING.push, 0],
      [SETTING.window, ports.receiveWindowBytes],
    ]);
    this.#flush();
    readInto(socket, this.#read);
    sessions.add(this);
    stopChecks ??= everyBeat(backgroundClock, LIVENESS_CHECK_MS, () =>
      sessions.forEach((each) => each.#checkLiveness()),
    );
  }

  get hasRoom(): boolean {
    return this.state === 'open' && this.#calls.size < this.#sending.callsMax;
  }

  /** Sends a call's headers and the messages that it has queued. Call this only if `hasRoom` is true. */
  begin(call: Call): void {
    call.carrier = this;
    call.stream = this.#nextStream;
    call.sendWindow = this.#sending.callWindow;
    this.#nextStream += 2;
    // The socket keeps the process alive only while it has calls.
    if (this.#calls.size === 0) this.#socket.ref();
    this.#calls.add(call.stream, call);
    const leftMs = Math.max(1, Math.ceil(call.deadline - performance.now()));
    const timeout = leftMs > TIMEOUT_MAX ? [] : [['grpc-timeout', `${leftMs}m`] as const];
    this.#output.headers(0, call.stream, this.#headers.literal([...call.fields, ...timeout]));
    this.send(call);
    if (this.#nextStream > STREAM_MAX) this.retire();
  }

  /** Takes no more calls, and ends after the last one. */
  retire(): void {
    if (this.#calls.size === 0) this.end(FAILED.dropped);
    if (this.state !== 'open') return;
    this.state = 'retiring';
    this.#ports.onChange();
  }

  /** Flushes buffered frames, closes the connection, and fails its calls with `status`. */
  end(status: ReceivedStatus): void {
    if (this.state === 'ended') return;
    const why = this.state === 'greeting' ? status : undefined;
    if (this.#socket.writable) this.#output.flushAll();
    this.state = 'ended';
    sessions.delete(this);
    if (sessions.size === 0) {
      stopChecks?.();
      stopChecks = undefined;
    }
    // Destroy the socket only after a delay. Closing it with unread data sends a TCP reset, and the peer could lose our
    // last bytes.
    linger(this.#socket.end().unref(), LIVENESS_CHECK_MS / 2);
    this.#ports.onChange(why);
    for (const call of [...this.#calls.values()]) call.fail(status);
  }

  // ── for the calls ────────────────────────────────────────────────────────────────────────────────────────────────────

  sendNow(call: Call, message: Buffer): boolean {
    if (!this.#sending.takes(call, message)) return false;
    this.#sending.whole(call, message);
    this.#scheduleFlush();
    return true;
  }

  send(call: Call): void {
    this.#sending.add(call);
    this.#scheduleFlush();
  }

  replenishWindow(call: Call): void {
    if (call.owedBytes < this.#ports.receiveWindowBytes / 2) return;
    this.#output.numbers(FRAME.window, 0, call.stream, call.owedBytes);
    call.owedBytes = 0;
    this.#scheduleFlush();
  }

  forget(call: Call): void {
    this.#calls.delete(call.stream);
    this.#sending.delete(call);
    if (this.state === 'ended') return;
    if (call.sending !== 'ended' || call.status === undefined) this.#output.reset(call.stream, CODE.cancel);
    this.#scheduleFlush();
    if (this.#calls.size === 0) this.#socket.unref();
    if (this.state === 'retiring') this.retire();
  }

  #scheduleFlush(): void {
    if (this.#isDirty) return;
    this.#isDirty = true;
    soon(this.#flush);
  }

  readonly #flush = (): void => {
    this.#isDirty = false;
    if (this.state !== 'ended') this.#output.flush();
  };

  // ── incoming frames
  // ──────────────────────────────────────────────────────────────────────────────────────────────────

  readonly #read = (bytes: Buffer): void => {
    if (this.state === 'ended') return;
    try {
      this.#frames.read(bytes);
    } catch (error) {
      const isBroken = error instanceof ConnectionError;
      const why = `protocol error: ${isBroken ? error.message : 'a message could not be handled'}`;
      this.end(this.state === 'greeting' ? FAILED.connect(why) : FAILED.reset(why));
      // Any other error was thrown by a listener and is a bug in this process, so rethrow it.
      if (!isBroken) throw error;
    }
  };

  readonly #onHeaders = (flags: number, stream: number, bytes: Buffer, from: number, to: number): void => {
    // Decode the block even if its call is gone, because every block updates the HPACK table.
    const headers = this.#decoder.decode(bytes, from, to);
    this.#calls.get(stream)?.onHeaders(headers, (flags & FLAG.endStream) !== 0);
  };

  readonly #onFrame = (type: number, flags: number, stream: number, bytes: Buffer, from: number, to: number): void => {
    if (type === FRAME.data) return this.#onData(flags, stream, bytes, from, to);
    const payload = bytes.subarray(from, to);
    this.#scheduleFlush();
    switch (type) {
      case FRAME.window:
        if (!this.#sending.onWindow(stream, this.#calls.get(stream), payload))
          throw new ConnectionError(CODE.flowControl, 'the window of a call is wrong');
        return;
      case FRAME.reset:
        requireLength(payload.length === 4);
        return this.#onReset(this.#calls.get(stream), payload.readUInt32BE(0));
      case FRAME.settings:
        this.#sending.onSettings(flags, payload, this.#calls.values());
        if (this.state === 'greeting') this.state = 'open';
        return this.#ports.onChange();
      case FRAME.ping:
        return this.#output.answerPing(flags, payload);
      case FRAME.goAway:
        requireLength(payload.length >= 8);
        return this.#onGoAway(payload.readUInt32BE(0) & STREAM_MAX);
      case FRAME.push:
        throw new ConnectionError(CODE.protocol, 'pushes are forbidden');
    }
  };

  #onData(flags: number, stream: number, bytes: Buffer, from: number, to: number): void {
    // Replenish the connection's window whether or not the data was consumed, so that one slow call does not block the
    // others.
    this.#owedBytes += to - from;
    if (this.#owedBytes >= this.#ports.receiveWindowBytes / 2) {
      this.#output.numbers(FRAME.window, 0, 0, this.#owedBytes);
      this.#owedBytes = 0;
      this.#scheduleFlush();
    }
    const call = this.#calls.get(stream);
    if (call === undefined) return;
    call.owedBytes += to - from;
    if (call.owedBytes > this.#ports.receiveWindowBytes)
      throw new ConnectionError(CODE.flowControl, 'more data came than the window allows');
    call.onData(bytes, contentStart(flags, from), contentEnd(flags, bytes, from, to));
    if ((flags & FLAG.endStream) !== 0) call.onEnd(FAILED.unreadable);
  }

  #onReset(call: Call | undefined, code: number): void {
    if (call === undefined) return;
    // Mark the sending half as ended, so that the reset is not answered with another reset.
    call.sending = 'ended';
    call.onEnd(code === CODE.refused ? FAILED.refused : FAILED.reset(`with code ${code}`));
  }

  /**
   * Handles GOAWAY. The server has not started any call above `lastStream` and never will, so those fail as refused.
   */
  #onGoAway(lastStream: number): void {
    this.retire();
    for (const call of [...this.#calls.values()]) if (call.stream > lastStream) this.#onReset(call, CODE.refused);
  }

  #checkLiveness(): void {
    // A slow handshake has no timeout here. `Channel.renew` abandons it.
    if (this.state === 'greeting') return;
    const verdict = this.#liveness.check(++this.#checks * LIVENESS_CHECK_MS, Infinity);
    if (verdict === 'gone') return this.end(FAILED.dropped);
    if (verdict === 'ask') this.#output.ping(0);
    this.#flush();
  }
}
