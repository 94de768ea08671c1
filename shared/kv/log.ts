/** The names of the logs that hold stores. Only learners propose commands to these logs. */
import { isStoreLog, STORE_LOG_PREFIX } from '#shared/machine/stores.ts';

/** Returns the log name of a store. Stores are numbered from 1. */
export function storeLog(number: number): string {
  return `${STORE_LOG_PREFIX}${number}`;
}

/** The number of the store with this log; undefined for any other log. */
export function storeNumber(log: string): number | undefined {
  return isStoreLog(log) ? Number(log.slice(STORE_LOG_PREFIX.length)) : undefined;
}
