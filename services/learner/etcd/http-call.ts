/** A call that came as JSON by HTTP/1, as the handlers of gRPC see it. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { messageOf } from '../../../shared/base/errors.ts';
import type { Unread } from '../../../shared/rpc/http1.ts';
import type { CallListener, ServedCall } from '../../../shared/rpc/server/call.ts';
import { join } from '../../../shared/rpc/server/message-reader.ts';
import { peerOf } from '../../../shared/rpc/server/peer.ts';
import { Field, RequestHeaders } from '../../../shared/rpc/server/headers.ts';
import { SERVER_LIMITS } from '../../../shared/rpc/server/limits.ts';
import type { CallStatus } from '../../../shared/rpc/server/response-headers.ts';
import { codeNumber } from '../../../shared/wire/status.ts';
import type { JsonMethod } from './json-methods.ts';

/** The statuses of HTTP for those of gRPC, as etcd's gateway has them; all others are 500. */
const HTTP_STATUS: Readonly<Record<number, number>> = {
  ...{ 1: 499, 3: 400, 4: 504, 5: 404, 6: 409, 7: 403, 8: 429 },
  ...{ 9: 400, 10: 409, 11: 400, 12: 501, 14: 503, 16: 401 },
};
/** An error may repeat what the caller sent, and nothing counts it while it waits to be taken. */
const MESSAGE_LENGTH_MAX = 1_000;
/** An answer becomes JSON in one piece, which takes about 10 ms and 6 MB for each megabyte. */
const ANSWER_BYTES_MAX = 32 * 1024 * 1024;
/** What a message that waits for its handler counts beyond its bytes. */
const WAITING_BYTES = 256;
/** The same for one that waits for its caller. Node keeps about 500 bytes of the heap for each write. They count four times, because the heap fills first. */
const UNSENT_BYTES = 2_048;
const { headersMax, headerBytesMax } = SERVER_LIMITS;

export interface HttpCallOptions {
  readonly method: JsonMethod;
  readonly identity: unknown;
  /** What the caller's certificate says, if it has one. */
  readonly name?: string | undefined;
  readonly isStream: boolean;
  readonly unread: Unread;
}

export class HttpCall implements ServedCall {
  readonly headers = new RequestHeaders({ fieldsMax: headersMax, bytesMax: headerBytesMax });
  readonly peer: string;
  readonly identity: unknown;
  readonly holder: ServedCall['holder'];
  readonly deadline = Infinity;
  onCancelled: (() => void) | undefined;
  onEnded: (() => void) | undefined;
  readonly #response: ServerResponse;
  readonly #method: JsonMethod;
  readonly #isStream: boolean;
  readonly #unread: Unread;
  /** Bytes of answers that the caller has not taken, and of messages that the handler has not. */
  #held = 0;
  #isDone = false;
  #isPaused = false;
  #waiting: (() => void)[] = [];

  constructor(
    request: IncomingMessage,
    response: ServerResponse,
    { method, identity, name, isStream, unread }: HttpCallOptions,
  ) {
    this.peer = peerOf(request.socket);
    this.identity = identity;
    this.holder = { name, address: request.socket.remoteAddress ?? '' };
    this.#response = response;
    this.#method = method;
    this.#isStream = isStream;
    this.#unread = unread;
    const { authorization, 'grpc-metadata-token': token } = request.headers;
    if (typeof token === 'string') this.headers.add(new Field('token', token));
    if (authorization !== undefined) this.headers.add(new Field('authorization', authorization));
    response.once('close', () => {
      this.#release(this.#held);
      if (this.#isDone) return;
      this.#isDone = true;
      this.onCancelled?.();
    });
  }

  /** JSON has no headers that come before the first message. */
  start(): void {
    // Nothing to send.
  }

  respond(message: Buffer): void {
    const json = this.#jsonOf(message);
    if (json === undefined) return;
    this.#response.writeHead(200, { 'content-type': 'application/json' });
    this.#finish(json);
  }

  /** One line for each message of a stream. */
  write(message: Buffer, onSent?: () => void): void {
    const json = this.#jsonOf(message, '{"result":', '}\n');
    if (json === undefined) return;
    if (!this.#response.headersSent) this.#response.writeHead(200, { 'content-type': 'application/json' });
    this.#response.write(json, () => {
      if (this.#held > 0) this.#release(json.length + UNSENT_BYTES);
      onSent?.();
    });
  }

  /** False if the call has ended, perhaps because there is no room for so many bytes. */
  #hold(bytes: number): boolean {
    if (this.#isDone) return false;
    const full = this.#unread.hold(bytes);
    if (full === undefined) this.#held += bytes;
    // What was asked for may have been done, so this is no refusal.
    else this.fail({ code: codeNumber('UNAVAILABLE'), message: full });
    return full === undefined;
  }

  #release(bytes: number): void {
    this.#held -= bytes;
    this.#unread.release(bytes);
  }

