/**
 * One HTTP request and its response, independent of the HTTP version. Handlers written against it serve both HTTP/1 and
 * HTTP/2.
 */
import type { Memory, Permit } from '#shared/base/budget.ts';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import type { Log } from '#shared/base/log.ts';
import type { Timing } from '#shared/base/timing.ts';

/** HTTP headers, with names in lower case. */
export type PageHeaders = Readonly<Record<string, string>>;

export interface Page {
  /** The HTTP status code. Default 200. */
  readonly code?: number;
  /** The content type. Default: plain text. */
  readonly type?: string;
  readonly headers?: PageHeaders;
  readonly body: string | Buffer;
}

/** Returns the response, or writes it to the exchange directly and returns undefined. */
export type Handler<E = Exchange> = (exchange: E) => Page | undefined | Promise<Page | undefined>;

export interface Resources {
  readonly memory: Pick<Memory, 'requests' | 'answers'>;
  readonly timing: Timing;
}

interface Head {
  readonly method: string;
  /** The request target: path and query. Some proxies prefix it with the scheme and the host. */
  readonly target: string;
  readonly peer: string;
  readonly identity: unknown;
}

/** The memory that is charged for a request in addition to its body. */
const REQUEST_BYTES = 8 * 1024;
/** Responses up to this size are sent even if the memory budget is exhausted. */
const SMALL_ANSWER_BYTES = 128 * 1024;

/** An exchange releases its memory permits when the response has been sent or the client has disconnected. */
export abstract class Exchange {
  readonly method: string;
  readonly path: string;
  readonly query: URLSearchParams;
  /** Address and port of the client. */
  readonly peer: string;
  /** The client's identity, as the server determined it when the connection was made. */
  readonly identity: unknown;
  /**
   * The memory permit for the request body, once that is read. A handler that then waits for a long time should release
   * it early.
   */
  permit: Permit | undefined;
  protected readonly resources: Resources;
  /** The callbacks to run on close. Undefined once the exchange is closed. */
  #onClose: (() => void)[] | undefined = [];

  constructor({ method, target, peer, identity }: Head, resources: Resources) {
    const [, path = '', query] = /^(?:https?:\/\/[^/]*)?([^?]*)\??(.*)$/s.exec(target) ?? [];
    this.method = method;
    this.path = path;
    this.query = new URLSearchParams(query);
    this.peer = peer;
    this.identity = identity;
    this.resources = resources;
  }

  /** Returns a request header. `name` must be in lower case. */
  abstract header(name: string): string | undefined;
  /** Whether the response headers have been sent. */
  abstract get hasBegun(): boolean;
  /** Sends the status code and the response headers. */
  abstract begin(code: number, headers: PageHeaders): void;
  /**
   * Sends a part of the response body. `onSent` is called once the part is written, unless the client has disconnected.
   */
  abstract write(bytes: Buffer, onSent?: () => void): void;
  /** Ends the response after all queued parts are written. */
  abstract end(): void;
  /** Aborts the response, so that the client can tell that it is incomplete. */
  protected abstract abort(): void;
  /** The length of the request body, or undefined if the client did not declare it. */
  protected abstract get length(): number | undefined;
  /** Passes each chunk of the request body to `take`. Rejects if `take` throws or the client disconnects. */
  protected abstract read(take: (chunk: Buffer) => void): Promise<void>;

  /** Whether the response has been sent or the client has disconnected. */
  get isClosed(): boolean {
    return this.#onClose === undefined;
  }

  onClose(callback: () => void): void {
    if (this.#onClose === undefined) callback();
    else this.#onClose.push(callback);
  }

  protected close(): void {
    const callbacks = this.#onClose ?? [];
    this.#onClose = undefined;
    for (const callback of callbacks) callback();
  }

  /**
   * Reserves memory for building a response, or returns undefined if the budget is exhausted. The permit is released on
   * close at the latest.
   */
  reserve(bytes: number): Permit | undefined {
    const { answers } = this.resources.memory;
    const permit = bytes <= SMALL_ANSWER_BYTES ? answers.force(bytes) : answers.tryTake(bytes);
    this.onClose(() => permit?.release());
    return permit;
  }

  /**
   * Waits for memory and reads the request body. Throws INVALID_ARGUMENT if the body is too long, and
   * RESOURCE_EXHAUSTED if no memory becomes free.
   */
  async body(client: string, bytesMax: number): Promise<Buffer> {
    const tooLong = (): Error => new SynodError('INVALID_ARGUMENT', `the body has more than ${bytesMax} bytes`);
    const expected = this.length ?? bytesMax;
    if (expected > bytesMax) throw tooLong();
    const reserved = await this.#admit(client, REQUEST_BYTES + expected);
    try {
      // Copy into one buffer, because a list of tiny chunks would use many times the memory of their content.
      const buffer = Buffer.allocUnsafe(expected);
      let size = 0;
      await this.read((chunk) => {
        if (size + chunk.length > expected) throw tooLong();
        size += chunk.copy(buffer, size);
      });
      const permit = (this.permit = this.resources.memory.requests.force(REQUEST_BYTES + size));
      this.onClose(() => permit.release());
      return size === expected ? buffer : Buffer.from(buffer.subarray(0, size));
    } finally {
      reserved.release();
    }
  }

  /** Sends a complete response. */
  send({ code = 200, type = 'text/plain; charset=utf-8', headers, body }: Page): void {
    const bytes = typeof body === 'string' ? Buffer.from(body) : body;
    this.begin(code, {
      'content-type': type,
      'content-length': String(bytes.length),
      'cache-control': 'no-store',
      'x-content-type-options': 'nosniff',
      ...headers,
    });
    if (this.method !== 'HEAD' && bytes.length > 0) this.write(bytes);
    this.end();
  }

  /** Runs the handler and sends its response, or a 500 if it throws. Never rejects. */
  async serve(handler: Handler<this>, log: Log): Promise<void> {
    try {
      const page = await handler(this);
      if (page !== undefined) this.send(page);
    } catch (error) {
      log.error({ path: this.path, error: messageOf(error) }, 'a page failed');
      if (this.hasBegun) this.abort();
      else this.send({ code: 500, body: 'an unexpected error; the log says more\n' });
    }
  }

  /**
   * Waits up to `tickMs` for a memory permit. The body is not read meanwhile, so flow control holds the client back.
   */
  #admit(client: string, bytes: number): Promise<Permit> {
    const { memory, timing } = this.resources;
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => {
        cancelWait();
        reject(new SynodError('RESOURCE_EXHAUSTED', 'there is no memory for this request now'));
      }, timing.tickMs);
      const cancelWait = memory.requests.take(client, bytes, (permit) => {
        clearTimeout(timer);
        resolve(permit);
      });
    });
  }
}
