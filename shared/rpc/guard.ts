/**
 * Turns a typed handler into a `Route` of the server. The guard checks the caller's permissions, decodes requests,
 * encodes responses, and converts anything that the handler throws or rejects with into a gRPC status.
 */
import { InvariantError } from '#shared/base/assert.ts';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import type { Log } from '#shared/base/log.ts';
import { realRandom, TIMER_MS_MAX } from '#shared/process/clock.ts';
import { Pieces } from '#shared/wire/calls.ts';
import type { BidiHandler, Call, ServerStreamHandler, Stream, UnaryHandler } from '#shared/wire/calls.ts';
import { ANONYMOUS } from '#shared/wire/codec/header.ts';
import type { Caller } from '#shared/wire/codec/header.ts';
import { CLUSTER_HEADER, codeNumber } from '#shared/wire/status.ts';
import type { Status } from '#shared/wire/status.ts';
import { MethodCounts } from './call-counts.ts';
import type { CallCounts } from './call-counts.ts';
import type { Method } from './methods.ts';
import type { CallListener, Route, ServedCall } from './server/call.ts';
import type { CallStatus, Fields } from './server/response-headers.ts';
import { decodedBytesOf } from '#shared/wire/raw.ts';

/** With this many unsent bytes, a stream counts as full, and `send` returns false. */
const WINDOW_BYTES = 64 * 1024;
/**
 * A server-streaming call releases the memory permit of a request up to this size immediately, because the stream may
 * stay open indefinitely.
 */
const SMALL_REQUEST_BYTES = 4 * 1024;

/** The information about a call that is available before its first message. */
export interface CallHead extends Pick<Call, 'peer' | 'metadata'> {
  readonly path: string;
  /** The client's identity, as the server determined it when the connection was made. */
  readonly identity: unknown;
}

export interface GuardOptions {
  readonly log: Log;
  readonly toStatus: (error: SynodError) => Status;
  /** The deadline for a unary call whose client did not set one. */
  readonly deadlineMs: number;
  /** Streams are ended after about this time, so that clients reconnect and spread over the members. Default: never. */
  readonly streamAgeMsMax?: number;
  /** The cluster id to send in `CLUSTER_HEADER`. Default: none is sent. */
  readonly cluster?: string;
  /** Called when a handler throws an InvariantError. The process must then exit. */
  readonly onInvariant: (error: InvariantError) => void;
  /**
   * Authorizes a call, and returns the caller if it is known. Throws SynodError to refuse the call. Default: all calls
   * are allowed.
   */
  readonly admit?: (call: CallHead) => Caller | undefined;
  /**
   * Called when the handler of a unary call has finished, even if the client has disconnected. `error` is undefined on
   * success.
   */
  readonly onHandled?: (call: CallHead, caller: Caller | undefined, error: unknown) => void;
  /** Called with the status code and duration of each finished unary call. */
  readonly onAnswered?: (method: string, code: number, ms: number) => void;
  /** The map in which the guard keeps the statistics of each method. */
  readonly callCounts?: CallCounts;
}

type AnyMethod = Method<unknown, unknown> & { readonly counts: MethodCounts };

/**
 * Returns the key by which a call is attributed to a client: the name in its certificate, or else the connection's
 * address.
 */
export function sourceOf({ identity, peer }: Pick<CallHead, 'identity' | 'peer'>, caller: Caller | undefined): string {
  return isCertified(identity, caller) ? caller.name : peer;
}

function isCertified(identity: unknown, caller: Caller | undefined): caller is Caller {
  return identity !== undefined && caller !== undefined && caller !== ANONYMOUS;
}

export class Guard {
  readonly #options: GuardOptions;
  readonly #headers: Fields;
  /** The unary calls whose handlers are still running, even if their clients have disconnected. */
  readonly #calls: GuardedCall[] = [];
  readonly #streams = new Set<GuardedStream>();
  #isDraining = false;

  constructor(options: GuardOptions) {
    this.#options = options;
    this.#headers = options.cluster === undefined ? [] : [[CLUSTER_HEADER, options.cluster]];
  }

  get calls(): number {
    return this.#calls.length;
  }

  get streams(): number {
    return this.#streams.size;
  }

