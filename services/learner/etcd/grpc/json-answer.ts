/**
 * Converts a protobuf response to JSON as etcd's gateway does: fields have their names from the .proto files, and
 * 64-bit numbers are strings.
 *
 * It converts directly from bytes to bytes. With `decode`, `toJSON` and `JSON.stringify`, the heap would hold three
 * more copies of a large response.
 */
import { ScalarType } from '@bufbuild/protobuf';
import type { DescField, DescMessage } from '@bufbuild/protobuf';
import { BinaryReader } from '@bufbuild/protobuf/wire';

/** The size of each output buffer of a long response. */
const PIECE_BYTES = 64 * 1024;

/** A field's descriptor, with the JSON text that goes before its first value and after its last. */
interface Field {
  readonly about: DescField;
  readonly opening: string;
  readonly closing: string;
}

/** A cache of each message type's fields, indexed by field number. */
const known = new Map<DescMessage, readonly (Field | undefined)[]>();

/**
 * Converts an encoded message to JSON buffers. `bytes` must come from the generated encoder, which omits default values
 * and keeps a list's items adjacent.
 */
export function encodeAsJson(message: DescMessage, bytes: Uint8Array): Buffer[] {
  const to = new Pieces(Math.min(PIECE_BYTES, 256 + 3 * bytes.length));
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  writeMessage(message, buffer, new BinaryReader(bytes), bytes.length, to);
  return to.done();
}

function writeMessage(message: DescMessage, bytes: Buffer, reader: BinaryReader, end: number, to: Pieces): void {
  const fields = fieldsOf(message);
  let last: Field | undefined;
  to.ascii('{');
  while (reader.pos < end) {
    const number = reader.uint32() >>> 3;
    const field = fields[number];
    if (field === undefined) throw new Error(`${message.name} has no field ${number}`);
    if (last !== undefined) to.ascii(field === last ? '' : last.closing).ascii(',');
    if (field !== last) to.ascii(field.opening);
    last = field;
    const { about } = field;
    if (about.message !== undefined) {
      const length = reader.uint32();
      writeMessage(about.message, bytes, reader, reader.pos + length, to);
    } else writeValue(about, bytes, reader, to);
  }
  to.ascii(last?.closing ?? '').ascii('}');
}

function fieldsOf(message: DescMessage): readonly (Field | undefined)[] {
  const found = known.get(message);
  if (found !== undefined) return found;
  const fields: Field[] = [];
  for (const about of message.fields) {
    const isList = about.fieldKind === 'list';
    fields[about.number] = { about, opening: `"${about.name}":${isList ? '[' : ''}`, closing: isList ? ']' : '' };
  }
  known.set(message, fields);
  return fields;
}

/** Writes a scalar or enum value. Only the types that occur in etcd's responses are supported. */
function writeValue(field: DescField, bytes: Buffer, reader: BinaryReader, to: Pieces): Pieces {
  const { scalar } = field;
  if (scalar === ScalarType.BYTES) {
    const length = reader.uint32();
    reader.pos += length;
    return to
      .ascii('"')
      .base64(bytes, reader.pos - length, reader.pos)
      .ascii('"');
  }
  if (scalar === ScalarType.INT64) return to.ascii('"').ascii(String(reader.int64())).ascii('"');
  if (scalar === ScalarType.UINT64) return to.ascii('"').ascii(String(reader.uint64())).ascii('"');
  if (scalar === ScalarType.UINT32) return to.ascii(String(reader.uint32()));
  if (scalar === ScalarType.BOOL) return to.ascii(String(reader.bool()));
  if (scalar === ScalarType.STRING) return to.text(JSON.stringify(reader.string()));
  if (field.enum === undefined) throw new Error(`${field.name} has a type that no answer had so far`);
  // Fall back to the number if the enum has no such value: a client can store any number as a permission's type.
  const number = reader.int32();
  return to.text(JSON.stringify(field.enum.value[number]?.name ?? number));
}

/** Collects output text directly in buffers, outside the JavaScript heap. */
class Pieces {
  readonly #full: Buffer[] = [];
  #piece: Buffer;
  #at = 0;

  constructor(firstBytes: number) {
    this.#piece = Buffer.allocUnsafe(firstBytes);
  }

  /** Appends a short ASCII string, one character at a time. */
  ascii(text: string): this {
    const piece = this.#roomFor(text.length);
    for (let i = 0; i < text.length; i++) piece[this.#at++] = text.charCodeAt(i);
    return this;
  }

  text(text: string): this {
    const piece = this.#roomFor(Buffer.byteLength(text));
    this.#at += piece.write(text, this.#at);
    return this;
  }

  base64(bytes: Buffer, from: number, below: number): this {
    const piece = this.#roomFor(4 * Math.ceil((below - from) / 3));
    this.#at += piece.write(bytes.toString('base64', from, below), this.#at, 'latin1');
    return this;
  }

  done(): Buffer[] {
    return [...this.#full, this.#piece.subarray(0, this.#at)];
  }

  #roomFor(bytes: number): Buffer {
    if (this.#at + bytes <= this.#piece.length) return this.#piece;
    this.#full.push(this.#piece.subarray(0, this.#at));
    this.#at = 0;
    return (this.#piece = Buffer.allocUnsafe(Math.max(PIECE_BYTES, bytes)));
  }
}
