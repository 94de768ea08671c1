/**
 * Sends the queued data of a connection's calls within the peer's flow-control windows (RFC 9113, section 5.2). Calls
 * are served round robin.
 */
import type { Backlog } from './backlog.ts';
import { CODE, ConnectionError, FLAG, FRAME, PAYLOAD_BYTES_MAX, WINDOW_BYTES, WINDOW_BYTES_MAX } from './frames.ts';
import { readSettings, requireLength } from './frames.ts';
import { PREFIX_BYTES } from './output.ts';
import type { Output } from './output.ts';
import type { ResponseHeaders } from './response-headers.ts';

export class Sending<Call extends Backlog> {
  /** The peer's limit on concurrent streams. */
  callsMax = Infinity;
  readonly #output: Output;
  readonly #headers: ResponseHeaders;
  readonly #onSent: (call: Call) => void;
  /** The connection's send window, and the initial send window of a new call. */
  #window = WINDOW_BYTES;
  #callWindow = WINDOW_BYTES;
  /** Calls that have data to send. A call that is blocked only by its own window is neither here nor in `#blocked`. */
  readonly #ready = new Set<Call>();
  /** Calls that are blocked by the connection's window. */
  readonly #blocked = new Set<Call>();
  #isPumping = false;
  #wasGranted = false;

  /** `onSent` is called when a call's queue is empty, so that the call can be ended. */
  constructor(output: Output, headers: ResponseHeaders, onSent: (call: Call) => void) {
    this.#output = output;
    this.#headers = headers;
    this.#onSent = onSent;
  }

  get callWindow(): number {
    return this.#callWindow;
  }

  /** Whether the peer has sent a WINDOW_UPDATE for the connection since the last call of this method. */
  hasMoved(): boolean {
    const wasGranted = this.#wasGranted;
    this.#wasGranted = false;
    return wasGranted;
  }

  /** Whether the message fits in one frame and in both windows, so that it can be sent immediately. */
  takes(call: Call, message: Buffer): boolean {
    const bytes = PREFIX_BYTES + message.length;
    return bytes <= PAYLOAD_BYTES_MAX && bytes <= this.#window && bytes <= call.sendWindow && !this.#output.isFull;
  }

  /** Sends a message in one frame. Check `takes` first. */
  whole(call: Call, message: Buffer): void {
    const bytes = PREFIX_BYTES + message.length;
    this.#output.message(call.stream, message);
    this.#window -= bytes;
    call.sendWindow -= bytes;
  }

  add(call: Call): void {
    this.#ready.add(call);
    this.pump();
  }

  delete(call: Call): void {
    if (this.#ready.size > 0) this.#ready.delete(call);
    if (this.#blocked.size > 0) this.#blocked.delete(call);
  }

  /** Sends as much queued data as the windows and the socket allow. */
  pump(): void {
    // Guard against reentry. A handler may write its next message from `onSent`, and nested loops for many calls would
    // overflow the stack.
    if (this.#isPumping) return;
    this.#isPumping = true;
    try {
      while (this.#ready.size > 0 && !this.#output.isFull) {
        const call = this.#ready.values().next().value as Call;
        this.#ready.delete(call);
        this.#next(call);
      }
    } finally {
      this.#isPumping = false;
    }
  }

  #next(call: Call): void {
    if (!call.hasWaiting) return this.#onSent(call);
    if (this.#window <= 0) {
      this.#blocked.add(call);
      return;
    }
    const part = call.part(Math.min(PAYLOAD_BYTES_MAX, this.#window, call.sendWindow));
    if (part === undefined) return;
    const { bytes, from, to } = part;
    this.#output.part(call.stream, bytes, from, to);
    this.#window -= to - from;
    call.sendWindow -= to - from;
    // Put the call at the back of the queue, for round robin.
    this.#ready.add(call);
    call.sent(to - from)?.();
  }

  /**
   * Handles a WINDOW_UPDATE for the connection (stream 0) or for a call, which may have ended. Returns false if the
   * update is invalid for that call.
   */
  onWindow(stream: number, call: Call | undefined, payload: Buffer): boolean {
    requireLength(payload.length === 4);
    const bytes = payload.readUInt32BE(0) & WINDOW_BYTES_MAX;
    if (stream !== 0) return call === undefined || (bytes > 0 && this.#grantCall(call, bytes));
    if (bytes === 0) throw new ConnectionError(CODE.protocol, 'a window grows by nothing');
    this.#grant(bytes);
    return true;
  }

  /** Applies and acknowledges the peer's SETTINGS. `calls` are all open calls of the connection. */
  onSettings(flags: number, payload: Buffer, calls: Iterable<Call>): void {
    if ((flags & FLAG.ack) !== 0) return requireLength(payload.length === 0);
    requireLength(payload.length % 6 === 0);
    // Acknowledge first, so that the ACK precedes any data that the new settings unblock.
    this.#output.frame(FRAME.settings, FLAG.ack, 0, []);
    const { tableBytes, window, streams = this.callsMax } = readSettings(payload);
    this.callsMax = streams;
    for (const bytes of tableBytes) this.#headers.limit(bytes);
    // Apply only the last window size in the frame, because each change has to visit every call.
    if (window !== undefined) this.#setCallWindow(window, calls);
  }

  #grant(bytes: number): void {
    this.#window += bytes;
    this.#wasGranted = true;
    if (this.#window > WINDOW_BYTES_MAX)
      throw new ConnectionError(CODE.flowControl, 'the window of the connection is too large');
    // Unblock calls only while the window lasts, so that a small update is cheap even if many calls are blocked.
    for (const call of this.#blocked) {
      if (this.#window <= 0) break;
      this.#blocked.delete(call);
      this.add(call);
    }
  }

  /** Increases a call's send window. Returns false if that exceeds the protocol's maximum. */
  #grantCall(call: Call, bytes: number): boolean {
    call.sendWindow += bytes;
    if (call.sendWindow > WINDOW_BYTES_MAX) return false;
    this.add(call);
    return true;
  }

  /** Applies a new initial window size. It also changes the windows of open calls, which may become negative. */
  #setCallWindow(bytes: number, calls: Iterable<Call>): void {
    const more = bytes - this.#callWindow;
    this.#callWindow = bytes;
    for (const call of calls) {
      call.sendWindow += more;
      if (call.sendWindow > WINDOW_BYTES_MAX)
        throw new ConnectionError(CODE.flowControl, 'the window of a call is too large');
      if (more > 0) this.#ready.add(call);
    }
    this.pump();
  }
}
