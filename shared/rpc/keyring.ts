/**
 * The secrets with which this process acts as an operator of clusters without TLS. Only this file decides which secret
 * is sent to which address.
 */
import type { Metadata } from '@grpc/grpc-js';
import { hostOf, isLoopback } from './loopback.ts';

/** The header that holds the cluster's secret. */
export const SECRET_HEADER = 'synod-secret';
/** Sent with the secret by a caller that is not a member, so that the server applies its limits for clients. */
export const OPERATOR_HEADER = 'synod-operator';

type SecretFor = (address: string) => string | undefined;

const sources = new Set<SecretFor>();

/**
 * Registers a source of secrets. Calls to a loopback address then send the secret that `source` returns for it. Returns
 * a function that unregisters the source.
 */
export function showSecrets(source: SecretFor): () => void {
  sources.add(source);
  return () => void sources.delete(source);
}

/** Returns the secret for a loopback address. If several sources have one, the most recently registered wins. */
export function secretFor(address: string): string | undefined {
  let secret: string | undefined;
  for (const source of sources) secret = source(address) ?? secret;
  return secret !== undefined && isLoopback(hostOf(address)) ? secret : undefined;
}

/**
 * Adds the secret for `address` to the headers of a call without TLS, unless they already contain one, as a member's
 * do.
 */
export function withSecret(headers: Metadata, address: string): Metadata {
  const secret = secretFor(address);
  if (secret === undefined || headers.get(SECRET_HEADER).length > 0) return headers;
  const all = headers.clone();
  all.set(SECRET_HEADER, secret);
  all.set(OPERATOR_HEADER, 'true');
  return all;
}
