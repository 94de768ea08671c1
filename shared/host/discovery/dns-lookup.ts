/**
 * Members by DNS: the SRV records of a service, and the addresses of the names in them. Asked with c-ares, which takes no thread of
 * the pool that journals sync with, as getaddrinfo would.
 */
import type { SrvRecord } from 'node:dns';
import { Resolver } from 'node:dns/promises';
import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { SynodError, messageOf } from '../../base/errors.ts';
import { MEMBERS_MAX } from '../../membership/member-list.ts';
import { hostPortText } from '../../process/config/values.ts';
import type { DnsName, HostPort } from '../../process/config/values.ts';
import { NoAnswer } from './directory.ts';
import type { MemberLookup, Named } from './directory.ts';

export interface DnsLookupOptions {
  /** Default: the servers of this machine. */
  readonly server?: HostPort | undefined;
  /** What `/etc/resolv.conf` says of search domains. Default: the file, or nothing where a server is given. */
  readonly resolvConf?: string;
  /** Reads that file again. Default: it is read only if neither `server` nor `resolvConf` is given. */
  readonly readAgain?: () => Promise<string>;
  /** For callers that look only once: for so long from now, a query without an answer is made again. Milliseconds. Default 0. */
  readonly patienceMs?: number;
}

const RESOLV_CONF = '/etc/resolv.conf';
/** How long one server may take, and how often it is asked. */
const TIMEOUT_MS = 1_000;
const TRIES = 2;
/** Every so many lookups of a service ask for its full names in their order. */
const IN_ORDER_EVERY = 5;

export class DnsLookup implements MemberLookup {
  readonly #server: HostPort | undefined;
  readonly #readAgain: (() => Promise<string>) | undefined;
  #isReading = false;
  #conf: string;
  #resolver: Resolver;
  /** Under which full name the service was last found. */
  readonly #found = new Map<string, string>();
  readonly #lookups = new Map<string, number>();
  readonly #patientUntil: number;

  constructor({ server, resolvConf, readAgain, patienceMs = 0 }: DnsLookupOptions = {}) {
    this.#patientUntil = performance.now() + patienceMs;
    this.#server = server;
    this.#conf = resolvConf ?? (server === undefined ? systemConf() : '');
    this.#readAgain =
      readAgain ?? ((server ?? resolvConf) === undefined ? () => readFile(RESOLV_CONF, 'utf8') : undefined);
    this.#resolver = resolverFor(server);
  }

  /** Rejects with UNAVAILABLE when nobody is named, names too many, or DNS does not answer. */
  async find(name: DnsName): Promise<readonly Named[]> {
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

  /** A resolver reads the file only once. But a role can start before the network is set up, and outlive a DNS server. */
  async #reread(): Promise<void> {
    if (this.#readAgain === undefined || this.#isReading) return;
    this.#isReading = true;
    const conf = await this.#readAgain().catch(() => '');
    this.#isReading = false;
    // A file that cannot be read just now says nothing.
    if (conf === this.#conf || conf === '') return;
    this.#conf = conf;
    this.#resolver = resolverFor(this.#server);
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
      // A later search domain may have the members of another cluster.
      if (!mayGoOn && name !== found && (name !== service || isShort(service))) continue;
      // Hardly any DNS has this name, and the question goes to servers outside, which may be out of reach.
      const isUnlikely = name === service && name !== found && isShort(service) && names.length > 1;
      const query = (): Promise<SrvRecord[]> => this.#resolver.resolveSrv(name);
      try {
        const records = await (isUnlikely ? query() : this.#patiently(query));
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
    // The name that was found before has said that it has no records now.
    if (failure !== undefined && found === undefined) throw failure;
    throw new SynodError('UNAVAILABLE', `DNS has no SRV record of ${absent.join(', nor of ')}`);
  }

  /** The last name that had records comes first, but not always: an earlier one may have had none just because its pods had no addresses yet. */
  #namesToAsk(service: string): string[] {
    const names = fullNames(service, readSearch(this.#conf));
    const found = this.#found.get(service);
    const lookups = (this.#lookups.get(service) ?? 0) + 1;
    this.#lookups.set(service, lookups);
    if (found === undefined || lookups % IN_ORDER_EVERY === 0) return names;
    return [found, ...names.filter((each) => each !== found)];
  }

  async #patiently<T>(query: () => Promise<T>): Promise<T> {
    for (;;)
      try {
        return await query();
      } catch (error) {
        if (codeOf(error) !== 'ETIMEOUT' || performance.now() >= this.#patientUntil) throw error;
      }
  }

  /** None where the name has none now, or DNS does not say: the others count all the same. */
  async #addresses(target: string, port: number): Promise<string[]> {
    for (const [family, open, close] of [
      [4, '', ''],
      [6, '[', ']'],
    ] as const)
      try {
        const found = await this.#patiently(() =>
          family === 4 ? this.#resolver.resolve4(target) : this.#resolver.resolve6(target),
        );
        if (found.length > 0) return found.sort().map((ip) => `${open}${ip}${close}:${port}`);
      } catch (error) {
        // A name that is not known by either family stays without an address until it is asked for again.
        if (!isAbsent(error)) return [];
      }
    return [];
  }
}

function resolverFor(server: HostPort | undefined): Resolver {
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

/** DNS answered, and there is nothing. */
function isAbsent(error: unknown): boolean {
  const code = codeOf(error);
  return code === 'ENOTFOUND' || code === 'ENODATA';
}

/** `ETIMEOUT` and the like, as c-ares says it. */
function codeOf(error: unknown): string | undefined {
  const { code } = error as { readonly code?: unknown };
  return typeof code === 'string' ? code : undefined;
}

interface Search {
  readonly domains: readonly string[];
  /** A name with at least so many dots is first taken for a full one. */
  readonly dots: number;
}

/** `search` and `ndots` of a resolv.conf: c-ares leaves them to its caller here. */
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

/** The names to ask for, in order, as the resolver of the C library would. */
export function fullNames(name: string, { domains, dots }: Search): string[] {
  if (name.endsWith('.')) return [name.slice(0, -1)];
  const searched = domains.map((domain) => `${name}.${domain}`);
  return name.split('.').length - 1 >= dots ? [name, ...searched] : [...searched, name];
}

function systemConf(): string {
  try {
    return readFileSync(RESOLV_CONF, 'utf8');
  } catch {
    // Not every system has one: names are then taken as they are.
    return '';
  }
}
