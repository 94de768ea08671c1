/** Writes the header blocks of one connection's answers. Two fields are kept in the peer's table, so most answers need three bytes. */

/** Lower-case names, and values of printable ASCII characters. */
export type Fields = readonly (readonly [name: string, value: string])[];

/** A status with which a call ends. */
export interface CallStatus {
  /** 0 is OK. */
  readonly code: number;
  readonly message: string;
  readonly fields?: Fields;
}

/** The codes that this server gives by itself. */
export const STATUS = {
  cancelled: 1,
  deadlineExceeded: 4,
  resourceExhausted: 8,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
} as const;

export const OK: CallStatus = { code: 0, message: '' };

/** `:status: 200`, from the constant table. */
const SUCCESS = '\x88';
/** A table of no bytes. */
const NO_TABLE = '\x20';
const TABLE_BYTES = 4_096;
const STATIC_COUNT = 61;
/** Bytes of a message in a status: clients in C refuse more than 16 KiB of trailers, and then hear of no status at all. */
const MESSAGE_BYTES_MAX = 8_192;

const CONTENT_TYPE = ['content-type', 'application/grpc'] as const;
const STATUS_OK = ['grpc-status', '0'] as const;

/** Blocks that name a kept field, by how many were kept after it. */
const ENDS = [1, 2].map((place) => Buffer.of(0x80 | (STATIC_COUNT + place)));
const STARTS = ENDS.map((index) => Buffer.concat([Buffer.from(SUCCESS, 'latin1'), index]));

export class ResponseHeaders {
  /** How many fields this side has put into the peer's table; and when it did so with these two, from 1 on. */
  #kept = 0;
  #contentType = 0;
  #statusOk = 0;
  #hasTable = true;
  /** The peer is to hear that the table is not used any more. */
  #saysSize = false;

  /** The peer keeps no more than so many bytes. */
  limit(bytes: number): void {
    if (bytes >= TABLE_BYTES || !this.#hasTable) return;
    this.#hasTable = false;
    this.#saysSize = true;
  }

  /** The block before the first message. */
  start(fields: Fields): Buffer {
    if (fields.length > 0) return this.#block(SUCCESS, field(CONTENT_TYPE), ...fields.map((each) => field(each)));
    if (this.#contentType > 0 && this.#hasTable) return STARTS[this.#kept - this.#contentType] as Buffer;
    if (this.#hasTable) this.#contentType = ++this.#kept;
    return this.#block(SUCCESS, field(CONTENT_TYPE, this.#hasTable));
  }

  /** The block after the last message. `isFirst`: there was no message, and no block before this one. */
  end(status: CallStatus, isFirst: boolean): Buffer {
    const { code, message, fields } = status;
    if (code === 0 && fields === undefined && !isFirst) return this.#endOk();
    const parts = [field(['grpc-status', String(code)])];
    if (message !== '') parts.push(field(['grpc-message', percentEncoded(message)]));
    for (const each of fields ?? []) parts.push(field(each));
    return isFirst ? this.#block(SUCCESS, field(CONTENT_TYPE), ...parts) : this.#block(...parts);
  }

  /** A block with just these fields: of an answer to what is no gRPC, or of a request. */
  literal(fields: Fields): Buffer {
    return this.#block(...fields.map((each) => field(each)));
  }

  #endOk(): Buffer {
    if (this.#statusOk > 0 && this.#hasTable) return ENDS[this.#kept - this.#statusOk] as Buffer;
    if (this.#hasTable) this.#statusOk = ++this.#kept;
    return this.#block(field(STATUS_OK, this.#hasTable));
  }

  /** Each character of the parts is a byte. */
  #block(...parts: readonly string[]): Buffer {
    const size = this.#saysSize ? NO_TABLE : '';
    this.#saysSize = false;
    return Buffer.from(size + parts.join(''), 'latin1');
  }
}

/** A field as text, kept in the peer's table or not (RFC 7541, section 6.2). */
function field([name, value]: readonly [string, string], isKept = false): string {
  return (isKept ? '\x40' : '\0') + integer(name.length) + name + integer(value.length) + value;
}

/** An integer whose first byte has seven bits for it (section 5.1). */
function integer(value: number): string {
  if (value < 0x7f) return String.fromCharCode(value);
  const out = [0x7f];
  let rest = value - 0x7f;
  for (; rest >= 0x80; rest >>= 7) out.push((rest & 0x7f) | 0x80);
  return String.fromCharCode(...out, rest);
}

/** Printable ASCII characters but for the percent sign stay as they are; the rest is UTF-8 in hex digits. */
function percentEncoded(message: string): string {
  const encoded = message
    .slice(0, MESSAGE_BYTES_MAX)
    .toWellFormed()
    .replaceAll(/[^ -$&-~]+/g, (run) => encodeURIComponent(run));
  let end = MESSAGE_BYTES_MAX;
  // Neither within the three characters of a byte, nor before a byte that continues a character.
  while (encoded[end - 1] === '%' || encoded[end - 2] === '%' || /^%[89AB]/.test(encoded.slice(end, end + 2))) end--;
  // Receivers drop a field whose value begins or ends with a space (RFC 9113, section 8.2.1).
  return encoded.slice(0, end).trim();
}
