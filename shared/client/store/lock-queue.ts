/**
 * Locks and elections with etcd's layout: each contender writes the key `NAME/LEASE`, and the oldest key holds the
 * lock. The client does the waiting itself instead of calling etcd's Lock service, so that it keeps its place when a
 * learner fails.
 */
import { hasReason } from '#shared/base/errors.ts';
import { realClock } from '#shared/process/clock.ts';
import type { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import {
  KVService,
  RangeRequest,
  RangeRequest_SortOrder as Order,
  RangeRequest_SortTarget as Target,
} from '#shared/wire/gen-store/etcd/rpc.ts';
import type { RequestOp } from '#shared/wire/gen-store/etcd/rpc.ts';
import { ClientError } from '../errors.ts';
import { cancellationError, linkedTo } from '../streams.ts';
import type { CallOptions } from '../types.ts';
import type { Persistence, StoreClient } from './client.ts';
import { HeldLease } from './held.ts';
import { spanOf } from './keys.ts';
import type { Span } from './keys.ts';
import { toCompare, foundBy, toRequestOp, toRangeOp } from './requests.ts';
import { nextChange } from './watching.ts';

const SILENT = 'the store granted a lease, but gave no place in line before the time limit';

export interface Acquired {
  readonly lease: HeldLease;
  readonly key: Uint8Array;
  /** The fencing token: the revision that created the key. Each holder has a greater one than all earlier holders. */
  readonly token: number;
  /**
   * A revision at which the lock was held. It also grows from holder to holder, but must not be compared with a token.
   */
  readonly revision: number;
}

export interface LockRequest {
  readonly name: Uint8Array;
  readonly value: Uint8Array;
  /** The time to live of the lease, in seconds. */
  readonly ttl: number;
  /** Creates the error for when `timeoutMs` passes while another contender is ahead. */
  readonly taken: () => ClientError;
}

/** Returns the key range of all contenders for a lock or an election. */
export function lineOf(name: Uint8Array): Span {
  return spanOf(Buffer.concat([name, Buffer.from('/')]), true);
}

/** Returns the request that reads the oldest key, which holds the lock. */
export function firstOf(name: Uint8Array): RangeRequest {
  return RangeRequest.fromPartial({ ...lineOf(name), limit: 1n, sortTarget: Target.CREATE, sortOrder: Order.ASCEND });
}

/**
 * Waits for the lock. Without `timeoutMs`, it waits indefinitely once the store has answered this client. If it
 * rejects, it gives up its place in the queue.
 */
export async function acquire(client: StoreClient, request: LockRequest, options: CallOptions): Promise<Acquired> {
  const end = performance.now() + (options.timeoutMs ?? Infinity);
  const left = (): CallOptions => ({ ...options, timeoutMs: Math.max(1, end - performance.now()) });
  for (let lease = await HeldLease.take(client, request.ttl, client.hasAnswered ? left() : options); ;) {
    try {
      const acquired = await waitInQueue(client, request, lease, left());
      if (acquired !== undefined) return acquired;
    } catch (error) {
      void lease.release();
      // The outcome is none: any key that was written is deleted with the lease, by this release or at its expiry.
      throw error instanceof ClientError ? error.withOutcome('none') : error;
    }
    void lease.release();
    lease = await HeldLease.take(client, request.ttl, left());
  }
}

/** Joins the queue, and waits to be first. Returns undefined if the lease or the key was lost in the meantime. */
async function waitInQueue(
  client: StoreClient,
  { name, value, taken }: LockRequest,
  lease: HeldLease,
  { signal, timeoutMs = Infinity }: CallOptions,
): Promise<Acquired | undefined> {
  const key = Buffer.concat([lineOf(name).key, Buffer.from(lease.id.toString(16))]);
  const over = linkedTo(signal, lease.lost);
  const how: Persistence = { effect: 'none', signal: over.signal, timeoutMs: Infinity };
  let isBehind = false;
  const giveUp = (): void => {
    over.abort(isBehind ? taken() : new ClientError('DEADLINE_EXCEEDED', SILENT, 'none'));
  };
  const cancel = timeoutMs === Infinity ? undefined : realClock.after(timeoutMs, giveUp);
  try {
    const put = toRequestOp({ put: key, value, lease: lease.id.toString(16) });
    const token = await enter(client, key, put, how);
    lease.guard(key, token);
    for (;;) {
      const { isInLine, ahead, revision } = await lookAhead(client, name, { key, token }, how);
      if (!isInLine || lease.isLost) return undefined;
      if (ahead === undefined) return { lease, key, token, revision: Number(revision) };
      isBehind = true;
      await nextChange(client, spanOf(ahead.key, false), revision, over.signal);
    }
  } catch (error) {
    if (signal?.aborted === true) throw cancellationError(signal, 'none');
    if (!client.closed.aborted && (lease.isLost || hasReason(error, 'no-such-lease'))) return undefined;
    throw error;
  } finally {
    cancel?.();
    over.abort();
  }
}

/**
 * Creates the contender's key, and returns the revision that created it. It is safe to retry: if an unanswered attempt
 * has created the key, the next attempt reads it.
 */
async function enter(client: StoreClient, key: Uint8Array, put: RequestOp, how: Persistence): Promise<number> {
  const request = { compare: [toCompare({ key, createRevision: 0 })], success: [put], failure: [toRangeOp({ key })] };
  const answer = await client.ask(KVService.txn, request, how);
  return Number(answer.succeeded ? answer.header?.revision : foundBy(answer)?.createRevision);
}

/** Reads in one transaction whether the key is still in the queue, and which key is directly ahead of it. */
async function lookAhead(
  client: StoreClient,
  name: Uint8Array,
  { key, token }: Pick<Acquired, 'key' | 'token'>,
  how: Persistence,
): Promise<{ readonly isInLine: boolean; readonly ahead: KeyValue | undefined; readonly revision: bigint }> {
  const before = { ...firstOf(name), sortOrder: Order.DESCEND, maxCreateRevision: BigInt(token - 1), keysOnly: true };
  const request = { compare: [toCompare({ key, createRevision: token })], success: [toRangeOp(before)], failure: [] };
  const answer = await client.ask(KVService.txn, request, how);
  return { isInLine: answer.succeeded, ahead: foundBy(answer), revision: answer.header?.revision ?? 0n };
}
