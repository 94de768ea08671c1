/**
 * Adapts generated gRPC method definitions, to control how their messages are encoded and decoded.
 *
 * Busy streams use "raw" methods, whose messages stay bytes. The sender can then encode a frame once for all acceptors,
 * where gRPC would encode it once for each.
 *
 * Other methods use the generated decoder, but a malformed request yields an error object instead of an exception. gRPC
 * would turn an exception into a bare INTERNAL, whereas the caller needs INVALID_ARGUMENT and the cause (R15).
 */
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { PARTS_MAX, decodeCounting, decodeLimited } from './parts.ts';

/**
 * `PART_BYTES` is the most heap that one decoded part of a request (see parts.ts) is expected to take. Requests of up
 * to `FEW_PARTS` are too small to account for.
 */
const PART_BYTES = 200;
const FEW_PARTS = 32;
/**
 * Heap bytes per character of a decoded string. One character beyond Latin-1 makes V8 use two bytes for all of them.
 */
const CHARACTER_BYTES = 2;

const decodedBytes = new WeakMap<object, number>();

/** Returns the estimated heap size of a decoded request, in addition to its encoded bytes; 0 for a small one. */
export function decodedBytesOf(request: unknown): number {
  return decodedBytes.get(request as object) ?? 0;
}

/** The parts of a generated method definition that are used here. */
interface Method {
  readonly path: string;
  readonly requestStream: boolean;
  readonly responseStream: boolean;
  readonly requestDeserialize: (bytes: Buffer) => unknown;
  readonly keepsBytes?: true;
}

/** A method definition in the form of @grpc/grpc-js, for clients (`make…Request`) and for servers. */
export interface RawMethod {
  readonly path: string;
  readonly requestStream: boolean;
  readonly responseStream: boolean;
  readonly requestSerialize: (frame: Buffer) => Buffer;
  readonly requestDeserialize: (frame: Buffer) => Buffer;
  readonly responseSerialize: (frame: Buffer) => Buffer;
  readonly responseDeserialize: (frame: Buffer) => Buffer;
}

/** Returns a method definition whose requests and responses stay bytes. */
export function raw(method: Pick<Method, 'path' | 'requestStream' | 'responseStream'>): RawMethod {
  const { path, requestStream, responseStream } = method;
  return {
    path,
    requestStream,
    responseStream,
    requestSerialize: same,
    requestDeserialize: same,
    responseSerialize: same,
    responseDeserialize: same,
  };
}

/**
 * Prepares a generated service definition for the server, making `rawMethods` raw. For the other methods, a request
 * that cannot be decoded becomes a SynodError INVALID_ARGUMENT, which the wrapper around the handlers throws.
 */
export function served<S extends object, K extends keyof S = never>(
  service: S,
  rawMethods: readonly K[] = [],
): Served<S, K> {
  const methods: Record<string, unknown> = {};
  for (const [name, method] of Object.entries(service) as [string, Method][])
    methods[name] = (rawMethods as readonly string[]).includes(name) ? raw(method) : tolerant(method);
  return methods as unknown as Served<S, K>;
}

export type Served<S, K extends keyof S> = { readonly [N in keyof S]: N extends K ? RawMethod : S[N] };

function tolerant(method: Method): Method {
  return {
    ...method,
    requestDeserialize: (bytes) => {
      try {
        const request = decodeRequest(method, bytes);
        if (method.keepsBytes === true) (request as WithBytes<object>).bytes = bytes;
        return request;
      } catch (error) {
        return new SynodError(
          'INVALID_ARGUMENT',
          `the request of ${method.path} cannot be read: ${reason(error)}`,
          'none',
          error,
        );
      }
    },
  };
}

function decodeRequest(method: Method, bytes: Buffer): unknown {
  // A request this short cannot have more than `FEW_PARTS` parts, so skip the counting.
  if (bytes.length <= FEW_PARTS) return method.requestDeserialize(bytes);
  const { message, parts, characters } = decodeCounting(method.requestDeserialize, bytes, PARTS_MAX.request);
  const heapBytes = parts * PART_BYTES + characters * CHARACTER_BYTES;
  if (heapBytes > FEW_PARTS * PART_BYTES) decodedBytes.set(message as object, heapBytes);
  return message;
}

/**
 * The methods whose responses contain the history of configurations. Requests carry that history too, so the lower
 * limit for requests suffices.
 */
const WITH_HISTORY = /^\/synod\.v1\.ConfigurationService\/(Get|Exchange)$/;

/**
 * Returns the client's decoder for a method's responses, with a limit on the number of their fields. Responses of etcd's API have no
 * limit, because the caller chooses their size.
 */
export function answerDecoder<Res>(method: {
  readonly path: string;
  readonly responseDeserialize: (bytes: Buffer) => Res;
}): (bytes: Buffer) => Res {
  const { path, responseDeserialize: decode } = method;
  if (decode === same || !path.startsWith('/synod.')) return decode;
  return (bytes) => decodeLimited(decode, bytes, WITH_HISTORY.test(path) ? PARTS_MAX.request : PARTS_MAX.bulk);
}

/**
 * Rewords the generated decoder's "Value is larger" error. Its usual cause is a negative slot, which the wire shows as
 * a huge number.
 */
function reason(error: unknown): string {
  const message = messageOf(error);
  return message.startsWith('Value is larger') ? 'a number is negative or not below 2^53' : message;
}

/** A decoded request together with its original bytes. A request that arrived as JSON has none. */
export type WithBytes<Request> = Request & { bytes?: Uint8Array };

/** Returns the method definition, changed so that each decoded request keeps its original bytes. */
export function keepingBytes<M extends object, Request extends object>(
  method: M & { readonly requestDeserialize: (bytes: Buffer) => Request },
): Omit<M, 'requestDeserialize'> & {
  readonly requestDeserialize: (bytes: Buffer) => WithBytes<Request>;
  readonly keepsBytes: true;
} {
  return { ...method, keepsBytes: true };
}

/** The identity function, used as the encoder and decoder of raw methods. */
export function same(frame: Buffer): Buffer {
  return frame;
}
