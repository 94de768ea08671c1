/**
 * Cheaper protobuf encoding for messages on the hot path. Allocating a writer costs under a microsecond, but that adds
 * half or more to the time for a small message, so one writer is reused.
 */
import { BinaryWriter } from '@bufbuild/protobuf/wire';

/** The part of a generated message that is used here. */
interface Encoder<T> {
  encode(message: T, writer: BinaryWriter): BinaryWriter;
}

/** A writer retains a buffer as large as its longest message, so it is discarded after a message above this size. */
const REUSE_BYTES_MAX = 64 * 1024;

let idle: BinaryWriter | undefined;

/** Encodes a message with the shared writer. The result does not share memory with the writer. */
export function encoded<T>(type: Encoder<T>, message: T): Uint8Array {
  const writer = idle ?? new BinaryWriter();
  // Take the writer out of the pool first. If encoding throws, it holds a partial message and must not be reused.
  idle = undefined;
  const bytes = type.encode(message, writer).finish();
  if (bytes.length <= REUSE_BYTES_MAX) idle = writer;
  return bytes;
}

/** Returns the method definition, changed to encode its responses with the shared writer. */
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

/** Returns the method definition, changed so that a handler may also return a response that is already encoded. */
export function orEncoded<M extends object, T>(
  method: M & Answering<T>,
): Omit<M, keyof Answering<T>> & Answering<T | Buffer> {
  return {
    ...method,
    responseSerialize: (answer: T | Buffer) => (Buffer.isBuffer(answer) ? answer : method.responseSerialize(answer)),
  };
}

/**
 * Returns the method definition, changed to cache each response object's encoding. Use it when many calls return the
 * same immutable object.
 */
export function withSharedAnswers<M extends { readonly responseSerialize: (message: never) => Buffer }>(method: M): M {
  const known = new WeakMap<object, Buffer>();
  const responseSerialize = (message: object): Buffer => {
    const bytes = known.get(message) ?? method.responseSerialize(message as never);
    known.set(message, bytes);
    return bytes;
  };
  return { ...method, responseSerialize };
}
