/** A store as its callers see it: who they are, what they may do, and what stands above every answer. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { createHash, randomBytes } from 'node:crypto';
import { messageOf, SynodError } from '../../../shared/base/errors.ts';
import { Shares, Turns } from '../../../shared/base/shares.ts';
import { GaveWay } from '../../../shared/rpc/server/limits.ts';
import type { ReadableRows } from '../../../shared/machine/state-machine.ts';
import { LONG_READS_MAX } from './node.ts';
import type { Sharing, StoreNode } from './node.ts';
import { Slices } from '../../../shared/process/shared-work.ts';
import { Refusal } from '../../../shared/kv/errors.ts';
import { readHead } from '../../../shared/kv/head.ts';
import type { Head } from '../../../shared/kv/head.ts';
import { admit } from '../../../shared/kv/machine.ts';
import { stateOf } from '../../../shared/kv/reading.ts';
import type { AnswerRows, Bounds } from '../../../shared/kv/reading.ts';
import { loginOf, Permits, readRights, userOf } from '../../../shared/kv/rights.ts';
import type { Asker } from '../../../shared/kv/rights.ts';
import type { Steps } from '../../../shared/kv/steps.ts';
import type { RequestOp, ResponseHeader } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { Request, Result } from '../../../shared/wire/gen-store/synod/store/v1/store.ts';
import { LedStreams } from './led.ts';
import { SnapshotPlaces } from './snapshot-places.ts';
import { StorePlaces } from './store-places.ts';
import { isNewer, passwordPlaces, readToken } from './tokens.ts';
import type { Call } from '../../../shared/wire/calls.ts';

export interface StoreSettings {
  /** Bytes of keys and values; above it, nothing more is taken. */
  readonly quotaBytes: number;
  /** The quota as a quorum has it, where people can change it: this learner may be behind. */
  readonly quotaNow?: () => Promise<number>;
  /** Told before this learner raises the alarm NOSPACE. */
  readonly onNoSpace?: (cause: 'quota' | 'disk') => void;
  /** Told before this learner proposes a change of the store's members, users or roles. `user` is empty while users are switched off. */
  readonly onManaging?: (change: Change['$case'], user: string, call: Call) => void;
  /** The shortest time that a lease lives. Seconds. */
  readonly ttlMin: number;
  /** How often a watch hears that nothing has happened, if it wants that. Milliseconds. */
  readonly progressMs: number;
  /** Keys and values that one answer may hold. Bytes; several times as many are needed until it is sent. */
  readonly answerBytesMax: number;
  /** How long a read may keep its snapshot. Milliseconds. Default: no limit. */
  readonly readMsMax?: number;
  /** Places for watches, which other stores may share (`watchPlaces`). Default: the store has its own, limited only in number. */
  readonly watches?: Shares;
}

export interface Identity {
  /** This learner, and the cluster, as etcd's clients know them. */
  readonly member: bigint;
  readonly cluster: bigint;
}

/** How long a call may take whose caller would wait longer, as in etcd. Milliseconds. */
const CALL_MS = 7_000;
const HEALTH_MS = 5_000;
/** The limit of a read that makes the file grow on a disk that is short of space. Milliseconds. */
const READ_MS_WHILE_SHORT = 5_000;
/** What etcd counts for a lease. Bytes. */
const LEASE_BYTES = 64;
/** What a key without its value counts in an answer. It needs several times as much. */
const KEY_BYTES = 200;
/** The bytes of an answer count for its slice in steps of this size. Fewer take no longer to encode than to read. */
const HANDED_ON_BYTES = 4_096;
/** What a key of an answer and a watch take of the heap, as measured. */
const HEAP_BYTES = { key: 700, watch: 1_500 };
/** Of all stores at one learner (R14). */
const WATCHES_MAX = 200_000;
/** Of a store at one learner (R14). */
const RENEWALS_MAX = 10_000;
/** Calls that go on in one turn of the event loop after this learner has caught up for their tokens. */
const CAUGHT_UP_MAX = 256;
/**
 * Of one change (`Permits.searches`), checked at its pauses. Every learner repeats them, and the store waits meanwhile: for so many, about a second.
 * It cannot be raised alone: `Permits.limitSearches` holds when the change is applied.
 */
const SEARCHES_MAX = 20_000;
const NOBODY: Asker = { user: '', revision: 0 };
/** The `range_end` of all keys from one on. */
const OPEN_END = Uint8Array.of(0);

