/**
 * Decides who may export a store with its password hashes, and who may replace it. Unlike etcd's own calls, these are
 * restricted even while authentication is off.
 */
import type { Access } from '#shared/kv/access.ts';
import { ROOT } from '#shared/kv/users.ts';
import { Refusal } from '#shared/kv/errors.ts';
import { isOperator } from '#shared/wire/rights.ts';
import type { ServedStore } from './served-store.ts';
import type { Call } from '#shared/wire/calls.ts';

/**
 * Whether the caller has proved that it is root or an operator. While authentication is on, this throws a Refusal for
 * anyone else. While it is off, only a credential counts: one of the cluster, or root's certificate from `etcd.ca`.
 */
export function isPrivileged(store: ServedStore, call: Call): boolean {
  if (isOperator(call)) return true;
  if (!store.node.state.live.users.isOn) return call.hasCertificate && call.caller?.name === `client ${ROOT}`;
  store.accessOf(call).manage();
  return true;
}

/**
 * Guards the calls that identify a store, such as Status. Operators need them before they save or replace a store, and
 * need not be among its users.
 */
export function requireUserOrOperator(access: Access, call: Call): void {
  if (!isOperator(call)) access.identify();
}

/** Throws a Refusal unless the caller may replace the store. */
export async function requireInstaller(store: ServedStore, call: Call): Promise<void> {
  await store.catchUp(call, 'linearizable');
  if (!isPrivileged(store, call)) throw new Refusal('only root or an operator may install a state');
}
