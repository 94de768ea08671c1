/** Calls during the work, or within `maxAgeMs` of its end, share its answer. A failure is shared like an answer. */
export function memo<T>(work: () => T | Promise<T>, maxAgeMs = 0): () => Promise<T> {
  let last: Promise<T> | undefined;
  let staleAt = 0;
  return () => {
    if (last !== undefined && performance.now() < staleAt) return last;
    staleAt = Infinity;
    last = new Promise<T>((resolve) => resolve(work())).finally(() => {
      staleAt = performance.now() + maxAgeMs;
    });
    return last;
  };
}
