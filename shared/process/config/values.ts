/**
 * The types of settings. Each parses the text of a flag, an environment variable or a file entry, and describes the
 * valid form if the text is wrong. Defaults are written as text too, and go through the same parser.
 */
import { isIP, isIPv6 } from 'node:net';
import * as z from 'zod';
import { durationText, readDuration, readSize, sizeText } from './units.ts';

/** The description of a setting for `--help` and error messages. */
export interface About {
  /** The purpose of the setting, in one line. */
  readonly describe: string;
  /**
   * The default, written as a user would write it. A setting without a default is required unless it is wrapped in
   * `optional`.
   */
  readonly default?: string;
  /** If true, the value is never logged or shown. */
  readonly secret?: boolean;
}

/** Adds `form`, the placeholder that `--help` shows for the value, such as `DURATION`, `N` or `HOST:PORT`. */
export interface Meta extends About {
  readonly form: string;
  /** The bounds of a number, a size or a duration. */
  readonly min?: number;
  readonly max?: number;
}

/** Parses the text of a setting. On failure, `must` is an error message that starts with "must". */
type Read<T> = (text: string) => { readonly value: T } | { readonly must: string };

type Setting<T> = z.ZodType<T, string | undefined>;

/** Defines a setting with a custom parser. */
export function setting<T>(form: string, about: About, read: Read<T>): Setting<T> {
  const schema = z.string().transform((text, context) => {
    const result = text === '' ? { must: 'must not be empty' } : read(text);
    if ('value' in result) return result.value;
    context.addIssue({ code: 'custom', message: result.must, input: text });
    // eslint-disable-next-line @typescript-eslint/no-unsafe-never -- zod's way to return nothing after an issue
    return z.NEVER;
  });
  const meta = { ...about, form } satisfies Meta;
  const preset = about.default === undefined ? schema : schema.prefault(about.default);
  // The cast removes zod's `Awaited<T>`: zod allows asynchronous transforms, but ours are all synchronous.
  return (preset as Setting<unknown> as Setting<T>).meta({ ...meta });
}

/** A setting that may be left out. */
export function optional<T>(inner: Setting<T>): z.ZodType<T | undefined, string | undefined> {
  return inner.optional().meta({ ...inner.meta() });
}

/**
 * Like `optional`, but an empty value also counts as unset. Kubernetes sets an empty variable for a label that a pod
 * lacks.
 */
export function optionalOrEmpty<T>(inner: Setting<T>): z.ZodType<T | undefined, string | undefined> {
  const unlessEmpty = z.string().transform((given) => (given === '' ? undefined : given));
  return optional(unlessEmpty.pipe(inner.optional()).meta({ ...inner.meta() }));
}

export interface TextAbout extends About {
  readonly pattern?: RegExp;
  /** A description of `pattern` that completes the error message "must be …". */
  readonly must?: string;
  readonly form?: string;
}

export function text(about: TextAbout): Setting<string> {
  return setting(about.form ?? 'TEXT', about, (given) =>
    about.pattern === undefined || about.pattern.test(given)
      ? { value: given }
      : { must: `must be ${about.must ?? String(about.pattern)}` },
  );
}

export interface RangeAbout extends About {
  readonly min?: number;
  readonly max?: number;
}

function bounded(about: About, min: number, max: number): RangeAbout {
  return { ...about, min, max };
}

export function integer(about: RangeAbout): Setting<number> {
  const min = about.min ?? 0;
  const max = about.max ?? Number.MAX_SAFE_INTEGER;
  return setting('N', bounded(about, min, max), (given) => {
    const value = /^-?\d{1,16}$/.test(given) ? Number(given) : NaN;
    return value >= min && value <= max ? { value } : { must: `must be a whole number from ${min} to ${max}` };
  });
}

/** A setting whose value must be one of `words`. */
export function choice<const T extends string>(words: readonly T[], about: About): Setting<T> {
  return setting(words.join('|'), about, (given) => {
    const found = words.find((word) => word === given);
    return found === undefined ? { must: `must be one of ${words.join(', ')}` } : { value: found };
  });
}

/** A boolean setting. As a flag, it may be given without a value, which means true. */
export function yesNo(about: About): Setting<boolean> {
  return setting('true|false', about, (given) =>
    given === 'true' || given === 'false' ? { value: given === 'true' } : { must: 'must be true or false' },
  );
}

/** A duration setting, such as `5s`. The parsed value, `min` and `max` are in milliseconds. */
export function duration(about: RangeAbout): Setting<number> {
  const min = about.min ?? 0;
  const max = about.max ?? 24 * 3_600_000;
  return setting('DURATION', bounded(about, min, max), (given) => {
    const value = readDuration(given);
    if (value !== undefined && value >= min && value <= max) return { value };
    return { must: `must be a duration such as 100ms, 5s or 2m, from ${durationText(min)} to ${durationText(max)}` };
  });
}

