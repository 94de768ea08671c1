/** Adapts a JSON request over HTTP to the call interface that the gRPC handlers use. */
import type { Permit } from '#shared/base/budget.ts';
import { messageOf } from '#shared/base/errors.ts';
import { TIMER_MS_MAX } from '#shared/process/clock.ts';
import type { Exchange, Page } from '#shared/rpc/exchange.ts';
import type { Route, ServedCall } from '#shared/rpc/server/call.ts';
import { Field, RequestHeaders } from '#shared/rpc/server/headers.ts';
import { SERVER_LIMITS } from '#shared/rpc/server/limits.ts';
import type { CallStatus } from '#shared/rpc/server/response-headers.ts';
import { codeNumber } from '#shared/wire/status.ts';
import type { JsonMethod } from './json-methods.ts';

/** The HTTP status for each gRPC code, as in etcd's gateway. All other codes give 500. */
const HTTP_STATUS: Readonly<Record<number, number>> = {
  ...{ 1: 499, 3: 400, 4: 504, 5: 404, 6: 409, 7: 403, 8: 429 },
  ...{ 9: 400, 10: 409, 11: 400, 12: 501, 14: 503, 16: 401 },
};
/** Error messages are truncated to this length, because they may quote the request. */
const MESSAGE_LENGTH_MAX = 1_000;
/**
 * Maximum size of a response. It is converted to JSON in one blocking step, which takes about 10 ms and 6 MB per
 * megabyte.
 */
const ANSWER_BYTES_MAX = 32 * 1024 * 1024;
const JSON_TYPE = 'application/json';
/** The HTTP headers that are passed to handlers, each with the name that it gets as gRPC metadata. */
const PASSED = {
  authorization: 'authorization',
  'grpc-metadata-token': 'token',
  'grpc-metadata-hasleader': 'hasleader',
  'grpc-timeout': 'grpc-timeout',
};
const { headersMax, headerBytesMax } = SERVER_LIMITS;

export class HttpCall implements ServedCall {
  readonly headers = new RequestHeaders({ fieldsMax: headersMax, bytesMax: headerBytesMax });
  readonly peer: string;
  readonly identity: unknown;
  readonly permit: Permit | undefined;
  deadline = Infinity;
  onCancelled: (() => void) | undefined;
  onEnded: (() => void) | undefined;
  readonly #exchange: Exchange;
  readonly #method: JsonMethod;
  readonly #isStream: boolean;
  readonly #pieces: Buffer[] = [];
  #gatheredBytes = 0;
  /** The memory permit for the current response message, held until that is converted to JSON. */
  #reserved: Permit | undefined;
  #isDone = false;
  #isPaused = false;
  #waiting: (() => void)[] = [];

