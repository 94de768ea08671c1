import { Scheduler } from '#shared/base/scheduler.ts';

/**
 * Creates a scheduler that defers all work and runs one step per tick. It appends its ticks to `ticks`, for the test to
 * run.
 */
export function stepping(ticks: (() => void)[]): Scheduler {
  let now = 0;
  const scheduler = new Scheduler({ now: () => (now += 1_000), nextTick: (tick) => ticks.push(tick) });
  const hasTime = scheduler.hasTime.bind(scheduler);
  // Still call the real `hasTime`, because it schedules the next tick as a side effect.
  scheduler.hasTime = (lane) => (hasTime(lane), false);
  return scheduler;
}
