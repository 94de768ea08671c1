/** etcd's Lease service. */
import type { ServerDuplexStream } from '@grpc/grpc-js';
import { SynodError } from '../../../shared/base/errors.ts';
import type { StreamContext } from '../../../shared/platform/grpc/context.ts';
import { service } from '../../../shared/platform/grpc/methods.ts';
import type { ServedService } from '../../../shared/platform/grpc/methods.ts';
import { keysOf, leaseOf, leasesOf } from '../../../shared/store/leases.ts';
import { LeaseService } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { served } from '../../../shared/wire/raw.ts';
import { newLeaseId } from './served-store.ts';
import type { ServedStore } from './served-store.ts';

/** Renewals of one stream that wait for their answers; more are not read until then (R14). */
const RENEWALS_MAX = 1_000;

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
    leaseKeepAlive: (stream, call) => {
      store.led.add(stream, call);
      keepAlive(store, stream, call);
    },
    leaseTimeToLive: async ({ ID, keys: withKeys }, call) => {
      const found = await store.read(call, false, function* (rows, _head, permits) {
        yield* permits.seeLeases(withKeys ? [ID] : []);
        const lease = leaseOf(rows, ID);
        const keys = withKeys ? yield* keysOf(store.answerable(rows), ID) : [];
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
        const ids = yield* leasesOf(store.answerable(rows));
        yield* permits.seeLeases(ids);
        return ids;
      });
      return { header: store.header(), leases: leases.map((ID) => ({ ID })) };
    },
  });
}

function keepAlive(
  store: ServedStore,
  stream: ServerDuplexStream<LeaseKeepAliveRequest, LeaseKeepAliveResponse>,
  call: StreamContext,
): void {
  let waiting = 0;
  /** Answers leave in the order of the requests. */
  let before = Promise.resolve();
  const renew = async ({ ID }: LeaseKeepAliveRequest): Promise<LeaseKeepAliveResponse> => {
    // A learner that has just started may be behind what it showed before.
    await store.node.ready();
    // As of before the renewal: a lease that ended at revision 3 was not alive at 4.
    const header = store.header();
    const { response } = await store.change(call, { $case: 'leaseKeepAlive', value: { ID } });
    return { header, ID, TTL: response?.$case === 'leaseKeepAlive' ? response.value.TTL : 0n };
  };
  stream.on('data', (request: LeaseKeepAliveRequest | SynodError) => {
    if (request instanceof SynodError) {
      call.fail(request);
      return;
    }
    if (++waiting === RENEWALS_MAX) stream.pause();
    const renewed = renew(request);
    // It is looked at once those before it are answered.
    renewed.catch(() => undefined);
    before = before
      .then(async () => {
        stream.write(await renewed);
        if (waiting-- === RENEWALS_MAX) stream.resume();
      })
      .catch(call.fail);
  });
  stream.on('end', () => {
    void before.then(() => stream.end());
  });
}