/** A size setting, such as `64MiB`. The parsed value, `min` and `max` are in bytes. */
export function size(about: RangeAbout): Setting<number> {
  const min = about.min ?? 0;
  const max = about.max ?? 1024 ** 5;
  return setting('SIZE', bounded(about, min, max), (given) => {
    const value = readSize(given);
    if (value !== undefined && value >= min && value <= max) return { value };
    const examples = min > 512 * 1024 ? '64MiB or 2GiB' : '512KiB or 64MiB';
    return { must: `must be a size such as ${examples}, from ${sizeText(min)} to ${sizeText(max)}` };
  });
}

export interface HostPort {
  readonly host: string;
  readonly port: number;
}

/** Splits `host:port`, `[::1]:port` included; undefined when it is not one. */
export function parseHostPort(given: string): HostPort | undefined {
  const match = /^(\[[0-9a-fA-F:.]+\]|[A-Za-z0-9._-]{1,253}):(\d{1,5})$/.exec(given);
  const port = Number(match?.[2]);
  return match?.[1] === undefined || port > 65_535 ? undefined : { host: match[1], port };
}

/** Formats an address as `host:port`. */
export function hostPortText(at: HostPort): string {
  return `${at.host}:${at.port}`;
}

export function hostPort(about: About): Setting<HostPort> {
  return setting('HOST:PORT', about, (given) => {
    const value = parseHostPort(given);
    return value === undefined ? { must: 'must be HOST:PORT with a port from 0 to 65535' } : { value };
  });
}

export interface ListenUrl extends HostPort {
  /** Undefined if the address has no scheme. Other settings then decide whether TLS is used. */
  readonly scheme: 'http' | 'https' | undefined;
}

/**
 * A list of listen addresses, such as `127.0.0.1:2379`, or in etcd's form
 * `https://10.0.0.1:2379,http://127.0.0.1:2379`.
 */
export function listenUrls(about: About): Setting<readonly ListenUrl[]> {
  return setting<readonly ListenUrl[]>('HOST:PORT,…', about, (given) => {
    const value: ListenUrl[] = [];
    for (const part of given.split(',')) {
      const [, scheme, address = ''] = /^(?:(https?):\/\/)?(.*?)\/?$/.exec(part.trim()) ?? [];
      const at = parseHostPort(address);
      if (at === undefined)
        return {
          must: 'must be HOST:PORT with a port from 0 to 65535, optionally after http:// or https://, or a list of these',
        };
      if (at.port !== 0 && value.some((each) => hostPortText(each) === hostPortText(at)))
        return { must: `must name each address once (${address} is there twice)` };
      value.push({ ...at, scheme: scheme as ListenUrl['scheme'] });
    }
    return { value };
  });
}

/** Splits `ip:port`, `[::1]:port` included; undefined for anything else, names included. */
export function parseIpPort(given: string): HostPort | undefined {
  const value = parseHostPort(given);
  return value === undefined || value.port === 0 || isIP(value.host.replace(/^\[|\]$/g, '')) === 0 ? undefined : value;
}

export function ipPort(about: About): Setting<HostPort> {
  return setting('IP:PORT', about, (given) => {
    const value = parseIpPort(given);
    return value === undefined ? { must: 'must be IP:PORT, an address and not a name' } : { value };
  });
}

/**
 * `1=127.0.0.1:7101,2=127.0.0.1:7102`, or `1-3=host-*:7101`: addresses by id, in order of the ids. Ids are from 1 to
 * 65,535.
 */
export function endpoints(about: About): Setting<ReadonlyMap<number, string>> {
  return setting('ID=HOST:PORT,…', about, readEndpoints);
}

function readEndpoints(given: string): ReturnType<Read<ReadonlyMap<number, string>>> {
  const found = new Map<number, string>();
  for (const part of given.split(',')) {
    const named = readNamed(part.trim());
    if (named.length === 0)
      return {
        must: `must be a list such as 1-3=acceptor-*:7101 or 1=127.0.0.1:7101,2=127.0.0.1:7102${part === given ? '' : ` (see ${JSON.stringify(part)})`}`,
      };
    for (const [id, address] of named) {
      if (found.has(id)) return { must: `must name each id once (${id} is there twice)` };
      if ([...found.values()].includes(address))
        return { must: `must name each address once (${address} is there twice)` };
      found.set(id, address);
    }
  }
  return { value: new Map([...found].sort(([a], [b]) => a - b)) };
}

/** Maximum number of members in one range of ids, such as `1-3`. */
const RANGE_MAX = 256;

/**
 * Parses `2=host:7101` or `1-3=host-*:7101`, where `*` is replaced by each id. Returns an empty list for invalid input.
 */
