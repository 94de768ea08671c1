/**
 * How services encode and decode their messages.
 *
 * The messages of busy streams stay bytes: what is sent has been encoded before, possibly for several receivers, and what arrives is a
 * Buffer for the codec. gRPC's own encoding would run once for every acceptor.
 *
 * Requests of the other methods are decoded as generated, but without exceptions: gRPC would turn one into INTERNAL without a reason, but
 * the caller needs INVALID_ARGUMENT and the cause (R15).
 */
import { messageOf, SynodError } from '../base/errors.ts';
import { PARTS_MAX, decodeCounting, decodeLimited } from './parts.ts';

/** The memory that one part of a request may come to, and how many are not worth a note. */
const PART_BYTES = 200;
const FEW_PARTS = 32;
/** A text is a copy on the heap, and one character beyond Latin-1 makes all of them take two bytes. */
const CHARACTER_BYTES = 2;

const decodedBytes = new WeakMap<object, number>();

/** About how much memory the fields of a request take, beyond its bytes. */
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

/** The same method with messages as bytes. */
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
 * A service as a server registers it: the named methods raw, the others as generated. If a request cannot be decoded, the handler gets a
 * SynodError INVALID_ARGUMENT instead; the wrapper of the handlers throws it.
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
  // A part takes at least one byte.
  if (bytes.length <= FEW_PARTS) return method.requestDeserialize(bytes);
  const { message, parts, characters } = decodeCounting(method.requestDeserialize, bytes, PARTS_MAX.request);
  const held = parts * PART_BYTES + characters * CHARACTER_BYTES;
  if (held > FEW_PARTS * PART_BYTES) decodedBytes.set(message as object, held);
  return message;
}

/** These answers hold the history of configurations. Requests carry it too, so their lower limit is enough. */
const WITH_HISTORY = /^\/synod\.v1\.ConfigurationService\/(Get|Exchange)$/;

/** How a caller decodes the answers of a method: with a limit on their parts. A store's answers have none, since their size is the caller's choice. */
export function answerDecoder<Res>(method: {
  readonly path: string;
  readonly responseDeserialize: (bytes: Buffer) => Res;
}): (bytes: Buffer) => Res {
  const { path, responseDeserialize: decode } = method;
  if (decode === same || !path.startsWith('/synod.')) return decode;
  return (bytes) => decodeLimited(decode, bytes, WITH_HISTORY.test(path) ? PARTS_MAX.request : PARTS_MAX.bulk);
}

/** Translates the messages of the generated decoder: usually the cause is a negative slot, not a large one. */
function reason(error: unknown): string {
  const message = messageOf(error);
  return message.startsWith('Value is larger') ? 'a number is negative or not below 2^53' : message;
}

/** A request with the bytes from which it was decoded. One that came as JSON has none. */
export type WithBytes<Request> = Request & { bytes?: Uint8Array };

/** The same method, whose requests keep their bytes. */
export function keepingBytes<M extends object, Request extends object>(
  method: M & { readonly requestDeserialize: (bytes: Buffer) => Request },
): Omit<M, 'requestDeserialize'> & {
  readonly requestDeserialize: (bytes: Buffer) => WithBytes<Request>;
  readonly keepsBytes: true;
} {
  return { ...method, keepsBytes: true };
}

/** In the place of an encoder or a decoder: the message stays bytes. */
export function same(frame: Buffer): Buffer {
  return frame;
}
