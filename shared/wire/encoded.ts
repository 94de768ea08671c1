/** Encoding for what is sent with every call. A new writer for each message would add half or more to the time for a small one: under a microsecond. */
import { BinaryWriter } from '@bufbuild/protobuf/wire';

/** The part of a generated message that is used here. */
interface Encoder<T> {
  encode(message: T, writer: BinaryWriter): BinaryWriter;
}

/** A writer keeps the buffer of its longest message, so it is not used again after one above this size. */
const KEPT_BYTES_MAX = 64 * 1024;

let idle: BinaryWriter | undefined;

/** The bytes of a message, in memory of their own. */
export function encoded<T>(type: Encoder<T>, message: T): Uint8Array {
  const writer = idle ?? new BinaryWriter();
  // If the message cannot be encoded, the writer holds a part of it.
  idle = undefined;
  const bytes = type.encode(message, writer).finish();
  if (bytes.length <= KEPT_BYTES_MAX) idle = writer;
  return bytes;
}

/** The same method, whose answers are `encoded`. */
export function withSharedWriter<M extends { readonly responseSerialize: (message: T) => Buffer }, T>(
  method: M,
  answer: Encoder<T>,
): M {
  return { ...method, responseSerialize: (message: T) => Buffer.from(encoded(answer, message)) };
}

interface Answering<T> {
  readonly responseSerialize: (message: T) => Buffer;
  readonly responseDeserialize: (bytes: Buffer) => T;
}

/** The same method, whose answers may be encoded already. */
export function orEncoded<M extends object, T>(
  method: M & Answering<T>,
): Omit<M, keyof Answering<T>> & Answering<T | Buffer> {
  return {
    ...method,
    responseSerialize: (answer: T | Buffer) => (Buffer.isBuffer(answer) ? answer : method.responseSerialize(answer)),
  };
}

/** The same method, for an answer that many calls share and nobody changes: it is encoded for the first of them only. */
export function withSharedAnswers<M extends { readonly responseSerialize: (message: never) => Buffer }>(method: M): M {
  const known = new WeakMap<object, Buffer>();
  const responseSerialize = (message: object): Buffer => {
    const bytes = known.get(message) ?? method.responseSerialize(message as never);
    known.set(message, bytes);
    return bytes;
  };
  return { ...method, responseSerialize };
}
