import { Budget } from '#shared/base/budget.ts';
import { silentLog } from './silent-log.ts';

/** Creates a memory budget that neither logs nor sets timers. */
export function budgetOf(bytes = 2 ** 30): Budget {
  return new Budget('a test', bytes, silentLog, { now: () => 0, after: () => () => undefined });
}
