import * as z from 'zod';
import { SynodError } from '#shared/base/errors.ts';
import type { StoreClient } from '#shared/client/store/client.ts';
import type { StoreUser } from '../api/protocol.ts';
import { DRAFT_FORMS, DRAFT_MAX, FORMS } from '../api/store.ts';
import type { InStore, StoreApi, Written } from '../api/store.ts';
import type { Call, Routes, ConsoleContext } from './route.ts';
import { deleteKey, putKey, restoreKey, revokeLease } from './store/acts.ts';
import { followChanges } from './store/changes.ts';
import { followKey } from './store/key.ts';
import { followLeases, followLines, LeaseIds } from './store/leases.ts';
import { readerFor } from './store/reader.ts';
import type { Reader } from './store/reader.ts';
import { SharedClients } from './store/sharing.ts';
import { Stores, explained } from './store/stores.ts';
import type { OpenStore } from './store/stores.ts';
import { followKeys, followSearch } from './store/tree.ts';
import { memo } from '#shared/process/memo.ts';

/** Keys need no length limit here, because the size of the request is limited. */
const part = z.string();
const key = part.min(1, 'must not be empty');
const revision = z.int().min(0);
const store = z.string().min(1).max(200);
const finding = z.strictObject({ store, folder: part, find: part, from: part });
const lease = z.string().regex(/^[0-9a-f]{1,16}$/, 'must be up to 16 hex digits, in lower case');
const fromLease = z.strictObject({ store, from: lease.or(z.literal('')) });
const guarded = z.strictObject({ store, key, seen: revision });

export function storeRoutes(context: ConsoleContext): Routes<StoreApi> {
  const [forActs, forReads] = [new Stores(context), new Stores(context, (lookUp) => memo(lookUp))];
  const clients = new SharedClients(([name, user]: [string, StoreUser | undefined]) => forReads.open(name, user));
  const ids = new LeaseIds();

  const feed = <Input extends InStore, Output>(
    input: z.ZodType<Input>,
    follow: (reader: Reader, input: Input, signal: AbortSignal) => AsyncIterable<Output>,
  ) => ({
    kind: 'feed' as const,
    input,
    async *run(given: Input, { signal, storeUser }: Call): AsyncGenerator<Output> {
      const { client, release } = clients.take([given.store, storeUser]);
      try {
        yield* follow(await readerFor(await client, signal), given, signal);
      } catch (error) {
        if (!signal.aborted) throw explained(error);
      } finally {
        release();
      }
    },
  });

  const using = async <T>(name: string, { storeUser }: Call, run: (opened: OpenStore) => Promise<T>): Promise<T> => {
    let opened: OpenStore | undefined;
    try {
      opened = await forActs.open(name, storeUser);
      return await run(opened);
    } catch (error) {
      throw explained(error);
    } finally {
      opened?.close();
    }
  };

  const act = <Input extends InStore>(
    input: z.ZodType<Input>,
    change: (client: StoreClient, input: Input) => Promise<Written>,
  ) => ({
    kind: 'act' as const,
    right: 'write' as const,
    input,
    run: (given: Input, call: Call): Promise<Written> =>
      using(given.store, call, ({ client }) => change(client, given)),
  });

  return {
    'store.names': { kind: 'query', input: z.strictObject({}), run: () => forReads.names() },
    'store.login': {
      kind: 'query',
      input: z.strictObject({ store }),
      run: async (given, call) => {
        if ((await using(given.store, call, ({ user }) => Promise.resolve(user))) !== undefined) return {};
        throw new SynodError('FAILED_PRECONDITION', 'this store has login off, so you need no user');
      },
    },
    'store.keys': feed(finding, followKeys),
    'store.search': feed(finding, followSearch),
    'store.key': feed(
      z.strictObject({
        store,
        key,
        at: revision,
        against: revision,
        older: revision,
        isThorough: z.boolean(),
        form: z.enum(FORMS).optional(),
      }),
      ({ client }, request, signal) => followKey(client, request, signal, context.callTimeoutMs),
    ),
    'store.changes': feed(z.strictObject({ store, prefix: part }), followChanges),
    'store.leases': feed(fromLease.extend({ lease: lease.optional() }), (reader, request, signal) =>
      followLeases(reader, request, signal, ids),
    ),
    'store.lines': feed(fromLease, (reader, request, signal) => followLines(reader, request, signal, ids)),
    'store.put': act(guarded.extend({ form: z.enum(DRAFT_FORMS), text: z.string().max(DRAFT_MAX) }), putKey),
    'store.restore': act(guarded.extend({ at: revision.min(1) }), restoreKey),
    'store.delete': act(guarded, deleteKey),
    'store.revoke': act(z.strictObject({ store, lease: lease.length(16) }), revokeLease),
  };
}
