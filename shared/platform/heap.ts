/**
 * The last defence of the heap (R14). Each limit for callers bounds one thing, and together they allow more than a small heap holds. So a
 * role whose heap is nearly full drops calls before Node ends it.
 */
import { constants, PerformanceObserver } from 'node:perf_hooks';
import { getHeapSpaceStatistics, getHeapStatistics } from 'node:v8';

const MIB = 1024 * 1024;
/** Node begins to give up on collections at 80%. */
const FULL_PART = 0.75;
/** After an alarm that did not help, the next one needs so much growth: what fills the heap may belong to no caller. */
const GROWTH_PART = 0.03;

/** Returns a function that is given the bytes in use after each full collection, and says whether calls should be dropped. */
export function heapAlarm(limit: number): (used: number) => boolean {
  const full = limit * FULL_PART;
  let threshold = full;
  return (used) => {
    if (used < full) threshold = full;
    if (used < threshold) return false;
    threshold = used + limit * GROWTH_PART;
    return true;
  };
}

/** Calls `onFull`, with words for people, when `heapAlarm` says so. Returns a function that stops watching. */
export function watchHeap(onFull: (why: string) => void): () => void {
  const limit = heapLimit();
  const isAlarming = heapAlarm(limit);
  const observer = new PerformanceObserver((list) => {
    if (!list.getEntries().some(isFullCollection)) return;
    const used = getHeapSpaceStatistics()
      .filter(({ space_name: name }) => !name.startsWith('new_'))
      .reduce((sum, { space_used_size: bytes }) => sum + bytes, 0);
    if (!isAlarming(used)) return;
    onFull(`the heap holds ${(used / MIB).toFixed(0)} of ${(limit / MIB).toFixed(0)} MiB (--max-old-space-size)`);
  });
  observer.observe({ entryTypes: ['gc'] });
  return () => {
    observer.disconnect();
  };
}

/**
 * Bytes for old objects, by `--max-old-space-size`. Without that flag, V8's own limit, which includes the space for young objects: for a
 * flag of 320 MiB, Node 24 can report 512.
 */
export function heapLimit(flags = [process.env['NODE_OPTIONS'] ?? '', ...process.execArgv]): number {
  const given = [...flags.join(' ').matchAll(/--max[-_]old[-_]space[-_]size=([1-9]\d*)/g)].at(-1)?.[1];
  return given === undefined ? getHeapStatistics().heap_size_limit : Number(given) * MIB;
}

function isFullCollection(entry: object): boolean {
  return (entry as { detail?: { kind?: number } }).detail?.kind === constants.NODE_PERFORMANCE_GC_MAJOR;
}
