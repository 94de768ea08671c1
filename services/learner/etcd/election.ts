/** etcd's Election service. */
import { boundsOf } from '#shared/kv/bounds.ts';
import type { Bounds } from '#shared/kv/bounds.ts';
import type { Event } from '#shared/kv/events.ts';
import { keyValueOf } from '#shared/kv/key-values.ts';
import { SynodError } from '#shared/base/errors.ts';
import { Refusal } from '#shared/kv/errors.ts';
import { service } from '#shared/rpc/methods.ts';
import type { ServedService } from '#shared/rpc/methods.ts';
import type { Call, Stream } from '#shared/wire/calls.ts';
import { ElectionService } from '#shared/wire/gen-store/etcd/election.ts';
import type { LeaderKey, LeaderResponse } from '#shared/wire/gen-store/etcd/election.ts';
import type { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { RangeRequest_SortOrder as Order } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { ResponseHeader } from '#shared/wire/gen-store/etcd/rpc.ts';
import { served } from '#shared/wire/raw.ts';
import { enqueue, first, ifCreatedAt, queueBounds, newLease, waitUntilFirst } from './lock.ts';
import type { ServedStore } from './served-store.ts';
import type { Watcher } from './watches.ts';

const NOTHING = new Uint8Array(0);

export function electionService(store: ServedStore): ServedService {
  return service(served(ElectionService), {
    campaign: async ({ name, lease: given, value }, call) => {
      const ticket = await enqueue(store, call, { name, lease: given, value });
      const { key, lease, revision: rev, hasOtherValue } = ticket;
      const leader: LeaderKey = { name, key, rev, lease };
      if (hasOtherValue) await proclaim(store, call, leader, value);
      if (!(await waitUntilFirst(store, call, name, ticket))) throw new SynodError('UNKNOWN', 'election: not leader');
      return { header: store.header(), leader };
    },
    proclaim: async ({ leader: given, value }, call) => {
      const leader = requireLeader(given);
      const lease = leader.lease === 0n ? await newLease(store, call) : leader.lease;
      return { header: await proclaim(store, call, { ...leader, lease }, value) };
    },
    leader: async ({ name }, call) => {
      const { kv } = await first(store, call, name);
      if (kv === undefined) throw new SynodError('UNKNOWN', 'election: no leader');
      return { header: store.header(), kv };
    },
    observe: ({ name }, stream) => observe(store, name, stream),
    resign: async ({ leader }, call) => {
      const { key, rev } = requireLeader(leader);
      const value = { key, rangeEnd: NOTHING, prevKv: false };
      const { header } = await ifCreatedAt(store, call, { key, revision: rev }, [
        { request: { $case: 'requestDeleteRange', value } },
      ]);
      return { header };
    },
  });
}

async function proclaim(
  store: ServedStore,
  call: Call,
  { key, rev, lease }: LeaderKey,
  value: Uint8Array,
): Promise<ResponseHeader | undefined> {
  const put = { key, value, lease, prevKv: false, ignoreValue: false, ignoreLease: false };
  const { succeeded, header } = await ifCreatedAt(store, call, { key, revision: rev }, [
    { request: { $case: 'requestPut', value: put } },
  ]);
  if (!succeeded) throw new SynodError('UNKNOWN', 'election: not leader');
  return header;
}

function requireLeader(leader: LeaderKey | undefined): LeaderKey {
  if (leader === undefined) throw new SynodError('UNKNOWN', '"leader" field must be provided');
  return leader;
}

/**
 * Streams the election's leader and its value, whenever either changes. Only the leader's key is watched, and its
 * successor is looked up in the store, so that observers need no memory for thousands of candidates.
 */
async function observe(store: ServedStore, name: Uint8Array, stream: Stream<LeaderResponse>): Promise<void> {
  const { watches } = store.node;
  let hasRoom = true;
  let resume = (): void => undefined;
  let leave = (): void => undefined;
  stream.onDrain = () => {
    hasRoom = true;
    resume();
  };
  stream.onCancelled(() => leave());
  const send = (kv: KeyValue): void => {
    hasRoom = stream.send({ header: store.header(), kv });
  };
  /**
   * Watches `bounds` from a revision on. Resolves with the revision of the first event for which `isEnd` holds, or with
   * undefined if the client cancels.
   */
  const next = (bounds: Bounds, from: number, isEnd: (event: Event) => boolean): Promise<number | undefined> =>
    new Promise((resolve, reject) => {
      const end = (revision?: number): void => {
        watches.delete(watcher);
        resolve(revision);
      };
      const watcher: Watcher = {
        bounds,
        wants: () => true,
        hasRoom: () => hasRoom,
        take: (events) => {
          const last = events.find(isEnd);
          if (last !== undefined) end(last.revision);
        },
        compacted: () => {
          reject(new SynodError('UNAVAILABLE', 'what happened in the election meanwhile was compacted'));
        },
        stopped: reject,
      };
      resume = () => {
        watches.resume(watcher);
      };
      leave = end;
      watches.add(watcher, from);
    });
  const guard = (): void =>
    store.guard(stream, (mayRead) => {
      if (!mayRead(queueBounds(name))) stream.fail(new Refusal('permission denied'));
    });
  const isOver = (): boolean => stream.isCancelled;
  for (let at: number | undefined; ;) {
    // Send the leader inside the callback and return only its key, so that this loop does not keep the value in memory
    // while it waits.
    const { key, revision } = await leaderAt(store, stream, name, at).then(({ kv, ...rest }) => {
      if (kv !== undefined && !isOver()) send(kv);
      return { key: kv?.key, ...rest };
    });
    // Start the permission guard only after the first read has caught up. Before that, this learner may not know of the
    // client's permission.
    if (at === undefined) guard();
    if (isOver()) return;
    if (key === undefined) at = await next(queueBounds(name), revision + 1, ({ version }) => version > 0);
    else {
      at = await next(boundsOf(key, new Uint8Array(0)), revision + 1, (event) => {
        if (event.version > 0) send(keyValueOf(event));
        return event.version === 0;
      });
    }
    if (at === undefined) return;
  }
}

/** Returns the leader as of revision `at`, or the current one if `at` is undefined. */
async function leaderAt(store: ServedStore, call: Call, name: Uint8Array, at?: number): ReturnType<typeof first> {
  // A past revision can be read locally, without a quorum, because this learner has already applied it.
  const past = at === undefined ? {} : { revision: BigInt(at), serializable: true };
  try {
    const { kv, revision } = await first(store, call, name, { sortOrder: Order.ASCEND, ...past });
    return { kv, revision: at ?? revision };
  } catch (error) {
    if (at === undefined || !(error instanceof Refusal) || error.code !== 'OUT_OF_RANGE') throw error;
    // That revision was compacted meanwhile, so read the current leader instead.
    return leaderAt(store, call, name);
  }
}
