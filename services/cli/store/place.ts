/** Where a store is: named with --endpoint, or that of the local cluster. It may also be an etcd. */
import type { TlsFiles } from '../../../shared/client/index.ts';
import { localStores, readEndpoint, readStore } from '../../../shared/client/places.ts';
import type { StorePlace } from '../../../shared/client/store/client.ts';
import { timeoutOf, tlsOf } from '../context.ts';
import type { CommonOptions } from '../context.ts';
import { parsePortBase } from '../../../shared/view/endpoints.ts';
import { UsageError } from '../../../shared/view/usage.ts';
import type { Io } from '../io.ts';
import { DEFAULT_PORT_BASE } from '../../../shared/client/local-ports.ts';

export interface StoreOptions extends CommonOptions {
  readonly endpoint?: string;
  readonly user?: string | undefined;
}

/** What the commands of a store share. */
export interface StoreContext {
  readonly io: Io;
  readonly json: boolean;
  readonly place: StorePlace;
}

export async function storeContextOf(options: StoreOptions, io: Io): Promise<StoreContext> {
  return { io, json: options.json ?? false, place: await placeOf(options, io) };
}

async function placeOf(options: StoreOptions, io: Io): Promise<StorePlace> {
  const { SYNOD_ENDPOINT: named = '', SYNOD_ENDPOINTS: members = '', SYNOD_PORT_BASE: portBase = '' } = io.env;
  // Flags come before the environment.
  const isChosenByFlag = options.portBase !== undefined || options.endpoints !== undefined;
  const { user, endpoint = isChosenByFlag ? '' : named } = options;
  const rest = {
    failFast: true,
    tls: tlsOf(options, io.env),
    user: parseUser(user, '--user', io.env),
    timeoutMs: timeoutOf(options),
  };
  // An empty flag is an unset variable of a shell, and never means the local cluster.
  if (options.endpoint !== undefined) return { ...rest, ...parseStore(endpoint, '--endpoint', rest.tls) };
  if (endpoint !== '') return { ...rest, ...parseStore(endpoint, 'SYNOD_ENDPOINT', rest.tls) };
  if (options.endpoints !== undefined) return { ...rest, ...storeAmong(options.endpoints, '--endpoints', rest.tls) };
  if (options.portBase === undefined && members !== '')
    return { ...rest, ...storeAmong(members, 'SYNOD_ENDPOINTS', rest.tls) };
  const base = options.portBase ?? (portBase === '' ? undefined : portBase);
  const source = options.portBase === undefined ? 'SYNOD_PORT_BASE' : '--port-base';
  const port = base === undefined ? DEFAULT_PORT_BASE : parsePortBase(base, source);
  return { ...rest, addresses: await localStores(port, io.listens, '--endpoint or --port-base') };
}

/** The items `store=HOST:PORT` of a list of endpoints. Throws UsageError. */
function storeAmong(endpoints: string, name: string, tls: TlsFiles | undefined): Pick<StorePlace, 'addresses' | 'tls'> {
  const stores = endpoints
    .split(',')
    .map(readEndpoint)
    .filter(({ role }) => role === 'store');
  if (stores.length > 0) return parseStore(stores.map(({ address }) => address).join(','), `a store of ${name}`, tls);
  throw new UsageError(
    'where this cluster serves clients of etcd is not among its endpoints: give --endpoint HOST:PORT, the etcd.listen of a learner',
  );
}

/** `HOST:PORT[,…]`, or the URLs by which clients of etcd know it. Throws UsageError. */
export function parseStore(
  given: string,
  name: string,
  tls: TlsFiles | undefined,
): Pick<StorePlace, 'addresses' | 'tls'> {
  const store = readStore(given);
  if (store === undefined)
    throw new UsageError(`${name} must be HOST:PORT, or a list of such, not ${JSON.stringify(given)}`);
  return { addresses: store.addresses, tls: tls ?? (store.isHttps ? {} : undefined) };
}

/** `NAME:PASSWORD`; without the password, that of SYNOD_PASSWORD. Throws UsageError. */
export function parseUser(given: string | undefined, flag: string, env: Io['env']): StorePlace['user'] {
  if (given === undefined) return undefined;
  const [, name = '', password = env['SYNOD_PASSWORD']] = /^([^:]*)(?::(.*))?$/s.exec(given) ?? [];
  if (name === '' || password === undefined)
    throw new UsageError(`${flag} must be NAME:PASSWORD, or NAME with the password in SYNOD_PASSWORD`);
  return { name, password };
}
