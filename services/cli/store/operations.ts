/** Changes of keys, and the transactions that make them, for `writer.ts`. */
import { compareBytes } from '../../../shared/base/batch.ts';
import type { KeyValue } from '../../../shared/wire/gen-store/etcd/kv.ts';
import {
  Compare,
  Compare_CompareResult,
  Compare_CompareTarget,
  DeleteRangeRequest,
} from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { PutRequest, RequestOp, TxnRequest } from '../../../shared/wire/gen-store/etcd/rpc.ts';

/** Of one key. */
export interface Change {
  readonly key: Uint8Array;
  /** Undefined: the key is deleted. */
  readonly put: PutRequest | undefined;
  /** The revision at which the key was last written, as it was read; 0 if it was not there. */
  readonly seen: bigint;
}

/** A transaction has at most 128 conditions, in etcd and in Synod. One is for the marker. */
const OPS_MAX = 127;
const TXN_BYTES_MAX = 1024 * 1024;

/** Gathers operations up to the size of a transaction. */
export class Operations {
  readonly #write: (changes: readonly Change[]) => Promise<void>;
  #changes: Change[] = [];
  #bytes = 0;

  constructor(write: (changes: readonly Change[]) => Promise<void>) {
    this.#write = write;
  }

  async add(change: Change): Promise<void> {
    // The key is in the condition, too.
    const size = 2 * change.key.length + (change.put?.value.length ?? 0);
    if (this.#bytes + size > TXN_BYTES_MAX) await this.end();
    this.#bytes += size;
    this.#changes.push(change);
    if (this.#changes.length === OPS_MAX) await this.end();
  }

  async end(): Promise<void> {
    const changes = this.#changes;
    this.#changes = [];
    this.#bytes = 0;
    if (changes.length > 0) await this.#write(changes);
  }
}

export function txnOf(changes: readonly Change[], marker: Uint8Array | undefined): TxnRequest {
  const compare = changes.map(({ key, seen }) =>
    Compare.fromPartial({
      key,
      target: Compare_CompareTarget.MOD,
      result: Compare_CompareResult.EQUAL,
      targetUnion: { $case: 'modRevision', value: seen },
    }),
  );
  if (marker !== undefined)
    compare.push(
      Compare.fromPartial({
        key: marker,
        target: Compare_CompareTarget.MOD,
        result: Compare_CompareResult.GREATER,
        targetUnion: { $case: 'modRevision', value: 0n },
      }),
    );
  const success = changes.map(({ key, put }): RequestOp =>
    put === undefined
      ? { request: { $case: 'requestDeleteRange', value: DeleteRangeRequest.fromPartial({ key }) } }
      : { request: { $case: 'requestPut', value: put } },
  );
  return { compare, success, failure: [] };
}

/** Undefined: no key. */
export function isSame(wanted: Pick<KeyValue, 'value' | 'lease'> | undefined, there: KeyValue | undefined): boolean {
  if (wanted === undefined || there === undefined) return wanted === there;
  return wanted.lease === there.lease && compareBytes(wanted.value, there.value) === 0;
}

/** 0: none. */
export function leaseOf({ put }: Change): bigint {
  return put?.lease ?? 0n;
}
