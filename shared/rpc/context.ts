import type { Metadata, ServerDuplexStream, ServerWritableStream } from '@grpc/grpc-js';
import { ANONYMOUS } from '../wire/codec/header.ts';
import type { Caller } from '../wire/codec/header.ts';
import { TIMER_MS_MAX } from '../process/clock.ts';

interface AnyCall {
  getPeer(): string;
  /** What the server found out about the connection when it was made. */
  readonly identity?: unknown;
  readonly metadata: Metadata;
  readonly cancelled: boolean;
  once(event: 'cancelled', listener: () => void): unknown;
  off(event: 'cancelled', listener: () => void): unknown;
}

/** Whose use of this process counts together: that of a certificate, or of a connection where there is none. */
export function sourceOf(call: Pick<AnyCall, 'identity' | 'getPeer'>, caller: Caller | undefined): string {
  return isCertified(call, caller) ? caller.name : call.getPeer();
}

function isCertified({ identity }: Pick<AnyCall, 'identity'>, caller: Caller | undefined): caller is Caller {
  return identity !== undefined && caller !== undefined && caller !== ANONYMOUS;
}

/** What a handler may ask about the call that it answers. */
export class CallContext {
  /** Whose rights the call has. */
  readonly caller: Caller | undefined;
  readonly #call: AnyCall;
  readonly #deadline: number;
  #isOver = false;
  /** The callbacks of `onCancelled`, which also listen to the call. */
  #onCancelled: Set<() => void> | undefined;
  #isStopping = false;
  #onStopping: (() => void) | undefined;

  /** `deadline` is in milliseconds of the wall clock, because that is what grpc-js counts in. */
  constructor(call: AnyCall, deadline: number, caller?: Caller) {
    this.#call = call;
    this.#deadline = deadline;
    this.caller = caller;
  }

  /** Address and port of the caller. */
  get peer(): string {
    return this.#call.getPeer();
  }

  /** Whether a certificate proves `caller`. */
  get hasCertificate(): boolean {
    return isCertified(this.#call, this.caller);
  }

  /** See `sourceOf`. */
  get source(): string {
    return sourceOf(this.#call, this.caller);
  }

  /** What the caller sent beside its request under this name, as text; undefined if there is none. */
  metadata(name: string): string | undefined {
    const [value] = this.#call.metadata.get(name);
    return value === undefined ? undefined : String(value);
  }

  /** Whether nobody waits for an answer any more: the caller has given up, or the server has ended the call. */
  get isCancelled(): boolean {
    return this.#isOver || this.#call.cancelled;
  }

  /** Calls back once when `isCancelled` becomes true. */
  onCancelled(callback: () => void): void {
    if (this.isCancelled) return callback();
    this.#call.once('cancelled', callback);
    (this.#onCancelled ??= new Set()).add(callback);
  }

  /** Forgets a callback of `onCancelled`. */
  offCancelled(callback: () => void): void {
    this.#call.off('cancelled', callback);
    this.#onCancelled?.delete(callback);
  }

  /** The call is over, although its handler may still be at work. */
  cancel(): void {
    if (this.isCancelled) return;
    this.#isOver = true;
    for (const callback of this.#onCancelled ?? []) {
      this.offCancelled(callback);
      callback();
    }
  }

  /**
   * Calls back once if the server is to stop before the call has its answer. For calls that wait for other callers: a stop would wait for
   * them as long as it may.
   */
  onStopping(callback: () => void): void {
    if (this.#isStopping) callback();
    else this.#onStopping = callback;
  }

  /** The server is to stop. */
  stop(): void {
    this.#isStopping = true;
    this.#onStopping?.();
  }

  /** Milliseconds left until nobody waits for the answer any more, 24 days at most; Infinity on a stream without a deadline. */
  get timeoutMs(): number {
    const leftMs = Math.max(0, this.#deadline - Date.now());
    return leftMs === Infinity ? leftMs : Math.min(leftMs, TIMER_MS_MAX);
  }
}

/** The context of a stream. */
export class StreamContext extends CallContext {
  /** Ends the stream with the status of this error, from wherever the handler's work has got to. */
  readonly fail: (error: unknown) => void;
  /**
   * For work that outlasts the handler and may outlast the stream, which it then keeps in memory: the stream keeps its place until the
   * returned function is called, once (R14).
   */
  readonly hold: () => () => void;

  constructor(
    stream: ServerDuplexStream<unknown, unknown> | ServerWritableStream<unknown, unknown>,
    deadline: number,
    caller: Caller | undefined,
    fail: (error: unknown) => void,
    hold: () => () => void,
  ) {
    super(stream, deadline, caller);
    this.fail = fail;
    this.hold = hold;
  }
}
