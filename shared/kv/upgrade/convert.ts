/**
 * Copies a store of the layout of 0.3.0 and earlier into the present one. The first command of version 10 does this, at the same slot
 * on every learner, so what it writes is part of the log's fingerprint and must not change.
 */
import { compareBytes } from '#shared/base/batch.ts';
import { decodeJson } from '#shared/machine/json.ts';
import type { ReadableRows } from '#shared/machine/state-machine.ts';
import { Role, User } from '#shared/wire/gen-store/etcd/auth.ts';
import { AlarmRequest_AlarmAction } from '#shared/wire/gen-store/etcd/rpc.ts';
import { keyToBytes, keyToText } from '../bounds.ts';
import { NO_AUTHOR } from '../events.ts';
import type { Event } from '../events.ts';
import type { Generation } from '../generation.ts';
import { INDEX_BYTES_PER_KEY } from '../key-index.ts';
import { LEASE_MEMORY } from '../leases.ts';
import type { Installs, StoreState } from '../state.ts';
import { PAGE } from '../steps.ts';
import type { Steps } from '../steps.ts';
import { liveRows } from './banks.ts';
import { readHead } from './head.ts';
import { alarmsOf } from './machine.ts';
import { marksOf } from './marks.ts';
import { membersOf, namedLeader } from './members.ts';
import { eachRow } from './reading.ts';
import { deadlines } from './renewals.ts';
import { readRights } from './rights.ts';
import { idIn, KIND, readEvent, readLease, rowKeys } from './rows.ts';
import type { Mark } from './rows.ts';

/** An upper bound on the disk space of an event's row, apart from its key and value. */
const EVENT_ROW_BYTES = 80;

/** Estimates the index memory and disk space that the converted store will need. */
export function* measure(all: ReadableRows): Steps<{ readonly indexBytes: number; readonly diskBytes: number }> {
  const rows = liveRows(all);
  let [indexBytes, diskBytes] = [0, readHead(all).bytes];
  const perRow = {
    [KIND.key]: INDEX_BYTES_PER_KEY,
    [KIND.deleted]: INDEX_BYTES_PER_KEY,
    [KIND.lease]: LEASE_MEMORY.lease,
  };
  for (const [kind, bytes] of Object.entries(perRow))
    yield* eachRow(rows, rowKeys.all(Number(kind)), ({ key }) => (indexBytes += bytes + key.length));
  yield* eachRow(rows, rowKeys.all(KIND.event), () => (diskBytes += EVENT_ROW_BYTES));
  return { indexBytes, diskBytes };
}

/**
 * Copies the live state of the old store into `store`. An install in progress is dropped, and its client has to start
 * it again.
 */
export function* convert(all: ReadableRows, store: StoreState): Steps<void> {
  const rows = liveRows(all);
  const { revision, compacted, round, clock, stepMax, unmoved, marks } = readHead(all);
  Object.assign(store.head, { revision, compacted, round, clock, stepMax, unmoved });
  yield* copyEvents(rows, store.live, [...marksOf(rows, 0, revision)], marks);
  yield* copyLeases(rows, store.live);
  const [roles, users]: [Role[], User[]] = [[], []];
  yield* eachRow(rows, rowKeys.all(KIND.role), ({ value }) => roles.push(Role.decode(value)));
  yield* eachRow(rows, rowKeys.all(KIND.user), ({ value }) => users.push(User.decode(value)));
  store.live.users.restore({ ...readRights(rows), roles, users });
  for (const member of membersOf(rows)) store.members.put(member);
  for (const alarm of alarmsOf(rows)) store.members.alarm({ ...alarm, action: AlarmRequest_AlarmAction.ACTIVATE });
  const leader = namedLeader(rows);
  if (leader !== undefined) store.members.putLeader(leader);
  const installs = rows.get(rowKeys.install);
  if (installs === undefined) return;
  store.installs = { last: (decodeJson(installs) as Installs).last };
  store.saveInstalls();
}

function* copyEvents(
  rows: ReadableRows,
  live: Generation,
  marks: readonly Mark[],
  unsettled: readonly Mark[],
): Steps<void> {
  let last: Event | undefined;
  const append = (event: Omit<Event, 'unixMs' | 'user' | 'operation' | 'before'>): void => {
    // The old layout did not record operations. Treat consecutive deletions with ascending keys as one operation, which
    // is all that readers rely on.
    const isSame = last?.version === 0 && event.version === 0 && compareBytes(last.key, event.key) < 0;
    const operation = last?.revision === event.revision ? last.operation + Number(!isSame) : 0;
    const key = keyToText(event.key);
    const entry = live.index.claim(key);
    // Take `before` from the new index and not from the old row, because the deletions of a mark are renumbered.
    live.events.append((last = { ...event, ...NO_AUTHOR, operation, before: live.index.stateOf(entry) }));
    live.record(key, event, entry);
  };
  const [first, end] = rowKeys.all(KIND.event);
  let from = first;
  // Write each mark's deletions in key order, as watches received them. The old rows are in a different order, and some
  // may not exist yet.
  for (const mark of marks) {
    yield* eachRow(rows, [from, rowKeys.event(mark)], ({ value }) => append(readEvent(value)));
    from = rowKeys.event({ revision: mark.revision, sub: mark.sub + mark.count });
    const keys: string[] = [];
    if (unsettled.some(({ revision, sub }) => revision === mark.revision && sub === mark.sub)) {
      for (let next: string | undefined = keyToText(mark.from); next !== undefined; yield)
        next = live.index.scan({ from: next, below: keyToText(mark.below) }, PAGE, (key, entry) => {
          const { version, lease } = live.index.stateOf(entry);
          if (version > 0 && (mark.lease === 0n || mark.lease === lease)) keys.push(key);
        });
      if (keys.length !== mark.count) throw new Error(`the deletion at revision ${mark.revision} lacks keys`);
    } else yield* eachRow(rows, [rowKeys.event(mark), from], ({ value }) => keys.push(keyToText(readEvent(value).key)));
    const deleted = { revision: mark.revision, create: 0, version: 0, lease: 0n, size: 0, value: new Uint8Array(0) };
    for (const [at, key] of keys.sort().entries()) {
      append({ ...deleted, sub: mark.sub + at, key: keyToBytes(key) });
      if (at % PAGE === PAGE - 1) yield;
    }
  }
  yield* eachRow(rows, [from, end], ({ value }) => append(readEvent(value)));
}

function* copyLeases(rows: ReadableRows, { leases }: Generation): Steps<void> {
  const deadlineOf = yield* deadlines(rows);
  yield* eachRow(rows, rowKeys.all(KIND.lease), ({ key, value }) => {
    const [id, lease] = [idIn(key), readLease(value)];
    // A TTL of 0 meant that the lease had expired but still had keys. Give it the deadline 0, so that it expires in
    // this command.
    leases.add(lease.ttl === 0 ? { id, ttl: 1, deadline: 0 } : { id, ttl: lease.ttl, deadline: deadlineOf(id, lease) });
  });
}
