import { readSync } from 'node:fs';

/**
 * Reads `length` bytes at `position`, or fewer at the end of the file. The read is synchronous, because a round trip
 * through the thread pool costs many times as much as a short read.
 */
export function readAt(file: number, position: number, length: number): Buffer {
  const bytes = Buffer.allocUnsafe(length);
  for (let filled = 0; filled < length;) {
    const count = readSync(file, bytes, filled, length - filled, position + filled);
    if (count === 0) return bytes.subarray(0, filled);
    filled += count;
  }
  return bytes;
}