  /**
   * Creates the route of a method. `handler` is untyped here, because `service()` has already type-checked it against
   * the method.
   */
  route<Req, Res>(typed: Method<Req, Res>, handler: unknown): Route {
    const counts = this.#options.callCounts?.get(typed.path) ?? new MethodCounts(typed);
    const method = { ...(typed as Method<unknown, unknown>), counts };
    this.#options.callCounts?.set(typed.path, counts);
    if (method.requestStream)
      return { kind: 'stream', open: (served) => this.#bidi(method, handler as BidiHandler<unknown, unknown>, served) };
    return {
      kind: 'single',
      onRefused: (code) => {
        counts.started++;
        counts.ended(code);
      },
      handle: method.responseStream
        ? this.#serverStream.bind(this, method, handler as ServerStreamHandler<unknown, unknown>)
        : this.#unary.bind(this, method, handler as UnaryHandler<unknown, unknown>),
    };
  }

  /**
   * Begins a shutdown: refuses new streams, ends the open ones, and notifies calls that wait for other clients (see
   * `onStopping`).
   */
  drain(): void {
    this.#isDraining = true;
    for (const stream of [...this.#streams]) stream.fail(stopping());
    for (const call of [...this.#calls]) call.stop();
  }

  /** Fails the unary calls that are still running at the end of the shutdown's grace period. */
  cutOff(): void {
    for (const { served, path } of [...this.#calls]) served.fail(this.#statusOf(stopping(), path));
  }

  #unary(method: AnyMethod, handler: UnaryHandler<unknown, unknown>, bytes: Buffer, served: ServedCall): void {
    const call = new GuardedCall(served, method.path);
    if (!this.#admit(call, method)) return;
    const began = performance.now();
    if (served.deadline === Infinity) served.deadline = began + this.#options.deadlineMs;
    // Send the cluster header only if the client asked for it, because a response without custom headers is cheaper.
    if (this.#headers.length > 0 && call.metadata(CLUSTER_HEADER) !== undefined) served.start(this.#headers);
    served.onCancelled = () => call.cancel();
    call.began = began;
    call.place = this.#calls.push(call) - 1;
    let result: unknown;
    try {
      if (served.deadline <= began)
        throw new SynodError('DEADLINE_EXCEEDED', 'the deadline was over before the call began');
      result = handler(decoded(method, bytes, served), call);
    } catch (error) {
      return this.#finish(method, call, error);
    }
    if (!(result instanceof Promise)) return this.#answer(method, call, result);
    result.then(
      (value) => this.#answer(method, call, value),
      (error: unknown) => this.#finish(method, call, error),
    );
  }

  #answer(method: AnyMethod, call: GuardedCall, value: unknown): void {
    if (value instanceof Pieces) {
      const finish = this.#finish.bind(this, method, call);
      return void sendPieces(value, call, method.counts).then(finish, finish);
    }
    try {
      const message = method.responseSerialize(value);
      method.counts.sentBytes += message.length;
      call.served.respond(message);
    } catch (error) {
      return this.#finish(method, call, error);
    }
    this.#finish(method, call, undefined);
  }

  #finish(method: AnyMethod, call: GuardedCall, error: unknown): void {
    // Remove the call in constant time by moving the last call into its position.
    const last = this.#calls.pop() as GuardedCall;
    if (last !== call) this.#calls[(last.place = call.place)] = last;
    this.#options.onHandled?.(call, call.caller, error);
    const status = error === undefined ? undefined : this.#statusOf(error, method.path);
    const ms = performance.now() - call.began;
    method.counts.ended(status?.code ?? 0, ms);
    this.#options.onAnswered?.(method.path, status?.code ?? 0, ms);
    if (status !== undefined) call.served.fail(status);
  }

  #serverStream(
    method: AnyMethod,
    handler: ServerStreamHandler<unknown, unknown>,
    bytes: Buffer,
    served: ServedCall,
  ): void {
    const stream = this.#open(method, served);
    void stream?.attempt(() => handler(decoded(method, bytes, served), stream));
    if (bytes.length <= SMALL_REQUEST_BYTES) served.permit?.release();
  }

  #bidi(method: AnyMethod, handler: BidiHandler<unknown, unknown>, served: ServedCall): CallListener {
    const stream = this.#open(method, served);
    let listener: ReturnType<typeof handler> | undefined;
    void stream?.attempt(() => void (listener = handler(stream)));
    return {
      onMessage: (bytes) => stream?.attempt(() => listener?.onMessage(decoded(method, bytes, served))),
      onEnd: () => void stream?.attempt(() => listener?.onEnd()),
    };
  }

  /** Authorizes and registers a stream. Returns undefined if it was refused. */
  #open(method: AnyMethod, served: ServedCall): GuardedStream | undefined {
    const stream = new GuardedStream(served, method, (error) => this.#statusOf(error, method.path));
    if (!this.#admit(stream, method)) return undefined;
    this.#streams.add(stream);
    const aging = this.#age(stream);
    stream.onCancelled(() => {
      clearTimeout(aging);
      this.#streams.delete(stream);
      method.counts.ended(stream.code);
    });
    // Send the response headers now, so that the client knows that it is connected even before the first message.
    served.start(this.#headers);
    return stream;
  }

  /**
   * Starts the timer that ends a stream at its maximum age. It has 10% jitter, so that clients do not all reconnect at
   * once.
   */
  #age(stream: GuardedStream): NodeJS.Timeout | undefined {
    const { streamAgeMsMax: ageMs = Infinity } = this.#options;
    if (ageMs === Infinity) return undefined;
    const why = `a stream ends after about ${Math.round(ageMs / 60_000)} minutes, so that callers spread anew: open it again and go on from where it ended`;
    return setTimeout(
      () => stream.fail(new SynodError('UNAVAILABLE', why)),
      ageMs * (0.9 + 0.2 * realRandom.next()),
    ).unref();
  }

  /** Authorizes a call. If it is refused, this fails the call and returns false. */
  #admit(call: GuardedCall, { counts, responseStream }: AnyMethod): boolean {
    counts.started++;
    try {
      if (this.#isDraining) {
        // During shutdown, still serve a unary call that was sent before the client saw GOAWAY, because many clients
        // never retry a write. Refuse it only while GOAWAY waits for the connection's calls, because a busy client
        // would otherwise never get it.
        if (responseStream || call.served.defersGoAway === true)
          throw new SynodError('UNAVAILABLE', 'this server is stopping').because('shutting-down');
        call.stop();
      }
      call.caller = this.#options.admit?.(call);
      return true;
    } catch (error) {
      const status = this.#statusOf(error, call.path);
      counts.ended(status.code);
      call.served.fail(status);
      return false;
    }
  }

  #statusOf(error: unknown, method: string): CallStatus {
    return callStatusOf(this.#options.toStatus(error instanceof SynodError ? error : this.#unforeseen(error, method)));
  }

  /** Logs an unexpected error with its stack, and returns a generic error for the client. */
  #unforeseen(error: unknown, method: string): SynodError {
    const stack = error instanceof Error ? error.stack : undefined;
    this.#options.log.error({ method, error: messageOf(error), stack }, 'a handler failed unexpectedly');
    if (error instanceof InvariantError) this.#options.onInvariant(error);
    return new SynodError('INTERNAL', 'an unexpected error; the log of the server says more', 'unknown');
  }
}

class GuardedCall implements Call, CallHead {
  readonly served: ServedCall;
  readonly path: string;
  caller: Caller | undefined;
  isCancelled = false;
  /** For a unary call: when its handler started, and its index in the guard's list of running calls. */
  began = 0;
  place = 0;
  #onCancelled: Set<() => void> | undefined;
  #isStopping = false;
  #onStopping: (() => void) | undefined;

  constructor(served: ServedCall, path: string) {
    this.served = served;
    this.path = path;
  }

  get peer(): string {
    return this.served.peer;
  }

  get identity(): unknown {
    return this.served.identity;
  }

  get hasCertificate(): boolean {
    return isCertified(this.identity, this.caller);
  }

  get source(): string {
    return sourceOf(this, this.caller);
  }

  get timeoutMs(): number {
    const leftMs = Math.max(0, this.served.deadline - performance.now());
    return leftMs === Infinity ? leftMs : Math.min(leftMs, TIMER_MS_MAX);
  }

  metadata(name: string): string | undefined {
    return this.served.headers.get(name);
  }

  onCancelled(callback: () => void): void {
    if (this.isCancelled) callback();
    else (this.#onCancelled ??= new Set()).add(callback);
  }

  offCancelled(callback: () => void): void {
    this.#onCancelled?.delete(callback);
  }

  onStopping(callback: () => void): void {
    this.served.permit?.release();
    if (this.#isStopping) callback();
    else this.#onStopping = callback;
  }

  cancel(): void {
    if (this.isCancelled) return;
    this.isCancelled = true;
    for (const callback of this.#onCancelled ?? []) {
      try {
        callback();
      } catch (error) {
        // This is a bug in the process. Rethrow it later, so that it is not blamed on the connection that is being read
        // now.
        throwLater(error);
      }
    }
    this.#onCancelled = undefined;
  }

  stop(): void {
    this.#isStopping = true;
    this.#onStopping?.();
  }
}

class GuardedStream extends GuardedCall implements Stream<unknown> {
  unsentBytes = 0;
  onDrain: (() => void) | undefined;
  /** The status code for the statistics. It stays CANCELLED unless the server ends the stream first. */
  code = codeNumber('CANCELLED');
  readonly #method: AnyMethod;
  readonly #statusOf: (error: unknown) => CallStatus;
  #isFull = false;

  constructor(served: ServedCall, method: AnyMethod, statusOf: (error: unknown) => CallStatus) {
    super(served, method.path);
    this.#method = method;
    this.#statusOf = statusOf;
    served.onEnded = () => this.cancel();
    served.onCancelled = () => {
      this.cancel();
      served.end();
    };
  }

  send(message: unknown): boolean {
    if (this.isCancelled) return false;
    const bytes = this.#method.responseSerialize(message);
    const { length } = bytes;
    this.#method.counts.sentBytes += length;
    this.unsentBytes += length;
    this.served.write(bytes, () => this.#onSent(length));
    return this.#hasRoom();
  }

  sendPiece(piece: Uint8Array, messageLength: number): boolean {
    if (this.isCancelled) return false;
    const { length } = piece;
    this.unsentBytes += length;
    this.served.writePiece(piece, messageLength, () => this.#onSent(length));
    return this.#hasRoom();
  }

  #hasRoom(): boolean {
    this.#isFull ||= this.unsentBytes >= WINDOW_BYTES;
    return !this.#isFull;
  }

  #onSent(bytes: number): void {
    this.unsentBytes -= bytes;
    if (!this.#isFull || this.unsentBytes > WINDOW_BYTES / 2) return;
    this.#isFull = false;
    void this.attempt(() => this.onDrain?.());
  }

  end(): void {
    this.code = 0;
    this.served.end();
  }

  readonly fail = (error: unknown): void => {
    // The work for several messages can fail after the stream has ended. Ignore expected errors then, but still log
    // unexpected ones.
    if (this.isCancelled && error instanceof SynodError) return;
    const status = this.#statusOf(error);
    this.code = status.code;
    this.served.fail(status);
    this.cancel();
  };

  pause(): void {
    this.served.pause();
  }

  resume(): void {
    this.served.resume();
  }

  /** Runs handler code unless the stream has ended. If the code throws or rejects, the stream fails. */
  attempt(work: () => void | Promise<void>): void | Promise<void> {
    if (this.isCancelled) return;
    try {
      const result = work();
      if (result instanceof Promise) return result.catch(this.fail);
    } catch (error) {
      this.fail(error);
    }
  }
}

/** Sends a large response piece by piece. Each piece is produced only after the previous one has been sent. */
async function sendPieces({ length, pieces }: Pieces, call: GuardedCall, counts: MethodCounts): Promise<void> {
  const { served } = call;
  let goOn = (): void => undefined;
  call.onCancelled(() => goOn());
  let left = length;
  for await (const piece of pieces) {
    left -= piece.length;
    if (left < 0 || call.isCancelled) break;
    if (piece.length === 0) continue;
    counts.sentBytes += piece.length;
    await new Promise<void>((resolve) => served.writePiece(piece, length, (goOn = resolve)));
  }
  if (left !== 0 && !call.isCancelled) throw new Error(`the pieces of an answer do not add up to its ${length} bytes`);
  if (length === 0) served.respond(Buffer.alloc(0));
  else served.end();
}

/**
 * Decodes a request. The deserializer returns a SynodError for an invalid one (see `served` in wire/raw.ts), which is
 * thrown here.
 */
function decoded(method: AnyMethod, bytes: Buffer, served: ServedCall): unknown {
  method.counts.receivedBytes += bytes.length;
  const request = method.requestDeserialize(bytes);
  if (request instanceof SynodError) throw request;
  served.permit?.grow(decodedBytesOf(request));
  return request;
}

export function callStatusOf({ code, details, trailers }: Status): CallStatus {
  return { code, message: details, fields: Object.entries(trailers) };
}

function stopping(): SynodError {
  return new SynodError('UNAVAILABLE', 'this server is stopping', 'unknown').because('shutting-down');
}

export function throwLater(error: unknown): void {
  setImmediate(() => {
    throw error;
  });
}