  /** Undefined where there is no room for the answer, or where it is too large; the call has failed then. */
  #jsonOf(message: Buffer, before = '', after = ''): Buffer | undefined {
    if (message.length > ANSWER_BYTES_MAX) {
      const why = `the answer has ${message.length} bytes, and by JSON the limit is ${ANSWER_BYTES_MAX}`;
      this.fail({ code: codeNumber('RESOURCE_EXHAUSTED'), message: `${why}; ask for less at a time, or use gRPC` });
      return undefined;
    }
    // An answer that has no room is not encoded.
    if (!this.#hold(0)) return undefined;
    try {
      const json = join([Buffer.from(before), ...this.#method.write(message), Buffer.from(after)]);
      return this.#hold(json.length + UNSENT_BYTES) ? json : undefined;
    } catch (error) {
      this.fail({ code: codeNumber('RESOURCE_EXHAUSTED'), message: `the answer cannot be JSON: ${messageOf(error)}` });
      return undefined;
    }
  }

  end(status?: CallStatus): void {
    if (status !== undefined && status.code !== 0) this.fail(status);
    else this.#finish();
  }

  fail({ code, message }: CallStatus): void {
    if (this.#isDone) return;
    if (this.#response.headersSent) {
      this.#finish(`${JSON.stringify({ error: { code, message, details: [] } })}\n`);
      return;
    }
    refuse(this.#response, HTTP_STATUS[code] ?? 500, code, message, this.#isStream);
    this.#onAnswered();
  }

  /** Hands over the messages of a stream, once the handler takes them. */
  deliver(listener: CallListener, messages: readonly Buffer[]): void {
    // A handler takes no more of them while its caller does not read.
    if (!this.#hold(messages.reduce((sum, { length }) => sum + length + WAITING_BYTES, 0))) return;
    this.#waiting = [
      ...messages.map((message) => () => {
        this.#release(message.length + WAITING_BYTES);
        listener.onMessage(message);
      }),
      listener.onEnd,
    ];
    this.#hand();
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#hand();
  }

  #hand(): void {
    while (!this.#isPaused && !this.#isDone) {
      const next = this.#waiting.shift();
      if (next === undefined) return;
      next();
    }
  }

  #finish(last: Buffer | string = ''): void {
    if (this.#isDone) return;
    this.#response.end(last);
    this.#onAnswered();
  }

  #onAnswered(): void {
    this.#isDone = true;
    // A `write` without room ends up here, and its handler does not expect the stream to close meanwhile.
    queueMicrotask(() => this.onEnded?.());
  }
}

/** As etcd's own gateway says it. */
export function refuse(
  response: ServerResponse,
  status: number,
  code: number,
  message: string,
  isStream = false,
): void {
  const said = { code, message: message.slice(0, MESSAGE_LENGTH_MAX), details: [] };
  response
    .writeHead(status, { 'content-type': 'application/json' })
    .end(JSON.stringify(isStream ? { error: said } : { ...said, error: said.message }));
}
