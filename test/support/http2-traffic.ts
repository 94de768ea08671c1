/**
 * Generates HTTP/2 client traffic from a seed: header blocks in every encoding, whole connections, and corrupted bytes.
 */
import { FLAG, FRAME, PREFACE } from '#shared/rpc/server/frames.ts';
import { framed } from '#shared/rpc/server/output.ts';
import type { Prng } from './prng.ts';
import { frame, uint32 } from './raw-client.ts';
import { encodeHuffman, Table } from './http2-reference.ts';
import type { Pair } from './http2-reference.ts';

export const randomBytes = (prng: Prng, length: number): Buffer =>
  Buffer.from(Array.from({ length }, () => prng.below(256)));

const NAMES = ['accept', 'user-agent', 'te', 'a', 'b', 'x-some-name', 'grpc-trace-bin', 'grpc-timeout'];

/** Returns a random valid header field. Values often repeat, so that the dynamic table gets used. */
function randomField(prng: Prng, valueBytesMax: number): Pair {
  const name = prng.pick(NAMES);
  if (name === 'te') return [name, 'trailers'];
  if (name === 'grpc-timeout') return [name, `${1 + prng.below(9)}H`];
  if (prng.chance(0.5)) return [name, prng.pick(['', '0', 'some value', 'grpc-node/1'])];
  const length = prng.below(prng.chance(0.1) ? valueBytesMax : 20);
  const value = Buffer.alloc(length, randomBytes(prng, 13)).toString('latin1');
  // A value may contain any character except NUL, CR and LF.
  return [name, value.replaceAll(/[\0\r\n]/g, '~')];
}

export const randomRequest = (prng: Prng, path: string, valueBytesMax: number): Pair[] => [
  [':method', 'POST'],
  [':scheme', prng.pick(['http', 'https'])],
  [':path', path],
  ...(prng.chance(0.5) ? [[':authority', 'localhost'] as const] : []),
  ['content-type', prng.pick(['application/grpc', 'application/grpc+proto'])],
  ...Array.from({ length: prng.below(8) }, () => randomField(prng, valueBytesMax)),
];

/** Encodes an integer (RFC 7541, section 5.1). `pattern` has the first byte's bits above the prefix. */
function integer(prefixBits: number, pattern: number, value: number): Buffer {
  const most = 2 ** prefixBits - 1;
  if (value < most) return Buffer.from([pattern + value]);
  const bytes = [pattern + most];
  let rest = value - most;
  for (; rest >= 128; rest = Math.floor(rest / 128)) bytes.push(128 + (rest % 128));
  return Buffer.from([...bytes, rest]);
}

/** Encodes a field as an index into the table. */
export const named = (index: number): Buffer => integer(7, 0x80, index);

