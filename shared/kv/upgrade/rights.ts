/**
 * The users, roles and permissions of a store, as in etcd. While they are switched off, everybody may do everything.
 */
import { compareBytes } from '../../base/batch.ts';
import { after } from '../../base/bytes.ts';
import { idKey } from '../../base/id-key.ts';
import { sha256 } from '../../base/sha256.ts';
import { ByteReader, ByteWriter } from '../../machine/bytes.ts';
import type { ReadableRows, WritableRows } from '../../machine/state-machine.ts';
import { Permission_Type, Role, User } from '../../wire/gen-store/etcd/auth.ts';
import type { PutRequest, RequestOp, TxnRequest } from '../../wire/gen-store/etcd/rpc.ts';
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
  /** Rises with every change of users and roles. Changes of keys that were allowed by an earlier one are refused. */
  readonly revision: number;
  /** Signs the tokens of users. */
  readonly tokenKey: Uint8Array;
}

/** Who asks. `revision`: that of the rights when this was found out; 0 for nobody. */
interface Asker {
  readonly user: string;
  readonly revision: number;
}

/**
 * From this version of commands on, the searches of a request are limited when it is applied: its leases may have got
 * keys on its way.
 */
export const SEARCHES_VERSION = 8;
/**
 * It decides results, so it belongs to that version. The learner that takes a request allows 20,000, but looks only at
 * pauses. What it lets through must pass here, unless its leases have changed.
 */
const APPLIED_SEARCHES_MAX = 20_250;

const NOTHING = new Uint8Array(0);
/** Searches for keys of leases after which there is a pause. */
const PAUSE_SEARCHES = 250;
/** The same for bytes of the caller's row, which is read for each lease. */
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

/** Stays the same exactly as long as the tokens of this user are valid. Undefined if there is no such user. */
function loginOf(rows: ReadableRows, name: string): Uint8Array | undefined {
  const user = userOf(rows, name);
  return user === undefined
    ? undefined
    : sha256(new ByteWriter().raw(readRights(rows).tokenKey).raw(user.password).done());
}

/** What one caller may do. Every method throws a Refusal if it may not. */
export class Access {
  readonly #rows: ReadableRows;
  readonly #rights: Rights;
  readonly #asker: Asker;
  /** What the caller may read, and what it may write; found out when it is first asked for. */
  readonly #spans = new Map<Permission_Type, Spans>();
  /** Leases that the caller may use: it may hang thousands of keys on one. */
  readonly #usable = new Set<string>();
  readonly #now: Readable;
  /** Searches for keys of leases so far: one for each lease, and one for each permitted range in which it has keys. */
  #searches = 0;
  #searchesMax = Infinity;
  #pauseAt = PAUSE_SEARCHES;
  #hasRootRole: boolean | undefined;
  #bytesSincePause = 0;

  /** `now` is the head of the command, which is not in the rows yet. */
  constructor(rows: ReadableRows, asker: Asker, now: Readable) {
    this.#now = now;
    this.#rows = rows;
    this.#rights = readRights(rows);
    this.#asker = asker;
  }

  /**
   * Limits the searches of the request that begins now. Those of the caller's earlier requests do not count. The end of
   * a lease has no limit.
   */
  limitSearches(hasLimit: boolean): void {
    this.#searchesMax = hasLimit ? this.#searches + APPLIED_SEARCHES_MAX : Infinity;
  }

  /** Whether these are those of the same caller. They stay right until somebody else changes something. */
  isOf({ user, revision }: Asker): boolean {
    return this.#asker.user === user && this.#asker.revision === revision;
  }

  read(key: Uint8Array, rangeEnd: Uint8Array): void {
    this.#require(key, rangeEnd, Permission_Type.READ);
  }

  write(key: Uint8Array, rangeEnd: Uint8Array): void {
    this.#require(key, rangeEnd, Permission_Type.WRITE);
  }

  /** Any user may go on, but somebody who is none may not. */
  identify(): void {
    if (this.#rights.isOn && this.#asker.revision === 0) throw new Refusal('user name is empty');
  }

  /**
   * The token must not have ended since a learner checked it. The revision cannot tell that: each change of users
   * raises it, so of two at the same time one would be refused.
   */
  requireLogin(login: Uint8Array): void {
    if (!this.#rights.isOn) return;
    const present = loginOf(this.#rows, this.#asker.user);
    if (present === undefined || compareBytes(present, login) !== 0) throw new Refusal('revision of auth store is old');
  }

  /** Everything that only root may do. */
  manage(): void {
    if (!this.#rights.isOn) return;
    const { user: name } = this.#asker;
    if (name === '') throw new Refusal('user name is empty');
    const user = userOf(this.#rows, name);
    if (user === undefined) throw new Refusal('user name not found');
    if (!user.roles.includes(ROOT)) throw new Refusal('permission denied');
  }

  /** Whoever ends a lease, or hangs a key on it, decides over all its keys. */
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

  /** A transaction needs the rights for both branches. */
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
    // The row is read every time, because the work that is counted for it decides results (R11). It may take 10 ms to
    // decode.
    const row = this.#rows.get(rowKeys.user(this.#asker.user));
    this.#bytesSincePause += row?.length ?? 0;
    return (this.#hasRootRole ??= row !== undefined && User.decode(row).roles.includes(ROOT));
  }

  #require(key: Uint8Array, rangeEnd: Uint8Array, type: Permission_Type): void {
    if (this.#rights.isOn && !this.#allowed(type).covers(boundsOf(key, rangeEnd)))
      throw new Refusal('permission denied');
  }

  /**
   * Looks for keys of the lease where nothing is allowed, and not at each of its keys: all learners do this for every
   * change with a lease, and a user may hang any number of keys on it.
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
    const { user: name, revision } = this.#asker;
    if (revision === 0) throw new Refusal('user name is empty');
    if (revision < this.#rights.revision) throw new Refusal('revision of auth store is old');
    const user = userOf(this.#rows, name);
    if (user === undefined) throw new Refusal('permission denied');
    if (user.roles.includes(ROOT)) return new Spans([{ from: NOTHING, below: undefined }]);
    // The rows are read every time, because the work that is counted for them decides results (R11).
    const roles = user.roles.flatMap((role) => this.#rows.get(rowKeys.role(role)) ?? []);
    const permissions = roles.flatMap((row) => Role.decode(row).keyPermission);
    const granting = permissions.filter(({ permType }) => permType === type || permType === Permission_Type.READWRITE);
    return new Spans(granting.map(({ key, rangeEnd }) => boundsOf(key, rangeEnd)));
  }
}
