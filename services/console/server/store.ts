import * as z from 'zod';
import type { StoreClient } from '../../../shared/client/store/client.ts';
import { DRAFT_FORMS, DRAFT_MAX, FORMS } from '../api/store.ts';
import type { InStore, StoreApi, Written } from '../api/store.ts';
import type { Call, Routes, Setting } from './route.ts';
import { deleteKey, putKey, restoreKey, revokeLease } from './store/acts.ts';
import { followChanges } from './store/changes.ts';
import { followKey } from './store/key.ts';
import { followLeases, followLines, LeaseIds } from './store/leases.ts';
import { SharedClients } from './store/sharing.ts';
import { Stores, explained } from './store/stores.ts';
import { followKeys, followSearch } from './store/tree.ts';
import { memo } from '../../../shared/process/memo.ts';

/** The console names keys of up to 2,000 bytes; a byte takes up to 4 characters. */
const part = z.string().max(8_000);
const key = part.min(1);
const revision = z.int().min(0);
const store = z.string().min(1).max(200);
const finding = z.strictObject({ store, folder: part, find: part, from: part });
const lease = z.string().regex(/^[0-9a-f]{1,16}$/);
const fromLease = z.strictObject({ store, from: lease.or(z.literal('')) });
const guarded = z.strictObject({ store, key, seen: revision });

export function storeRoutes(setting: Setting): Routes<StoreApi> {
  const [forActs, forReads] = [new Stores(setting), new Stores(setting, (lookUp) => memo(lookUp))];
  const clients = new SharedClients((name) => forReads.open(name));
  const ids = new LeaseIds();

  const feed = <Input extends InStore, Output>(
    input: z.ZodType<Input>,
    follow: (client: StoreClient, input: Input, signal: AbortSignal) => AsyncIterable<Output>,
  ) => ({
    kind: 'feed' as const,
    input,
    async *run(given: Input, { signal }: Call): AsyncGenerator<Output> {
      const { client, release } = clients.take(given.store);
      try {
        yield* follow(await client, given, signal);
      } catch (error) {
        if (!signal.aborted) throw explained(error);
      } finally {
        release();
      }
    },
  });

  const act = <Input extends InStore>(
    input: z.ZodType<Input>,
    change: (client: StoreClient, input: Input) => Promise<Written>,
  ) => ({
    kind: 'act' as const,
    right: 'write' as const,
    input,
    async run(given: Input): Promise<Written> {
      const client = await forActs.open(given.store);
      try {
        return await change(client, given);
      } catch (error) {
        throw explained(error);
      } finally {
        client.close();
      }
    },
  });

  return {
    'store.names': { kind: 'query', input: z.strictObject({}), run: () => forReads.names() },
    'store.keys': feed(finding, followKeys),
    'store.search': feed(finding, followSearch),
    'store.key': feed(
      z.strictObject({
        store,
        key,
        at: revision,
        older: revision,
        isThorough: z.boolean(),
        form: z.enum(FORMS).optional(),
      }),
      (client, wish, signal) => followKey(client, wish, signal, setting.patienceMs),
    ),
    'store.changes': feed(z.strictObject({ store, prefix: part }), followChanges),
    'store.leases': feed(fromLease.extend({ lease: lease.optional() }), (client, wish, signal) =>
      followLeases(client, wish, signal, ids),
    ),
    'store.lines': feed(fromLease, (client, wish, signal) => followLines(client, wish, signal, ids)),
    'store.put': act(guarded.extend({ form: z.enum(DRAFT_FORMS), text: z.string().max(DRAFT_MAX) }), putKey),
    'store.restore': act(guarded.extend({ at: revision.min(1) }), restoreKey),
    'store.delete': act(guarded, deleteKey),
    'store.revoke': act(z.strictObject({ store, lease: lease.length(16) }), revokeLease),
  };
}