/** Runs one renewal of a lease, at once or later. */
export type Renewing = <T>(renew: () => Promise<T>) => Promise<T>;

/**
 * `alive` reads the rows as they are, and never waits for a quorum: a restart would not bring one back. `sound` also fails while the
 * store's log is stopped. The other two read as a client does.
 */
export type HealthCheck = 'alive' | 'sound' | 'serializable' | 'linearizable';

export type Change = NonNullable<Request['request']>;

/**
 * Changes for which the rights at this learner are good enough, however old. The log refuses changes of keys that were allowed by earlier
 * rights, and a lease that is granted or renewed takes nothing from anybody. All others need the present rights, and take their
 * `login` into the log, because their token may end while they are on their way.
 */
const ADMITTED_LOCALLY: ReadonlySet<Change['$case']> = new Set([
  'put',
  'deleteRange',
  'txn',
  'leaseGrant',
  'leaseKeepAlive',
]);

/** The kinds of changes of members, users and roles. */
const MANAGING = /^(?:member|auth|user|role)/;

/** Places for as many watches as fit into so many bytes of the heap. */
export function watchPlaces(bytes: number): Shares {
  return new Shares(Math.min(WATCHES_MAX, Math.floor(bytes / HEAP_BYTES.watch)));
}

export class ServedStore {
  readonly node: StoreNode;
  /** It changes when this learner takes over a member that an operator added. */
  identity: Identity;
  settings: StoreSettings;
  readonly led: LedStreams;
  readonly renewing: Renewing;
  /** Each change is compared with each watch. */
  readonly watches: StorePlaces;
  /** Those that wait for their hashes. */
  readonly passwords: StorePlaces;
  readonly snapshots = new SnapshotPlaces();
  /** Each may wait for a read before it is proposed. Other changes are calls, which have places of their own. */
  readonly renewals = new Shares(RENEWALS_MAX);

