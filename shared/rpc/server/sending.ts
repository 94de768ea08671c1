/** What waits to be sent on one connection, within the windows that the peer grants (RFC 9113, section 5.2). Calls are served round robin. */
import type { Call } from './call.ts';
import { CODE, ConnectionError, PAYLOAD_BYTES_MAX, WINDOW_BYTES, WINDOW_BYTES_MAX } from './frames.ts';
import type { Output } from './output.ts';
import type { CallStatus } from './response-headers.ts';

export class Sending {
  readonly #output: Output;
  readonly #onEnd: (call: Call, status: CallStatus) => void;
  /** Bytes that the peer takes on this connection, and on a new call. */
  #window = WINDOW_BYTES;
  #callWindow = WINDOW_BYTES;
  /** Calls that have something to send. Those that only their own window holds up are in neither set. */
  readonly #ready = new Set<Call>();
  /** Calls that the window of the connection holds up. */
  readonly #blocked = new Set<Call>();
  #isPumping = false;
  #wasGranted = false;

  /** `onEnd`: everything of a call is sent, and it ends with this status. */
  constructor(output: Output, onEnd: (call: Call, status: CallStatus) => void) {
    this.#output = output;
    this.#onEnd = onEnd;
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

  /** Whether a message with so many bytes can be sent at once. */
  takes(call: Call, bytes: number): boolean {
    return bytes <= PAYLOAD_BYTES_MAX && bytes <= this.#window && bytes <= call.sendWindow && !this.#output.isFull;
  }

  /** Sends a message that `takes` allows. */
  whole(call: Call, message: Buffer, bytes: number): void {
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
    if (!call.hasWaiting) {
      const status = call.finish();
      if (status !== undefined) this.#onEnd(call, status);
      return;
    }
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

  /** The peer takes more on the connection. */
  grant(bytes: number): void {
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
  grantCall(call: Call, bytes: number): boolean {
    call.sendWindow += bytes;
    if (call.sendWindow > WINDOW_BYTES_MAX) return false;
    this.add(call);
    return true;
  }

  /** The peer changes the window of all calls, open ones too: they may come below zero. */
  setCallWindow(bytes: number, calls: Iterable<Call>): void {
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
