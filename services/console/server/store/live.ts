/** The polling loop that keeps the feeds of the Store view up to date. */
import { hash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { spanOf } from '#shared/client/store/keys.ts';
import { read } from '#shared/client/store/store.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { readableParts } from './reader.ts';
import type { Reader } from './reader.ts';

export const POLL_MS = 4 * DEFAULT_TIMING.heartbeatMs;
/**
 * After each poll, a feed sleeps at least this many times as long as the poll took, so that an expensive page cannot
 * keep a learner busy.
 */
const REST = 4;
const REST_MS_MAX = 10_000;

export interface PollOptions<T> {
  /**
   * Returns a cheap token that changes whenever the result of `look` may have changed. Calling it also detects an
   * unreachable store.
   */
  readonly stamp: () => Promise<number | string>;
  readonly look: () => Promise<T>;
  /** The stamp of a result that the caller has already sent. */
  readonly seen?: number;
  /** The polling interval. Default: `POLL_MS`. */
  readonly everyMs?: number;
}

/** Calls `look` whenever the stamp has changed, and yields each result that differs from the previous one. */
export async function* live<T>(
  { stamp, look, seen, everyMs = POLL_MS }: PollOptions<T>,
  signal: AbortSignal,
): AsyncGenerator<T> {
  let stamped: number | string | undefined = seen;
  for (let sent = ''; !signal.aborted;) {
    const start = performance.now();
    const now = await stamp();
    const value: T | undefined = now === stamped ? undefined : await look();
    const tookMs = performance.now() - start;
    // Keep only a hash of the last result, because there may be many feeds, each with a large value.
    const digest: string = value === undefined ? sent : hash('sha256', JSON.stringify(value));
    if (value !== undefined && digest !== sent) yield value;
    [stamped, sent] = [now, digest];
    await sleep(Math.max(everyMs - tookMs, Math.min(REST * tookMs, REST_MS_MAX)), undefined, { signal });
  }
}

/**
 * Gets the current revision by reading one key with the prefix. The store refuses the read if the user may read no such
 * key.
 */
export async function revisionAt(reader: Reader, prefix: Uint8Array, signal: AbortSignal): Promise<number> {
  const span = spanOf(prefix, true);
  const [{ key } = span] = readableParts(reader, span);
  const { header } = await read(reader.client, { key, countOnly: true }, { signal });
  return Number(header?.revision);
}
