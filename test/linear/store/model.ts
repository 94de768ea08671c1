/**
 * An independent model of the store, which keeps a full copy of the keys for every revision and has no rows, sweeps or
 * clock. It does not decide when a lease expires; the caller reports that with `end`.
 */
import { Refusal } from '#shared/kv/errors.ts';
import type { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { Compare_CompareResult as Wanted } from '#shared/wire/gen-store/etcd/rpc.ts';
import type {
  Compare,
  DeleteRangeRequest,
  DeleteRangeResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  RequestOp,
  ResponseOp,
  TxnRequest,
  TxnResponse,
} from '#shared/wire/gen-store/etcd/rpc.ts';
import type { Request, Response, Result } from './messages.ts';

/** The keys of a revision, with their values. */
type Version = ReadonlyMap<string, KeyValue>;

export interface Change {
  readonly revision: number;
  readonly key: string;
  /** The key's new value and metadata; undefined if the key was deleted. */
  readonly kv: KeyValue | undefined;
}

/** The range of readable revisions: the current one, and that of the last compaction. */
export interface Readable {
  readonly revision: number;
  readonly compacted: number;
}

export class StoreModel {
  /** The keys at each revision, indexed by revision. An empty store is at revision 1. */
  readonly #versions: Version[] = [new Map(), new Map()];
  /** The TTL in seconds of each live lease, by id. */
  readonly leases = new Map<bigint, bigint>();
  compacted = -1;

  get revision(): number {
    return this.#versions.length - 1;
  }

  /** The keys at the current revision. */
  get keys(): Version {
    return this.#versions.at(-1) ?? new Map<string, KeyValue>();
  }

  /** Applies a request and returns its result. */
  run(request: Request): Result {
    const { draft, error, response } = this.#draw(request);
    this.#add(draft);
    return { error, revision: BigInt(this.revision), response };
  }

  /** Returns the result and changes that a put, deletion or transaction would have, without applying it. */
  preview(request: Request): { readonly result: Result; readonly changes: readonly Change[] } {
    const { draft, error, response } = this.#draw(request);
    const { keys, revision } = draft;
    return { result: { error, revision: BigInt(revision), response }, changes: between(this.keys, keys, revision) };
  }

  /** Adds the next revision from changes observed elsewhere, such as by a watch. */
  take(changes: readonly Change[]): void {
    const keys = new Map(this.keys);
    for (const { key, kv } of changes)
      if (kv === undefined) keys.delete(key);
      else keys.set(key, kv);
    this.#versions.push(keys);
  }

  /** Ends a lease and deletes its keys. */
  end(lease: bigint): void {
    const draft = new Draft(this);
    for (const [key, kv] of this.keys) if (kv.lease === lease) draft.delete(key);
    this.#add(draft);
    this.leases.delete(lease);
  }

  /** Evaluates a range request. Inside a transaction, `draft` holds the transaction's earlier changes. */
  range({ key, rangeEnd, revision }: RangeRequest, now: Readable, draft?: Draft): RangeResponse {
    if (revision > now.revision) throw new Refusal('mvcc: required revision is a future revision');
    if (revision > 0n && revision < now.compacted) throw new Refusal('mvcc: required revision has been compacted');
    const then = revision > 0n ? Number(revision) : now.revision;
    const keys =
      revision > 0n || draft === undefined ? (this.#versions[then] ?? new Map<string, KeyValue>()) : draft.keys;
    const kvs = within(keys, key, rangeEnd);
    return { header: headerOf(draft?.revision ?? now.revision), kvs, more: false, count: BigInt(kvs.length) };
  }

  /** Returns the changes in the revisions `from` to `to` inclusive, ordered by revision and key. */
  changes(from: number, to: number): Change[] {
    const changes: Change[] = [];
    for (let revision = Math.max(1, from); revision <= to; revision++)
      changes.push(...between(this.#versions[revision - 1], this.#versions[revision], revision));
    return changes;
  }

  /** Evaluates a request on a new draft. A refused request returns an unchanged draft. */
  #draw(request: Request): {
    readonly draft: Draft;
    readonly error: string;
    readonly response: Response;
  } {
    const draft = new Draft(this);
    try {
      return { draft, error: '', response: this.#perform(draft, request) };
    } catch (refusal) {
      if (!(refusal instanceof Refusal)) throw refusal;
      return { draft: new Draft(this), error: refusal.text, response: undefined };
    }
  }

  #add(draft: Draft): void {
    if (draft.isChanged) this.#versions.push(draft.keys);
  }

  #perform(draft: Draft, request: Request): Response {
    switch (request.$case) {
      case 'put':
        return { $case: 'put', value: this.#put(draft, request.value) };
      case 'deleteRange':
        return { $case: 'deleteRange', value: remove(draft, request.value) };
      case 'txn':
        return { $case: 'txn', value: this.#txn(draft, request.value) };
      case 'compaction':
        this.#compact(Number(request.value.revision));
        return undefined;
      case 'leaseGrant': {
        const { ID, TTL } = request.value;
        if (this.leases.has(ID)) throw new Refusal('lease already exists');
        this.leases.set(ID, TTL);
        return { $case: 'leaseGrant', value: { header: undefined, ID, TTL, error: '' } };
      }
      case 'leaseKeepAlive': {
        const { ID } = request.value;
        return { $case: 'leaseKeepAlive', value: { header: undefined, ID, TTL: this.leases.get(ID) ?? 0n } };
      }
      case 'leaseRevoke':
        if (!this.leases.has(request.value.ID)) throw new Refusal('requested lease not found');
        this.end(request.value.ID);
        return undefined;
    }
  }

  #compact(revision: number): void {
    if (revision <= this.compacted) throw new Refusal('mvcc: required revision has been compacted');
    if (revision > this.revision) throw new Refusal('mvcc: required revision is a future revision');
    this.compacted = revision;
  }

  #put(draft: Draft, { key, value, lease, prevKv }: PutRequest): PutResponse {
    if (lease !== 0n && !this.leases.has(lease)) throw new Refusal('requested lease not found');
    const before = draft.put(key, value, lease);
    return { header: headerOf(draft.revision), prevKv: prevKv ? before : undefined };
  }

  #txn(draft: Draft, { compare, success, failure }: TxnRequest): TxnResponse {
    const succeeded = compare.every((each) => this.#holds(each));
    const responses = (succeeded ? success : failure).map((op) => this.#op(draft, op));
    return { header: headerOf(draft.revision), succeeded, responses };
  }

  #op(draft: Draft, { request }: RequestOp): ResponseOp {
    switch (request?.$case) {
      case 'requestRange':
        return { response: { $case: 'responseRange', value: this.range(request.value, this, draft) } };
      case 'requestPut':
        return { response: { $case: 'responsePut', value: this.#put(draft, request.value) } };
      case 'requestDeleteRange':
        return { response: { $case: 'responseDeleteRange', value: remove(draft, request.value) } };
      default:
        throw new Error('no client sends such an operation');
    }
  }

  /**
   * Evaluates a transaction's comparison. Only the version and modification-revision comparisons that the test clients
   * send are supported.
   */
  #holds({ key, result, targetUnion }: Compare): boolean {
    const kv = this.keys.get(text(key));
    if (targetUnion?.$case === 'version' && result === Wanted.EQUAL) return (kv?.version ?? 0n) === targetUnion.value;
    if (targetUnion?.$case === 'modRevision' && result === Wanted.GREATER)
      return (kv?.modRevision ?? 0n) > targetUnion.value;
    if (targetUnion?.$case === 'modRevision' && result === Wanted.EQUAL)
      return (kv?.modRevision ?? 0n) === targetUnion.value;
    throw new Error('no client sends such a comparison');
  }
}

/** The next version of the keys, while a request is modifying them. */
class Draft {
  readonly keys: Map<string, KeyValue>;
  isChanged = false;
  readonly #before: number;

  constructor({ keys, revision }: StoreModel) {
    this.keys = new Map(keys);
    this.#before = revision;
  }

  get revision(): number {
    return this.#before + (this.isChanged ? 1 : 0);
  }

  /** Sets a key, and returns its previous value. */
  put(key: Uint8Array, value: Uint8Array, lease: bigint): KeyValue | undefined {
    this.isChanged = true;
    const before = this.keys.get(text(key));
    const modRevision = BigInt(this.revision);
    const { createRevision = modRevision, version = 0n } = before ?? {};
    this.keys.set(text(key), { key, createRevision, modRevision, version: version + 1n, value, lease });
    return before;
  }

  delete(key: string): void {
    this.isChanged = this.keys.delete(key) || this.isChanged;
  }
}

/** Returns the differences between two versions, sorted by key. */
function between(before: Version = new Map(), after: Version = new Map(), revision: number): Change[] {
  const keys = new Set([...before.keys(), ...after.keys()]);
  return [...keys].sort().flatMap((key) => {
    const kv = after.get(key);
    return before.get(key) === kv ? [] : [{ revision, key, kv }];
  });
}

function remove(draft: Draft, { key, rangeEnd, prevKv }: DeleteRangeRequest): DeleteRangeResponse {
  const gone = within(draft.keys, key, rangeEnd);
  for (const each of gone) draft.delete(text(each.key));
  return { header: headerOf(draft.revision), deleted: BigInt(gone.length), prevKvs: prevKv ? gone : [] };
}

/** Whether a key is in the range of a request. */
export function isWithin(key: string, from: string, end: string): boolean {
  if (end === '') return key === from;
  return key >= from && (end === '\0' || key < end);
}

function within(keys: Version, from: Uint8Array, end: Uint8Array): KeyValue[] {
  const found = [...keys].filter(([key]) => isWithin(key, text(from), text(end)));
  return found.sort(([a], [b]) => (a < b ? -1 : 1)).map(([, kv]) => kv);
}

function headerOf(revision: number): NonNullable<RangeResponse['header']> {
  return { clusterId: 0n, memberId: 0n, revision: BigInt(revision), raftTerm: 0n };
}

export function text(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1');
}
