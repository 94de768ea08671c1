/** etcd's Lease service. */
import { keysOf, leaseOf, leasesOf } from '../../../shared/kv/leases.ts';
import { service } from '../../../shared/rpc/methods.ts';
import type { ServedService } from '../../../shared/rpc/methods.ts';
import type { Listener, Stream } from '../../../shared/wire/calls.ts';
import { LeaseService } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { served } from '../../../shared/wire/raw.ts';
import type { Renewing, ServedStore } from './served-store.ts';

export function leaseService(store: ServedStore): ServedService {
  const { node, settings } = store;
  return service(served(LeaseService), {
    leaseGrant: async (request, call) => {
      const ID = request.ID === 0n ? store.ports.secrets.newId() : request.ID;
      const TTL = request.TTL < settings.ttlMin ? BigInt(settings.ttlMin) : request.TTL;
      const { revision } = await store.change(call, { $case: 'leaseGrant', value: { ID, TTL } });
      return { header: store.header(revision), ID, TTL, error: '' };
    },
    leaseRevoke: async (request, call) => {
      const { revision } = await store.change(call, { $case: 'leaseRevoke', value: request });
      return { header: store.header(revision) };
    },
    leaseKeepAlive: (stream) => {
      store.leader.add(stream);
      return keepAlive(store, stream);
    },
    leaseTimeToLive: async ({ ID, keys: withKeys }, call) => {
      const found = await store.read(call, 'linearizable', function* (rows, head, access) {
        yield* access.seeLeases(withKeys ? [ID] : []);
        const lease = leaseOf(rows, ID);
        const keys = withKeys ? yield* keysOf(rows, head, ID) : [];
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
      const leases = await store.read(call, 'linearizable', function* (rows, _head, access) {
        // First, so that an unauthenticated client causes no long read.
        access.identify();
        const ids = yield* leasesOf(rows);
        yield* access.seeLeases(ids);
        return ids;
      });
      return { header: store.header(), leases: leases.map((ID) => ({ ID })) };
    },
  });
}

function keepAlive(store: ServedStore, stream: Stream<LeaseKeepAliveResponse>): Listener<LeaseKeepAliveRequest> {
  const renewing: Renewing = store.ports.renewing ?? ((renew) => renew());
  const renew = async ({ ID }: LeaseKeepAliveRequest): Promise<LeaseKeepAliveResponse> => {
    // A learner that has just started may be behind what it showed before.
    await store.catchUp(stream, 'serializable');
    // As of before the renewal: a lease that ended at revision 3 was not alive at 4.
    const header = store.header();
    const { response } = await renewing(() => store.change(stream, { $case: 'leaseKeepAlive', value: { ID } }));
    return { header, ID, TTL: response?.$case === 'leaseKeepAlive' ? response.value.TTL : 0n };
  };
  /** Renewals go on at once, but their answers leave in the order of the requests, and so does a failure. */
  let answered = Promise.resolve();
  const inOrder = (send: () => void | Promise<void>): Promise<void> =>
    (answered = answered.then(send).catch((error: unknown) => stream.fail(error)));
  return {
    onMessage: (request) => {
      const renewed = renew(request);
      // Its failure is told in its turn.
      renewed.catch(() => undefined);
      return inOrder(async () => void stream.send(await renewed));
    },
    onEnd: () => void inOrder(() => stream.end()),
  };
}
