/**
 * Limits the number of open feeds across all windows, with Web Locks. Over HTTP/1.1, a browser opens at most six
 * connections to a server, and each feed occupies one. If feeds took all six, an action would be queued silently and
 * run at some unexpected later time.
 */

export const FEEDS_MAX = 4;

/** How long to wait for a connection: long enough for a feed that has just ended to release its own. */
const WAIT_MS = 2_000;

/** Runs a feed once a connection is free. Resolves with false, without running it, if none becomes free in time. */
export async function withConnection(signal: AbortSignal, feed: () => Promise<void>): Promise<boolean> {
  if (!mustShare()) return feed().then(() => true);
  const found = new AbortController();
  const waiting = AbortSignal.any([signal, found.signal, AbortSignal.timeout(WAIT_MS)]);
  let running: Promise<void> | undefined;
  const hold = async (): Promise<void> => {
    if (found.signal.aborted) return;
    found.abort();
    running = feed();
    await running;
  };
  await Promise.allSettled(
    Array.from({ length: FEEDS_MAX }, (_, at) => navigator.locks.request(`feed ${at}`, { signal: waiting }, hold)),
  );
  await running;
  return found.signal.aborted;
}

/**
 * Whether the limit applies: the page was loaded over HTTP/1, and has Web Locks, which browsers offer only on localhost
 * or over HTTPS.
 */
function mustShare(): boolean {
  const [loaded] = performance.getEntriesByType('navigation') as PerformanceNavigationTiming[];
  return 'locks' in navigator && loaded?.nextHopProtocol.startsWith('http/1') === true;
}
