/**
 * Checks that each acknowledged put took effect exactly once. A key's version counts its puts, and the store's revision
 * counts all writes.
 */
import { SynodError } from '#shared/base/errors.ts';
import { KVService, RangeRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { RangeResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { at, CALL } from './sides.ts';
import type { Store } from './sides.ts';

const TRIES = 20;

/**
 * Performs a range request with retries, because a member abandons a read after a few seconds regardless of the
 * caller's timeout.
 */
export async function read(address: string, request: RangeRequest, tls: Store['tls']): Promise<RangeResponse> {
  for (let tries = 1; ; tries++)
    try {
      return await at(address, tls, (store) => store.unary(KVService.range, request, CALL));
    } catch (error) {
      const isRetryable = error instanceof SynodError && ['UNAVAILABLE', 'DEADLINE_EXCEEDED'].includes(error.code);
      if (!isRetryable || tries === TRIES) throw error;
    }
}

/**
 * Returns each key's version, or 0 if the key is missing, using one linearizable read that spans all the keys. Keys are
 * latin1 strings.
 */
export async function versionsAt(address: string, keys: readonly string[], tls?: Store['tls']): Promise<number[]> {
  if (keys.length === 0) return [];
  const sorted = keys.toSorted();
  const range = {
    key: Buffer.from(sorted[0] ?? '', 'latin1'),
    rangeEnd: Buffer.from(`${sorted.at(-1) ?? ''}\0`, 'latin1'),
  };
  const request = RangeRequest.fromPartial({ ...range, keysOnly: true });
  const { kvs } = await read(address, request, tls);
  const versions = new Map(kvs.map(({ key, version }) => [Buffer.from(key).toString('latin1'), Number(version)]));
  return keys.map((key) => versions.get(key) ?? 0);
}

/** Compares the keys' versions at every member with `expected`. Returns descriptions of missing and duplicated puts. */
export async function checkVersions(
  { addresses, tls }: Store,
  keys: readonly string[],
  expected: readonly number[],
): Promise<string[]> {
  const faults = addresses.map(async (address) =>
    versionFaults(expected, await versionsAt(address, keys, tls), address),
  );
  return (await Promise.all(faults)).flat();
}

export async function revisionAt(address: string, tls: Store['tls']): Promise<number> {
  const { header } = await read(address, RangeRequest.fromPartial({ key: Buffer.of(0), countOnly: true }), tls);
  return Number(header?.revision);
}

/** Returns a failure for each member whose revision differs from `expected`. */
export async function checkRevisions({ addresses, tls }: Store, expected: number): Promise<string[]> {
  const faults = addresses.map(async (address) => versionFaults([expected], [await revisionAt(address, tls)], address));
  return (await Promise.all(faults)).flat();
}

/** Compares expected and actual versions key by key. Returns descriptions of missing and duplicated puts. */
export function versionFaults(expected: readonly number[], found: readonly number[], address: string): string[] {
  const differences = expected.map((version, key) => (found[key] ?? 0) - version);
  const missing = differences.reduce((sum, difference) => sum + Math.max(0, -difference), 0);
  const surplus = differences.reduce((sum, difference) => sum + Math.max(0, difference), 0);
  return [
    ...(missing === 0 ? [] : [`${missing} acknowledged puts are missing at ${address}`]),
    ...(surplus === 0 ? [] : [`${surplus} puts more than were acknowledged took effect at ${address}`]),
  ];
}
