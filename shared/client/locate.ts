/**
 * The flags and environment variables that name a cluster: which of them wins, and how their values are parsed. The
 * client, synodctl and the console all use these rules. An invalid value throws a UsageError that names its setting.
 */
import { UsageError } from '#shared/base/usage.ts';
import { parseHostPort } from '#shared/process/config/values.ts';
import { DEFAULT_PORT_BASE, ROLES } from './local-ports.ts';
import type { RoleName } from './local-ports.ts';
import type { TlsFiles } from './tls.ts';

export type Env = Readonly<Record<string, string | undefined>>;

export interface LocationFlags {
  /** The addresses of a store. */
  readonly endpoint?: string | undefined;
  /** A list of `ROLE=ADDRESS` items. */
  readonly endpoints?: string | undefined;
  /** The port base of a local cluster. */
  readonly portBase?: string | undefined;
}

export interface TlsFlags {
  readonly tlsCa?: string | undefined;
  readonly tlsCert?: string | undefined;
  readonly tlsKey?: string | undefined;
}

/** A flag or a variable, with its unparsed value. */
export interface Setting {
  readonly kind: keyof LocationFlags;
  /** The name that the user has written, for error messages. */
  readonly name: string;
  readonly value: string;
}

/** The settings in order of precedence. */
const SETTINGS = [
  { kind: 'endpoint', flag: '--endpoint', variable: 'SYNOD_ENDPOINT' },
  { kind: 'endpoints', flag: '--endpoints', variable: 'SYNOD_ENDPOINTS' },
  { kind: 'portBase', flag: '--port-base', variable: 'SYNOD_PORT_BASE' },
] as const;

const DEFAULT_SETTING: Setting = { kind: 'portBase', name: 'the default port base', value: String(DEFAULT_PORT_BASE) };

/**
 * Returns the setting that names the members of the cluster, and the one that names its store. Any flag wins over any
 * variable, and without either it is the local cluster on the default port base.
 *
 * An empty variable counts as unset. An empty flag does not: it usually comes from an unset shell variable, as in
 * `--endpoint "$PRODUCTION"`, and must fail rather than select the local cluster.
 */
export function locate(flags: LocationFlags, env: Env): { readonly members: Setting; readonly store: Setting } {
  const given: Setting[] = [
    ...SETTINGS.flatMap(({ kind, flag }) =>
      flags[kind] === undefined ? [] : { kind, name: flag, value: flags[kind] },
    ),
    ...SETTINGS.flatMap(({ kind, variable }) => {
      const value = env[variable] ?? '';
      return value === '' ? [] : { kind, name: variable, value };
    }),
  ];
  return {
    members: given.find(({ kind }) => kind !== 'endpoint') ?? DEFAULT_SETTING,
    store: given[0] ?? DEFAULT_SETTING,
  };
}

/** Returns the TLS files. Each comes from its flag, or else from its variable. Undefined means no TLS. */
export function findTlsFiles({ tlsCa, tlsCert, tlsKey }: TlsFlags, env: Env): TlsFiles | undefined {
  const [ca, cert, key] = [
    tlsCa ?? env['SYNOD_TLS_CA'],
    tlsCert ?? env['SYNOD_TLS_CERT'],
    tlsKey ?? env['SYNOD_TLS_KEY'],
  ];
  if (cert !== undefined && key !== undefined) return { ...(ca === undefined ? {} : { ca }), cert, key };
  if (cert === undefined && key === undefined) return ca === undefined ? undefined : { ca };
  const both =
    (tlsCert ?? tlsKey) === undefined
      ? 'set both SYNOD_TLS_CERT and SYNOD_TLS_KEY'
      : 'give both --tls-cert and --tls-key';
  throw new UsageError(`a certificate and its key belong together: ${both}, or neither`);
}

/** One item of a list of endpoints. The role `store` stands for an address at which a learner serves the API of etcd. */
export interface Endpoint {
  /** Undefined if the item does not begin with a known role. */
  readonly role: RoleName | 'store' | undefined;
  readonly address: string;
}

/** Splits an item of the form `ROLE=ADDRESS`. The role may be in the plural. The address is not validated. */
export function splitEndpoint(item: string): Endpoint {
  const [text = '', address = ''] = item.trim().split('=', 2);
  return { role: [...ROLES, 'store' as const].find((each) => each === text || `${each}s` === text), address };
}

/** Whether the text has the form `HOST:PORT`, with a port other than 0. */
export function isAddress(address: string): boolean {
  return (parseHostPort(address)?.port ?? 0) > 0;
}

export interface StoreAddresses {
  readonly addresses: readonly string[];
  /** Undefined means no TLS. */
  readonly tls: TlsFiles | undefined;
}

/**
 * Parses a list of `HOST:PORT`, or of URLs as etcd's clients take them. If no `tls` files are given, a URL with
 * `https://` turns TLS on with the authorities that Node knows.
 */
export function parseStore(given: string, name: string, tls: TlsFiles | undefined): StoreAddresses {
  const urls = given.split(',').map((each) => /^(?:(https?):\/\/)?(.*?)\/?$/.exec(each.trim()) ?? []);
  const addresses = urls.map(([, , address = '']) => address);
  if (!addresses.every(isAddress))
    throw new UsageError(`${name} must be HOST:PORT, or a list of such, not ${JSON.stringify(given)}`);
  return { addresses, tls: tls ?? (urls.some(([, scheme]) => scheme === 'https') ? {} : undefined) };
}

/** The valid port bases, in words for error messages. */
export const PORT_BASES = 'a whole number from 1024 to 63900';

/** Returns undefined if the text is not a valid port base. */
export function readPortBase(given: string): number | undefined {
  const base = /^\d{1,5}$/.test(given) ? Number(given) : NaN;
  return base >= 1024 && base <= 63_900 ? base : undefined;
}

export function parsePortBase({ name, value }: Setting): number {
  const base = readPortBase(value);
  if (base !== undefined) return base;
  throw new UsageError(`${name} must be ${PORT_BASES}, not ${JSON.stringify(value)}`);
}
