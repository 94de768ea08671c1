/** How the feeds of this view stay up to date. */
import { hash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { spanOf } from '../../../../shared/client/store/keys.ts';
import { read } from '../../../../shared/client/store/store.ts';
import { DEFAULT_TIMING } from '../../../../shared/base/timing.ts';
import { readableParts } from './reader.ts';
import type { Reader } from './reader.ts';

export const LOOK_MS = 4 * DEFAULT_TIMING.heartbeatMs;
/** A feed rests so many times as long as it has worked, so that a costly page cannot keep a learner busy. */
const REST = 4;
const REST_MS_MAX = 10_000;

export interface Looking<T> {
  /** Cheap, and different whenever `look` may be. It also finds out that the store no longer answers. */
  readonly stamp: () => Promise<number | string>;
  readonly look: () => Promise<T>;
  /** The stamp of a look that the caller has made already. */
  readonly seen?: number;
  /** Default `LOOK_MS`. */
  readonly everyMs?: number;
}

/** Looks whenever the stamp has changed, and yields what differs from the look before. */
export async function* live<T>(
  { stamp, look, seen, everyMs = LOOK_MS }: Looking<T>,
  signal: AbortSignal,
): AsyncGenerator<T> {
  let stamped: number | string | undefined = seen;
  for (let sent = ''; !signal.aborted;) {
    const start = performance.now();
    const now = await stamp();
    const value: T | undefined = now === stamped ? undefined : await look();
    const tookMs = performance.now() - start;
    // A feed keeps only a digest, because there may be many, each with a large value.
    const digest: string = value === undefined ? sent : hash('sha256', JSON.stringify(value));
    if (value !== undefined && digest !== sent) yield value;
    [stamped, sent] = [now, digest];
    await sleep(Math.max(everyMs - tookMs, Math.min(REST * tookMs, REST_MS_MAX)), undefined, { signal });
  }
}

/** The current revision, by a read of one key with the prefix. The store refuses that if the user may read no such key. */
export async function revisionAt(reader: Reader, prefix: Uint8Array, signal: AbortSignal): Promise<number> {
  const span = spanOf(prefix, true);
  const [{ key } = span] = readableParts(reader, span);
  const { header } = await read(reader.client, { key, countOnly: true }, { signal });
  return Number(header?.revision);
}
