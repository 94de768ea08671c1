/**
 * The layer between etcd's services and a store: it authenticates callers, checks permissions and limits, and builds
 * response headers.
 */
import type { Budget } from '#shared/base/budget.ts';
import { Access, ANONYMOUS } from '#shared/kv/access.ts';
import type { Caller } from '#shared/kv/access.ts';
import { admit } from '#shared/kv/admit.ts';
import type { Result } from '#shared/kv/apply.ts';
import type { Bounds } from '#shared/kv/bounds.ts';
import type { Change } from '#shared/kv/command.ts';
import { Refusal } from '#shared/kv/errors.ts';
import type { Hold } from '#shared/kv/range.ts';
import type { StoreState } from '#shared/kv/state.ts';
import type { Steps } from '#shared/kv/steps.ts';
import { putVarint, varintSize } from '#shared/machine/bytes.ts';
import type { Call } from '#shared/wire/calls.ts';
import { encoded } from '#shared/wire/encoded.ts';
import { ResponseHeader } from '#shared/wire/gen-store/etcd/rpc.ts';
import { isCleanUp } from './batcher.ts';
import type { Answering } from './batcher.ts';
import { CatchingUp } from './catching-up.ts';
import { LeaderCheck } from './leader-check.ts';
import { mayBeNewer } from './logins.ts';
import type { Login } from './logins.ts';
import type { StoreNode } from './node.ts';
import { growthBy, Quota } from './quota.ts';
import type { QuotaSettings } from './quota.ts';
import type { Sendable } from './reads.ts';
import type { Secrets } from './secrets.ts';
import { Traffic } from './traffic.ts';

export interface StoreSettings extends QuotaSettings {
  /**
   * Called before this learner proposes a change to the store's members, users or roles. `user` is empty while
   * authentication is off.
   */
  readonly onManaging?: (change: Change['$case'], user: string, call: Call) => void;
  /** The minimum TTL of a lease, in seconds. */
  readonly ttlMin: number;
  /** The interval of progress notifications for idle watches that request them, in milliseconds. */
  readonly progressMs: number;
  /** Maximum writes per second at this learner. Default: no limit. */
  readonly rate?: number | undefined;
  /** If set, authentication is always on: whenever it is found off, it is enabled with this user in the role root. */
  readonly owner?: string | undefined;
}

/** What all stores of a learner share. */
export interface ServedPorts {
  /** Returns a message if this learner lacks a quorum of acceptors, and otherwise undefined. */
  readonly whyNoQuorum: () => string | undefined;
  /** Whether slots of this log are missing here while another learner may have them. */
  readonly isBehindOthers: (log: string) => boolean;
  readonly secrets: Secrets;
  /** The memory budget for open watches, which outlive the requests that created them. */
  readonly watchMemory: Budget;
  /** Wraps each lease renewal. By default, renewals run at once. */
  readonly renewing?: Renewing | undefined;
}

export interface Identity {
  /** The ids by which etcd clients know this learner and the cluster. */
  readonly member: bigint;
  readonly cluster: bigint;
}

/** Runs a renewal of leases, at once or later. */
export type Renewing = <T>(renew: () => Promise<T>) => Promise<T>;

/**
 * A linearizable read sees every change that was acknowledged before it (R13). A serializable read may return stale
 * data.
 */
export type Consistency = 'linearizable' | 'serializable';

/** The `range_end` that selects all keys from the given key on. */
const OPEN_END = Uint8Array.of(0);
/** The protobuf tags of a response's `header` field, and of the `revision` field within it. */
const TAG = { header: 0x0a, revision: 0x18 };
/**
 * The changes for which this learner's possibly stale permissions are good enough. Applying a key change refuses it if
 * the permissions have changed since, and granting or renewing a lease harms nobody. All other changes are checked
 * against the current permissions, and carry their login into the log, because it may be revoked while they are in
 * flight.
 */
const CHECKED_LOCALLY: ReadonlySet<Change['$case']> = new Set(['put', 'deleteRange', 'txn', 'leaseGrant', 'renew']);
/** The changes that count towards the write rate. Renewals are exempt, because refusing one could expire a lease. */
const WRITES: ReadonlySet<Change['$case']> = new Set(['put', 'deleteRange', 'txn', 'leaseGrant']);
/** Matches the kinds of changes that concern members, users and roles. */
const MANAGING = /^(?:member|moveLeader|auth|user|role)/;

export class ServedStore {
  readonly node: StoreNode;
  readonly ports: ServedPorts;
  readonly leader: LeaderCheck;
  readonly traffic: Traffic;
  /**
   * The ids in response headers. The member id changes if this learner takes over a member that an operator has added.
   */
  identity: Identity;
  settings: StoreSettings;
  readonly #quota = new Quota(this);
  readonly catchingUp: CatchingUp;
  /**
   * The login of each call whose token has been looked up, or null if it was invalid. Caching it lets an open stream
   * outlive its token.
   */
  readonly #logins = new WeakMap<Call, Login | null>();
  /** A cache of the encoded header fields other than the revision. */
  #headerFields: { readonly round: number; readonly identity: Identity; readonly bytes: Uint8Array } | undefined;

