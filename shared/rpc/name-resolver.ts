/**
 * A grpc-js name resolver that uses the shared lookups of `names.ts`. The default resolver starts a lookup for each
 * channel, and discards the result if the channel closes first.
 */
import { isIP } from 'node:net';
import { Metadata, experimental, status } from '@grpc/grpc-js';
import { FAILED } from './call-error.ts';
import { lookUp } from './names.ts';

const SCHEME = 'synod-name';
/**
 * The bounds of the time between two lookups of a channel, in milliseconds. After a failure it starts at the minimum
 * and doubles; after a success it is the maximum.
 */
const PAUSE_MS_MIN = 100;
const PAUSE_MS_MAX = 1_000;

/**
 * Returns the grpc-js target for `HOST:PORT` that selects this resolver. IP addresses use it too, because grpc-js's own
 * resolver can deliver them to a channel that was just closed, which then redials forever.
 */
export function targetOf(address: string): string {
  const { host, port } = experimental.splitHostPort(address) ?? {};
  return host === undefined || port === undefined ? address : `${SCHEME}:${address}`;
}

class NameResolver implements experimental.Resolver {
  readonly #address: string;
  readonly #listener: experimental.ResolverListener;
  /** Cancels the scheduled lookup, or makes this channel ignore the one in progress. */
  #cancel: (() => void) | undefined;
  #notBefore = 0;
  #failures = 0;

  constructor(target: experimental.GrpcUri, listener: experimental.ResolverListener) {
    this.#address = target.path;
    this.#listener = listener;
  }

  /** grpc-js derives the TLS server name from this authority. */
  static getDefaultAuthority(target: experimental.GrpcUri): string {
    return target.path;
  }

  updateResolution(): void {
    if (this.#cancel !== undefined) return;
    const waitMs = this.#notBefore - performance.now();
    if (waitMs <= 0) return this.#resolve();
    const timer = setTimeout(this.#resolve.bind(this), waitMs).unref();
    this.#cancel = () => {
      clearTimeout(timer);
    };
  }

  /** Leaves the resolver usable, because grpc-js reuses it when an idle channel becomes active again. */
  destroy(): void {
    this.#cancel?.();
    this.#cancel = undefined;
    this.#notBefore = 0;
  }

  #resolve(): void {
    const { host = '', port = 0 } = experimental.splitHostPort(this.#address) ?? {};
    const began = performance.now();
    let isWanted = true;
    this.#cancel = () => {
      isWanted = false;
    };
    const family = isIP(host);
    void (family === 0 ? lookUp(host) : Promise.resolve([{ address: host, family }])).then((addresses) => {
      if (!isWanted) return;
      // An IP address does not change. `#cancel` stays set for it, so `updateResolution` does nothing more.
      if (family === 0) this.#cancel = undefined;
      const isFound = addresses.length > 0;
      this.#notBefore = began + (isFound ? PAUSE_MS_MAX : Math.min(PAUSE_MS_MIN * 2 ** this.#failures, PAUSE_MS_MAX));
      this.#failures = isFound ? 0 : this.#failures + 1;
      const { details } = FAILED.name(this.#address);
      const result = isFound
        ? experimental.statusOrFromValue(addresses.map(({ address }) => ({ addresses: [{ host: address, port }] })))
        : experimental.statusOrFromError<never>({ code: status.UNAVAILABLE, details, metadata: new Metadata() });
      this.#listener(result, {}, null, '');
    });
  }
}

experimental.registerResolver(SCHEME, NameResolver);
