/**
 * One connection that keeps calls in flight and costs next to nothing, so that what is measured is the server. It sends what grpc-go sends:
 * fields are kept in the server's table, and each call has another deadline.
 */
import { connect } from 'node:net';
import type { Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import type { SecureContext } from 'node:tls';
import { FLAG, FRAME, HEAD_BYTES, PAYLOAD_BYTES_MAX, PREFACE, WINDOW_BYTES } from '../../shared/rpc/server/frames.ts';
import { eventually } from '../support/cluster.ts';
import { wait } from './workers.ts';

export interface Load {
  readonly port: number;
  readonly isTls: boolean;
  /** With TLS: the certificate that it shows. Default: none. */
  readonly secureContext?: SecureContext | undefined;
  /** One call with many messages, each of which is answered by one. */
  readonly isStream: boolean;
  /** Calls in flight; of a stream, messages. */
  readonly inFlight: number;
  /** Calls or messages in all. Default: no limit. */
  readonly calls?: number;
  /** The call or message with this number, from 0. */
  readonly request: (number: number) => Request;
  /** Called for each answer; calls of one connection may be answered in another order. */
  readonly onAnswer?: (number: number) => void;
  /** Called, in place of `onAnswer`, for each call that ends with an error. Default: that ends the load. */
  readonly onFailure?: (failure: Failure) => void;
  /** Called with the message of every 101st answer, from the first on, without gRPC's head. */
  readonly onSample?: (number: number, message: Buffer) => void;
}

/** Of a call at Synod's server, which writes a status as plain text. */
export interface Failure {
  readonly code: number;
  readonly outcome: string | undefined;
  readonly trailers: string;
}

export interface Request {
  /** Of the method. */
  readonly path: string;
  /** With the head that gRPC puts before it. */
  readonly framed: Buffer;
}

/** `:status: 200`, as all servers write it. */
const SUCCESS = 0x88;
const TABLE_BYTES = 4_096;
const STATIC_COUNT = 61;
const WINDOW_MAX = 2 ** 31 - 1;
/** The connection's window is opened again after so many bytes. */
const CREDIT_BYTES = 2 ** 28;
/** A prime, so that the samples meet every call of a load that goes round. */
const SAMPLE_EVERY = 101;
const MESSAGE_HEAD_BYTES = 5;
/** It only ends what hangs. */
const ANSWER_MS_MAX = 120_000;

/** What of a call is not sent yet. */
interface Upload {
  readonly stream: number;
  window: number;
  rest: Buffer;
}

export class LoadConnection {
  /** Calls that were begun, and answers so far; of a stream, messages. */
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
  /** What the server takes: on the connection, and on a new call. */
  #window = WINDOW_BYTES;
  #callWindow = WINDOW_BYTES;
  #uploads = new Map<number, Upload>();
  /** The server resets a call that it ends before the request is complete. */
  readonly #failed = new Set<number>();
  #received = 0;
  readonly #messages = new MessageEnds();
  /** What has come so far of the answers that are samples, by their numbers. */
  readonly #samples = new Map<number, Buffer[]>();
  readonly #onEnd: (error: Error) => void;

  /** `onEnd`: the server refused a call, or ended the connection. */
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

  /** Begins so many calls now, beyond the limit `calls`. With a limit of 0, the caller sets the pace. */
  add(count: number): void {
    this.#added += count;
    for (let i = 0; i < count; i++) this.#next();
    this.#flush();
  }

  /** Begins nothing more. What is in flight is still answered. */
  stop(): void {
    this.#isStopped = true;
  }

  close(): void {
    this.#isOver = true;
    this.#socket.destroy();
  }

  /** Another call, or another message of the stream. */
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
    // Where the first headers are the last ones, there was no answer but a status.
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

/** Resolves when each connection has got an answer. Throws after 120 s. */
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

/** Finds where the messages of a stream end, whatever the frames are that bring them. */
class MessageEnds {
  readonly #head = Buffer.alloc(MESSAGE_HEAD_BYTES);
  #headBytes = 0;
  #left = 0;

  /** Reads on to the end of a message, and returns the offset behind it. Undefined if the bytes end before. */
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

/** The header blocks of calls, as an encoder writes them that keeps every field in the table (RFC 7541, section 6.2.1). */
class RequestHeaders {
  readonly #first: string;
  readonly #fields: readonly (readonly [name: string, value: string])[];
  /** Bytes and number of all fields that were ever kept. */
  #bytes = 0;
  #count = 0;
  /** The same when each field was kept last, by its value, which no other field has; undefined before that. */
  readonly #keptAt = new Map<string, { readonly bytes: number; readonly count: number }>();

  constructor(isTls: boolean) {
    // :method POST and :scheme, from the constant table.
    this.#first = String.fromCharCode(0x83, isTls ? 0x87 : 0x86);
    this.#fields = [
      [':authority', '127.0.0.1'],
      ['content-type', 'application/grpc'],
      ['user-agent', 'grpc-go/1.70.0'],
      ['te', 'trailers'],
    ];
  }

  next(path: string): Buffer {
    // As text, one character for each byte: that saves a buffer for each field.
    let block = this.#first + this.#field(':path', path);
    for (const [name, value] of this.#fields) block += this.#field(name, value);
    block += this.#keep('grpc-timeout', `${29_000_000 + Math.floor(Math.random() * 999_999)}u`);
    return Buffer.from(block, 'latin1');
  }

  #field(name: string, value: string): string {
    const kept = this.#keptAt.get(value);
    if (kept === undefined || this.#bytes - kept.bytes > TABLE_BYTES) {
      this.#keptAt.set(value, { bytes: this.#bytes, count: this.#count });
      return this.#keep(name, value);
    }
    const index = STATIC_COUNT + this.#count - kept.count;
    return index < 0x7f ? String.fromCharCode(0x80 | index) : String.fromCharCode(0xff, index - 0x7f);
  }

  #keep(name: string, value: string): string {
    this.#bytes += name.length + value.length + 32;
    this.#count++;
    return `\x40${String.fromCharCode(name.length)}${name}${String.fromCharCode(value.length)}${value}`;
  }
}

export interface Cost {
  /** Microseconds of processor time for each answer. */
  readonly us: number;
  readonly perSecond: number;
}

/** Loads a server from several connections. `cpuUs`: the processor time that it has used so far, in microseconds. */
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
