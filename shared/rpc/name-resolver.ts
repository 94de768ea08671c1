/** Host names for the channels of grpc-js. Its own resolver starts a lookup for each channel, and drops the answer with the channel. */
import { isIP } from 'node:net';
import { Metadata, experimental, status } from '@grpc/grpc-js';
import { FAILED } from './call-error.ts';
import { lookUp } from './names.ts';

const SCHEME = 'synod-name';
/** From one lookup of a channel to its next. After failures it begins with the least and doubles. Milliseconds. */
const PAUSE_MS_MIN = 100;
const PAUSE_MS_MAX = 1_000;

/** What a channel to HOST:PORT is opened with. Also for IP addresses: grpc-js gives those to a channel that was just closed, which then dials for ever. */
export function targetOf(address: string): string {
  const { host, port } = experimental.splitHostPort(address) ?? {};
  return host === undefined || port === undefined ? address : `${SCHEME}:${address}`;
}

class NameResolver implements experimental.Resolver {
  readonly #address: string;
  readonly #listener: experimental.ResolverListener;
  /** Cancels the lookup that is planned or under way, as far as this channel goes. */
  #cancel: (() => void) | undefined;
  #notBefore = 0;
  #failures = 0;

  constructor(target: experimental.GrpcUri, listener: experimental.ResolverListener) {
    this.#address = target.path;
    this.#listener = listener;
  }

  /** TLS takes the server's name from this. */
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

  /** A channel that was idle goes on with the same resolver afterwards. */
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
