/**
 * etcd's Lock service, and the queue of keys that it shares with elections. Each contender creates one key (its
 * ticket), named after its lease. The key with the lowest create revision holds the lock. When that key is deleted, by
 * its owner or by lease expiry, the next one takes over.
 */
import { copyOf } from '#shared/base/bytes.ts';
import { boundsOf, keyToText } from '#shared/kv/bounds.ts';
import { keyValueOf } from '#shared/kv/key-values.ts';
import { select } from '#shared/kv/range.ts';
import { eachKey, oneKey, Reader } from '#shared/kv/reader.ts';
import { Pieces } from '#shared/wire/calls.ts';
import { TxnResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { changeKeys } from './kv.ts';
import { bytesEqual } from '#shared/base/batch.ts';
import { SynodError } from '#shared/base/errors.ts';
import { requireKey } from '#shared/kv/checks.ts';
import { service } from '#shared/rpc/methods.ts';
import type { ServedService } from '#shared/rpc/methods.ts';
import type { Call } from '#shared/wire/calls.ts';
import type { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { LockService } from '#shared/wire/gen-store/etcd/lock.ts';
import {
  Compare_CompareTarget,
  RangeRequest,
  RangeRequest_SortOrder as Order,
  RangeRequest_SortTarget as Target,
  TxnRequest,
} from '#shared/wire/gen-store/etcd/rpc.ts';
import type { Compare, RequestOp } from '#shared/wire/gen-store/etcd/rpc.ts';
import { served } from '#shared/wire/raw.ts';
import { afterChange, cancelled } from './errors.ts';
import { consistencyOf } from './served-store.ts';
import type { ServedStore } from './served-store.ts';
import type { Watcher } from './watches.ts';

/** The TTL in seconds of the lease that the server grants to a caller without one. Nothing renews it. */
const OWN_TTL = 60n;
const NOTHING = new Uint8Array(0);

export interface Ticket {
  readonly key: Uint8Array;
  /** The key's create revision, which is its position in the queue. */
  readonly revision: bigint;
  readonly lease: bigint;
  /**
   * True if the key existed before this call with a different value. That value is not kept, because the wait may be
   * long.
   */
  readonly hasOtherValue: boolean;
}

/** Returns the key range of a lock or an election: all keys with the prefix `name/`. */
export function queueBounds(name: Uint8Array): { readonly from: Uint8Array; readonly below: Uint8Array } {
  // '0' is the character after '/', so it ends the prefix range.
  return { from: Buffer.concat([name, Buffer.from('/')]), below: Buffer.concat([name, Buffer.from('0')]) };
}

/** Joins the queue by creating the lease's key. If the key already exists, it keeps its position. */
export async function enqueue(
  store: ServedStore,
  call: Call,
  { name, lease: given, value }: { readonly name: Uint8Array; readonly lease: bigint; readonly value: Uint8Array },
): Promise<Ticket> {
  const lease = given === 0n ? await newLease(store, call) : given;
  const key = Buffer.concat([queueBounds(name).from, Buffer.from(lease.toString(16))]);
  const { succeeded, header, responses } = await ifCreatedAt(store, call, { key, revision: 0n }, [
    { request: { $case: 'requestPut', value: { ...PUT, key, value, lease } } },
  ]);
  const read = responses[0]?.response;
  const before = !succeeded && read?.$case === 'responseRange' ? read.value.kvs[0] : undefined;
  const hasOtherValue = before !== undefined && !bytesEqual(before.value, value);
  return { key, lease, hasOtherValue, revision: before?.createRevision ?? header?.revision ?? 0n };
}

const PUT = { key: NOTHING, value: NOTHING, lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };

/**
 * Runs the operations `success` only if `key` has this create revision (0: it does not exist), and `other`, if given,
 * still exists. Otherwise the response contains the key's current state.
 */
export async function ifCreatedAt(
  store: ServedStore,
  call: Call,
  { key, revision }: Pick<Ticket, 'key' | 'revision'>,
  success: RequestOp[],
  other?: KeyValue,
): Promise<TxnResponse> {
  requireKey({ key });
  const madeAt = (made: Uint8Array, value: bigint): Partial<Compare> => ({
    key: made,
    target: Compare_CompareTarget.CREATE,
    targetUnion: { $case: 'createRevision', value },
  });
  const request = TxnRequest.fromPartial({
    compare: [madeAt(key, revision), ...(other === undefined ? [] : [madeAt(other.key, other.createRevision)])],
    failure: [{ request: { $case: 'requestRange', value: { key } } }],
  });
  const answer = await changeKeys(store, call, { $case: 'txn', value: { ...request, success } });
  return TxnResponse.decode(answer instanceof Pieces ? Buffer.concat(await Array.fromAsync(answer.pieces)) : answer);
}

/**
 * Waits until no older key is left in the queue. Resolves with whether the ticket still exists; it is deleted when its
 * lease expires, or when another call with the same lease gives up.
 *
 * If the caller cancels or a read fails while another key is ahead, the ticket is deleted. Otherwise it stays until its
 * lease expires or it is unlocked.
 */
export async function waitUntilFirst(
  store: ServedStore,
  call: Call,
  name: Uint8Array,
  ticket: Ticket,
): Promise<boolean> {
  let ahead: KeyValue | undefined;
  try {
    for (;;) {
      // Find the key just ahead of the ticket. Read only the key, or every waiter would keep a value in memory.
      const which = { maxCreateRevision: ticket.revision - 1n, sortOrder: Order.DESCEND, keysOnly: true };
      const { kv: before, revision } = await first(store, call, name, which);
      ahead = before;
      if (before === undefined) return (await createdAt(store, call, ticket.key)) === ticket.revision;
      await deletion(store, call, before.key, revision);
      if (call.isCancelled) throw cancelled();
    }
  } catch (error) {
    const value = { key: ticket.key, rangeEnd: NOTHING, prevKv: false };
    const removal = [{ request: { $case: 'requestDeleteRange', value } } as const];
    // Delete the ticket only while another key is ahead of it. Otherwise another call with the same lease may already
    // have been granted the lock.
    if (ahead !== undefined) void ifCreatedAt(store, outliving(call), ticket, removal, ahead).catch(() => undefined);
    throw afterChange(error);
  }
}

/** Returns a call with the same identity that is never cancelled, for cleanup after the client has left. */
function outliving(call: Call): Call {
  const { caller, hasCertificate, peer, source } = call;
  const never = (): void => undefined;
  return {
    ...{ caller, hasCertificate, peer, source, timeoutMs: Infinity, isCancelled: false },
    ...{ onCancelled: never, offCancelled: never, onStopping: never },
    // Drop the `hasleader` requirement, because a quorum may return in time for the cleanup.
    metadata: (name) => (name === 'hasleader' ? undefined : call.metadata(name)),
  };
}

/** Returns the oldest key of a queue, or the one that `which` selects, together with the store's revision. */
export async function first(
  store: ServedStore,
  call: Call,
  name: Uint8Array,
  which: Partial<RangeRequest> = { sortOrder: Order.ASCEND },
): Promise<{ readonly kv: KeyValue | undefined; readonly revision: number }> {
  const { from: key, below: rangeEnd } = queueBounds(name);
  const request = RangeRequest.fromPartial({ key, rangeEnd, limit: 1n, sortTarget: Target.CREATE, ...which });
  return store.read(call, consistencyOf(request), function* (state, access, hold) {
    access.read(request.key, request.rangeEnd);
    const [reader, { revision }] = [Reader.at(state, request.revision), state.head];
    let kv: KeyValue | undefined;
    yield* eachKey(select(reader, request, hold), (found) => {
      const event = reader.eventOf(found.state);
      kv = keyValueOf(request.keysOnly ? { ...event, key: copyOf(event.key), value: NOTHING } : event);
    });
    return { kv, revision };
  });
}

/** The revision that created the key, if it exists. */
function createdAt(store: ServedStore, call: Call, key: Uint8Array): Promise<bigint | undefined> {
  return store.read(call, 'linearizable', function* (state) {
    let create: bigint | undefined;
    yield* eachKey(Reader.at(state).pages(oneKey(keyToText(key))), (found) => (create = BigInt(found.state.create)));
    return create;
  });
}

/** Resolves when the key, which existed at `revision`, is deleted, or when the call is cancelled. */
function deletion({ node }: ServedStore, call: Call, key: Uint8Array, revision: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const end = (): void => {
      node.watches.delete(watcher);
      // Remove the listener, because one call may wait for thousands of keys in turn.
      call.offCancelled(end);
      resolve();
    };
    const watcher: Watcher = {
      bounds: boundsOf(key, NOTHING),
      wants: ({ version }) => version === 0,
      hasRoom: () => true,
      take: end,
      // If the history was compacted, just resolve: the caller reads the queue again.
      compacted: end,
      stopped: reject,
    };
    call.onCancelled(end);
    if (!call.isCancelled) node.watches.add(watcher, revision + 1);
    call.onStopping(() => {
      node.watches.delete(watcher);
      reject(new SynodError('UNAVAILABLE', 'this learner is stopping', 'unknown'));
    });
  });
}

export async function newLease(store: ServedStore, call: Call): Promise<bigint> {
  const ID = store.ports.secrets.newId();
  await store.change(call, { $case: 'leaseGrant', value: { ID, TTL: OWN_TTL } });
  return ID;
}

export function lockService(store: ServedStore): ServedService {
  return service(served(LockService), {
    lock: async ({ name, lease }, call) => {
      const ticket = await enqueue(store, call, { name, lease, value: NOTHING });
      if (!(await waitUntilFirst(store, call, name, ticket)))
        throw new SynodError('UNKNOWN', 'mutex: session is expired');
      return { header: store.header(), key: ticket.key };
    },
    unlock: async ({ key }, call) => {
      requireKey({ key });
      const { revision } = await store.change(call, {
        $case: 'deleteRange',
        value: { key, rangeEnd: NOTHING, prevKv: false },
      });
      return { header: store.header(revision) };
    },
  });
}
