/**
 * Goal: the rows of a state machine are a function of its log, whatever learner, batches, restarts and copies; and trouble in one machine
 * is that of its log alone. Method: named counters over a store in memory, and a machine that fails on purpose.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { KINDS } from '#shared/replica/keys.ts';
import { Rows } from '#shared/replica/rows.ts';
import { Batch } from '#shared/base/batch.ts';
import { Prng } from '../../support/prng.ts';
import { counters } from '#shared/machine/counters.ts';
import type { CounterCommand, CounterQuestion, CounterResult } from '#shared/machine/counters.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import type { Entry } from '#shared/machine/entry.ts';
import { MACHINE_LOG_PREFIX, RETENTION_LOG, STORES_LOG } from '#shared/machine/machines.ts';
import { retention } from '#shared/machine/retention.ts';
import { stores } from '#shared/machine/stores.ts';
import { lastUsed } from '../../../services/learner/serve/machines.ts';
import { Sessions } from '#shared/machine/sessions.ts';
import { atOnce } from '#shared/kv/steps.ts';
import { endedError } from '#shared/replica/damage.ts';
import { storeLog } from '#shared/kv/log.ts';
import { KEY_BYTES_MAX } from '#shared/machine/state-machine.ts';
import type { StateMachine } from '#shared/machine/state-machine.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { ChosenBatch } from '#shared/replica/types.ts';
import { applyAll, MemoryDisk, openMemoryReplica } from '../../../services/local/embedded/memory-replica.ts';
import { BALLOT, IDENTITY, batchesOf, clientOf, open, someLog, copyOf, takeCopy } from './support.ts';
import { onEvent, onResult } from '../../support/replica.ts';

const MACHINE_KEY = 6;

const failing: StateMachine = {
  check: (command) => command,
  apply(_command, rows) {
    rows.set(Buffer.from('half'), Buffer.from('done'));
    throw new Error('a fault of ours');
  },
  read: (_question, rows) => Buffer.from(String([...rows.range(Buffer.alloc(0))].length)),
};

function openWith(disk: MemoryDisk, pause = 100): Promise<Replica> {
  const machineOf = (log: string): StateMachine | undefined =>
    log.startsWith('counters') ? counters(pause) : log === 'failing' ? failing : undefined;
  return openMemoryReplica(disk, { identity: IDENTITY, machineOf, saveSlots: 100 });
}

/** A log of one client that sends these commands. */
function logOf(commands: readonly CounterCommand[]): Entry[] {
  const entry = (command: CounterCommand, i: number): Entry => ({
    kind: 'command',
    client: clientOf(1),
    session: 0,
    sequence: i + 1,
    acknowledged: i,
    payload: Buffer.from(JSON.stringify(command)),
  });
  return [open(1), ...commands.map(entry)];
}

const add = (name: string, by = 1): CounterCommand => ({ add: name, by });

function ask(store: Replica, question: CounterQuestion, log = 'counters'): unknown {
  return JSON.parse(Buffer.from(store.ask(log, Buffer.from(JSON.stringify(question)))).toString());
}

const everything = (store: Replica, log?: string): unknown => ask(store, { list: '' }, log);

function someCommands(count: number): CounterCommand[] {
  const prng = new Prng(3);
  return Array.from({ length: count }, () => {
    const name = `${prng.pick(['a', 'b'])}.${prng.below(30)}`;
    return prng.chance(0.03) ? { clear: prng.pick(['a', 'b.1']) } : add(name, prng.below(9) - 4);
  });
}

