/** Decides what one caller may do in a store. While login is off, everybody may do everything. */
import { compareBytes } from '../base/batch.ts';
import { Permission_Type } from '../wire/gen-store/etcd/auth.ts';
import type { DeleteRangeRequest, PutRequest, TxnRequest } from '../wire/gen-store/etcd/rpc.ts';
import { boundsOf, keyToBytes, keyToText } from './bounds.ts';
import { Refusal } from './errors.ts';
import { unpackIds } from './leases.ts';
import type { Leases } from './leases.ts';
import type { Spans } from './spans.ts';
import { ROOT } from './users.ts';
import type { Users } from './users.ts';

export interface Caller {
  readonly user: string;
  /** The revision of users and roles at which the caller was identified; 0 for an anonymous caller. */
  readonly revision: number;
}

export const ANONYMOUS: Caller = { user: '', revision: 0 };

const ONE_KEY = new Uint8Array(0);

/** Every method throws a Refusal if the caller lacks the right. */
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

  /** Any user passes, but an anonymous caller does not. */
  identify(): void {
    if (this.#users.isOn && this.#caller.revision === 0) throw new Refusal('user name is empty');
  }

  /** The caller's login must not have ended while the request was on its way to the log. */
  requireLogin(loginRevision: number): void {
    if (this.#users.isOn && !this.#users.isLoggedIn(this.#caller.user, loginRevision))
      throw new Refusal('revision of auth store is old');
  }

  /** For everything that only root may do. */
  manage(): void {
    if (!this.#users.isOn) return;
    if (this.#caller.user === '') throw new Refusal('user name is empty');
    const user = this.#users.user(this.#caller.user);
    if (user === undefined) throw new Refusal('user name not found');
    if (!user.roles.includes(ROOT)) throw new Refusal('permission denied');
  }

  /** Root sees all users and roles. Other users see themselves, and the roles that they have. */
  see({ user = '', role = '' }: { readonly user?: string; readonly role?: string }): void {
    const self = this.#caller.user;
    const isOwn = user === self || this.#users.user(self)?.roles.includes(role) === true;
    if (self === '' || !isOwn) this.manage();
  }

  /** A user sees a lease only if it may read every key of that lease. */
  seeLease(id: bigint): void {
    this.identify();
    this.#requireKeysOf(id, Permission_Type.READ);
  }

  /** Whoever renews or revokes a lease, or attaches a key to it, must be allowed to write all its keys. */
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

  /** A transaction needs the rights for both of its branches. */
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

  /** A lease may have a million keys, so this looks only at the first key after each range that the caller is allowed. */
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
