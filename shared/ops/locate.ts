/** Finds a cluster or a store for an operator's tool, together with the credential to present there. */
import { findTlsFiles } from '#shared/client/locate.ts';
import type { LocationFlags, StoreAddresses, TlsFlags } from '#shared/client/locate.ts';
import { findSecret, useClusterCredential, useStoreCredential } from './credential.ts';
import type { SecretOptions } from './credential.ts';
import { findEndpoints } from './endpoints.ts';
import type { Surroundings } from './endpoints.ts';
import type { Reach } from './reach.ts';
import { findStore } from './store/place.ts';

/**
 * Finds the members of a cluster. TLS files from the flags or the environment are the credential if there are any.
 * Otherwise it is that of the user's own local cluster, or else the given secret. Throws UsageError for an invalid setting.
 */
export async function locateCluster(
  flags: LocationFlags & TlsFlags & SecretOptions,
  io: Surroundings,
  dnsPatienceMs = 0,
): Promise<Pick<Reach, 'endpoints' | 'tls'>> {
  const tls = findTlsFiles(flags, io.env);
  const endpoints = await findEndpoints(flags, io, dnsPatienceMs);
  return { endpoints, tls: tls ?? useClusterCredential(endpoints, findSecret(flags, io.env)) };
}

/** Like `locateCluster`, for the addresses of a store. Also rejects with UNAVAILABLE if no local learner serves one. */
export async function locateStore(flags: LocationFlags & TlsFlags, io: Surroundings): Promise<StoreAddresses> {
  const tls = findTlsFiles(flags, io.env);
  const found = await findStore(flags, tls, io);
  const own = tls ?? (await useStoreCredential(found.addresses, findSecret({}, io.env)));
  return { addresses: found.addresses, tls: own ?? found.tls };
}