describe('a log with a state machine', () => {
  test('has the same rows and digests wherever batches were cut, and after restarts', async () => {
    const disk = new MemoryDisk();
    const entries = logOf(someCommands(900));
    let store = await openWith(disk);
    await applyAll(
      store,
      batchesOf('counters', entries, () => 901),
    );
    const prng = new Prng(5);
    for (const batch of batchesOf('counters-2', entries, () => 1 + prng.below(90))) {
      await applyAll(store, [batch]);
      if (!prng.chance(0.3)) continue;
      await store.close();
      store = await openWith(disk);
    }
    expect(everything(store, 'counters-2')).toEqual(everything(store));
    for (const slot of [256, 768, 901])
      expect(store.digestAt('counters-2', slot)).toEqual(store.digestAt('counters', slot));
  });

  test('negative control: its digest is another one when a single row differs', async () => {
    const store = await openWith(new MemoryDisk());
    const entries = logOf([add('a'), add('b')]);
    await applyAll(store, [...batchesOf('counters', entries, () => 9), ...batchesOf('counters-2', entries, () => 9)]);
    expect(store.digestAt('counters-2', 3)).toEqual(store.digestAt('counters', 3));
    const disk = new MemoryDisk();
    const other = await openWith(disk);
    await applyAll(
      other,
      batchesOf('counters', entries, () => 9),
    );
    await other.close();
    const plain = await openMemoryReplica(disk, { identity: IDENTITY });
    expect(plain.digestAt('counters', 3)).not.toEqual(store.digestAt('counters', 3));
  });

  test('answers each command once, however often it is chosen', async () => {
    const store = await openWith(new MemoryDisk());
    const results: [number, CounterResult][] = [];
    onResult(store, (_log, slot, _command, result) =>
      results.push([slot, JSON.parse(Buffer.from(result).toString()) as CounterResult]),
    );
    const [session, first, second] = logOf([add('x', 5), add('x', 2)]) as [Entry, Entry, Entry];
    await applyAll(
      store,
      batchesOf('counters', [session, first, first, second, first], () => 2),
    );
    expect(results).toEqual([
      [1, { done: true, value: 5 }],
      [3, { done: true, value: 7 }],
    ]);
    expect(ask(store, { get: 'x' })).toEqual({ done: true, value: 7 });
  });

  test('pauses in a long command, whose changes are seen together, and others go on meanwhile', async () => {
    const store = await openWith(new MemoryDisk(), 2);
    const names = Array.from({ length: 9 }, (_, i) => `x${i}`);
    const [batch] = batchesOf(
      'counters',
      logOf([...names.map((name) => add(name)), { clear: 'x' }, add('y')]),
      () => 99,
    );
    const run = store.apply(batch!);
    let pauses = 0;
    while (run.next().done !== true) {
      pauses++;
      // All before it is applied, and nothing of it.
      expect(store.progress('counters')?.next).toBe(10);
      expect(everything(store)).toMatchObject({ counters: names.map((name) => ({ name, value: 1 })) });
      await applyAll(
        store,
        batchesOf(`counters-${pauses}`, logOf([add('z')]), () => 9),
      );
    }
    expect(pauses).toBe(4);
    expect(everything(store)).toMatchObject({ counters: [{ name: 'y', value: 1 }] });
  });

  test('is not taken for damaged when a command throws what cannot be looked at', async () => {
    const { proxy, revoke } = Proxy.revocable(new Error(), {});
    revoke();
    const apply = (): never => {
      throw proxy;
    };
    const store = await openMemoryReplica(new MemoryDisk(), {
      identity: IDENTITY,
      machineOf: () => ({ ...failing, apply }),
    });
    await applyAll(
      store,
      batchesOf('failing', logOf([add('x')]), () => 9),
    );
    expect([...store.stopped()]).toMatchObject([{ log: 'failing', slot: 1, isDamaged: false }]);
  });

  test('stops alone when a command throws, and keeps nothing of it', async () => {
    const store = await openWith(new MemoryDisk());
    await applyAll(
      store,
      batchesOf('failing', logOf([add('x')]), () => 9),
    );
    expect([...store.stopped()]).toMatchObject([
      { log: 'failing', slot: 1, reason: expect.stringContaining('a fault of ours') as unknown },
    ]);
    expect(() => store.ask('failing', Buffer.alloc(0))).toThrow(/is stopped at slot 1/);
    await applyAll(
      store,
      batchesOf('counters', logOf([add('x')]), () => 9),
    );
    expect(ask(store, { get: 'x' })).toMatchObject({ value: 1 });
  });

  test('stops alone at a row that was damaged, and names it', async () => {
    const disk = new MemoryDisk();
    let store = await openWith(disk);
    await applyAll(
      store,
      batchesOf('counters', logOf([add('tickets'), add('visits')]), () => 9),
    );
    await store.close();
    disk.damage((key, value) =>
      key[0] === MACHINE_KEY && Buffer.from(key).includes('tickets') ? Buffer.alloc(0) : value,
    );
    store = await openWith(disk);
    expect(ask(store, { get: 'visits' })).toMatchObject({ value: 1 });
    expect(() => ask(store, { get: 'tickets' })).toThrow(/damaged row: machine "tickets"/);
    expect([...store.stopped()]).toHaveLength(1);
  });

  test('is copied with its rows, and a copy that lacks any of them, or has them out of order, is refused', async () => {
    const [store, other] = [await openWith(new MemoryDisk()), await openWith(new MemoryDisk())];
    await applyAll(
      store,
      batchesOf('counters', logOf(someCommands(300)), () => 50),
    );
    store.retain('counters', { below: 256 });
    while (store.sweep(100)) await store.save();
    const { header, rows } = copyOf(store, 'counters');
    expect(rows.filter(({ kind }) => kind === MACHINE_KEY).length).toBeGreaterThan(10);
    for (const missing of rows) {
      const taken = takeCopy(other, { header, rows: rows.filter((row) => row !== missing) });
      await expect(taken).rejects.toMatchObject({ code: 'DATA_LOSS' });
    }
    // The sum of these rows is right. So is that of a learner whose damaged tree has stored a key twice.
    const unordered = [...rows.slice(0, -2), ...rows.slice(-2).reverse()];
    await expect(takeCopy(other, { header, rows: unordered })).rejects.toThrow('twice, or out of order');
    await takeCopy(other, { header, rows });
    expect(everything(other)).toEqual(everything(store));
    expect(other.progress('counters')).toMatchObject({ first: 256, next: 301 });
  });
});

