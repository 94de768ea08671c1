/**
 * Helpers for polling. The cluster is polled only while a page is open, and no more often for a hundred pages than for
 * one.
 */
import { setTimeout as sleep } from 'node:timers/promises';

/**
 * Wraps a slow poll. Each call starts a new poll, but returns the previous result at once if that is less than `ms`
 * old.
 */
export function lastKnown<T>(ms: number, look: () => Promise<T>): () => Promise<T> {
  let last: { readonly ended: Promise<T>; readonly atMs: number } | undefined;
  return () => {
    const next = look();
    const keep = (): void => {
      last = { ended: next, atMs: performance.now() };
    };
    next.then(keep, keep);
    return last !== undefined && performance.now() - last.atMs < ms ? last.ended : next;
  };
}

/** Polls every `ms` until the signal aborts, and yields each result that differs from the previous one. */
export async function* changes<T>(ms: number, look: () => Promise<T>, signal: AbortSignal): AsyncGenerator<T> {
  for (let sent = ''; !signal.aborted;) {
    const value = await look();
    const json = JSON.stringify(value);
    if (json !== sent) yield value;
    sent = json;
    await sleep(ms, undefined, { signal }).catch(() => undefined);
  }
}
