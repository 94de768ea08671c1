/**
 * Goal: a state is installed whole or not at all, whatever steps come twice or late, and the store then works as any other. Method: its
 * commands over rows in memory.
 */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { LIMITS } from '#shared/base/limits.ts';
import { firstRevisionAfter, revisionOfTime, SKIPPED_REVISIONS } from '#shared/kv/first-revision.ts';
import { COMMON, generationIn, KIND } from '#shared/kv/rows.ts';
import type { Recorded } from '#shared/kv/snapshot.ts';
import { Event, Event_EventType, KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { Member } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { InstallRequest, InstallResponse } from '#shared/wire/gen-store/synod/store/v1/install.ts';
import { requestOf, TestStore, utf8 } from '../../support/store.ts';

const NOW = Date.UTC(2027, 0, 1);

let store: TestStore;
let now: number;
beforeEach(() => {
  now = NOW;
  store = new TestStore();
});

function step(id: bigint, given: InstallRequest['step']): InstallResponse {
  // Each step of an install may reach a learner that has just started.
  store.restart();
  const requests = [{ request: { $case: 'install', value: { id, step: given } } as const }];
  const { error, install: answer } = store.apply({ requests, unixMs: BigInt(now) })[0]!;
  if (answer === undefined) throw new Error(error);
  return answer;
}

const begin = (): bigint => step(0n, { $case: 'begin', value: { replace: true } }).id;
const part = (id: bigint, index: number, records: readonly Recorded[], changes: Event[] = []): InstallResponse =>
  step(id, { $case: 'part', value: { index, records: records.map((record) => ({ record })), changes } });
const publish = (id: bigint, parts = 1, origin = { revision: 5n, auth: false }): InstallResponse =>
  step(id, { $case: 'publish', value: { parts, origin, rootPassword: '' } });
const key = (name: string, more: Partial<KeyValue> = {}): Recorded => ({
  $case: 'key',
  value: {
    ...KeyValue.create({ key: utf8(name), value: utf8('v'), createRevision: 2n, modRevision: 5n, version: 3n }),
    ...more,
  },
});
const LEASE: Recorded = { $case: 'lease', value: { id: 7n, grantedTtl: 10n, ttl: 1n } };

function install(records: readonly Recorded[]): InstallResponse {
  const id = begin();
  part(id, 0, records);
  return publish(id);
}

/** Sweeps, and returns how many rows are left of the generations that clients do not see. */
function leftAfterSweeping(): number {
  store.sweepAll();
  const generations = [...store.rows.saved.range(new Uint8Array(0))].map((row) => generationIn(row.key));
  return generations.filter((each) => each !== COMMON && each !== store.head.generation).length;
}

test('a deletion takes no key of the state that follows it', () => {
  for (const name of ['a', 'a', 'a', 'a', 'a', 'b']) store.put(name, 'old');
  store.delete('a', 'c');
  install([key('a')]);
  expect([store.all(), leftAfterSweeping(), store.all()]).toEqual([['a=v'], 0, ['a=v']]);
});

test('each state takes the place of all keys and leases before it, is written on, and leaves no row behind', () => {
  store.run({ $case: 'publish', value: Member.create({ ID: 1n, name: 'learner-1' }) });
  const many = Array.from({ length: 3_000 }, (_, i) => key(`many/${i}`));
  for (let round = 0; round < 3; round++) {
    store.grant(8, 100);
    store.put('old', 'x', { lease: 8n });
    const before = store.head.revision;
    const { revision } = install([key('a'), key('b'), ...many]);
    expect(Number(revision)).toBeGreaterThan(revisionOfTime(NOW) + SKIPPED_REVISIONS);
    expect(() => store.all(before + 1)).toThrow('compacted');
    expect(() => store.all(Number(revision) - 1)).toThrow('compacted');
    store.put('a', 'new');
    store.delete('many/', 'many0');
    expect(store.all(Number(revision))).toHaveLength(3_002);
    store.compact(store.head.revision);
    if (round !== 1) expect(leftAfterSweeping()).toBe(0);
    expect(store.range('\0', '\0').kvs).toMatchObject([
      { createRevision: 2n, modRevision: revision + 1n, version: 4n },
      { createRevision: 2n, modRevision: 5n, version: 3n },
    ]);
  }
  store.put('b', 'w');
  store.compact(store.head.revision);
  leftAfterSweeping();
  expect(store.bytes).toBe('anewbw'.length);
  expect(store.state.members.all).toHaveLength(1);
});

test('a lease begins its time when the state is published, however long that took', () => {
  const id = begin();
  part(id, 0, [LEASE, key('a', { lease: 7n })]);
  for (let second = 0; second < 60; second++) store.advance(1_000);
  publish(id);
  for (let second = 0; second < 9; second++) store.advance(1_000);
  expect(store.all()).toEqual(['a=v']);
  store.advance(1_000);
  expect(store.all()).toEqual([]);
});

const put = (name: string, more: Partial<KeyValue> = {}): Event =>
  Event.create({ kv: key(name, more).value as KeyValue });
const deletion = (name: string): Event => Event.create({ type: Event_EventType.DELETE, kv: { key: utf8(name) } });

test('changes take the place of staged keys, and leave no row or byte of them behind', () => {
  const long = 'l'.repeat(5_000);
  const id = begin();
  part(id, 0, [key('a')], [put('b', { lease: 8n }), put(long, { lease: 9n }), put('c', { lease: 7n })]);
  const again = put('a', { value: utf8('new'), modRevision: 6n, version: 4n, lease: 7n });
  part(id, 1, [], [again, put('b', { modRevision: 6n }), deletion(long), deletion('c'), deletion('never')]);
  expect(store.all()).toEqual([]);
  part(id, 2, [LEASE]);
  publish(id, 3);
  expect(store.range('\0', '\0').kvs).toMatchObject([{ modRevision: 6n, version: 4n, lease: 7n }, { lease: 0n }]);
  expect([store.all(), store.bytes]).toEqual([['a=new', 'b=v'], 'anewbv'.length]);
  expect([store.rows.count(KIND.event), store.state.live.leases.keysOf(7n)]).toEqual([2, ['a']]);
  store.run({ $case: 'leaseRevoke', value: { ID: 7n } });
  expect(store.all()).toEqual(['b=v']);
});

test.each([6n, 8n, -1n])('a changed key whose lease %d never comes is not published', (lease) => {
  const id = begin();
  part(id, 0, [LEASE], [put('a', { lease: 7n }), put('b', { lease })]);
  expect(() => publish(id)).toThrow('a key without its lease');
  expect([store.all(), leftAfterSweeping()]).toEqual([[], 0]);
});

test('no step that arrives again undoes a later write', () => {
  const id = begin();
  part(id, 0, [key('a')]);
  const answer = publish(id);
  store.put('a', 'later');
  begin();
  expect(() => part(id, 0, [key('a')])).toThrow('this install has ended');
  expect(publish(id)).toEqual(answer);
  step(id, { $case: 'discard', value: {} });
  expect(store.all()).toEqual(['a=later']);
});

test('an install takes the place of one that was cut off, and has nothing of it', () => {
  const first = begin();
  part(first, 0, [key('a')]);
  const second = begin();
  expect(() => publish(first)).toThrow('another one has taken its place');
  part(second, 0, [key('b')]);
  publish(second);
  expect(store.all()).toEqual(['b=v']);
});

test.each<[string, (id: bigint) => unknown]>([
  ['a part of the install is missing', (id) => part(id, 2, [])],
  ['a part of the install is missing', (id) => publish(id, 2)],
  ['a key twice', (id) => part(id, 1, [key('a')])],
  ['key is not provided', (id) => part(id, 1, [key('')])],
  ['out of range', (id) => part(id, 1, [key('b', { version: 0n })])],
  ['out of range', (id) => part(id, 1, [key('b', { modRevision: 2n ** 53n })])],
  ['lease not found', (id) => part(id, 1, [key('b', { lease: 7n })])],
  ['lease already exists', (id) => part(id, 1, [LEASE, LEASE])],
  ['root user does not have root role', (id) => publish(id, 1, { revision: 5n, auth: true })],
])('a step that is refused (%s) ends its install, and changes nothing', (why, wrong) => {
  store.put('old', 'x');
  const id = begin();
  part(id, 0, [key('a')]);
  expect(() => wrong(id)).toThrow(why);
  expect(() => publish(id)).toThrow('this install has ended');
  expect([store.all(), store.head.revision, leftAfterSweeping()]).toEqual([['old=x'], 2, 0]);
});

describe('the first revision', () => {
  test('is above that of the source, even if no key has it', () => {
    const revision = 2n ** 50n;
    expect(publish(begin(), 0, { revision, auth: false }).revision).toBeGreaterThan(revision);
  });

  test('in a new store is above those of a lost one, which had the same state installed twice a minute ago', () => {
    install([key('a')]);
    now += 1_000;
    const seen = install([key('a')]).revision;
    store = new TestStore();
    now += 60_000;
    expect(install([key('a')]).revision).toBeGreaterThan(seen);
  });

  test.each([
    ['old', 4_459],
    ['just installed', firstRevisionAfter(1, NOW)],
  ])('of a state that is %s grows with the clock, faster than a store is written', (_, known) => {
    expect(firstRevisionAfter(known, NOW + 1_000) - firstRevisionAfter(known, NOW)).toBeGreaterThanOrEqual(100_000);
  });

  test('has a margin, and is exact, whatever the clock says', () => {
    const known = revisionOfTime(NOW);
    expect(firstRevisionAfter(known, 0)).toBe(known + SKIPPED_REVISIONS);
    expect(firstRevisionAfter(known, Date.UTC(9999, 0, 1))).toBe(LIMITS.firstRevisionMax);
    expect(firstRevisionAfter(LIMITS.firstRevisionMax, NOW)).toBeGreaterThan(LIMITS.firstRevisionMax + 1);
  });
});

test('a store that has restarted between two installs has the same rows as one that has not', () => {
  const [running, restarted] = [new TestStore(), new TestStore()];
  const begins = { step: { $case: 'begin', value: { replace: true } } };
  for (const request of [begins, { id: 1n, step: { $case: 'publish', value: { parts: 0 } } }, begins]) {
    restarted.restart();
    for (const each of [running, restarted]) each.run(requestOf('install', request).request);
    expect(restarted.rows.saved.equals(running.rows.saved)).toBe(true);
  }
});