  readonly #slices: Slices;
  /** The rows of reads that hold more than their part of what one answer may. */
  readonly #large = new WeakSet<ReadableRows>();
  readonly #sharing: Sharing = {
    inTurn: (caller, work) => this.#slices.get(caller, work),
    isLarge: (rows) => this.#large.has(rows),
    whyTooLong: (ms, isTooCostly) => this.#whyTooLong(ms, isTooCostly),
  };
  /** Calls for whose tokens this learner has caught up. */
  readonly #caughtUp = new WeakSet<Call>();
  readonly #goingOn = new Turns(CAUGHT_UP_MAX);
  #alarm: Promise<unknown> | undefined;

  constructor(node: StoreNode, identity: Identity, settings: StoreSettings, renewing: Renewing = (renew) => renew()) {
    this.node = node;
    // One answer of a quorum lets the reads of all stores go on.
    this.#slices = new Slices(node.learner);
    this.renewing = renewing;
    this.identity = identity;
    this.settings = settings;
    this.watches = new StorePlaces(settings.watches ?? watchPlaces(Infinity), () => node.storeCount);
    this.passwords = new StorePlaces(passwordPlaces, () => node.storeCount);
    this.led = new LedStreams(node);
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

  /** Resolves once this learner shows nothing that is older than what it showed before, or than the caller's login. */
  async ready(call: Call): Promise<void> {
    await this.node.ready();
    if (!this.#isBehind(call)) return;
    await this.node.look(false, timeoutOf(call), () => undefined, call.source);
    // Anybody can show such a token, and all who waited with one would go on together.
    await this.#goingOn.run(call.source, () => nextTurn());
    this.#caughtUp.add(call);
  }

  /** Whether the caller logged in at a learner that had applied more. One linearizable read catches up, whatever the token claims (R13). */
  #isBehind(call: Call): boolean {
    const token = tokenOf(call);
    return token !== undefined && !this.#caughtUp.has(call) && isNewer(token, this.node.view(readRights));
  }

  /** Reads as the caller; `work` asks `permits` what it may see. `isDivisible`: see `Sharing`. `line`: for whom it counts in turns and limits. */
  async read<T>(
    call: Call,
    serializable: boolean,
    work: (rows: ReadableRows, head: Head, permits: Permits) => Steps<T>,
    { isDivisible = false, line = call.source } = {},
  ): Promise<T> {
    const sharing = { ...this.#sharing, isDivisible, whyAbandoned: () => whyAbandoned(call) };
    const steps = (rows: ReadableRows, head: Head): Steps<T> =>
      whileWanted(call, work(rows, head, this.permitsOf(rows, call)));
    return this.node.read(serializable && !this.#isBehind(call), timeoutOf(call), steps, line, sharing);
  }

  /** While a snapshot is open, the file cannot use the pages again that any log of this learner has freed since. */
  #whyTooLong(
    ms: number,
    isTooCostly?: () => boolean,
    readMsMax = this.settings.readMsMax ?? Infinity,
  ): SynodError | undefined {
    const ended = (limit: number, why: string): SynodError =>
      new GaveWay('store.read.time', `this read has taken over ${limit} ms, ${why}`, 'RESOURCE_EXHAUSTED');
    if (ms > readMsMax) return ended(readMsMax, 'which is the limit: read less at a time, or raise store.read.time');
    if (ms <= READ_MS_WHILE_SHORT || isTooCostly?.() !== true) return undefined;
    return ended(
      READ_MS_WHILE_SHORT,
      "and makes the learner's file grow on a disk that is short of space: give it more",
    );
  }

  /** The same as `read`, for what takes no time. */
  async look<T>(
    call: Call,
    serializable: boolean,
    read: (rows: ReadableRows, head: Head, permits: Permits) => T,
  ): Promise<T> {
    return this.node.look(
      serializable && !this.#isBehind(call),
      timeoutOf(call),
      (rows, head) => read(rows, head, this.permitsOf(rows, call)),
      call.source,
      this.#sharing,
    );
  }

  /** The same, linearizable, whatever token the caller shows. */
  async lookAsNobody<T>(call: Call, read: (rows: ReadableRows) => T): Promise<T> {
    return this.node.look(false, timeoutOf(call), read, call.source, this.#sharing);
  }

  /** For the answer to a change that has taken effect. The caller's token may have ended since, and that must not look like a refusal. */
  async lookAfterChange<T>(call: Call, read: (rows: ReadableRows) => T): Promise<T> {
    return this.node.look(true, timeoutOf(call), read, call.source, this.#sharing).catch((error: unknown) => {
      throw afterChange(error);
    });
  }

  /** The same for a long read, whose size the change has limited. It counts as large, and may take its time: nobody can repeat it. */
  async readAfterChange<T>(call: Call, work: (rows: ReadableRows) => Steps<T>): Promise<T> {
    const sharing: Sharing = {
      ...this.#sharing,
      isLarge: () => true,
      whyAbandoned: () => whyAbandoned(call),
      whyTooLong: (ms, isTooCostly) => this.#whyTooLong(ms, isTooCostly, Infinity),
    };
    return this.node.read(true, timeoutOf(call), work, call.source, sharing).catch((error: unknown) => {
      throw afterChange(error);
    });
  }

  /**
   * For a stream that lasts: calls `check` now, and whenever users, roles or permissions have changed. The caller stays the same user, also
   * once its token has ended. Call the returned function to end this.
   */
  guard(call: Call, check: (mayRead: (bounds: Bounds) => boolean) => void): () => void {
    let user = '';
    const look = (): void => {
      this.node.view((rows) => {
        user ||= unlessRefused(() => askerOf(rows, call).user) ?? '';
        const permits = new Permits(rows, user === '' ? NOBODY : { user, revision: readRights(rows).revision });
        const mayRead = ({ from, below = OPEN_END }: Bounds): true => {
          permits.read(from, below);
          return true;
        };
        check((bounds) => unlessRefused(() => mayRead(bounds)) ?? false);
      });
    };
    look();
    return this.node.onRights(look);
  }

  /** The same rows, until an answer would need more memory than one may; then they throw a Refusal. Watches have turns of their own, not slices. `bytesMax` applies if it is below `answerBytesMax`. */
  answerable(rows: ReadableRows, { isWatch = false, bytesMax = Infinity } = {}): AnswerRows {
    const { answerBytesMax } = this.settings;
    let held = 0;
    let keys = 0;
    let handedOn = 0;
    const take = (bytes: number): void => {
      held += bytes;
      if (!isWatch && held - handedOn >= HANDED_ON_BYTES) {
        this.#slices.handOn(held - handedOn);
        handedOn = held;
      }
      if (Math.max(held, keys * HEAP_BYTES.key) > answerBytesMax / LONG_READS_MAX) this.#large.add(rows);
      if (held > Math.min(answerBytesMax, bytesMax)) throw new Refusal('request is too large');
    };
    return {
      hold: (bytes = 0) => {
        keys++;
        take(Math.max(KEY_BYTES, bytes));
      },
      range: (from, below) => rows.range(from, below),
      isTimeToPause: () => rows.isTimeToPause?.() === true,
      ...(rows.pass === undefined ? {} : { pass: rows.pass.bind(rows) }),
      get: (key) => {
        const value = rows.get(key);
        take(value?.length ?? 0);
        return value;
      },
    };
  }

  /** What the caller may do. */
  permitsOf(rows: ReadableRows, call: Call): Permits {
    return new Permits(rows, askerOf(rows, call));
  }

  /** Changes something as the caller. */
  async change(call: Call, request: Change): Promise<Result> {
    await this.ready(call);
    // First, so that only those who may write raise the alarm.
    if (this.node.view(readRights).isOn) await this.#admit(call, request);
    const growth = this.node.view((rows) => growthBy(rows, request));
    if (growth > 0 && this.#needsAlarm(growth)) await this.#raiseAlarm(growth);
    if (this.node.head.full > 0) await this.#admit(call, request);
    // As while this learner gives a copy. An alarm would outlast that, at all learners.
    else if (growth > 0 && this.node.disk === 'short for now') throw new Refusal('mvcc: database space exceeded');
    const { user, revision } = this.node.view((rows) => askerOf(rows, call));
    const hasLogin = user !== '' && !ADMITTED_LOCALLY.has(request.$case) && tokenOf(call) !== undefined;
    const login = hasLogin ? this.node.view((rows) => loginOf(rows, user)) : undefined;
    if (MANAGING.test(request.$case)) this.settings.onManaging?.(request.$case, user, call);
    const result = await this.node.submit({ user, authRevision: BigInt(revision), login, request }, call.source, () =>
      whyAbandoned(call),
    );
    // Requests that came together all found room, and only the alarm stops those that still wait. If it fails, the next one tries again.
    if (growth > 0 && (this.node.known?.bytes ?? 0) >= this.settings.quotaBytes)
      this.#raiseAlarm(0).catch(() => undefined);
    return result;
  }

  /** Throws the Refusal that the request would get in the log, where it would take space at all learners. */
  async #admit(call: Call, request: Change): Promise<void> {
    if (!ADMITTED_LOCALLY.has(request.$case)) return this.#check(call, request, false);
    try {
      await this.#check(call, request, true);
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      // This learner may be behind. A refusal changes nothing, so a linearizable read can decide it (R13).
      await this.#check(call, request, false);
    }
  }

  async #check(call: Call, request: Change, serializable: boolean): Promise<void> {
    // The renewal of a lease that is allowed must not wait behind its caller's reads and writes.
    const line = request.$case === 'leaseKeepAlive' ? `renewals of ${call.source}` : call.source;
    if (request.$case !== 'txn' && (await this.#checkAtOnce(call, request, serializable, line))) return;
    await this.read(call, serializable, (_rows, head, permits) => admitWithinLimit(head, request, permits), { line });
  }

  /** False if it takes more than one step, because a lease has keys in many permitted ranges. */
  #checkAtOnce(call: Call, request: Change, serializable: boolean, line: string): Promise<boolean> {
    const check = (rows: ReadableRows): boolean =>
      admit(readHead(rows), request, this.permitsOf(rows, call)).next().done === true;
    if (!serializable) return this.look(call, false, check);
    // In a turn, because a user may have tens of thousands of permissions.
    return this.#slices.get(line, () => this.node.view(check));
  }

  /** Whether the store would reach its quota with so many more bytes, or the disk has room for little more than deletions. */
  #needsAlarm(growth: number, quota = this.settings.quotaBytes): boolean {
    const { bytes, full } = this.node.head;
    return full === 0 && (bytes + growth >= quota || this.node.disk === 'nearly full');
  }

  /** Raises the alarm that ends all growth, if it is still needed. */
  async #raiseAlarm(growth: number): Promise<void> {
    // The alarm counts at all learners, so it must not go by an earlier quota.
    if (!this.#needsAlarm(growth, await this.settings.quotaNow?.())) return;
    // One command is enough for all who wait.
    if (this.#alarm === undefined) this.settings.onNoSpace?.(this.node.disk === 'nearly full' ? 'disk' : 'quota');
    this.#alarm ??= this.node.submit({ request: { $case: 'noSpace', value: this.identity.member } }).finally(() => {
      this.#alarm = undefined;
    });
    await this.#alarm;
  }

  /** Why the store fails this check; empty if it passes. */
  async whyUnhealthy(check: HealthCheck, mayBeFull: boolean): Promise<string> {
    const isFull = (rows: ReadableRows): boolean => readHead(rows).full > 0;
    try {
      if (check === 'sound') this.node.requireUnstopped();
      const isAlone = check === 'alive' || check === 'sound';
      const full = isAlone ? this.node.view(isFull) : await this.node.look(check === 'serializable', HEALTH_MS, isFull);
      return full && !mayBeFull ? 'ALARM NOSPACE' : '';
    } catch (error) {
      return messageOf(error);
    }
  }

  /** Throws a Refusal unless the caller is root, or the store has no users. */
  async requireRoot(call: Call): Promise<void> {
    await this.look(call, true, (_rows, _head, permits) => {
      permits.manage();
    });
  }
}