function readNamed(part: string): [number, string][] {
  const [, from = '', to = from, pattern = ''] = /^([1-9]\d{0,4})(?:-([1-9]\d{0,4}))?=([^=]+)$/.exec(part) ?? [];
  const [first, last] = [Number(from), Number(to)];
  if (last > 65_535 || last - first >= RANGE_MAX) return [];
  const named = Array.from({ length: Math.max(0, last - first + 1) }, (_, at): [number, string] => {
    const id = first + at;
    return [id, pattern.replaceAll('*', String(id))];
  });
  return named.every(([, address]) => (parseHostPort(address)?.port ?? 0) > 0) ? named : [];
}

/** A member list that comes from DNS: the SRV records of one named port of a service. */
export interface DnsName {
  readonly kind: 'dns';
  /** The DNS name of the service. This machine's search domains apply to it. */
  readonly host: string;
  /** The name of the service's port, such as `grpc`. */
  readonly service: string;
  /** The port of every member, if it was given as a number. Otherwise the ports in the SRV records are used. */
  readonly port: number | undefined;
}

/** The addresses of a role's members by id, or the DNS name under which to find them. */
export type MemberList = ReadonlyMap<number, string> | DnsName;

const DNS = 'dns:';
/** The default port name in SRV queries. */
const SERVICE = 'grpc';

/** Reads `dns:HOST`, `dns:HOST:PORT`, `dns:HOST:PORTNAME`; undefined when it is none of them. */
export function parseDnsName(given: string): DnsName | undefined {
  const match = /^dns:([A-Za-z0-9_](?:[A-Za-z0-9._-]{0,251}[A-Za-z0-9.])?)(?::([A-Za-z0-9-]{1,15}))?$/.exec(given);
  if (match === null) return undefined;
  const [, host = '', text = SERVICE] = match;
  if (!/^\d+$/.test(text)) return { kind: 'dns', host, service: text, port: undefined };
  const port = Number(text);
  return port < 1 || port > 65_535 ? undefined : { kind: 'dns', host, service: SERVICE, port };
}

/** Formats a DNS name as `dns:host:port`. */
export function dnsNameText({ host, service, port }: DnsName): string {
  return `${DNS}${host}:${port === undefined ? service : String(port)}`;
}

export function isFixed(list: MemberList): list is ReadonlyMap<number, string> {
  return !('kind' in list);
}

/** A setting for a role's members: either a fixed list in the form of `endpoints`, or `dns:HOST:PORT` to poll DNS. */
export function members(about: About): Setting<MemberList> {
  return setting<MemberList>('ID=HOST:PORT,…|dns:HOST:PORT', about, (given) => {
    if (!given.startsWith(DNS)) {
      const list = readEndpoints(given);
      return 'must' in list ? { must: `${list.must}, or dns:HOST:PORT, a service that DNS knows` } : list;
    }
    const value = parseDnsName(given);
    return value === undefined
      ? { must: 'must be dns:HOST:PORT with one host name, and a port from 1 to 65535 or the name of one' }
      : { value };
  });
}

/**
 * A setting of the form `HOST:PORT`, with an optional scheme. Brackets are added to an IPv6 address, because Kubernetes
 * gives a pod's address without them.
 */
export function httpUrl(about: About): Setting<string> {
  return setting('URL', about, (given) => {
    const [, scheme = '', host = '', port = ''] = /^(https?:\/\/)?([^/\s]+):(\d+)$/.exec(given) ?? [];
    const address = `${isIP(host) === 6 ? `[${host}]` : host}:${port}`;
    return URL.canParse(`http://${address}`)
      ? { value: `${scheme}${address}` }
      : { must: 'must be HOST:PORT, optionally after http:// or https://' };
  });
}

/** Returns the URL with its port increased by `by`. */
export function urlAbove(url: string, by: number): string {
  if (by === 0) return url;
  const { protocol, hostname, port } = new URL(url);
  const from = port === '' ? (protocol === 'https:' ? 443 : 80) : Number(port);
  return `${protocol}//${hostname}:${from + by}`;
}

export const ID_MAX = 65_535;

/**
 * Extracts a member's id from its host name: `synod-learner-3.synod-learner.…` gives 3. Returns undefined for other
 * names. That includes pods without a host name, which DNS lists by their IP address with dashes, so that the last
 * number is not an id.
 */
export function memberNumber(target: string): number | undefined {
  const [label = ''] = target.split('.');
  const match = /^[A-Za-z][A-Za-z0-9-]*-([1-9]\d{0,4})$/.exec(label);
  const id = Number(match?.[1] ?? 0);
  return id >= 1 && id <= ID_MAX && !isIPv6(label.replaceAll('-', ':')) ? id : undefined;
}