/** Encodes the header blocks of one connection, choosing a random valid representation for each field. */
export class RandomEncoder {
  readonly table = new Table();
  readonly #prng: Prng;

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  encode(fields: readonly Pair[]): Buffer {
    const sizes = this.#prng.chance(0.1) ? [this.#prng.below(4_097), this.#prng.pick([0, 100, 4_096])] : [];
    for (const size of sizes) this.table.resize(size);
    return Buffer.concat([...sizes.map((size) => integer(5, 0x20, size)), ...fields.map((each) => this.#field(each))]);
  }

  #field(field: Pair): Buffer {
    const [name, value] = field;
    const { all } = this.table;
    const same = all.flatMap((each, i) => (each[0] === name ? [i + 1] : []));
    const equal = same.filter((index) => all[index - 1]?.[1] === value);
    if (equal.length > 0 && this.#prng.chance(0.7)) return named(this.#prng.pick(equal));
    // The three literal forms: with indexing, without indexing, and never indexed.
    const [prefixBits, pattern] = this.#prng.pick([[6, 0x40] as const, [4, 0] as const, [4, 0x10] as const]);
    const index = same.length > 0 && this.#prng.chance(0.8) ? this.#prng.pick(same) : 0;
    if (pattern === 0x40) this.table.add(field);
    return Buffer.concat([
      integer(prefixBits, pattern, index),
      ...(index === 0 ? [this.#text(name)] : []),
      this.#text(value),
    ]);
  }

  #text(text: string): Buffer {
    const plain = Buffer.from(text, 'latin1');
    const isHuffman = this.#prng.chance(0.5);
    const bytes = isHuffman ? encodeHuffman(plain) : plain;
    return Buffer.concat([integer(7, isHuffman ? 0x80 : 0, bytes.length), bytes]);
  }
}

/** The response to a call: its data and its gRPC status. */
export interface Answer {
  readonly data: string;
  readonly status: string;
}

interface OpenCall {
  readonly stream: number;
  rest: Buffer;
}

/** The bytes of a valid client connection: several calls with interleaved frames, mixed with control frames. */
export class Conversation {
  readonly #prng: Prng;
  readonly #encoder: RandomEncoder;
  readonly #frames: Buffer[] = [];
  readonly #open: OpenCall[] = [];
  #lastStream = -1;
  /** The expected responses by stream id. Stream 0 holds the responses to pings. */
  readonly answers = new Map<number, Answer>();
  readonly bytes: Buffer;

  /** `unary` and `streams` are the paths of methods that echo each message. */
  constructor(prng: Prng, unary: readonly string[], streams: readonly string[]) {
    this.#prng = prng;
    this.#encoder = new RandomEncoder(prng);
    this.answers.set(0, { data: '', status: '' });
    // Open the flow-control windows so wide that no response fills them.
    this.#frames.push(PREFACE, frame(FRAME.settings, 0, 0, Buffer.from([0, 4, 0x40, 0, 0, 0])));
    this.#frames.push(frame(FRAME.window, 0, 0, uint32(2 ** 30)));
    for (let left = 1 + prng.below(6); left > 0 || this.#open.length > 0;) {
      if (prng.chance(0.2)) this.#aside();
      else if (left > 0 && prng.chance(0.4)) {
        left--;
        const isUnary = prng.chance(0.5);
        this.#begin(prng.pick(isUnary ? [...unary, '/t/Missing'] : streams), isUnary ? 1 : prng.below(5));
      } else if (this.#open.length > 0) this.#continue(prng.pick(this.#open));
    }
    this.bytes = Buffer.concat(this.#frames);
  }

  #begin(path: string, messages: number): void {
    const prng = this.#prng;
    const stream = (this.#lastStream += 2 * (1 + prng.below(3)));
    const length = (): number => prng.below(prng.chance(0.1) ? 40_000 : 50);
    const message = (): Buffer => Buffer.alloc(length(), randomBytes(prng, 13));
    const rest = Buffer.concat(Array.from({ length: messages }, () => framed(message())));
    this.#headers(stream, 0, randomRequest(prng, path, 300));
    this.#open.push({ stream, rest });
    const isThere = path !== '/t/Missing';
    this.answers.set(stream, { data: isThere ? rest.toString('latin1') : '', status: isThere ? '0' : '12' });
  }

  /** Adds a header block, randomly split into frames and randomly given padding and priority. */
  #headers(stream: number, endFlag: number, fields: readonly Pair[]): void {
    const prng = this.#prng;
    const priority = prng.chance(0.3) ? randomBytes(prng, 5) : Buffer.alloc(0);
    const block = this.#encoder.encode(fields);
    const pieces = Array.from({ length: prng.below(4) }, () => prng.below(block.length + 1)).sort((a, b) => a - b);
    [0, ...pieces].forEach((from, i) => {
      const piece = block.subarray(from, pieces[i]);
      const end = i === pieces.length ? FLAG.endHeaders : 0;
      if (i > 0) this.#frames.push(frame(FRAME.continuation, end, stream, piece));
      else {
        const flags = end | endFlag | (priority.length > 0 ? FLAG.priority : 0);
        this.#padded(FRAME.headers, flags, stream, Buffer.concat([priority, piece]));
      }
    });
  }

  #padded(type: number, flags: number, stream: number, content: Buffer): void {
    const padding = this.#prng.below(this.#prng.chance(0.1) ? 256 : 4);
    const payload = Buffer.concat([Buffer.from([padding]), content, Buffer.alloc(padding)]);
    if (this.#prng.chance(0.7)) this.#frames.push(frame(type, flags, stream, content));
    else this.#frames.push(frame(type, flags | FLAG.padded, stream, payload));
  }

  /** Adds the next DATA frame of a call, which may end the request. */
  #continue(call: OpenCall): void {
    const prng = this.#prng;
    const length = prng.below(Math.min(call.rest.length, 16_000) + 1);
    const data = prng.chance(0.5) ? call.rest.subarray(0, 16_000) : call.rest.subarray(0, length);
    call.rest = call.rest.subarray(data.length);
    const hasEnded = call.rest.length === 0 && prng.chance(0.7);
    if (hasEnded) this.#open.splice(this.#open.indexOf(call), 1);
    // Sometimes end the request with trailers instead of a flag on the DATA frame.
    const isTrailer = hasEnded && prng.chance(0.2);
    this.#padded(FRAME.data, hasEnded && !isTrailer ? FLAG.endStream : 0, call.stream, data);
    if (isTrailer) this.#headers(call.stream, FLAG.endStream, [['x-trailer', 'a']]);
  }

  /** Adds a frame that affects no call's result, such as PING, SETTINGS or an unknown type. */
  #aside(): void {
    const prng = this.#prng;
    const ping = randomBytes(prng, 8);
    const [what, bytes] = prng.pick([
      ['ping', frame(FRAME.ping, 0, 0, ping)],
      ['settings', frame(FRAME.settings, 0, 0, Buffer.from([0, 1, 0, 0, 0, prng.below(256)]))],
      ['answer', frame(FRAME.settings, FLAG.ack, 0)],
      ['window', frame(FRAME.window, 0, this.#open[0]?.stream ?? 0, uint32(1 + prng.below(1_000)))],
      ['priority', frame(FRAME.priority, 0, 1 + prng.below(100), randomBytes(prng, 5))],
      ['unknown', frame(10 + prng.below(200), prng.below(256), prng.below(100), randomBytes(prng, prng.below(20)))],
    ]);
    this.#frames.push(bytes);
    if (what !== 'ping') return;
    const { data, status } = this.answers.get(0) as Answer;
    this.answers.set(0, { data: data + ping.toString('latin1'), status });
  }
}

/** Returns a copy of the bytes with one or more random corruptions. */
export function damaged(prng: Prng, bytes: Buffer): Buffer {
  let out = bytes;
  do {
    const at = prng.below(out.length + 1);
    const to = Math.min(out.length, at + 1 + prng.below(prng.chance(0.5) ? 2 : 30));
    const [before, range, after] = [out.subarray(0, at), out.subarray(at, to), out.subarray(to)];
    const changed = prng.pick([
      () => [before, range.map((byte) => byte ^ (1 << prng.below(8))), after],
      () => [before, randomBytes(prng, range.length), after],
      () => [before, after],
      () => [before, randomBytes(prng, 1 + prng.below(10)), range, after],
      () => [before, range, range, after],
      () => [before],
    ]);
    out = Buffer.concat(changed());
  } while (prng.chance(0.3));
  return out;
}

/** Splits bytes into chunks of random sizes, from one byte to 20,000. */
export function cut(prng: Prng, bytes: Buffer): Buffer[] {
  const chunks: Buffer[] = [];
  for (let rest = bytes; rest.length > 0;) {
    const length = 1 + prng.below(prng.pick([3, 50, 2_000, 20_000]));
    chunks.push(rest.subarray(0, length));
    rest = rest.subarray(length);
  }
  return chunks;
}
