/**
 * Over HTTP/1.1 a browser opens six connections to one server for all its windows together, and a feed keeps one. If feeds had all six, an
 * act would wait without a word and be carried out at some later time. So the windows share fewer connections for feeds, by Web Locks.
 */

export const FEEDS_MAX = 4;

/** Enough for a feed that has just ended to give its connection up. */
const WAIT_MS = 2_000;

/** Runs a feed while it holds a connection. Resolves with false, and runs nothing, if it gets none. */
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

/** Browsers offer locks only to pages from this machine, or by HTTPS. */
function mustShare(): boolean {
  const [loaded] = performance.getEntriesByType('navigation') as PerformanceNavigationTiming[];
  return 'locks' in navigator && loaded?.nextHopProtocol.startsWith('http/1') === true;
}
