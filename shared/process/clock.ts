import { randomBytes } from 'node:crypto';
import type { Clock, Random } from '#shared/base/clock.ts';

/** The longest delay of a Node timer, about 24 days. A timer with a longer delay fires immediately. */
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

/** Like `realClock`, but its timers do not keep the process alive. */
export const backgroundClock: Clock = {
  now: () => performance.now(),
  after(ms, callback) {
    const timer = setTimeout(callback, Math.min(ms, TIMER_MS_MAX)).unref();
    return () => {
      clearTimeout(timer);
    };
  },
};

/** Randomness for jitter and election timeouts. Do not use it for values that must be unguessable or unique. */
export const realRandom: Random = { next: () => Math.random() };

/**
 * Returns an incarnation: 64 random bits, as 16 hex digits, that identify one run of a process. Ballots include it, so
 * a restarted proposer never reuses a ballot and needs no disk.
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
