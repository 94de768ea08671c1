/**
 * Writes the bytes of an answer as JSON, as etcd's gateway does: fields have the names of the .proto files, and 64-bit numbers are text.
 *
 * It goes from bytes to bytes. With `decode`, `toJSON` and `JSON.stringify`, the heap would hold three more copies of a large answer.
 */
import { ScalarType } from '@bufbuild/protobuf';
import type { DescField, DescMessage } from '@bufbuild/protobuf';
import { BinaryReader } from '@bufbuild/protobuf/wire';

/** So much text is gathered before it leaves the heap. */
const PIECE_LENGTH = 16 * 1024;

type Write = (text: string) => void;

/** `bytes` must be as the generated code encodes them: without default values, and with the items of a list side by side. */
export function jsonOf(message: DescMessage, bytes: Uint8Array): Buffer[] {
  const pieces: Buffer[] = [];
  let gathered = '';
  writeMessage(message, new BinaryReader(bytes), bytes.length, (text) => {
    gathered += text;
    if (gathered.length < PIECE_LENGTH) return;
    pieces.push(Buffer.from(gathered));
    gathered = '';
  });
  return [...pieces, Buffer.from(gathered)];
}

function writeMessage(message: DescMessage, reader: BinaryReader, end: number, write: Write): void {
  let last: DescField | undefined;
  while (reader.pos < end) {
    const [number] = reader.tag();
    const field = message.fields.find((each) => each.number === number);
    if (field === undefined) throw new Error(`${message.name} has no field ${number}`);
    if (field === last) write(',');
    else write(`${last === undefined ? '{' : `${closing(last)},`}"${field.name}":${isList(field) ? '[' : ''}`);
    last = field;
    if (field.message === undefined) write(valueOf(field, reader));
    else {
      const length = reader.uint32();
      writeMessage(field.message, reader, reader.pos + length, write);
    }
  }
  write(last === undefined ? '{}' : `${closing(last)}}`);
}

function isList({ fieldKind }: DescField): boolean {
  return fieldKind === 'list';
}

function closing(field: DescField): string {
  return isList(field) ? ']' : '';
}

/** For the types that etcd's answers have. */
function valueOf(field: DescField, reader: BinaryReader): string {
  if (field.enum !== undefined) {
    // A client can store any number as the type of a permission.
    const number = reader.int32();
    return JSON.stringify(field.enum.value[number]?.name ?? number);
  }
  if (field.scalar === ScalarType.INT64) return `"${reader.int64()}"`;
  if (field.scalar === ScalarType.UINT64) return `"${reader.uint64()}"`;
  if (field.scalar === ScalarType.UINT32) return String(reader.uint32());
  if (field.scalar === ScalarType.BOOL) return String(reader.bool());
  if (field.scalar === ScalarType.STRING) return JSON.stringify(reader.string());
  if (field.scalar !== ScalarType.BYTES) throw new Error(`${field.name} has a type that no answer had so far`);
  const { buffer, byteOffset, length } = reader.bytes();
  return `"${Buffer.from(buffer, byteOffset, length).toString('base64')}"`;
}
