/** Binary search in a sorted list. */

/** The position of the first item from `from` on that is not before the wanted place; the length of the list if all are. */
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
