/**
 * Finds members in DNS: first the SRV records of a service, then the addresses of their targets. Queries use c-ares,
 * because getaddrinfo would occupy the thread pool that journals need for their syncs.
 */
import type { SrvRecord } from 'node:dns';
import { Resolver } from 'node:dns/promises';
import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { MEMBERS_MAX } from '#shared/membership/member-list.ts';
import { hostPortText } from '#shared/process/config/values.ts';
import type { DnsName, HostPort } from '#shared/process/config/values.ts';
import { NoAnswer } from './directory.ts';
import type { MemberLookup, DnsMember } from './directory.ts';

export interface DnsLookupOptions {
  /** The DNS server to query. Default: the servers configured on this machine. */
  readonly server?: HostPort | undefined;
  /**
   * The content of `/etc/resolv.conf`, for its search domains. Default: the real file, or no search domains if `server`
   * is given.
   */
  readonly resolvConf?: string;
  /**
   * Reads `/etc/resolv.conf` again after a failed lookup. By default the file is read only if neither `server` nor
   * `resolvConf` is given.
   */
  readonly readAgain?: () => Promise<string>;
  /**
   * For callers that do not poll: queries that time out are retried until this many milliseconds after construction.
   * Default 0.
   */
  readonly patienceMs?: number;
}

const RESOLV_CONF = '/etc/resolv.conf';
/** The timeout of one query to one server, and the number of tries per server. */
const TIMEOUT_MS = 1_000;
const TRIES = 2;
/**
 * Every Nth lookup of a service ignores the name that worked last, and tries the search domains in their configured
 * order.
 */
const IN_ORDER_EVERY = 5;

export class DnsLookup implements MemberLookup {
  readonly #server: HostPort | undefined;
  readonly #readAgain: (() => Promise<string>) | undefined;
  #isReading = false;
  #conf: string;
  #resolver: Resolver;
  /** For each service, the fully qualified name that last had records. */
  readonly #found = new Map<string, string>();
  readonly #lookups = new Map<string, number>();
  readonly #retryUntil: number;

  constructor({ server, resolvConf, readAgain, patienceMs = 0 }: DnsLookupOptions = {}) {
    this.#retryUntil = performance.now() + patienceMs;
    this.#server = server;
    this.#conf = resolvConf ?? (server === undefined ? systemConf() : '');
    this.#readAgain =
      readAgain ?? ((server ?? resolvConf) === undefined ? () => readFile(RESOLV_CONF, 'utf8') : undefined);
    this.#resolver = createResolver(server);
  }

