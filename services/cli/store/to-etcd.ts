/**
 * The way back. etcd's API cannot install a state, so it gets ordinary writes, while its clients are stopped. None is sent twice: the first
 * one that fails ends the copy, and the next run writes what is still missing.
 */
import { hasReason } from '../../../shared/base/errors.ts';
import { randomBytes } from 'node:crypto';
import { bytesEqual } from '../../../shared/base/batch.ts';
import { idKey } from '../../../shared/base/id-key.ts';
import { decodeText } from '../../../shared/base/text.ts';
import { ClientError } from '../../../shared/client/index.ts';
import type { StoreClient } from '../../../shared/client/store/client.ts';
import { ALL_KEYS, nameOf, pagesOf } from '../../../shared/client/store/keys.ts';
import { renewLeases } from '../../../shared/client/store/renewals.ts';
import { ROOT } from '../../../shared/kv/rights.ts';
import type { Recorded } from '../../../shared/kv/snapshot.ts';
import type { Role, User } from '../../../shared/wire/gen-store/etcd/auth.ts';
import type { KeyValue } from '../../../shared/wire/gen-store/etcd/kv.ts';
import * as rpc from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { SnapshotLease, SnapshotOrigin } from '../../../shared/wire/gen-store/synod/store/v1/snapshot.ts';
import { rangeOf } from './fitting.ts';
import type { Target } from './target.ts';

const { AuthService: Auth, KVService: KV, LeaseService: Lease } = rpc;

/** Of one transaction, well within etcd's default limits. */
const BATCH = { keys: 100, bytes: 512 * 1024 };

export class EtcdWriter implements Target {
  readonly isAtomic = false;
  readonly #client: StoreClient;
  /** Those that are not granted yet. They and their keys come last, so that they do not end during the copy. */
  readonly #leases = new Map<string, SnapshotLease>();
  readonly #leased: KeyValue[] = [];
  readonly #roles: Role[] = [];
  readonly #users: User[] = [];
  #batch = new Map<string, KeyValue>();
  #bytes = 0;
  /** Where the batch begins. */
  #from: Uint8Array = ALL_KEYS.key;

  private constructor(client: StoreClient) {
    this.#client = client;
  }

  /** Rejects as a store of Synod does if it has keys that may not be replaced. */
  static async begin(client: StoreClient, replace: boolean): Promise<EtcdWriter> {
    const { count } = await client.call(KV.range, rpc.RangeRequest.fromPartial({ ...ALL_KEYS, countOnly: true }));
    if (count > 0n && !replace)
      throw new ClientError('FAILED_PRECONDITION', 'the store has keys', 'none').because('store-not-empty');
    return new EtcdWriter(client);
  }

