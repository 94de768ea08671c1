import type { Clock } from './clock.ts';

/**
 * Calls `tick` about every `ms` milliseconds until the function returned is called. A tick that comes late is not made up for:
 * a paused process gets one tick after its pause, not a hundred.
 */
export function everyMs(clock: Clock, ms: number, tick: () => void): () => void {
  let stopped = false;
  let cancel = (): void => undefined;
  const arm = (): void => {
    cancel = clock.after(ms, () => {
      if (stopped) return;
      arm();
      tick();
    });
  };
  arm();
  return () => {
    stopped = true;
    cancel();
  };
}
