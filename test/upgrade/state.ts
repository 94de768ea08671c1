/**
 * Reads the whole state of a store as its root user, omitting whatever depends on the time or on the learners' ports.
 */
import type { Cluster } from '../../services/local/cluster.ts';
import { ALL_KEYS, Gateway, plain } from './gateway.ts';
import type { KeyValue, Range, StoreEvent } from './gateway.ts';

/** What a snapshot holds. */
export interface Contents {
  readonly keys: readonly KeyValue[];
  /** The leases, by id. */
  readonly leases: Readonly<Record<string, { readonly grantedTTL: string; readonly keys: readonly string[] }>>;
  /** The roles of each user, and the permissions of each role. */
  readonly users: Readonly<Record<string, unknown>>;
  readonly roles: Readonly<Record<string, unknown>>;
}

export interface State extends Contents {
  readonly revision: number;
  readonly compacted: number;
  readonly hash: number;
  readonly history: readonly StoreEvent[];
  readonly login: { readonly enabled: boolean; readonly authRevision: string };
  readonly members: readonly object[];
}

export interface Write {
  readonly key: string;
  readonly value: string;
  readonly revision: number;
}

/** The contents of `expected.json`, which is archived with the data directory of a killed cluster. */
export interface Expected {
  readonly states: readonly State[];
  /** Puts to the default store that were answered before the kill. */
  readonly acknowledged: readonly Write[];
}

export async function contentsOf(store: Gateway): Promise<Contents> {
  const { kvs: keys = [] } = await store.call<Range>('kv/range', ALL_KEYS);
  const { leases = [] } = await store.call<{ leases?: { ID: string }[] }>('lease/leases');
  const { users = [] } = await store.call<{ users?: string[] }>('auth/user/list');
  const { roles = [] } = await store.call<{ roles?: string[] }>('auth/role/list');
  return {
    keys,
    leases: await byName(
      leases.map(({ ID }) => ID),
      async (ID) => {
        const lease = await store.call<{ grantedTTL: string; keys?: string[] }>('lease/timetolive', { ID, keys: true });
        return { grantedTTL: lease.grantedTTL, keys: (lease.keys ?? []).map((key) => plain(key)).sort() };
      },
    ),
    users: await byName(
      users,
      async (name) => (await store.call<{ roles?: [] }>('auth/user/get', { name })).roles ?? [],
    ),
    roles: await byName(roles, async (role) => (await store.call<{ perm?: [] }>('auth/role/get', { role })).perm ?? []),
  };
}

export async function stateOf(store: Gateway): Promise<State> {
  // Read the contents first. Those reads are linearizable, so the learner is up to date for the hash request, which is
  // not.
  const contents = await contentsOf(store);
  const hashed = await store.call<{ hash: number; hash_revision: string; compact_revision?: string }>(
    'maintenance/hashkv',
  );
  const [revision, compacted] = [Number(hashed.hash_revision), Number(hashed.compact_revision ?? 0)];
  const { enabled = false, authRevision } = await store.call<{ enabled?: true; authRevision: string }>('auth/status');
  const { members } = await store.call<{ members: { ID: string; name?: string }[] }>('cluster/member/list');
  return {
    ...contents,
    revision,
    compacted,
    hash: hashed.hash,
    history: await store.events(Math.max(compacted, 0) + 1, revision),
    login: { enabled, authRevision },
    // Omit the URLs of learners (the members with a name), because a learner registers them again at each start.
    members: members.map(({ ID, name, ...rest }) => (name === undefined ? { ID, ...rest } : { ID, name })),
  };
}

/** Reads the states of both stores of the killed-cluster fixture, at one learner. */
export function statesAt(cluster: Cluster, learner: number): Promise<State[]> {
  return Promise.all(
    [0, 1].map(async (store) => stateOf(await (await Gateway.of(cluster, learner, store)).as('root', 'rootpw'))),
  );
}

export function lostWrites(writes: readonly Write[], { history }: State): Write[] {
  const found = new Set(history.map(({ kv }) => `${kv.mod_revision} ${plain(kv.key)} ${plain(kv.value)}`));
  return writes.filter(({ key, value, revision }) => !found.has(`${revision} ${key} ${value}`));
}

async function byName<T>(names: readonly string[], of: (name: string) => Promise<T>): Promise<Record<string, T>> {
  return Object.fromEntries(await Promise.all(names.map(async (name) => [name, await of(name)] as const)));
}
