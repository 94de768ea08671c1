/** The logs that are stores. Their commands come from learners alone. */
import type { MachineOf } from '../machine/state-machine.ts';
import { isStoreLog, STORE_LOG_PREFIX } from '../machine/stores.ts';
import { store } from './machine.ts';

/** The log of the store with this number, from 1. */
export function storeLog(number: number): string {
  return `${STORE_LOG_PREFIX}${number}`;
}

/** The number of the store with this log; undefined for any other log. */
export function storeNumber(log: string): number | undefined {
  return isStoreLog(log) ? Number(log.slice(STORE_LOG_PREFIX.length)) : undefined;
}

/** The state machines of stores, and those of all other logs. */
export function withStores(others: MachineOf): MachineOf {
  return (log) => (isStoreLog(log) ? store : others(log));
}