describe('a machine of somebody else', () => {
  const entries = (commands: readonly string[]): Entry[] =>
    logOf([]).concat(
      commands.map((command, i) => ({
        kind: 'command',
        client: clientOf(1),
        session: 0,
        sequence: i + 1,
        acknowledged: i,
        payload: Buffer.from(command),
      })),
    );
  const applyWith = async (apply: StateMachine['apply'], commands = ['x', 'y', 'z']): Promise<Replica> => {
    const read: StateMachine['read'] = (_question, rows) =>
      Buffer.from(
        [...rows.range(Buffer.alloc(0))]
          .map(({ key, value }) => `${Buffer.from(key).toString()}=${Buffer.from(value).toString()}`)
          .join(),
      );
    const machine: StateMachine = { check: (command) => command, apply, read };
    const store = await openMemoryReplica(new MemoryDisk(), { identity: IDENTITY, machineOf: () => machine });
    const [sent] = batchesOf('own', entries(commands), () => 9);
    // As it comes from the network: a slice of a Buffer is no copy.
    const batch = Batch.from(Buffer.from(sent!.batch.bytes), sent!.batch.count);
    await applyAll(store, [{ ...sent!, batch }]);
    return store;
  };
  const rowsOf = (store: Replica): string => Buffer.from(store.ask('own', Buffer.alloc(0))).toString();

  test('may use its arrays again: a row keeps what it was given', async () => {
    const shared = Buffer.alloc(1);
    const store = await applyWith((command, rows) => {
      shared.set(command);
      rows.set(command, shared);
      return shared;
    });
    expect(rowsOf(store)).toBe('x=x,y=y,z=z');
  });

  test('may change what it was given: command, rows and log stay as they are', async () => {
    const store = await applyWith((command, rows) => {
      const row = rows.get(command) ?? Buffer.from('!');
      rows.set(command, row);
      for (const each of rows.range(Buffer.alloc(0))) each.value.fill(0);
      row.fill(0);
      command.fill(0);
      return row;
    });
    expect(rowsOf(store)).toBe('x=!,y=!,z=!');
    const entries = store.read('own', 1, { slots: 1, bytes: 100 });
    expect(entries[0]?.entry).toMatchObject({ payload: Buffer.from('x') });
  });

  test('may use the whole memory of what it was given: nothing else is there', async () => {
    const sizes = new Set<number>();
    const store = await applyWith((command, rows) => {
      rows.set(command, command);
      const given = [
        command,
        rows.get(command)!,
        ...[...rows.range(command)].flatMap(({ key, value }) => [key, value]),
      ];
      for (const { buffer } of given) sizes.add(new Uint8Array(buffer).fill(0).length);
      return command;
    });
    expect([[...sizes], rowsOf(store)]).toEqual([[1], 'x=x,y=y,z=z']);
    expect(store.read('own', 1, { slots: 1, bytes: 100 })[0]?.entry).toMatchObject({ payload: Buffer.from('x') });
  });

  test.each<[string, StateMachine['apply'], RegExp]>([
    ['returns a promise', (() => Promise.reject(new Error('late'))) as never, /is a promise, not a Uint8Array/],
    ['returns a text', (() => 'done') as never, /is string, not a Uint8Array/],
    [
      'gives a text as a value',
      ((_: never, rows: { set: (...args: unknown[]) => void }) => {
        rows.set(Buffer.from('x'), 'text');
      }) as never,
      /the value of a row is string/,
    ],
  ])('that %s stops its log alone, and says so', async (_what, apply, reason) => {
    const store = await applyWith(apply);
    expect([...store.stopped()]).toMatchObject([
      { log: 'own', slot: 1, reason: expect.stringMatching(reason) as unknown },
    ]);
  });

  test('finds nothing under keys that are longer than any row has, and removes nothing', async () => {
    const long = Buffer.alloc(KEY_BYTES_MAX + 1, 'x');
    const store = await applyWith((command, rows) => {
      rows.set(command, command);
      rows.delete(long);
      const above = [...rows.range(long)].length;
      const below = [...rows.range(Buffer.alloc(0), long)].length;
      return Buffer.from([rows.get(long) === undefined ? 0 : 1, above, below]);
    });
    expect([...store.stopped()]).toEqual([]);
    expect(rowsOf(store)).toBe('x=x,y=y,z=z');
  });

  test('that is not there stops its log before any command counts as applied', async () => {
    const disk = new MemoryDisk();
    const log = `${MACHINE_LOG_PREFIX}own`;
    const batches = batchesOf(log, logOf([add('a')]), () => 9);
    let store = await openMemoryReplica(disk, { identity: IDENTITY });
    await applyAll(store, batches);
    expect([...store.stopped()]).toMatchObject([
      { log, slot: 0, reason: expect.stringContaining('no state machine "own"') as unknown },
    ]);
    await store.close();
    store = await openMemoryReplica(disk, { identity: IDENTITY, machineOf: () => counters() });
    await applyAll(store, batches);
    expect(ask(store, { get: 'a' }, log)).toMatchObject({ value: 1 });
  });
});

