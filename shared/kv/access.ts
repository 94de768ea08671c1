/** Permission checks for one caller of a store. While authentication is off, every check passes. */
import { compareBytes } from '#shared/base/batch.ts';
import { Permission_Type } from '#shared/wire/gen-store/etcd/auth.ts';
import type { DeleteRangeRequest, PutRequest, TxnRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { boundsOf, keyToBytes, keyToText } from './bounds.ts';
import { Refusal } from './errors.ts';
import { unpackIds } from './leases.ts';
import type { Leases } from './leases.ts';
import type { Spans } from './spans.ts';
import { ROOT } from './users.ts';
import type { Users } from './users.ts';

export interface Caller {
  readonly user: string;
  /** The auth revision (`Users.revision`) at which the caller was authenticated. 0 for an anonymous caller. */
  readonly revision: number;
}

export const ANONYMOUS: Caller = { user: '', revision: 0 };

const ONE_KEY = new Uint8Array(0);

/** Every method throws a Refusal if the caller lacks the permission. */
export class Access {
  readonly #users: Users;
  readonly #leases: Leases;
  readonly #caller: Caller;

  constructor({ users, leases }: { readonly users: Users; readonly leases: Leases }, caller: Caller) {
    this.#users = users;
    this.#leases = leases;
    this.#caller = caller;
  }

  read(key: Uint8Array, rangeEnd: Uint8Array): void {
    this.#require(key, rangeEnd, Permission_Type.READ);
  }

  /** Requires an authenticated user, with any permissions. */
  identify(): void {
    if (this.#users.isOn && this.#caller.revision === 0) throw new Refusal('user name is empty');
  }

  /**
   * Refuses the request if the caller's login was invalidated, for example by a password change, before the request
   * reached the log.
   */
  requireLogin(loginRevision: number): void {
    if (this.#users.isOn && !this.#users.isLoggedIn(this.#caller.user, loginRevision))
      throw new Refusal('revision of auth store is old');
  }

  /** Requires the role `root`. */
  manage(): void {
    if (!this.#users.isOn) return;
    if (this.#caller.user === '') throw new Refusal('user name is empty');
    const user = this.#users.user(this.#caller.user);
    if (user === undefined) throw new Refusal('user name not found');
    if (!user.roles.includes(ROOT)) throw new Refusal('permission denied');
  }

  /**
   * Checks that the caller may view this user or role. Root may view all; other users only themselves and their own
   * roles.
   */
  see({ user = '', role = '' }: { readonly user?: string; readonly role?: string }): void {
    const self = this.#caller.user;
    const isOwn = user === self || this.#users.user(self)?.roles.includes(role) === true;
    if (self === '' || !isOwn) this.manage();
  }

  /** A user may view a lease only if they may read every key attached to it. */
  seeLease(id: bigint): void {
    this.identify();
    this.#requireKeysOf(id, Permission_Type.READ);
  }

  /** Renewing or revoking a lease, or attaching a key to it, requires write permission on all its keys. */
  useLease(id: bigint): void {
    this.#requireKeysOf(id, Permission_Type.WRITE);
  }

  renew(packedIds: Uint8Array): void {
    this.identify();
    if (this.#users.isOn) for (const id of unpackIds(packedIds)) this.useLease(id);
  }

  put({ key, lease, prevKv }: PutRequest): void {
    if (!this.#users.isOn) return;
    this.#require(key, ONE_KEY, Permission_Type.WRITE);
    if (lease !== 0n) this.useLease(lease);
    if (prevKv) this.read(key, ONE_KEY);
  }

  delete({ key, rangeEnd, prevKv }: DeleteRangeRequest): void {
    this.#require(key, rangeEnd, Permission_Type.WRITE);
    if (prevKv) this.read(key, rangeEnd);
  }

  /** A transaction needs the permissions for both of its branches, whichever is taken. */
  txn({ compare, success, failure }: TxnRequest): void {
    if (!this.#users.isOn) return;
    for (const { key, rangeEnd } of compare) this.read(key, rangeEnd);
    for (const { request } of [...success, ...failure]) {
      if (request?.$case === 'requestTxn') this.txn(request.value);
      else if (request?.$case === 'requestPut') this.put(request.value);
      else if (request?.$case === 'requestDeleteRange') this.delete(request.value);
      else if (request !== undefined) this.read(request.value.key, request.value.rangeEnd);
    }
  }

  #require(key: Uint8Array, rangeEnd: Uint8Array, type: Permission_Type): void {
    if (this.#users.isOn && !this.#allowed(type).covers(boundsOf(key, rangeEnd)))
      throw new Refusal('permission denied');
  }

  /**
   * Requires a permission on every key of a lease. A lease may have a million keys, so this skips to the first key
   * after each permitted range instead of checking each one.
   */
  #requireKeysOf(id: bigint, type: Permission_Type): void {
    if (!this.#users.isOn || this.#users.user(this.#caller.user)?.roles.includes(ROOT) === true) return;
    for (let text = this.#leases.firstKeyFrom(id, ''); text !== undefined;) {
      const key = keyToBytes(text);
      const end = this.#allowed(type).endOf(key);
      if (end === undefined) return;
      if (compareBytes(end, key) === 0) throw new Refusal('permission denied');
      text = this.#leases.firstKeyFrom(id, keyToText(end));
    }
  }

  #allowed(type: Permission_Type): Spans {
    const { user: name, revision } = this.#caller;
    if (revision === 0) throw new Refusal('user name is empty');
    if (revision < this.#users.revision) throw new Refusal('revision of auth store is old');
    const user = this.#users.user(name);
    if (user === undefined) throw new Refusal('permission denied');
    return this.#users.allowed(name, user, type);
  }
}
