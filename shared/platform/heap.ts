/**
 * The last defence of the heap (R14). Each limit for callers bounds one thing, and together they allow more than a small heap holds. So a
 * role whose heap stays nearly full drops calls before Node ends it.
 */
import { constants, PerformanceObserver } from 'node:perf_hooks';
import { getHeapSpaceStatistics, getHeapStatistics } from 'node:v8';

const MIB = 1024 * 1024;
/** Node begins to give up on collections at 80%. */
const FULL_PART = 0.75;

/** Calls `onFull`, with words for people, after each full collection that leaves the heap nearly full. Returns what ends that. */
export function watchHeap(onFull: (why: string) => void): () => void {
  const limit = heapLimit([process.env['NODE_OPTIONS'] ?? '', ...process.execArgv]);
  const observer = new PerformanceObserver((list) => {
    if (!list.getEntries().some(isFullCollection)) return;
    const used = getHeapSpaceStatistics()
      .filter(({ space_name: name }) => !name.startsWith('new_'))
      .reduce((sum, { space_used_size: bytes }) => sum + bytes, 0);
    if (used < limit * FULL_PART) return;
    onFull(`the heap holds ${(used / MIB).toFixed(0)} of ${(limit / MIB).toFixed(0)} MiB (--max-old-space-size)`);
  });
  observer.observe({ entryTypes: ['gc'] });
  return () => {
    observer.disconnect();
  };
}

/** Bytes for old objects, by Node's flags. V8 reports only the sum with the space for young ones, which is much of a small heap. */
export function heapLimit(flags: readonly string[]): number {
  const given = [...flags.join(' ').matchAll(/--max[-_]old[-_]space[-_]size=([1-9]\d*)/g)].at(-1)?.[1];
  return given === undefined ? getHeapStatistics().heap_size_limit : Number(given) * MIB;
}

function isFullCollection(entry: object): boolean {
  return (entry as { detail?: { kind?: number } }).detail?.kind === constants.NODE_PERFORMANCE_GC_MAJOR;
}
