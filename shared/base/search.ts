/** Binary search in a sorted list. */

/**
 * Returns the index of the first item, from index `from` on, for which `isBefore` is false. Returns the length of the
 * list if there is none.
 */
export function partitionPoint<T>(sorted: ArrayLike<T>, isBefore: (item: T, at: number) => boolean, from = 0): number {
  let low = from;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isBefore(sorted[middle] as T, middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}
