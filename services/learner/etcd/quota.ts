/**
 * Raises the alarm NOSPACE, which blocks all writes that add data, before a store outgrows its quota or this learner's
 * disk or memory.
 */
import { keyToText } from '#shared/kv/bounds.ts';
import type { Change } from '#shared/kv/command.ts';
import type { StoreState } from '#shared/kv/state.ts';
import type { RequestOp } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { Shortage, StoreNode } from './node.ts';

export interface QuotaSettings {
  /** Maximum bytes of keys and values. */
  readonly quotaBytes: number;
  /**
   * Reads the current quota with a linearizable read, because an operator may have changed it while this learner is
   * behind.
   */
  readonly quotaNow?: () => Promise<number>;
  /** Called just before this learner raises the alarm. */
  readonly onNoSpace?: (cause: 'quota' | Shortage) => void;
}

interface Store {
  readonly node: StoreNode;
  readonly settings: QuotaSettings;
  readonly identity: { readonly member: bigint };
}

/** The bytes that a lease counts towards the quota, as in etcd. */
const LEASE_BYTES = 64;

export class Quota {
  readonly #store: Store;
  #alarm: Promise<unknown> | undefined;

  constructor(store: Store) {
    this.#store = store;
  }

  /**
   * Whether the alarm is off but must be raised: `growth` more bytes would reach the quota, or this learner is short of
   * disk or memory.
   */
  needsAlarm(growth: number, quota = this.#store.settings.quotaBytes): boolean {
    const { state, shortage } = this.#store.node;
    return !state.members.isFull && (state.live.events.bytes + growth >= quota || shortage !== undefined);
  }

  /** Raises the alarm, if it is still needed. */
  async raiseAlarm(growth: number): Promise<void> {
    const { node, settings, identity } = this.#store;
    // Check again with the current quota, because the alarm affects all learners and must not rest on a stale one.
    if (!this.needsAlarm(growth, await settings.quotaNow?.())) return;
    // Concurrent callers share one command.
    if (this.#alarm === undefined) settings.onNoSpace?.(node.shortage ?? 'quota');
    this.#alarm ??= node.submit({ request: { $case: 'noSpace', value: identity.member } }).finally(() => {
      this.#alarm = undefined;
    });
    await this.#alarm;
  }
}

/**
 * Returns the bytes by which a request enlarges the store. As in etcd, replaced values are not subtracted. Unlike in
 * etcd, nested transactions count.
 */
export function growthBy(state: StoreState, request: Change | RequestOp['request']): number {
  switch (request?.$case) {
    case 'put':
    case 'requestPut': {
      const { key, value, ignoreValue } = request.value;
      // With `ignoreValue`, the new revision stores a copy of the current value.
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
