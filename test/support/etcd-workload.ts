/**
 * Generates random calls to etcd's API from a seed. It favours unusual arguments, and uses few keys so that calls
 * interact.
 */
import { Prng } from './prng.ts';
import { utf8 } from './store.ts';
import type {
  Compare,
  CompactionRequest,
  DeleteRangeRequest,
  LeaseGrantRequest,
  LeaseKeepAliveRequest,
  LeaseTimeToLiveRequest,
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
  WatchCreateRequest,
} from '#shared/wire/gen-store/etcd/rpc.ts';
import { KVService, LeaseRevokeRequest, LeaseService } from '#shared/wire/gen-store/etcd/rpc.ts';

/** Any unary gRPC method, with its message types erased. */
export interface AnyMethod {
  readonly path: string;
  readonly requestSerialize: (request: never) => Buffer;
  readonly responseDeserialize: (bytes: Buffer) => unknown;
}

export type Step =
  | { readonly kind: 'call'; readonly name: string; readonly method: AnyMethod; readonly request: object }
  | { readonly kind: 'renew'; readonly request: LeaseKeepAliveRequest }
  | { readonly kind: 'watch'; readonly request: WatchCreateRequest }
  | { readonly kind: 'cancel'; readonly watchId: bigint };

/**
 * Builds a long key. LONG_KEYS has keys around the length that no longer fits in one database row, and far above it.
 */
const long = (bytes: number, end = ''): string => 'c'.repeat(bytes) + end;
const LONG_KEYS = [long(1_899), long(1_900), long(1_900, 'a'), long(9_000, 'd')];
const KEYS = ['a', 'a/b', 'b', 'b\0', 'c', 'd/1', 'd/2', 'ü', '\u{10000}', '\uffff', 'z'];
const ENDS = ['', '', '', '\0', 'b', 'c', 'd0', 'z', 'a', '\xff'];
const LEASES = [1n, 2n, 3n, 7_587_818_290_816_322_435n];
const SOME_BIG = 2n ** 60n + 1n;

export class Workload {
  readonly #prng: Prng;
  /** The store's approximate current revision. Generated requests use revisions close to it. */
  revision = 1;
  #watches = 0;

  constructor(seed: number) {
    this.#prng = new Prng(seed);
  }

