/** The heap limit, and the memory budget and advice that are derived from it. */
import { totalmem } from 'node:os';
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

const MIB = 1024 * 1024;
/**
 * The fraction of the heap limit at which the heap counts as nearly full. Node starts giving up on garbage collection
 * at 80%.
 */
const FULL_PART = 0.75;

type Collect = (options?: { readonly type: 'minor' }) => void;
let gc: Collect | undefined;

/** Runs a full garbage collection synchronously. */
export function collectGarbage(): void {
  // `--expose-gc` adds `gc` only to contexts created after it is set, so get the function from a new context.
  if (gc === undefined) setFlagsFromString('--expose-gc');
  gc ??= runInNewContext('gc') as Collect;
  gc();
  // Buffers are freed on another thread. Any further collection waits for that thread, so run a cheap one.
  gc({ type: 'minor' });
}

function describe(bytes: number, limit: number): string {
  return `the heap holds ${(bytes / MIB).toFixed(0)} of ${(limit / MIB).toFixed(0)} MiB (--max-old-space-size)`;
}

/**
 * Returns the limit of the old generation in bytes, from `--max-old-space-size`. V8's own figure is only the fallback,
 * because it includes the young generation: with a flag of 320 MiB, it can be 416.
 */
export function heapLimit(flags = [process.env['NODE_OPTIONS'] ?? '', ...process.execArgv]): number {
  const given = [...flags.join(' ').matchAll(/--max[-_]old[-_]space[-_]size=([1-9]\d*)/g)].at(-1)?.[1];
  return given === undefined ? getHeapStatistics().heap_size_limit : Number(given) * MIB;
}

/**
 * Returns the default memory budget: half of the heap limit or of the container's memory, whichever is smaller. The
 * rest is for Node, garbage and decoded copies.
 */
export function defaultMemoryBytes(): number {
  // Without a container limit, `constrainedMemory` returns zero or a huge number.
  const container = Math.min(process.constrainedMemory() || Infinity, totalmem());
  return Math.min(heapLimit(), container) / 2;
}

/**
 * Returns a warning if the young generation is too large for the heap, or else undefined. V8 runs only full collections
 * once two thirds of the young generation no longer fit beside the old objects. That should not happen before the heap
 * is nearly full.
 */
export function youngSpaceAdvice(limit = heapLimit(), total = getHeapStatistics().heap_size_limit): string | undefined {
  const slowFrom = limit - ((total - limit) * 2) / 3;
  if (slowFrom >= limit * FULL_PART) return undefined;
  return `once ${describe(Math.max(0, slowFrom), limit)}, this Node makes only full collections and the role becomes slow: add --max-semi-space-size=16 to NODE_OPTIONS, or raise the heap`;
}

/**
 * Whether the stderr of an aborted process shows that it ran out of memory. The signal alone does not tell, because
 * LMDB also aborts on a damaged page.
 */
export function blamesMemory(stderr: string): boolean {
  return /out of memory|\bOOM\b|bad_alloc|allocation failed|cannot allocate memory/i.test(stderr);
}