  /**
   * Returns the members that DNS lists. Rejects with UNAVAILABLE if there are none or too many, or if DNS does not
   * answer.
   */
  async find(name: DnsName): Promise<readonly DnsMember[]> {
    const service = name.host.startsWith('_') ? name.host : `_${name.service}._tcp.${name.host}`;
    const records = await this.#records(service).catch((error: unknown) => {
      void this.#reread();
      throw error;
    });
    if (records.length > MEMBERS_MAX)
      throw new SynodError(
        'UNAVAILABLE',
        `DNS names ${records.length} members by ${service}; at most ${String(MEMBERS_MAX)} are taken`,
      );
    return Promise.all(
      records.map(async (record) => ({
        target: record.name,
        addresses: await this.#addresses(record.name, name.port ?? record.port),
      })),
    );
  }

  /**
   * Replaces the resolver if `/etc/resolv.conf` has changed. A resolver reads that file only once, but a role can start
   * before the network is set up, and can outlive its DNS server.
   */
  async #reread(): Promise<void> {
    if (this.#readAgain === undefined || this.#isReading) return;
    this.#isReading = true;
    const conf = await this.#readAgain().catch(() => '');
    this.#isReading = false;
    // An empty result means that the file could not be read, so keep the current settings.
    if (conf === this.#conf || conf === '') return;
    this.#conf = conf;
    this.#resolver = createResolver(this.#server);
    const search = readSearch(conf);
    for (const [service, name] of this.#found)
      if (!fullNames(service, search).includes(name)) this.#found.delete(service);
  }

  async #records(service: string): Promise<readonly SrvRecord[]> {
    const found = this.#found.get(service);
    const names = this.#namesToAsk(service);
    const absent: string[] = [];
    let failure: NoAnswer | undefined;
    let mayGoOn = true;
    for (const name of names) {
      // After a failed query, skip the remaining search domains: one of them may list the members of another cluster.
      if (!mayGoOn && name !== found && (name !== service || isShort(service))) continue;
      // A name without a domain rarely exists, and the query is forwarded to external servers that may be unreachable.
      // So its failure is neither retried nor reported.
      const isUnlikely = name === service && name !== found && isShort(service) && names.length > 1;
      const query = (): Promise<SrvRecord[]> => this.#resolver.resolveSrv(name);
      try {
        const records = await (isUnlikely ? query() : this.#retryOnTimeout(query));
        if (records.length > 0) {
          this.#found.set(service, name);
          return records;
        }
        absent.push(name);
      } catch (error) {
        if (isAbsent(error)) absent.push(name);
        else if (name === found) throw noAnswer(name, error);
        else if (!isUnlikely) failure ??= noAnswer(name, error);
        mayGoOn &&= isAbsent(error) || name === service;
      }
    }
    // If the name that worked before answered "no records", report that instead of the failure of another name.
    if (failure !== undefined && found === undefined) throw failure;
    throw new SynodError('UNAVAILABLE', `DNS has no SRV record of ${absent.join(', nor of ')}`);
  }

  /**
   * Returns the fully qualified names to try. The name that last had records usually comes first. Now and then the
   * configured order is used, because an earlier name may have been empty only while its pods had no addresses.
   */
  #namesToAsk(service: string): string[] {
    const names = fullNames(service, readSearch(this.#conf));
    const found = this.#found.get(service);
    const lookups = (this.#lookups.get(service) ?? 0) + 1;
    this.#lookups.set(service, lookups);
    if (found === undefined || lookups % IN_ORDER_EVERY === 0) return names;
    return [found, ...names.filter((each) => each !== found)];
  }

  async #retryOnTimeout<T>(query: () => Promise<T>): Promise<T> {
    for (;;)
      try {
        return await query();
      } catch (error) {
        if (codeOf(error) !== 'ETIMEOUT' || performance.now() >= this.#retryUntil) throw error;
      }
  }

  /**
   * Resolves `target` to IPv4 addresses, or else IPv6. Returns none if that fails, so that one bad name does not hide
   * the other members.
   */
  async #addresses(target: string, port: number): Promise<string[]> {
    for (const [family, open, close] of [
      [4, '', ''],
      [6, '[', ']'],
    ] as const)
      try {
        const found = await this.#retryOnTimeout(() =>
          family === 4 ? this.#resolver.resolve4(target) : this.#resolver.resolve6(target),
        );
        if (found.length > 0) return found.sort().map((ip) => `${open}${ip}${close}:${port}`);
      } catch (error) {
        // Try IPv6 only if DNS answered that there is no IPv4 address. After any other error, wait for the next lookup.
        if (!isAbsent(error)) return [];
      }
    return [];
  }
}

function createResolver(server: HostPort | undefined): Resolver {
  const resolver = new Resolver({ timeout: TIMEOUT_MS, tries: TRIES });
  if (server !== undefined) resolver.setServers([hostPortText(server)]);
  return resolver;
}

function noAnswer(name: string, error: unknown): NoAnswer {
  return new NoAnswer(
    'UNAVAILABLE',
    `DNS does not say who is ${name}: ${codeOf(error) ?? messageOf(error)}`,
    'none',
    error,
  );
}

/** Whether the host of a service's name has no domain, as in `_grpc._tcp.synod-learners`. */
function isShort(service: string): boolean {
  return service.split('.').filter((label) => !label.startsWith('_')).length === 1;
}

/** Whether the error means that DNS answered and has no such record. */
function isAbsent(error: unknown): boolean {
  const code = codeOf(error);
  return code === 'ENOTFOUND' || code === 'ENODATA';
}

/** Returns the c-ares error code, such as `ETIMEOUT`. */
function codeOf(error: unknown): string | undefined {
  const { code } = error as { readonly code?: unknown };
  return typeof code === 'string' ? code : undefined;
}

interface Search {
  readonly domains: readonly string[];
  /** The `ndots` option: a name with at least this many dots is tried as it is before any search domain is appended. */
  readonly dots: number;
}

/** Parses `search` and `ndots` from a resolv.conf, because Node's resolver does not apply them itself. */
export function readSearch(conf: string): Search {
  let domains: string[] = [];
  let dots = 1;
  for (const line of conf.split('\n')) {
    const [word = '', ...rest] = line.trim().split(/\s+/);
    if (word === 'search' || word === 'domain') domains = rest.map((domain) => domain.replace(/\.$/, ''));
    if (word !== 'options') continue;
    for (const option of rest) dots = Number(/^ndots:(\d{1,2})$/.exec(option)?.[1] ?? dots);
  }
  return { domains: domains.filter((domain) => domain !== ''), dots };
}

/** Returns the fully qualified names to query, in the order that the C library's resolver would use. */
export function fullNames(name: string, { domains, dots }: Search): string[] {
  if (name.endsWith('.')) return [name.slice(0, -1)];
  const searched = domains.map((domain) => `${name}.${domain}`);
  return name.split('.').length - 1 >= dots ? [name, ...searched] : [...searched, name];
}

function systemConf(): string {
  try {
    return readFileSync(RESOLV_CONF, 'utf8');
  } catch {
    // Some systems have no resolv.conf. Names are then queried without search domains.
    return '';
  }
}
