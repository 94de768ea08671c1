/**
 * Goal: a converted store has the history, leases, users and members of the old one, and goes on as any other. Method: seeded old
 * commands go to a replica and to plain rows; the first new command converts the replica's store, which is compared with those rows.
 */
import { expect, test } from '@jest/globals';
import { MemoryDisk, openMemoryReplica } from '../../../../services/local/embedded/memory-replica.ts';
import { Batch } from '#shared/base/batch.ts';
import { isSwept } from '#shared/kv/compaction.ts';
import { storeLog } from '#shared/kv/log.ts';
import type { StoreState } from '#shared/kv/state.ts';
import { atOnce } from '#shared/kv/steps.ts';
import { liveRows } from '#shared/kv/upgrade/banks.ts';
import { readHead } from '#shared/kv/upgrade/head.ts';
import { alarmsOf } from '#shared/kv/upgrade/machine.ts';
import { membersOf, namedLeader } from '#shared/kv/upgrade/members.ts';
import { eachKey, eventAt } from '#shared/kv/upgrade/reading.ts';
import { deadlines } from '#shared/kv/upgrade/renewals.ts';
import { readRights } from '#shared/kv/upgrade/rights.ts';
import { idIn, KIND, readLease, rowKeys } from '#shared/kv/upgrade/rows.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import type { ReadableRows } from '#shared/machine/state-machine.ts';
import { CLASSIC } from '#shared/paxos/ballot.ts';
import type { Replica } from '#shared/replica/replica.ts';
import { Role, User } from '#shared/wire/gen-store/etcd/auth.ts';
import { commandOf, rangeOf, requestOf, text } from '../../../support/store.ts';
import { OldCommands } from './old-commands.ts';
import { OldTestStore } from './old-store.ts';

const LOG = storeLog(1);
const CLIENT = 'c'.repeat(32);
const BALLOT = { round: 1, proposer: 1, incarnation: '0123456789abcdef', kind: CLASSIC } as const;
const OPTIONS = { identity: { cluster: 'test', learner: '1', disk: 'ab' } };
const EVERY_KEY = Uint8Array.of(0);

function append(replica: Replica, payload: Uint8Array): void {
  const first = replica.progress(LOG)?.next ?? 0;
  const entries = first === 0 ? [encodeEntry({ kind: 'open-session', client: CLIENT })] : [];
  const sequence = first + entries.length;
  entries.push(
    encodeEntry({ kind: 'command', client: CLIENT, session: 0, sequence, acknowledged: sequence - 1, payload }),
  );
  atOnce(replica.apply({ log: LOG, first, ballot: BALLOT, batch: Batch.of(entries) }));
  expect([...replica.stopped()]).toEqual([]);
}

/** Long keys and values repeat one character, so their beginning and their length say all. */
const brief = (bytes: Uint8Array): string => `${text(bytes.subarray(0, 3))}/${bytes.length}`;
const line = (key: Uint8Array, value: Uint8Array, ...numbers: (number | bigint)[]): string =>
  [brief(key), brief(value), ...numbers].join(' ');

function oldKeysAt(all: ReadableRows, at: number): string[] {
  const [rows, lines] = [liveRows(all), [] as string[]];
  atOnce(
    eachKey(rows, readHead(all), { from: EVERY_KEY, below: undefined }, at, ({ key, state }) => {
      lines.push(line(key, eventAt(rows, state)!.value, state.create, state.revision, state.version, state.lease));
    }),
  );
  return lines;
}

function keysAt(state: StoreState, at: number): string[] {
  const { kvs } = rangeOf(state, { key: EVERY_KEY, rangeEnd: EVERY_KEY, revision: BigInt(at) });
  return kvs.map((kv) => line(kv.key, kv.value, kv.createRevision, kv.modRevision, kv.version, kv.lease));
}

function expectSameHistory(state: StoreState, all: ReadableRows): void {
  const { revision, compacted } = readHead(all);
  const first = Math.max(1, compacted);
  for (let at = first, before: string[] = []; at <= revision; at++) {
    const keys = oldKeysAt(all, at);
    expect([at, keysAt(state, at)]).toEqual([at, keys]);
    // A watch gets a deletion for each key that has gone, and large revisions are read by their runs.
    const events = [...state.live.events.between({ revision: at, sub: 0 }, { revision: at + 1, sub: 0 })];
    const names = new Set(keys.map((each) => each.split(' ')[0]));
    const gone = before.map((each) => each.split(' ')[0]).filter((name) => !names.has(name));
    before = keys;
    if (at === first) continue;
    expect(events.flatMap(({ key, version }) => (version === 0 ? brief(key) : [])).sort()).toEqual(gone);
    expect([...state.live.events.runs(at)].reduce((sum, { count }) => sum + count, 0)).toBe(events.length);
  }
}

