/** Draws random store operations. They use only a few keys, so that they conflict. */
import type { Prng } from '../../support/prng.ts';

/** A store operation. `back` selects a revision: that many before the newest one that any client has seen. */
export type StoreCall =
  | {
      readonly do: 'get';
      readonly key: string;
      readonly end: string;
      readonly back?: number | undefined;
      readonly serializable?: boolean;
    }
  | { readonly do: 'put'; readonly key: string; readonly lease?: number }
  | { readonly do: 'delete'; readonly key: string; readonly end: string }
  | {
      readonly do: 'txn';
      /**
       * The key to compare. The condition is that its version equals `version`, or that it was modified after the
       * revision `after` steps back.
       */
      readonly if: string;
      readonly version?: number | undefined;
      readonly after?: number | undefined;
      readonly then: readonly StoreCall[];
      readonly else: readonly StoreCall[];
    }
  /** Puts all these keys if each still has the given modification revision; 0 requires that the key does not exist. */
  | { readonly do: 'swap'; readonly keys: readonly { readonly key: string; readonly revision: number }[] }
  | { readonly do: 'compact'; readonly back: number }
  | { readonly do: 'grant'; readonly lease: number; readonly ttl: number }
  | { readonly do: 'renew' | 'revoke'; readonly lease: number };

export const KEYS = ['a', 'b', 'c', 'd', 'e', 'f'];
/** Range ends to draw from: '' selects one key, a letter a bounded range, and '\0' all keys from the start key on. */
const ENDS = ['', '', 'd', 'z', '\0'];

export function drawCall(prng: Prng): StoreCall {
  const kind = prng.next();
  if (kind < 0.05) return { do: 'compact', back: prng.below(8) };
  if (kind < 0.2) return drawTxn(prng);
  return drawOp(prng, KEYS, true);
}

/** Draws a transaction. Each operation of a branch uses a different key, because etcd forbids changing a key twice. */
function drawTxn(prng: Prng): StoreCall {
  const ops = (): StoreCall[] =>
    Array.from({ length: prng.below(4) }, (_, at) => drawOp(prng, KEYS.slice(at, at + 1), false));
  const isVersion = prng.chance(0.6);
  return {
    do: 'txn',
    if: prng.pick(KEYS),
    version: isVersion ? prng.below(3) : undefined,
    after: isVersion ? undefined : prng.below(10),
    then: ops(),
    else: ops(),
  };
}

function drawOp(prng: Prng, keys: readonly string[], isAlone: boolean): StoreCall {
  const key = prng.pick(keys);
  const kind = prng.next();
  if (kind < 0.4) {
    const back = prng.chance(0.3) ? prng.below(10) : undefined;
    return { do: 'get', key, end: prng.pick(ENDS), back, serializable: prng.chance(0.4) };
  }
  if (kind < 0.55) return { do: 'delete', key, end: isAlone ? prng.pick(ENDS) : '' };
  return { do: 'put', key };
}
