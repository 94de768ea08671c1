/**
 * Applies store commands up to version 9, which releases up to 0.3.0 wrote, to rows in the old layout. A data directory
 * or backup may still hold such commands unapplied. Their effects depend on how much they read, and learners compare
 * the resulting rows, so no code in this directory may change what it reads or writes.
 */
import { LIMITS } from '#shared/base/limits.ts';
import type { ReadableRows, StateMachine, WritableRows } from '#shared/machine/state-machine.ts';
import { AlarmRequest_AlarmAction, AlarmType } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { AlarmMember, AlarmRequest, RequestOp, TxnRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { Command } from '#shared/wire/gen-store/synod/store/upgrade/v1/command.ts';
import type { Request } from '#shared/wire/gen-store/synod/store/upgrade/v1/command.ts';
import { Refusal } from '../errors.ts';
import { packIds } from '../leases.ts';
import type { Steps } from '../steps.ts';
import { Answers, bytesOfPut } from './answers.ts';
import { clearIdle, liveRowsOf } from './banks.ts';
import { compact, sweep } from './compaction.ts';
import { readHead, writeHead } from './head.ts';
import type { Head } from './head.ts';
import { install } from './install.ts';
import { Clock, grant, renew, renewInRow, revoke } from './leases.ts';
import { LONG_KEYS_VERSION, putsLongKey } from './long-keys.ts';
import { ATOMIC_VERSION } from './marks.ts';
import { addMember, nameLeader, promoteMember, removeMember, setMember, startMember, updateMember } from './members.ts';
import { Renewals, RENEWALS_VERSION } from './renewals.ts';
import type { Cache } from './renewals.ts';
import { Access, SEARCHES_VERSION } from './rights.ts';
import { idIn, KIND, PRESENT, rowKeys } from './rows.ts';
import { settle } from './settling.ts';
import { deleteRange, put, txn } from './txn.ts';
import { beginCounting } from './usage.ts';
import {
  addRole,
  addUser,
  changePassword,
  deleteRole,
  deleteUser,
  disableAuth,
  enableAuth,
  grantPermission,
  grantRole,
  revokePermission,
  revokeRole,
} from './users.ts';
import { Work } from './work.ts';
import { Writing } from './writing.ts';

/**
 * What each command version added:
 *
 * - 2: limits on leases, users and roles (`usage.ts`); more of a command's work is counted (`answers.ts`); long leases
 *   leave no stale rows (`leases.ts`).
 * - 3: requests with an invalidated token are refused (`rights.ts`); requests that exceed the command's work budget are
 *   deferred (`work.ts`).
 * - 4: members can be added, updated and promoted (`members.ts`).
 * - 5: the last member cannot be removed (`members.ts`).
 * - 6: a transaction reads earlier revisions before it changes anything (`txn.ts`); the bytes of deleted keys are
 *   limited (`long-keys.ts`).
 * - 7: the history that `begin` compacts is swept.
 * - 8: the searches for a lease's keys in a permission check are limited (`rights.ts`).
 * - 9: up to a million keys can be deleted at one revision (`marks.ts`); already deleted keys do not count against a
 *   request; keys may have any length (`trie.ts`); leases are renewed in bulk (`renewals.ts`).
 */

/** The number of requests between two yields. */
const PAUSE = 200;
/** The units of work between two yields. This is needed because the first request of a costly command has no budget. */
const PAUSE_WORK = 50_000;
/** Maximum number of alarms. Without a limit, clients could raise one for any member id. */
const ALARMS_MAX = 100;

/**
 * Returns the state machine for old commands. It applies nothing more once the store reaches the revision `last`, even
 * in the middle of a command. Its results are empty, because no client waits for them.
 */
export function oldStoreMachine(last: number): Pick<StateMachine, 'apply'> {
  const cache: Cache = {};
  return { apply: (bytes, all) => apply(bytes, all, last, cache) };
}

function* apply(bytes: Uint8Array, all: WritableRows, last: number, cache: Cache): Steps<Uint8Array> {
  const command = Command.decode(bytes);
  const head = readHead(all);
  if (head.revision >= last) return new Uint8Array(0);
  const rows = liveRowsOf(all, head);
  if (command.version >= 2) yield* beginCounting(rows);
  head.round = Math.max(head.round, Number(command.round));
  const clock = new Clock(head, { clock: Number(command.clock), elapsedMs: Number(command.elapsedMs) });
  const { version } = command;
  const work = new Work(rows, version >= 3 ? command.budget : undefined);
  const answers = new Answers(version, work, command.markAbove);
  const renewals = new Renewals(rows, cache);
  const state: State = { version, all, rows: work.rows, head, clock, work, answers, renewals, access: undefined };
  let pauseAt = PAUSE_WORK;
  for (const [at, request] of command.requests.entries()) {
    if (head.revision >= last) break;
    try {
      if (work.begin(request, at)) yield* perform(state, request);
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
    }
    const isLong = answers.isTimeToPause() || work.read >= pauseAt;
    if (!isLong && (at + 1) % PAUSE !== 0 && rows.isTimeToPause?.() !== true) continue;
    pauseAt = work.read + PAUSE_WORK;
    yield;
  }
  if (clock.mayEnd) yield* clock.end(rows, answers, renewals, last);
  clock.finish(version);
  if (renewals.isOpen) yield* renewals.close();
  writeHead(rows, head);
  return new Uint8Array(0);
}

interface State {
  readonly version: number;
  /** The rows of both banks. Accesses through this field do not count against the work budget. */
  readonly all: WritableRows;
  readonly rows: WritableRows;
  readonly head: Head;
  readonly clock: Clock;
  readonly work: Work;
  readonly answers: Answers;
  readonly renewals: Renewals;
  /**
   * The previous caller's permissions. They are cached because computing them can be slow, and a command may hold
   * thousands of requests.
   */
  access: Access | undefined;
}

function* perform(state: State, { request, user, authRevision, login }: Request): Steps<void> {
  const { rows, head, clock } = state;
  const caller = { user, revision: Number(authRevision) };
  const access = state.access?.isOf(caller) === true ? state.access : new Access(rows, caller, head);
  // Yield when the caller changes, because computing another user's permissions can be slow.
  if (user !== '' && state.access !== undefined && access !== state.access) yield;
  state.access = access;
  if (state.version >= SEARCHES_VERSION)
    access.limitSearches(state.version < ATOMIC_VERSION || request?.$case !== 'leaseRevoke');
  yield* admit(head, request, access);
  if (login !== undefined && state.version >= 3) access.requireLogin(login);
  switch (request?.$case) {
    case 'put':
    case 'deleteRange':
    case 'txn':
      return yield* changeKeys(state, request);
    case 'leaseGrant':
      grant(rows, clock, request.value.ID, request.value.TTL);
      return;
    case 'leaseRevoke':
      yield* revoke(rows, head, request.value.ID, state.answers, state.renewals);
      clock.forgetDue();
      return;
    case 'leaseKeepAlive':
      if (state.version < RENEWALS_VERSION) {
        renewInRow(rows, clock, request.value.ID);
        return;
      }
      return yield* renew(rows, clock, state.renewals, packIds([request.value.ID]));
    case 'renew':
      // Never defer renewals, because a lease could expire meanwhile. Their work is bounded by the size of the request.
      state.work.commit();
      return yield* renew(rows, clock, state.renewals, request.value);
    case 'sweep':
      // Never defer a sweep, because it changes the head while it is still reading.
      state.work.commit();
      if (head.marks.length > 0) yield* settle(rows, head);
      else sweep(rows, head, request.value.events);
      clearIdle(state.all, head);
      return;
    case 'install':
      state.access = undefined;
      // Close the renewal queue, because the install may switch banks and each bank has its own leases.
      yield* state.renewals.close();
      clock.forgetDue();
      return yield* install(state.all, head, request.value);
    case 'alarm':
      if (request.value.action === AlarmRequest_AlarmAction.ACTIVATE && alarmsOf(rows).length >= ALARMS_MAX)
        throw new Refusal('too many requests');
      alarm(rows, head, request.value);
      return;
    case 'noSpace': {
      const value = { action: AlarmRequest_AlarmAction.ACTIVATE, memberID: request.value, alarm: AlarmType.NOSPACE };
      alarm(rows, head, value);
      return;
    }
    case 'begin':
      begin(head, Math.min(Number(request.value), LIMITS.firstRevisionMax), state.version);
      return;
    case 'publish':
      setMember(rows, request.value);
      return;
    case 'memberStart':
      startMember(rows, request.value);
      return;
    default:
      // Drop the cached permissions, because this request may change users or roles.
      state.access = undefined;
      manage(state, request);
      // Yield afterwards, because some of these requests scan all users.
      yield;
  }
}

/** Throws a Refusal if the caller lacks the permission for this request, or the store is full. */
function* admit(head: Head, request: Change | undefined, access: Access): Steps<void> {
  switch (request?.$case) {
    case 'put':
      yield* access.put(request.value);
      requireSpace(head);
      return;
    case 'txn':
      yield* access.txn(request.value);
      if (mayPut(request.value)) requireSpace(head);
      return;
    case 'deleteRange': {
      const { key, rangeEnd, prevKv } = request.value;
      access.write(key, rangeEnd);
      if (prevKv) access.read(key, rangeEnd);
      return;
    }
    case 'leaseGrant':
      access.identify();
      requireSpace(head);
      return;
    case 'leaseRevoke':
    case 'leaseKeepAlive':
      access.identify();
      return yield* access.useLease(request.value.ID);
    case 'alarm':
      if (request.value.action === AlarmRequest_AlarmAction.GET) access.identify();
      else access.manage();
      return;
    // These need no permission, because only learners propose them.
    case 'sweep':
    case 'noSpace':
    case 'begin':
    case 'install':
    case 'publish':
    case 'memberStart':
      return;
    default:
      access.manage();
  }
}

/**
 * Raises a new store's revision. All earlier revisions count as compacted, so a client that asks for one gets a
 * compaction error.
 */
function begin(head: Head, revision: number, version: number): void {
  if (head.revision >= revision) return;
  head.revision = revision;
  if (version >= 7) return compact(head, BigInt(revision));
  head.compacted = revision;
  head.swept = revision;
}

/** Applies a put, deletion or transaction. Any Refusal is thrown before the first change. */
function* changeKeys({ rows, head, answers, version }: State, request: KeyChange): Steps<void> {
  // Limit the rows that a deletion reads, because a long deletion blocks the whole log at every learner.
  const looked = request.$case === 'deleteRange' ? answers.counted(rows) : rows;
  const writing = new Writing(looked, head, version);
  if (request.$case === 'put') {
    answers.take({ bytes: bytesOfPut(rows, head, request.value), deleted: 0 });
    yield* put(writing, request.value);
  } else if (request.$case === 'deleteRange') {
    const { rangeEnd, prevKv } = request.value;
    const op = { request: { $case: 'requestDeleteRange', value: request.value } } as const;
    const extents = prevKv || rangeEnd.length > 0 ? yield* answers.takeFor(rows, looked, head, [op]) : undefined;
    yield* deleteRange(writing, request.value, extents);
  } else yield* txn(writing, request.value, answers);
  writing.end();
  head.hasLongKeys ||= version >= LONG_KEYS_VERSION && putsLongKey({ request });
}

type Change = NonNullable<Request['request']>;
type KeyChange = Extract<Change, { readonly $case: 'put' | 'deleteRange' | 'txn' }>;

/** Applies the changes that require the role `root`. */
function manage({ rows, head, version }: State, change: Change | undefined): void {
  switch (change?.$case) {
    case 'compaction':
      return compact(head, change.value.revision);
    case 'memberAdd':
      return addMember(rows, change.value);
    case 'memberUpdate':
      return updateMember(rows, change.value);
    case 'memberPromote':
      return promoteMember(rows, change.value.ID);
    case 'memberRemove':
      return removeMember(rows, change.value.ID, version);
    case 'moveLeader':
      return nameLeader(rows, change.value);
    case 'authEnable':
      return enableAuth(rows, change.value.tokenKey);
    case 'authDisable':
      return disableAuth(rows);
    case 'userAdd':
      return addUser(rows, change.value);
    case 'userDelete':
      return deleteUser(rows, change.value);
    case 'userChangePassword':
      return changePassword(rows, change.value);
    case 'userGrantRole':
      return grantRole(rows, change.value);
    case 'userRevokeRole':
      return revokeRole(rows, change.value);
    case 'roleAdd':
      return addRole(rows, change.value);
    case 'roleDelete':
      return deleteRole(rows, change.value);
    case 'roleGrantPermission':
      return grantPermission(rows, change.value, version);
    case 'roleRevokePermission':
      return revokePermission(rows, change.value);
    default:
      // Throw instead of skipping the request: other learners may apply it, and this one would diverge from them.
      throw new Error('a command of the store holds a request of a kind that this version of Synod does not know');
  }
}

/** Throws a Refusal while any member has a NOSPACE alarm. */
function requireSpace({ full }: Head): void {
  if (full > 0) throw new Refusal('mvcc: database space exceeded');
}

/**
 * Whether a transaction contains a put. This includes nested transactions, which could otherwise keep filling a full
 * store.
 */
function mayPut({ success, failure }: TxnRequest): boolean {
  return success.some(isPutting) || failure.some(isPutting);
}

function isPutting({ request }: RequestOp): boolean {
  return request?.$case === 'requestPut' || (request?.$case === 'requestTxn' && mayPut(request.value));
}

function alarm(rows: WritableRows, head: Head, { action, memberID, alarm: kind }: AlarmRequest): void {
  // The result is unused, but the rows must still be read, because reading them counts against the work budget.
  if (action === AlarmRequest_AlarmAction.GET) return void alarmsOf(rows);
  // Ignore unknown types and actions. Protobuf lets a client send any number for an enum.
  if (!Object.values<number>(AlarmType).includes(kind) || action > AlarmRequest_AlarmAction.DEACTIVATE) return;
  const key = rowKeys.alarm(memberID, kind);
  const isOn = rows.get(key) !== undefined;
  const shallBeOn = action === AlarmRequest_AlarmAction.ACTIVATE;
  if (kind === AlarmType.NONE || isOn === shallBeOn) return;
  if (shallBeOn) rows.set(key, PRESENT);
  else rows.delete(key);
  if (kind === AlarmType.NOSPACE) head.full += shallBeOn ? 1 : -1;
}

export function alarmsOf(rows: ReadableRows): AlarmMember[] {
  const alarms: AlarmMember[] = [];
  for (const { key } of rows.range(...rowKeys.all(KIND.alarm)))
    alarms.push({ memberID: BigInt.asUintN(64, idIn(key)), alarm: key[9] as AlarmType });
  return alarms;
}
