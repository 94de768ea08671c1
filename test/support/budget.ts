import { Budget } from '../../shared/base/budget.ts';
import { silentLog } from './silent-log.ts';

/** A share that writes no log and sets no timer. */
export function budgetOf(bytes = 2 ** 30): Budget {
  return new Budget('a test', bytes, silentLog, { now: () => 0, after: () => () => undefined });
}
