/** Goal: a watch has every event once, in order, or hears that it cannot. Method: watches over a store in memory, whose turns the test gives. */
import { describe, expect, jest, test } from '@jest/globals';
import type { Permit } from '#shared/base/budget.ts';
import { SynodError } from '#shared/base/errors.ts';
import { IntervalTree } from '../../../../services/learner/etcd/interval-tree.ts';
import { Watches } from '../../../../services/learner/etcd/watches.ts';
import type { Watcher } from '../../../../services/learner/etcd/watches.ts';
import { Damage } from '#shared/replica/damage.ts';
import { boundsOf, isWithin } from '#shared/kv/bounds.ts';
import type { Bounds } from '#shared/kv/bounds.ts';
import { Prng } from '../../../support/prng.ts';
import { budgetOf } from '../../../support/budget.ts';
import { stepping } from '../../../support/stepping.ts';
import { TestStore, text, utf8 } from '../../../support/store.ts';

class World {
  store = new TestStore();
  readonly #turns: (() => void)[] = [];
  readonly answers = budgetOf();
  readonly watches = new Watches({
    name: '',
    answers: this.answers,
    scheduler: stepping(this.#turns),
    view: (read) => read(this.store.state),
  });

  /** Lets everything happen that was deferred, or at most `turns` turns of it. */
  settle(turns = Infinity): void {
    for (let turn = 0; turn < turns && this.#turns.length > 0; turn++) this.#turns.shift()?.();
  }

  put(value: string): void {
    this.store.put('a', value);
    this.watches.advance();
  }

  /** What it hears: revisions, and how it ends. */
  watch(from = 0, more: Partial<Watcher> = {}): { readonly heard: unknown[]; readonly watcher: Watcher } {
    const heard: unknown[] = [];
    const watcher: Watcher = {
      bounds: boundsOf(utf8('a'), new Uint8Array(0)),
      wants: () => true,
      hasRoom: () => true,
      take: (events) => heard.push(...events.map(({ revision }) => revision)),
      compacted: (revision) => heard.push(`compacted at ${revision}`),
      stopped: () => heard.push('stopped'),
      ...more,
    };
    this.watches.add(watcher, from);
    return { heard, watcher };
  }
}

test('a watch from now that begins within a command hears nothing from before the revision in its header', () => {
  const world = new World();
  const earlier = world.watch();
  // The command has published its first request, and watches hear of that only at its end.
  world.store.put('a', '1');
  const { heard, watcher } = world.watch();
  expect(world.watches.syncedAt(watcher)).toBeUndefined();
  world.put('2');
  expect([earlier.heard, heard, world.watches.syncedAt(watcher)]).toEqual([[2, 3], [3], 3]);
});

test('a watch gets nothing while the memory for answers is full, and everything afterwards (R14)', () => {
  const world = new World();
  const { heard } = world.watch();
  const unsent = world.answers.force(world.answers.max);
  for (const value of ['1', '2']) world.put(value);
  world.settle();
  expect(heard).toEqual([]);
  unsent.release();
  world.settle();
  expect([heard, world.answers.used]).toEqual([[2, 3], 0]);
});

test.each([
  ['a large value', ['a'], false],
  ['a revision in parts', ['a', 'b', 'c'], true],
])('%s goes to many watches only as the memory for answers allows (R14)', (_, keys, isDeleted) => {
  const world = new World();
  const { answers } = world;
  answers.force(answers.max - 5_000_000);
  const unsent: Permit[] = [];
  const fill = (): void => keys.forEach((key) => world.store.put(key, 'x'.repeat(1_500_000)));
  if (isDeleted) fill();
  const all = Array.from({ length: 50 }, () => {
    const state = { events: 0, hasRoom: true };
    const take: Watcher['take'] = ({ length }) => {
      unsent.push(answers.force(length * 1_500_000));
      [state.events, state.hasRoom] = [state.events + length, false];
    };
    const bounds = boundsOf(utf8('a'), utf8('e'));
    return { state, ...world.watch(0, { bounds, readsPrevious: true, take, hasRoom: () => state.hasRoom }) };
  });
  if (isDeleted) world.store.delete('a', 'e');
  else fill();
  world.watches.advance();
  for (world.settle(); unsent.length > 0; world.settle()) {
    expect(answers.used - answers.max).toBeLessThan(5_000_000);
    for (const permit of unsent.splice(0)) permit.release();
    for (const { state, watcher } of all) {
      state.hasRoom = true;
      world.watches.resume(watcher);
    }
  }
  expect(all.map(({ state }) => state.events)).toEqual(Array(50).fill(keys.length));
});

describe('a watch that reads replaced values', () => {
  const [LARGE, wishes] = ['x'.repeat(1_500_000), { readsPrevious: true }];

  test('gets a few megabytes at a time, and moves on to just before the first event that is left', () => {
    const world = new World();
    for (const key of ['a', 'c', 'd']) world.store.put(key, LARGE);
    for (const key of ['a', 'c', 'x', 'd']) world.store.put(key, '');
    const covered: number[] = [];
    const bounds = boundsOf(utf8('a'), utf8('e'));
    world.watch(5, { ...wishes, bounds, take: (_, revision) => covered.push(revision) });
    world.settle();
    expect(covered).toEqual([7, 8]);
  });

  test('gets one revision that has replaced more in parts', () => {
    const world = new World();
    for (const key of ['a', 'b', 'c']) world.store.put(key, LARGE);
    const parts: unknown[] = [];
    const bounds = boundsOf(utf8('a'), utf8('e'));
    world.watch(0, {
      ...wishes,
      bounds,
      take: (events, revision, _, isPart) => parts.push([events.length, revision, isPart]),
    });
    world.store.delete('a', 'e');
    world.watches.advance();
    world.settle();
    expect(parts).toEqual([
      [1, 5, true],
      [1, 5, true],
      [1, 5, true],
      [0, 5, false],
    ]);
  });
});

test('a watch whose caller reads too slowly falls behind, and has everything later', () => {
  const world = new World();
  let hasRoom = true;
  const { heard, watcher } = world.watch(0, { hasRoom: () => hasRoom });
  world.put('1');
  hasRoom = false;
  for (let i = 0; i < 5; i++) world.put('2');
  world.settle();
  expect([heard, world.watches.behind]).toEqual([[2], 1]);
  hasRoom = true;
  world.watches.resume(watcher);
  world.put('3');
  world.settle();
  expect([heard, world.watches.behind]).toEqual([[2, 3, 4, 5, 6, 7, 8], 0]);
});

test('nobody hears of progress while a change has reached only some watches', () => {
  const world = new World();
  let hasRoom = false;
  const full = world.watch(0, { hasRoom: () => hasRoom });
  world.put('1');
  hasRoom = true;
  // A write to one stream can drain another one of its connection.
  const take = (): void => {
    world.watches.resume(full.watcher);
    world.settle();
  };
  world.watch(0, { take });
  const { heard, watcher } = world.watch();
  world.watches.listen(() => heard.push(`progress ${world.watches.syncedAt(watcher)}`));
  world.put('2');
  world.settle();
  expect([heard[0], heard.at(-1), full.heard]).toEqual([3, 'progress 3', [2, 3]]);
});

test('a watch that begins later has everything from there', () => {
  const world = new World();
  const { heard } = world.watch(5);
  for (let i = 0; i < 5; i++) world.put('1');
  expect([heard, world.watches.behind]).toEqual([[5, 6], 0]);
});

test('a large event goes to a few watches in a turn, and to all of them in the end', () => {
  const world = new World();
  const all = Array.from({ length: 20 }, () => world.watch().heard);
  const served = (): number => all.filter((heard) => heard.length === 1).length;
  world.put('x'.repeat(1_000_000));
  expect(served()).toBe(17);
  world.settle();
  expect(served()).toBe(20);
});

test('a deletion of many keys is not compared with each watch, key by key', () => {
  const world = new World();
  const keys = Array.from({ length: 1_100 }, (_, i) => `k${i}`);
  for (const key of keys) world.store.put(key, '1');
  let looked = 0;
  const heard: string[][] = [];
  for (const [at, end] of [...keys.slice(0, 98).entries(), [98, 'k2'], [99, 'l']] as const) {
    const bounds = at < 98 ? boundsOf(utf8(end), new Uint8Array(0)) : boundsOf(utf8('k1'), utf8(end));
    const all: string[] = [];
    heard.push(all);
    const take: Watcher['take'] = (events) => all.push(...events.map(({ key }) => text(key)));
    world.watch(0, { take, bounds });
    const watched = {
      get from() {
        looked++;
        return bounds.from;
      },
      below: bounds.below,
    };
    world.watch(0, { take: () => undefined, bounds: watched });
  }
  world.store.delete('k', 'l');
  world.watches.advance();
  world.settle();
  const inOrder = [...keys].sort();
  expect(heard.slice(0, 98)).toEqual(keys.slice(0, 98).map((key) => [key]));
  expect(heard.slice(98)).toEqual([
    inOrder.filter((key) => key.startsWith('k1')),
    inOrder.filter((key) => key >= 'k1'),
  ]);
  expect(looked).toBeLessThan(1_000);
});

test('a copy that takes the place of the log, and lacks what was compacted, ends the watch', () => {
  const world = new World();
  const { heard } = world.watch();
  world.put('1');
  const copied = new TestStore();
  for (let i = 0; i < 9; i++) copied.put('a', String(i));
  copied.run({ $case: 'compaction', value: { revision: 8n, physical: false } });
  copied.sweepAll();
  world.store = copied;
  world.watches.advance();
  world.settle();
  expect(heard).toEqual([2, 'compacted at 8']);
  // The control: one that has missed nothing goes on.
  expect(world.watch(9).heard).toEqual([]);
  world.settle();
  expect(world.watches.length).toBe(1);
});

/** Calls back for every row that a range of the store yields from now on. */
function onRowRead({ store: { rows } }: World, listener: () => void): void {
  const range = rows.range.bind(rows);
  rows.range = function* (from, below) {
    for (const row of range(from, below)) {
      listener();
      yield row;
    }
  };
}

test('what one reads to catch up serves all, wherever they begin', () => {
  const world = new World();
  for (let i = 0; i < 3_000; i++) world.store.put('a', '');
  let reads = 0;
  onRowRead(world, () => reads++);
  const starts = Array.from({ length: 100 }, (_, i) => 2 + ((i * 7) % 50));
  const others = { bounds: boundsOf(utf8('b'), new Uint8Array(0)) };
  const all = starts.map((from, i) => ({ from, heard: world.watch(from, i % 20 > 0 ? others : {}).heard }));
  world.settle();
  for (const [i, { from, heard }] of all.entries())
    expect([heard[0], heard.length]).toEqual(i % 20 > 0 ? [undefined, 0] : [from, 3_002 - from]);
  expect(world.watches.behind).toBe(0);
  // Each for itself would read 300,000.
  expect(reads).toBeLessThan(60_000);
});

test('one that begins after the log could not be read gets nothing from before', () => {
  const world = new World();
  const before = world.watch();
  world.watches.stop();
  for (let i = 0; i < 5; i++) world.store.put('a', '');
  const { heard } = world.watch();
  world.put('new');
  world.settle();
  expect([before.heard, heard]).toEqual([['stopped'], [7]]);
});

test('damage that one finds in an earlier value reaches the store, which stops the log', () => {
  const { store } = new World();
  const found: unknown[] = [];
  const watches = new Watches({
    name: '',
    answers: budgetOf(),
    scheduler: stepping([]),
    view: (read) => {
      try {
        return read(store.state);
      } catch (error) {
        found.push(error);
        throw new SynodError('UNAVAILABLE', 'the log is stopped');
      }
    },
  });
  const damage = new Damage('a', 'has a row that changed');
  const stopped = jest.fn();
  const take = (): never => {
    throw damage;
  };
  watches.add({ ...new World().watch().watcher, take, stopped }, 0);
  store.put('a', '');
  watches.advance();
  expect([found, stopped.mock.calls]).toEqual([[damage], [[expect.objectContaining({ code: 'UNAVAILABLE' })]]]);
});

test('one that fails, and one that ends itself, disturb no other', () => {
  const world = new World();
  const failing = world.watch(0, {
    take: () => {
      throw new Error('a fault of ours');
    },
  });
  const ending = world.watch(0, {
    take: () => {
      world.watches.delete(ending.watcher);
    },
  });
  const healthy = world.watch();
  world.put('1');
  world.put('2');
  world.settle();
  expect([failing.heard, healthy.heard]).toEqual([['stopped'], [2, 3]]);
  expect([world.watches.length, world.watches.behind]).toEqual([1, 0]);
});

test.each([1, 1_500])('any number of watches stay up to date while other keys change, %i at a time', (puts) => {
  const world = new World();
  let hasRoom = false;
  const touched = world.watch(0, { hasRoom: () => hasRoom });
  const bounds = boundsOf(utf8('b'), new Uint8Array(0));
  const { heard, watcher } = world.watch(0, { bounds });
  for (let i = 0; i < 4_000; i++) world.watches.add({ ...watcher }, 0);
  for (let turn = 0; turn < 2; turn++) {
    for (let i = 0; i < puts; i++) world.store.put('a', '');
    world.watches.advance();
  }
  const { revision } = world.store.head;
  expect(world.watches.syncedAt(watcher)).toBe(revision);
  expect(world.watches.behind).toBe(1);
  world.store.run({ $case: 'compaction', value: { revision: BigInt(revision), physical: false } });
  world.store.put('b', '');
  world.watches.advance();
  hasRoom = true;
  world.watches.resume(touched.watcher);
  world.settle();
  expect(heard).toEqual(Array(4_001).fill(revision + 1));
  // The control: one that did miss an event hears so.
  expect(touched.heard).toEqual([`compacted at ${revision}`]);
});

describe('a large deletion', () => {
  const bounds = boundsOf(utf8('k'), utf8('l'));

  function filled(): World {
    const world = new World();
    for (let i = 0; i < 1_200; i++) world.store.put(`k${i}`, '');
    return world;
  }

  test('comes in parts, to one watch after the other, and holds up no watch that has little or nothing of it', () => {
    const world = filled();
    const taken: string[] = [];
    const watch = (name: string, wished = bounds): Watcher =>
      world.watch(0, {
        bounds: wished,
        take: (events, _revision, _state, isPart) => taken.push(`${name} ${events.length}${isPart ? '…' : ''}`),
      }).watcher;
    for (const name of ['first', 'second']) watch(name);
    watch('narrow', boundsOf(utf8('k7'), utf8('')));
    const other = watch('other', boundsOf(utf8('a'), utf8('b')));
    world.store.delete('k', 'l');
    world.watches.advance();
    expect(world.watches.syncedAt(other)).toBe(1_202);
    world.settle();
    expect(taken.filter((each) => each !== 'narrow 1').join()).toBe('first 1020…,first 180,second 1020…,second 180');
    expect(taken.slice(0, 3)).toContain('narrow 1');
    expect(world.watches.behind).toBe(0);
  });

  test('goes to the next watch if the one that has a part of it leaves, and not to one that has no room', () => {
    const world = filled();
    let hasRoom = true;
    const [first, full, last] = [{}, { hasRoom: () => hasRoom }, {}].map((more) => world.watch(0, { bounds, ...more }));
    world.store.delete('k', 'l');
    world.watches.advance();
    while (first!.heard.length === 0) world.settle(1);
    const had = first!.heard.length;
    world.watches.delete(first!.watcher);
    hasRoom = false;
    world.settle();
    expect([first, full, last].map((each) => each!.heard.length)).toEqual([had, 0, 1_200]);
    expect(had).toBe(1_020);
    hasRoom = true;
    world.watches.resume(full!.watcher);
    world.settle();
    expect(full!.heard).toHaveLength(1_200);
  });

  test('ends the watches that have not had all of it when it is compacted', () => {
    const world = filled();
    const all = [0, 1].map(() => world.watch(0, { bounds }).heard);
    world.store.delete('k', 'l');
    world.put('');
    world.settle(1);
    world.store.run({ $case: 'compaction', value: { revision: 1_203n, physical: false } });
    world.settle();
    expect(all.map((heard) => heard.at(-1))).toEqual(['compacted at 1203', 'compacted at 1203']);
  });
});

test('a change does not look at watches of other keys, and they go on from it when they fall behind', () => {
  const world = new World();
  let looked = 0;
  let hasRoom = false;
  const { heard, watcher } = world.watch(0, { bounds: boundsOf(utf8('b'), new Uint8Array(0)), hasRoom: () => hasRoom });
  for (let i = 0; i < 500; i++) {
    const bounds = boundsOf(utf8(`k${i}`), utf8('l'));
    const idle = { ...watcher };
    world.watches.add(Object.defineProperty(idle, 'bounds', { get: () => (looked++, bounds) }), 0);
  }
  looked = 0;
  for (let i = 0; i < 3; i++) world.put('');
  expect(looked).toBe(0);
  world.store.run({ $case: 'compaction', value: { revision: 4n, physical: false } });
  world.store.put('b', '');
  world.watches.advance();
  hasRoom = true;
  world.watches.resume(watcher);
  world.settle();
  expect(heard).toEqual([5]);
  // The control: a change of their keys does.
  world.store.put('kz', '');
  world.watches.advance();
  expect(looked).toBeGreaterThanOrEqual(500);
});

test('the search by bounds finds what a look at each would find, in the same order', () => {
  const prng = new Prng(1);
  const index = new IntervalTree<Bounds>((bounds) => bounds);
  const all: Bounds[] = [];
  for (let step = 0; step < 2_000; step++) {
    if (prng.below(10) < (step < 1_000 ? 7 : 3)) {
      const from = prng.below(60);
      const bounds = {
        from: Uint8Array.of(from),
        below: prng.below(30) === 0 ? undefined : Uint8Array.of(from + prng.below(6)),
      };
      all.push(bounds);
      index.add(bounds);
    } else for (const gone of all.splice(prng.below(all.length + 1), 1)) index.delete(gone);
    const keys = Array.from({ length: prng.below(4) }, () => Uint8Array.of(prng.below(70)));
    const expected = all.filter((bounds) => keys.some((key) => isWithin(bounds, key)));
    const found = index.containing(keys);
    expect(found.length === expected.length && found.every((each, at) => each === expected[at])).toBe(true);
  }
});

test('an item comes and goes without a look at the bytes of the bounds of others', () => {
  let looks = 0;
  const counted = (last: number): Uint8Array =>
    new Proxy(new Uint8Array(1_000).fill(last, 999), {
      get: (bytes, name): unknown => {
        looks++;
        return Reflect.get(bytes, name);
      },
    });
  const index = new IntervalTree<Bounds>((bounds) => bounds);
  for (let last = 0; last < 30; last++) index.add({ from: counted(last), below: counted(last + 1) });
  const short = { from: Uint8Array.of(), below: Uint8Array.of(0) };
  looks = 0;
  index.add(short);
  index.delete(short);
  expect(looks).toBe(0);
  // The control: a search does look at them.
  expect(index.containing([new Uint8Array(1_000)])).toHaveLength(1);
  expect(looks).toBeGreaterThan(0);
});