  next(): Step {
    const prng = this.#prng;
    const call = (name: string, method: AnyMethod, request: object): Step => ({ kind: 'call', name, method, request });
    const kind = prng.below(100);
    if (kind < 28) return call('put', KVService.put, this.#put());
    if (kind < 50) return call('range', KVService.range, this.#range());
    if (kind < 58) return call('deleteRange', KVService.deleteRange, this.#delete());
    if (kind < 80) return call('txn', KVService.txn, this.#txn(2));
    if (kind < 83) return call('compact', KVService.compact, this.#compaction());
    if (kind < 87) return call('leaseGrant', LeaseService.leaseGrant, this.#grant());
    if (kind < 90)
      return call('leaseRevoke', LeaseService.leaseRevoke, LeaseRevokeRequest.fromPartial({ ID: this.#lease() }));
    if (kind < 92) return call('leaseTimeToLive', LeaseService.leaseTimeToLive, this.#timeToLive());
    if (kind < 94) return { kind: 'renew', request: { ID: this.#lease() } };
    if (kind < 98) return { kind: 'watch', request: this.#watch() };
    return { kind: 'cancel', watchId: BigInt(prng.below(this.#watches + 2)) };
  }

  #key(): Uint8Array {
    // Occasionally use an empty key.
    if (this.#prng.chance(0.02)) return new Uint8Array(0);
    return utf8(this.#prng.pick(this.#prng.chance(0.2) ? LONG_KEYS : KEYS));
  }

  #end(): Uint8Array {
    const end = this.#prng.pick(this.#prng.chance(0.1) ? LONG_KEYS : ENDS);
    return end === '\xff' ? Uint8Array.of(0xff) : utf8(end);
  }

  #lease(): bigint {
    return this.#prng.pick(LEASES);
  }

  #near(): bigint {
    const prng = this.#prng;
    if (prng.chance(0.02)) return prng.pick([-1n, -5n, SOME_BIG]);
    return BigInt(Math.max(0, this.revision + 2 - prng.below(prng.chance(0.7) ? 8 : this.revision + 3)));
  }

  #put(): PutRequest {
    const prng = this.#prng;
    const ignoreValue = prng.chance(0.06);
    const ignoreLease = prng.chance(0.06);
    return {
      key: this.#key(),
      value: ignoreValue && prng.chance(0.8) ? new Uint8Array(0) : utf8(String(prng.below(5))),
      lease: (ignoreLease ? prng.chance(0.1) : prng.chance(0.2)) ? this.#lease() : 0n,
      prevKv: prng.chance(0.3),
      ignoreValue,
      ignoreLease,
    };
  }

  #range(): RangeRequest {
    const prng = this.#prng;
    const bound = (): bigint => (prng.chance(0.06) ? this.#near() : 0n);
    return {
      key: this.#key(),
      rangeEnd: this.#end(),
      limit: prng.chance(0.3) ? BigInt(prng.below(5) - 1) : 0n,
      revision: prng.chance(0.4) ? this.#near() : 0n,
      sortOrder: (prng.chance(0.02) ? 7 : prng.chance(0.3) ? prng.below(3) : 0) as RangeRequest['sortOrder'],
      sortTarget: (prng.chance(0.02) ? 9 : prng.chance(0.3) ? prng.below(5) : 0) as RangeRequest['sortTarget'],
      serializable: false,
      keysOnly: prng.chance(0.1),
      countOnly: prng.chance(0.1),
      minModRevision: bound(),
      maxModRevision: bound(),
      minCreateRevision: bound(),
      maxCreateRevision: bound(),
    };
  }

  #delete(): DeleteRangeRequest {
    return { key: this.#key(), rangeEnd: this.#end(), prevKv: this.#prng.chance(0.3) };
  }

  #txn(depth: number): TxnRequest {
    const prng = this.#prng;
    const ops = (): RequestOp[] => Array.from({ length: prng.below(4) }, () => this.#op(depth));
    return { compare: Array.from({ length: prng.below(3) }, () => this.#compare()), success: ops(), failure: ops() };
  }

  #op(depth: number): RequestOp {
    const prng = this.#prng;
    const kind = prng.below(100);
    if (kind < 2) return { request: undefined };
    if (kind < 40) return { request: { $case: 'requestPut', value: this.#put() } };
    if (kind < 70) return { request: { $case: 'requestRange', value: this.#range() } };
    if (kind < 85 || depth === 0) {
      const value = this.#delete();
      // Avoid open-ended deletes in a transaction: etcd fails to detect that they overlap its puts (etcd#22445).
      const rangeEnd = value.rangeEnd[0] === 0 ? new Uint8Array(0) : value.rangeEnd;
      return { request: { $case: 'requestDeleteRange', value: { ...value, rangeEnd } } };
    }
    return { request: { $case: 'requestTxn', value: this.#txn(depth - 1) } };
  }

  #compare(): Compare {
    const prng = this.#prng;
    const number = prng.chance(0.5) ? BigInt(prng.below(4)) : this.#near();
    const union = prng.pick<Compare['targetUnion']>([
      { $case: 'version', value: number },
      { $case: 'createRevision', value: number },
      { $case: 'modRevision', value: number },
      { $case: 'value', value: utf8(String(prng.below(5))) },
      { $case: 'lease', value: this.#lease() },
    ]);
    const targets = ['version', 'createRevision', 'modRevision', 'value', 'lease'];
    const target = prng.chance(0.05) ? prng.below(5) : targets.indexOf(union?.$case ?? '');
    return {
      result: prng.below(4) as Compare['result'],
      target: target as Compare['target'],
      key: this.#key(),
      targetUnion: union,
      rangeEnd: prng.chance(0.2) ? this.#end() : new Uint8Array(0),
    };
  }

  #compaction(): CompactionRequest {
    return { revision: this.#near(), physical: this.#prng.chance(0.5) };
  }

  #grant(): LeaseGrantRequest {
    // Use long TTLs, so that no lease expires during the test.
    return { ID: this.#lease(), TTL: this.#prng.chance(0.1) ? 9_000_000_001n : 3_600n };
  }

  #timeToLive(): LeaseTimeToLiveRequest {
    return { ID: this.#lease(), keys: true };
  }

  #watch(): WatchCreateRequest {
    const prng = this.#prng;
    this.#watches++;
    return {
      key: this.#key(),
      rangeEnd: this.#end(),
      startRevision: prng.chance(0.5) ? this.#near() : 0n,
      progressNotify: false,
      filters: (prng.chance(0.2) ? [prng.below(2)] : []) as WatchCreateRequest['filters'],
      prevKv: prng.chance(0.5),
      watchId: prng.chance(0.1) ? BigInt(prng.below(10)) : 0n,
      fragment: false,
    };
  }
}
