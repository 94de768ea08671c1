/** Reads the header blocks of one connection (HPACK, RFC 7541). */
import { CODE, ConnectionError } from './frames.ts';
import { Field, RequestHeaders } from './headers.ts';
import type { HeaderLimits } from './headers.ts';
import { decodeHuffman } from './huffman.ts';
import { STATIC_FIELDS } from './tables.ts';

const STATIC = STATIC_FIELDS.map(([name, value]) => new Field(name, value));
/** The size limit of the dynamic table. It is the protocol's default, which this server never changes. */
const TABLE_BYTES_MAX = 4_096;
/** Maximum bits of an integer after its first byte. This is more than any valid length or index needs. */
const INTEGER_BITS_MAX = 28;

/** The bit patterns in a field's first byte that select its representation (RFC 7541, section 6). */
const INDEXED = 0x80;
const LITERAL_INDEXED = 0x40;
const TABLE_SIZE = 0x20;

const NOTHING = Buffer.alloc(0);

const fail = (why: string): never => {
  throw new ConnectionError(CODE.compression, `a header block ${why}`);
};

export class HeaderDecoder {
  readonly #limits: HeaderLimits;
  /** The dynamic table, with the newest field last. Entries before `#oldest` have been evicted. */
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
   * Decodes a header block. Every block must be decoded, in order, even if its request is refused, because it changes
   * the dynamic table. Throws a ConnectionError, after which the connection must be closed.
   */
  decode(block: Buffer, from: number, to: number): RequestHeaders {
    this.#block = block;
    this.#at = from;
    this.#end = to;
    const headers = new RequestHeaders(this.#limits);
    while (this.#at < to) {
      const first = block[this.#at] as number;
      if (first >= INDEXED) headers.add(this.#indexed(this.#integer(0x7f)));
      else if (first >= LITERAL_INDEXED) headers.add(this.#addToTable(this.#literal(0x3f)));
      else if (first < TABLE_SIZE) headers.add(this.#literal(0x0f));
      else if (headers.isEmpty) this.#resize(this.#integer(0x1f));
      else fail('changes the size of the table after its first field');
    }
    // Drop the reference, because the block is a view of the whole read buffer.
    this.#block = NOTHING;
    return headers;
  }

  #indexed(index: number): Field {
    if (index <= STATIC.length) return STATIC[index - 1] ?? fail('has index 0');
    const at = this.#table.length - (index - STATIC.length);
    return this.#table[at] ?? fail(`has index ${index}, which the table does not have`);
  }

  /** Decodes a literal field. `mask` selects the bits of the first byte that hold the index of the name. */
  #literal(mask: number): Field {
    const index = this.#integer(mask);
    if (index === 0) return new Field(this.#text(), this.#text());
    const { name, nameKind } = this.#indexed(index);
    return new Field(name, this.#text(), nameKind);
  }

  /** Decodes an integer (RFC 7541, section 5.1). `mask` selects its bits in the first byte. */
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

  #addToTable(field: Field): Field {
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
