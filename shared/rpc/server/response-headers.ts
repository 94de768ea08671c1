/**
 * Encodes the header blocks that one connection sends. `content-type` and `grpc-status: 0` are put in the peer's HPACK
 * table, so most responses need only three bytes of headers.
 */

/** Header fields. Names must be lower case, and values printable ASCII. */
export type Fields = readonly (readonly [name: string, value: string])[];

/** A status with which a call ends. */
export interface CallStatus {
  /** The gRPC status code. 0 is OK. */
  readonly code: number;
  readonly message: string;
  readonly fields?: Fields;
}

/** The gRPC status codes that the transport itself uses. */
export const STATUS = {
  cancelled: 1,
  deadlineExceeded: 4,
  resourceExhausted: 8,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
} as const;

export const OK: CallStatus = { code: 0, message: '' };

/** `:status: 200`, as an index into HPACK's static table. */
const SUCCESS = '\x88';
/** The HPACK instruction that sets the size of the dynamic table to 0. */
const NO_TABLE = '\x20';
const TABLE_BYTES = 4_096;
const STATIC_COUNT = 61;
/**
 * The size limit of an encoded status message. C-based gRPC clients reject more than 16 KiB of trailers, and would then
 * get no status at all.
 */
const MESSAGE_BYTES_MAX = 8_192;

const CONTENT_TYPE = ['content-type', 'application/grpc'] as const;
const STATUS_OK = ['grpc-status', '0'] as const;

/**
 * Precomputed blocks that refer to an entry of the dynamic table. The array index is the number of entries that were
 * added after it.
 */
const ENDS = [1, 2].map((place) => Buffer.of(0x80 | (STATIC_COUNT + place)));
const STARTS = ENDS.map((index) => Buffer.concat([Buffer.from(SUCCESS, 'latin1'), index]));

export class ResponseHeaders {
  /**
   * The number of fields added to the peer's dynamic table, and (below) the 1-based order in which each of the two was
   * added, or 0 if it was not.
   */
  #indexedCount = 0;
  #contentType = 0;
  #statusOk = 0;
  #hasTable = true;
  /** Whether the next block must begin with `NO_TABLE`. */
  #mustSendSize = false;

  /**
   * Applies the peer's SETTINGS_HEADER_TABLE_SIZE. If it is below the default, the dynamic table is not used any more.
   */
  limit(bytes: number): void {
    if (bytes >= TABLE_BYTES || !this.#hasTable) return;
    this.#hasTable = false;
    this.#mustSendSize = true;
  }

  /** Encodes the response headers. */
  start(fields: Fields): Buffer {
    if (fields.length > 0) return this.#block(SUCCESS, field(CONTENT_TYPE), ...fields.map((each) => field(each)));
    if (this.#contentType > 0 && this.#hasTable) return STARTS[this.#indexedCount - this.#contentType] as Buffer;
    if (this.#hasTable) this.#contentType = ++this.#indexedCount;
    return this.#block(SUCCESS, field(CONTENT_TYPE, this.#hasTable));
  }

  /**
   * Encodes the trailers. If `isFirst`, no headers were sent, so this is a trailers-only response that includes them.
   */
  end(status: CallStatus, isFirst: boolean): Buffer {
    const { code, message, fields } = status;
    if (code === 0 && fields === undefined && !isFirst) return this.#endOk();
    const parts = [field(['grpc-status', String(code)])];
    if (message !== '') parts.push(field(['grpc-message', percentEncoded(message)]));
    for (const each of fields ?? []) parts.push(field(each));
    return isFirst ? this.#block(SUCCESS, field(CONTENT_TYPE), ...parts) : this.#block(...parts);
  }

  /** Encodes exactly these fields, for a plain HTTP response or an outgoing request. */
  literal(fields: Fields): Buffer {
    return this.#block(...fields.map((each) => field(each)));
  }

  #endOk(): Buffer {
    if (this.#statusOk > 0 && this.#hasTable) return ENDS[this.#indexedCount - this.#statusOk] as Buffer;
    if (this.#hasTable) this.#statusOk = ++this.#indexedCount;
    return this.#block(field(STATUS_OK, this.#hasTable));
  }

  /** Joins Latin-1 strings, in which each character is one byte, into a header block. */
  #block(...parts: readonly string[]): Buffer {
    const size = this.#mustSendSize ? NO_TABLE : '';
    this.#mustSendSize = false;
    return Buffer.from(size + parts.join(''), 'latin1');
  }
}

/** Encodes a literal field (RFC 7541, section 6.2). If `isIndexed`, the peer adds it to its dynamic table. */
function field([name, value]: readonly [string, string], isIndexed = false): string {
  return (isIndexed ? '\x40' : '\0') + integer(name.length) + name + integer(value.length) + value;
}

/** Encodes an integer with a 7-bit prefix (RFC 7541, section 5.1). */
function integer(value: number): string {
  if (value < 0x7f) return String.fromCharCode(value);
  const out = [0x7f];
  let rest = value - 0x7f;
  for (; rest >= 0x80; rest >>= 7) out.push((rest & 0x7f) | 0x80);
  return String.fromCharCode(...out, rest);
}

/**
 * Encodes and truncates a `grpc-message`. Everything except printable ASCII, and the percent sign itself, is
 * percent-encoded as UTF-8.
 */
function percentEncoded(message: string): string {
  const encoded = message
    .slice(0, MESSAGE_BYTES_MAX)
    .toWellFormed()
    .replaceAll(/[^ -$&-~]+/g, (run) => encodeURIComponent(run));
  let end = MESSAGE_BYTES_MAX;
  // Do not cut inside a `%XX` escape, or between the bytes of one UTF-8 character.
  while (encoded[end - 1] === '%' || encoded[end - 2] === '%' || /^%[89AB]/.test(encoded.slice(end, end + 2))) end--;
  // Receivers drop a field whose value begins or ends with a space (RFC 9113, section 8.2.1).
  return encoded.slice(0, end).trim();
}
