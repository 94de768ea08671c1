/** A store as its clients see it: who they are, what they may do, and what stands above every answer. */
import type { Budget } from '../../../shared/base/budget.ts';
import { Refusal } from '../../../shared/kv/errors.ts';
import { readHead } from '../../../shared/kv/head.ts';
import type { Head } from '../../../shared/kv/head.ts';
import { admit } from '../../../shared/kv/machine.ts';
import type { AnswerRows } from '../../../shared/kv/reading.ts';
import type { Bounds } from '../../../shared/kv/rows.ts';
import { loginOf, Access, readRights, userOf } from '../../../shared/kv/rights.ts';
import type { Asker } from '../../../shared/kv/rights.ts';
import type { Steps } from '../../../shared/kv/steps.ts';
import type { ReadableRows } from '../../../shared/machine/state-machine.ts';
import type { Call } from '../../../shared/wire/calls.ts';
import type { ResponseHeader } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { Request, Result } from '../../../shared/wire/gen-store/synod/store/v1/store.ts';
import { headerField } from './answer.ts';
import { CatchingUp } from './catching-up.ts';
import { LeaderCheck } from './leader-check.ts';
import type { StoreNode } from './node.ts';
import { growthBy, Quota } from './quota.ts';
import type { QuotaSettings } from './quota.ts';
import type { Sendable } from './reads.ts';
import { isNewer } from './secrets.ts';
import type { Secrets } from './secrets.ts';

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
  /** The time of day. */
  readonly unixMs: () => number;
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

export type Change = NonNullable<Request['request']>;

/**
 * A linearizable read sees every change that was answered before it (R13). For a serializable one, this learner may be
 * behind.
 */
export type Consistency = 'linearizable' | 'serializable';

/**
 * Of one change (`Access.searches`), checked at its pauses. Every learner repeats them, and the store waits meanwhile:
 * for so many, about a second. It cannot be raised alone: `Access.limitSearches` holds when the change is applied.
 */
const SEARCHES_MAX = 20_000;
const NOBODY: Asker = { user: '', revision: 0 };
/** The `range_end` of all keys from one on. */
const OPEN_END = Uint8Array.of(0);

/**
 * Changes for which the rights at this learner are good enough, however old. The log refuses changes of keys that were
 * allowed by earlier rights, and a lease that is granted or renewed takes nothing from anybody. All others need the
 * present rights, and take their `login` into the log, because their token may end while they are on their way.
 */
const CHECKED_LOCALLY: ReadonlySet<Change['$case']> = new Set([
  'put',
  'deleteRange',
  'txn',
  'leaseGrant',
  'leaseKeepAlive',
  'renew',
]);

/** The kinds of changes of members, users and roles. */
const MANAGING = /^(?:member|moveLeader|auth|user|role)/;

export class ServedStore {
  readonly node: StoreNode;
  readonly ports: ServedPorts;
  readonly leader: LeaderCheck;
  /** It changes when this learner takes over a member that an operator added. */
  identity: Identity;
  settings: StoreSettings;
  readonly #quota = new Quota(this);
  readonly #catchingUp: CatchingUp;
  /** Calls for whose tokens this learner has caught up. */
  readonly #caughtUp = new WeakSet<Call>();
  #lastHeader: { revision: number; round: number; identity: Identity; bytes: Uint8Array } | undefined;

  constructor(node: StoreNode, identity: Identity, settings: StoreSettings, ports: ServedPorts) {
    this.node = node;
    this.identity = identity;
    this.settings = settings;
    this.ports = ports;
    this.leader = new LeaderCheck(node, () => ports.deafness());
    this.#catchingUp = new CatchingUp(node, () => ports.isBehindOthers(node.log));
  }

  /** `revision`: as of which the answer is. Default: the present one. */
  header(revision?: bigint): ResponseHeader {
    const { revision: now, round } = this.node.head;
    return {
      clusterId: this.identity.cluster,
      memberId: this.identity.member,
      revision: revision ?? BigInt(now),
      // Clients take 0 for a member without a leader.
      raftTerm: BigInt(Math.max(1, round)),
    };
  }

  /** The same, as the first field of an answer. */
  encodedHeader(revision: number): Uint8Array {
    const { identity } = this;
    const { round } = this.node.head;
    const last = this.#lastHeader;
    if (last?.revision === revision && last.round === round && last.identity === identity) return last.bytes;
    const bytes = headerField(this.header(BigInt(revision)));
    this.#lastHeader = { revision, round, identity, bytes };
    return bytes;
  }

