/**
 * A minimal gRPC client connection that keeps calls in flight at almost no CPU cost, so that benchmarks measure the
 * server. It imitates grpc-go: header fields go into the HPACK dynamic table, and every call has a different deadline.
 */
import { connect } from 'node:net';
import type { Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import type { SecureContext } from 'node:tls';
import { FLAG, FRAME, HEAD_BYTES, PAYLOAD_BYTES_MAX, PREFACE, WINDOW_BYTES } from '#shared/rpc/server/frames.ts';
import { eventually } from '../support/cluster.ts';
import { wait } from './workers.ts';

export interface Load {
  readonly port: number;
  readonly isTls: boolean;
  /** The client certificate to present with TLS. Default: none. */
  readonly secureContext?: SecureContext | undefined;
  /** If true, the load is one streaming call with one response per message. Otherwise it consists of unary calls. */
  readonly isStream: boolean;
  /** The number of calls in flight, or of messages for a stream. */
  readonly inFlight: number;
  /** The total number of calls or messages. Default: no limit. */
  readonly calls?: number;
  /** Returns the request with this number, counted from 0. */
  readonly request: (number: number) => Request;
  /** Called for each response, with its request's number. Responses may arrive out of order. */
  readonly onAnswer?: (number: number) => void;
  /** Called instead of `onAnswer` for each call that fails. If omitted, a failure ends the load. */
  readonly onFailure?: (failure: Failure) => void;
  /** Called with every 101st response, starting with the first. The message comes without gRPC's five-byte prefix. */
  readonly onSample?: (number: number, message: Buffer) => void;
}

/** A failed call. Only failures from Synod's server can be parsed, because it does not Huffman-encode its trailers. */
export interface Failure {
  readonly code: number;
  readonly outcome: string | undefined;
  readonly trailers: string;
}

export interface Request {
  /** The gRPC method's path. */
  readonly path: string;
  /** The encoded message, including gRPC's five-byte prefix. */
  readonly framed: Buffer;
}

/** The HPACK encoding of `:status: 200`, which all servers use. */
const SUCCESS = 0x88;
const TABLE_BYTES = 4_096;
const STATIC_COUNT = 61;
const WINDOW_MAX = 2 ** 31 - 1;
/** Send a WINDOW_UPDATE after receiving this many bytes. */
const CREDIT_BYTES = 2 ** 28;
/**
 * The sampling interval. It is prime, so that a load that cycles through a list of calls eventually has each of them
 * sampled.
 */
const SAMPLE_EVERY = 101;
const MESSAGE_HEAD_BYTES = 5;
/** A timeout that only a hung server reaches. */
const ANSWER_MS_MAX = 120_000;

/** The part of a call's request that is not sent yet, with its stream's flow-control window. */
interface Upload {
  readonly stream: number;
  window: number;
  rest: Buffer;
}

export class LoadConnection {
  /** The number of calls sent and of responses received. For a stream, these count messages. */
  begun = 0;
  answers = 0;
  readonly #load: Load;
  readonly #socket: Socket;
  readonly #headers: RequestHeaders;
  #out: Buffer[] = [];
  #rest = Buffer.alloc(0);
  #stream = 1;
  #added = 0;
  #isStopped = false;
  #isOver = false;
  /** The server's flow-control windows: what is left of the connection's, and the initial one of a new call. */
  #window = WINDOW_BYTES;
  #callWindow = WINDOW_BYTES;
  #uploads = new Map<number, Upload>();
  /**
   * Streams whose call has failed. A reset is expected for these, if the server failed the call before its request was
   * complete.
   */
  readonly #failed = new Set<number>();
  #received = 0;
  readonly #messages = new MessageEnds();
  /** The pieces received so far of the sampled responses, by request number. */
  readonly #samples = new Map<number, Buffer[]>();
  readonly #onEnd: (error: Error) => void;

  /** Connects and starts the load. `onEnd` is called if the server refuses a call or closes the connection. */
  constructor(load: Load, onEnd: (error: Error) => void) {
    this.#load = load;
    this.#onEnd = onEnd;
    this.#headers = new RequestHeaders(load.isTls);
    const to = { host: '127.0.0.1', port: load.port };
    this.#socket = load.isTls
      ? connectTls({ ...to, ALPNProtocols: ['h2'], rejectUnauthorized: false, secureContext: load.secureContext })
      : connect(to);
    this.#socket.setNoDelay();
    this.#socket.on('data', (bytes: Buffer) => {
      this.#read(bytes);
    });
    this.#socket.on('error', onEnd);
    this.#socket.on('close', () => {
      if (!this.#isOver) onEnd(new Error('the server ended a connection'));
    });
    const settings = Buffer.alloc(6);
    settings[1] = 4;
    settings.writeUInt32BE(WINDOW_MAX, 2);
    this.#out.push(PREFACE, frame(FRAME.settings, 0, 0, settings), grant(0, WINDOW_MAX - WINDOW_BYTES));
    for (let i = 0; i < load.inFlight; i++) this.#next();
    this.#flush();
  }

  /** Starts `count` more calls now, on top of the limit `calls`. With `calls: 0`, this lets the caller set the pace. */
  add(count: number): void {
    this.#added += count;
    for (let i = 0; i < count; i++) this.#next();
    this.#flush();
  }

  /** Stops starting new calls. Calls in flight still complete. */
  stop(): void {
    this.#isStopped = true;
  }

  close(): void {
    this.#isOver = true;
    this.#socket.destroy();
  }

  /** Sends the next call, or the stream's next message. */
  #next(): void {
    const { isStream, calls = Infinity, request } = this.#load;
    if (this.#isStopped || this.begun >= calls + this.#added) return;
    const { path, framed } = request(this.begun);
    if (!isStream || this.begun === 0) {
      this.#out.push(frame(FRAME.headers, FLAG.endHeaders, this.#stream, this.#headers.next(path)));
      this.#uploads.set(this.#stream, { stream: this.#stream, window: this.#callWindow, rest: framed });
    } else {
      const upload = this.#uploads.get(this.#stream) as Upload;
      upload.rest = upload.rest.length === 0 ? framed : Buffer.concat([upload.rest, framed]);
    }
    this.begun++;
    this.#upload(this.#uploads.get(this.#stream) as Upload);
    if (!isStream) this.#stream += 2;
  }

  #upload(upload: Upload): void {
    const { isStream } = this.#load;
    while (upload.rest.length > 0) {
      const length = Math.min(PAYLOAD_BYTES_MAX, upload.rest.length, upload.window, this.#window);
      if (length <= 0) return;
      const payload = upload.rest.subarray(0, length);
      upload.rest = upload.rest.subarray(length);
      upload.window -= length;
      this.#window -= length;
      const isLast = !isStream && upload.rest.length === 0;
      this.#out.push(frame(FRAME.data, isLast ? FLAG.endStream : 0, upload.stream, payload));
    }
    if (!isStream) this.#uploads.delete(upload.stream);
  }

  #flush(): void {
    if (this.#out.length === 0) return;
    this.#socket.write(Buffer.concat(this.#out));
    this.#out = [];
  }

  #read(chunk: Buffer): void {
    const bytes = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk]);
    let at = 0;
    while (bytes.length - at >= HEAD_BYTES) {
      const length = bytes.readUIntBE(at, 3);
      const end = at + HEAD_BYTES + length;
      if (end > bytes.length) break;
      const stream = bytes.readUInt32BE(at + 5);
      this.#onFrame(bytes[at + 3] as number, bytes[at + 4] as number, stream, bytes.subarray(at + HEAD_BYTES, end));
      at = end;
    }
    this.#rest = Buffer.from(bytes.subarray(at));
    this.#flush();
  }

  #onFrame(type: number, flags: number, stream: number, payload: Buffer): void {
    if (type === FRAME.data) this.#onData(stream, payload);
    else if (type === FRAME.headers && (flags & FLAG.endStream) !== 0) this.#onEndOfCall(stream, payload);
    else if (type === FRAME.window) this.#onWindow(stream, payload.readUInt32BE(0));
    else if (type === FRAME.settings && (flags & FLAG.ack) === 0) this.#onSettings(payload);
    else if (type === FRAME.ping && (flags & FLAG.ack) === 0) this.#out.push(frame(FRAME.ping, FLAG.ack, 0, payload));
    else if (type === FRAME.reset && !this.#failed.delete(stream)) this.#onEnd(new Error('the server reset a call'));
  }

  #onData(stream: number, payload: Buffer): void {
    this.#received += payload.length;
    if (this.#received >= CREDIT_BYTES) {
      this.#out.push(grant(0, this.#received));
      if (this.#load.isStream) this.#out.push(grant(this.#stream, this.#received));
      this.#received = 0;
    }
    if (!this.#load.isStream) return this.#sample((stream - 1) / 2, payload);
    for (let at = 0; at < payload.length;) {
      const end = this.#messages.nextIn(payload, at);
      this.#sample(this.answers, payload, at, end);
      if (end === undefined) return;
      this.#onAnswer(this.answers);
      at = end;
    }
  }

  #sample(number: number, payload: Buffer, from?: number, to?: number): void {
    if (number % SAMPLE_EVERY !== 0 || this.#load.onSample === undefined) return;
    const pieces = this.#samples.get(number) ?? [];
    pieces.push(payload.subarray(from, to));
    this.#samples.set(number, pieces);
  }

  #onEndOfCall(stream: number, headers: Buffer): void {
    const { onFailure } = this.#load;
    const failure = onFailure && failureOf(headers);
    if (failure !== undefined) {
      this.#uploads.delete(stream);
      this.#failed.add(stream);
      this.answers++;
      onFailure?.(failure);
      return this.#next();
    }
    // If the final header block begins with `:status`, this is a trailers-only response, which has no message and means
    // an error.
    if (headers[0] === SUCCESS || this.#load.isStream || this.#uploads.has(stream)) {
      this.#onEnd(new Error(`the server refused a call: ${headers.toString('latin1').replaceAll(/[^ -~]+/g, ' ')}`));
      return;
    }
    this.#onAnswer((stream - 1) / 2);
  }

  #onAnswer(number: number): void {
    this.answers++;
    if (number % SAMPLE_EVERY === 0) {
      this.#load.onSample?.(number, Buffer.concat(this.#samples.get(number) ?? []).subarray(MESSAGE_HEAD_BYTES));
      this.#samples.delete(number);
    }
    this.#load.onAnswer?.(number);
    this.#next();
  }

  #onWindow(stream: number, bytes: number): void {
    if (stream === 0) this.#window += bytes;
    else {
      const upload = this.#uploads.get(stream);
      if (upload !== undefined) upload.window += bytes;
    }
    for (const each of this.#uploads.values()) this.#upload(each);
  }

  #onSettings(payload: Buffer): void {
    for (let at = 0; at < payload.length; at += 6)
      if (payload.readUInt16BE(at) === 4) {
        const more = payload.readUInt32BE(at + 2) - this.#callWindow;
        this.#callWindow += more;
        for (const each of this.#uploads.values()) each.window += more;
      }
    this.#out.push(frame(FRAME.settings, FLAG.ack, 0, Buffer.alloc(0)));
    for (const each of this.#uploads.values()) this.#upload(each);
  }
}

