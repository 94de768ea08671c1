import { Scheduler } from '../../shared/base/scheduler.ts';

/** A scheduler that does all work in ticks, one step in each. It puts its ticks into `ticks`, and the test runs them. */
export function stepping(ticks: (() => void)[]): Scheduler {
  let now = 0;
  const scheduler = new Scheduler({ now: () => (now += 1_000), nextTick: (tick) => ticks.push(tick) });
  const hasTime = scheduler.hasTime.bind(scheduler);
  // The question plans the next tick.
  scheduler.hasTime = (lane) => (hasTime(lane), false);
  return scheduler;
}
