/** A store as its clients see it: who they are, what they may do, and the header of every answer. */
import type { Budget } from '../../../shared/base/budget.ts';
import { Access, ANONYMOUS } from '../../../shared/kv/access.ts';
import type { Caller } from '../../../shared/kv/access.ts';
import { admit } from '../../../shared/kv/admit.ts';
import type { Result } from '../../../shared/kv/apply.ts';
import type { Bounds } from '../../../shared/kv/bounds.ts';
import type { Change } from '../../../shared/kv/command.ts';
import { Refusal } from '../../../shared/kv/errors.ts';
import type { Hold } from '../../../shared/kv/range.ts';
import type { StoreState } from '../../../shared/kv/state.ts';
import type { Steps } from '../../../shared/kv/steps.ts';
import { putVarint, varintSize } from '../../../shared/machine/bytes.ts';
import type { Call } from '../../../shared/wire/calls.ts';
import { encoded } from '../../../shared/wire/encoded.ts';
import { ResponseHeader } from '../../../shared/wire/gen-store/etcd/rpc.ts';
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
   * Told before this learner proposes a change of the store's members, users or roles. `user` is empty while users are
   * switched off.
   */
  readonly onManaging?: (change: Change['$case'], user: string, call: Call) => void;
  /** The shortest time that a lease lives. Seconds. */
  readonly ttlMin: number;
  /** How often a watch hears that nothing has happened, if it wants that. Milliseconds. */
  readonly progressMs: number;
  /** The most writes a second at this learner. Default: no limit. */
  readonly rate?: number | undefined;
  /** The user who gets the role root whenever login is found switched off. Default: login may be off. */
  readonly owner?: string | undefined;
}

/** What all stores of a learner share. */
export interface ServedPorts {
  /** Why this learner hears no quorum of acceptors, if so. */
  readonly deafness: () => string | undefined;
  /** Whether slots of this log are missing here while another learner may have them. */
  readonly isBehindOthers: (log: string) => boolean;
  readonly secrets: Secrets;
  /** For the watches themselves, which outlive the requests that created them. */
  readonly watchMemory: Budget;
  /** Default: at once. */
  readonly renewing?: Renewing | undefined;
}

export interface Identity {
  /** This learner, and the cluster, as etcd's clients know them. */
  readonly member: bigint;
  readonly cluster: bigint;
}

/** Runs a renewal of leases, at once or later. */
export type Renewing = <T>(renew: () => Promise<T>) => Promise<T>;

/** A linearizable read sees every change that was answered before it (R13). For a serializable one, this learner may be behind. */
export type Consistency = 'linearizable' | 'serializable';

/** The `range_end` for all keys from one on. */
const OPEN_END = Uint8Array.of(0);
/** The tags of a response's header, and of the revision in it. */
const TAG = { header: 0x0a, revision: 0x18 };
/**
 * For these changes, the rights at this learner are good enough, however old. The log refuses a change of keys that earlier rights
 * allowed, and a lease that is granted or renewed takes nothing from anybody. All other changes need the present rights, and take
 * their login into the log, because it may end while they are on their way.
 */
const CHECKED_LOCALLY: ReadonlySet<Change['$case']> = new Set(['put', 'deleteRange', 'txn', 'leaseGrant', 'renew']);
/** The changes that count as writes. A renewal is never refused for the rate, because a lease would end. */
const WRITES: ReadonlySet<Change['$case']> = new Set(['put', 'deleteRange', 'txn', 'leaseGrant']);
/** The kinds of changes of members, users and roles. */
const MANAGING = /^(?:member|moveLeader|auth|user|role)/;

export class ServedStore {
  readonly node: StoreNode;
  readonly ports: ServedPorts;
  readonly leader: LeaderCheck;
  readonly traffic: Traffic;
  /** It changes when this learner takes over a member that an operator has added. */
  identity: Identity;
  settings: StoreSettings;
  readonly #quota = new Quota(this);
  readonly catchingUp: CatchingUp;
  /** The login of each call whose token was looked up, or null if there is none. So an open stream outlives its token. */
  readonly #logins = new WeakMap<Call, Login | null>();
  /** The fields of a header other than its revision, encoded. */
  #headerFields: { readonly round: number; readonly identity: Identity; readonly bytes: Uint8Array } | undefined;

  constructor(node: StoreNode, identity: Identity, settings: StoreSettings, ports: ServedPorts) {
    this.node = node;
    this.identity = identity;
    this.settings = settings;
    this.ports = ports;
    this.traffic = new Traffic(node.ports.clock);
    this.leader = new LeaderCheck(node, () => ports.deafness());
    this.catchingUp = new CatchingUp(node, () => ports.isBehindOthers(node.log));
  }

