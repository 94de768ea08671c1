/** The users, roles and permissions of an old store, as in etcd. While authentication is off, every check passes. */
import { compareBytes } from '#shared/base/batch.ts';
import { after } from '#shared/base/bytes.ts';
import { idKey } from '#shared/base/id-key.ts';
import { sha256 } from '#shared/base/sha256.ts';
import { ByteReader, ByteWriter } from '#shared/machine/bytes.ts';
import type { ReadableRows, WritableRows } from '#shared/machine/state-machine.ts';
import { Permission_Type, Role, User } from '#shared/wire/gen-store/etcd/auth.ts';
import type { PutRequest, RequestOp, TxnRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { boundsOf } from '../bounds.ts';
import { Refusal } from '../errors.ts';
import { Spans } from '../spans.ts';
import type { Steps } from '../steps.ts';
import { keyFrom, leaseOf } from './leases.ts';
import { isMarked } from './reading.ts';
import type { Readable } from './reading.ts';
import { rowKeys } from './rows.ts';

/** The name of the user, and of the role, that may do everything. */
export const ROOT = 'root';

interface Rights {
  readonly isOn: boolean;
  /**
   * The auth revision, which increases with every change to users or roles. A write that was authorized at an earlier
   * one is refused.
   */
  readonly revision: number;
  /** The key that signs users' tokens. */
  readonly tokenKey: Uint8Array;
}

/**
 * The caller of a request. `revision` is the auth revision at which the caller was authenticated, or 0 if it is
 * anonymous.
 */
interface Caller {
  readonly user: string;
  readonly revision: number;
}

/**
 * From this command version on, the searches for keys of leases are also limited when a request is applied, because its
 * leases may have gained keys since it was proposed.
 */
export const SEARCHES_VERSION = 8;
/**
 * The limit on those searches. It determines the effect of a command, so it must not change. The proposing learner
 * allowed 20,000 but checked only at yields, so this is slightly higher, to accept everything that passed there.
 */
const APPLIED_SEARCHES_MAX = 20_250;

const NOTHING = new Uint8Array(0);
/** The number of searches for keys of leases between two yields. */
const PAUSE_SEARCHES = 250;
/** Also yield after reading this many bytes of the caller's user row, which is read again for each lease. */
const PAUSE_BYTES = 8 * 1024 * 1024;

export function readRights(rows: ReadableRows): Rights {
  const row = rows.get(rowKeys.rights);
  if (row === undefined) return { isOn: false, revision: 1, tokenKey: NOTHING };
  const from = new ByteReader(row, 'the rights of the store');
  return { isOn: from.varint() === 1, revision: from.varint(), tokenKey: from.rest() };
}

export function writeRights(rows: WritableRows, { isOn, revision, tokenKey }: Rights): void {
  rows.set(
    rowKeys.rights,
    new ByteWriter()
      .varint(isOn ? 1 : 0)
      .varint(revision)
      .raw(tokenKey)
      .done(),
  );
}

export function userOf(rows: ReadableRows, name: string): User | undefined {
  const row = rows.get(rowKeys.user(name));
  return row === undefined ? undefined : User.decode(row);
}

export function roleOf(rows: ReadableRows, name: string): Role | undefined {
  const row = rows.get(rowKeys.role(name));
  return row === undefined ? undefined : Role.decode(row);
}

/**
 * Returns a hash that changes exactly when this user's tokens become invalid. Returns undefined if there is no such
 * user.
 */
function loginOf(rows: ReadableRows, name: string): Uint8Array | undefined {
  const user = userOf(rows, name);
  return user === undefined
    ? undefined
    : sha256(new ByteWriter().raw(readRights(rows).tokenKey).raw(user.password).done());
}

/** Permission checks for one caller. Every check throws a Refusal if it fails. */
export class Access {
  readonly #rows: ReadableRows;
  readonly #rights: Rights;
  readonly #caller: Caller;
  /** The ranges that the caller may read and write, computed on first use. */
  readonly #spans = new Map<Permission_Type, Spans>();
  /**
   * The leases that have already passed `useLease`. They are cached because a caller may attach thousands of keys to
   * one lease.
   */
  readonly #usable = new Set<string>();
  readonly #now: Readable;
  /**
   * The number of searches for keys of leases so far: one for each lease, and one for each permitted range in which it
   * has keys.
   */
  #searches = 0;
  #searchesMax = Infinity;
  #pauseAt = PAUSE_SEARCHES;
  #hasRootRole: boolean | undefined;
  #bytesSincePause = 0;

  /** `now` is the command's current head, which has not been written to the rows yet. */
  constructor(rows: ReadableRows, caller: Caller, now: Readable) {
    this.#now = now;
    this.#rows = rows;
    this.#rights = readRights(rows);
    this.#caller = caller;
  }

  /**
   * Sets the search limit for the next request, not counting the caller's earlier requests. From version 9 on, revoking
   * a lease has no limit.
   */
  limitSearches(hasLimit: boolean): void {
    this.#searchesMax = hasLimit ? this.#searches + APPLIED_SEARCHES_MAX : Infinity;
  }

  /** Whether this object is for the same caller and auth revision, so that it can be reused. */
  isOf({ user, revision }: Caller): boolean {
    return this.#caller.user === user && this.#caller.revision === revision;
  }

  read(key: Uint8Array, rangeEnd: Uint8Array): void {
    this.#require(key, rangeEnd, Permission_Type.READ);
  }

  write(key: Uint8Array, rangeEnd: Uint8Array): void {
    this.#require(key, rangeEnd, Permission_Type.WRITE);
  }

  /** Requires an authenticated user, with any permissions. */
  identify(): void {
    if (this.#rights.isOn && this.#caller.revision === 0) throw new Refusal('user name is empty');
  }

  /**
   * Refuses the request if the caller's token was invalidated after a learner checked it. The auth revision cannot be
   * used for this: every change to users raises it, so one of two concurrent changes would be refused.
   */
  requireLogin(login: Uint8Array): void {
    if (!this.#rights.isOn) return;
    const present = loginOf(this.#rows, this.#caller.user);
    if (present === undefined || compareBytes(present, login) !== 0) throw new Refusal('revision of auth store is old');
  }

  /** Requires the role `root`. */
  manage(): void {
    if (!this.#rights.isOn) return;
    const { user: name } = this.#caller;
    if (name === '') throw new Refusal('user name is empty');
    const user = userOf(this.#rows, name);
    if (user === undefined) throw new Refusal('user name not found');
    if (!user.roles.includes(ROOT)) throw new Refusal('permission denied');
  }

  /** Revoking a lease or attaching a key to it requires write permission on all its keys. */
  *useLease(id: bigint): Steps<void> {
    if (!this.#rights.isOn || this.#usable.has(idKey(id)) || leaseOf(this.#rows, id) === undefined || this.#isRoot())
      return;
    yield* this.#requireKeysOf(id);
    this.#usable.add(idKey(id));
  }

  *put({ key, lease, prevKv }: PutRequest): Steps<void> {
    if (!this.#rights.isOn) return;
    this.write(key, NOTHING);
    yield* this.useLease(lease);
    if (prevKv) this.read(key, NOTHING);
  }

  /** A transaction needs the permissions for both of its branches, whichever is taken. */
  *txn({ compare, success, failure }: TxnRequest): Steps<void> {
    if (!this.#rights.isOn) return;
    for (const { key, rangeEnd } of compare) this.read(key, rangeEnd);
    for (const op of [...success, ...failure]) {
      if (op.request?.$case === 'requestTxn') yield* this.txn(op.request.value);
      else if (op.request?.$case === 'requestPut') yield* this.put(op.request.value);
      else this.#op(op);
      if (this.#isTimeToPause()) yield;
    }
  }

  #isTimeToPause(): boolean {
    if (this.#searches < this.#pauseAt && this.#bytesSincePause < PAUSE_BYTES) return false;
    this.#bytesSincePause = 0;
    this.#pauseAt = this.#searches + PAUSE_SEARCHES;
    return true;
  }

  #op({ request }: RequestOp): void {
    if (request?.$case === 'requestRange') this.read(request.value.key, request.value.rangeEnd);
    if (request?.$case !== 'requestDeleteRange') return;
    const { key, rangeEnd, prevKv } = request.value;
    if (prevKv) this.read(key, rangeEnd);
    this.write(key, rangeEnd);
  }

  #isRoot(): boolean {
    // R11: read the row every time, because its counted work determines the command's results. Decode it only once,
    // because that can take 10 ms.
    const row = this.#rows.get(rowKeys.user(this.#caller.user));
    this.#bytesSincePause += row?.length ?? 0;
    return (this.#hasRootRole ??= row !== undefined && User.decode(row).roles.includes(ROOT));
  }

  #require(key: Uint8Array, rangeEnd: Uint8Array, type: Permission_Type): void {
    if (this.#rights.isOn && !this.#allowed(type).covers(boundsOf(key, rangeEnd)))
      throw new Refusal('permission denied');
  }

  /**
   * Requires write permission on every key of a lease. A lease can have very many keys, and every learner runs this for
   * each change with a lease, so it skips over each permitted range instead of checking each key.
   */
  *#requireKeysOf(id: bigint): Steps<void> {
    this.#countSearch();
    for (let key = keyFrom(this.#rows, id, NOTHING); key !== undefined;) {
      const end = this.#allowed(Permission_Type.WRITE).endOf(key);
      if (end === undefined) return;
      const isAllowed = compareBytes(end, key) !== 0;
      if (isAllowed) this.#countSearch();
      else if (!isMarked(this.#rows, this.#now, key)) throw new Refusal('permission denied');
      if (this.#isTimeToPause() || (!isAllowed && this.#rows.isTimeToPause?.() === true)) yield;
      key = keyFrom(this.#rows, id, isAllowed ? end : after(key));
    }
  }

  #countSearch(): void {
    if (++this.#searches > this.#searchesMax) throw new Refusal('request is too large');
  }

  #allowed(type: Permission_Type): Spans {
    const known = this.#spans.get(type);
    if (known !== undefined) return known;
    const spans = this.#granted(type);
    this.#spans.set(type, spans);
    return spans;
  }

  #granted(type: Permission_Type): Spans {
    const { user: name, revision } = this.#caller;
    if (revision === 0) throw new Refusal('user name is empty');
    if (revision < this.#rights.revision) throw new Refusal('revision of auth store is old');
    const user = userOf(this.#rows, name);
    if (user === undefined) throw new Refusal('permission denied');
    if (user.roles.includes(ROOT)) return new Spans([{ from: NOTHING, below: undefined }]);
    // R11: read the role rows every time, because their counted work determines the command's results.
    const roles = user.roles.flatMap((role) => this.#rows.get(rowKeys.role(role)) ?? []);
    const permissions = roles.flatMap((row) => Role.decode(row).keyPermission);
    const granting = permissions.filter(({ permType }) => permType === type || permType === Permission_Type.READWRITE);
    return new Spans(granting.map(({ key, rangeEnd }) => boundsOf(key, rangeEnd)));
  }
}