function unlessRefused<T>(ask: () => T): T | undefined {
  try {
    return ask();
  } catch (error) {
    if (error instanceof Refusal) return undefined;
    throw error;
  }
}

function* admitWithinLimit(head: Head, request: Change, permits: Permits): Steps<void> {
  for (const pause of admit(head, request, permits)) {
    if (permits.searches > SEARCHES_MAX && request.$case !== 'leaseRevoke') throw new Refusal('request is too large');
    yield pause;
  }
  // A request that names no key needs no permission, and would still take space and time at all learners.
  permits.identify();
}

/** The same steps, until the caller leaves. The first is taken in any case: to give up a place in line takes a read. */
function* whileWanted<T>(call: Call, steps: Steps<T>): Steps<T> {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    const error = whyAbandoned(call);
    if (error !== undefined) throw error;
    yield;
  }
}

function whyAbandoned({ isCancelled }: Call): SynodError | undefined {
  return isCancelled ? new SynodError('CANCELLED', 'the caller has left') : undefined;
}

/** Bytes by which a request makes the store larger. As in etcd, what it replaces counts as well; unlike there, so do inner transactions. */
function growthBy(rows: ReadableRows, request: Change): number {
  switch (request.$case) {
    case 'put': {
      const { key, value, ignoreValue } = request.value;
      // The new revision has a copy of the value.
      return key.length + (ignoreValue ? (stateOf(rows, readHead(rows), key)?.size ?? 0) : value.length);
    }
    case 'leaseGrant':
      return LEASE_BYTES;
    case 'txn': {
      const { success, failure } = request.value;
      const sizes = [success, failure].map((ops) => ops.reduce((sum, op) => sum + growthByOp(rows, op), 0));
      return Math.max(...sizes);
    }
    default:
      return 0;
  }
}

