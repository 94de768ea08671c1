/** How synodctl and the console become operators of a cluster on this machine, where no certificate is given. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { messageOf } from '../base/errors.ts';
import { DEFAULT_TIMING } from '../base/timing.ts';
import { clientHeader } from '../client/client.ts';
import type { TlsFiles } from '../client/index.ts';
import { START, USUAL } from '../client/local-ports.ts';
import { showSecrets } from '../rpc/keyring.ts';
import { findClusterAt, localClusters } from '../client/local-clusters.ts';
import type { LocalCluster } from '../client/local-clusters.ts';
import { hostOf, isLoopback } from '../rpc/loopback.ts';
import { LearnerServiceService } from '../wire/gen/synod/v1/learner_service.ts';
import type { Endpoints, Surroundings } from './endpoints.ts';
import { ask } from './reach.ts';
import { UsageError } from './usage.ts';

export interface SecretOptions {
  readonly secret?: string | undefined;
  readonly data?: string;
}

/** By address. */
const secrets = new Map<string, string | undefined>();
const source = (address: string): string | undefined => secrets.get(address);

/** For a cluster that another user runs, or that `synodctl init` has made. Throws UsageError. */
export function findSecret({ secret, data }: SecretOptions, env: Surroundings['env']): string | undefined {
  const given = secret ?? (data === undefined ? env['SYNOD_SECRET'] : readSecretFile(data));
  if (given === undefined || given === '') return undefined;
  if (/^[!-~]+$/.test(given)) return given;
  throw new UsageError('the secret has a space, or a character that is not ASCII');
}

function readSecretFile(data: string): string {
  try {
    return readFileSync(join(data, 'secret'), 'utf8').trim();
  } catch (error) {
    throw new UsageError(`--data must be the data directory of ${START}, with its file secret: ${messageOf(error)}`);
  }
}

/** Has calls to these members show their secret, or returns the operator's files if they are a local cluster with TLS. */
export function useClusterCredential({ places }: Endpoints, given: string | undefined): TlsFiles | undefined {
  const addresses = places.map(({ address }) => address);
  const own = findClusterAt(addresses, localClusters());
  // Any program may listen on a port that only larger clusters use.
  const likely = places.flatMap(({ role, id, address, isGuessed }) =>
    isGuessed === true && id > USUAL[role] ? [] : address,
  );
  showSecrets(source);
  for (const address of addresses) secrets.delete(address);
  for (const address of own?.addresses ?? likely) secrets.set(address, own === undefined ? given : own.secret);
  return own?.tls;
}

/** The same for the addresses of a store, which may also be those of an etcd. */
export async function useStoreCredential(
  addresses: readonly string[],
  given: string | undefined,
): Promise<TlsFiles | undefined> {
  const clusters = addresses.some((address) => isLoopback(hostOf(address))) ? localClusters() : [];
  const own =
    findClusterAt(addresses, clusters) ?? findClusterAt(addresses, await Promise.all(clusters.map(withAllStores)));
  showSecrets(source);
  for (const address of addresses)
    secrets.set(address, own === undefined ? given : own.addresses.includes(address) ? own.secret : undefined);
  return own?.tls;
}

async function withAllStores(cluster: LocalCluster): Promise<LocalCluster> {
  const request = { header: clientHeader() };
  const asked = cluster.learners.map((at) =>
    // How long a learner may take to name its stores.
    ask(cluster, 'learner', at, LearnerServiceService.status, request, 2 * DEFAULT_TIMING.tickMs).then(
      ({ stores }) => stores.flatMap(({ url }) => (url === '' ? [] : url.replace(/^https?:\/\//, ''))),
      () => [],
    ),
  );
  return { ...cluster, addresses: [...cluster.addresses, ...(await Promise.all(asked)).flat()] };
}
