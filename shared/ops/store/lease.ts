/** The ids of leases, as people see them. */
import { UsageError } from '../usage.ts';

/** The id of a lease in hex, as etcdctl has it. */
export function leaseText(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16).padStart(16, '0');
}

/** Throws UsageError. */
export function readLease(given: string): bigint {
  if (/^[0-9a-f]{1,16}$/i.test(given)) return BigInt.asIntN(64, BigInt(`0x${given}`));
  throw new UsageError(
    `a lease is known by up to 16 hex digits, as lease grant prints them, not ${JSON.stringify(given)}`,
  );
}