  constructor(exchange: Exchange, method: JsonMethod, isStream: boolean) {
    this.peer = exchange.peer;
    this.identity = exchange.identity;
    this.permit = exchange.permit;
    this.#exchange = exchange;
    this.#method = method;
    this.#isStream = isStream;
    for (const [header, name] of Object.entries(PASSED)) {
      const value = exchange.header(header);
      if (value !== undefined) this.headers.add(new Field(name, value));
    }
    const { timeoutMs } = this.headers;
    if (timeoutMs <= TIMER_MS_MAX) this.#endAfter(timeoutMs);
    exchange.onClose(() => {
      if (this.#isDone) return;
      this.#isDone = true;
      this.onCancelled?.();
    });
  }

  #endAfter(ms: number): void {
    this.deadline = performance.now() + ms;
    const timer = setTimeout(() => {
      if (this.#isDone) return;
      this.fail({ code: codeNumber('DEADLINE_EXCEEDED'), message: 'context deadline exceeded' });
      this.onCancelled?.();
    }, ms);
    this.#exchange.onClose(() => clearTimeout(timer));
  }

  /** Starts the call, and delivers the body's messages to the handler as fast as it accepts them. */
  begin(route: Route, messages: readonly Buffer[]): void {
    if (route.kind === 'single') return route.handle(messages[0] ?? Buffer.alloc(0), this);
    const listener = route.open(this);
    const end = (): void => {
      // Release the request's permit now, because the response stream may stay open forever.
      this.permit?.release();
      listener.onEnd();
    };
    this.#waiting = [...messages.map((message) => () => void listener.onMessage(message)), end];
    this.#deliver();
  }

  /** Does nothing: the HTTP headers are sent together with the first message. */
  start(): void {
    // Nothing to send.
  }

  respond(message: Buffer): void {
    if (!this.#reserve(message.length)) return;
    const body = this.#toJson(message);
    this.#reserved?.release();
    if (body === undefined) return;
    this.#exchange.send({ type: JSON_TYPE, body });
    this.#onAnswered();
  }

  /** Sends one message of a stream, as one line of JSON. */
  write(message: Buffer, onSent?: () => void): void {
    const line = this.#toJson(message, '{"result":', '}\n');
    if (line === undefined) return;
    this.#beginStream();
    this.#exchange.write(line, onSent);
  }

  #beginStream(): void {
    if (!this.#exchange.hasBegun) this.#exchange.begin(200, { 'content-type': JSON_TYPE });
  }

  /** Collects the pieces of a long message, because only a whole message can be converted to JSON. */
  writePiece(piece: Uint8Array, length: number, onSent: () => void): void {
    if (!this.#reserve(length)) return this.onCancelled?.();
    this.#pieces.push(Buffer.from(piece));
    this.#gatheredBytes += piece.length;
    if (!this.#isStream || this.#gatheredBytes < length) return onSent();
    this.write(Buffer.concat(this.#pieces.splice(0)), onSent);
    this.#reserved?.release();
    [this.#reserved, this.#gatheredBytes] = [undefined, 0];
  }

  /** Reserves memory for a response. If that is impossible, fails the call and returns false. */
  #reserve(bytes: number): boolean {
    if (!this.#fits(bytes)) return false;
    this.#reserved ??= this.#exchange.reserve(bytes);
    if (this.#reserved !== undefined) return true;
    // Report UNAVAILABLE instead of a refusal, because the request may already have taken effect.
    this.fail({ code: codeNumber('UNAVAILABLE'), message: 'too many answers wait here to be taken' });
    return false;
  }

  /** Checks the size of a response. If it is too large, fails the call and returns false. */
  #fits(bytes: number): boolean {
    if (bytes <= ANSWER_BYTES_MAX) return true;
    const why = `the answer has ${bytes} bytes, and by JSON the limit is ${ANSWER_BYTES_MAX}`;
    this.fail({ code: codeNumber('RESOURCE_EXHAUSTED'), message: `${why}; ask for less at a time, or use gRPC` });
    return false;
  }

  /**
   * Converts a response to JSON. Returns undefined if the call has ended, or fails here because the message is too
   * large.
   */
  #toJson(message: Buffer, before = '', after = ''): Buffer | undefined {
    if (this.#isDone || !this.#fits(message.length)) return undefined;
    try {
      return Buffer.concat([Buffer.from(before), ...this.#method.write(message), Buffer.from(after)]);
    } catch (error) {
      this.fail({ code: codeNumber('RESOURCE_EXHAUSTED'), message: `the answer cannot be JSON: ${messageOf(error)}` });
      return undefined;
    }
  }

  end(status?: CallStatus): void {
    if (status !== undefined && status.code !== 0) return this.fail(status);
    if (this.#isDone) return;
    if (this.#pieces.length > 0) return this.respond(Buffer.concat(this.#pieces.splice(0)));
    this.#beginStream();
    this.#exchange.end();
    this.#onAnswered();
  }

  fail({ code, message }: CallStatus): void {
    if (this.#isDone) return;
    if (this.#exchange.hasBegun) {
      this.#exchange.write(Buffer.from(`${JSON.stringify({ error: { code, message, details: [] } })}\n`));
      this.#exchange.end();
    } else this.#exchange.send(refusal(HTTP_STATUS[code] ?? 500, code, message, this.#isStream));
    this.#onAnswered();
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#deliver();
  }

  #deliver(): void {
    while (!this.#isPaused && !this.#isDone) {
      const next = this.#waiting.shift();
      if (next === undefined) return;
      next();
    }
  }

  #onAnswered(): void {
    this.#isDone = true;
    // Defer the callback. A failed `write` leads here, and its caller does not expect the stream to close during that
    // call.
    queueMicrotask(() => this.onEnded?.());
  }
}

/** Builds an error response in the format of etcd's gateway. */
export function refusal(status: number, code: number, message: string, isStream = false): Page {
  const error = { code, message: message.slice(0, MESSAGE_LENGTH_MAX), details: [] };
  const body = JSON.stringify(isStream ? { error } : { ...error, error: error.message });
  return { code: status, type: JSON_TYPE, body };
}
