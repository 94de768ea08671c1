/** Finds the addresses of a store, which may also be a real etcd: named by a setting, or served by the local cluster. */
import { localStores } from '#shared/client/addresses.ts';
import type { TlsFiles } from '#shared/client/index.ts';
import { localClusters } from '#shared/client/local-clusters.ts';
import { locate, parsePortBase, parseStore, splitEndpoint } from '#shared/client/locate.ts';
import type { LocationFlags, Setting, StoreAddresses } from '#shared/client/locate.ts';
import type { StorePlace } from '#shared/client/store/client.ts';
import type { Surroundings } from '../endpoints.ts';
import { UsageError } from '#shared/base/usage.ts';

/** Throws UsageError for an invalid setting, and UNAVAILABLE if no learner of the local cluster serves a store. */
export async function findStore(
  flags: LocationFlags,
  tls: TlsFiles | undefined,
  { env, listens, storeUrlAt }: Surroundings,
): Promise<StoreAddresses> {
  const { store } = locate(flags, env);
  if (store.kind === 'endpoint') return parseStore(store.value, store.name, tls);
  if (store.kind === 'endpoints') return storeAmong(store, tls);
  const base = parsePortBase(store);
  const files = tls ?? localClusters().find((each) => each.portBase === base)?.tls;
  const urlAt = async (learner: string): Promise<string | undefined> => storeUrlAt?.(learner, files);
  return { tls, addresses: await localStores(base, listens, urlAt, '--endpoint or --port-base') };
}

/** Picks the items `store=HOST:PORT` from a list of endpoints. Throws UsageError if there are none. */
function storeAmong({ name, value }: Setting, tls: TlsFiles | undefined): StoreAddresses {
  const stores = value
    .split(',')
    .map(splitEndpoint)
    .filter(({ role }) => role === 'store');
  if (stores.length > 0) return parseStore(stores.map(({ address }) => address).join(','), `a store of ${name}`, tls);
  throw new UsageError(
    'the endpoints name no store: add store=HOST:PORT to them, or give --endpoint HOST:PORT. That is the etcd.listen of a learner',
  );
}

/** Parses `NAME:PASSWORD`, or `NAME` with the password in SYNOD_PASSWORD. Throws UsageError. */
export function parseUser(given: string | undefined, flag: string, env: Surroundings['env']): StorePlace['user'] {
  if (given === undefined) return undefined;
  const [, name = '', password = env['SYNOD_PASSWORD']] = /^([^:]*)(?::(.*))?$/s.exec(given) ?? [];
  if (name === '' || password === undefined)
    throw new UsageError(`${flag} must be NAME:PASSWORD, or NAME with the password in SYNOD_PASSWORD`);
  return { name, password };
}
