/** HTTP/2 header fields, and the parsed headers of a gRPC request. */

/** The kinds of header fields that the server treats differently. */
export const KIND = {
  metadata: 0,
  path: 1,
  method: 2,
  authority: 3,
  contentType: 4,
  timeout: 5,
  encoding: 6,
  /** A field that makes a request malformed (RFC 9113, section 8.2). */
  forbidden: 7,
  scheme: 8,
  status: 9,
} as const;
export type Kind = (typeof KIND)[keyof typeof KIND];

const KINDS: ReadonlyMap<string, Kind> = new Map<string, Kind>([
  [':path', KIND.path],
  [':method', KIND.method],
  [':scheme', KIND.scheme],
  [':status', KIND.status],
  [':authority', KIND.authority],
  ['content-type', KIND.contentType],
  ['grpc-timeout', KIND.timeout],
  ['grpc-encoding', KIND.encoding],
  ...['connection', 'transfer-encoding', 'upgrade', 'keep-alive', 'proxy-connection'].map((name): [string, Kind] => [
    name,
    KIND.forbidden,
  ]),
]);

/** A valid field name: an HTTP token without upper-case letters. */
const NAME = /^[!#$%&'*+.^_`|~0-9a-z-]+$/;

const LINE_END = /[\0\r\n]/;
const COLON = 0x3a;
const ZERO = 0x30;

export function kindOf(name: string): Kind {
  return KINDS.get(name) ?? (NAME.test(name) ? KIND.metadata : KIND.forbidden);
}

/** The overhead that is added to each field's size (RFC 7541, section 4.1). */
const FIELD_BYTES = 32;

/**
 * A parsed header field. Fields in the HPACK tables are shared between requests, so an indexed field allocates nothing.
 */
export class Field {
  readonly name: string;
  readonly value: string;
  readonly kind: Kind;
  /**
   * The kind according to the name alone. It is reused when another field takes this name from the table with a
   * different value.
   */
  readonly nameKind: Kind;
  /** Whether this is a pseudo-header such as `:path`. */
  readonly isPseudo: boolean;
  readonly bytes: number;
  /**
   * The number of comma-separated values in a `-bin` field, and otherwise 1. Each value counts towards the limit on
   * fields, because each becomes a buffer.
   */
  readonly values: number;
  /** The value of a `grpc-timeout` field in milliseconds. NaN if it is invalid or this is another field. */
  readonly timeoutMs: number;

  constructor(name: string, value: string, kind: Kind = kindOf(name)) {
    this.name = name;
    this.value = value;
    this.nameKind = kind;
    this.isPseudo = name.charCodeAt(0) === COLON;
    this.bytes = name.length + value.length + FIELD_BYTES;
    this.timeoutMs = kind === KIND.timeout ? parseTimeout(value) : NaN;
    // Skip the remaining checks for a valid timeout. It differs in every call, so this is a hot path.
    const isTime = this.timeoutMs >= 0;
    this.kind = !isTime && (LINE_END.test(value) || (name === 'te' && value !== 'trailers')) ? KIND.forbidden : kind;
    this.values = !isTime && name.endsWith('-bin') ? value.split(',').length : 1;
  }
}

const UNITS = 'HMSmun';
const UNIT_MS = [3_600_000, 60_000, 1_000, 1, 1e-3, 1e-6];
const DIGITS_MAX = 8;

function parseTimeout(value: string): number {
  const digits = value.length - 1;
  if (digits < 1 || digits > DIGITS_MAX) return NaN;
  let number = 0;
  for (let at = 0; at < digits; at++) {
    const digit = value.charCodeAt(at) - ZERO;
    if (digit < 0 || digit > 9) return NaN;
    number = 10 * number + digit;
  }
  return number * (UNIT_MS[UNITS.indexOf(value.charAt(digits))] ?? NaN);
}

export interface HeaderLimits {
  /** Maximum total size of a request's fields, counting 32 extra bytes for each (RFC 9113, section 6.5.2). */
  readonly bytesMax: number;
  readonly fieldsMax: number;
}

/** Why a request's headers are rejected: they are malformed, or they exceed the named limit. */
export type HeaderFault = 'malformed' | 'headers.max' | 'headers.size.max';

/** The header fields of a request. */
export class RequestHeaders {
  path = '';
  method = '';
  scheme = '';
  /** The `:status` field. Only responses have one; the client side parses them with this class too. */
  status = '';
  /** The address that the caller dialled. */
  authority = '';
  contentType = '';
  /** Infinity if the caller gave none. */
  timeoutMs = Infinity;
  encoding = 'identity';
  /** Why the request must be rejected. Undefined if its headers are valid. */
  fault: HeaderFault | undefined = undefined;
  /** All other fields, in the order in which they were received. */
  readonly metadata: Field[] = [];
  readonly #limits: HeaderLimits;
  #bytes = 0;
  #fields = 0;
  /** True once a regular field has been seen. A pseudo-header after that is malformed. */
  #isRegular = false;

  constructor(limits: HeaderLimits) {
    this.#limits = limits;
  }

  get isEmpty(): boolean {
    return this.#fields === 0;
  }

  get isOfGrpcJs(): boolean {
    return this.get('user-agent')?.includes('grpc-node-js') === true;
  }

  /** Returns the first value of the named field in `metadata`. */
  get(name: string): string | undefined {
    for (const field of this.metadata) if (field.name === name) return field.value;
    return undefined;
  }

  add(field: Field): void {
    this.#bytes += field.bytes + FIELD_BYTES * (field.values - 1);
    this.#fields += field.values;
    if (this.#bytes > this.#limits.bytesMax || this.#fields > this.#limits.fieldsMax) {
      this.fault ??= this.#fields > this.#limits.fieldsMax ? 'headers.max' : 'headers.size.max';
      return;
    }
    const { kind, value, isPseudo } = field;
    if (isPseudo && this.#isRegular) this.fault = 'malformed';
    if (!isPseudo) this.#isRegular = true;
    switch (kind) {
      case KIND.metadata:
        this.metadata.push(field);
        return;
      case KIND.path:
        if (this.path !== '') this.fault = 'malformed';
        this.path = value;
        return;
      case KIND.method:
        if (this.method !== '') this.fault = 'malformed';
        this.method = value;
        return;
      case KIND.scheme:
        if (this.scheme !== '') this.fault = 'malformed';
        this.scheme = value;
        return;
      case KIND.authority:
        this.authority = value;
        return;
      case KIND.contentType:
        this.contentType = value;
        return;
      case KIND.timeout:
        this.timeoutMs = field.timeoutMs;
        return;
      case KIND.encoding:
        this.encoding = value;
        return;
      case KIND.status:
        this.status = value;
        this.fault = 'malformed';
        return;
      case KIND.forbidden:
        this.fault = 'malformed';
    }
  }
}