describe('recorded logs', () => {
  /** UPDATE=1 records logs that are new here. What is there already must never change. */
  const file = fileURLToPath(new URL('recorded.json', import.meta.url));
  const recorded = JSON.parse(readFileSync(file, 'utf8')) as Record<string, { entries: string[]; digests: string[] }>;
  const logs: Record<string, () => Entry[]> = {
    'plain-1': () => someLog(600),
    'counters-1': () => logOf(someCommands(600)),
  };

  test.each(Object.keys(logs))('%s comes to the digests that it had in earlier versions', async (name) => {
    const store = await openWith(new MemoryDisk());
    const known = recorded[name];
    const entries = known?.entries.map((entry) => Buffer.from(entry, 'base64')) ?? logs[name]!().map(encodeEntry);
    for (let first = 0; first < entries.length; first += 50)
      await applyAll(store, [{ log: name, first, ballot: BALLOT, batch: Batch.of(entries.slice(first, first + 50)) }]);
    const digests = [256, 512, entries.length].map((slot) => Buffer.from(store.digestAt(name, slot)!).toString('hex'));
    if (known === undefined && process.env['UPDATE'] === '1') {
      recorded[name] = { entries: entries.map((entry) => Buffer.from(entry).toString('base64')), digests };
      writeFileSync(file, `${JSON.stringify(recorded, null, 2)}\n`);
    }
    expect(digests).toEqual(recorded[name]?.digests);
  });
});

