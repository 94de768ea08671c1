/** Limits and a scheduler for unit tests of an acceptor's components. */
import { divideMemory, type Limits } from '../../services/acceptor/limits.ts';
import { memoryOf } from '#shared/base/budget.ts';
import type { Clock } from '#shared/base/clock.ts';
import { Scheduler } from '#shared/base/scheduler.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { silentLog } from './silent-log.ts';

const STILL: Clock = { now: () => 0, after: () => () => undefined };

/** Returns the limits of an acceptor process that has `bytes` of memory. */
export function acceptorLimits(bytes = 2 ** 30): Limits {
  return divideMemory(memoryOf(bytes, silentLog, STILL), DEFAULT_TIMING);
}

export function schedulerOn(clock: Clock): Scheduler {
  return new Scheduler({ now: () => clock.now(), nextTick: (tick) => void clock.after(0, tick) });
}
