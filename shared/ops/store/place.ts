/** Where a store is: named with --endpoint, or that of the local cluster. It may also be an etcd. */
import type { TlsFiles } from '../../client/index.ts';
import { DEFAULT_PORT_BASE } from '../../client/local-ports.ts';
import { localStores, readEndpoint, readStore } from '../../client/addresses.ts';
import type { StorePlace } from '../../client/store/client.ts';
import { localClusters } from '../../client/local-clusters.ts';
import { parsePortBase } from '../endpoints.ts';
import type { EndpointOptions, Surroundings } from '../endpoints.ts';
import { UsageError } from '../usage.ts';

/** Flags come before the environment. Throws UsageError, and UNAVAILABLE where no local learner serves a store. */
export async function findStore(
  options: EndpointOptions & { readonly endpoint?: string },
  tls: TlsFiles | undefined,
  { env, listens, storeUrlAt }: Surroundings,
): Promise<Pick<StorePlace, 'addresses' | 'tls'>> {
  const { SYNOD_ENDPOINT: named = '', SYNOD_ENDPOINTS: members = '', SYNOD_PORT_BASE: portBase = '' } = env;
  const isChosenByFlag = options.portBase !== undefined || options.endpoints !== undefined;
  // An empty flag is an unset variable of a shell, and never means the local cluster.
  if (options.endpoint !== undefined) return parseStore(options.endpoint, '--endpoint', tls);
  if (!isChosenByFlag && named !== '') return parseStore(named, 'SYNOD_ENDPOINT', tls);
  if (options.endpoints !== undefined) return storeAmong(options.endpoints, '--endpoints', tls);
  if (options.portBase === undefined && members !== '') return storeAmong(members, 'SYNOD_ENDPOINTS', tls);
  const base = options.portBase ?? (portBase === '' ? undefined : portBase);
  const source = options.portBase === undefined ? 'SYNOD_PORT_BASE' : '--port-base';
  const port = base === undefined ? DEFAULT_PORT_BASE : parsePortBase(base, source);
  const files = tls ?? localClusters().find((each) => each.portBase === port)?.tls;
  const urlAt = async (learner: string): Promise<string | undefined> => storeUrlAt?.(learner, files);
  return { tls, addresses: await localStores(port, listens, urlAt, '--endpoint or --port-base') };
}

/** The items `store=HOST:PORT` of a list of endpoints. Throws UsageError. */
function storeAmong(endpoints: string, name: string, tls: TlsFiles | undefined): Pick<StorePlace, 'addresses' | 'tls'> {
  const stores = endpoints
    .split(',')
    .map(readEndpoint)
    .filter(({ role }) => role === 'store');
  if (stores.length > 0) return parseStore(stores.map(({ address }) => address).join(','), `a store of ${name}`, tls);
  throw new UsageError(
    'the endpoints name no store: add store=HOST:PORT to them, or give --endpoint HOST:PORT. That is the etcd.listen of a learner',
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
export function parseUser(given: string | undefined, flag: string, env: Surroundings['env']): StorePlace['user'] {
  if (given === undefined) return undefined;
  const [, name = '', password = env['SYNOD_PASSWORD']] = /^([^:]*)(?::(.*))?$/s.exec(given) ?? [];
  if (name === '' || password === undefined)
    throw new UsageError(`${flag} must be NAME:PASSWORD, or NAME with the password in SYNOD_PASSWORD`);
  return { name, password };
}
