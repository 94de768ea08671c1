/** One request and its answer, in any version of HTTP. Pages that are written against this serve all versions. */
import type { Memory, Permit } from '../base/budget.ts';
import { messageOf, SynodError } from '../base/errors.ts';
import type { Log } from '../base/log.ts';
import type { Timing } from '../base/timing.ts';

/** By their names in lower case. */
export type PageHeaders = Readonly<Record<string, string>>;

export interface Page {
  /** Default 200. */
  readonly code?: number;
  /** Default plain text. */
  readonly type?: string;
  readonly headers?: PageHeaders;
  readonly body: string | Buffer;
}

/** Returns a page, or answers by itself and returns undefined. */
export type Handler<E = Exchange> = (exchange: E) => Page | undefined | Promise<Page | undefined>;

export interface Resources {
  readonly memory: Pick<Memory, 'requests' | 'answers'>;
  readonly timing: Timing;
}

interface Head {
  readonly method: string;
  /** Path and query. Some proxies put the scheme and the host before them. */
  readonly target: string;
  readonly peer: string;
  readonly identity: unknown;
}

/** What a request takes beyond its body. */
const REQUEST_BYTES = 8 * 1024;
/** Answers up to this size are sent however short memory is. */
const SMALL_ANSWER_BYTES = 128 * 1024;

/** Its memory is given back when the answer is sent or the client has left. */
export abstract class Exchange {
  readonly method: string;
  readonly path: string;
  readonly query: URLSearchParams;
  /** Address and port of the client. */
  readonly peer: string;
  /** What the server found out about the connection when it was made. */
  readonly identity: unknown;
  /** Of the body, once it is read. Whoever then waits for long gives it back early. */
  permit: Permit | undefined;
  protected readonly resources: Resources;
  /** Undefined once the exchange is over. */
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

  /** `name`: in lower case. */
  abstract header(name: string): string | undefined;
  /** Whether the head of the answer is sent. */
  abstract get hasBegun(): boolean;
  /** Sends the head of the answer. */
  abstract begin(code: number, headers: PageHeaders): void;
  /** A part of the answer. `onSent`: it has left; not called if the client has gone. */
  abstract write(bytes: Buffer, onSent?: () => void): void;
  /** Ends the answer once all is written. */
  abstract end(): void;
  /** Ends the answer in a way that shows the client that it is not whole. */
  protected abstract abort(): void;
  /** Of the body; undefined if the client does not say. */
  protected abstract get length(): number | undefined;
  /** Hands the body to `take`, piece by piece. Rejects with what that throws, or if the client leaves. */
  protected abstract read(take: (chunk: Buffer) => void): Promise<void>;

  /** Whether the answer is sent or the client has left. */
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

  /** Memory for making an answer, until the exchange closes at the latest. Undefined if other answers leave none. */
  reserve(bytes: number): Permit | undefined {
    const { answers } = this.resources.memory;
    const permit = bytes <= SMALL_ANSWER_BYTES ? answers.force(bytes) : answers.tryTake(bytes);
    this.onClose(() => permit?.release());
    return permit;
  }

  /**
   * Admits and reads the body. Throws INVALID_ARGUMENT if it is too long, and RESOURCE_EXHAUSTED without memory for it.
   */
  async body(client: string, bytesMax: number): Promise<Buffer> {
    const tooLong = (): Error => new SynodError('INVALID_ARGUMENT', `the body has more than ${bytesMax} bytes`);
    const expected = this.length ?? bytesMax;
    if (expected > bytesMax) throw tooLong();
    const reserved = await this.#admit(client, REQUEST_BYTES + expected);
    try {
      // One buffer, because a list of tiny chunks would take many times their bytes.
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

  /** The whole answer. */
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

  /** Has the handler answer. Never rejects. */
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

  /** While it waits, nothing is read, and flow control holds the client back. */
  #admit(client: string, bytes: number): Promise<Permit> {
    const { memory, timing } = this.resources;
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => {
        giveUp();
        reject(new SynodError('RESOURCE_EXHAUSTED', 'there is no memory for this request now'));
      }, timing.tickMs);
      const giveUp = memory.requests.take(client, bytes, (permit) => {
        clearTimeout(timer);
        resolve(permit);
      });
    });
  }
}
