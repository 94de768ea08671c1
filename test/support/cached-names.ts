/**
 * Replaces this process's DNS lookup with a fake that caches each answer, including "not found", until the test calls
 * `expire`.
 */
import dns from 'node:dns';
import { isIP } from 'node:net';

export class CachedNames {
  readonly #real = dns.promises.lookup;
  readonly #addresses = new Map<string, string>();
  readonly #cache = new Map<string, string | undefined>();

  constructor() {
    const lookup = (name: string): Promise<{ address: string; family: number }[]> => {
      if (isIP(name) === 0 && !this.#cache.has(name)) this.#cache.set(name, this.#addresses.get(name));
      const address = isIP(name) === 0 ? this.#cache.get(name) : name;
      if (address !== undefined) return Promise.resolve([{ address, family: isIP(address) }]);
      return Promise.reject(Object.assign(new Error(`getaddrinfo ENOTFOUND ${name}`), { code: 'ENOTFOUND' }));
    };
    dns.promises.lookup = lookup as unknown as typeof dns.promises.lookup;
  }

  /** Sets a name's real address. Lookups return it only if no earlier answer is cached. */
  set(name: string, ip: string): void {
    this.#addresses.set(name, ip);
  }

  /** Empties the cache, as happens after 30 s in most Kubernetes clusters. */
  expire(): void {
    this.#cache.clear();
  }

  restore(): void {
    dns.promises.lookup = this.#real;
  }
}
