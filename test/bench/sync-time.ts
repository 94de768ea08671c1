/**
 * Measures how long the disk takes to make one small write durable, which is a lower bound for a proposal's latency.
 */
import { closeSync, fdatasync, fsyncSync, openSync, rmSync, writeSync } from 'node:fs';
import { join } from 'node:path';

const WRITE_BYTES = 4_096;

export interface SyncTime {
  readonly writes: number;
  readonly meanMs: number;
  readonly medianMs: number;
  readonly p99Ms: number;
}

/** Repeatedly writes 4 KiB and calls fdatasync. The file is filled beforehand, like a journal segment. */
export async function syncTime(directory: string, writes: number): Promise<SyncTime> {
  const path = join(directory, 'sync-time');
  const fd = openSync(path, 'w+', 0o600);
  try {
    const block = Buffer.alloc(WRITE_BYTES, 1);
    for (let at = 0; at < writes; at++) writeSync(fd, block, 0, WRITE_BYTES, at * WRITE_BYTES);
    fsyncSync(fd);
    block.fill(2);
    const times: number[] = [];
    for (let at = 0; at < writes; at++) {
      const began = performance.now();
      writeSync(fd, block, 0, WRITE_BYTES, at * WRITE_BYTES);
      await new Promise<void>((resolve, reject) => {
        fdatasync(fd, (error) => {
          if (error === null) resolve();
          else reject(error);
        });
      });
      times.push(performance.now() - began);
    }
    times.sort((a, b) => a - b);
    const at = (part: number): number => times[Math.min(times.length - 1, Math.floor(times.length * part))] ?? 0;
    const meanMs = times.reduce((sum, ms) => sum + ms, 0) / times.length;
    return { writes, meanMs, medianMs: at(0.5), p99Ms: at(0.99) };
  } finally {
    closeSync(fd);
    rmSync(path, { force: true });
  }
}
