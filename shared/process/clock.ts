import { randomBytes } from 'node:crypto';
import type { Clock, Random } from '../base/clock.ts';

/** The longest time that a timer of Node can wait, 24 days. With more it ends at once. */
export const TIMER_MS_MAX = 2 ** 31 - 1;

/** The clock of this process: `performance.now`, which never goes back, and real timers. */
export const realClock: Clock = {
  now: () => performance.now(),
  after(ms, callback) {
    const timer = setTimeout(callback, Math.min(ms, TIMER_MS_MAX));
    return () => {
      clearTimeout(timer);
    };
  },
};

/** The same, with timers that do not keep the process alive. */
export const backgroundClock: Clock = {
  now: () => performance.now(),
  after(ms, callback) {
    const timer = setTimeout(callback, Math.min(ms, TIMER_MS_MAX)).unref();
    return () => {
      clearTimeout(timer);
    };
  },
};

/** Chance for jitter and election timeouts. Nothing that must be unguessable or unique comes from here. */
export const realRandom: Random = { next: () => Math.random() };

/**
 * The 64 random bits that a start of a process goes by, as 16 hex digits. No two starts share them, so no two starts
 * ever share a ballot and proposers need no disk.
 */
export function newIncarnation(): string {
  return randomBytes(8).toString('hex');
}

/** 128 random bits as 32 hex digits: cluster ids, disk ids, client ids. */
export function newId(): string {
  return randomBytes(16).toString('hex');
}

/**
 * Waits for the work, but not longer than `ms` milliseconds. Returns whether it is done; rejects if it failed by then.
 */
export async function within(clock: Clock, ms: number, work: Promise<unknown>): Promise<boolean> {
  let cancel = (): void => undefined;
  const late = new Promise<boolean>((resolve) => {
    cancel = clock.after(ms, () => {
      resolve(false);
    });
  });
  try {
    return await Promise.race([work.then(() => true), late]);
  } finally {
    cancel();
  }
}
