/**
 * Writes the records of a store into another one, for `snapshot restore` and `import`. In an empty store, everything is written. Otherwise the
 * keys are made equal to the records: what is there already is not written again, so a copy that broke off goes on quickly.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { compareBytes } from '../../../shared/base/batch.ts';
import { messageOf } from '../../../shared/base/errors.ts';
import { decodeText } from '../../../shared/base/text.ts';
import { ClientError } from '../../../shared/client/index.ts';
import { ROOT } from '../../../shared/store/rights.ts';
import type { Recorded } from '../../../shared/store/snapshot.ts';
import { Permission_Type } from '../../../shared/wire/gen-store/etcd/auth.ts';
import type { Permission, Role, User } from '../../../shared/wire/gen-store/etcd/auth.ts';
import type { KeyValue } from '../../../shared/wire/gen-store/etcd/kv.ts';
import {
  AuthService,
  DeleteRangeRequest,
  KVService,
  LeaseService,
  PutRequest,
} from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { RequestOp } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { SnapshotLease } from '../../../shared/wire/gen-store/synod/store/v1/snapshot.ts';
import { countText } from '../text.ts';
import { renewLeases } from './client.ts';
import type { StoreClient } from './client.ts';
import { ALL_KEYS, pagesOf } from './keys.ts';
import { showBytes } from './shown.ts';

/** What was done, for progress and for the end. */
export interface Written {
  /** Keys of the records that are in the store now; how many of them were written, and how many others were deleted. */
  keys: number;
  written: number;
  deleted: number;
  bytes: number;
  leases: number;
  /** Whose leases have ended meanwhile. */
  ended: number;
  /** They need new passwords. */
  readonly users: string[];
  /** Users of the store that the records do not have. They stay: the one who writes may be among them. */
  otherUsers: string[];
  /** Users that keep the role root, although the records do not give it to them: without it, the copy could not go on. */
  readonly keptRoot: string[];
  /** What the store refused, with its reason. */
  readonly refused: string[];
}

/** Of one transaction, as etcd and Synod have it. */
const OPS_MAX = 128;
const TXN_BYTES_MAX = 1024 * 1024;
/** Requests in flight. */
const FLIGHTS_MAX = 8;
/** Grants are small, and urgent: the longer they take, the more often the earlier leases must be renewed. */
const GRANTS_MAX = 256;
/** Keys that are compared with the store at a time, and their bytes. */
const BATCH_KEYS = 5_000;
const BATCH_BYTES = 4 * 1024 * 1024;
/** How long a store that does not answer, or has too much to do, is asked again. Milliseconds. */
const PATIENCE_MS = 60_000;
const AGAIN_MS = 200;
const TICK_MS = 500;
const NO_LEASE = 'requested lease not found';
/** Refusals of one role, user or grant that another run would get as well. */
const FOR_GOOD = /too large|larger than max|^(too many users|role name not found|invalid auth management)/;

/** A lease that was granted in the store. */
interface Lease {
  renewAt: number;
  hasEnded: boolean;
  /** Keys of the records that hang on it, so far. */
  keys: number;
}

export class StoreWriter {
  readonly done: Written = {
    keys: 0,
    written: 0,
    deleted: 0,
    bytes: 0,
    leases: 0,
    ended: 0,
    users: [],
    otherUsers: [],
    keptRoot: [],
    refused: [],
  };
  readonly #client: StoreClient;
  readonly #isEmpty: boolean;
  readonly #flights = new Set<Promise<void>>();
  #error: Error | undefined;
  /** They are renewed, because they must not end while their keys come. */
  readonly #leases = new Map<bigint, Lease>();
  readonly #users = new Set<string>();
  #isRenewing = false;
  #isClosed = false;
  /** Whether anything may have been changed. */
  hasBegun = false;
  readonly #timer: NodeJS.Timeout;
  #batch: KeyValue[] = [];
  #batchBytes = 0;
  /** Where the next batch begins. */
  #from: Uint8Array = ALL_KEYS.key;

