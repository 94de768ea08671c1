/** What the server needs to know of generated code: the definitions of methods, and the types that follow from them. */
import type { ServiceDefinition } from '@grpc/grpc-js';
import { messageOf, SynodError } from '../base/errors.ts';
import type { BidiHandler, ServerStreamHandler, UnaryHandler } from '../wire/calls.ts';

/** A method as generators describe it. The serializers decide whether messages travel decoded or as raw bytes. */
export interface Method<Req, Res> {
  readonly path: string;
  readonly requestStream: boolean;
  readonly responseStream: boolean;
  readonly requestSerialize: (value: Req) => Buffer;
  readonly requestDeserialize: (bytes: Buffer) => Req;
  readonly responseSerialize: (value: Res) => Buffer;
  readonly responseDeserialize: (bytes: Buffer) => Res;
}

type RequestOf<M> = M extends { readonly requestDeserialize: (bytes: Buffer) => infer Req } ? Req : never;
type ResponseOf<M> = M extends { readonly responseDeserialize: (bytes: Buffer) => infer Res } ? Res : never;

/** One handler for every method of a service; a method that takes a stream and answers once is not used in Synod. */
export type Handlers<S> = {
  readonly [K in keyof S]: S[K] extends { readonly requestStream: false; readonly responseStream: false }
    ? UnaryHandler<RequestOf<S[K]>, ResponseOf<S[K]>>
    : S[K] extends { readonly requestStream: false; readonly responseStream: true }
      ? ServerStreamHandler<RequestOf<S[K]>, ResponseOf<S[K]>>
      : S[K] extends { readonly requestStream: true; readonly responseStream: true }
        ? BidiHandler<RequestOf<S[K]>, ResponseOf<S[K]>>
        : never;
};

/** A service with its handlers, its message types forgotten, as `serve` takes it. */
export interface ServedService {
  readonly definition: ServiceDefinition;
  readonly handlers: Readonly<Record<string, unknown>>;
}

/** Pairs a generated service with its handlers; the compiler checks each of them. */
export function service<S>(definition: S, handlers: Handlers<S>): ServedService {
  return { definition: definition as ServiceDefinition, handlers };
}

/** A request of gRPC's own services names a service, a file or a symbol. */
const SHORT_BYTES_MAX = 1_024;

/** For gRPC's own services, whose clients need no credential. As with `served`, a request that cannot be read becomes an error. */
export function withShortRequests(definition: ServiceDefinition): ServiceDefinition {
  return Object.fromEntries(
    Object.entries(definition).map(([name, method]) => {
      const requestDeserialize = (bytes: Buffer): unknown => {
        try {
          if (bytes.length <= SHORT_BYTES_MAX) return method.requestDeserialize(bytes);
          throw new Error(`it has ${bytes.length} bytes; the limit is ${SHORT_BYTES_MAX}`);
        } catch (error) {
          return new SynodError('INVALID_ARGUMENT', `the request cannot be read: ${messageOf(error)}`);
        }
      };
      return [name, { ...method, requestDeserialize }];
    }),
  );
}
