/** Where other learners serve stores, by their own word in the member lists. */
import { DEFAULT_STORE } from '../../../../shared/machine/stores.ts';
import type { StoreEntry } from '../../../../shared/machine/stores.ts';
import { urlAbove } from '../../../../shared/process/config/values.ts';

export interface Claim {
  readonly entry: StoreEntry;
  readonly learner: string;
  readonly urls: readonly string[];
}

/**
 * Without the URLs at which a learner would no longer serve that store. A restore can give stores other ports, and only
 * a store that is served renews its list: two stores with each other's old ports would wait for ever.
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