  /** `isEmpty`: nothing in the store needs to be looked at. */
  constructor(client: StoreClient, isEmpty: boolean) {
    this.#client = client;
    this.#isEmpty = isEmpty;
    this.#timer = setInterval(() => {
      void this.#onTick();
    }, TICK_MS);
  }

  /** Takes the next record; the keys come last, in their order. Rejects once anything has failed. */
  async add(record: Recorded): Promise<void> {
    switch (record.$case) {
      case 'origin':
        return;
      case 'lease':
        return this.#launch(() => this.#grant(record.value), GRANTS_MAX);
      case 'role':
        return this.#addRole(record.value);
      case 'user':
        return this.#addUser(record.value);
      case 'key': {
        const { key, value } = record.value;
        if (this.#batch.length === BATCH_KEYS || this.#batchBytes > BATCH_BYTES) await this.#compare(key);
        this.#batch.push(record.value);
        this.#batchBytes += key.length + value.length;
      }
    }
  }

  /** Resolves once everything is written. */
  async end(): Promise<void> {
    await this.#compare(undefined);
    await this.#landed();
    await this.#insist(() => this.#renew(this.#due()));
    this.#countLost();
    try {
      const { users } = await this.#client.call(AuthService.userList, {}, { repeatable: true });
      this.done.otherUsers = users.filter((name) => !this.#users.has(name));
    } catch (error) {
      // Everything is copied, perhaps by somebody who may not see the users.
      if (!(error instanceof ClientError)) throw error;
    }
  }

  /** Ends it. Resolves once nothing is on its way any more, so that `done` is all that was done. */
  async close(): Promise<void> {
    clearInterval(this.#timer);
    this.#isClosed = true;
    await Promise.all(this.#flights);
  }

  /** Makes the store equal to the batch, from where the last one ended up to `next`; undefined: to the last key. */
  async #compare(next: Uint8Array | undefined): Promise<void> {
    // Leases first: keys hang on them.
    if (this.#batch.some(({ lease }) => lease !== 0n)) await this.#landed();
    const wanted = new Map<string, KeyValue>();
    for (const kv of this.#batch) {
      const lease = this.#leases.get(kv.lease);
      if (lease !== undefined) lease.keys++;
      if (kv.lease !== 0n && lease === undefined) this.done.ended++;
      else wanted.set(nameOf(kv.key), kv);
    }
    this.done.keys += wanted.size;
    const ops = new Operations((some) => this.#launch(() => this.#write(some)));
    if (!this.#isEmpty) {
      const span = { key: this.#from, rangeEnd: next ?? ALL_KEYS.rangeEnd };
      for await (const { kvs } of pagesOf(this.#client, span, { isPinned: false }))
        for (const { key, value, lease } of kvs) {
          const name = nameOf(key);
          const kv = wanted.get(name);
          if (kv === undefined) await ops.delete(key);
          else if (kv.lease === lease && compareBytes(kv.value, value) === 0) wanted.delete(name);
        }
    }
    for (const kv of wanted.values()) await ops.put(kv);
    await ops.end();
    this.#batch = [];
    this.#batchBytes = 0;
    if (next !== undefined) this.#from = next;
  }

  /** One transaction; one that is refused for its size is divided. A key that only just fits into a `Put` gets one. */
  async #write(all: readonly RequestOp[]): Promise<void> {
    const ops = all.filter((op) => !this.#hasEnded(leaseOf(op)));
    if (ops.length === 0) return;
    const [only] = ops.length === 1 ? ops : [];
    const put = only?.request?.$case === 'requestPut' ? only.request.value : undefined;
    try {
      await this.#insist<unknown>(() =>
        put === undefined
          ? this.#client.call(KVService.txn, { compare: [], success: [...ops], failure: [] })
          : this.#client.call(KVService.put, put),
      );
    } catch (error) {
      if (isRefusal(error, NO_LEASE)) {
        // The refusal does not say which lease has ended. The other keys must still be written.
        const ids = [...new Set(ops.map(leaseOf))].filter((id) => id !== 0n);
        await this.#insist(() => this.#renew(ids));
        if (ids.some((id) => this.#hasEnded(id))) return this.#write(ops);
      }
      if (!(error instanceof ClientError) || !/too large|larger than max/.test(error.message)) throw error;
      if (ops.length > 1) {
        const half = Math.ceil(ops.length / 2);
        await this.#write(ops.slice(0, half));
        await this.#write(ops.slice(half));
      } else if (put !== undefined) {
        const lease = this.#leases.get(put.lease);
        if (lease !== undefined) lease.keys--;
        this.done.keys--;
        this.done.refused.push(`key ${showBytes(put.key)}: ${error.message}`);
      }
      return;
    }
    for (const { request } of ops)
      if (request?.$case === 'requestPut') {
        this.done.written++;
        this.done.bytes += request.value.key.length + request.value.value.length;
      } else this.done.deleted++;
  }

  async #grant(lease: SnapshotLease): Promise<void> {
    // Its whole time, not what was left of it: that is also what each renewal gives, and its holder counts on it.
    const { id, ttl, grantedTtl } = lease;
    let ttlMs: number;
    const repeatable = { repeatable: true };
    try {
      const granted = await this.#insist(() => this.#client.call(LeaseService.leaseGrant, { ID: id, TTL: grantedTtl }));
      ttlMs = 1_000 * Number(granted.TTL);
    } catch (error) {
      if (!isRefusal(error, 'lease already exists')) throw error;
      const request = { ID: id, keys: false };
      const here = await this.#insist(() => this.#client.call(LeaseService.leaseTimeToLive, request, repeatable));
      // Another lease with the same id, too short for the keys that are copied. Its own keys go with it.
      if (here.grantedTTL < grantedTtl) {
        await this.#revoke(id);
        return this.#grant(lease);
      }
      // Somebody has renewed it since it was copied.
      if (here.TTL + 1n < ttl) await this.#insist(() => renewLeases(this.#client, [id], PATIENCE_MS));
      ttlMs = 1_000 * Number(here.TTL);
    }
    this.done.leases++;
    this.#leases.set(id, { renewAt: performance.now() + ttlMs / 2, hasEnded: false, keys: 0 });
  }

  async #revoke(ID: bigint): Promise<void> {
    try {
      await this.#insist(() => this.#client.call(LeaseService.leaseRevoke, { ID }));
    } catch (error) {
      if (!isRefusal(error, NO_LEASE)) throw error;
    }
  }

  async #onTick(): Promise<void> {
    if (this.#isRenewing) return;
    this.#isRenewing = true;
    try {
      await this.#renew(this.#due());
    } catch (error) {
      // It is tried again.
      if (!(error instanceof ClientError)) this.#fail(error);
    } finally {
      this.#isRenewing = false;
    }
  }

  /** Leases with at most half of their time left. All of them: the store takes renewals at its own pace. */
  #due(): bigint[] {
    const now = performance.now();
    return [...this.#leases].filter(([, { renewAt, hasEnded }]) => !hasEnded && renewAt <= now).map(([id]) => id);
  }

  async #renew(ids: readonly bigint[]): Promise<void> {
    if (ids.length === 0) return;
    const sentAt = performance.now();
    const ttls = await renewLeases(this.#client, ids, PATIENCE_MS);
    for (const [at, id] of ids.entries()) {
      const [lease, ttl] = [this.#leases.get(id), ttls[at]];
      if (lease === undefined || ttl === undefined) continue;
      lease.renewAt = sentAt + (1_000 * ttl) / 2;
      lease.hasEnded ||= ttl <= 0;
    }
  }

  #hasEnded(id: bigint): boolean {
    return this.#leases.get(id)?.hasEnded ?? false;
  }

  /** The keys of leases that ended in this store are missing, whether they were written or not. */
  #countLost(): void {
    const ended = [...this.#leases.values()].filter(({ hasEnded }) => hasEnded);
    const keys = ended.reduce((sum, lease) => sum + lease.keys, 0);
    this.done.leases -= ended.length;
    this.done.keys -= keys;
    if (ended.length > 0)
      this.done.refused.unshift(
        `${countText(keys, 'key')} of ${countText(ended.length, 'lease')} that could not be renewed in time: run the same again with --replace`,
      );
  }

  async #addRole({ name: bytes, keyPermission }: Role): Promise<void> {
    const name = decodeText(bytes);
    const isThere = await this.#isAdded(`role ${name}`, this.#client.call(AuthService.roleAdd, { name }));
    // Root may do everything, whatever its permissions are.
    if (!isThere || name === ROOT) return;
    const { perm } = await this.#client.call(AuthService.roleGet, { role: name }, { repeatable: true });
    const [there, wanted] = [byRange(perm), byRange(keyPermission)];
    for (const [range, { key, rangeEnd, permType }] of there)
      if (wanted.get(range)?.permType !== permType)
        await this.#client.call(AuthService.roleRevokePermission, { role: name, key, rangeEnd });
    for (const [range, each] of wanted)
      if (there.get(range)?.permType !== each.permType)
        await this.#isAdded(
          `permission of role ${name} for ${showBytes(each.key)}`,
          this.#client.call(AuthService.roleGrantPermission, { name, perm: each }),
        );
  }

  async #addUser({ name: bytes, roles, options }: User): Promise<void> {
    const name = decodeText(bytes);
    this.#users.add(name);
    const noPassword = options?.noPassword ?? false;
    // Nobody knows it: the user cannot log in before it gets another one.
    const password = noPassword ? '' : randomBytes(32).toString('base64url');
    const request = { name, password, hashedPassword: '', options: { noPassword } };
    if (!(await this.#isAdded(`user ${name}`, this.#client.call(AuthService.userAdd, request)))) return;
    if (!noPassword) this.done.users.push(name);
    const there = await this.#client.call(AuthService.userGet, { name }, { repeatable: true });
    for (const role of there.roles.filter((each) => !roles.includes(each)))
      if (role === ROOT && (name === ROOT || this.#client.mayActAs(name))) this.done.keptRoot.push(name);
      else await this.#client.call(AuthService.userRevokeRole, { name, role });
    for (const role of roles.filter((each) => !there.roles.includes(each)))
      await this.#isAdded(
        `role ${role} of user ${name}`,
        this.#client.call(AuthService.userGrantRole, { user: name, role }),
      );
  }

  /** Awaits a call that adds a role, a user or a grant. Resolves to whether the store has it now; if not, the report names it. */
  async #isAdded(what: string, adding: Promise<unknown>): Promise<boolean> {
    this.hasBegun = true;
    try {
      await adding;
      return true;
    } catch (error) {
      if (isRefusal(error, 'role name already exists') || isRefusal(error, 'user name already exists')) return true;
      if (!(error instanceof ClientError) || !FOR_GOOD.test(error.message)) throw error;
      this.done.refused.push(`${what}: ${error.message}`);
      return false;
    }
  }

  /** Does again what may be done twice, through an election or a restart. */
  async #insist<T>(run: () => Promise<T>): Promise<T> {
    for (const end = performance.now() + PATIENCE_MS; ;) {
      try {
        return await run();
      } catch (error) {
        if (!mayPass(error) || this.#isClosed || performance.now() > end) throw error;
        this.#client.skip();
        await sleep(AGAIN_MS);
      }
    }
  }

  /** Starts something once there is room for it. Rejects if anything before has failed. */
  async #launch(run: () => Promise<void>, flightsMax = FLIGHTS_MAX): Promise<void> {
    while (this.#flights.size >= flightsMax) await Promise.race(this.#flights);
    if (this.#error !== undefined) throw this.#error;
    this.hasBegun = true;
    const flight: Promise<void> = run()
      .catch((error: unknown) => {
        this.#fail(error);
      })
      .finally(() => this.#flights.delete(flight));
    this.#flights.add(flight);
  }

  #fail(error: unknown): void {
    this.#error ??= error instanceof Error ? error : new Error(messageOf(error));
  }

  async #landed(): Promise<void> {
    await Promise.all(this.#flights);
    if (this.#error !== undefined) throw this.#error;
  }
}

/** Gathers operations up to the size of a transaction. */
class Operations {
  readonly #write: (ops: readonly RequestOp[]) => Promise<void>;
  #ops: RequestOp[] = [];
  #bytes = 0;

  constructor(write: (ops: readonly RequestOp[]) => Promise<void>) {
    this.#write = write;
  }

  async put({ key, value, lease }: KeyValue): Promise<void> {
    const size = key.length + value.length;
    if (this.#bytes + size > TXN_BYTES_MAX) await this.end();
    this.#bytes += size;
    await this.#add({ request: { $case: 'requestPut', value: PutRequest.fromPartial({ key, value, lease }) } });
  }

  delete(key: Uint8Array): Promise<void> {
    this.#bytes += key.length;
    return this.#add({ request: { $case: 'requestDeleteRange', value: DeleteRangeRequest.fromPartial({ key }) } });
  }

  async end(): Promise<void> {
    const ops = this.#ops;
    this.#ops = [];
    this.#bytes = 0;
    if (ops.length > 0) await this.#write(ops);
  }

  async #add(op: RequestOp): Promise<void> {
    this.#ops.push(op);
    if (this.#ops.length === OPS_MAX) await this.end();
  }
}

/** One permission for each range. etcd may keep several, which add up; granted one after the other, the last would replace the others. */
function byRange(permissions: readonly Permission[]): Map<string, Permission> {
  const joined = new Map<string, Permission>();
  for (const each of permissions) {
    const range = JSON.stringify([nameOf(each.key), nameOf(each.rangeEnd)]);
    const isMixed = (joined.get(range) ?? each).permType !== each.permType;
    joined.set(range, isMixed ? { ...each, permType: Permission_Type.READWRITE } : each);
  }
  return joined;
}

/** 0: none. */
function leaseOf({ request }: RequestOp): bigint {
  return request?.$case === 'requestPut' ? request.value.lease : 0n;
}

function nameOf(key: Uint8Array): string {
  return Buffer.from(key).toString('latin1');
}

function isRefusal(error: unknown, refusal: string): boolean {
  return error instanceof ClientError && error.message === refusal;
}

function mayPass(error: unknown): boolean {
  if (!(error instanceof ClientError)) return false;
  const isBusy = error.code === 'RESOURCE_EXHAUSTED' && error.message.startsWith('too many requests');
  return isBusy || error.code === 'UNAVAILABLE' || error.code === 'DEADLINE_EXCEEDED';
}
