/**
 * Makes the calls that handlers for `@grpc/grpc-js` expect, as far as services use them, so that generated code, health and reflection work
 * unchanged. Not there: asynchronous iteration over a stream, and compression.
 */
import { EventEmitter } from 'node:events';
import { Metadata, status as CODES } from '@grpc/grpc-js';
import type { ServiceDefinition, UntypedServiceImplementation } from '@grpc/grpc-js';
import { Backlog } from './backlog.ts';
import type { CallListener, Route, ServedCall } from './call.ts';
import type { Refusal } from './limits.ts';
import type { CallStatus, Fields } from './response-headers.ts';

type Method = ServiceDefinition[string];
type Callback = (error: unknown, value?: unknown, trailers?: Metadata) => void;
type Handler = (call: HandledCall, callback?: Callback) => void;

/** Not in grpc-js: a stream whose messages can be made to wait for their turns. */
export interface PacedStream {
  /** Gets the size of each message, and calls `take` now or later. No other message comes until then. */
  pace?: (bytes: number, take: () => void) => void;
}

/** Bytes that a handler should have on their way at most; `write` returns false beyond them. */
const HIGH_WATER_BYTES = 64 * 1024;
/** While a client leaves more messages of a stream unread, that stream is not read either: each request may get one more. */
const UNSENT_MAX = 4_000;

/** The limit for messages of streams that wait to be taken. */
export interface StreamLimit {
  readonly backlog: Backlog;
  /** That of trusted callers, with the same limit. Default: they have none of their own. */
  readonly trustedBacklog?: Backlog;
  readonly bytesMax: number;
  /** A stream was ended for it. */
  readonly onShed?: (refusal: Refusal) => void;
}

/** Takes services as the `Server` of grpc-js does. */
export class Services {
  readonly routes = new Map<string, Route>();
  readonly #limit: StreamLimit;

  constructor(limit: StreamLimit = { backlog: new Backlog(), bytesMax: Infinity }) {
    this.#limit = limit;
  }

