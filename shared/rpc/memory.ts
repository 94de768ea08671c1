/**
 * The last defence of the memory of a process (R14). Each limit for callers bounds one kind of buffer, and together they allow more than a
 * small container has. So a role whose memory is nearly full ends what holds most, before the kernel ends the role.
 */
import { totalmem } from 'node:os';
import type { Load } from './server/giving-way.ts';
import { bytesOf, relieveMemory } from './server/relief.ts';
import { collectGarbage } from '../process/heap.ts';

const MIB = 1024 * 1024;
const LOOK_MS = 50;
/** Parts of the limit. The rest is for Node itself, for the gaps that the allocator leaves, and for what comes between two looks. */
const FULL_PART = 0.5;
const RELIEVED_PART = 0.4;
/** Callers that together hold no more are not to blame. If they hold more, they keep half of it, or each further request would force a collection. */
const BLAMED_PART = 1 / 8;

export interface Memory {
  readonly limit: number;
  /**
   * Bytes of the heap and of buffers, with garbage. Not the resident size: that includes the mapped file of a learner, and stays high after
   * buffers are freed, so callers would be blamed for good.
   */
  used(): number;
  collect(): void;
}

/** Returns a function that stops watching. */
export function watchMemory(loads: () => readonly Load[]): () => void {
  const memory = { limit: memoryLimit(), used: usedBytes, collect: collectGarbage };
  const timer = setInterval(() => {
    defendMemory(memory, loads);
  }, LOOK_MS).unref();
  return () => {
    clearInterval(timer);
  };
}

/** One look. Garbage goes first: Node lets more than 100 MiB of buffers wait for a collection. */
export function defendMemory(memory: Memory, loadsNow: () => readonly Load[]): void {
  const { limit } = memory;
  if (memory.used() < limit * FULL_PART) return;
  const loads = loadsNow();
  const held = bytesOf(loads);
  if (held <= limit * BLAMED_PART) return;
  memory.collect();
  const used = memory.used();
  const excess = Math.min(used - limit * RELIEVED_PART, held - (limit * BLAMED_PART) / 2);
  const why = `the heap and buffers take ${(used / MIB).toFixed(0)} MiB, the memory limit is ${(limit / MIB).toFixed(0)} MiB`;
  relieveMemory(loads, excess, why);
}

/** Bytes of the container, or of the machine. Without a limit, Node reports nothing, zero or a huge number. */
export function memoryLimit(constrained: number | undefined = process.constrainedMemory(), total = totalmem()): number {
  return constrained > 0 ? Math.min(constrained, total) : total;
}

function usedBytes(): number {
  try {
    const { heapTotal, arrayBuffers } = process.memoryUsage();
    return heapTotal + arrayBuffers;
  } catch {
    // It opens a file, and the process may have none left.
    return 0;
  }
}
