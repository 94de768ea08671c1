/** The size of the heap, and what follows from it. */
import { totalmem } from 'node:os';
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

const MIB = 1024 * 1024;
/** Node begins to give up on collections at 80%. */
const FULL_PART = 0.75;

type Collect = (options?: { readonly type: 'minor' }) => void;
let gc: Collect | undefined;

/** A full collection, at once. */
export function collectGarbage(): void {
  // The flag gives `gc` only to contexts that are made afterwards.
  if (gc === undefined) setFlagsFromString('--expose-gc');
  gc ??= runInNewContext('gc') as Collect;
  gc();
  // Another thread frees the buffers. The next collection waits for it, however small it is.
  gc({ type: 'minor' });
}

function describe(bytes: number, limit: number): string {
  return `the heap holds ${(bytes / MIB).toFixed(0)} of ${(limit / MIB).toFixed(0)} MiB (--max-old-space-size)`;
}

/**
 * Bytes for old objects, by `--max-old-space-size`. Without that flag, V8's own limit, which includes the space for young objects: for a
 * flag of 320 MiB, Node can report 416.
 */
export function heapLimit(flags = [process.env['NODE_OPTIONS'] ?? '', ...process.execArgv]): number {
  const given = [...flags.join(' ').matchAll(/--max[-_]old[-_]space[-_]size=([1-9]\d*)/g)].at(-1)?.[1];
  return given === undefined ? getHeapStatistics().heap_size_limit : Number(given) * MIB;
}

/** The memory budget of a process: half of its heap or of its container. The rest is for Node, for garbage, and for decoded copies. */
export function defaultMemoryBytes(): number {
  // Without a limit, Node reports zero or a huge number.
  const container = Math.min(process.constrainedMemory() || Infinity, totalmem());
  return Math.min(heapLimit(), container) / 2;
}

/**
 * What to tell operators if the space for young objects is too large for the heap; otherwise undefined. V8 makes only full collections
 * once two thirds of that space no longer fit beside the old objects. That must not begin before the heap is nearly full.
 */
export function youngSpaceAdvice(limit = heapLimit(), total = getHeapStatistics().heap_size_limit): string | undefined {
  const slowFrom = limit - ((total - limit) * 2) / 3;
  if (slowFrom >= limit * FULL_PART) return undefined;
  return `once ${describe(Math.max(0, slowFrom), limit)}, this Node makes only full collections and the role becomes slow: add --max-semi-space-size=16 to NODE_OPTIONS, or raise the heap`;
}

/** Whether the standard error of a process that has aborted blames the memory. LMDB aborts with the same signal at a damaged page. */
export function blamesMemory(said: string): boolean {
  return /out of memory|\bOOM\b|bad_alloc|allocation failed|cannot allocate memory/i.test(said);
}
