/** etcd's Maintenance service, as far as it means something here. */
import { SynodError } from '../../../shared/base/errors.ts';
import { service } from '../../../shared/rpc/methods.ts';
import type { ServedService } from '../../../shared/rpc/methods.ts';
import { Refusal } from '../../../shared/kv/errors.ts';
import { hashAt } from '../../../shared/kv/hash.ts';
import type { Head } from '../../../shared/kv/head.ts';
import { alarmsOf } from '../../../shared/kv/machine.ts';
import { membersOf, MOVE_LEADER_VERSION } from '../../../shared/kv/members.ts';
import { AlarmType, MaintenanceService } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { HashKVResponse } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { served } from '../../../shared/wire/raw.ts';
import { requireUserOrOperator } from './privilege.ts';
import { unsupported } from './errors.ts';
import type { ServedStore } from './served-store.ts';
import { sendSnapshot } from './snapshot.ts';
import type { Call } from '../../../shared/wire/calls.ts';

/** What clients look for: Kubernetes uses requests for progress from 3.5.13 on. */
export const ETCD_VERSION = '3.6.0';

export interface StoreStatus {
  /** Shrinks the learner's file, which all its stores share. */
  readonly defragment: () => Promise<void>;
  /** Slots of the store's log that are applied here. */
  readonly applied: () => number;
  /** The member that clients take for the leader while the cluster decides. */
  readonly leader: () => bigint;
  /** The members that are this learner, or another one that answers. */
  readonly answering: () => readonly bigint[];
}

const PAGE_BYTES = 4_096;

/**
 * What counts towards the quota, as in etcd. Free pages belong to no store here, and a compaction alone lowers it. In whole
 * pages, and never 0: etcdctl divides by it.
 */
export function dbSizeOf({ bytes }: Pick<Head, 'bytes'>): number {
  return Math.max(1, Math.ceil(bytes / PAGE_BYTES)) * PAGE_BYTES;
}

export function maintenanceService(store: ServedStore, status: StoreStatus): ServedService {
  const hashKV = async (revision: bigint, call: Call): Promise<HashKVResponse> => {
    const found = await store.read(call, 'serializable', function* (rows, head, access) {
      access.manage();
      return { ...(yield* hashAt(rows, head, revision)), compacted: head.compacted };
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
      const { response, revision } = await store.change(call, { $case: 'alarm', value });
      return { header: store.header(revision), alarms: response?.$case === 'alarm' ? response.value.alarms : [] };
    },
    status: async (_request, call) => {
      // First, so that a learner that has just started waits for its quorum, and a caller without rights is refused at
      // once.
      await store.look(call, 'serializable', (_rows, _head, access) => requireUserOrOperator(access, call));
      const hasLeader = await store.leader.hasLeader();
      return store.look(call, 'serializable', (rows) => {
        const own = membersOf(rows).find(({ ID }) => ID === store.identity.member);
        const slots = BigInt(status.applied());
        const header = store.header();
        return {
          header,
          version: ETCD_VERSION,
          dbSize: BigInt(dbSizeOf(store.node.head)),
          dbSizeInUse: BigInt(store.node.head.bytes),
          dbSizeQuota: BigInt(store.settings.quotaBytes),
          leader: hasLeader ? status.leader() : 0n,
          raftIndex: slots,
          raftAppliedIndex: slots,
          raftTerm: header.raftTerm,
          errors: [
            ...(hasLeader ? [] : [new Refusal('no leader').message]),
            ...alarmsOf(rows).map(({ memberID, alarm }) => `memberID:${memberID} alarm:${nameOf(alarm)} `),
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
        // As in etcd. Under its own code, an error about the disk would reach clients as "too many requests".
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
    // Every learner takes writes, so this moves only the name. Tools that replace members wait for that.
    moveLeader: async ({ targetID }, call) => {
      await store.look(call, 'linearizable', (_rows, _head, access) => access.manage());
      if (status.leader() !== store.identity.member) throw new Refusal('not leader');
      if (!status.answering().includes(targetID)) throw new Refusal('bad leader transferee');
      if (store.node.ports.version() < MOVE_LEADER_VERSION) throw unsupported('upgrade all learners first');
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
