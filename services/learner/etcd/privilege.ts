/** Who may have a whole store with its password hashes, and who may replace it. Unlike etcd's calls, these are not open while login is off. */
import type { ReadableRows } from '../../../shared/machine/state-machine.ts';
import type { CallContext } from '../../../shared/platform/grpc/context.ts';
import { Refusal } from '../../../shared/store/errors.ts';
import { readRights, ROOT } from '../../../shared/store/rights.ts';
import type { ServedStore } from './served-store.ts';

/**
 * Whether the caller has proved that it is root or an operator. While login is on, it throws a Refusal for anybody else. While it is off,
 * only a certificate proves anything.
 */
export function isPrivileged(store: ServedStore, rows: ReadableRows, call: CallContext): boolean {
  if (call.hasCertificate && call.caller?.role === 'operator') return true;
  if (!readRights(rows).isOn) return call.hasCertificate && call.caller?.name === `client ${ROOT}`;
  store.permitsOf(rows, call).manage();
  return true;
}

/** Throws a Refusal unless the caller may replace the store. */
export async function requireInstaller(store: ServedStore, call: CallContext): Promise<void> {
  // A cluster that tells no callers apart takes each for an operator. That is enough only for a store in which each can delete everything.
  const countsAsOperator = (call.caller?.role ?? 'operator') === 'operator';
  const may = await store.lookAsNobody(call, (rows) => isPrivileged(store, rows, call) || countsAsOperator);
  if (!may) throw new Refusal('only root or an operator may install a state');
}
