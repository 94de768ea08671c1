/**
 * Caches the result of `work`. Calls made while it runs, or within `maxAgeMs` after it ends, share that result, even if
 * it is a failure.
 */
export function memo<T>(work: () => T | Promise<T>, maxAgeMs = 0): () => Promise<T> {
  let last: Promise<T> | undefined;
  let staleAt = 0;
  return () => {
    if (last !== undefined && performance.now() < staleAt) return last;
    staleAt = Infinity;
    last = Promise.try(work).finally(() => {
      staleAt = performance.now() + maxAgeMs;
    });
    return last;
  };
}
