/** Keeps a client from a cluster that was made anew under the same id: its watches and subscriptions would skip values there. */
import { InterceptingCall, Metadata } from '@grpc/grpc-js';
import type { Interceptor } from '@grpc/grpc-js';
import { ORIGIN_HEADER, ORIGIN_UNKNOWN } from '../wire/status.ts';

/**
 * Asks for the origin until one has come with a message, or with the headers of a stream, which may stay idle. It names it from then on. etcd and
 * earlier versions ignore both.
 */
export class FirstOrigin {
  readonly #cluster: () => string;
  #origin = ORIGIN_UNKNOWN;

  /** `cluster`: the id that the client names; empty while it names none. */
  constructor(cluster = (): string => '') {
    this.#cluster = cluster;
  }

  /** The headers for a call. */
  readonly headers = (): Metadata => {
    const headers = new Metadata();
    headers.set(ORIGIN_HEADER, this.#origin);
    return headers;
  };

  readonly interceptor: Interceptor = (options, nextCall) => {
    if (this.#origin !== ORIGIN_UNKNOWN) return new InterceptingCall(nextCall(options));
    let told: string | undefined;
    return new InterceptingCall(nextCall(options), {
      start: (headers, _listener, next) => {
        next(headers, {
          onReceiveMetadata: (received, pass) => {
            told = received.get(ORIGIN_HEADER)[0]?.toString();
            if (options.method_definition.responseStream) this.#take(told);
            pass(received);
          },
          onReceiveMessage: (message: unknown, pass) => {
            if (message !== null) this.#take(told);
            pass(message);
          },
        });
      },
    });
  };

  #take(told: string | undefined): void {
    if (this.#origin !== ORIGIN_UNKNOWN || told === undefined) return;
    const cluster = this.#cluster();
    if (cluster === '' || told.startsWith(`${cluster}/`)) this.#origin = told;
  }
}