  /** The header of an answer as of this revision; by default, of the present one. */
  header(revision = this.node.head.revision): ResponseHeader {
    const { cluster: clusterId, member: memberId } = this.identity;
    // Clients take the term 0 for a member without a leader.
    return { clusterId, memberId, revision: BigInt(revision), raftTerm: BigInt(Math.max(1, this.node.head.round)) };
  }

  /** The same, as the first field of an answer. */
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

  /** Changes something as the caller. */
  async change<T = Result>(call: Call, change: Change, answer?: Answering<T>): Promise<T> {
    const { node } = this;
    if (!this.#isCaughtUp(call)) await this.catchUp(call, 'serializable');
    // The rights come first, so that only those who may write raise the alarm.
    if (node.state.live.users.isOn) await this.#precheck(call, change);
    // A lock whose release was refused would be held for as long as its lease is renewed.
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
    // Requests that came together have all found room, and only the alarm stops those that still wait. If it fails, the next tries again.
    if (growth > 0 && (node.known?.live.events.bytes ?? 0) >= this.settings.quotaBytes)
      this.#quota.raiseAlarm(0).catch(() => undefined);
    return answered;
  }

  /** Reads as the caller. `work` asks `access` what the caller may see. */
  async read<T>(
    call: Call,
    consistency: Consistency,
    work: (state: StoreState, access: Access, hold: Hold) => Steps<T>,
  ): Promise<Sendable<T>> {
    if (consistency === 'linearizable' || !this.#isCaughtUp(call)) await this.catchUp(call, consistency);
    this.traffic.totals.reads++;
    return this.node.reads.run(call, (state, hold) => work(state, this.accessOf(call), hold));
  }

  /** The same for what takes no time. */
  async look<T>(call: Call, consistency: Consistency, read: (state: StoreState, access: Access) => T): Promise<T> {
    await this.catchUp(call, consistency);
    return this.node.view((state) => read(state, this.accessOf(call)));
  }

  /** Resolves once the caller may read. Nothing is then older than what this learner showed before its start, or than the login. */
  async catchUp(call: Call, consistency: Consistency): Promise<void> {
    this.leader.require(call);
    if (!this.node.isCurrent) await this.catchingUp.ready(call.timeoutMs);
    if (consistency === 'linearizable' || this.#isBehindToken(call)) {
      await this.node.barrier(call.timeoutMs);
      // One barrier catches up with any login, whatever the token claims (R13).
      if (tokenOf(call) !== undefined) this.#logins.set(call, this.#loginOf(call) ?? null);
    }
    this.node.view(() => undefined);
    const owner = this.#missingOwner;
    if (owner !== undefined) await this.node.submit({ request: { $case: 'own', value: owner } });
  }

  /** The owner of the store, while login is off: before the first call, and after an install of a state without login. */
  get #missingOwner(): string | undefined {
    const { owner } = this.settings;
    return owner === undefined || this.node.state.live.users.isOn ? undefined : owner;
  }

  /** What the caller may do. Throws a Refusal for a token that is not valid. */
  accessOf(call: Call): Access {
    return new Access(this.node.state.live, this.#callerOf(call));
  }

  /** Throws a Refusal unless the caller is root, or login is off. */
  requireRoot(call: Call): Promise<void> {
    return this.look(call, 'serializable', (_state, access) => access.manage());
  }

  /**
   * For a stream that lasts: calls `check` now, and whenever users, roles or permissions have changed, until the call ends. The caller
   * stays the same user, also once its login has ended.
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

  /** Whether a serializable `catchUp` has nothing to wait for. If so, it throws what that would. */
  #isCaughtUp(call: Call): boolean {
    if (!this.node.isCurrent || this.#isBehindToken(call) || this.#missingOwner !== undefined) return false;
    this.leader.require(call);
    return true;
  }

  /** Whether the caller may have logged in at a learner that had applied more. */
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

  /** Throws the Refusal that the request would get in the log, where it would take space at all learners. */
  async #precheck(call: Call, change: Change): Promise<void> {
    const check = (): true => {
      const access = this.accessOf(call);
      admit(this.node.state, change, access);
      // A request that names no key needs no permission, and would still take space and time at all learners.
      access.identify();
      return true;
    };
    if (CHECKED_LOCALLY.has(change.$case) && unlessRefused(check) === true) return;
    // This learner may be behind. A refusal changes nothing, so a linearizable read can decide it (R13).
    await this.catchUp(call, 'linearizable');
    check();
  }

  /** The user of the caller's token, or of a certificate with the same name. Throws a Refusal for a token that is not valid. */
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
