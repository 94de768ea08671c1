/** The secrets of clusters without TLS that this process operates. This is the one place that decides which address is sent which. */
import type { Metadata } from '@grpc/grpc-js';
import { hostOf, isLoopback } from './loopback.ts';

/** The header that holds the cluster's secret. */
export const SECRET_HEADER = 'synod-secret';
/** Comes with the secret where the caller is no member, and so has the limits of clients. */
export const OPERATOR_HEADER = 'synod-operator';

type SecretFor = (address: string) => string | undefined;

const sources = new Set<SecretFor>();

/** From now on, a call to an address on loopback shows the secret that `source` has for it. Returns what ends that. */
export function showSecrets(source: SecretFor): () => void {
  sources.add(source);
  return () => void sources.delete(source);
}

/** The latest source that has one counts. */
export function secretFor(address: string): string | undefined {
  let secret: string | undefined;
  for (const source of sources) secret = source(address) ?? secret;
  return secret !== undefined && isLoopback(hostOf(address)) ? secret : undefined;
}

/** The headers of a call without TLS to this address. A member's have the secret already. */
export function withSecret(headers: Metadata, address: string): Metadata {
  const secret = secretFor(address);
  if (secret === undefined || headers.get(SECRET_HEADER).length > 0) return headers;
  const all = headers.clone();
  all.set(SECRET_HEADER, secret);
  all.set(OPERATOR_HEADER, 'true');
  return all;
}
