/** Raises the alarm NOSPACE, which ends all growth, before a store outgrows its quota, or the disk or memory of this learner. */
import { keyToText } from '../../../shared/kv/bounds.ts';
import type { Change } from '../../../shared/kv/command.ts';
import type { StoreState } from '../../../shared/kv/state.ts';
import type { RequestOp } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { Shortage, StoreNode } from './node.ts';

export interface QuotaSettings {
  /** Bytes of keys and values; above it, nothing more is taken. */
  readonly quotaBytes: number;
  /** The quota as a quorum has it, where people can change it: this learner may be behind. */
  readonly quotaNow?: () => Promise<number>;
  /** Told before this learner raises the alarm. */
  readonly onNoSpace?: (cause: 'quota' | Shortage) => void;
}

interface Store {
  readonly node: StoreNode;
  readonly settings: QuotaSettings;
  readonly identity: { readonly member: bigint };
}

/** What etcd counts for a lease. */
const LEASE_BYTES = 64;

export class Quota {
  readonly #store: Store;
  #alarm: Promise<unknown> | undefined;

  constructor(store: Store) {
    this.#store = store;
  }

  /** Whether the store would reach its quota with this many more bytes, or this learner has room for little more than deletions. */
  needsAlarm(growth: number, quota = this.#store.settings.quotaBytes): boolean {
    const { state, shortage } = this.#store.node;
    return !state.members.isFull && (state.live.events.bytes + growth >= quota || shortage !== undefined);
  }

  /** Raises the alarm, if it is still needed. */
  async raiseAlarm(growth: number): Promise<void> {
    const { node, settings, identity } = this.#store;
    // The alarm counts at all learners, so it must not go by an earlier quota.
    if (!this.needsAlarm(growth, await settings.quotaNow?.())) return;
    // One command is enough for all who wait.
    if (this.#alarm === undefined) settings.onNoSpace?.(node.shortage ?? 'quota');
    this.#alarm ??= node.submit({ request: { $case: 'noSpace', value: identity.member } }).finally(() => {
      this.#alarm = undefined;
    });
    await this.#alarm;
  }
}

/**
 * Bytes by which a request makes the store larger. As in etcd, what it replaces counts as well; unlike there, so do
 * inner transactions.
 */
export function growthBy(state: StoreState, request: Change | RequestOp['request']): number {
  switch (request?.$case) {
    case 'put':
    case 'requestPut': {
      const { key, value, ignoreValue } = request.value;
      // The new revision has a copy of the value.
      const size = ignoreValue ? state.live.newest(keyToText(key))?.size : value.length;
      return key.length + (size ?? 0);
    }
    case 'txn':
    case 'requestTxn': {
      const { success, failure } = request.value;
      return Math.max(
        ...[success, failure].map((ops) => ops.reduce((sum, op) => sum + growthBy(state, op.request), 0)),
      );
    }
    case 'leaseGrant':
      return LEASE_BYTES;
    default:
      return 0;
  }
}
