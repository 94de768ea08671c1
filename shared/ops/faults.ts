/** Lists and heals the injected faults of one member, and interprets the ways in which that can fail. */
import { ClientError } from '#shared/client/errors.ts';
import type { Reach } from './reach.ts';
import { isDown } from './reach.ts';
import { isTransient } from '#shared/base/retry.ts';
import { faults } from '#shared/client/faults.ts';
import type { Fault } from '#shared/client/faults.ts';

type CallOptions = Pick<Reach, 'timeoutMs' | 'tls'>;

/** A member's faults, or why they are not known. `disabled`: the member runs without the setting `faults`. */
export type ListedFaults = readonly Fault[] | 'disabled' | 'unreachable';

export function areFaultsDisabled(error: unknown): boolean {
  return error instanceof ClientError && error.code === 'FAILED_PRECONDITION';
}

/** Whether the member has no FaultService, like an acceptor that is implemented in another language. */
export function lacksFaults(error: unknown): boolean {
  return error instanceof ClientError && error.code === 'UNIMPLEMENTED';
}

/** A member that is down, or that does not support faults, has none. */
export async function listFaultsAt(address: string, { timeoutMs, tls }: CallOptions): Promise<ListedFaults> {
  try {
    return (await faults.list(address, timeoutMs, tls)).faults;
  } catch (error) {
    if (areFaultsDisabled(error)) return 'disabled';
    if (lacksFaults(error) || isDown(error)) return [];
    if (error instanceof ClientError && isTransient(error)) return 'unreachable';
    throw error;
  }
}

/**
 * Heals these faults, or all if `ids` is undefined, and resolves with how many were in force. Rejects only if the member may still have
 * them: one that is down, or that cannot have faults, has nothing to heal.
 */
export async function healFaultsAt(
  address: string,
  ids: readonly string[] | undefined,
  { timeoutMs, tls }: CallOptions,
): Promise<number> {
  try {
    return (await faults.heal(address, ids, timeoutMs, tls)).length;
  } catch (error) {
    if (areFaultsDisabled(error) || lacksFaults(error) || isDown(error)) return 0;
    throw error;
  }
}