/** Waits until every connection has received a response. Throws after 120 s. */
export async function allWork(all: readonly LoadConnection[]): Promise<void> {
  await eventually('each connection gets an answer', () => all.every(({ answers }) => answers > 0), ANSWER_MS_MAX);
}

/** Stops the connections, and resolves when all their calls are answered. Throws after 120 s. */
export async function drain(all: readonly LoadConnection[]): Promise<void> {
  for (const connection of all) connection.stop();
  await eventually('each call is answered', () => all.every(({ answers, begun }) => answers >= begun), ANSWER_MS_MAX);
}

function failureOf(headers: Buffer): Failure | undefined {
  const trailers = headers.toString('latin1').replaceAll(/[^ -~]+/g, ' ');
  const code = Number(/grpc-status (\d+)/.exec(trailers)?.[1] ?? 0);
  return code === 0 ? undefined : { code, outcome: /synod-outcome (\w+)/.exec(trailers)?.[1], trailers };
}

function frame(type: number, flags: number, stream: number, payload: Buffer): Buffer {
  const out = Buffer.allocUnsafe(HEAD_BYTES + payload.length);
  out.writeUIntBE(payload.length, 0, 3);
  out[3] = type;
  out[4] = flags;
  out.writeUInt32BE(stream, 5);
  payload.copy(out, HEAD_BYTES);
  return out;
}