  /** Changes something as the caller. */
  async change(call: Call, request: Change): Promise<Result> {
    const { node } = this;
    if (!this.isCaughtUp(call)) await this.catchUp(call, 'serializable');
    // First, so that only those who may write raise the alarm.
    if (node.rights.isOn) await this.#precheck(call, request);
    const growth = growthBy(node, request);
    if (growth > 0 && this.#quota.needsAlarm(growth)) await this.#quota.raiseAlarm(growth);
    if (node.head.full > 0) await this.#precheck(call, request);
    // As during a state transfer from here. An alarm would outlast that, at all learners.
    else if (growth > 0 && node.disk === 'short for now') throw new Refusal('mvcc: database space exceeded');
    const { user, revision } = node.rights.isOn ? node.view((rows) => this.#askerOf(rows, call)) : NOBODY;
    const hasLogin = user !== '' && !CHECKED_LOCALLY.has(request.$case) && tokenOf(call) !== undefined;
    const login = hasLogin ? node.view((rows) => loginOf(rows, user)) : undefined;
    if (!CHECKED_LOCALLY.has(request.$case) && MANAGING.test(request.$case))
      this.settings.onManaging?.(request.$case, user, call);
    const result = await node.submit({ user, authRevision: BigInt(revision), login, request }, call);
    // Requests that came together all found room, and only the alarm stops those that still wait. If it fails, the next
    // one tries again.
    if (growth > 0 && (node.known?.bytes ?? 0) >= this.settings.quotaBytes)
      this.#quota.raiseAlarm(0).catch(() => undefined);
    return result;
  }

  /** Reads as the caller; `work` asks `access` what it may see, and may be begun twice. */
  async read<T>(
    call: Call,
    consistency: Consistency,
    work: (rows: AnswerRows, head: Head, access: Access) => Steps<T>,
  ): Promise<Sendable<T>> {
    await this.catchUp(call, consistency);
    return this.node.reads.run(call, (rows, head) => work(rows, head, this.accessOf(rows, call)));
  }

  /** The same for what takes no time. */
  async look<T>(
    call: Call,
    consistency: Consistency,
    read: (rows: ReadableRows, head: Head, access: Access) => T,
  ): Promise<T> {
    await this.catchUp(call, consistency);
    return this.node.view((rows) => read(rows, readHead(rows), this.accessOf(rows, call)));
  }

  /**
   * Resolves once the caller may read. Nothing is then older than what this learner showed before its start, or than
   * the caller's login.
   */
  async catchUp(call: Call, consistency: Consistency): Promise<void> {
    this.leader.require(call);
    if (!this.node.isCurrent) await this.#catchingUp.ready(call.timeoutMs);
    if (consistency === 'linearizable') await this.node.barrier(call.timeoutMs);
    else if (this.#isBehindToken(call)) {
      await this.node.barrier(call.timeoutMs);
      this.#caughtUp.add(call);
    }
    this.node.requireUnstopped();
  }

  /** Whether a serializable `catchUp` has nothing to wait for. If so, throws what that would. */
  isCaughtUp(call: Call): boolean {
    if (!this.node.isCurrent || this.#isBehindToken(call)) return false;
    this.leader.require(call);
    this.node.requireUnstopped();
    return true;
  }

  /** What the caller may do. */
  accessOf(rows: ReadableRows, call: Call): Access {
    return new Access(rows, this.#askerOf(rows, call));
  }

  /** Throws a Refusal unless the caller is root, or the store has no users. */
  requireRoot(call: Call): Promise<void> {
    return this.look(call, 'serializable', (_rows, _head, access) => access.manage());
  }

  /**
   * For a stream that lasts: calls `check` now, and whenever users, roles or permissions have changed, until the call
   * ends. The caller stays the same user, also once its token has ended.
   */
  guard(call: Call, check: (mayRead: (bounds: Bounds) => boolean) => void): void {
    let user = '';
    const look = (): void => {
      this.node.view((rows) => {
        user ||= unlessRefused(() => this.#askerOf(rows, call).user) ?? '';
        const access = new Access(rows, user === '' ? NOBODY : { user, revision: readRights(rows).revision });
        const mayRead = ({ from, below = OPEN_END }: Bounds): true => {
          access.read(from, below);
          return true;
        };
        check((bounds) => unlessRefused(() => mayRead(bounds)) ?? false);
      });
    };
    look();
    call.onCancelled(this.node.onRights(look));
  }

  /**
   * Whether the caller logged in at a learner that had applied more. One barrier catches up, whatever the token claims
   * (R13).
   */
  #isBehindToken(call: Call): boolean {
    const token = tokenOf(call);
    return token !== undefined && !this.#caughtUp.has(call) && isNewer(token, this.node.rights);
  }

  /** Throws the Refusal that the request would get in the log, where it would take space at all learners. */
  async #precheck(call: Call, request: Change): Promise<void> {
    const { reads } = this.node;
    const work = (rows: ReadableRows, head: Head): Steps<void> => allowed(head, request, this.accessOf(rows, call));
    const check = async (): Promise<void> => {
      // Without the scheduler if it is short, so that no renewal of a lease waits behind long reads.
      if (reads.tryAtOnce(work) === undefined) await reads.run(call, work);
    };
    if (CHECKED_LOCALLY.has(request.$case))
      try {
        await check();
        return;
      } catch (error) {
        // This learner may be behind. A refusal changes nothing, so a linearizable read can decide it (R13).
        if (!(error instanceof Refusal)) throw error;
      }
    await this.catchUp(call, 'linearizable');
    await check();
  }

  /**
   * The caller's user, by the token of `Authenticate` or by the certificate of a client or operator with the same name;
   * nobody while the store has no users. Throws a Refusal for a token that is not valid.
   */
  #askerOf(rows: ReadableRows, call: Call): Asker {
    const rights = readRights(rows);
    if (!rights.isOn) return NOBODY;
    const token = tokenOf(call);
    if (token !== undefined) return this.ports.secrets.readToken(rows, rights, token);
    const [, user] = /^(?:client|operator) (.+)$/.exec(call.caller?.name ?? '') ?? [];
    return user === undefined || userOf(rows, user) === undefined ? NOBODY : { user, revision: rights.revision };
  }
}

export function consistencyOf({ serializable }: { readonly serializable: boolean }): Consistency {
  return serializable ? 'serializable' : 'linearizable';
}

function* allowed(head: Head, request: Change, access: Access): Steps<void> {
  for (const pause of admit(head, request, access)) {
    if (access.searches > SEARCHES_MAX && request.$case !== 'leaseRevoke') throw new Refusal('request is too large');
    yield pause;
  }
  // A request that names no key needs no permission, and would still take space and time at all learners.
  access.identify();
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
