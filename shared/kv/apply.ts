/**
 * Applies the commands of a store's log. Every learner applies the same commands, and so has the same keys, revisions,
 * leases and users. A command is a batch of requests from one learner. Each request succeeds or fails independently,
 * and a failed one changes nothing.
 */
import { encodeText } from '#shared/machine/json.ts';
import { AlarmRequest_AlarmAction as Action, AlarmType } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { AlarmMember, TxnRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { InstallResponse } from '#shared/wire/gen-store/synod/store/v1/install.ts';
import type { Request } from '#shared/wire/gen-store/synod/store/v2/command.ts';
import { Access } from './access.ts';
import { admit } from './admit.ts';
import { keyRangeOf } from './bounds.ts';
import { decodeChange } from './command.ts';
import type { Change, Command } from './command.ts';
import { compact, sweep } from './compaction.ts';
import { Refusal } from './errors.ts';
import { NO_AUTHOR } from './events.ts';
import type { Author } from './events.ts';
import { beginAt, skipRevisions } from './first-revision.ts';
import { encodeHead, HEAD_KEY } from './head.ts';
import { discardInstall, install } from './install.ts';
import { LeaseClock } from './lease-clock.ts';
import { checkDeletions, checkLonePut, Limits } from './limits.ts';
import { Reader } from './reader.ts';
import type { StoreState } from './state.ts';
import type { Steps } from './steps.ts';
import { chooseBranch, flatten, runOperations } from './txn.ts';
import type { Branch } from './txn.ts';
import { Writer } from './writer.ts';

/**
 * The result of one request. It contains no keys or values: the learner that responds reads those from the history
 * (`answer.ts`).
 */
export interface Result {
  /** The revision of the store after the request. */
  readonly revision: number;
  /** The number of keys that the request changed. */
  readonly changes?: number;
  readonly branch?: Branch;
  /** For each lease that was to be renewed, its TTL, or 0 if it does not exist. */
  readonly ttls?: readonly number[];
  readonly alarms?: readonly AlarmMember[];
  readonly install?: InstallResponse;
}

export interface Outcome {
  readonly requests: readonly Request[];
  /** The result of each request, in order. */
  readonly results: readonly (Result | Refusal)[];
  /** The new value of the lease clock, or undefined if the command did not advance it. */
  readonly clock: number | undefined;
  /** When the command was made, by the clock of the learner that proposed it. */
  readonly unixMs: number;
  /** A reader of the store as it was when the command began. */
  readonly reader: Reader;
}

/** The state that all requests of one command share. */
interface Context {
  readonly store: StoreState;
  readonly clock: LeaseClock;
  readonly unixMs: number;
}

/**
 * Applies one command. A restore passes `lastRevision`; once the store reaches it, nothing more is applied, even in the
 * middle of a command.
 */
export function* applyCommand(store: StoreState, command: Command, lastRevision = Infinity): Steps<Outcome> {
  const { head } = store;
  const reader = Reader.at(store);
  const unixMs = Number(command.unixMs);
  if (head.revision >= lastRevision) return { requests: [], results: [], clock: undefined, unixMs, reader };
  head.round = Math.max(head.round, Number(command.round));
  const clock = new LeaseClock(head, { clock: Number(command.clock), elapsedMs: Number(command.elapsedMs) });
  const context: Context = { store, clock, unixMs };
  if (command.sweep > 0) sweep(store, command.sweep);
  const results: (Result | Refusal)[] = [];
  for (const request of command.requests) {
    if (head.revision >= lastRevision) break;
    try {
      const change = admitRequest(store, request);
      // Puts bypass `perform`: they never yield, and are too frequent to pay for creating a generator.
      const author = { unixMs, user: request.user === '' ? NO_AUTHOR.user : encodeText(request.user) };
      results.push(change.$case === 'put' ? put(store, change, author) : yield* perform(context, change, author));
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      results.push(error);
    }
    if (store.pace.isPauseAfter(0, 2)) yield;
  }
  // Expire leases only after the requests, so that a renewal in the same command still saves its lease.
  store.live.leases.save();
  if (store.live.leases.nextDeadline <= head.clock) yield* expireLeases(context, lastRevision);
  store.staged?.leases.save();
  clock.finish(store.live.leases.nextDeadline);
  store.rows.set(HEAD_KEY, encodeHead(head));
  return { requests: command.requests, results, clock: clock.isMoved ? head.clock : undefined, unixMs, reader };
}

function admitRequest(store: StoreState, request: Request): Change {
  const change = decodeChange(request);
  const access = new Access(store.live, { user: request.user, revision: Number(request.authRevision) });
  admit(store, change, access);
  if (request.loginRevision !== undefined) access.requireLogin(Number(request.loginRevision));
  return change;
}

function put(store: StoreState, { value: request }: Change & { $case: 'put' }, author: Author): Result {
  checkLonePut(store, request);
  const writer = new Writer(store, author);
  writer.put(request);
  writer.publish();
  return { revision: store.head.revision, changes: 1 };
}

function* txn(store: StoreState, request: TxnRequest, author: Author): Steps<Result> {
  const limits = new Limits(store);
  const branch = yield* chooseBranch(Reader.at(store), request, limits.look);
  const operations = flatten(branch);
  yield* limits.check(operations);
  const writer = new Writer(store, author);
  yield* runOperations(writer, operations);
  writer.publish();
  return { revision: store.head.revision, changes: writer.changes, branch };
}

function* perform({ store, clock, unixMs }: Context, change: Change, author: Author): Steps<Result> {
  const { head, members, live } = store;
  switch (change.$case) {
    case 'txn':
      return yield* txn(store, change.value, author);
    case 'deleteRange': {
      yield* checkDeletions(store, [change.value]);
      const writer = new Writer(store, author);
      yield* writer.deleteRange(keyRangeOf(change.value));
      writer.publish();
      return { revision: head.revision, changes: writer.changes };
    }
    case 'leaseGrant': {
      const { ID: id, TTL: ttl } = change.value;
      live.leases.requireGrantable(id, ttl);
      live.leases.add({ id, ttl: Math.max(1, Number(ttl)), deadline: clock.deadlineIn(Math.max(1, Number(ttl))) });
      break;
    }
    case 'leaseRevoke':
      if (!live.leases.has(change.value.ID)) throw new Refusal('requested lease not found');
      yield* endLease(store, change.value.ID, author);
      break;
    case 'renew':
      return { revision: head.revision, ttls: live.leases.renew(change.value, clock.deadlineIn) };
    case 'alarm':
      if (change.value.action === Action.ACTIVATE) members.requireRoomForAlarm();
      return { revision: head.revision, alarms: members.alarm(change.value) };
    case 'install': {
      const answer = yield* install(store, change.value, unixMs);
      return { revision: head.revision, install: answer };
    }
    case 'skipRevisions':
      discardInstall(store);
      skipRevisions(head, head.revision, unixMs);
      break;
    default:
      manage(store, change);
  }
  return { revision: head.revision };
}

/** Applies the changes that never yield and return no data, such as changes to members, users and roles. */
function manage(store: StoreState, change: Change): void {
  const { head, members } = store;
  const { users } = store.live;
  switch (change.$case) {
    case 'compaction':
      return compact(head, change.value.revision);
    case 'begin':
      return beginAt(head, Number(change.value));
    case 'noSpace':
      return void members.alarm({ action: Action.ACTIVATE, memberID: change.value, alarm: AlarmType.NOSPACE });
    case 'publish':
      return members.put(change.value);
    case 'memberAdd':
      return members.add(change.value);
    case 'memberStart':
      return members.start(change.value);
    case 'memberUpdate':
      return members.update(change.value);
    case 'memberPromote':
      return members.promote(change.value.ID);
    case 'memberRemove':
      return members.remove(change.value.ID);
    case 'moveLeader':
      return members.nameLeader(change.value);
    case 'authEnable':
      return users.enable();
    case 'own':
      return users.enableFor(change.value);
    case 'authDisable':
      return users.disable();
    case 'userAdd':
      return users.addUser(change.value);
    case 'userDelete':
      return users.deleteUser(change.value);
    case 'userChangePassword':
      return users.changePassword(change.value);
    case 'userGrantRole':
      return users.grantRole(change.value);
    case 'userRevokeRole':
      return users.revokeRole(change.value);
    case 'roleAdd':
      return users.addRole(change.value);
    case 'roleDelete':
      return users.deleteRole(change.value);
    case 'roleGrantPermission':
      return users.grantPermission(change.value);
    case 'roleRevokePermission':
      return users.revokePermission(change.value);
    // A login changes no row. Each learner records the token in memory when it sees the result.
    default:
  }
}

/** Deletes the keys of a lease at one revision, and then the lease. */
function* endLease(store: StoreState, id: bigint, author: Author): Steps<void> {
  const writer = new Writer(store, author);
  yield* writer.deleteKeysOf(id);
  writer.publish();
  store.live.leases.remove(id);
}

function* expireLeases({ store, unixMs }: Context, lastRevision: number): Steps<void> {
  for (const id of store.live.leases.endedBy(store.head.clock)) {
    if (store.head.revision >= lastRevision) break;
    yield* endLease(store, id, { ...NO_AUTHOR, unixMs });
    if (store.pace.isPauseAfter(0)) yield;
  }
  store.live.leases.save();
}
