/**
 * The types that connect generated gRPC code to the server: method definitions, and the handler types derived from
 * them.
 */
import type { ServiceDefinition } from '@grpc/grpc-js';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import type { BidiHandler, ServerStreamHandler, UnaryHandler } from '#shared/wire/calls.ts';

/**
 * A method definition as the code generator emits it. Its serializers decide whether handlers see decoded messages or
 * raw bytes.
 */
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

/** One handler for each method of a service. Client-streaming methods are not supported, because Synod has none. */
export type Handlers<S> = {
  readonly [K in keyof S]: S[K] extends { readonly requestStream: false; readonly responseStream: false }
    ? UnaryHandler<RequestOf<S[K]>, ResponseOf<S[K]>>
    : S[K] extends { readonly requestStream: false; readonly responseStream: true }
      ? ServerStreamHandler<RequestOf<S[K]>, ResponseOf<S[K]>>
      : S[K] extends { readonly requestStream: true; readonly responseStream: true }
        ? BidiHandler<RequestOf<S[K]>, ResponseOf<S[K]>>
        : never;
};

/** A service and its handlers with the message types erased, in the form that `serve` takes. */
export interface ServedService {
  readonly definition: ServiceDefinition;
  readonly handlers: Readonly<Record<string, unknown>>;
}

/** Pairs a generated service with its handlers; the compiler checks each of them. */
export function service<S>(definition: S, handlers: Handlers<S>): ServedService {
  return { definition: definition as ServiceDefinition, handlers };
}

/** The size limit for health and reflection requests, which contain only the name of a service, file or symbol. */
const SHORT_BYTES_MAX = 1_024;

/**
 * Limits the request size of the health and reflection services, which need no credentials. As with `served`, an
 * undecodable request is returned as a SynodError.
 */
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