  /** Methods without a handler are answered with UNIMPLEMENTED. */
  addService(definition: ServiceDefinition, implementation: UntypedServiceImplementation): void {
    for (const [name, method] of Object.entries(definition)) {
      const handler = implementation[name] ?? implementation[method.originalName ?? ''];
      if (typeof handler === 'function')
        this.routes.set(method.path, routeOf(method, handler as unknown as Handler, this.#limit));
    }
  }
}

function routeOf(method: Method, handler: Handler, limit: StreamLimit): Route {
  if (!method.requestStream)
    return {
      kind: 'single',
      handle: (bytes, call) => {
        const request = parsed(method, bytes, call);
        if (request === undefined) return;
        run(new HandledCall(method, call, request.value, limit), handler, method.responseStream);
      },
    };
  return {
    kind: 'stream',
    open: (call) => {
      const handled = new HandledCall(method, call, undefined, limit);
      run(handled, handler, method.responseStream);
      return handled.listener;
    },
  };
}

function run(call: HandledCall, handler: Handler, isStream: boolean): void {
  try {
    if (isStream) handler(call);
    else handler(call, call.answer.bind(call));
  } catch (error) {
    call.fail(error);
  }
}

function parsed(method: Method, bytes: Buffer, call: ServedCall): { readonly value: unknown } | undefined {
  try {
    return { value: method.requestDeserialize(bytes) as unknown };
  } catch (error) {
    call.fail({ code: CODES.INTERNAL, message: `the request cannot be read: ${textOf(error)}` });
    return undefined;
  }
}

/** The call as a handler sees it: a unary one, or a stream that is read, written, or both. */
class HandledCall extends EventEmitter {
  readonly request: unknown;
  cancelled = false;
  /** Whether nothing more can be sent or received. */
  destroyed = false;
  writableEnded = false;
  /** Not in grpc-js: set it before the first message to count the stream in `trustedBacklog`. */
  isTrusted = false;
  readonly #limit: StreamLimit;
  pace: PacedStream['pace'];
  readonly #method: Method;
  readonly #call: ServedCall;
  #metadata: Metadata | undefined;
  /** Given to `write`, and not sent yet. */
  #waitingBytes = 0;
  #unsent = 0;
  #needsDrain = false;
  /** Somebody asked for silence: a new listener does not end that. */
  #isHeld = false;
  /** A message waits for its turn. */
  #isWaiting = false;

  constructor(method: Method, call: ServedCall, request: unknown, limit: StreamLimit) {
    super();
    this.#limit = limit;
    this.#method = method;
    this.#call = call;
    this.request = request;
    call.onCancelled = () => {
      this.cancelled = true;
      this.emit('cancelled', 'cancelled');
      this.#close();
      // A stream has no other end. The handler of a unary call still answers, and its place is taken until then.
      if (method.requestStream || method.responseStream) call.end();
    };
    if (!method.requestStream && !method.responseStream) return;
    // A handler ends a stream with an error by this event.
    this.on('error', (error: unknown) => {
      this.fail(error);
    });
    call.onEnded = () => {
      this.emit('finish');
      this.#close();
    };
    // Nothing is read before there is somebody to read it.
    if (method.requestStream) call.pause();
  }

  /** What the core tells a stream. */
  get listener(): CallListener {
    return {
      onMessage: (bytes) => {
        if (this.pace === undefined) this.#take(bytes);
        else this.#takeInTurn(bytes);
      },
      onEnd: () => {
        this.emit('end');
      },
    };
  }

  #take(bytes: Buffer): void {
    const request = parsed(this.#method, bytes, this.#call);
    if (request !== undefined) this.emit('data', request.value);
  }

  #takeInTurn(bytes: Buffer): void {
    const message = { isTaken: false };
    this.pace?.(bytes.length, () => {
      message.isTaken = true;
      if (!this.destroyed && !this.writableEnded) this.#take(bytes);
      if (!this.#isWaiting) return;
      this.#isWaiting = false;
      this.#goOn();
    });
    this.#isWaiting = !message.isTaken;
    if (this.#isWaiting || this.#isClogged) this.#call.pause();
  }

  get #isClogged(): boolean {
    return this.pace !== undefined && this.#unsent > UNSENT_MAX;
  }

  #goOn(): void {
    if (!this.#isHeld && !this.#isWaiting && !this.#isClogged) this.#call.resume();
  }

  /** What a listener throws is not the fault of the connection: it reaches the process, as with any other emitter. */
  override emit(event: string | symbol, ...values: unknown[]): boolean {
    try {
      return super.emit(event, ...values);
    } catch (error) {
      throwLater(error);
      return true;
    }
  }

  override on(event: string | symbol, listener: (...values: never[]) => void): this {
    super.on(event, listener as (...values: unknown[]) => void);
    // Once the handler has attached all that it wants to hear.
    if (event === 'data' && !this.#isHeld)
      queueMicrotask(() => {
        this.#goOn();
      });
    return this;
  }

  pause(): this {
    this.#isHeld = true;
    this.#call.pause();
    return this;
  }

  resume(): this {
    this.#isHeld = false;
    this.#goOn();
    return this;
  }

  isPaused(): boolean {
    return this.#isHeld;
  }

  get metadata(): Metadata {
    return (this.#metadata ??= metadataOf(this.#call.headers.metadata));
  }

  /** Not in grpc-js: the memory that the call keeps for its headers. */
  get headerBytes(): number {
    return this.#call.headers.memoryBytes;
  }

  getPath(): string {
    return this.#method.path;
  }

  getPeer(): string {
    return this.#call.peer;
  }

  /** Not in grpc-js: what `identify` of the server returned. */
  get identity(): unknown {
    return this.#call.identity;
  }

  get holder(): ServedCall['holder'] {
    return this.#call.holder;
  }

  /** Milliseconds of the wall clock; Infinity if the caller gave no deadline. */
  getDeadline(): number {
    return Date.now() + this.#call.deadline - performance.now();
  }

  sendMetadata(metadata: Metadata): void {
    this.#call.start(fieldsOf(metadata));
  }

  get writableLength(): number {
    return this.#waitingBytes;
  }

  get #backlog(): Backlog {
    const { backlog, trustedBacklog = backlog } = this.#limit;
    return this.isTrusted ? trustedBacklog : backlog;
  }

  /** Not in grpc-js: so many more bytes wait in the handler's own queue, or fewer. */
  countQueued(bytes: number): void {
    if (!this.isTrusted || this.destroyed || this.writableEnded) return;
    this.#backlog.adjust(this, bytes, performance.now());
    if (bytes > 0) this.#backlog.relieve(this, this.#limit.bytesMax, performance.now());
  }

  write(message: unknown, ...rest: readonly unknown[]): boolean {
    const { bytesMax } = this.#limit;
    const backlog = this.#backlog;
    if (backlog.bytes > bytesMax) backlog.relieve(this, bytesMax, performance.now());
    if (this.destroyed || this.writableEnded) return false;
    const callback = rest.at(-1);
    const bytes = this.#bytesOf(message);
    if (bytes === undefined) return false;
    const { length } = bytes;
    this.#waitingBytes += length;
    this.#unsent++;
    backlog.add(this, length, performance.now());
    this.#call.write(bytes, () => {
      this.#waitingBytes -= length;
      // Not while the connection is sending.
      if (--this.#unsent === UNSENT_MAX) queueMicrotask(() => this.#goOn());
      backlog.taken(this, length, performance.now());
      if (typeof callback === 'function') {
        try {
          (callback as () => void)();
        } catch (error) {
          throwLater(error);
        }
      }
      if (this.#waitingBytes > 0 || !this.#needsDrain) return;
      this.#needsDrain = false;
      this.emit('drain');
    });
    this.#needsDrain ||= this.#waitingBytes > HIGH_WATER_BYTES;
    return !this.#needsDrain;
  }

  end(trailers?: Metadata): this {
    if (this.writableEnded) return this;
    this.writableEnded = true;
    this.#call.end({ code: 0, message: '', ...withFields(trailers) });
    return this;
  }

  destroy(): this {
    if (!this.destroyed) this.#call.fail({ code: CODES.CANCELLED, message: 'the server gave the call up' });
    return this;
  }

  /** The callback of a method with one answer. */
  answer(error: unknown, value?: unknown, trailers?: Metadata): void {
    if (error !== null && error !== undefined) return this.fail(error);
    const bytes = this.#bytesOf(value);
    if (bytes === undefined) return;
    if (trailers === undefined) this.#call.respond(bytes);
    else this.#call.respond(bytes, { code: 0, message: '', ...withFields(trailers) });
  }

  /** Undefined if the answer cannot be written, and the call has ended for that. */
  #bytesOf(value: unknown): Buffer | undefined {
    try {
      return this.#method.responseSerialize(value);
    } catch (error) {
      this.fail({ code: CODES.INTERNAL, message: `the answer cannot be written: ${textOf(error)}` });
      return undefined;
    }
  }

  fail(error: unknown): void {
    this.writableEnded = true;
    this.#call.fail(statusOf(error));
  }

  shed(why: string, refusal: Refusal): void {
    this.#limit.onShed?.(refusal);
    this.writableEnded = true;
    // Not within a `write`: its handler does not expect any stream to close meanwhile.
    queueMicrotask(() => {
      this.fail({ code: CODES.UNAVAILABLE, details: why });
    });
  }

  #close(): void {
    this.#backlog.delete(this);
    if (this.destroyed) return;
    this.destroyed = true;
    this.emit('close');
  }
}

function throwLater(error: unknown): void {
  setImmediate(() => {
    throw error;
  });
}

/** The status in an error, by its `code`, `details` and `metadata`; UNKNOWN for any other one. */
function statusOf(error: unknown): CallStatus {
  if (typeof error !== 'object' || error === null || !('code' in error) || !Number.isInteger(error.code))
    return { code: CODES.UNKNOWN, message: textOf(error) };
  const details = 'details' in error && typeof error.details === 'string' ? error.details : textOf(error);
  const metadata = 'metadata' in error && error.metadata instanceof Metadata ? error.metadata : undefined;
  return { code: error.code as number, message: details, ...withFields(metadata) };
}

function textOf(error: unknown): string {
  return error instanceof Error ? error.message : 'unknown error';
}

function withFields(metadata: Metadata | undefined): { readonly fields?: Fields } {
  const fields = metadata === undefined ? [] : fieldsOf(metadata);
  return fields.length === 0 ? {} : { fields };
}

function fieldsOf(metadata: Metadata): Fields {
  return Object.entries(metadata.toHttp2Headers()).flatMap(([name, values]) =>
    (Array.isArray(values) ? values : [values]).map((value) => [name, String(value)] as const),
  );
}

/** HTTP allows more than metadata does. */
const KEY = /^[0-9a-z_.-]+$/;
const TEXT = /^[ -~]*$/;

/** Leaves out the fields that `Metadata` would throw for, as grpc-js does. */
function metadataOf(fields: readonly { readonly name: string; readonly value: string }[]): Metadata {
  const metadata = new Metadata();
  for (const { name, value } of fields) {
    if (!KEY.test(name) || !TEXT.test(value)) continue;
    if (!name.endsWith('-bin')) metadata.add(name, value);
    // Several values may come in one field. `headers.max` counts each.
    else for (const each of value.split(',')) metadata.add(name, Buffer.from(each, 'base64'));
  }
  return metadata;
}