describe('a log that was ended', () => {
  const trim = { trim: 'x', below: 1 };
  const machineOf = (log: string): StateMachine | undefined => (log === RETENTION_LOG ? retention : undefined);
  const openStore = (disk: MemoryDisk): Promise<Replica> => openMemoryReplica(disk, { identity: IDENTITY, machineOf });
  const batches = (log: string, commands: readonly object[]): ChosenBatch[] =>
    batchesOf(log, logOf(commands as CounterCommand[]), () => 9);

  test('is known by a few bytes, takes no more limits, and does not show in their list', async () => {
    const store = await openStore(new MemoryDisk());
    const results: unknown[] = [];
    onResult(store, (_log, _slot, _command, result) => results.push(JSON.parse(Buffer.from(result).toString())));
    await applyAll(store, batches(RETENTION_LOG, [trim, { end: 'x' }, trim, { end: 'x' }, { keep: 'y', slots: 9 }]));
    const ended = { below: 0, ended: true };
    expect(results).toEqual([{ below: 1 }, ended, ended, ended, { below: 0, slots: 9 }]);
    const list = JSON.parse(Buffer.from(store.ask(RETENTION_LOG, Buffer.from('{}'))).toString()) as unknown;
    expect(list).toEqual({ logs: [{ log: 'y', below: 0, slots: 9 }], more: false, ended: 1, changes: 0 });
    expect(['x', 'y'].map((log) => store.isEnded(log))).toEqual([true, false]);
  });

  test('leaves no row behind, and comes back neither by what was learned before nor by a copy', async () => {
    const disk = new MemoryDisk();
    const store = await openStore(disk);
    const other = await openStore(new MemoryDisk());
    const entries = batches('x', [{}, {}, {}]);
    for (const each of [store, other]) await applyAll(each, entries);
    const copy = other.copyOut('x');
    const into = store.copyIn(copy.header);
    into.add([...copy.rows()]);
    atOnce(store.complete(into));
    await applyAll(store, batches(RETENTION_LOG, [{ end: 'x' }]));
    store.end('x');
    expect(() => store.adopt(into)).toThrow(/log "x" was ended/);
    store.abandon(into);
    expect(() => store.copyIn(copy.header)).toThrow(/log "x" was ended/);
    copy.close();
    await applyAll(store, entries);
    expect(store.progress('x')).toBeUndefined();
    while (store.sweep(1_000)) await store.save();
    await store.save();
    const again = await openStore(disk);
    expect([...again.logs()].map(({ log }) => log)).toEqual([RETENTION_LOG]);
    expect(again.isEnded('x')).toBe(true);
  });

  test('a reserved name that Synod does not use can be ended', () => {
    const ending = (end: string) => () => retention.check(Buffer.from(JSON.stringify({ end })), retention.version!);
    for (const log of ['synod.5.x', 'synod.probe.x', 'synod.probe.01', 'synod.machine.']) {
      expect(ending(log)).not.toThrow();
    }
    for (const log of ['synod.', 'synod.probe', RETENTION_LOG, 'synod.machine.stores', 'synod.machine.counters'])
      expect(ending(log)).toThrow(/belongs to Synod itself/);
  });

  test('the log of a proposer’s probes can be ended', async () => {
    for (const end of ['synod.probe.12', 'synod.probe.12.2']) {
      expect(() => retention.check(Buffer.from(JSON.stringify({ end })), retention.version!)).not.toThrow();
    }
    const store = await openStore(new MemoryDisk());
    await applyAll(store, batches(RETENTION_LOG, [{ end: 'synod.probe.12' }]));
    expect([store.isEnded('synod.probe.12'), store.isEnded('synod.probe.12.2')]).toEqual([true, false]);
  });

  test.each([
    [{ keep: 'x', slot: 5 }, '"slot" is not known here, only "keep", "slots", "bytes"'],
    [{ trim: 'x', below: 5, slots: 5 }, '"slots" is not known here, only "trim", "below"'],
    [{ end: 'x', below: 5 }, '"below" is not known here, only "end"'],
  ])('is neither ended nor trimmed by %j, which has a field too many', async (command, why) => {
    expect(() => retention.check(Buffer.from(JSON.stringify(command)), 2)).toThrow(why);
    const store = await openStore(new MemoryDisk());
    await applyAll(store, batches(RETENTION_LOG, [command]));
    expect([...store.stopped()]).toEqual([]);
    expect(() => store.ask(RETENTION_LOG, Buffer.from('{"from":"x"}'))).toThrow(
      /"from" is not known here, only "after"/,
    );
  });
});

