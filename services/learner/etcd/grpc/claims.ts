/** The URLs at which another learner serves a store, according to its entry in that store's member list. */
import { DEFAULT_STORE } from '#shared/machine/stores.ts';
import type { StoreEntry } from '#shared/machine/stores.ts';
import { urlAbove } from '#shared/process/config/values.ts';

export interface Claim {
  readonly entry: StoreEntry;
  readonly learner: string;
  readonly urls: readonly string[];
}

/**
 * Filters out stale claims, whose URLs do not match the store's current port. A restore can change ports, and only a
 * store that is being served updates its member list. Two stores that had swapped ports would otherwise block each
 * other forever.
 */
export function presentClaims(claims: readonly Claim[]): Claim[] {
  const ofDefault = claims.filter(({ entry }) => entry.number === DEFAULT_STORE.number);
  const bases = new Map(ofDefault.map(({ learner, urls }) => [learner, urls[0]]));
  return claims.filter(({ entry, learner, urls }) => {
    const base = bases.get(learner);
    if (base === undefined || !URL.canParse(base)) return true;
    const origin = originOf(urlAbove(base, entry.port));
    return origin !== undefined && urls.some((url) => originOf(url) === origin);
  });
}

function originOf(url: string): string | undefined {
  return URL.canParse(url) ? new URL(url).origin : undefined;
}
