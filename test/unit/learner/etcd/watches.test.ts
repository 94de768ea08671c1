/** Goal: a watch has every event once, in order, or hears that it cannot. Method: watches over a store in memory, whose turns the test gives. */
import { describe, expect, jest, test } from '@jest/globals';
import { SynodError } from '../../../../shared/base/errors.ts';
import { ByBounds } from '../../../../services/learner/etcd/by-bounds.ts';
import { ByWishes } from '../../../../services/learner/etcd/by-wishes.ts';
import { CommonWatches, Watches } from '../../../../services/learner/etcd/watches.ts';
import type { Watcher } from '../../../../services/learner/etcd/watches.ts';
import { Damage } from '../../../../shared/replica/damage.ts';
import { boundsOf, eventAt, isWithin } from '../../../../shared/kv/reading.ts';
import type { Bounds } from '../../../../shared/kv/reading.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { Prng } from '../../../support/prng.ts';
import { TestStore, text, utf8 } from '../../../support/store.ts';

class World {
  store = new TestStore();
  readonly #turns: (() => void)[] = [];
  readonly watches = new Watches({
    soon: (callback) => this.#turns.push(callback),
    view: (read) => read(this.store.rows),
  });

  /** Lets everything happen that was put off, or so many turns of it. */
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

describe('a watch that reads replaced values', () => {
  const [LARGE, wishes] = ['x'.repeat(600_000), { previousBytesMax: 10_000_000 }];

  test('gets all that it can take at once while it is up to date, and 1 MiB at a time while it is behind', () => {
    const world = new World();
    world.put(LARGE);
    const live = world.watch(0, wishes);
    for (let i = 0; i < 3; i++) world.store.put('a', LARGE);
    world.watches.advance();
    const late = world.watch(3, wishes);
    world.settle(1);
    expect([live.heard, late.heard]).toEqual([[3, 4, 5], [3]]);
    world.settle();
    expect(late.heard).toEqual([3, 4, 5]);
  });

  test('moves on to just before the first event that is left, so that a compaction below that does not end it', () => {
    const world = new World();
    for (const key of ['a', 'a', 'b', 'b', 'a']) world.store.put(key, LARGE);
    const covered: number[] = [];
    world.watch(3, { ...wishes, take: (_, revision) => covered.push(revision) });
    world.settle();
    expect(covered).toEqual([5, 6]);
  });

  test('is charged for a value that is looked at and left for later', () => {
    const world = new World();
    for (const value of ['small', LARGE + LARGE, 'small']) world.put(value);
    const all = Array.from({ length: 100 }, () => world.watch(2, { ...wishes, wants: ({ version }) => version !== 2 }));
    world.settle(1);
    expect(all.filter(({ heard }) => heard.length > 0)).toHaveLength(7);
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

test('a watch that begins later is not looked for until then, and has everything from there', () => {
  const world = new World();
  const { heard } = world.watch(5);
  const wanting = jest.spyOn(ByWishes.prototype, 'wanting');
  for (let i = 0; i < 5; i++) world.put('1');
  const found = wanting.mock.results.map(({ value }) => (value as unknown[]).length);
  wanting.mockRestore();
  expect([found, heard, world.watches.behind]).toEqual([[0, 0, 0, 1, 1], [5, 6], 0]);
});

test('a watch that is behind has its turn soon, however many watches of another caller are behind', () => {
  const heardSoon = (caller: string): number => {
    const world = new World();
    for (let i = 0; i < 1_000; i++) world.put('1');
    for (let i = 0; i < 3_000; i++) world.watch(2 + (i % 4) * 200, { caller: 'greedy', wants: () => false });
    const { heard } = world.watch(952, { caller });
    world.settle(2);
    return heard.length;
  };
  expect(heardSoon('modest')).toBe(50);
  // The control: among the watches of one caller, it waits for those that came first.
  expect(heardSoon('greedy')).toBe(0);
});

test('a large event goes to a few watches in a turn, and to all of them in the end', () => {
  const world = new World();
  const all = Array.from({ length: 20 }, () => world.watch().heard);
  const served = (): number => all.filter((heard) => heard.length === 1).length;
  world.put('x'.repeat(1_000_000));
  expect(served()).toBe(9);
  world.settle();
  expect(served()).toBe(20);
});

test('so does a small event to watches that read the large value before it', () => {
  const world = new World();
  world.put('x'.repeat(1_000_000));
  const before: unknown[] = [];
  for (let i = 0; i < 20; i++)
    world.watch(0, { take: ([event], _, rows) => before.push(eventAt(rows, event!.before)?.size) });
  world.put('');
  expect(before).toHaveLength(9);
  world.settle();
  expect(before).toEqual(Array(20).fill(1_000_000));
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
  copied.run({ $case: 'sweep', value: { events: 100 } });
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
    soon: () => undefined,
    view: (read) => {
      try {
        return read(store.rows);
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
  expect([found, stopped.mock.calls]).toEqual([[damage], [[]]]);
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
  const sound = world.watch();
  world.put('1');
  world.put('2');
  world.settle();
  expect([failing.heard, sound.heard]).toEqual([['stopped'], [2, 3]]);
  expect([world.watches.length, world.watches.behind]).toEqual([1, 0]);
});

/** The most calls of `count` in one turn, after one revision has deleted so many keys under 3,000 watches. */
function mostInOneTurn(keys: number, watcher: (count: () => void) => Partial<Watcher>, prefix = 'k'): number {
  const world = new World();
  for (let i = 0; i < keys; i++) world.store.put(`${prefix}${i}`, '');
  let counted = 0;
  const more = watcher(() => counted++);
  // All keys but the first.
  const bounds = boundsOf(utf8(`${prefix}1`), utf8('l'));
  for (let i = 0; i < 3_000; i++) world.watch(0, { bounds, ...more });
  world.store.delete('k', 'l');
  world.watches.advance();
  let most = counted;
  for (let turn = 0; turn < 3_000 && world.watches.behind > 0; turn++) {
    counted = 0;
    world.settle(1);
    most = Math.max(most, counted);
  }
  return most;
}

/** It is looked at for every change in its range, like one that wants some of the events, and takes none. */
const filtered = (count: () => void): Partial<Watcher> => ({ wants: (event) => !('key' in event) || (count(), false) });

test('watches that want none of many events, or have no room for them, take turns too', () => {
  const full = (count: () => void): Partial<Watcher> => ({
    wants: (event) => !('key' in event) || (count(), true),
    hasRoom: () => false,
  });
  expect(mostInOneTurn(500, filtered)).toBeLessThan(500_000);
  expect(mostInOneTurn(500, full)).toBeLessThan(500_000);
  // The control: with one event for them, all are served at once.
  expect(mostInOneTurn(2, filtered)).toBe(3_000);
});

test('watches with long keys count for more, and 2,000 ordinary ones get an event in one turn', () => {
  expect(mostInOneTurn(20, filtered, 'k'.repeat(1_800))).toBeLessThan(19 * 1_000);
  expect(mostInOneTurn(2, (count) => ({ take: count }))).toBe(2_000);
});

test('a turn does not look at all watches that are behind', () => {
  const world = new World();
  for (let i = 0; i < 100; i++) world.put('');
  let looked = 0;
  const { watcher } = world.watch(2);
  for (let i = 0; i < 5_000; i++)
    world.watches.add(Object.defineProperty({ ...watcher }, 'caller', { get: () => (looked++, '') }), 2);
  looked = 0;
  world.settle(1);
  expect(looked).toBeLessThan(1_000);
  world.settle();
  expect(world.watches.behind).toBe(0);
});

test.each([1, 1_500])('any number of watches stay up to date while other keys change, %i at a time', (puts) => {
  const world = new World();
  // These use up each turn.
  for (let i = 0; i < 2_001; i++) world.watch();
  const touched = world.watch();
  const bounds = boundsOf(utf8('b'), new Uint8Array(0));
  const { heard, watcher } = world.watch(0, { bounds });
  for (let i = 0; i < 40_000; i++) world.watches.add({ ...watcher }, 0);
  for (let turn = 0; turn < 2; turn++) {
    for (let i = 0; i < puts; i++) world.store.put('a', '');
    world.watches.advance();
  }
  const { revision } = world.store.head;
  expect(world.watches.syncedAt(watcher)).toBe(revision);
  expect(world.watches.behind).toBeLessThanOrEqual(2_002);
  world.store.run({ $case: 'compaction', value: { revision: BigInt(revision), physical: false } });
  world.store.put('b', '');
  world.watches.advance();
  world.settle();
  expect(heard).toEqual(Array(40_001).fill(revision + 1));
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
        take: (events, _revision, _rows, isPart) => taken.push(`${name} ${events.length}${isPart ? '…' : ''}`),
      }).watcher;
    for (const name of ['first', 'second']) watch(name);
    watch('narrow', boundsOf(utf8('k7'), utf8('')));
    const other = watch('other', boundsOf(utf8('a'), utf8('b')));
    world.store.delete('k', 'l');
    world.watches.advance();
    expect(world.watches.syncedAt(other)).toBe(1_202);
    world.settle();
    expect(taken.join()).toBe('first 500…,first 500…,narrow 1,first 200,second 500…,second 500…,second 200');
    expect(world.watches.behind).toBe(0);
  });

  test('goes to the next watch if the one that has a part of it leaves, and not to one that has no room', () => {
    const world = filled();
    let hasRoom = true;
    const [first, full, last] = [{}, { hasRoom: () => hasRoom }, {}].map((more) => world.watch(0, { bounds, ...more }));
    world.store.delete('k', 'l');
    world.watches.advance();
    world.settle(3);
    const had = first!.heard.length;
    world.watches.delete(first!.watcher);
    hasRoom = false;
    world.settle();
    expect([first, full, last].map((each) => each!.heard.length)).toEqual([had, 0, 1_200]);
    expect(had).toBeLessThan(1_200);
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

test('the watches of many stores catch up one store a turn (R14)', () => {
  const world = new World();
  for (let i = 0; i < 1_500; i++) world.store.put(`k${i}`, '');
  const turns: (() => void)[] = [];
  const soon = (callback: () => void): void => void turns.push(callback);
  const common = new CommonWatches(soon);
  const taken: number[] = [];
  const watcher = { ...new World().watch().watcher, bounds: boundsOf(utf8('k'), utf8('l')) };
  for (let store = 0; store < 5; store++) {
    const watches = new Watches({ soon, view: (read) => read(world.store.rows), common });
    watches.add({ ...watcher, take: () => taken.push(store) }, 2);
  }
  while (turns.length > 0) {
    expect(turns).toHaveLength(1);
    turns.shift()!();
  }
  expect(taken.join('')).toBe('0123401234');
});

test.each([
  ['watches that are behind rest for as long as their turn took beyond 50 ms', 250, 200],
  ['they rest for a second at most', 9_000, 1_000],
  ['control: after a short turn they go on in the next', 50, 0],
])('%s', (_, takesMs, restsMs) => {
  const world = new World();
  world.store.put('a', 'x'.repeat(9_000_000));
  const clock = new ManualClock();
  const turns: (() => void)[] = [];
  const soon = (callback: () => void): void => void turns.push(callback);
  const watches = new Watches({ soon, view: (read) => read(world.store.rows), common: new CommonWatches(soon, clock) });
  const began: number[] = [];
  const take = (): void => {
    began.push(clock.now());
    clock.advance(takesMs);
  };
  for (let i = 0; i < 2; i++) watches.add({ ...new World().watch().watcher, take }, 2);
  for (let ms = 0; began.length < 2 && ms < 2_000; ms++)
    if (turns.length > 0) turns.shift()!();
    else clock.advance(1);
  expect(began).toEqual([0, takesMs + restsMs]);
});

test.each([
  ['after a long turn, callers whose last turn was short share as much time', true, 200, 'stLststLststL'],
  ['so they do at another store, where one that has had no turn still gets its own', false, 200, 'sLsssstLststs'],
  ['control: otherwise, all callers alternate', true, 50, 'stLstLstLstst'],
])('%s', (_, isSameStore, longMs, expected) => {
  const world = new World();
  world.store.put('b', 'x'.repeat(9_000_000));
  for (let i = 0; i < 18_000; i++) world.store.put('a', '');
  const clock = new ManualClock();
  const turns: (() => void)[] = [];
  const soon = (callback: () => void): void => void turns.push(callback);
  const common = new CommonWatches(soon, clock);
  const store = (): Watches => new Watches({ soon, view: (read) => read(world.store.rows), common });
  const [watches, taken] = [store(), [] as string[]];
  const watcherOf = (caller: string, key: string, ms: number): Watcher => {
    const take = (): void => {
      taken.push(caller);
      clock.advance(ms);
    };
    const bounds = boundsOf(utf8(key), new Uint8Array(0));
    return { ...new World().watch().watcher, caller, bounds, take };
  };
  const other = isSameStore ? watches : store();
  other.add(watcherOf('s', 'a', 50), 3);
  other.add(watcherOf('t', 'a', 50), 12_000);
  for (let i = 0; i < 3; i++) watches.add(watcherOf('L', 'b', longMs), 2);
  for (let ms = 0; ms < 2_000; ms++)
    if (turns.length > 0) turns.shift()!();
    else clock.advance(1);
  expect(taken.slice(0, 13).join('')).toBe(expected);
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

test('a change does not look at watches whose filters leave it out, and they stay up to date', () => {
  const world = new World();
  let looked = 0;
  const watching = (isWanted: (version: number) => boolean) =>
    world.watch(0, { wants: ({ version }) => (looked++, isWanted(version)) });
  const [deletions, nothing] = [watching((version) => version === 0), watching(() => false)];
  looked = 0;
  for (let i = 0; i < 3; i++) world.put('');
  expect([looked, world.watches.syncedAt(deletions.watcher), world.watches.syncedAt(nothing.watcher)]).toEqual([
    0, 4, 4,
  ]);
  const puts = watching((version) => version > 0);
  looked = 0;
  world.store.delete('a', 'b');
  world.watches.advance();
  expect(looked).toBe(1);
  world.put('');
  expect([deletions.heard, puts.heard, nothing.heard, world.watches.behind]).toEqual([[5], [6], [], 0]);
});

test('the search by bounds finds what a look at each would find, in the same order', () => {
  const prng = new Prng(1);
  const index = new ByBounds<Bounds>((bounds) => bounds);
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
  const index = new ByBounds<Bounds>((bounds) => bounds);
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

test('the bounds of a watch are not looked at in a turn that has no time for it', () => {
  const world = new World();
  let looks = 0;
  const from = new Proxy(utf8('a'), {
    get: (bytes, name): unknown => {
      looks++;
      return Reflect.get(bytes, name);
    },
  });
  for (let i = 0; i < 2_000; i++) world.watch();
  const { heard } = world.watch(0, { bounds: { from, below: utf8('a\0') } });
  looks = 0;
  world.put('1');
  expect([looks, heard]).toEqual([0, []]);
  world.settle();
  expect([looks > 0, heard]).toEqual([true, [2]]);
});
