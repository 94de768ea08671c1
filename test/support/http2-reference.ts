/**
 * Simple, slow reference parsers for HTTP/2, written from RFC 7541 and RFC 9113. Tests compare the server's parsers
 * with them. The two share only the standards' constants and tables.
 */
import { CODE, FLAG, FRAME, PREFACE } from '#shared/rpc/server/frames.ts';
import type { ErrorCode } from '#shared/rpc/server/frames.ts';
import { HUFFMAN_BITS, STATIC_FIELDS } from '#shared/rpc/server/tables.ts';

export type Pair = readonly [name: string, value: string];

/** Thrown for input on which the server must close the connection with this error code. */
export class Refused extends Error {
  readonly code: ErrorCode;

  constructor(code: ErrorCode) {
    super(`refused with code ${code}`);
    this.code = code;
  }
}

// ── header blocks (RFC 7541) ─────────────────────────────────────────────────────────────────────────────────────────────

/** The static and dynamic tables of header fields, which a block refers to by index (section 2.3). */
export class Table {
  /** The dynamic table, newest entry first. */
  readonly kept: Pair[] = [];
  #bytesMax = 4_096;

  /** All fields in index order. Indexes begin at 1. */
  get all(): readonly Pair[] {
    return [...STATIC_FIELDS, ...this.kept];
  }

  add(field: Pair): void {
    this.kept.unshift(field);
    this.resize(this.#bytesMax);
  }

  resize(bytesMax: number): void {
    this.#bytesMax = bytesMax;
    const bytes = (): number => this.kept.reduce((sum, [name, value]) => sum + name.length + value.length + 32, 0);
    while (bytes() > bytesMax) this.kept.pop();
  }
}

/** The Huffman code of each byte, and of the end of a string (256), as text of zeros and ones (appendix B). */
const CODES: string[] = [];
let code = 0n;
let codeBits = 0;
const byLength = HUFFMAN_BITS.map((bits, byte) => ({ bits, byte })).sort((a, b) => a.bits - b.bits || a.byte - b.byte);
for (const { bits, byte } of byLength) {
  code <<= BigInt(bits - codeBits);
  codeBits = bits;
  CODES[byte] = (code++).toString(2).padStart(bits, '0');
}
const BYTES = new Map(CODES.map((bits, byte) => [bits, byte]));

export function encodeHuffman(text: Uint8Array): Buffer {
  let bits = [...text].map((byte) => CODES[byte]).join('');
  while (bits.length % 8 !== 0) bits += '1';
  return Buffer.from((bits.match(/.{8}/g) ?? []).map((each) => parseInt(each, 2)));
}

function decodeHuffman(bytes: Uint8Array): string {
  let [text, read] = ['', ''];
  for (const bit of [...bytes].map((byte) => byte.toString(2).padStart(8, '0')).join('')) {
    read += bit;
    const byte = BYTES.get(read);
    if (byte === undefined) continue;
    if (byte === 256) throw new Refused(CODE.compression);
    text += String.fromCharCode(byte);
    read = '';
  }
  // The remaining bits must be padding: fewer than eight, and all ones.
  if (!/^1{0,7}$/.test(read)) throw new Refused(CODE.compression);
  return text;
}

/** Decodes the header blocks of one connection. Throws `Refused` for an invalid block. */
export class ReferenceDecoder {
  readonly table = new Table();
  #rest: number[] = [];

  decode(block: Uint8Array): Pair[] {
    this.#rest = [...block];
    const fields: Pair[] = [];
    while (this.#rest.length > 0) {
      const bits = (this.#rest[0] as number).toString(2).padStart(8, '0');
      if (bits.startsWith('1')) fields.push(this.#named(this.#integer(7)));
      else if (bits.startsWith('01')) {
        const field = this.#literal(6);
        this.table.add(field);
        fields.push(field);
      } else if (bits.startsWith('001')) {
        const bytesMax = this.#integer(5);
        if (fields.length > 0 || bytesMax > 4_096) throw new Refused(CODE.compression);
        this.table.resize(bytesMax);
      } else fields.push(this.#literal(4));
    }
    return fields;
  }

  #byte(): number {
    const byte = this.#rest.shift();
    if (byte === undefined) throw new Refused(CODE.compression);
    return byte;
  }

  /** Decodes an integer (section 5.1). Refuses more than four continuation bytes, as the standard permits. */
  #integer(prefixBits: number): number {
    const most = 2 ** prefixBits - 1;
    let value = this.#byte() % 2 ** prefixBits;
    if (value < most) return value;
    for (let i = 0; i < 4; i++) {
      const byte = this.#byte();
      value += (byte % 128) * 128 ** i;
      if (byte < 128) return value;
    }
    throw new Refused(CODE.compression);
  }

  #named(index: number): Pair {
    const field = this.table.all[index - 1];
    if (field === undefined) throw new Refused(CODE.compression);
    return field;
  }

  #literal(prefixBits: number): Pair {
    const index = this.#integer(prefixBits);
    const name = index === 0 ? this.#text() : this.#named(index)[0];
    return [name, this.#text()];
  }

