/**
 * etcd's Lock service, and the line of keys that it shares with elections. Each key is made once under the name of its
 * lease, and it is the turn of the one that was made first. A key that is gone, because its lease is over or its owner
 * left, makes way for the next.
 */
import { copyOf } from '../../../shared/base/bytes.ts';
import { boundsOf, keyToText } from '../../../shared/kv/bounds.ts';
import { keyValueOf } from '../../../shared/kv/key-values.ts';
import { select } from '../../../shared/kv/range.ts';
import { eachKey, oneKey, Reader } from '../../../shared/kv/reader.ts';
import { Pieces } from '../../../shared/wire/calls.ts';
import { TxnResponse } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { changeKeys } from './kv.ts';
import { bytesEqual } from '../../../shared/base/batch.ts';
import { SynodError } from '../../../shared/base/errors.ts';
import { requireKey } from '../../../shared/kv/checks.ts';
import { service } from '../../../shared/rpc/methods.ts';
import type { ServedService } from '../../../shared/rpc/methods.ts';
import type { Call } from '../../../shared/wire/calls.ts';
import type { KeyValue } from '../../../shared/wire/gen-store/etcd/kv.ts';
import { LockService } from '../../../shared/wire/gen-store/etcd/lock.ts';
import {
  Compare_CompareTarget,
  RangeRequest,
  RangeRequest_SortOrder as Order,
  RangeRequest_SortTarget as Target,
  TxnRequest,
} from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { Compare, RequestOp } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { served } from '../../../shared/wire/raw.ts';
import { afterChange, cancelled } from './errors.ts';
import { consistencyOf } from './served-store.ts';
import type { ServedStore } from './served-store.ts';
import type { Watcher } from './watches.ts';

/** A lease that the server makes for somebody who has none. Seconds; nobody renews it. */
const OWN_TTL = 60n;
const NOTHING = new Uint8Array(0);

export interface Ticket {
  readonly key: Uint8Array;
  /** The revision that made the key. */
  readonly revision: bigint;
  readonly lease: bigint;
  /** The key was there before this call, and says something else. Its value is not kept: the wait may be long. */
  readonly hasOtherValue: boolean;
}

/** All keys of a lock or an election: those that begin with `name/`. */
export function lineOf(name: Uint8Array): { readonly from: Uint8Array; readonly below: Uint8Array } {
  // The character after the slash.
  return { from: Buffer.concat([name, Buffer.from('/')]), below: Buffer.concat([name, Buffer.from('0')]) };
}

/** Joins the line; the same lease gets the same key again. */
export async function enqueue(
  store: ServedStore,
  call: Call,
  { name, lease: given, value }: { readonly name: Uint8Array; readonly lease: bigint; readonly value: Uint8Array },
): Promise<Ticket> {
  const lease = given === 0n ? await newLease(store, call) : given;
  const key = Buffer.concat([lineOf(name).from, Buffer.from(lease.toString(16))]);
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
 * Does this only if the key was made at this revision; 0: if it is absent; and if `other` is still there. Otherwise,
 * the answer has the key.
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
 * Resolves once no key is left that was made before, with whether the ticket is still the same: it goes with its lease,
 * and when another call of this lease gives up. If the caller gives up, or a read fails, the ticket is given back if
 * somebody was seen ahead; otherwise the key stays until its lease ends or somebody unlocks it.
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
      // Without its value, which each of those who wait would keep.
      const which = { maxCreateRevision: ticket.revision - 1n, sortOrder: Order.DESCEND, keysOnly: true };
      const { kv: before, revision } = await first(store, call, name, which);
      ahead = before;
      if (before === undefined) return (await createdAt(store, call, ticket.key)) === ticket.revision;
      await deletion(store, call, before.key, revision);
      if (call.isCancelled) throw cancelled();
    }
  } catch (error) {
    const value = { key: ticket.key, rangeEnd: NOTHING, prevKv: false };
    const leaving = [{ request: { $case: 'requestDeleteRange', value } } as const];
    // Only while somebody is ahead: otherwise another call of this lease may have been told that it has its turn.
    if (ahead !== undefined) void ifCreatedAt(store, outliving(call), ticket, leaving, ahead).catch(() => undefined);
    throw afterChange(error);
  }
}

/** The same client, for what is to be done even though it has left. */
function outliving(call: Call): Call {
  const { caller, hasCertificate, peer, source } = call;
  const never = (): void => undefined;
  return {
    ...{ caller, hasCertificate, peer, source, timeoutMs: Infinity, isCancelled: false },
    ...{ onCancelled: never, offCancelled: never, onStopping: never },
    // A leader may be back in time.
    metadata: (name) => (name === 'hasleader' ? undefined : call.metadata(name)),
  };
}

/** The key of a line that was made first, or last. */
export async function first(
  store: ServedStore,
  call: Call,
  name: Uint8Array,
  which: Partial<RangeRequest> = { sortOrder: Order.ASCEND },
): Promise<{ readonly kv: KeyValue | undefined; readonly revision: number }> {
  const { from: key, below: rangeEnd } = lineOf(name);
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

/** Resolves when the key, which was there at this revision, is deleted, or the caller has left. */
function deletion({ node }: ServedStore, call: Call, key: Uint8Array, revision: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const end = (): void => {
      node.watches.delete(watcher);
      // A call may wait for thousands of keys, one after the other.
      call.offCancelled(end);
      resolve();
    };
    const watcher: Watcher = {
      bounds: boundsOf(key, NOTHING),
      wants: ({ version }) => version === 0,
      hasRoom: () => true,
      take: end,
      // It is looked for again.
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