function growthByOp(rows: ReadableRows, { request: op }: RequestOp): number {
  if (op?.$case === 'requestPut') return growthBy(rows, { $case: 'put', value: op.value });
  return op?.$case === 'requestTxn' ? growthBy(rows, { $case: 'txn', value: op.value }) : 0;
}

export function timeoutOf({ timeoutMs }: Call): number {
  return Math.min(timeoutMs, CALL_MS);
}

/** An error of a call that has changed something already: whatever became of the rest, the call had an effect (R15). */
export function afterChange(error: unknown): unknown {
  return error instanceof SynodError ? new SynodError(error.code, error.message, 'unknown', error) : error;
}

/** A number of 64 bits for a name, the same at all learners. */
export function numberOf(name: string): bigint {
  // Not 0, which stands for none.
  return createHash('sha256').update(name).digest().readBigUInt64BE(0) | 1n;
}

/** Positive, and not 0, which stands for none. */
export function newLeaseId(): bigint {
  return (randomBytes(8).readBigUInt64BE() >> 1n) | 1n;
}

/**
 * The caller's user, by the token of `Authenticate` or by the certificate of a client or operator with the same name; nobody while the store has
 * no users. Throws a Refusal for a token that is not valid.
 */
function askerOf(rows: ReadableRows, call: Call): Asker {
  const rights = readRights(rows);
  if (!rights.isOn) return NOBODY;
  const token = tokenOf(call);
  if (token !== undefined) return readToken(rows, rights, token);
  const [, user] = /^(?:client|operator) (.+)$/.exec(call.caller?.name ?? '') ?? [];
  return user === undefined || userOf(rows, user) === undefined ? NOBODY : { user, revision: rights.revision };
}

function tokenOf(call: Call): string | undefined {
  return (call.metadata('token') ?? call.metadata('authorization'))?.replace(/^Bearer /, '');
}

/** What nobody foresaw is no answer that etcd's clients know. */
export function unsupported(what: string): SynodError {
  return new SynodError('UNIMPLEMENTED', what);
}