  async add(record: Recorded): Promise<void> {
    if (record.$case === 'lease') this.#leases.set(idKey(record.value.id), record.value);
    if (record.$case === 'role') this.#roles.push(record.value);
    if (record.$case === 'user') this.#users.push(record.value);
    if (record.$case !== 'key') return;
    const { key, value } = record.value;
    const bytes = key.length + value.length;
    const isFull = this.#batch.size === BATCH.keys || this.#bytes + bytes > BATCH.bytes;
    if (isFull && this.#batch.size > 0) await this.#writeBatch(key);
    this.#batch.set(nameOf(key), record.value);
    this.#bytes += bytes;
  }

  async publish(origin: SnapshotOrigin, rootPassword: string): ReturnType<Target['publish']> {
    await this.#writeBatch(ALL_KEYS.rangeEnd);
    await this.#writeLeased();
    const { enabled, header } = await this.#client.call(Auth.authStatus, {});
    for (const role of this.#roles) await this.#writeRole(role);
    const withoutPassword: string[] = [];
    for (const user of this.#users) if (await this.#writeUser(user)) withoutPassword.push(decodeText(user.name));
    const isOpen = origin.auth && !enabled;
    if (isOpen) await this.#enableLogin(rootPassword);
    return {
      revision: header?.revision ?? 0n,
      auth: origin.auth || enabled,
      withoutPassword: withoutPassword.filter((name) => !isOpen || name !== ROOT),
    };
  }

  discard(): Promise<void> {
    return Promise.resolve();
  }

  /** Makes the keys of the etcd equal to the batch, up to `next`. */
  async #writeBatch(next: Uint8Array): Promise<void> {
    const wanted = this.#batch;
    for await (const { kvs } of pagesOf(this.#client, { key: this.#from, rangeEnd: next }, { isPinned: false })) {
      const deletions: rpc.RequestOp[] = [];
      for (const { key, value, lease } of kvs) {
        const kv = wanted.get(nameOf(key));
        if (kv === undefined)
          deletions.push({ request: { $case: 'requestDeleteRange', value: rpc.DeleteRangeRequest.create({ key }) } });
        else if (kv.lease === lease && bytesEqual(kv.value, value)) wanted.delete(nameOf(key));
      }
      while (deletions.length > 0) await this.#transact(deletions.splice(0, BATCH.keys));
    }
    const puts: rpc.PutRequest[] = [];
    for (const kv of wanted.values())
      // A copy, because a view would keep the whole page that it came in.
      if (kv.lease !== 0n) this.#leased.push({ ...kv, key: Buffer.from(kv.key), value: Buffer.from(kv.value) });
      else puts.push(putOf(kv));
    // The largest value fits only into a put.
    if (puts.length > 1) await this.#transact(puts.map((value) => ({ request: { $case: 'requestPut', value } })));
    else for (const put of puts) await this.#client.call(KV.put, put);
    [this.#batch, this.#bytes, this.#from] = [new Map<string, KeyValue>(), 0, next];
  }

  async #transact(success: rpc.RequestOp[]): Promise<void> {
    await this.#client.call(KV.txn, { compare: [], success, failure: [] });
  }

  /** One at a time, the oldest first: in a lock or an election, it is the turn of the key that was made first. */
  async #writeLeased(): Promise<void> {
    for (const kv of this.#leased.sort((a, b) => Number(a.createRevision - b.createRevision))) {
      await this.#grant(this.#leases.get(idKey(kv.lease)));
      await this.#client.call(KV.put, putOf(kv));
    }
    for (const lease of this.#leases.values()) await this.#grant(lease);
  }

  async #grant(lease: SnapshotLease | undefined): Promise<void> {
    if (lease === undefined) return;
    this.#leases.delete(idKey(lease.id));
    const granting = this.#client.call(Lease.leaseGrant, { ID: lease.id, TTL: lease.grantedTtl });
    if (!(await isNew(granting))) await renewLeases(this.#client, [lease.id], this.#client.timeoutMs);
  }

  async #writeRole({ name: bytes, keyPermission }: Role): Promise<void> {
    const name = decodeText(bytes);
    await isNew(this.#client.call(Auth.roleAdd, { name }));
    // Root may do everything, whatever its permissions are.
    if (name === ROOT) return;
    const wanted = new Set(keyPermission.map(rangeOf));
    const { perm: there } = await this.#client.call(Auth.roleGet, { role: name });
    for (const [range, { key, rangeEnd }] of new Map(there.map((each) => [rangeOf(each), each])))
      if (!wanted.has(range)) await this.#client.call(Auth.roleRevokePermission, { role: name, key, rangeEnd });
    for (const perm of keyPermission) await this.#client.call(Auth.roleGrantPermission, { name, perm });
  }

  /** Resolves to whether the user needs a password: etcd 3.4 would take a hash for an empty password. */
  async #writeUser({ name: bytes, roles, options }: User): Promise<boolean> {
    const name = decodeText(bytes);
    const noPassword = options?.noPassword ?? false;
    const isAdded = await this.#addUser(name, noPassword);
    const there = await this.#client.call(Auth.userGet, { name });
    for (const role of there.roles.filter((each) => !roles.includes(each)))
      // The copy itself needs this role.
      if (role !== ROOT || (name !== ROOT && !this.#client.mayActAs(name)))
        await this.#client.call(Auth.userRevokeRole, { name, role });
    for (const role of roles) await this.#client.call(Auth.userGrantRole, { user: name, role });
    return isAdded && !noPassword;
  }

  #addUser(name: string, noPassword: boolean): Promise<boolean> {
    // Nobody knows it.
    const password = noPassword ? '' : randomBytes(32).toString('base64url');
    const request = { name, password, hashedPassword: '', options: { noPassword } };
    return isNew(this.#client.call(Auth.userAdd, request));
  }

  async #enableLogin(password: string): Promise<void> {
    await this.#addUser(ROOT, false);
    await this.#client.call(Auth.userGrantRole, { user: ROOT, role: ROOT });
    if (password !== '') await this.#client.call(Auth.userChangePassword, { name: ROOT, password, hashedPassword: '' });
    await this.#client.call(Auth.authEnable, {});
  }
}

function putOf({ key, value, lease }: KeyValue): rpc.PutRequest {
  return rpc.PutRequest.create({ key, value, lease });
}

async function isNew(adding: Promise<unknown>): Promise<boolean> {
  try {
    await adding;
    return true;
  } catch (error) {
    if (hasReason(error, 'already-exists')) return false;
    throw error;
  }
}
