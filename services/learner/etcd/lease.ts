/** etcd's Lease service. */
import { keyToBytes } from '#shared/kv/bounds.ts';
import { Pace } from '#shared/kv/steps.ts';
import { service } from '#shared/rpc/methods.ts';
import type { ServedService } from '#shared/rpc/methods.ts';
import { LeaseService } from '#shared/wire/gen-store/etcd/rpc.ts';
import { served } from '#shared/wire/raw.ts';
import { KEEP_ALIVE, KeepAlive } from './keep-alive.ts';
import type { ServedStore } from './served-store.ts';

export function leaseService(store: ServedStore): ServedService {
  const { node, settings } = store;
  return service(served({ ...LeaseService, leaseKeepAlive: KEEP_ALIVE }), {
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
      return new KeepAlive(store, stream);
    },
    leaseTimeToLive: async ({ ID, keys: withKeys }, call) => {
      const found = await store.read(call, 'linearizable', function* (state, access, hold) {
        access.identify();
        // Wait for a running command to finish. It may have detached some of the lease's keys, at a revision that is
        // not visible yet.
        while (withKeys && state.isChanging) yield;
        const { leases } = state.live;
        if (withKeys) store.accessOf(call).seeLease(ID);
        const [lease, keys, pace] = [leases.get(ID), [] as Uint8Array[], new Pace()];
        for (const key of withKeys ? leases.keysOf(ID) : []) {
          hold(key.length);
          keys.push(keyToBytes(key));
          if (pace.isPauseAfter(key.length)) yield;
        }
        return lease && { ...lease, keys };
      });
      const header = store.header();
      if (found === undefined) return { header, ID, TTL: -1n, grantedTTL: 0n, keys: [] };
      // Report less than the granted TTL: the deadline may include extra time, but a client expects that some has
      // already passed.
      const leftMs = Math.min(found.deadline - node.now, found.ttl * 1_000 - 1);
      const TTL = BigInt(Math.max(0, Math.floor(leftMs / 1_000)));
      return { header, ID, TTL, grantedTTL: BigInt(found.ttl), keys: found.keys };
    },
    leaseLeases: async (_request, call) => {
      const leases = await store.read(call, 'linearizable', function* ({ live }, access, hold) {
        access.identify();
        const [all, pace] = [[] as { readonly id: bigint; readonly deadline: number }[], new Pace()];
        for (const lease of live.leases.all()) {
          access.seeLease(lease.id);
          hold(0);
          all.push(lease);
          if (pace.isPauseAfter(0)) yield;
        }
        return all.sort((a, b) => a.deadline - b.deadline).map(({ id }) => id);
      });
      return { header: store.header(), leases: leases.map((ID) => ({ ID })) };
    },
  });
}
