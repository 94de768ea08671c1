/** etcd's Lease service. */
import { service } from '../../../shared/rpc/methods.ts';
import type { ServedService } from '../../../shared/rpc/methods.ts';
import { Refusal } from '../../../shared/kv/errors.ts';
import { keysOf, leaseOf, leasesOf } from '../../../shared/kv/leases.ts';
import { LeaseService } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { served } from '../../../shared/wire/raw.ts';
import { newLeaseId } from './served-store.ts';
import type { ServedStore } from './served-store.ts';
import type { Listener, Stream } from '../../../shared/wire/calls.ts';

/** Renewals of one stream that wait for their answers; more are not read until then (R14). */
const WAITING_MAX = 1_000;
/**
 * Renewals that wait at the other stores, and at this one. When both numbers are reached, a stream is read no faster than it is answered
 * (R14). If all stores shared their places instead, the callers of one could have the renewals of all refused.
 */
const CROWDED = { others: 10_000, own: 100 };

/** Of all stores in this process, which share its heap. */
export const allRenewals = { waiting: 0 };

export function leaseService(store: ServedStore): ServedService {
  const { node, settings } = store;
  return service(served(LeaseService), {
    leaseGrant: async (request, call) => {
      const ID = request.ID === 0n ? newLeaseId() : request.ID;
      const TTL = request.TTL < settings.ttlMin ? BigInt(settings.ttlMin) : request.TTL;
      const { revision } = await store.change(call, { $case: 'leaseGrant', value: { ID, TTL } });
      return { header: store.header(revision), ID, TTL, error: '' };
    },
    leaseRevoke: async (request, call) => {
      const { revision } = await store.change(call, { $case: 'leaseRevoke', value: request });
      return { header: store.header(revision) };
    },
    leaseKeepAlive: (stream) => {
      store.led.add(stream);
      return keepAlive(store, stream);
    },
    leaseTimeToLive: async ({ ID, keys: withKeys }, call) => {
      const found = await store.read(call, false, function* (rows, head, permits) {
        yield* permits.seeLeases(withKeys ? [ID] : []);
        const lease = leaseOf(rows, ID);
        const keys = withKeys ? yield* keysOf(store.answerable(rows), head, ID) : [];
        return lease === undefined ? undefined : { ...lease, keys };
      });
      const header = store.header();
      if (found === undefined) return { header, ID, TTL: -1n, grantedTTL: 0n, keys: [] };
      // A lease may get more time than was asked for, but some of that has always gone by.
      const leftMs = Math.min(found.deadline - node.now, found.ttl * 1_000 - 1);
      const TTL = BigInt(Math.max(0, Math.floor(leftMs / 1_000)));
      return { header, ID, TTL, grantedTTL: BigInt(found.ttl), keys: found.keys };
    },
    leaseLeases: async (_request, call) => {
      const leases = await store.read(call, false, function* (rows, _head, permits) {
        // First, so that a stranger causes no long read.
        permits.identify();
        const ids = yield* leasesOf(store.answerable(rows));
        yield* permits.seeLeases(ids);
        return ids;
      });
      return { header: store.header(), leases: leases.map((ID) => ({ ID })) };
    },
  });
}

function keepAlive(store: ServedStore, stream: Stream<LeaseKeepAliveResponse>): Listener<LeaseKeepAliveRequest> {
  const { source } = stream;
  let waiting = 0;
  /** The first renewal goes alone: a token that is new or not valid costs reads of a quorum, and all renewals of a stream have the same. */
  let waitingMax = 1;
  /** A renewal has failed. The stream ends once those before it are answered. */
  let isOver = false;
  /** Answers leave in the order of the requests. */
  let before = Promise.resolve();
  const renew = async ({ ID }: LeaseKeepAliveRequest): Promise<LeaseKeepAliveResponse> => {
    // A learner that has just started may be behind what it showed before.
    await store.node.ready();
    // As of before the renewal: a lease that ended at revision 3 was not alive at 4.
    const header = store.header();
    const { response } = await store.renewing(() => store.change(stream, { $case: 'leaseKeepAlive', value: { ID } }));
    return { header, ID, TTL: response?.$case === 'leaseKeepAlive' ? response.value.TTL : 0n };
  };
  const stop = (): void => {
    isOver = true;
    stream.pause();
  };
  /** A renewal keeps its place until it is answered: it may wait behind a slow one. */
  const answer = async (renewed: Promise<LeaseKeepAliveResponse>): Promise<void> => {
    const response = await renewed.finally(() => {
      store.renewals.giveBack(source);
      allRenewals.waiting--;
    });
    stream.send(response);
    waiting--;
    waitingMax = WAITING_MAX;
    if (!isOver) stream.resume();
  };
  const onMessage = (request: LeaseKeepAliveRequest): void => {
    if (isOver) return;
    if (!store.renewals.take(source)) {
      stop();
      before = before.then(() => {
        stream.fail(new Refusal('too many requests'));
      });
      return;
    }
    const own = store.renewals.taken;
    const others = ++allRenewals.waiting - own;
    if (++waiting === waitingMax || (own >= CROWDED.own && others >= CROWDED.others)) stream.pause();
    const renewed = renew(request);
    renewed.catch(stop);
    before = before.then(() => answer(renewed)).catch((error: unknown) => stream.fail(error));
  };
  return { onMessage, onEnd: () => void before.then(() => stream.end()) };
}
