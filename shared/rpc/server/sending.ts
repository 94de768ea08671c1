/** What waits to be sent on one connection, within the windows that the peer grants (RFC 9113, section 5.2). Calls are served round robin. */
import type { Backlog } from './backlog.ts';
import { CODE, ConnectionError, FLAG, FRAME, PAYLOAD_BYTES_MAX, WINDOW_BYTES, WINDOW_BYTES_MAX } from './frames.ts';
import { readSettings, requireLength } from './frames.ts';
import { PREFIX_BYTES } from './output.ts';
import type { Output } from './output.ts';
import type { ResponseHeaders } from './response-headers.ts';

export class Sending<Call extends Backlog> {
  /** How many calls the peer takes at a time. */
  callsMax = Infinity;
  readonly #output: Output;
  readonly #headers: ResponseHeaders;
  readonly #onSent: (call: Call) => void;
  /** Bytes that the peer takes on this connection, and on a new call. */
  #window = WINDOW_BYTES;
  #callWindow = WINDOW_BYTES;
  /** Calls that have something to send. Those that only their own window holds up are in neither set. */
  readonly #ready = new Set<Call>();
  /** Calls that the window of the connection holds up. */
  readonly #blocked = new Set<Call>();
  #isPumping = false;
  #wasGranted = false;

  /** `onSent`: nothing of a call waits, so it may end. */
  constructor(output: Output, headers: ResponseHeaders, onSent: (call: Call) => void) {
    this.#output = output;
    this.#headers = headers;
    this.#onSent = onSent;
  }

  get callWindow(): number {
    return this.#callWindow;
  }

  /** Whether the peer has opened the window of the connection since this was last asked. */
  hasMoved(): boolean {
    const wasGranted = this.#wasGranted;
    this.#wasGranted = false;
    return wasGranted;
  }

  /** Whether a message can be sent at once. */
  takes(call: Call, message: Buffer): boolean {
    const bytes = PREFIX_BYTES + message.length;
    return bytes <= PAYLOAD_BYTES_MAX && bytes <= this.#window && bytes <= call.sendWindow && !this.#output.isFull;
  }

  /** Sends a message that `takes` allows. */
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

  /** Sends as much as the peer takes. */
  pump(): void {
    // A handler that hears that a message has left may write the next. With a loop within a loop for each call, the stack would overflow.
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
    // It goes to the end of the line.
    this.#ready.add(call);
    call.sent(to - from)?.();
  }

  /** The peer takes more on the connection, or of a call, which may be over. False if it breaks the protocol for that call. */
  onWindow(stream: number, call: Call | undefined, payload: Buffer): boolean {
    requireLength(payload.length === 4);
    const bytes = payload.readUInt32BE(0) & WINDOW_BYTES_MAX;
    if (stream !== 0) return call === undefined || (bytes > 0 && this.#grantCall(call, bytes));
    if (bytes === 0) throw new ConnectionError(CODE.protocol, 'a window grows by nothing');
    this.#grant(bytes);
    return true;
  }

  /** Takes and acknowledges the settings of the peer. `calls`: all that are open. */
  onSettings(flags: number, payload: Buffer, calls: Iterable<Call>): void {
    if ((flags & FLAG.ack) !== 0) return requireLength(payload.length === 0);
    requireLength(payload.length % 6 === 0);
    // Before anything that the new values let out.
    this.#output.frame(FRAME.settings, FLAG.ack, 0, []);
    const { tableBytes, window, streams = this.callsMax } = readSettings(payload);
    this.callsMax = streams;
    for (const bytes of tableBytes) this.#headers.limit(bytes);
    // Once, however often it was given: it concerns every call.
    if (window !== undefined) this.#setCallWindow(window, calls);
  }

  #grant(bytes: number): void {
    this.#window += bytes;
    this.#wasGranted = true;
    if (this.#window > WINDOW_BYTES_MAX)
      throw new ConnectionError(CODE.flowControl, 'the window of the connection is too large');
    // One after the other, so that a small window costs little however many wait for it.
    for (const call of this.#blocked) {
      if (this.#window <= 0) break;
      this.#blocked.delete(call);
      this.add(call);
    }
  }

  /** The peer takes more of one call. Returns false if that is more than any window may be. */
  #grantCall(call: Call, bytes: number): boolean {
    call.sendWindow += bytes;
    if (call.sendWindow > WINDOW_BYTES_MAX) return false;
    this.add(call);
    return true;
  }

  /** The peer changes the window of all calls, open ones too: they may come below zero. */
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
