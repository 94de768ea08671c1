/** The logs that are stores. Their commands come from learners alone. */
import { isStoreLog, STORE_LOG_PREFIX } from '../machine/stores.ts';

/** The log of the store with this number, from 1. */
export function storeLog(number: number): string {
  return `${STORE_LOG_PREFIX}${number}`;
}

/** The number of the store with this log; undefined for any other log. */
export function storeNumber(log: string): number | undefined {
  return isStoreLog(log) ? Number(log.slice(STORE_LOG_PREFIX.length)) : undefined;
}