describe('the stores', () => {
  const check = (command: object): string =>
    Buffer.from(stores.check(Buffer.from(JSON.stringify(command)), 3)).toString();

  test('have numbers that are never used again, and the first port that is free', async () => {
    const store = await openMemoryReplica(new MemoryDisk(), { identity: IDENTITY, machineOf: () => stores });
    const results: unknown[] = [];
    onResult(store, (_log, _slot, _command, result) => results.push(JSON.parse(Buffer.from(result).toString())));
    const commands = [
      { create: 'a' },
      { create: 'b', quota: 2 ** 20 },
      { delete: 'a', revision: 50 },
      { create: 'a' },
      { create: 'a' },
      { set: 'b', keepMs: 5 },
      { set: 'c' },
      { create: 'default' },
    ];
    await applyAll(
      store,
      batchesOf('stores', logOf(commands as unknown as CounterCommand[]), () => 9),
    );
    const again = { name: 'a', number: 4, port: 10, from: 51 };
    const other = { name: 'b', number: 3, port: 20, from: 1, keepMs: 5 };
    expect(results).toEqual([
      { store: { name: 'a', number: 2, port: 10, from: 1 } },
      { store: { name: 'b', number: 3, port: 20, from: 1, quota: 2 ** 20 } },
      { store: { name: 'a', number: 2, port: 10, from: 1 } },
      { store: again },
      { refused: 'there is a store "a" already' },
      { store: other },
      { refused: 'there is no store "c"' },
      { refused: 'there is a store "default" already' },
    ]);
    expect(JSON.parse(Buffer.from(store.ask('stores', Buffer.from('{}'))).toString())).toEqual({
      stores: [again, other],
      last: 4,
      changes: 0,
    });
  });

  test('are not listed once a row is missing on disk: its store would count as deleted', async () => {
    const disk = new MemoryDisk();
    const store = await openMemoryReplica(disk, { identity: IDENTITY, machineOf: () => stores });
    const list = (): string => Buffer.from(store.ask(STORES_LOG, Buffer.from('{}'))).toString();
    await applyAll(
      store,
      batchesOf(STORES_LOG, logOf([{ create: 'orders' }] as unknown as CounterCommand[]), () => 9),
    );
    expect(list()).toContain('orders');
    disk.damage((key, value) => (Buffer.from(key).includes('orders') ? undefined : value));
    expect(list).toThrow(/lacks rows of its state/);
    expect([...store.stopped()]).toMatchObject([{ log: STORES_LOG, isDamaged: true }]);
  });

  // As in a cluster that was restored without its list of stores: one was deleted, and the next one has keys.
  test('have no number whose log was used before, whether the store is known or not', async () => {
    const ends = new Map([[storeLog(3), 24]]);
    const used = await lastUsed(1, (log) =>
      log === storeLog(2) ? Promise.reject(endedError(log)) : Promise.resolve(ends.get(log) ?? 0),
    );
    const store = await openMemoryReplica(new MemoryDisk(), { identity: IDENTITY, machineOf: () => stores });
    const commands = [{ create: 'a', used }, { create: 'b' }] as unknown as CounterCommand[];
    await applyAll(
      store,
      batchesOf('stores', logOf(commands), () => 9),
    );
    expect(JSON.parse(Buffer.from(store.ask('stores', Buffer.from('{}'))).toString())).toMatchObject({
      stores: [{ number: 4 }, { number: 5 }],
      last: 5,
    });
  });

  test('refuse what they do not understand', () => {
    expect(check({ create: 'a' })).toBe('{"create":"a","seen":null,"version":4}');
    expect(() => check({ create: 'A b' })).toThrow(/cannot be the name of a store/);
    // Only a learner knows how far the revisions went.
    expect(() => check({ delete: 'a', revision: 5 })).toThrow(/"revision" is not known here, only "delete"/);
    expect(() => check({ create: 'a', quota: 0 })).toThrow(/0 is not a whole number from 1/);
  });
});