  constructor(node: StoreNode, identity: Identity, settings: StoreSettings, ports: ServedPorts) {
    this.node = node;
    this.identity = identity;
    this.settings = settings;
    this.ports = ports;
    this.traffic = new Traffic(node.ports.clock);
    this.leader = new LeaderCheck(node, () => ports.whyNoQuorum());
    this.catchingUp = new CatchingUp(node, () => ports.isBehindOthers(node.log));
  }

  /** Builds a response header for this revision, by default the current one. */
  header(revision = this.node.head.revision): ResponseHeader {
    const { cluster: clusterId, member: memberId } = this.identity;
    // Report a term of at least 1, because clients take 0 to mean that the member has no leader.
    return { clusterId, memberId, revision: BigInt(revision), raftTerm: BigInt(Math.max(1, this.node.head.round)) };
  }

  /** Like `header`, but encoded as the first field of a response. */
  encodedHeader(revision: number): Buffer {
    const [{ identity }, { round }] = [this, this.node.head];
    if (this.#headerFields?.round !== round || this.#headerFields.identity !== identity)
      this.#headerFields = { round, identity, bytes: encoded(ResponseHeader, this.header(0)) };
    const { bytes } = this.#headerFields;
    const length = bytes.length + 1 + varintSize(revision);
    const header = Buffer.allocUnsafe(2 + length);
    [header[0], header[1], header[2 + bytes.length]] = [TAG.header, length, TAG.revision];
    header.set(bytes, 2);
    putVarint(header, 3 + bytes.length, revision);
    return header;
  }

  /** Proposes a change on behalf of the caller, after checking its permissions, the write rate and the quota. */
  async change<T = Result>(call: Call, change: Change, answer?: Answering<T>): Promise<T> {
    const { node } = this;
    if (!this.#isCaughtUp(call)) await this.catchUp(call, 'serializable');
    // Check permissions before the quota, so that only callers who may write can raise the alarm.
    if (node.state.live.users.isOn) await this.#precheck(call, change);
    // Exempt deletions from the rate limit. If an unlock were refused, the lock would be held for as long as its lease
    // is renewed.
    if (WRITES.has(change.$case)) this.traffic.admitWrite(isCleanUp(change) ? undefined : this.settings.rate);
    if (change.$case === 'authDisable' && this.settings.owner !== undefined)
      throw new Refusal('invalid auth management');
    const growth = growthBy(node.state, change);
    if (growth > 0 && this.#quota.needsAlarm(growth)) await this.#quota.raiseAlarm(growth);
    if (node.state.members.isFull) await this.#precheck(call, change);
    const { user, revision } = this.#callerOf(call);
    const isManaged = !CHECKED_LOCALLY.has(change.$case);
    const login = isManaged && user !== '' ? this.#logins.get(call) : undefined;
    if (isManaged && MANAGING.test(change.$case)) this.settings.onManaging?.(change.$case, user, call);
    const loginRevision = login ? BigInt(login.revision) : undefined;
    const request = { user, authRevision: BigInt(revision), loginRevision, request: change };
    const answered = await node.submit(request, call, answer, growth);
    // Check the quota again, because concurrent requests have each passed the check above, and only the alarm stops
    // those still queued. If raising it fails, the next write tries again.
    if (growth > 0 && (node.known?.live.events.bytes ?? 0) >= this.settings.quotaBytes)
      this.#quota.raiseAlarm(0).catch(() => undefined);
    return answered;
  }

  /** Runs a read on behalf of the caller. `work` must check the caller's permissions through `access`. */
  async read<T>(
    call: Call,
    consistency: Consistency,
    work: (state: StoreState, access: Access, hold: Hold) => Steps<T>,
  ): Promise<Sendable<T>> {
    if (consistency === 'linearizable' || !this.#isCaughtUp(call)) await this.catchUp(call, consistency);
    this.traffic.totals.reads++;
    return this.node.reads.run(call, (state, hold) => work(state, this.accessOf(call), hold));
  }

  /** Like `read`, for a short synchronous read that needs no scheduling. */
  async look<T>(call: Call, consistency: Consistency, read: (state: StoreState, access: Access) => T): Promise<T> {
    await this.catchUp(call, consistency);
    return this.node.view((state) => read(state, this.accessOf(call)));
  }

  /**
   * Resolves once this learner is current enough for the call: it has caught up since its start, has applied the
   * caller's login, and has passed a barrier if `consistency` requires one.
   */
  async catchUp(call: Call, consistency: Consistency): Promise<void> {
    this.leader.require(call);
    if (!this.node.isCurrent) await this.catchingUp.ready(call.timeoutMs);
    if (consistency === 'linearizable' || this.#isBehindToken(call)) {
      await this.node.barrier(call.timeoutMs);
      // R13: after the barrier, every earlier login is applied here. Cache the lookup, so that a forged token causes no
      // further barriers in this call.
      if (tokenOf(call) !== undefined) this.#logins.set(call, this.#loginOf(call) ?? null);
    }
    this.node.view(() => undefined);
    const owner = this.#missingOwner;
    if (owner !== undefined) await this.node.submit({ request: { $case: 'own', value: owner } });
  }

  /**
   * The store's owner if authentication is off and must be enabled for it: before the first call, or after installing a
   * state without authentication.
   */
  get #missingOwner(): string | undefined {
    const { owner } = this.settings;
    return owner === undefined || this.node.state.live.users.isOn ? undefined : owner;
  }

  /** Returns the caller's permissions. Throws a Refusal for an invalid token. */
  accessOf(call: Call): Access {
    return new Access(this.node.state.live, this.#callerOf(call));
  }

  /** Throws a Refusal unless the caller is root or authentication is off. */
  requireRoot(call: Call): Promise<void> {
    return this.look(call, 'serializable', (_state, access) => access.manage());
  }

  /**
   * Rechecks a long-lived stream's permissions: calls `check` now, and whenever users, roles or permissions change,
   * until the call ends. The stream keeps its user even after the login has expired.
   */
  guard(call: Call, check: (mayRead: (bounds: Bounds) => boolean) => void): void {
    let user = '';
    const look = (): void => {
      if (!this.node.isReadable) return;
      const { live } = this.node.state;
      user ||= unlessRefused(() => this.#callerOf(call).user) ?? '';
      const access = new Access(live, user === '' ? ANONYMOUS : { user, revision: live.users.revision });
      check(({ from, below = OPEN_END }) => unlessRefused(() => (access.read(from, below), true)) ?? false);
    };
    look();
    call.onCancelled(this.node.onUsers(look));
  }

  /**
   * The synchronous fast path of a serializable `catchUp`. Returns false if waiting is needed, and otherwise throws or
   * succeeds as `catchUp` would.
   */
  #isCaughtUp(call: Call): boolean {
    if (!this.node.isCurrent || this.#isBehindToken(call) || this.#missingOwner !== undefined) return false;
    this.leader.require(call);
    return true;
  }

  /** Whether the caller's token is unknown here, but may come from a login that this learner has not applied yet. */
  #isBehindToken(call: Call): boolean {
    const token = tokenOf(call);
    return token !== undefined && this.#loginOf(call) === undefined && mayBeNewer(token, this.node.state.live.users);
  }

  #loginOf(call: Call): Login | null | undefined {
    if (this.#logins.has(call)) return this.#logins.get(call);
    const login = this.node.logins.use(tokenOf(call) ?? '');
    if (login !== undefined) this.#logins.set(call, login);
    return login;
  }

  /**
   * Throws the Refusal that a request would get when it is applied, so that it does not take up space in the log at all
   * learners.
   */
  async #precheck(call: Call, change: Change): Promise<void> {
    const check = (): true => {
      const access = this.accessOf(call);
      admit(this.node.state, change, access);
      // Also require an authenticated user: a request without keys needs no permission, but would still cost space and
      // time at all learners.
      access.identify();
      return true;
    };
    if (CHECKED_LOCALLY.has(change.$case) && unlessRefused(check) === true) return;
    // R13: this learner's state may be stale, so catch up before refusing. A refusal changes nothing, so a linearizable
    // read is enough to decide it.
    await this.catchUp(call, 'linearizable');
    check();
  }

  /**
   * Returns the user that the caller's token names, or else the user with the name in its certificate. Throws a Refusal
   * for an invalid token.
   */
  #callerOf(call: Call): Caller {
    const { users } = this.node.state.live;
    if (this.#missingOwner !== undefined) throw new Refusal('permission denied');
    if (!users.isOn) return ANONYMOUS;
    if (tokenOf(call) !== undefined) {
      const login = this.#loginOf(call);
      if (!login || !users.isLoggedIn(login.user, login.revision)) throw new Refusal('invalid auth token');
      return { user: login.user, revision: users.revision };
    }
    const [, user] = /^(?:client|operator) (.+)$/.exec(call.caller?.name ?? '') ?? [];
    return user === undefined || users.user(user) === undefined ? ANONYMOUS : { user, revision: users.revision };
  }
}

export function consistencyOf({ serializable }: { readonly serializable: boolean }): Consistency {
  return serializable ? 'serializable' : 'linearizable';
}

function unlessRefused<T>(ask: () => T): T | undefined {
  try {
    return ask();
  } catch (error) {
    if (error instanceof Refusal) return undefined;
    throw error;
  }
}

function tokenOf(call: Call): string | undefined {
  return (call.metadata('token') ?? call.metadata('authorization'))?.replace(/^Bearer /, '');
}
