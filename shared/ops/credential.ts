/**
 * Finds the operator's credential for a cluster on this machine when no certificate is given: a secret, or the TLS
 * files of a local cluster.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { messageOf } from '#shared/base/errors.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { clientHeader } from '#shared/client/client.ts';
import type { TlsFiles } from '#shared/client/index.ts';
import { START, USUAL } from '#shared/client/local-ports.ts';
import { showSecrets } from '#shared/rpc/keyring.ts';
import { findClusterAt, localClusters } from '#shared/client/local-clusters.ts';
import type { LocalCluster } from '#shared/client/local-clusters.ts';
import { hostOf, isLoopback } from '#shared/rpc/loopback.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import type { Endpoints, Surroundings } from './endpoints.ts';
import { ask } from './reach.ts';
import { UsageError } from '#shared/base/usage.ts';

export interface SecretOptions {
  readonly secret?: string | undefined;
  readonly data?: string;
}

/** The secret to send to each address. */
const secrets = new Map<string, string | undefined>();
const source = (address: string): string | undefined => secrets.get(address);

/**
 * Returns the secret from `--secret`, `--data` or SYNOD_SECRET. It is needed for a cluster that another user runs, or
 * that `synodctl init` has made. Throws UsageError.
 */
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

/**
 * Registers the secret that calls to these members carry: that of the user's own local cluster, or else `given`. If
 * that local cluster uses TLS, it returns the operator's TLS files.
 */
export function useClusterCredential({ places }: Endpoints, given: string | undefined): TlsFiles | undefined {
  const addresses = places.map(({ address }) => address);
  const own = findClusterAt(addresses, localClusters());
  // Do not send the given secret to ports that only larger clusters use, because any program may be listening there.
  const likely = places.flatMap(({ role, id, address, isGuessed }) =>
    isGuessed === true && id > USUAL[role] ? [] : address,
  );
  showSecrets(source);
  for (const address of addresses) secrets.delete(address);
  for (const address of own?.addresses ?? likely) secrets.set(address, own === undefined ? given : own.secret);
  return own?.tls;
}

/** Like `useClusterCredential`, for the addresses of a store, which may also be a real etcd. */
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
    // Ask each learner for the addresses of its stores, with a short time limit, and ignore those that fail.
    ask(cluster, 'learner', at, LearnerServiceService.status, request, 2 * DEFAULT_TIMING.tickMs).then(
      ({ stores }) => stores.flatMap(({ url }) => (url === '' ? [] : url.replace(/^https?:\/\//, ''))),
      () => [],
    ),
  );
  return { ...cluster, addresses: [...cluster.addresses, ...(await Promise.all(asked)).flat()] };
}
