/** etcd's Maintenance service, as far as its methods apply to Synod. */
import { Reader } from '#shared/kv/reader.ts';
import type { StoreState } from '#shared/kv/state.ts';
import { SynodError } from '#shared/base/errors.ts';
import { service } from '#shared/rpc/methods.ts';
import type { ServedService } from '#shared/rpc/methods.ts';
import { Refusal } from '#shared/kv/errors.ts';
import { hashKeys } from '#shared/kv/hash.ts';
import { AlarmType, MaintenanceService } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { HashKVResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { served } from '#shared/wire/raw.ts';
import { requireUserOrOperator } from './privilege.ts';
import { unsupported } from './errors.ts';
import type { ServedStore } from './served-store.ts';
import { sendSnapshot } from './snapshot.ts';
import type { Call } from '#shared/wire/calls.ts';

/** The etcd version reported to clients. It matters: Kubernetes uses watch progress requests only from 3.5.13 on. */
export const ETCD_VERSION = '3.6.0';

export interface StoreStatus {
  /** Shrinks the learner's file, which all its stores share. */
  readonly defragment: () => Promise<void>;
  /** Returns the number of slots of the store's log that are applied here. */
  readonly applied: () => number;
  /** Returns the member id that clients are shown as the leader while there is a quorum. */
  readonly leader: () => bigint;
  /** Returns the member ids of this learner and of the other connected ones. */
  readonly answering: () => readonly bigint[];
}

const PAGE_BYTES = 4_096;

/**
 * Returns etcd's `dbSize`, the size that counts towards the quota. It excludes free pages, which belong to no store, so
 * a compaction lowers it without defragmenting. It is rounded up to whole pages and is never 0, because etcdctl divides
 * by it.
 */
export function dbSizeOf({ live }: StoreState): number {
  return Math.max(1, Math.ceil(live.events.bytes / PAGE_BYTES)) * PAGE_BYTES;
}

export function maintenanceService(store: ServedStore, status: StoreStatus): ServedService {
  const hashKV = async (revision: bigint, call: Call): Promise<HashKVResponse> => {
    const found = await store.read(call, 'serializable', function* (state, access) {
      access.manage();
      const [reader, { compacted }] = [Reader.at(state, revision), state.head];
      return { hash: yield* hashKeys(reader), revision: reader.place.revision - 1, compacted };
    });
    return {
      header: store.header(),
      hash: found.hash,
      compactRevision: BigInt(found.compacted),
      hashRevision: BigInt(found.revision),
    };
  };
  return service(served(MaintenanceService), {
    alarm: async (value, call) => {
      const { alarms = [], revision } = await store.change(call, { $case: 'alarm', value });
      return { header: store.header(revision), alarms: [...alarms] };
    },
    status: async (_request, call) => {
      // Do this before the leader check, so that a learner that has just started waits for its quorum, and a caller
      // without permission is refused at once.
      await store.look(call, 'serializable', (_state, access) => requireUserOrOperator(access, call));
      const hasLeader = await store.leader.hasLeader();
      return store.look(call, 'serializable', (state) => {
        const own = state.members.all.find(({ ID }) => ID === store.identity.member);
        const slots = BigInt(status.applied());
        const header = store.header();
        return {
          header,
          version: ETCD_VERSION,
          dbSize: BigInt(dbSizeOf(state)),
          dbSizeInUse: BigInt(state.live.events.bytes),
          dbSizeQuota: BigInt(store.settings.quotaBytes),
          leader: hasLeader ? status.leader() : 0n,
          raftIndex: slots,
          raftAppliedIndex: slots,
          raftTerm: header.raftTerm,
          errors: [
            ...(hasLeader ? [] : [new Refusal('no leader').message]),
            ...state.members.alarms.map(({ memberID, alarm }) => `memberID:${memberID} alarm:${nameOf(alarm)} `),
          ],
          isLearner: own?.isLearner === true,
          storageVersion: ETCD_VERSION,
          downgradeInfo: { enabled: false, targetVersion: '' },
        };
      });
    },
    defragment: async (_request, call) => {
      await store.requireRoot(call);
      await status.defragment().catch((error: unknown) => {
        // Report UNKNOWN, as etcd does. With its own code, a full disk would reach clients as "too many requests".
        throw error instanceof SynodError ? new SynodError('UNKNOWN', error.message, 'none', error) : error;
      });
      return { header: undefined };
    },
    hash: async (_request, call) => {
      const { header, hash } = await hashKV(0n, call);
      return { header, hash };
    },
    hashKv: ({ revision }, call) => hashKV(revision, call),
    snapshot: (_request, stream) => sendSnapshot(store, stream),
    // Every learner accepts writes, so this only changes which member is reported as the leader. Tools that replace
    // members wait for that change.
    moveLeader: async ({ targetID }, call) => {
      await store.look(call, 'linearizable', (_state, access) => access.manage());
      if (status.leader() !== store.identity.member) throw new Refusal('not leader');
      if (!status.answering().includes(targetID)) throw new Refusal('bad leader transferee');
      await store.change(call, { $case: 'moveLeader', value: targetID });
      return { header: undefined };
    },
    downgrade: () => {
      throw unsupported('there is no older storage format');
    },
  });
}

function nameOf(alarm: AlarmType): string {
  return Object.entries(AlarmType).find(([, number]) => number === alarm)?.[0] ?? String(alarm);
}
