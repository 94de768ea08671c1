/** The stores in a learner's list. Every store asks for its own entry, so the list is decoded only once for each change (R14). */
import { decodeJson, encodeJson } from '../../../shared/machine/json.ts';
import { STORES_LOG } from '../../../shared/machine/machines.ts';
import type { StoreEntry, StoresList } from '../../../shared/machine/stores.ts';
import type { LearnerStore } from '../../../shared/replica/store.ts';
import { storeLog } from '../../../shared/kv/log.ts';

const known = new WeakMap<LearnerStore, { readonly slots: number; readonly byLog: ReadonlyMap<string, StoreEntry> }>();

/** By the names of their logs. Throws SynodError if the list has to be read and cannot be. */
export function listedStores(store: LearnerStore): ReadonlyMap<string, StoreEntry> {
  const slots = store.progress(STORES_LOG)?.next ?? 0;
  const last = known.get(store);
  if (last?.slots === slots) return last.byLog;
  const { stores } = decodeJson(store.ask(STORES_LOG, encodeJson({}))) as StoresList;
  const byLog = new Map(stores.map((entry) => [storeLog(entry.number), entry]));
  known.set(store, { slots, byLog });
  return byLog;
}