function expectSameRest({ head, live, members }: StoreState, all: ReadableRows): void {
  const rows = liveRows(all);
  const { revision, compacted, round, clock, stepMax, unmoved, full } = readHead(all);
  expect(head).toMatchObject({ revision, compacted, round, clock, stepMax, unmoved });
  const rowsOf = (kind: number) => [...rows.range(...rowKeys.all(kind))];
  const deadlineOf = atOnce(deadlines(rows));
  const leases = rowsOf(KIND.lease).map(({ key, value }) => {
    const [id, lease] = [idIn(key), readLease(value)];
    const keys = oldKeysAt(all, revision).filter((each) => each.endsWith(` ${id}`)).length;
    return { id, ttl: lease.ttl, deadline: deadlineOf(id, lease), keys };
  });
  expect([...live.leases.all()].map((lease) => ({ ...lease, keys: live.leases.countKeys(lease.id) }))).toEqual(leases);
  const { users } = live;
  const { isOn, revision: authRevision } = readRights(rows);
  expect([users.isOn, users.revision]).toEqual([isOn, authRevision]);
  const encodedUsers = users.names('user').map((name) => User.encode(users.user(name)!).finish());
  const encodedRoles = users.names('role').map((name) => Role.encode(users.role(name)!).finish());
  const oldRows = [...rowsOf(KIND.user), ...rowsOf(KIND.role)].map(({ value }) => value.toHex());
  expect([...encodedUsers, ...encodedRoles].map((each) => each.toHex())).toEqual(oldRows);
  expect([members.all, members.alarms, members.namedLeader, members.isFull]).toEqual([
    membersOf(rows),
    alarmsOf(rows),
    namedLeader(rows),
    full > 0,
  ]);
}

/** Which of the cases that a conversion must handle these rows have. */
function casesIn(all: ReadableRows): Record<string, boolean> {
  const { marks, hasTrie, isUpper, swept, compacted, sweepAt } = readHead(all);
  const rows = liveRows(all);
  return {
    marks: marks.length > 1,
    'a half-settled mark': marks.some(({ settled, count }) => settled > 0 && settled < count),
    'a mark of a lease': marks.some(({ lease }) => lease !== 0n),
    'long keys': hasTrie,
    'an install': isUpper,
    'a sweep': swept < compacted && sweepAt.revision > swept + 1,
    renewals: [...rows.range(...rowKeys.all(KIND.renewals))].length > 1,
    login: readRights(rows).isOn,
  };
}

const SEEDS = Array.from({ length: 30 }, (_, seed) => seed);
const commandsOf = (seed: number): OldCommands => new OldCommands(seed, seed % 3 === 0 ? [1, 3, 6, 8, 9, 9] : [9]);
const stepsOf = (seed: number): number => 30 + 4 * seed;

test('control: the seeds cover every case', () => {
  const all = SEEDS.map((seed) => {
    const [old, commands] = [new OldTestStore(), commandsOf(seed)];
    for (let step = 0; step < stepsOf(seed); step++) old.step(commands);
    return casesIn(old.rows);
  });
  expect(Object.keys(all[0]!).filter((name) => !all.some((cases) => cases[name]))).toEqual([]);
});

test.each(SEEDS)('seed %i: the converted store says what the old rows say', async (seed) => {
  const [old, disk] = [new OldTestStore(), new MemoryDisk()];
  const commands = commandsOf(seed);
  let replica = await openMemoryReplica(disk, OPTIONS);
  for (let step = 0; step < stepsOf(seed); step++) {
    append(replica, old.step(commands));
    // The conversion reads both saved and unsaved rows.
    if (step === 20) await replica.save();
  }
  const store = (): StoreState => replica.store(LOG)!;
  const restart = async (): Promise<void> => {
    await replica.close();
    replica = await openMemoryReplica(disk, OPTIONS);
    atOnce(replica.loadStore(LOG));
  };
  const sweep = (): void => {
    while (!isSwept(store().head)) append(replica, commandOf({ sweep: 50 }));
  };
  append(replica, commandOf({}));
  for (const next of [() => undefined, sweep, restart]) {
    await next();
    expectSameHistory(store(), old.rows);
    expectSameRest(store(), old.rows);
  }

  // No event of the old history outlives its key.
  append(replica, commandOf({ requests: [requestOf('begin', BigInt(store().head.revision + 1))] }));
  sweep();
  await restart();
  const { revision } = store().head;
  const keys = oldKeysAt(old.rows, revision - 1);
  const events = [...store().live.events.between({ revision: 0, sub: 0 }, { revision, sub: 0 })];
  expect([keysAt(store(), revision), events.length]).toEqual([keys, keys.length]);
});