  #text(): string {
    const isHuffman = (this.#rest[0] ?? 0) >= 128;
    const length = this.#integer(7);
    if (length > this.#rest.length) throw new Refused(CODE.compression);
    const bytes = Buffer.from(this.#rest.splice(0, length));
    return isHuffman ? decodeHuffman(bytes) : bytes.toString('latin1');
  }
}

const OF_HTTP1 = ['connection', 'transfer-encoding', 'upgrade', 'keep-alive', 'proxy-connection'];
const PSEUDO = [':method', ':scheme', ':path', ':authority'];
const UNITS_MS: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1_000, m: 1, u: 1e-3, n: 1e-6 };

/**
 * Interprets a request's header fields (RFC 9113, section 8). Like the server, it ignores `:authority` and treats an
 * empty value as absent.
 */
export function requestOf(fields: readonly Pair[]) {
  const isWrong = ([name, value]: Pair, i: number): boolean => {
    const before = fields.slice(0, i);
    if (/[\0\r\n]/.test(value)) return true;
    if (!name.startsWith(':'))
      return (
        !/^[!#$%&'*+.^_`|~0-9a-z-]+$/.test(name) || OF_HTTP1.includes(name) || (name === 'te' && value !== 'trailers')
      );
    const isTwice = before.some((each) => each[0] === name && each[1] !== '' && name !== ':authority');
    return !PSEUDO.includes(name) || isTwice || before.some((each) => !each[0].startsWith(':'));
  };
  if (fields.some(isWrong)) return { fault: 'malformed' };
  const valueOf = (name: string): string | undefined => fields.findLast((each) => each[0] === name)?.[1];
  const known = [...PSEUDO, 'content-type', 'grpc-timeout', 'grpc-encoding'];
  return {
    method: valueOf(':method') ?? '',
    scheme: valueOf(':scheme') ?? '',
    path: valueOf(':path') ?? '',
    contentType: valueOf('content-type') ?? '',
    encoding: valueOf('grpc-encoding') ?? 'identity',
    timeoutMs: timeoutOf(valueOf('grpc-timeout')),
    metadata: fields.filter(([name]) => !known.includes(name)),
  };
}

function timeoutOf(value: string | undefined): number {
  if (value === undefined) return Infinity;
  const [, digits, unit = ''] = /^(\d{1,8})([HMSmun])$/.exec(value) ?? [];
  return Number(digits) * (UNITS_MS[unit] ?? NaN);
}

// ── frames (RFC 9113, section 4) ─────────────────────────────────────────────────────────────────────────────────────────

/** A frame, or a header block with all its frames. */
export interface ReadFrame {
  readonly type: number;
  readonly flags: number;
  readonly stream: number;
  /** The payload in hex. For a header block, padding and priority are removed. */
  readonly payload: string;
}

/** Yields the complete frames in a connection's bytes. Throws `Refused` at the first invalid frame. */
export function* framesOf(connection: Buffer): Generator<ReadFrame> {
  const begin = connection.subarray(0, PREFACE.length);
  if (!begin.equals(PREFACE.subarray(0, begin.length))) throw new Refused(CODE.protocol);
  let rest = connection.subarray(PREFACE.length);
  let block: { readonly flags: number; readonly stream: number; readonly pieces: Buffer[] } | undefined;
  while (rest.length >= 9) {
    const length = rest.readUIntBE(0, 3);
    if (length > 16_384) throw new Refused(CODE.frameSize);
    if (rest.length < 9 + length) return;
    const [type, flags, stream] = [rest.readUInt8(3), rest.readUInt8(4), rest.readUInt32BE(5) % 2 ** 31];
    const payload = rest.subarray(9, 9 + length);
    rest = rest.subarray(9 + length);
    if (block !== undefined || type === FRAME.continuation) {
      if (type !== FRAME.continuation || block?.stream !== stream) throw new Refused(CODE.protocol);
      block.pieces.push(payload);
      // These limits are the server's own, not the standard's.
      if (block.pieces.length > 16 || Buffer.concat(block.pieces).length > 65_536) throw new Refused(CODE.calm);
    } else if (type === FRAME.headers) block = { flags, stream, pieces: [fragmentOf(flags, payload)] };
    else yield { type, flags, stream, payload: payload.toString('hex') };
    if (block === undefined || (flags & FLAG.endHeaders) === 0) continue;
    const whole = Buffer.concat(block.pieces).toString('hex');
    yield { type: FRAME.headers, flags: block.flags, stream, payload: whole };
    block = undefined;
  }
}

/** Strips padding and priority from the payload of a HEADERS frame (section 6.2). */
function fragmentOf(flags: number, payload: Buffer): Buffer {
  let content = payload;
  if ((flags & FLAG.padded) !== 0) {
    const padding = payload[0] ?? 0;
    if (payload.length < 1 + padding) throw new Refused(CODE.protocol);
    content = payload.subarray(1, payload.length - padding);
  }
  if ((flags & FLAG.priority) === 0) return content;
  if (content.length < 5) throw new Refused(CODE.protocol);
  return content.subarray(5);
}