function grant(stream: number, bytes: number): Buffer {
  const payload = Buffer.alloc(4);
  payload.writeUInt32BE(bytes);
  return frame(FRAME.window, 0, stream, payload);
}

/** Finds the boundaries of gRPC messages in a stream, regardless of how they are split into frames. */
class MessageEnds {
  readonly #head = Buffer.alloc(MESSAGE_HEAD_BYTES);
  #headBytes = 0;
  #left = 0;

  /**
   * Consumes bytes up to the end of the current message, and returns the offset after it, or undefined if the message
   * continues.
   */
  nextIn(bytes: Buffer, from: number): number | undefined {
    for (let at = from; at < bytes.length;) {
      if (this.#headBytes < this.#head.length) {
        this.#head[this.#headBytes++] = bytes[at++] as number;
        if (this.#headBytes === this.#head.length) this.#left = this.#head.readUInt32BE(1);
      } else {
        const taken = Math.min(this.#left, bytes.length - at);
        this.#left -= taken;
        at += taken;
      }
      if (this.#headBytes === this.#head.length && this.#left === 0) {
        this.#headBytes = 0;
        return at;
      }
    }
    return undefined;
  }
}

/** Encodes the header blocks of calls, adding every field to the dynamic table (RFC 7541, section 6.2.1). */
class RequestHeaders {
  readonly #first: string;
  readonly #fields: readonly (readonly [name: string, value: string])[];
  /** The total size and number of all fields ever added to the dynamic table. */
  #bytes = 0;
  #count = 0;
  /** The totals at the time when each field was last added. The key is the field's value, which is unique. */
  readonly #addedAt = new Map<string, { readonly bytes: number; readonly count: number }>();

  constructor(isTls: boolean) {
    // `:method: POST` and `:scheme` come from the static table.
    this.#first = String.fromCharCode(0x83, isTls ? 0x87 : 0x86);
    this.#fields = [
      [':authority', '127.0.0.1'],
      ['content-type', 'application/grpc'],
      ['user-agent', 'grpc-go/1.70.0'],
      ['te', 'trailers'],
    ];
  }

  next(path: string): Buffer {
    // Build the block as a latin1 string, to avoid allocating a buffer for each field.
    let block = this.#first + this.#field(':path', path);
    for (const [name, value] of this.#fields) block += this.#field(name, value);
    block += this.#addToTable('grpc-timeout', `${29_000_000 + Math.floor(Math.random() * 999_999)}u`);
    return Buffer.from(block, 'latin1');
  }

  #field(name: string, value: string): string {
    const added = this.#addedAt.get(value);
    if (added === undefined || this.#bytes - added.bytes > TABLE_BYTES) {
      this.#addedAt.set(value, { bytes: this.#bytes, count: this.#count });
      return this.#addToTable(name, value);
    }
    const index = STATIC_COUNT + this.#count - added.count;
    return index < 0x7f ? String.fromCharCode(0x80 | index) : String.fromCharCode(0xff, index - 0x7f);
  }

  #addToTable(name: string, value: string): string {
    this.#bytes += name.length + value.length + 32;
    this.#count++;
    return `\x40${String.fromCharCode(name.length)}${name}${String.fromCharCode(value.length)}${value}`;
  }
}

export interface Cost {
  /** The server's CPU time per response, in microseconds. */
  readonly us: number;
  readonly perSecond: number;
}

/**
 * Loads a server from several connections and measures its cost. `cpuUs` returns the server's total CPU time so far.
 */
export async function underLoad(
  load: Load,
  connections: number,
  seconds: number,
  cpuUs: () => number | Promise<number>,
): Promise<Cost> {
  const all: LoadConnection[] = [];
  const answers = (): number => all.reduce((sum, each) => sum + each.answers, 0);
  const measure = async (): Promise<Cost> => {
    await allWork(all);
    const [beganAt, before, first] = [performance.now(), await cpuUs(), answers()];
    await wait(1_000 * seconds);
    const [after, count] = [await cpuUs(), answers() - first];
    return { us: (after - before) / count, perSecond: (1_000 * count) / (performance.now() - beganAt) };
  };
  try {
    return await new Promise((resolve, reject) => {
      for (let i = 0; i < connections; i++) all.push(new LoadConnection(load, reject));
      measure().then(resolve, reject);
    });
  } finally {
    for (const each of all) each.close();
  }
}
