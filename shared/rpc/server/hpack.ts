/** Reads the header blocks of one connection (HPACK, RFC 7541). */
import { CODE, ConnectionError } from './frames.ts';
import { Field, RequestHeaders } from './headers.ts';
import type { HeaderLimits } from './headers.ts';
import { decodeHuffman } from './huffman.ts';
import { STATIC_FIELDS } from './tables.ts';

const STATIC = STATIC_FIELDS.map(([name, value]) => new Field(name, value));
/** What the peer may keep in its table: the default of the protocol, which this server does not change. */
const TABLE_BYTES_MAX = 4_096;
/** Bits of an integer that may follow its first byte: more than any length or index here needs. */
const INTEGER_BITS_MAX = 28;

/** How the first byte of a field says what follows (section 6). */
const INDEXED = 0x80;
const LITERAL_KEPT = 0x40;
const TABLE_SIZE = 0x20;

const NOTHING = Buffer.alloc(0);

const fail = (why: string): never => {
  throw new ConnectionError(CODE.compression, `a header block ${why}`);
};

export class HeaderDecoder {
  readonly #limits: HeaderLimits;
  /** The fields that the peer refers to, the newest last. Those before `#oldest` were dropped. */
  #table: (Field | undefined)[] = [];
  #oldest = 0;
  #tableBytes = 0;
  #tableBytesMax = TABLE_BYTES_MAX;
  #block: Buffer = NOTHING;
  #at = 0;
  #end = 0;

  constructor(limits: HeaderLimits) {
    this.#limits = limits;
  }

  /**
   * Reads a block. Each one must be read, in order, whatever becomes of its request: it changes the table for those after it. Throws a
   * ConnectionError, after which the connection must end.
   */
  decode(block: Buffer, from: number, to: number): RequestHeaders {
    this.#block = block;
    this.#at = from;
    this.#end = to;
    const headers = new RequestHeaders(this.#limits);
    while (this.#at < to) {
      const first = block[this.#at] as number;
      if (first >= INDEXED) headers.add(this.#indexed(this.#integer(0x7f)));
      else if (first >= LITERAL_KEPT) headers.add(this.#keep(this.#literal(0x3f)));
      else if (first < TABLE_SIZE) headers.add(this.#literal(0x0f));
      else if (headers.isEmpty) this.#resize(this.#integer(0x1f));
      else fail('changes the size of the table after its first field');
    }
    // It is a view of everything that came with it.
    this.#block = NOTHING;
    return headers;
  }

  #indexed(index: number): Field {
    if (index <= STATIC.length) return STATIC[index - 1] ?? fail('has index 0');
    const at = this.#table.length - (index - STATIC.length);
    return this.#table[at] ?? fail(`has index ${index}, which the table does not have`);
  }

  /** `mask`: the bits of the first byte that belong to the index of the name. */
  #literal(mask: number): Field {
    const index = this.#integer(mask);
    if (index === 0) return new Field(this.#text(), this.#text());
    const { name, nameKind } = this.#indexed(index);
    return new Field(name, this.#text(), nameKind);
  }

  /** An integer (section 5.1). `mask`: the bits of its first byte. */
  #integer(mask: number): number {
    let value = (this.#block[this.#at++] as number) & mask;
    if (value < mask) return value;
    for (let shift = 0; shift < INTEGER_BITS_MAX; shift += 7) {
      if (this.#at >= this.#end) return fail('ends within a number');
      const byte = this.#block[this.#at++] as number;
      value += (byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    return fail('has a number that is too large');
  }

  #text(): string {
    if (this.#at >= this.#end) return fail('ends before a text');
    const isHuffman = (this.#block[this.#at] as number) >= 0x80;
    const length = this.#integer(0x7f);
    const from = this.#at;
    this.#at += length;
    if (this.#at > this.#end) return fail('ends within a text');
    if (!isHuffman) return this.#block.toString('latin1', from, this.#at);
    return decodeHuffman(this.#block, from, this.#at) ?? fail('has a text that is no valid Huffman code');
  }

  #keep(field: Field): Field {
    this.#table.push(field);
    this.#tableBytes += field.bytes;
    this.#drop();
    return field;
  }

  #resize(bytesMax: number): void {
    if (bytesMax > TABLE_BYTES_MAX) fail(`wants a table of ${bytesMax} bytes; ${TABLE_BYTES_MAX} are allowed`);
    this.#tableBytesMax = bytesMax;
    this.#drop();
  }

  #drop(): void {
    while (this.#tableBytes > this.#tableBytesMax) {
      this.#tableBytes -= this.#table[this.#oldest]?.bytes ?? 0;
      this.#table[this.#oldest++] = undefined;
    }
    if (this.#oldest < 64 || this.#oldest * 2 < this.#table.length) return;
    this.#table = this.#table.slice(this.#oldest);
    this.#oldest = 0;
  }
}