describe('the counters', () => {
  const machine = counters();
  const check = (command: string): string => Buffer.from(machine.check(Buffer.from(command), 1)).toString();

  test('refuse what they do not understand before it enters the log', () => {
    expect(check('{"add":"x"}')).toBe('{"add":"x","by":1}');
    expect(() => check('add x')).toThrow(/JSON is expected; this came: "add x"/);
    expect(() => check('{"add":"x","by":1.5}')).toThrow(/1.5 is not a whole number/);
    expect(() => check('{"set":"x"}')).toThrow(/"set" needs a whole number in "to"/);
    for (const field of ['add', 'clear'])
      expect(() => check(JSON.stringify({ [field]: 'x'.repeat(257) }))).toThrow(/257 bytes; 1 to 256 are allowed/);
    expect(() => check('{"add":"\\ud800"}')).toThrow(/not valid UTF-8/);
  });

  test('refuse a field that they do not know, and execute a command of an old log without it', async () => {
    const misspelt = { add: 't', by: -1, atleast: 0 };
    expect(() => check(JSON.stringify(misspelt))).toThrow(
      /the field "atleast" is not known here, only "add", "by", "atLeast"/,
    );
    expect(() => check('{"set":"x","to":1,"by":2}')).toThrow(/"by" is not known here, only "set", "to", "from"/);
    expect(() => check('{"clear":"x","from":1}')).toThrow(/"from" is not known here, only "clear"/);
    expect(() => check('{"add":"x","by":9007199254740993}')).toThrow(/from −\(2\^53 − 1\) to 2\^53 − 1/);
    const store = await openWith(new MemoryDisk());
    await applyAll(
      store,
      batchesOf('counters', logOf([misspelt]), () => 9),
    );
    expect(ask(store, { get: 't' })).toMatchObject({ value: -1 });
    for (const question of [
      { get: 't', limit: 1 },
      { list: '', until: 'x' },
      { list: '', after: 5 },
    ])
      expect(() => ask(store, question as CounterQuestion)).toThrow(/is not known here|5 is not a text/);
  });

  test('change only while their condition holds, and say what they are', async () => {
    const store = await openWith(new MemoryDisk());
    const results: string[] = [];
    onResult(store, (_log, _slot, _command, result) => results.push(Buffer.from(result).toString()));
    const commands: CounterCommand[] = [
      { add: 't', by: 2 },
      { add: 't', by: -3, atLeast: 0 },
      { set: 't', to: 9, from: 1 },
      { set: 't', to: 9, from: 2 },
      { add: 't', by: Number.MAX_SAFE_INTEGER },
    ];
    await applyAll(
      store,
      batchesOf('counters', logOf(commands), () => 9),
    );
    expect(results).toEqual([
      '{"done":true,"value":2}',
      '{"done":false,"value":2}',
      '{"done":false,"value":2}',
      '{"done":true,"value":9}',
      '{"done":false,"value":9}',
    ]);
  });

  test('are listed in pages', async () => {
    const store = await openWith(new MemoryDisk());
    await applyAll(
      store,
      batchesOf('counters', logOf(['a', 'b', 'c', 'd'].map((name) => add(name))), () => 9),
    );
    expect(ask(store, { list: '', after: 'a', limit: 2 })).toEqual({
      counters: [
        { name: 'b', value: 1 },
        { name: 'c', value: 1 },
      ],
      more: true,
    });
    expect(ask(store, { list: '', after: 'b', limit: 2 })).toMatchObject({ more: false });
  });
});

