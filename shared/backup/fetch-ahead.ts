/**
 * Prefetches small files that are read in order. One request to S3 takes tens of milliseconds, and a busy day leaves
 * tens of thousands of segments.
 */
import type { StoredFile, Target } from './target.ts';

/** At most this many files, the current one included, are being fetched or wait in memory. */
export const AHEAD_FILES = 32;
/** Maximum total bytes of prefetched files. A larger file is not prefetched, but streamed when its turn comes. */
export const AHEAD_BYTES = 16 * 1024 * 1024;

/**
 * Yields each file with a target from which to read it, while the following files are fetched. An error is thrown only when its file is
 * read, so a damaged file beyond the point of a restore does no harm.
 */
export async function* fetchAhead<File extends StoredFile>(
  target: Target,
  files: readonly File[],
): AsyncGenerator<readonly [File, Target], void> {
  const fetches: Promise<Uint8Array[]>[] = [];
  let bytes = 0;
  try {
    for (const [at, file] of files.entries()) {
      while (fetches.length < AHEAD_FILES) {
        const next = files[at + fetches.length];
        if (next === undefined || bytes + next.bytes > AHEAD_BYTES) break;
        const fetched = Array.fromAsync(target.get(next.name));
        fetched.catch(() => undefined);
        fetches.push(fetched);
        bytes += next.bytes;
      }
      const [current] = fetches;
      yield [file, current === undefined ? target : { ...target, get: () => piecesOf(current) }];
      if (fetches.shift() !== undefined) bytes -= file.bytes;
    }
  } finally {
    // Wait for pending fetches. The caller may close the target next, and the AWS SDK would retry the requests that
    // this interrupts.
    await Promise.allSettled(fetches);
  }
}

async function* piecesOf(fetched: Promise<Uint8Array[]>): AsyncIterable<Uint8Array> {
  yield* await fetched;
}
