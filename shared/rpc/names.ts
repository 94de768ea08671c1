/**
 * Host names for channels, by the system's resolver. The resolver of grpc-js starts a lookup for each channel and drops the answer with
 * the channel. Ours are renewed within seconds: a slower lookup would never count, and lookups, which cannot be cancelled, would pile up.
 * Here a lookup belongs to the name, and serves whichever channels ask.
 */
import dns from 'node:dns';
import type { LookupAddress } from 'node:dns';
import { isIP } from 'node:net';
import { Metadata, experimental, status } from '@grpc/grpc-js';
import { tracked } from '../process/lifecycle.ts';

const SCHEME = 'synod-name';
/** An answer is kept for as long as it took, up to this: the channel that gets it may be renewed before it has connected. Milliseconds. */
const KEEP_MS_MAX = 5_000;
/** From one lookup of a channel to its next. After failures it begins with the least and doubles. Milliseconds. */
const PAUSE_MS_MIN = 100;
const PAUSE_MS_MAX = 1_000;
/** libuv gives lookups half of its threads, and the disk the rest. Names that were not found last time leave one to the other names. */
const ABSENT_AT_ONCE_MAX = Math.max(1, Math.ceil((Number(process.env['UV_THREADPOOL_SIZE']) || 4) / 2) - 1);

/** None: the name was not found. */
type Addresses = readonly LookupAddress[];

const lookups = new Map<string, { readonly answer: Promise<Addresses>; until: number }>();
const absent = new Set<string>();
const absentUnderWay = new Set<Promise<Addresses>>();

/** At most one lookup of a name is under way. Never rejects. */
export function lookUp(name: string): Promise<Addresses> {
  const known = lookups.get(name);
  if (known !== undefined && performance.now() < known.until) return known.answer;
  const began = performance.now();
  const answer = (absent.has(name) ? askInTurn(name) : ask(name)).then((addresses) => {
    const now = performance.now();
    if (addresses.length === 0) absent.add(name);
    else absent.delete(name);
    lookup.until = addresses.length === 0 ? 0 : now + Math.min(now - began, KEEP_MS_MAX);
    return addresses;
  });
  const lookup = { answer, until: Infinity };
  lookups.set(name, lookup);
  return answer;
}

function ask(name: string): Promise<Addresses> {
  return tracked(dns.promises.lookup(name, { all: true })).catch(() => []);
}

async function askInTurn(name: string): Promise<Addresses> {
  while (absentUnderWay.size >= ABSENT_AT_ONCE_MAX) await Promise.race(absentUnderWay);
  const answer: Promise<Addresses> = ask(name).finally(() => absentUnderWay.delete(answer));
  absentUnderWay.add(answer);
  return answer;
}

/** Whether a lookup of the host of HOST:PORT is under way, or took long and has just ended. */
export function isLookingUp(address: string): boolean {
  return performance.now() < (lookups.get(experimental.splitHostPort(address)?.host ?? '')?.until ?? 0);
}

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
      // In the words of grpc-js, by which callers know that nothing was sent.
      const details = `Name resolution failed for target dns:${this.#address}`;
      const result = isFound
        ? experimental.statusOrFromValue(addresses.map(({ address }) => ({ addresses: [{ host: address, port }] })))
        : experimental.statusOrFromError<never>({ code: status.UNAVAILABLE, details, metadata: new Metadata() });
      this.#listener(result, {}, null, '');
    });
  }
}

experimental.registerResolver(SCHEME, NameResolver);
