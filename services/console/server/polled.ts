/** One look at the cluster for all pages: members are asked as often for a hundred pages as for one, and never for none. */
import { setTimeout as sleep } from 'node:timers/promises';

/** Each call begins a look, but waits for it only if none has ended within `ms`. */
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

/** Looks every `ms`, and yields what differs from the look before. Ends with the signal. */
export async function* changes<T>(ms: number, look: () => Promise<T>, signal: AbortSignal): AsyncGenerator<T> {
  for (let sent = ''; !signal.aborted;) {
    const value = await look();
    const json = JSON.stringify(value);
    if (json !== sent) yield value;
    sent = json;
    await sleep(ms, undefined, { signal }).catch(() => undefined);
  }
}
