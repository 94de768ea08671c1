/** Keeps a client from a cluster that was made anew under the same id: its watches and subscriptions would skip values there. */
import { InterceptingCall, Metadata } from '@grpc/grpc-js';
import type { Interceptor } from '@grpc/grpc-js';
import { ORIGIN_HEADER, ORIGIN_SEEN_HEADER, ORIGIN_UNKNOWN } from '../wire/status.ts';

/**
 * The first origin that a client has met, at its logs or at its store. These may be of two clusters, so each side still asks for its own. But
 * under one id, both must have the same.
 */
export interface SeenOrigin {
  origin?: string;
}

/**
 * Asks for the origin until one has come with a message, or with the headers of a stream, which may stay idle. It names it from then on. etcd
 * ignores both.
 */
export class FirstOrigin {
  readonly #cluster: () => string;
  readonly #seen: SeenOrigin;
  #origin = ORIGIN_UNKNOWN;

  /** `cluster`: the id that the client names; empty while it names none. */
  constructor(seen: SeenOrigin = {}, cluster = (): string => '') {
    this.#seen = seen;
    this.#cluster = cluster;
  }

  /** The headers for a call. */
  readonly headers = (): Metadata => {
    const headers = new Metadata();
    headers.set(ORIGIN_HEADER, this.#origin);
    if (this.#origin === ORIGIN_UNKNOWN && this.#seen.origin !== undefined)
      headers.set(ORIGIN_SEEN_HEADER, this.#seen.origin);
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
    if (cluster !== '' && !told.startsWith(`${cluster}/`)) return;
    this.#origin = told;
    this.#seen.origin ??= told;
  }
}