describe('an error between the rows of a command and the progress of its log', () => {
  const entries = logOf([add('a'), add('a'), add('b')]);
  const from = (slot: number): ChosenBatch[] => batchesOf('counters', entries, () => 9, slot);
  const fail = (): never => {
    throw new RangeError('no memory');
  };
  afterEach(() => void jest.restoreAllMocks());

  /** After a restart, the rest of the log gives what it gives without any error. */
  async function expectSoundAfterRestart(store: Replica, disk: MemoryDisk): Promise<void> {
    jest.restoreAllMocks();
    await store.close();
    const [again, control] = [await openWith(disk), await openWith(new MemoryDisk())];
    atOnce(again.check());
    await applyAll(again, from(again.progress('counters')?.next ?? 0));
    await applyAll(control, from(0));
    expect([...again.stopped()]).toEqual([]);
    expect([everything(again), again.digestAt('counters', 4)]).toEqual([
      everything(control),
      control.digestAt('counters', 4),
    ]);
  }

  test('stops only that log, behind the command, if it comes from whoever gets the result', async () => {
    const disk = new MemoryDisk();
    const store = await openWith(disk);
    onResult(store, fail);
    await applyAll(store, from(0));
    const stopped = [...store.stopped()];
    await expectSoundAfterRestart(store, disk);
    expect(stopped).toMatchObject([{ log: 'counters', slot: 2, reason: expect.stringContaining('no memory') }]);
  });

  test('saves nothing more if the entries cannot be written', async () => {
    const disk = new MemoryDisk();
    const store = await openWith(disk);
    const onFailed = jest.fn();
    onEvent(store, 'failed', ({ error }) => onFailed(error));
    const write = Object.getOwnPropertyDescriptor(Rows.prototype, 'putSealed')!.value as Rows['putSealed'];
    jest.spyOn(Rows.prototype, 'putSealed').mockImplementation(function (this: Rows, key, sealed) {
      if (key[0] === KINDS.batch) fail();
      write.call(this, key, sealed);
    });
    expect(() => atOnce(store.apply(from(0)[0]!))).toThrow('no memory');
    await expectSoundAfterRestart(store, disk);
    expect(onFailed.mock.calls).toMatchObject([[{ message: expect.stringContaining('no memory') }]]);
  });

  test('leaves no row of a command if there is no memory for one of them', async () => {
    const apply: StateMachine['apply'] = (command, rows) => {
      for (const key of ['a', 'b']) rows.set(Buffer.from(key), Buffer.alloc(key === 'a' ? 1 : 12_345));
      return command;
    };
    const other = await openMemoryReplica(new MemoryDisk(), {
      identity: IDENTITY,
      machineOf: () => ({ ...failing, apply }),
    });
    const allocate = Buffer.allocUnsafe.bind(Buffer);
    jest.spyOn(Buffer, 'allocUnsafe').mockImplementation((size) => (size === 12_349 ? fail() : allocate(size)));
    await applyAll(
      other,
      from(0).map((batch) => ({ ...batch, log: 'own' })),
    );
    atOnce(other.check());
    expect([...other.stopped()]).toMatchObject([{ log: 'own', slot: 1, isDamaged: false }]);
  });

  test('leaves no row of a session ahead of that progress', async () => {
    const disk = new MemoryDisk();
    const store = await openWith(disk);
    await applyAll(store, [...from(0), ...batchesOf('x', someLog(300), () => 210).slice(0, 1)]);
    await applyAll(
      store,
      batchesOf('x', someLog(300), () => 90, 210),
    );
    jest.spyOn(Sessions.prototype, 'exportSession').mockReturnValueOnce(Uint8Array.of(1)).mockImplementation(fail);
    expect(() => store.retain('x', { below: 256 })).toThrow('no memory');
    await expectSoundAfterRestart(store, disk);
  });
});
